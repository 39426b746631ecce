"""Consumers get every change once it is committed, however long they were away, and cost bounded space."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import errors
from phantomdb.core._ext.storage import engine as feed
from phantomdb.core.storage.reserve import Reserve
from phantomdb.query.consumers import stream
from tests.support.attached import owned
from tests.support.paths import TESTS
from tests.support.waiting import until

Opener = Callable[..., phantomdb.Database]
ITEMS = "CREATE TABLE item (id int PRIMARY KEY, name text); CREATE TABLE other (id int PRIMARY KEY, data bytea)"


pytestmark = pytest.mark.slow


@pytest.fixture
def db(opened: Opener) -> phantomdb.Database:
    """It keeps no versions of its own accord."""
    database = opened(retention_s=0, durability="none")
    database.sql(ITEMS)
    return database


def pending(db: Any, name: str = "mailer", *, acks: bool = True) -> list[tuple[object, object]]:
    """(old, new) of the changes of `item` that the consumer has not acknowledged."""
    found: list[tuple[object, object]] = []
    with db.changes(["item"], consumer=name, timeout_s=0) as batches:
        for batch in batches:
            found += [(change.old, change.new) for change in batch.changes]
            if acks:
                batch.ack()
    return found


def names(db: Any) -> list[str]:
    return [name for (name,) in db.sql("SELECT name FROM pg_consumers ORDER BY name")]


def test_a_consumer_gets_what_it_has_missed_through_compactions_and_openings(
    db: phantomdb.Database, opened: Opener
) -> None:
    db.sql("INSERT INTO item VALUES (1, 'before')")
    assert pending(db) == []
    for text in ("UPDATE item SET name = 'a'", "UPDATE item SET name = 'b'", "DELETE FROM item"):
        db.sql(text)
        db.close()
        db = opened()
        db.compact()
    db.sql("TRUNCATE item")
    db.compact()
    missed = [((1, "before"), (1, "a")), ((1, "a"), (1, "b")), ((1, "b"), None), (None, None)]
    assert pending(db, acks=False) == pending(db) == missed
    assert pending(db) == []


def test_versions_go_once_they_are_acknowledged_or_the_consumer_is_dropped(db: phantomdb.Database) -> None:
    for end in (lambda: pending(db), lambda: db.sql("SELECT pg_drop_consumer('mailer')")):
        pending(db)
        start = db.timestamp
        db.sql("INSERT INTO item VALUES (1, 'a') ON CONFLICT (id) DO UPDATE SET name = 'b'")
        db.compact()
        assert db.stats()["oldest_readable_ts"] <= start
        end()
        until(lambda: db.compact() or db.stats()["oldest_readable_ts"] > start)  # noqa: B023
    assert names(db) == []


@pytest.mark.own_store("opens a cursor on the engine")
def test_a_backlog_is_read_in_windows_and_in_order(
    db: phantomdb.Database, opened: Opener, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(feed, "WINDOW_BYTES", 20_000)
    monkeypatch.setattr(stream, "PORTION_BYTES", 30_000)
    pending(db)
    start, keys = db.timestamp, [number * 7919 % 1500 for number in range(1500)]
    for key in keys:
        db.sql("INSERT INTO item VALUES (?, 'a')", [key])
    db.sql("UPDATE item SET name = 'b'")  # larger than a window
    db.sql("DELETE FROM item WHERE id = 3")
    db.close()
    db = opened()
    with closing(feed.FeedCursor(db.store.engine, ord("t"), start, db.timestamp)) as cursor:
        assert start < cursor.window_ts < db.timestamp
    updated = [((key, "a"), (key, "b")) for key in sorted(keys)]
    assert pending(db, acks=False) == [*[(None, (key, "a")) for key in keys], *updated, ((3, "b"), None)]


def test_writes_that_commit_with_their_acknowledgement_happen_once_through_kills(tmp_path: Path) -> None:
    program = """if True:
        import os, sys, phantomdb
        db = phantomdb.open(sys.argv[1], retention_s=0)
        for count, batch in enumerate(db.changes(["item"], consumer="copier", timeout_s=0)):
            with db.transaction() as txn:
                for change in batch.changes:
                    txn.sql("INSERT INTO seen (name) VALUES (?)", [change.new[1]])
                batch.ack(txn)
                db.compact()
                if count == 4:
                    os.kill(os.getpid(), 9)
    """
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(f"{ITEMS}; CREATE TABLE seen (id serial PRIMARY KEY, name text); INSERT INTO item VALUES (1, '')")
        pending(db, "copier")
        for number in range(7):
            db.sql("UPDATE item SET name = ?", [str(number)])
    codes = [subprocess.run([sys.executable, "-c", program, tmp_path / "db"], check=False).returncode for _ in "12"]
    assert codes == [-signal.SIGKILL, 0]
    with phantomdb.open(tmp_path / "db") as db:
        assert [name for (name,) in db.sql("SELECT name FROM seen ORDER BY id")] == list("0123456")


@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_only_one_of_two_transactions_acknowledges_a_batch(db: phantomdb.Database, isolation: Any) -> None:
    with db.changes(["item"], consumer="mailer") as batches:
        db.sql("INSERT INTO item VALUES (1, 'a')")
        batch = next(batches)
    with db.transaction(isolation=isolation) as undone:
        batch.ack(undone)
        undone.rollback()
    with pytest.raises((errors.AlreadyAcknowledged, errors.RetryableConflict)):
        with db.transaction(isolation=isolation) as late:
            late.sql("INSERT INTO other VALUES (1, '')")
            with db.session() as other:
                batch.ack(other)
            batch.ack(late)
    with pytest.raises(errors.AlreadyAcknowledged):
        batch.ack()
    assert not db.sql("SELECT * FROM other").fetchall()


def test_a_consumer_of_a_quiet_table_gets_empty_batches_to_move_on(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    with db.changes(["item"], consumer="mailer") as batches:
        db.sql("INSERT INTO other VALUES (1, '')")
        assert batches.next(0) is None
        monkeypatch.setattr(stream, "EMPTY_BATCH_MS", 0)
        batch = next(batches)
    assert (batch.timestamp, batch.changes) == (db.timestamp, ())
    batch.ack()
    assert db.sql("SELECT position FROM pg_consumers").scalar() == batch.timestamp


def churn(db: phantomdb.Database, rounds: int) -> None:
    for _ in range(rounds):
        db.sql(
            "INSERT INTO other VALUES (1, ?) ON CONFLICT (id) DO UPDATE SET data = excluded.data", [os.urandom(20_000)]
        )
    db.compact()


def test_a_consumer_beyond_the_bound_is_given_up_and_the_others_go_on(opened: Opener) -> None:
    db = opened(retention_s=0, durability="none", consumer_lag_bytes=500_000)
    db.sql(ITEMS)
    pending(db, "forgotten")
    churn(db, 20)
    stats = db.stats()
    assert 150_000 < stats["consumer_lag_bytes"] < 500_000 and stats["consumer_lag_s"] > 0
    assert (stats["consumers"], stats["consumers_lost"]) == (1, 0)
    churn(db, 40)
    pending(db)
    db.sql("INSERT INTO item VALUES (1, 'a')")
    until(lambda: db.compact() or db.stats()["consumers_lost"] == 1)
    assert db.stats()["consumer_lag_bytes"] < 100_000
    with pytest.raises(errors.ConsumerLost, match="consumer_lag_bytes.*pg_drop_consumer"):
        pending(db, "forgotten")
    assert pending(db) == [(None, (1, "a"))]
    db.sql("SELECT pg_drop_consumer('forgotten')")
    assert pending(db, "forgotten") == []


def test_only_the_consumers_that_take_too_much_are_given_up(opened: Opener) -> None:
    db = opened(retention_s=0, durability="none", consumer_lag_bytes=500_000)
    db.sql(ITEMS)
    for name in ("early", "late"):
        pending(db, name)
        churn(db, 18)
    until(lambda: db.compact() or db.stats()["consumers_lost"] == 1)
    assert pending(db, "late") == []


@pytest.mark.parametrize("size", [2000, 50_000], ids=["in tables", "in value files"])
def test_new_rows_do_not_count_beside_small_ones_that_are_replaced(opened: Opener, size: int) -> None:
    db = opened(retention_s=0, durability="none", consumer_lag_bytes=30_000)
    db.sql(f"{ITEMS}; INSERT INTO item VALUES (1, '')")
    pending(db)
    for number in range(100):
        db.sql("INSERT INTO other VALUES (?, ?)", [number, os.urandom(size)])
        db.sql("UPDATE item SET name = ?", [str(number)])
    for _ in range(2):
        db.compact()
        assert 0 < db.stats()["consumer_lag_bytes"] < 5000
    assert len(pending(db)) == 100


@pytest.mark.parametrize(("fact", "value"), [("is_low", True), ("free_bytes", 10_000)])
@pytest.mark.own_store("changes the reserve of the disk")
def test_a_backlog_is_kept_on_a_disk_that_runs_low(db: phantomdb.Database, fact: str, value: object) -> None:
    pending(db)
    db.sql("INSERT INTO item VALUES (1, 'a')")
    reserve, tight = db.store.background.reserve, Reserve()
    setattr(tight, fact, value)
    db.store.background.reserve = tight
    for _ in range(2):
        churn(db, 3)
    db.store.background.reserve = reserve
    assert pending(db) == [(None, (1, "a"))]


def test_on_a_full_disk_a_consumer_moves_past_the_last_commit(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    with db.changes(["item"], consumer="mailer") as batches:
        db.sql("DROP TABLE other")
        monkeypatch.setattr(type(db.store), "is_disk_full", True)
        batch = batches.next(0)
        assert batch.timestamp == db.timestamp
        batch.ack()
        assert batches.next(0) is None  # an acknowledgement is a commit, too, but must not call for the next


def test_a_table_that_takes_a_name_comes_with_its_large_values(db: phantomdb.Database) -> None:
    pending(db)
    db.sql("CREATE TABLE next AS SELECT 1 AS id, repeat('long ', 2000) AS name")
    db.sql("DROP TABLE item; ALTER TABLE next RENAME TO item")
    assert pending(db) == [(None, None), (None, (1, "long " * 2000))]


def test_a_partition_or_a_view_is_refused_by_name(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE whole (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE VIEW shown AS TABLE item;
        CREATE TABLE part PARTITION OF whole FOR VALUES IN (1)""")
    for options in ({}, {"consumer": "mailer"}):
        with pytest.raises(errors.WrongObjectType, match='partition.*follow "whole"'):
            db.changes(["item", "part"], **options)
        with pytest.raises(errors.WrongObjectType, match="not a table"):
            db.changes(["shown"], **options)
    assert names(db) == []


def test_a_consumer_of_a_partitioned_table_follows_what_happens_to_its_partitions(db: phantomdb.Database) -> None:
    db.sql("""DROP TABLE item; CREATE TABLE item (id int PRIMARY KEY) PARTITION BY LIST (id);
        CREATE TABLE one PARTITION OF item FOR VALUES IN (1); CREATE TABLE two PARTITION OF item FOR VALUES IN (2)""")
    pending(db)
    for text, changes in [
        ("INSERT INTO two VALUES (2); INSERT INTO one VALUES (1)", [(None, (2,)), (None, (1,))]),
        ("ALTER TABLE item DETACH PARTITION two", [((2,), None)]),
        ("ALTER TABLE item ATTACH PARTITION two FOR VALUES IN (2)", [(None, (2,))]),
        ("TRUNCATE two", [((2,), None)]),
        ("DROP TABLE one", [((1,), None)]),
    ]:
        db.sql(text)
        assert pending(db) == changes, text


def test_a_table_that_was_replaced_meanwhile_loses_no_change(db: phantomdb.Database) -> None:
    pending(db)
    db.sql("INSERT INTO item VALUES (1, 'a')")
    db.sql("DROP TABLE item; CREATE TABLE item (id int PRIMARY KEY)")
    db.sql("INSERT INTO item VALUES (2)")
    db.compact()
    assert pending(db) == [(None, (1, "a")), (None, None), (None, (2,))]


@pytest.mark.parametrize("is_away", [False, True], ids=["subscribed", "away"])
@pytest.mark.parametrize("role", ["admin", "writer"])
@pytest.mark.parametrize("removal", ["DROP TABLE item", "ALTER TABLE item RENAME TO old_{}"])
def test_a_name_stands_for_each_table_that_has_had_it(
    db: phantomdb.Database, removal: str, role: str, is_away: bool
) -> None:
    with db.session(role=role) as session, session.changes(["item"], consumer="mailer", timeout_s=0) as batches:
        for key in range(4):
            db.sql("INSERT INTO item VALUES (?)", [key])
            db.sql(removal.format(key))
            if key < 3:
                db.sql("CREATE TABLE item (id int PRIMARY KEY)")
        db.compact()
        changes = pending(session) if is_away else [change[2:] for batch in batches for change in batch.changes]
    assert [new and new[0] for _, new in changes] == [0, None, 1, None, 2, None, 3, None]


@pytest.mark.parametrize("between", ["", "COMMIT; BEGIN;"], ids=["one commit", "two"])
def test_a_table_that_takes_a_name_comes_with_its_rows_and_without_its_past(
    guarded: phantomdb.Database, between: str
) -> None:
    with guarded.session(role="ada") as ada, guarded.session() as admin:
        pending(ada)
        admin.sql(f"""BEGIN; CREATE TABLE next (id int PRIMARY KEY, name text); GRANT SELECT ON next TO ada;
            ALTER TABLE next ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON next USING (name = current_user);
            INSERT INTO next VALUES (1, 'ada'), (2, 'bob'), (3, 'ada'); {between} DELETE FROM next WHERE id = 3;
            ALTER TABLE item RENAME TO old; ALTER TABLE next RENAME TO item; COMMIT""")
        admin.sql("INSERT INTO old VALUES (4, 'ada'); INSERT INTO item VALUES (5, 'ada')")
        assert pending(ada) == [(None, None), (None, (1, "ada")), (None, (5, "ada"))]


def test_a_commit_may_rewrite_a_table_twice(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO item VALUES (1, 'a')")
    pending(db)
    db.sql("ALTER TABLE item DROP CONSTRAINT item_pkey, ADD PRIMARY KEY (name, id)")
    assert pending(db) == [(None, None), (None, (1, "a"))]


def test_a_consumer_begins_at_since_or_at_the_snapshot_that_creates_it(opened: Opener) -> None:
    db = opened()
    empty = db.changes(consumer="all", timeout_s=0)
    db.sql(ITEMS)
    since = db.timestamp
    with db.transaction() as txn:
        assert not txn.sql("SELECT * FROM item").fetchall()
        with db.session() as other:
            other.sql("INSERT INTO other VALUES (1, '')")
        assert txn.sql("SELECT pg_create_consumer('mailer')").scalar() == since
    db.sql("INSERT INTO item VALUES (1, 'a')")
    for start in (since, db.timestamp):  # the second finds it
        db.changes(["item"], start, consumer="late").close()
    assert pending(db) == pending(db, "late") == [(None, (1, "a"))]
    assert [change.key for batch in empty for change in batch.changes] == [(1,), (1,)]
    empty.close()


def test_bad_input_is_refused_and_leaves_no_consumer(db: phantomdb.Database) -> None:
    old = db.timestamp
    churn(db, 2)
    for error, call in [
        (errors.InvalidParameterValue, lambda: db.changes(consumer="")),
        (errors.InvalidParameterValue, lambda: db.changes(consumer="a\0")),
        (errors.UndefinedTable, lambda: db.changes(["nothing"], consumer="a")),
        (errors.FeedLost, lambda: db.changes(None, old, consumer="a")),
        (errors.FeedLost, lambda: db.changes(None, db.timestamp + (1 << 40), consumer="a")),
        (errors.UndefinedObject, lambda: db.sql("SELECT pg_acknowledge('a', 1)")),
        (errors.UndefinedObject, lambda: db.sql("SELECT pg_drop_consumer('a')")),
        (errors.NullValueNotAllowed, lambda: db.sql("SELECT pg_create_consumer(NULL)")),
        (errors.ReadOnlyTransaction, lambda: db.session().sql("BEGIN READ ONLY; SELECT pg_create_consumer('a')")),
        (
            errors.InvalidParameterValue,
            lambda: db.sql("SELECT pg_create_consumer('a'), pg_acknowledge('a', 1::int8 << 62)"),
        ),
    ]:
        with pytest.raises(error):
            call()
    assert names(db) == []


def test_consumers_belong_to_their_database_and_go_with_it(db: phantomdb.Database) -> None:
    db.sql("CREATE DATABASE shop")
    pending(db)
    with db.session("shop") as shop:
        assert names(shop) == []
        shop.sql("SELECT pg_create_consumer('mailer')")
        db.sql("INSERT INTO item VALUES (1, 'a')")
        with db.changes(["item"], consumer="mailer") as batches, pytest.raises(errors.InvalidParameterValue):
            next(batches).ack(shop)
    assert db.stats()["consumers"] == 2
    db.sql("DROP DATABASE shop")
    assert (db.stats()["consumers"], names(db)) == (1, ["mailer"])


@pytest.fixture
def guarded(db: phantomdb.Database) -> Iterator[phantomdb.Database]:
    db.sql("""CREATE ROLE ada REPLICATION; CREATE ROLE bob REPLICATION; CREATE ROLE plain;
        GRANT SELECT ON item TO ada, bob, plain; ALTER TABLE item ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON item USING (name = current_user)""")
    return db


def test_a_consumer_gets_only_the_rows_of_its_role(guarded: phantomdb.Database) -> None:
    with guarded.session(role="ada") as ada:
        pending(ada)
        guarded.sql("INSERT INTO item VALUES (1, 'ada'), (2, 'bob')")
        guarded.sql("UPDATE item SET name = 'ada' WHERE id = 2")
        guarded.compact()
        assert pending(ada) == [(None, (1, "ada")), (None, (2, "ada"))]
        with pytest.raises(errors.InsufficientPrivilege):
            ada.changes(["other"], consumer="second")
        guarded.sql("REVOKE SELECT ON item FROM ada")
        with pytest.raises(errors.InsufficientPrivilege):
            pending(ada)
    assert guarded.sql("SELECT name, owner FROM pg_consumers").fetchall() == [("mailer", "ada")]


@pytest.mark.parametrize("role", ["bob", "plain", "writer", "reader"])
def test_no_other_role_uses_sees_or_drops_a_consumer(guarded: phantomdb.Database, role: str) -> None:
    with guarded.session(role="ada") as ada, guarded.session(role=role) as other:
        pending(ada)
        assert (names(ada), names(other)) == (["mailer"], [])
        for text in ("pg_drop_consumer('mailer')", f"pg_acknowledge('mailer', {guarded.timestamp})"):
            with pytest.raises(errors.InsufficientPrivilege):
                other.sql(f"SELECT {text}")
        with pytest.raises(errors.InsufficientPrivilege):
            pending(other)
        if role in ("plain", "reader"):
            with pytest.raises(errors.InsufficientPrivilege):
                other.sql("SELECT pg_create_consumer('own')")
        else:
            other.sql("SELECT pg_create_consumer('own')")


def test_a_worker_consumes_what_its_owner_has_kept(tmp_path: Path) -> None:
    with owned(tmp_path / "db", retention_s=0) as one:
        with closing(one.worker()) as first:
            first.sql(f"{ITEMS}; INSERT INTO item VALUES (1, 'a')")
            pending(first)
        for name in "bc":
            one.db.sql("UPDATE item SET name = ?", [name])
        one.db.compact()
        second = one.worker()
        assert pending(second) == [((1, "a"), (1, "b")), ((1, "b"), (1, "c"))]
        assert pending(second) == [] and second.stats()["consumers"] == 1


def test_the_stored_sample_has_its_consumers_and_their_changes(tmp_path: Path) -> None:
    subprocess.run(["tar", "xf", TESTS / "samples/consumers-format-6.tar.xz", "-C", tmp_path], check=True)
    with phantomdb.open(tmp_path / "db") as db:
        db.compact()
        assert db.sql("SELECT name, owner FROM pg_consumers").fetchall() == [("audit", "clerk"), ("mailer", "admin")]
        assert pending(db) == [((1, "cup"), (1, "mug"))]


@pytest.mark.parametrize("first", [["other"], ["item", "other"], ["shop.item"], None])
def test_a_subscription_cannot_skip_the_tables_of_another(db: phantomdb.Database, first: list[str] | None) -> None:
    db.sql("CREATE SCHEMA shop; CREATE TABLE shop.item (id int)")
    db.changes(first, consumer="mailer").close()
    db.sql("INSERT INTO item VALUES (1, 'a')")
    with pytest.raises(errors.InvalidParameterValue, match="also follows"):
        pending(db)
    db.compact()
    db.changes(["public.item"], db.sql("SELECT position FROM pg_consumers").scalar(), consumer="fewer").close()
    assert pending(db, "fewer") == [(None, (1, "a"))]


def test_a_subscription_ends_when_another_adds_a_table(db: phantomdb.Database) -> None:
    with db.changes(["item"], consumer="mailer") as narrow, db.changes(["item", "other"], consumer="mailer") as wide:
        db.sql("INSERT INTO other VALUES (1)")
        db.sql("INSERT INTO item VALUES (1)")
        with pytest.raises(errors.InvalidParameterValue, match="also follows other"):
            next(narrow)
        assert [change.table.name for change in next(wide).changes] == ["other"]


@pytest.mark.own_store(reason="it steps into a flush")
def test_a_consumer_that_begins_during_a_flush_is_not_given_up(db: phantomdb.Database, monkeypatch) -> None:
    background, begun = db.store.background, []
    read_positions = background.consumer_positions

    def begin_after_the_read() -> list[int]:
        positions = read_positions()
        if not begun:
            begun.append(True)
            db.sql("SELECT pg_create_consumer('mailer')")
        return positions

    monkeypatch.setattr(background, "consumer_positions", begin_after_the_read)
    background._collectable()
    db.sql("INSERT INTO item VALUES (1, 'new')")
    assert pending(db) == [(None, (1, "new"))]


@pytest.mark.own_store(reason="it steps into a flush")
def test_a_flush_before_the_commit_of_a_new_consumer_keeps_its_changes(db: phantomdb.Database) -> None:
    with db.session() as other, db.transaction(isolation="snapshot") as txn:
        txn.sql("SELECT pg_create_consumer('mailer')")
        other.sql("INSERT INTO item VALUES (1, 'new')")
        db.compact()
    db.compact()
    assert pending(db) == [(None, (1, "new"))]
    db.compact()
    assert db.store.control.gc_floor_ts() >= db.sql("SELECT position FROM pg_consumers").scalar()


@pytest.mark.own_store(reason="it steps into a flush")
def test_a_transaction_whose_changes_are_gone_is_repeated_and_makes_no_lost_consumer(db: phantomdb.Database) -> None:
    with db.session() as other, pytest.raises(errors.RetryableConflict), db.transaction(isolation="snapshot") as txn:
        txn.sql("TABLE item")
        other.sql("INSERT INTO item VALUES (1, 'new')")
        db.compact()
        txn.sql("SELECT pg_create_consumer('mailer')")
    assert names(db) == []
