"""The groups write their own parts of a base, and a restore merges them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

import phantomdb
from phantomdb.backups import writer as writing
from phantomdb.backups.contents import Contents
from phantomdb.backups.files import Head, read
from phantomdb.backups.parts import AskGroups, Order, Written, carry_out
from phantomdb.backups.places import Folder
from phantomdb.backups.verification import verify
from phantomdb.core.errors import FileMissing, InvalidArgument
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.limits import FORMAT_OF_DEFINITIONS
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.backups import restored

pytestmark = pytest.mark.slow

TABLES = """
    CREATE TABLE before AS SELECT generate_series(1, 50) AS id;
    CREATE TABLE page (tenant int, id int PRIMARY KEY, code text UNIQUE, body text) PARTITION BY HASH (tenant);
    CREATE TABLE between_them AS SELECT generate_series(1, 50) AS id;
    CREATE TABLE line (id int PRIMARY KEY) PARTITION BY HASH (id);
    INSERT INTO page SELECT n % 9, n, 'c' || n, repeat('b', n) FROM generate_series(1, 150) n;
    INSERT INTO line SELECT generate_series(1, 100)"""


@pytest.fixture
def db(monkeypatch: pytest.MonkeyPatch) -> Iterator[phantomdb.Database]:
    monkeypatch.setattr(writing, "FILE_BYTES", 4000)
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as made, closing(LocalGroups(made.store, 4)):
        shard_tables(made.queries.tables)
        made.sql(TABLES)
        made.kv.put(b"k", b"v")
        yield made


@pytest.fixture
def place(tmp_path: Path) -> Folder:
    return Folder(str(tmp_path / "place"))


def contents_of(db: phantomdb.Database) -> list[object]:
    tables = ("before", "page", "between_them", "line")
    return [dict(db.kv.scan()), *(db.sql(f"SELECT * FROM {name} ORDER BY id").fetchall() for name in tables)]


def runs_of_base(db: phantomdb.Database, place: Folder, ask: AskGroups) -> set[int]:
    """Makes a base, which must restore the database as it was before, and returns the runs that its head names."""
    expected = contents_of(db)
    with closing(writing.Writer(db.store, place)) as writer:
        writer.add_base(lambda: db.sql("UPDATE page SET body = 'later'"), ask)
    assert verify(place).problems == []
    with restored(place) as copy:
        assert contents_of(copy) == expected
    return set(read(place, *Contents(place.sizes()).whole_bases, Head)[1].runs)


def test_each_group_writes_a_run_of_the_snapshot(db: phantomdb.Database, place: Folder) -> None:
    runs = runs_of_base(db, place, lambda orders: [carry_out(db.store, place, order) for order in orders])
    assert runs == {0, 0xFF, 0xFF00, 0xFF0000, 0xFF000000}


def test_the_writer_takes_over_a_run_whose_answer_is_lost(db: phantomdb.Database, place: Folder) -> None:
    def ask(orders: Sequence[Order]) -> list[Written | None]:
        written = [carry_out(db.store, place, order) for order in orders]
        asked.extend(order.hash_slots for order in orders)
        return [None if order.hash_slots == 0xFF else one for order, one in zip(orders, written, strict=True)]

    asked: list[int] = []
    runs_of_base(db, place, ask)
    assert asked.count(0xFF) == 1 < asked.count(0xFF00)


def test_a_node_writes_only_parts_and_only_beside_the_claim(
    db: phantomdb.Database, place: Folder, tmp_path: Path
) -> None:
    def ask(orders: Sequence[Order]) -> list[None]:
        for order in orders:
            with pytest.raises(FileMissing):
                carry_out(db.store, Folder(str(tmp_path / "of its own")), order)
            for file in (order.file._replace(kind="base"), order.file._replace(series="../" + order.file.series)):
                with pytest.raises(InvalidArgument):
                    carry_out(db.store, place, replace(order, file=file))
        return [None] * len(orders)

    assert len(runs_of_base(db, place, ask)) == 5
    assert not (tmp_path / "of its own").exists()


def test_beside_older_nodes_a_base_has_one_run(db: phantomdb.Database, place: Folder) -> None:
    db.store.allowed_format = lambda: FORMAT_OF_DEFINITIONS
    assert runs_of_base(db, place, lambda _orders: pytest.fail("an older node was asked")) == set()
    assert {place.read(name)[4] for name in place.sizes()} == {2}
