"""Transactions, locks, definitions and sequences of several workers behave as those of one process."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest

from phantomdb.attached.database import AttachedDatabase
from phantomdb.core._ext.storage.transactions import finish_commits
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.support import stopping
from phantomdb.query.catalog.objects import Sequence
from phantomdb.query.sessions.session import Session
from tests.support.attached import Owned
from tests.support.waiting import lock_waiters, until

both_durabilities = pytest.mark.parametrize("one", ["none", "commit"], indirect=True)


class Client:
    """A session whose statements run in a thread of its own."""

    def __init__(self, db: Any, owner: Owned) -> None:
        self.session: Session = db.session()
        self._thread, self._locks = ThreadPoolExecutor(1), owner.db.store.term.locks

    def start(self, text: str) -> Future[list[Any]]:
        def run() -> list[Any]:
            result = self.session.sql(text)
            return result.fetchall() if result.has_rows else []

        return self._thread.submit(run)

    def __call__(self, *texts: str) -> list[Any]:
        return [self.start(text).result() for text in texts][-1]

    def waits(self, text: str) -> Future[list[Any]]:
        count, future = len(lock_waiters(self._locks)), self.start(text)
        until(lambda: future.done() or len(lock_waiters(self._locks)) > count)
        assert not future.done(), future.result()
        return future

    def close(self) -> None:
        self._thread.submit(self.session.close)
        self._thread.shutdown()


@pytest.fixture(params=["two workers", "one worker", "owner and worker", "worker and owner"])
def clients(request: pytest.FixtureRequest, one: Owned, first: AttachedDatabase) -> Iterator[tuple[Client, Client]]:
    first.sql("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0)")
    pairs: dict[str, Callable[[], tuple[Any, Any]]] = {
        "two workers": lambda: (first, one.worker()),
        "one worker": lambda: (first, first),
        "owner and worker": lambda: (one.db, first),
        "worker and owner": lambda: (first, one.db),
    }
    a, b = (Client(db, one) for db in pairs[request.param]())
    yield a, b
    a.close()
    b.close()


BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"


def sqlstate_of(future: Future[Any]) -> str:
    return getattr(future.exception(), "sqlstate", "")


@pytest.mark.slow
@both_durabilities
def test_a_writer_waits_for_the_row_and_sees_the_commit(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a(BEGIN, "UPDATE t SET v = v + 1 WHERE k = 1")
    b(BEGIN)
    waiting = b.waits("UPDATE t SET v = v + 10 WHERE k = 1 RETURNING v")
    assert a("SELECT count(*) FROM pg_stat_activity WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))") == [(1,)]
    a("COMMIT")
    assert waiting.result() == [(11,)]


def test_a_deadlock_ends_one_of_the_two(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a(BEGIN, "UPDATE t SET v = 1 WHERE k = 1")
    b(BEGIN, "SELECT * FROM t WHERE k = 2 FOR UPDATE")
    waiting = a.waits("UPDATE t SET v = 1 WHERE k = 2")
    assert sqlstate_of(b.start("UPDATE t SET v = 2 WHERE k = 1")) == "40P01"
    b("ROLLBACK")
    waiting.result()


def test_a_savepoint_gives_its_rows_back(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a(BEGIN, "UPDATE t SET v = 1 WHERE k = 1", "SAVEPOINT s", "UPDATE t SET v = 1 WHERE k = 2")
    b(BEGIN)
    waiting = b.waits("UPDATE t SET v = v + 2 WHERE k = 2 RETURNING v")
    a("ROLLBACK TO s")
    assert waiting.result() == [(2,)]
    assert sqlstate_of(b.start("SELECT * FROM t WHERE k = 1 FOR UPDATE NOWAIT")) == "55P03"


def test_a_definition_waits_for_a_reader_and_then_holds_up_the_next(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a(BEGIN, "SELECT * FROM t WHERE k = 1")
    b(BEGIN)
    waiting = b.waits("ALTER TABLE t ADD w int DEFAULT 7")
    a("COMMIT")
    waiting.result()
    a(BEGIN)
    reading = a.waits("SELECT * FROM t WHERE k = 1")
    b("COMMIT")
    assert reading.result() == [(1, 0, 7)]


def test_a_locked_table_refuses_the_commits_of_others(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a(BEGIN, "LOCK TABLE t IN SHARE MODE")
    b("SET lock_timeout = 20", "BEGIN ISOLATION LEVEL SERIALIZABLE")
    with pytest.raises(RetryableConflict):
        b("INSERT INTO t VALUES (3, 0)", "COMMIT")


def test_advisory_locks_exclude_each_other_and_a_wait_can_be_cancelled(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a("SELECT pg_advisory_lock(5)")
    assert b("SELECT pg_try_advisory_lock(5)") == [(False,)]
    [(pid,)] = b("SELECT pg_backend_pid()")
    waiting = b.waits("SELECT pg_advisory_lock(5)")
    assert a(f"SELECT pg_cancel_backend({pid})") == [(True,)]
    assert sqlstate_of(waiting) == "57014"
    a("SELECT pg_advisory_unlock(5)")
    assert b("SELECT pg_try_advisory_lock(5)") == [(True,)]


def test_a_cancelled_wait_fails_though_the_lock_is_released_at_once(
    one: Owned, first: AttachedDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    a, b = Client(one.db, one), Client(first, one)
    [(pid,)] = b("SELECT pg_backend_pid()")
    a("SELECT pg_advisory_lock(5)")
    checked, check = threading.Event(), stopping.check
    monkeypatch.setattr(stopping, "check", lambda: (check(), checked.set()))
    waiting = b.waits("SELECT pg_advisory_lock(5)")
    checked.clear()
    assert checked.wait(30)
    a(f"SELECT pg_cancel_backend({pid})", "SELECT pg_advisory_unlock(5)")
    assert sqlstate_of(waiting) == "57014"
    assert a("SELECT pg_try_advisory_lock(5)") == [(True,)]
    a.close()
    b.close()


def test_write_skew_is_refused(clients: tuple[Client, Client]) -> None:
    a, b = clients
    for client, k in ((a, 1), (b, 2)):
        client("BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT sum(v) FROM t", f"UPDATE t SET v = 1 WHERE k = {k}")
    a("COMMIT")
    assert isinstance(b.start("COMMIT").exception(), RetryableConflict)


@pytest.mark.slow
@pytest.mark.heavy
def test_a_sequence_counts_in_order_and_without_gaps(clients: tuple[Client, Client]) -> None:
    a, b = clients
    a("CREATE SEQUENCE s")
    assert [client("SELECT nextval('s')")[0][0] for client in (a, a, b) * 30] == list(range(1, 91))
    assert b("SELECT last_value FROM s") == a("SELECT last_value FROM s") == [(90,)]
    b("SELECT setval('s', 500)")
    assert a("SELECT nextval('s')") == [(501,)]
    b("ALTER SEQUENCE s INCREMENT 10")
    assert [a("SELECT nextval('s')"), b("SELECT nextval('s')")] == [[(511,)], [(521,)]]
    a("ALTER SEQUENCE s RESTART 3")
    assert [b("SELECT nextval('s')"), a("SELECT nextval('s')")] == [[(3,)], [(13,)]]


@pytest.mark.slow
def test_a_table_without_a_key_keeps_the_order_of_its_inserts(one: Owned, clients: tuple[Client, Client]) -> None:
    a, b = clients
    a("CREATE TABLE log (n int)")
    written = 0
    for run, count in [(a, 1), (b, 1), (a, 3), (one.db.sql, 1), (b, 5000), (a, 1), (b, 4000), (a, 200), (b, 1)]:
        run(f"INSERT INTO log SELECT generate_series({written}, {written + count - 1})")
        written += count
    assert b("TABLE log") == [(n,) for n in range(written)]


def test_a_worker_gives_back_the_values_that_no_row_has_got(first: AttachedDatabase, second: AttachedDatabase) -> None:
    sequence, sequences = Sequence(1 << 20, 0, "s", maximum=9), first.queries.tables.sequences
    assert sequences.next_values(sequence, 4) == [1, 2, 3, 4]
    sequences.take_back([(sequence, 3), (sequence, 4)])
    assert second.queries.tables.sequences.next(sequence) == 3
    assert sequences.next(sequence, (3, lambda value: value % 3 == 0)) == 6
    assert sequences.next_values(sequence, 5) == [7, 8, 9]


def test_the_statistics_of_statements_are_summed(clients: tuple[Client, Client]) -> None:
    for client in clients:
        client("SELECT max(v) FROM t")
    assert clients[0]("SELECT calls FROM pg_stat_statements WHERE query = 'SELECT max(v) FROM t'") == [(2,)]


def test_a_reset_of_the_counters_reaches_every_process(clients: tuple[Client, Client]) -> None:
    for client in clients:
        client("UPDATE t SET v = v + 1 WHERE k = 1")
    updated = "SELECT n_tup_upd FROM pg_stat_user_tables WHERE relname = 't'"
    assert clients[0](updated) == [(2,)]
    assert clients[0]("SELECT pg_stat_reset()", updated) == [(0,)]


@pytest.mark.slow
@both_durabilities
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_no_increment_is_lost(one: Owned, first: AttachedDatabase, second: AttachedDatabase, isolation: Any) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE log (id serial PRIMARY KEY)")
    first.sql("INSERT INTO t VALUES (1, 0)")

    def count(db: Any) -> None:
        for _ in range(25):
            db.run(
                lambda tx: (tx.sql("UPDATE t SET v = v + 1 WHERE k = 1"), tx.sql("INSERT INTO log DEFAULT VALUES")),
                isolation=isolation,
            )

    with ThreadPoolExecutor(5) as threads:
        list(threads.map(count, (first, first, second, second, one.db)))
    assert second.sql("SELECT v, (SELECT count(*) FROM log) FROM t").fetchall() == [(125, 125)]


@pytest.mark.parametrize("one", ["commit"], indirect=True)
@pytest.mark.parametrize("locking", ["SELECT v FROM t FOR UPDATE", "LOCK t; SELECT v FROM t"])
def test_a_lock_waits_for_a_commit_that_is_not_on_disk_yet(
    one: Owned, first: AttachedDatabase, monkeypatch: pytest.MonkeyPatch, locking: str
) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)")
    locker, writer, has_paused, sleep = Client(first, one), one.db.transaction(), threading.Event(), time.sleep
    locker("BEGIN ISOLATION LEVEL READ COMMITTED")
    writer.sql("UPDATE t SET v = 1 WHERE k = 1")
    begun = writer.core.begin_commit()
    monkeypatch.setattr(time, "sleep", lambda seconds: (has_paused.set(), sleep(seconds)))
    read = locker.start(locking)
    while not (read.done() or has_paused.wait(0.01)):
        pass
    finish_commits(one.db.store.engine, *begun, 1)
    assert read.result() == [(1,)]
    locker.close()


def test_a_transaction_that_waits_after_its_end_has_no_table_locks(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase
) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY)")
    session, table = first.session(), first.attached_store.lock_table
    session.sql("BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO t VALUES (1)")
    holder = session.transaction_state.transaction.holder
    [relation] = holder.writes
    session.sql("ROLLBACK")
    with second.transaction(isolation="read committed") as other:
        other.lock(b"kx")
        waiting = ThreadPoolExecutor(1).submit(holder.wait_for_end, other.holder.number, 60)
        until(lambda: lock_waiters(one.db.store.term.locks))
        assert table.lend(relation) == []
    waiting.result()
    assert table.listed() == []


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_a_transaction_beyond_memory_commits_whole(
    first: AttachedDatabase, second: AttachedDatabase, isolation: Any
) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY, v text)")
    with first.transaction(isolation=isolation) as transaction:
        transaction.sql("INSERT INTO t SELECT n, repeat('x', n % 200) FROM generate_series(1, 12000) n")
        transaction.kv.put(b"gone", b"")
        transaction.kv.delete_range(b"a", b"z")
        transaction.kv.put(b"kept", b"")
        assert second.sql("SELECT count(*) FROM t").fetchall() == [(0,)]
    assert first.attached_store.lock_table.listed() == []
    assert second.sql("SELECT count(*), sum(length(v)) FROM t").fetchall() == [(12000, 60 * sum(range(200)))]
    assert list(second.kv.scan()) == [(b"kept", b"")]
    second.sql("UPDATE t SET v = '' WHERE k = 5")


def test_a_transaction_beyond_memory_is_validated(first: AttachedDatabase, second: AttachedDatabase) -> None:
    transaction = first.transaction()
    assert transaction.kv.get(b"read") is None
    transaction.kv.write({b"%d" % n: bytes(60) for n in range(12000)})
    second.kv.put(b"read", b"")
    with pytest.raises(RetryableConflict):
        transaction.commit()
    assert list(second.kv.scan()) == [(b"read", b"")]


def test_an_ingest_is_atomic_and_needs_order(first: AttachedDatabase, second: AttachedDatabase) -> None:
    with pytest.raises(PhantomError, match="ascending"):
        first.ingest([(b"b", b""), (b"a", b"")])
    assert first.ingest([(b"c", b"1"), (b"d", b"2")]) == 2
    assert list(second.kv.scan()) == [(b"c", b"1"), (b"d", b"2")]


def test_notifications_and_live_queries_follow_other_workers(first: AttachedDatabase, second: AttachedDatabase) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY)")
    with first.listen("news") as listener, first.live("SELECT k FROM t") as live:
        updates, changes = iter(live), iter(first.changes(["t"]))
        next(updates)
        second.sql("INSERT INTO t VALUES (1); NOTIFY news, 'one'")
        assert next(iter(listener)).payload == "one"
        assert next(updates).size == 1
        assert len(next(changes).changes) == 1


def test_a_watcher_hears_of_the_end_of_a_transaction(first: AttachedDatabase, second: AttachedDatabase) -> None:
    table, ended = second.attached_store.lock_table, threading.Event()
    with first.transaction(isolation="read committed") as transaction:
        transaction.lock(b"kx")
        target = "transaction", transaction.holder.number
        assert table.watch(target, ended.set)
        assert not ended.is_set()
    table.take_notices()
    assert ended.is_set()
    ended.clear()
    assert table.watch(target, ended.set)
    assert ended.is_set()
