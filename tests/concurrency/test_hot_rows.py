"""At READ COMMITTED statements that wait for one row run again one at a time, and that keeps nobody else waiting."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.holder import LockHolder
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import UniqueViolation
from tests.support.waiting import lock_waiters, until

pytestmark = pytest.mark.variants("compacting")

Queue = Callable[..., Future[object]]
ADD = "UPDATE t SET n = n + 1 WHERE id = 1"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as made:
        made.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)")
        yield made


def begun(db: phantomdb.Database, *texts: str) -> SqlSession:
    session = SqlSession(db.session())
    for text in ("SET lock_timeout = '60s'", "BEGIN ISOLATION LEVEL READ COMMITTED", *texts):
        session.execute(text)
    return session


@pytest.fixture
def queue() -> Iterator[Queue]:
    """Runs statements in a thread, and returns when the first one waits."""

    def start(session: SqlSession, *texts: str) -> Future[object]:
        transaction = session.session.rows.transaction
        future = threads.submit(lambda: [session.execute(text) for text in texts])
        until(lambda: transaction.holder.pid in [one.pid for one in lock_waiters(transaction.term.locks)])
        return future

    with ThreadPoolExecutor(8) as threads:
        yield start


def test_each_waiter_runs_again_once(db: phantomdb.Database, queue: Queue, monkeypatch: pytest.MonkeyPatch) -> None:
    first = begun(db, ADD)
    sessions = [begun(db) for _ in range(6)]
    waiting = [queue(session, ADD) for session in sessions]
    runs, original = [], KeyTransaction.validate_and_lock
    monkeypatch.setattr(
        KeyTransaction, "validate_and_lock", lambda self, **more: runs.append(1) or original(self, **more)
    )
    first.execute("COMMIT")
    for session, future in zip(sessions, waiting, strict=True):
        future.result(60)
        session.execute("COMMIT")
    assert len(runs) <= 2 * len(sessions) + 1  # a statement and a commit each
    assert db.sql("SELECT n FROM t WHERE id = 1").scalar() == 7


def test_a_lock_holder_reuses_its_row_while_another_waits_for_it(db: phantomdb.Database, queue: Queue) -> None:
    first, other = begun(db, ADD), begun(db, "UPDATE t SET n = 10 WHERE id = 2")
    waiting = queue(begun(db), ADD, "COMMIT")
    both = queue(first, "UPDATE t SET n = n + 1", "SELECT * FROM t FOR UPDATE", "COMMIT")
    other.execute("COMMIT")
    both.result(60), waiting.result(60)
    assert db.sql("SELECT n FROM t ORDER BY id").fetchall() == [(3,), (11,)]


def test_a_statement_that_no_longer_matches_gives_up_its_turn(db: phantomdb.Database, queue: Queue) -> None:
    first, second = begun(db, ADD), begun(db)
    queue(second, ADD + " AND n = 0")
    third = queue(begun(db), ADD, "COMMIT")
    first.execute("COMMIT")
    third.result(60)


def test_a_statement_that_fails_gives_up_its_turn(db: phantomdb.Database, queue: Queue) -> None:
    insert = "INSERT INTO t VALUES (3, 0)"
    first, sessions = begun(db, insert), [begun(db, "SAVEPOINT s") for _ in range(2)]
    waiting = [queue(session, insert) for session in sessions]
    first.execute("COMMIT")
    assert all(isinstance(future.exception(30), UniqueViolation) for future in waiting)


def test_a_deadlock_through_a_turn_is_found(db: phantomdb.Database, queue: Queue) -> None:
    first, second, third = begun(db, ADD), begun(db), begun(db, "DELETE FROM t WHERE id = 2")
    waiting, victim = queue(second, ADD, "COMMIT"), queue(third, ADD)
    try:
        first.execute("DELETE FROM t WHERE id = 2")
        errors = [victim.exception(60)]
    except RetryableConflict as error:
        errors = [error]
    first.execute("ROLLBACK")
    errors.append(waiting.exception(60))
    assert "40P01" in [getattr(error, "sqlstate", None) for error in errors]


@pytest.mark.parametrize(
    "change", ["UPDATE wide SET a = a + 1, b = b + 1 WHERE id = 100", "UPDATE t SET n = 1 WHERE id IN ({own}, 100)"]
)
def test_a_statement_with_many_writes_queues_once(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    """It waits for the first holder and, in its turn, for the one before it; not for each commit of the crowd."""
    db.sql("CREATE TABLE wide (id int PRIMARY KEY, a int UNIQUE, b int); CREATE INDEX ON wide (b)")
    db.sql("INSERT INTO wide VALUES (100, 0, 0); INSERT INTO t SELECT generate_series(3, 100), 0")
    size, waits, wait = 8, list[int](), LockHolder.wait_for_writer
    monkeypatch.setattr(LockHolder, "wait_for_writer", lambda *given: (waits.append(1), wait(*given)))
    texts = [change.format(own=", ".join(map(str, range(5 * n + 1, 5 * n + 6)))) for n in range(size + 1)]
    first, left = begun(db, texts.pop()), list(range(size))
    locks = first.session.engine.store.term.locks

    def commit_when_all_wait(session: SqlSession) -> None:
        until(lambda: len(lock_waiters(locks)) == len(left))
        session.execute("COMMIT")

    def work(text: str) -> None:
        session = begun(db, text)
        left.pop()
        commit_when_all_wait(session)

    with ThreadPoolExecutor(size) as pool:
        crowd = [pool.submit(work, text) for text in texts]
        commit_when_all_wait(first)
        for member in crowd:
            member.result()
    assert size <= len(waits) <= 2 * size
