"""A large table of the root is copied into the groups while it is written, and nobody sees the copies."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import GroupUnavailable, RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.limits import FORMAT_OF_DEFINITIONS
from phantomdb.core.storage.sharding import changes, moves
from phantomdb.core.storage.sharding.copier import Copier, Outdated
from phantomdb.core.storage.sharding.router import ROOT, WorkByGroup
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.tables import sharding
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.tables.changes import watch_rows
from tests.simulator.local_groups import LocalGroups
from tests.support.tables.placement import counts, is_sharded, keys_by_place, table_of

pytestmark = pytest.mark.slow

SETUP = """CREATE TABLE item (shop int, id int, price int UNIQUE, note text, PRIMARY KEY (shop, id));
           CREATE TABLE other (id int PRIMARY KEY) PARTITION BY HASH (id); INSERT INTO other VALUES (1);
           INSERT INTO item SELECT n % 37, n, n, repeat(md5(n::text), CASE n % 100 WHEN 0 THEN 3000 ELSE 1 END)
               FROM generate_series(1, 400) n"""
SHARD = "ALTER TABLE item PARTITION BY HASH (shop)"
ALL = "SELECT * FROM item ORDER BY id"
WRITES = """UPDATE item SET price = -price, shop = shop + 1, note = note || '!' WHERE id % 10 = 0;
            DELETE FROM item WHERE id % 7 = 0; INSERT INTO item VALUES (1, 1001, 7, 'new')"""
MEANWHILE = {
    "writes": WRITES,
    "a large transaction": "UPDATE item SET note = repeat(md5(id::text), 600)",
    "a truncation": "DELETE FROM item WHERE id < 9; TRUNCATE item; INSERT INTO item VALUES (1, 1, 9), (2, 3, 4)",
    "a new index": "CREATE INDEX ON item (id); " + WRITES,
    "a dropped index": "ALTER TABLE item DROP CONSTRAINT item_price_key",
    "a new type": "ALTER TABLE item ALTER price TYPE numeric",
    "another key": "ALTER TABLE item PARTITION BY HASH (price)",
    "no clause": "ALTER TABLE item REMOVE PARTITIONING",
}


@pytest.fixture
def whole(db: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch) -> Iterator[phantomdb.Database]:
    """The same rows as in `db`, without groups."""
    monkeypatch.setattr(sharding, "SMALL_TABLE_BYTES", 1000)
    groups.routing.piece_bytes = 20_000
    with phantomdb.open("/whole", file_system=MemoryFileSystem()) as made:
        for one in (db, made):
            one.sql(SETUP)
        yield made


def after_copying(monkeypatch: pytest.MonkeyPatch, call: Callable[[Copier], object], times: int = 1) -> None:
    """Calls it in another thread after the first pass of so many attempts, before their writers are stopped."""
    follow, seen = Copier.follow, set[Copier]()

    def following(copier: Copier, snapshot: int = 0) -> None:
        follow(copier, snapshot)
        if not snapshot and copier not in seen and len(seen) < times:
            seen.add(copier)
            with ThreadPoolExecutor(1) as threads:
                threads.submit(call, copier).result()

    monkeypatch.setattr(Copier, "follow", following)


def stored(db: phantomdb.Database, *, reverse: bool = False) -> list[tuple[bytes, bytes]]:
    """All rows and entries, as a backup reads them."""
    return list(KeySpace(db.store.engine, ROWS_PREFIX).scan(reverse=reverse))


def assert_nothing_is_left(db: phantomdb.Database, groups: LocalGroups) -> None:
    assert not moves.pending(db.store.engine)
    for number in range(1, table_of(db, "other").id + 50):
        places = keys_by_place(groups, number).keys()
        assert ROOT not in places if groups.routing.rules.is_sharded(number) else places <= {ROOT}
    assert db.session().run_statement(check_tables)["rows"]
    assert len(found := stored(db)) == len(dict(found))


@pytest.mark.parametrize("meanwhile", MEANWHILE)
def test_what_is_committed_during_the_copy_is_there_afterwards(
    db: phantomdb.Database,
    groups: LocalGroups,
    whole: phantomdb.Database,
    monkeypatch: pytest.MonkeyPatch,
    meanwhile: str,
) -> None:
    before, start = db.sql(ALL).fetchall(), db.timestamp
    after_copying(monkeypatch, lambda _: db.sql(MEANWHILE[meanwhile]))
    db.sql(SHARD)
    whole.sql(f"{SHARD}; {MEANWHILE[meanwhile]}")
    assert db.sql(ALL).fetchall() == whole.sql(ALL).fetchall()
    assert (ROOT in counts(db, groups, "item")) == (meanwhile == "no clause")
    assert_nothing_is_left(db, groups)
    assert db.sql(f"SELECT * FROM item AS OF SYSTEM TIME {start} ORDER BY id").fetchall() == before


def test_the_copies_of_a_dropped_table_are_removed(
    db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    numbers = table_of(db, "item").stored_ids
    after_copying(monkeypatch, lambda _: db.sql("DROP TABLE item"))
    db.sql(SHARD)
    assert not any(keys_by_place(groups, number) for number in numbers)
    assert_nothing_is_left(db, groups)


@pytest.mark.parametrize("is_logged", [True, False])
def test_feeds_and_scans_of_all_tables_have_no_copies(
    db: phantomdb.Database,
    groups: LocalGroups,
    whole: phantomdb.Database,
    monkeypatch: pytest.MonkeyPatch,
    is_logged: bool,
) -> None:
    def write_and_scan(_copier: Copier) -> None:
        assert len(counts(db, groups, "item")) == 5 and stored(db) == before
        db.sql(WRITES)
        scans.extend([stored(db), stored(db, reverse=True)[::-1]])

    before, scans, starts = stored(db), list[object](), {db: db.timestamp, whole: whole.timestamp}
    after_copying(monkeypatch, write_and_scan)
    if not is_logged:
        monkeypatch.setattr(changes.Changes, "_is_logged", lambda *_: False)
    db.sql(SHARD)
    whole.sql(f"{SHARD}; {WRITES}")
    assert scans == [stored(db)] * 2
    for store in () if is_logged else groups.stores.values():
        store.compact()
    found, expected = (
        [
            sorted((change.key or (), change.old or (), change.new or ()) for change in batch.changes)
            for batch in watch_rows(one.queries.tables, None, start, with_old=True, timeout_s=0)
        ]
        for one, start in starts.items()
    )
    assert found == expected != []


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_a_writer_that_began_before_the_rules_runs_again(
    db: phantomdb.Database, whole: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, isolation: str
) -> None:
    def begin(_copier: Copier) -> None:
        begun.append(transaction := db.transaction(isolation=isolation))
        transaction.sql("INSERT INTO item VALUES (1, 1001, 0, '')")

    begun: list[phantomdb.Transaction] = []
    after_copying(monkeypatch, begin)
    db.sql(SHARD)
    with pytest.raises(RetryableConflict):
        begun[0].commit()


@pytest.mark.parametrize("commits", [0, 2, 9])
def test_an_interrupted_move_is_finished_later(
    db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database, commits: int
) -> None:
    commit, left = groups.commit, iter(range(commits))

    def failing(work: WorkByGroup) -> int:
        if ROOT not in work.written and next(left, None) is None:
            raise GroupUnavailable("a group is down")
        return commit(work)

    groups.commit = failing
    with pytest.raises(GroupUnavailable):
        db.sql(SHARD)
    groups.commit = commit
    for one in (db, whole):
        one.sql(WRITES)
    sharding.shard_tables(db.queries.tables)
    assert db.sql(ALL).fetchall() == whole.sql(ALL).fetchall() and ROOT not in counts(db, groups, "item")
    assert_nothing_is_left(db, groups)


def test_a_copier_that_was_overtaken_writes_nothing(
    db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    commit, held_up = groups.commit, list[WorkByGroup]()
    copiers: list[Copier] = []
    after_copying(monkeypatch, copiers.append)
    groups.commit = lambda work: (held_up.append(work), commit(work))[1]
    with KeySpace(db.store.engine, ROWS_PREFIX).snapshot_at(0):
        db.sql(SHARD)
        groups.commit = commit
        with pytest.raises(Outdated):
            copiers[0].clear()
        for work in [work for work in held_up if ROOT not in work.written]:  # as if they came late
            with pytest.raises(RetryableConflict):
                commit(work)
    assert db.sql(ALL).fetchall() == whole.sql(ALL).fetchall()


def test_a_table_that_is_redefined_all_the_time_moves_while_its_writers_wait(
    db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    after_copying(monkeypatch, lambda _: db.sql("CREATE INDEX ON item (id)"), times=100)
    db.sql(SHARD)
    assert is_sharded(counts(db, groups, "item"), 400) and len(table_of(db, "item").indexes) == 1 + sharding.ATTEMPTS
    assert_nothing_is_left(db, groups)


def test_a_rollback_leaves_no_move(db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database) -> None:
    db.sql(f"BEGIN; SAVEPOINT here; {SHARD}; {WRITES}; ROLLBACK TO here; COMMIT")
    assert counts(db, groups, "item") == {ROOT: 400}
    assert_nothing_is_left(db, groups)


def test_beside_older_nodes_a_table_moves_inside_its_transaction(
    db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(db.store, "allowed_format", lambda: FORMAT_OF_DEFINITIONS)
    monkeypatch.setattr(sharding, "Copier", None)
    db.sql(SHARD)
    assert is_sharded(counts(db, groups, "item"), 400)


@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_no_write_is_lost_by_writers_that_never_pause(
    db: phantomdb.Database, groups: LocalGroups, whole: phantomdb.Database, isolation: str
) -> None:
    def write(number: int) -> int:
        done, text = 0, "UPDATE item SET note = note || '!' WHERE shop = ? AND id = ?"
        while not is_over.is_set():
            with suppress(RetryableConflict):
                with db.transaction(isolation=isolation) as transaction:
                    transaction.sql(text, [number, number])
                done += 1
        return done

    is_over = threading.Event()
    with ThreadPoolExecutor(3) as threads:
        writers = [threads.submit(write, number) for number in (1, 2, 3)]
        try:
            db.sql(SHARD)
        finally:
            is_over.set()
    found = db.sql("SELECT length(note) - 32 FROM item WHERE id <= 3 ORDER BY id").fetchall()
    assert found == [(writer.result(),) for writer in writers] and is_sharded(counts(db, groups, "item"), 400)
