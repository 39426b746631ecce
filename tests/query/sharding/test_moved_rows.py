"""Moving rows is no change in a feed: it gives what a database without groups gives for the same statements."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from itertools import product
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import GroupUnavailable
from phantomdb.core.storage.commits import Commits, snapshot_of
from phantomdb.core.storage.feed import open_feed
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.sharding import changes, feed, moved_rows
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.tables.changes import watch_rows
from tests.simulator.local_groups import LocalGroups

pytestmark = pytest.mark.slow

SETUP = """CREATE TABLE item (shop int, id int, price int, note text, PRIMARY KEY (shop, id));
           CREATE UNIQUE INDEX ON item (price); CREATE TABLE other (id int PRIMARY KEY);
           INSERT INTO item SELECT n % 7, n, n, repeat('x', n % 3 * 2500) FROM generate_series(1, 40) n"""
SPREAD, BY_SHOP = "ALTER TABLE item PARTITION BY HASH (id)", "ALTER TABLE item PARTITION BY HASH (shop)"
BACK = "ALTER TABLE item REMOVE PARTITIONING"
INSERT = "INSERT INTO item SELECT 0, max(id) + 1, max(price) + 1, '' FROM item"
UPDATE = "UPDATE item SET note = note || '!' WHERE id % 10 = 3"
DELETE = "DELETE FROM item WHERE id IN ((SELECT min(id) FROM item), (SELECT max(id) - 1 FROM item))"
REFILL = "TRUNCATE item; INSERT INTO item SELECT n % 7, n, n, '' FROM generate_series(1, 9) n"
WAYS = "serializable", "read committed", "in pieces", "from versions", "read in pieces"
HISTORIES = {
    "moves alone": [SPREAD, INSERT, BY_SHOP, UPDATE, BACK, DELETE],
    "changes before a move": [f"{INSERT}; {UPDATE}; {DELETE}; {move}" for move in (SPREAD, BY_SHOP, BACK)],
    "changes after a move": [f"{move}; {INSERT}; {UPDATE}; {DELETE}" for move in (SPREAD, BY_SHOP, BACK)],
    "there and back": [f"{SPREAD}; {UPDATE}; {BACK}", SPREAD, f"{BACK}; {SPREAD}", INSERT],
    "truncations": [f"{REFILL}; {SPREAD}", f"{BY_SHOP}; {REFILL}", f"{REFILL}; {BACK}"],
    "another table": [f"INSERT INTO other VALUES (1); {SPREAD}", f"{BACK}; TRUNCATE other"],
    "a drop": [f"{SPREAD}; DROP TABLE item"],
    "a savepoint": [f"SAVEPOINT here; {SPREAD}; ROLLBACK TO here; {UPDATE}"],
    "a new column": [f"ALTER TABLE item ADD size int DEFAULT 3; {SPREAD}", UPDATE],
}


def feed_of(db: phantomdb.Database, history: list[str], isolation: Any, groups: LocalGroups | None = None) -> list[Any]:
    db.sql(SETUP)
    start = db.timestamp
    for script in history:
        with db.transaction(isolation=isolation) as transaction:
            transaction.sql(script)
    for store in (db.store, *groups.stores.values()) if groups else ():
        store.compact()
    return [
        sorted((change.table.name, change.key or (), change.old or (), change.new or ()) for change in batch.changes)
        for batch in watch_rows(db.queries.tables, None, start, with_old=True, timeout_s=0)
    ]


def cases() -> Iterator[Any]:
    """Each history in the plain way and one history in each way are quick; the other pairs are long."""
    for history, way in product(HISTORIES, WAYS):
        is_quick = way == "serializable" or history == "changes after a move"
        yield pytest.param(history, way, marks=() if is_quick else pytest.mark.long)


@pytest.mark.heavy
@pytest.mark.parametrize(("history", "way"), [*cases()])
def test_the_feed_is_that_of_a_database_without_groups(
    db: phantomdb.Database, groups: LocalGroups, history: str, way: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with phantomdb.open("/alone", file_system=MemoryFileSystem(), memtable_bytes=4 << 20) as alone:
        expected = feed_of(alone, HISTORIES[history], "serializable")
    if way == "in pieces":
        groups.routing.piece_bytes = 4000
    elif way == "from versions":
        monkeypatch.setattr(changes.Changes, "_is_logged", lambda *_: False)
    elif way == "read in pieces":
        monkeypatch.setattr(changes, "PAGE_BYTES", 2000)
    isolation = way if way == "read committed" else "serializable"
    assert feed_of(db, HISTORIES[history], isolation, groups if way == "from versions" else None) == expected


@pytest.mark.parametrize("page_bytes", [30_000, changes.PAGE_BYTES])
@pytest.mark.parametrize("is_logged", [True, False])
def test_a_table_over_the_limit_of_a_commit_moves_without_ending_the_feed(
    db: phantomdb.Database, is_logged: bool, page_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(SETUP + "; UPDATE item SET note = repeat('x', 20000)")
    monkeypatch.setattr(changes, "PAGE_BYTES", page_bytes)
    if not is_logged:
        monkeypatch.setattr(changes.Changes, "_is_logged", lambda *_: False)
    with closing(open_feed(db.store, ROWS_PREFIX, None, 30_000)) as cursor:
        for statement in (SPREAD, BACK, "INSERT INTO other VALUES (1)"):
            db.sql(statement)
        assert [len(writes) for _, writes in iter(cursor.next_batch, None)] == [1]


def test_a_group_that_fails_during_the_comparison_loses_no_change(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise GroupUnavailable("it has no leader")

    db.sql(SETUP)
    with closing(open_feed(db.store, ROWS_PREFIX, None)) as cursor:
        db.sql(f"BEGIN; {SPREAD}; {UPDATE}; COMMIT")
        monkeypatch.setattr(feed, "real_changes", fail)
        with pytest.raises(GroupUnavailable):
            cursor.next_batch()
        monkeypatch.setattr(feed, "real_changes", moved_rows.real_changes)
        assert [len(writes) for _, writes in iter(cursor.next_batch, None)] == [4]


def test_a_change_stream_of_documents_goes_on_and_resumes(db: phantomdb.Database) -> None:
    people = db.collection("person")
    people.insert_many([{"_id": number} for number in range(20)])
    with people.watch() as stream:
        token = stream.resume_token
        db.documents.command({"shardCollection": "main.person", "key": {"_id": "hashed"}})
        people.insert_one({"_id": 100})
        db.documents.command({"unshardCollection": "main.person"})
        people.delete_one({"_id": 3})
        with people.watch(resume_after=token) as resumed:
            for reader in (stream, resumed):
                events = [
                    (event["operationType"], event["documentKey"]["_id"]) for event in (next(reader), next(reader))
                ]
                assert events == [("insert", 100), ("delete", 3)]


def test_a_live_query_shows_only_the_real_change(db: phantomdb.Database) -> None:
    db.sql(SETUP)
    with db.live("SELECT id FROM item") as query:
        next(query)
        for number, move in enumerate((SPREAD, BACK), 41):
            db.sql(move)
            db.sql(INSERT)
            assert [step.row for step in query.next(120).steps] == [(number,)]


def test_the_commits_of_a_backup_lead_to_all_rows_and_index_entries(db: phantomdb.Database) -> None:
    db.sql(SETUP)
    with snapshot_of(db.store) as first, closing(Commits(db.store, first.timestamp)) as commits:
        keys = dict(first.scan())
        for script in HISTORIES["changes after a move"] + HISTORIES["truncations"]:
            db.sql(f"BEGIN; {script}; COMMIT")
            with snapshot_of(db.store) as now:
                for _, parts in commits.until(now.timestamp):
                    for start, value, stop in dict(parts).get(ROWS_PREFIX, ()):
                        if stop is None:
                            keys[start] = value
                        else:
                            keys = {key: kept for key, kept in keys.items() if not start <= key < stop}
                assert {key: value for key, value in keys.items() if value is not None} == dict(now.scan())
