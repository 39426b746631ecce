"""Subscribers, consumers and backups read a commit that is larger than their memory, and get what they always get."""

from __future__ import annotations

import copy
import os
from collections.abc import Iterator
from contextlib import closing
from mmap import mmap
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import errors
from phantomdb.backups import files
from phantomdb.backups.places import Content, Folder
from phantomdb.backups.writer import Writer
from phantomdb.query import memory_account as account
from phantomdb.query.consumers import tables
from phantomdb.query.tables import changes
from phantomdb.server.node import streams
from tests.support.backups import restored
from tests.support.query.memory import little_memory
from tests.support.server.relays import GUARD_S, Relay, Served

pytestmark = pytest.mark.one_worker("changes the account of one process")

ROWS = 300
SCHEMA = f"""
CREATE TABLE part (id int PRIMARY KEY, price numeric, span interval, doc jsonb, body text);
CREATE TABLE bin (tenant int, id int, PRIMARY KEY (tenant, id));
INSERT INTO part SELECT n, n / 8.0, n * interval '1 day', jsonb_build_object('n', n), repeat(md5(n::text), 125)
    FROM generate_series(1, {ROWS}) n;
INSERT INTO bin SELECT 1, n FROM generate_series(1, 20) n;
CREATE ROLE ada REPLICATION; GRANT SELECT (id, price) ON part TO ada;
ALTER TABLE part ENABLE ROW LEVEL SECURITY; CREATE POLICY even ON part USING (id % 2 = 0)"""
COMMIT = """
INSERT INTO bin VALUES (2, 2); TRUNCATE bin; INSERT INTO bin VALUES (3, 2), (3, 1);
INSERT INTO part (id) VALUES (-2), (-1); DELETE FROM part WHERE id = -2;
UPDATE part SET price = price + 1, body = body || 'x' WHERE id > 20; DELETE FROM part WHERE id BETWEEN 1 AND 10"""


@pytest.fixture
def spilled(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[str]]:
    monkeypatch.setattr(changes, "FREE_BYTES", 2000)
    with little_memory(2000) as purposes:
        yield purposes


def listed(feed: Any) -> list[tuple[object, ...]]:
    with feed:
        return [(change.table.name, *change[1:]) for batch in feed for change in batch.changes]


@pytest.mark.parametrize("memtable_bytes", [16 << 20, 1 << 20])  # by the log; past it, as tables
def test_all_readers_get_the_same_from_files(opened: Any, request: pytest.FixtureRequest, memtable_bytes: int) -> None:
    db = opened(memtable_bytes=memtable_bytes, durability="none")
    db.sql(SCHEMA)
    since = db.timestamp
    listed(db.changes(consumer="mailer", timeout_s=0))
    db.sql(COMMIT)

    def read() -> list[list[tuple[object, ...]]]:
        with db.session(role="ada") as ada:
            guarded = listed(ada.changes(["part"], since=since, timeout_s=0))
        return [guarded, *[listed(db.changes(since=since, consumer=name, timeout_s=0)) for name in (None, "mailer")]]

    expected = read()
    assert list(map(len, expected)) == [145, 294, 296]
    spilled = request.getfixturevalue("spilled")
    assert read() == expected and "commit" in spilled


def test_subscribers_share_a_commit_that_reads_like_a_tuple(db: phantomdb.Database, spilled: list[str]) -> None:
    db.sql(SCHEMA)
    with db.changes(["part"]) as feed, db.live("SELECT count(*) FROM part WHERE id = 299") as count:
        count.next(GUARD_S)
        db.sql("DELETE FROM part")
        found = feed.next(GUARD_S).changes
        assert count.next(GUARD_S).steps == (("changed", 0, 0, (0,)),) and "commit" in spilled
    whole = tuple(found)
    assert [change.key for change in whole] == [(n,) for n in range(1, ROWS + 1)]
    assert (found, len(found), found[-1], found[5:200:7]) == (whole, ROWS, whole[-1], whole[5:200:7])
    assert type(copy.copy(found)) is tuple


def test_without_room_in_files_a_consumer_ends_and_loses_nothing(
    db: phantomdb.Database, spilled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(claim: account.Claim, _size: int) -> None:
        raise claim.file_error(28)

    db.sql(SCHEMA)
    with monkeypatch.context() as patch, db.live("SELECT count(*) FROM part") as count:
        feed = db.changes(["part"], consumer="mailer")
        count.next(GUARD_S)
        with db.transaction() as txn:
            txn.sql("DELETE FROM part")
            patch.setattr(account.Claim, "add_file_bytes", refuse)
        with pytest.raises(errors.OutOfQueryMemory, match="temporary files"):
            list(feed)
        assert feed.is_closed and count.next(GUARD_S).steps == (("changed", 0, 0, (0,)),)
    assert len(listed(db.changes(["part"], consumer="mailer", timeout_s=0))) == ROWS


@pytest.mark.parametrize("consumer", [None, "mailer"])
def test_a_client_joins_the_parts_of_a_batch_and_begins_anew_after_a_cut(
    spilled: list[str], monkeypatch: pytest.MonkeyPatch, consumer: str | None
) -> None:
    sizes, row_batch = list[int](), streams._row_batch

    def cut_once(timestamp: int, part: Any) -> list[object]:
        sizes.append(len(part))
        if len(sizes) == 3:
            relay.cut()
        return row_batch(timestamp, part)

    monkeypatch.setattr(streams, "PART_CHANGES", 50)
    monkeypatch.setattr(streams, "_row_batch", cut_once)
    with closing(Served()) as served, closing(Relay(served.port)) as relay, phantomdb.connect(relay.url) as db:
        served.database.sql(SCHEMA)
        with db.changes(["part"], consumer=consumer) as feed:
            served.database.sql("DELETE FROM part")
            found = feed.next(GUARD_S).changes
            assert feed.next(0) is None
    assert [change.old[3] for change in found] == [{"n": n} for n in range(1, ROWS + 1)] and sizes == [50] * 9


def test_events_of_documents_are_made_as_they_are_read(db: phantomdb.Database, spilled: list[str]) -> None:
    notes = db.create_collection("note")
    with notes.watch() as events:
        notes.insert_many([{"_id": n} for n in range(ROWS)])
        first = [events.next()["documentKey"]["_id"] for _ in range(100)]
        assert not events._events
    with notes.watch(resume_after=events.resume_token) as events:
        assert first + [events.next()["documentKey"]["_id"] for _ in range(ROWS - 100)] == list(range(ROWS))


def test_large_values_count_in_the_batch_of_a_table_that_gets_a_consumers_name(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tables, "MOST_BATCH_BYTES", 1 << 20)
    db.sql("CREATE TABLE file (id int PRIMARY KEY, data bytea); CREATE TABLE newer (LIKE file INCLUDING ALL)")
    db.sql("INSERT INTO newer SELECT n, ? FROM generate_series(1, 3) n", [os.urandom(500_000)])
    listed(db.changes(["file"], consumer="mailer", timeout_s=0))
    db.sql("DROP TABLE file; ALTER TABLE newer RENAME TO file")
    with pytest.raises(errors.ConsumerLost, match="too large"):
        listed(db.changes(["file"], consumer="mailer", timeout_s=0))


class Noting(Folder):
    """It notes which files were not in memory, and may damage their ends."""

    mapped, damages = 0, False

    def write(self, name: str, data: Content) -> None:
        self.mapped += isinstance(data, mmap)
        super().write(name, data[:-1] + b"?" if self.damages else data)


def test_a_backup_writes_and_checks_a_commit_piece_by_piece(
    db: phantomdb.Database, spilled: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(files, "PIECE_BYTES", 2000)
    place = Noting(str(tmp_path / "backups"))
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        db.sql(SCHEMA)
        db.sql(COMMIT)
        spilled.clear()
        writer.add_changes()
        assert place.mapped and "commit" in spilled
        with restored(place) as again:
            for text in ("TABLE part ORDER BY id", "TABLE bin ORDER BY id"):
                assert again.sql(text).fetchall() == db.sql(text).fetchall()
        db.sql("UPDATE part SET body = body || 'y'")
        place.damages = True
        with pytest.raises(errors.StorageError, match="damaged"):
            writer.add_changes()
