"""The change feed and backups over groups in this process."""

from __future__ import annotations

import random
from contextlib import closing
from typing import Any

import pytest

import phantomdb
from phantomdb.attached import feeds
from phantomdb.attached.messages import Handlers, call_of, result_of
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.core.errors import FeedLost, FileAlreadyExists, SnapshotTooOld
from phantomdb.core.storage.feed import Feed, open_feed
from phantomdb.core.storage.sharding import changes
from phantomdb.core.storage.sharding.feed import ShardedFeed
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.tables import old_rows
from phantomdb.query.tables.changes import watch_rows
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.tables.placement import counts, is_sharded

pytestmark = pytest.mark.slow

SETUP = """CREATE TABLE account (id int PRIMARY KEY, money int, note text) PARTITION BY HASH (id);
           CREATE TABLE small (id int PRIMARY KEY, money int, note text)"""


def drained(feed: Feed) -> list[Any]:
    return [*iter(feed.next_batch, None)]


def history(db: phantomdb.Database, seed: int) -> list[tuple[int, dict[Any, Any]]]:
    """Commits in one group, in several, and in the root, each with what it wrote."""
    choose, commits = random.Random(seed), []
    for number in range(60):
        written = {}
        with db.transaction() as transaction:
            for _ in range(choose.choice((1, 1, 2, 6))):
                table, key = choose.choice(("account", "account", "small")), choose.randrange(30)
                row = (key, number, "x" * choose.choice((1, 1, 1, 6000)))
                transaction.sql(
                    f"INSERT INTO {table} VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE "
                    "SET money = excluded.money, note = excluded.note",
                    row,
                )
                written[table, key] = row
        commits.append((transaction.commit_timestamp, written))
    return commits


def seen(batches: Any) -> list[tuple[int, dict[Any, Any]]]:
    return [
        (batch.timestamp, {(change.table.name, change.key[0]): tuple(change.new) for change in batch.changes})
        for batch in batches
    ]


@pytest.mark.parametrize("source", ["the log", "small pages", "versions"])
def test_the_feed_equals_the_history(db: phantomdb.Database, source: str, monkeypatch: pytest.MonkeyPatch) -> None:
    db.sql(SETUP)
    if source == "small pages":
        monkeypatch.setattr(changes, "PAGE_BYTES", 700)
    elif source == "versions":
        monkeypatch.setattr(changes.Changes, "_is_logged", lambda *_: False)
    start = db.timestamp
    commits = history(db, 1)
    assert seen(watch_rows(db.queries.tables, None, start, timeout_s=0)) == commits
    assert seen(watch_rows(db.queries.tables, None, commits[39][0], timeout_s=0)) == commits[40:]


def test_a_subscriber_goes_on_while_its_table_is_sharded(plain: phantomdb.Database, groups: LocalGroups) -> None:
    plain.sql(SETUP)
    with plain.changes(timeout_s=120) as stream:
        before = history(plain, 2)
        shard_tables(plain.queries.tables)
        assert is_sharded(counts(plain, groups, "account"), plain.sql("SELECT count(*) FROM account").fetchone()[0])
        after = history(plain, 3)
        assert seen([next(stream) for _ in before]) == before
        assert seen([next(stream) for _ in after]) == after


@pytest.mark.parametrize("page_bytes", [1, 1 << 20])
def test_a_commit_that_is_finished_late_keeps_its_place(
    db: phantomdb.Database, groups: LocalGroups, page_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(SETUP)
    monkeypatch.setattr(changes, "PAGE_BYTES", page_bytes)
    start, resolve_intents, held = db.timestamp, Participant.resolve_intents, []

    def finish_late(participant: Participant, **arguments: Any) -> int:
        if not held:
            held.append(True)
            for key in range(100, 120):  # these come before it in the group's log
                db.sql("INSERT INTO account VALUES (?, 0, '')", [key])
        return resolve_intents(participant, **arguments)

    monkeypatch.setattr(Participant, "resolve_intents", finish_late)
    db.sql("INSERT INTO account SELECT n, 0, '' FROM generate_series(1, 20) n")
    with closing(open_feed(db.store, ROWS_PREFIX, start)) as feed:
        assert [len(writes) for _, writes in drained(feed)] == [20] + [1] * 20


def test_a_worker_gets_its_answer_beside_a_steady_writer(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Here each round of the groups finds a new commit. The answer must not wait until it is full."""

    def write_and_begin(feed: ShardedFeed) -> None:
        db.sql("INSERT INTO account SELECT count(*) FROM account")
        begin_round(feed)

    db.sql(SETUP)
    begin_round, handlers = ShardedFeed._begin_round, Handlers()
    monkeypatch.setattr(ShardedFeed, "_begin_round", write_and_begin)
    monkeypatch.setattr(feeds, "CHANGES_MAX", 10)
    with closing(feeds.ServedFeeds(db.store, handlers, lambda *_: None)):
        result_of(feeds.OPEN, handlers.answer(call_of(feeds.OPEN, (1, ROWS_PREFIX, None, 1 << 20))))
        answers = [result_of(feeds.FETCH, handlers.answer(call_of(feeds.FETCH, (1, 0)))) for _ in range(3)]
    assert [len(batches) for batches, _, _ in answers] == [1, 1, 1]


def test_a_truncation_comes_once_and_spares_what_follows_it(db: phantomdb.Database) -> None:
    db.sql(SETUP)
    with db.changes(["account"], timeout_s=120) as stream:
        with db.transaction() as transaction:
            transaction.sql("INSERT INTO account SELECT n, 1, '' FROM generate_series(1, 20) n")
            transaction.sql("TRUNCATE account")
            transaction.sql("INSERT INTO account SELECT n, 2, '' FROM generate_series(11, 30) n")
        first, *rest = next(stream).changes
    assert first.key is None and sorted(change.new[:2] for change in rest) == [(key, 2) for key in range(11, 31)]


def test_a_live_query_follows_rows_in_groups(db: phantomdb.Database) -> None:
    db.sql(SETUP)
    with db.live("SELECT sum(money) FROM account") as query:
        next(query)
        for number in range(1, 6):
            db.sql("INSERT INTO account VALUES (?, 1, '')", [number])
            assert [step.row for step in query.next(120).steps if step.row] == [(number,)]


def test_a_commit_over_the_readers_limit_ends_the_feed(db: phantomdb.Database) -> None:
    db.sql(SETUP)
    with closing(open_feed(db.store, ROWS_PREFIX, None, 20_000)) as feed:
        db.sql("INSERT INTO account SELECT n, 0, '' FROM generate_series(1, 100) n")
        with pytest.raises(FeedLost, match="too large"):
            feed.next_batch()


def test_a_backup_is_an_ordinary_database_with_all_rows(db: phantomdb.Database) -> None:
    db.sql(SETUP + "; CREATE UNIQUE INDEX ON account (money, id)")
    db.kv.put(b"key", b"value")
    history(db, 4)
    before = db.timestamp
    db.checkpoint("/copy")
    with pytest.raises(FileAlreadyExists):
        db.checkpoint("/copy")
    with phantomdb.open("/copy", file_system=db.options.file_system) as copy:
        for query in ("SELECT * FROM account ORDER BY id", "SELECT * FROM small ORDER BY id"):
            assert copy.sql(query).fetchall() == db.sql(query).fetchall()
        assert copy.kv.get(b"key") == b"value" and not copy.store.engine.has_rules
        copy.verify()
        with pytest.raises(SnapshotTooOld):
            restore_as_of(copy, "/earlier", before)
        with closing(LocalGroups(copy.store, 4)) as groups:
            shard_tables(copy.queries.tables)
            assert is_sharded(counts(copy, groups, "account"), db.sql("SELECT count(*) FROM account").fetchone()[0])


@pytest.mark.parametrize("path", [":memory:", "/copy"])
def test_a_copy_has_the_sharded_rows_of_now_or_of_a_moment(db: phantomdb.Database, path: str) -> None:
    query = "SELECT * FROM account ORDER BY id"
    db.sql(SETUP)
    history(db, 1)
    moment, rows = db.timestamp, db.sql(query).fetchall()
    db.sql("DELETE FROM account WHERE id % 2 = 0")
    with db.copy(path, as_of=moment) as then, db.copy() as now:
        assert then.sql(query).fetchall() == rows != now.sql(query).fetchall() == db.sql(query).fetchall()
        then.sql("DELETE FROM account")
        then.verify()


@pytest.mark.parametrize("rows_ahead", [3, 1024])
def test_old_rows_are_fetched_for_many_commits_at_once(
    db: phantomdb.Database, groups: LocalGroups, rows_ahead: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(old_rows, "ROWS_AHEAD", rows_ahead)
    db.sql(SETUP)
    start = db.timestamp
    history(db, 1)
    db.sql("DELETE FROM account WHERE id % 2 = 0")
    history(db, 2)
    db.sql("TRUNCATE account")
    history(db, 3)
    groups.requests.clear()
    rows: dict[tuple[str, Any], Any] = {}
    batches = list(watch_rows(db.queries.tables, None, start, with_old=True, timeout_s=0))
    for change in (change for batch in batches for change in batch.changes):
        if change.key is None:
            rows = {key: row for key, row in rows.items() if key[0] != change.table.name}
        else:
            assert change.old == rows.get((change.table.name, change.key))
            rows[change.table.name, change.key] = change.new
    assert len(batches) == 182 and (rows_ahead == 3 or groups.requests["trip"] < 10)
