"""A node reads the groups that it leads by itself, and gets the same rows as by a request."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT, ROOT
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_range
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.storage.replicas import Node
from tests.support.tables.placement import groups_asked, requests_of, table_of

TABLES = """CREATE TABLE member (org int, id int, name text, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    CREATE TABLE task (org int, id int, member int, PRIMARY KEY (org, id),
        FOREIGN KEY (org, member) REFERENCES member ON DELETE CASCADE) PARTITION BY HASH (org);
    CREATE INDEX ON task (org, member);
    INSERT INTO member SELECT org, n, 'm' || n FROM generate_series(1, 8) org, generate_series(0, 49) n;
    INSERT INTO task SELECT org, n, n % 50 FROM generate_series(1, 8) org, generate_series(0, 699) n; ANALYZE"""
PAGE = """SELECT t.id, m.name FROM task t JOIN member m ON (m.org, m.id) = (t.org, t.member)
    WHERE t.org = 3 ORDER BY t.id DESC LIMIT 20"""


@pytest.fixture
def led() -> set[int]:
    return set(range(HASH_SLOT_COUNT))


@pytest.fixture
def groups(plain: phantomdb.Database, led: set[int]) -> Iterator[LocalGroups]:
    with closing(LocalGroups(plain.store, 4, led)) as made:
        shard_tables(plain.queries.tables)
        plain.sql(TABLES)
        yield made


def test_a_tenants_statements_make_no_trip(plain: phantomdb.Database, groups: LocalGroups) -> None:
    def work(member: int) -> None:
        assert len(plain.sql(PAGE).fetchall()) == 20
        plain.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
        plain.sql("DELETE FROM member WHERE org = 3 AND id = ?", [member])
        plain.sql("INSERT INTO task SELECT 3, 1000 * ? + n, 0 FROM generate_series(1, 40) n", [member])
        plain.sql("COMMIT")

    assert plain.sql(PAGE).fetchall() == [(n, f"m{n % 50}") for n in range(699, 679, -1)]
    work(7)  # the planner looks at all groups
    assert requests_of(groups, lambda: work(8)) == {"commit": 1}
    assert plain.sql("SELECT count(*) FROM task WHERE org = 3").fetchone() == (700 + 2 * (40 - 14),)


def test_only_the_first_change_and_that_after_a_savepoint_enter_the_group(
    plain: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch
) -> None:
    entered, enter = [], Participant.validate_and_lock_small
    monkeypatch.setattr(Participant, "validate_and_lock_small", lambda *given: entered.append(1) or enter(*given))
    plain.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
    for member in range(6):
        if member == 3:
            plain.sql("SAVEPOINT half")
        plain.sql("UPDATE member SET name = 'new' WHERE org = 3 AND id = ?", [member])
    plain.sql("ROLLBACK TO half; COMMIT")
    assert len(entered) == 2
    assert plain.sql("SELECT id FROM member WHERE name = 'new' ORDER BY id").fetchall() == [(0,), (1,), (2,)]


@pytest.mark.slow
@pytest.mark.parametrize("order", ["ASC", "DESC"])
@pytest.mark.parametrize("taken", [1, 32, 33, 160, 690])
def test_a_scan_goes_on_at_the_next_leader(
    plain: phantomdb.Database, groups: LocalGroups, led: set[int], order: str, taken: int
) -> None:
    layout = plain.queries.tables.layouts.of(
        next(item for item in plain.queries.tables.catalogs.as_of(0).objects.values() if item.name == "task")
    )
    with plain.transaction() as transaction, closing(Node()) as without_lease:
        space = plain.queries.tables.rows(transaction).space
        whole = list(space.scan(*layout.keys.range([3]), reverse=order == "DESC"))
        scan = space.scan(*layout.keys.range([3]), reverse=order == "DESC")
        rows = [next(scan) for _ in range(taken)]
        led.clear()
        for participant in groups.participants.values():
            participant.replica = without_lease.log.replica
        requests = requests_of(groups, lambda: rows.extend(scan))
    assert rows == whole and len(whole) == 700
    assert taken > 160 or requests["read"]


READS: dict[str, Callable[[Participant, int], object]] = {
    "a key": lambda participant, snapshot: participant.row(b"m0", 0, snapshot),
    "a range": lambda participant, snapshot: participant.first_rows(b"m0", b"m1", False, snapshot, 0, 1, 1000),
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", READS)
def test_a_read_sees_the_commit_that_it_has_waited_for(kind: str) -> None:
    """A snapshot may be later than a commit that is under way. Its first read must show what its second shows."""

    def write() -> None:
        others = [(b"mx%d" % number, b"") for number in range(5000)]  # they keep the commit under way for a while
        for number in range(30):
            participant.write([(b"m0", b"%d" % number), *others], may_block=True)

    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", partitions=1, retention_s=3600) as db:
        participant = Participant(db.store, ROOT, 0)
        snapshot = participant.write([(b"m0", b"")], may_block=True)
        with ThreadPoolExecutor(1) as pool:
            writing = pool.submit(write)
            while not writing.done():
                snapshot = max(snapshot, participant.last) + 1000
                assert READS[kind](participant, snapshot) == READS[kind](participant, snapshot)
            writing.result()
        assert participant.row(b"m0", 0, participant.last) == b"29"


def test_a_change_in_a_group_of_this_node_is_found_without_asking_the_others(
    plain: phantomdb.Database, groups: LocalGroups, led: set[int]
) -> None:
    rows, bounds = KeySpace(plain.store.engine, ROWS_PREFIX), id_range(table_of(plain, "member").id)
    led.clear()
    before = plain.timestamp
    plain.sql("UPDATE member SET name = '' WHERE org = 3")
    counts = []
    for group in set(groups.owners()):
        led.add(group)
        with groups_asked(groups) as asked:
            assert rows.changed_since(before, *bounds)
        assert not rows.changed_since(plain.timestamp, *bounds)
        counts.append(len(asked))
        led.clear()
    assert sorted(counts) == [1, 4, 4, 4]
