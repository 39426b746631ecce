"""Subscribers, consumers and backups read a commit that is larger than their memory, and get what they always get."""

from __future__ import annotations

import copy
import os
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from itertools import islice
from mmap import mmap
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import errors
from phantomdb.attached import feeds
from phantomdb.backups import files
from phantomdb.backups.places import Content, Folder
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.backups.writer import Writer
from phantomdb.query import memory_account as account
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.consumers import tables
from phantomdb.query.executors.copies.changes import ChangedKeys
from phantomdb.query.feeds import parts
from phantomdb.query.tables import changes
from phantomdb.server.node import streams
from tests.support.attached import owned
from tests.support.backups import restored
from tests.support.query.memory import little_memory
from tests.support.server.relays import GUARD_S, Relay, Served

pytestmark = pytest.mark.one_worker("changes the account of one process")

ROWS = 300
PAIRS = [(b"%04d" % n, b"x" * n) for n in range(ROWS)]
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

    monkeypatch.setattr(parts, "PART_CHANGES", 50)
    monkeypatch.setattr(streams, "_row_batch", cut_once)
    with closing(Served()) as served, closing(Relay(served.port)) as relay, phantomdb.connect(relay.url) as db:
        served.database.sql(SCHEMA)
        with db.changes(["part"], consumer=consumer) as feed:
            served.database.sql("DELETE FROM part")
            found = feed.next(GUARD_S).changes
            assert feed.next(0) is None
    assert [change.old[3] for change in found] == [{"n": n} for n in range(1, ROWS + 1)] and sizes == [50] * 9


@pytest.mark.slow
def test_a_worker_gets_a_commit_in_portions_and_skips_none_after_a_failure(
    tmp_path: Path, spilled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(feeds, "CHANGES_MAX", 50)
    with owned(tmp_path) as one:
        worker, since = one.worker(), one.db.timestamp
        for pairs in (PAIRS[:2], PAIRS, PAIRS[:1]):
            one.db.kv.write(pairs)
        found = [[change[:2] for change in batch.changes] for batch in worker.watch(since, timeout_s=0)]
        assert found == [PAIRS[:2], PAIRS, PAIRS[:1]] and spilled.count("commit") == 2  # on both sides

        def fail(_served: object) -> None:
            raise errors.OutOfQueryMemory

        with closing(worker.store.feed(since)) as feed:
            assert len(feed.next_batch()[1]) == 2
            monkeypatch.setattr(feeds._Served, "next_writes", fail)
            for error in (errors.OutOfQueryMemory, errors.DatabaseClosed):
                with pytest.raises(error):
                    feed.next_batch()


@pytest.mark.slow
def test_the_owner_does_not_ask_a_worker_for_its_tables_at_each_write(tmp_path: Path) -> None:
    asked = list[int]()
    with owned(tmp_path) as one:
        one.db.sql("CREATE TABLE note (id int PRIMARY KEY, n int); CREATE INDEX ON note (n)")
        with closing(changes.spilling_feed(one.worker().store, ROWS_PREFIX, None, asked.append)) as feed:
            with one.db.transaction() as txn:
                for n in range(ROWS):
                    txn.sql("INSERT INTO note VALUES (?, ?)", [n, n])
            assert len(feed.next_batch()[1]) == 2 * ROWS and 0 < len(asked) < 10


def test_a_watch_of_keys_reads_a_commit_from_a_file_and_a_client_joins_its_parts(
    spilled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes, key_batch = list[int](), streams._key_batch

    def cut_once(timestamp: int, part: Any) -> list[object]:
        sizes.append(len(part))
        if len(sizes) == 3:
            relay.cut()
        return key_batch(timestamp, part)

    monkeypatch.setattr(parts, "PART_CHANGES", 50)
    monkeypatch.setattr(streams, "_key_batch", cut_once)
    with closing(Served()) as served, closing(Relay(served.port)) as relay, phantomdb.connect(relay.url) as db:
        served.database.kv.put(b"before", b"")
        since = served.database.timestamp
        served.database.kv.write(PAIRS)
        served.database.kv.delete(b"before")
        large, small = served.database.watch(since, timeout_s=0)
        assert [(change.key, change.value) for change in large.changes] == PAIRS and "commit" in spilled
        assert type(small.changes) is tuple
        with db.watch(since, timeout_s=0) as feed:
            assert list(feed) == [large, small] and sizes == [50] * 9 + [1]


def test_a_client_that_takes_no_parts_gets_a_commit_within_the_budget_or_loses_nothing(
    db: phantomdb.Database, spilled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def subscribed() -> streams.Stream:
        return streams.opened(db, db._caller_session(), "consumer", ("mailer", ["part"], None), takes_parts=False)

    def held_bytes() -> int:
        return sum(claim.memory_bytes for claim in account.claims() if claim.purpose == "result")

    db.sql(SCHEMA)
    with closing(subscribed()) as stream, monkeypatch.context() as patch:
        db.sql("DELETE FROM part; INSERT INTO part (id) VALUES (0)")
        patch.setattr(account, "_assumed", partial(account._assumed()._replace, most_bytes=100_000))
        with pytest.raises(errors.OutOfQueryMemory, match="upgrade the client"):
            stream.item(GUARD_S)
        assert stream.item(0).is_last
    with closing(subscribed()) as stream:
        assert len(stream.item(GUARD_S).item[2]) >= ROWS and held_bytes() > ROWS * 4000
        stream.item(0)
        assert not held_bytes()


@pytest.mark.slow
def test_graphql_gives_a_commit_in_parts_if_has_more_is_selected_and_else_whole_or_refuses(
    opened: Any, spilled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def results(since: object, selected: str, count: int) -> list[Any]:
        text = f'subscription {{ _changes(since: "{since}") {{ token {selected} changes {{ old }} }} }}'
        with db.subscribe(text) as responses:
            return [response.errors or response.data["_changes"] for response in islice(responses, count)]

    monkeypatch.setattr(parts, "PART_CHANGES", 100)
    db = opened(retention_s=3600)
    db.sql(SCHEMA)
    since = db.timestamp
    db.sql("DELETE FROM part")
    [whole], found = results(since, "", 1), results(since, "hasMore", 3)
    assert [part["hasMore"] for part in found] == [True, True, False] and found[-1]["token"] == whole["token"]
    assert [change for part in found for change in part["changes"]] == whole["changes"]
    monkeypatch.setattr(account, "_assumed", partial(account._assumed()._replace, most_bytes=100_000))
    assert results(found[1]["token"], "hasMore", 3) == found  # a commit that was begun comes again
    [[error]] = results(since, "", 2)
    assert error["extensions"]["code"] == "out_of_query_memory" and "hasMore" in error["message"]


def test_column_copies_read_a_commit_from_a_file(db: phantomdb.Database, spilled: list[str]) -> None:
    db.sql(SCHEMA)
    [table] = [one.id for one in db._query_engine().tables.catalogs.as_of(0).objects.values() if one.name == "part"]
    with closing(ChangedKeys(db.store, lambda _table: None)) as changed, changed.begin(table) as before:
        db.sql("DELETE FROM part")
        assert len(changed.between(table, before.timestamp, db.timestamp)) == ROWS and "commit" in spilled


@pytest.mark.slow
def test_a_restore_reads_the_backlog_of_a_consumer_from_a_file(opened: Any, spilled: list[str], tmp_path: Path) -> None:
    db = opened()
    db.sql(SCHEMA)
    listed(db.changes(["part"], consumer="mailer", timeout_s=0))
    db.sql("DELETE FROM part")
    spilled.clear()
    restore_as_of(db, tmp_path / "restored", db.timestamp)
    assert "commit" in spilled
    with phantomdb.open(tmp_path / "restored") as again:
        assert len(listed(again.changes(["part"], consumer="mailer", timeout_s=0))) == ROWS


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


def test_a_backup_writes_checks_and_restores_a_commit_piece_by_piece(
    db: phantomdb.Database, spilled: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(files, "PIECE_BYTES", 2000)
    place = Noting(str(tmp_path / "backups"))
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        db.sql(SCHEMA)
        db.sql(COMMIT)
        db.kv.write([(b"long", os.urandom(70_000)), (b"empty", b"")])
        spilled.clear()
        writer.add_changes()
        assert place.mapped and "commit" in spilled
        assert not isinstance(files.read(place, writer._predecessor, files.Changes)[1].commits[-1][1][-1][1], list)
        with restored(place) as again:
            for text in ("TABLE part ORDER BY id", "TABLE bin ORDER BY id"):
                assert again.sql(text).fetchall() == db.sql(text).fetchall()
            assert list(again.kv.scan()) == list(db.kv.scan())
        db.sql("UPDATE part SET body = body || 'y'")
        place.damages = True
        with pytest.raises(errors.StorageError, match="damaged"):
            writer.add_changes()


def test_a_subscription_begins_before_it_reads_what_it_has_missed(opened: Any, spilled: list[str]) -> None:
    """A server limits the time of the beginning, so a large commit would keep its subscribers out for good."""
    db = opened(retention_s=3600)
    db.sql(SCHEMA)
    since = db.timestamp
    db.sql("DELETE FROM part")
    spilled.clear()
    with db.changes(["part"], since=since) as feed:
        assert not spilled
        assert len(feed.next(GUARD_S).changes) == ROWS and "commit" in spilled
