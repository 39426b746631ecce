"""pg_advisory_lock() and its like: who holds what, and for how long."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from phantomdb.core.errors import RetryableConflict
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from tests.support.sql.database import sql_database
from tests.support.waiting import lock_waiters, until


@pytest.fixture
def one() -> Iterator[SqlSession]:
    with sql_database("CREATE TABLE t (a int)") as session:
        yield session


@pytest.fixture
def two(one: SqlSession) -> SqlSession:
    return another(one)


def another(session: SqlSession) -> SqlSession:
    return SqlSession(session.session._database.session())


def ask(session: SqlSession, call: str) -> Any:
    return session.execute(f"SELECT {call}").scalar()


def test_a_lock_is_held_until_it_is_given_back_as_often(one: SqlSession, two: SqlSession) -> None:
    assert ask(one, "pg_advisory_lock(42)") == "" and ask(one, "pg_try_advisory_lock(42)") is True
    assert ask(two, "pg_try_advisory_lock(42)") is False and ask(two, "pg_try_advisory_lock(42, 0)") is True
    assert [ask(one, "pg_advisory_unlock(42)") for _ in range(3)] == [True, True, False]
    assert ask(two, "pg_try_advisory_lock(42)") is True
    ask(two, "pg_advisory_unlock_all()")
    assert ask(one, "pg_try_advisory_lock(42)") is True and ask(one, "pg_try_advisory_lock(42, 0)") is True


def test_locks_of_a_transaction_end_with_it(one: SqlSession, two: SqlSession) -> None:
    for ending in ("COMMIT", "ROLLBACK"):
        one.execute("BEGIN")
        assert ask(one, "pg_try_advisory_xact_lock(7, 8)") is True and ask(one, "pg_advisory_unlock(7, 8)") is False
        assert ask(two, "pg_try_advisory_xact_lock(7, 8)") is False
        one.execute(ending)
        assert ask(two, "pg_try_advisory_xact_lock(7, 8)") is True  # for this statement alone
        assert ask(one, "pg_try_advisory_xact_lock(7, 8)") is True


def test_shared_locks_exclude_only_exclusive_ones(one: SqlSession, two: SqlSession) -> None:
    assert ask(one, "pg_advisory_lock_shared(1)") == "" and ask(two, "pg_try_advisory_lock_shared(1)") is True
    assert ask(one, "pg_try_advisory_lock(1)") is False
    assert ask(two, "pg_advisory_unlock(1)") is False and ask(two, "pg_advisory_unlock_shared(1)") is True
    assert ask(one, "pg_try_advisory_lock(1)") is True and ask(two, "pg_try_advisory_lock_shared(1)") is False


@pytest.mark.slow
def test_locks_go_with_the_session(one: SqlSession, two: SqlSession) -> None:
    for leave in ("close", "forget", "discard"):
        three = another(one)
        assert ask(three, "pg_try_advisory_lock(1)") is True
        if leave == "close":
            three.session.close()
        elif leave == "discard":
            three.execute("DISCARD ALL")
        else:
            del three
            import gc

            gc.collect()
        assert ask(two, "pg_try_advisory_lock(1)") is True and ask(two, "pg_advisory_unlock(1)") is True


def test_a_waiter_sees_what_the_holder_has_done(one: SqlSession, two: SqlSession) -> None:
    """As migration tools do: lock, look whether there is something to do, do it."""
    done: list[int] = []

    def migrate(session: SqlSession) -> None:
        session.execute("BEGIN")
        ask(session, "pg_advisory_xact_lock(99)")
        count = ask(session, "count(*) FROM t")
        done.append(count)
        time.sleep(0.02)
        session.execute("INSERT INTO t VALUES ($1)", [count])
        session.execute("COMMIT")

    threads = [threading.Thread(target=migrate, args=(another(one),)) for _ in range(5)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert done == [0, 1, 2, 3, 4]


def test_a_wait_ends_by_timeout_or_deadlock(one: SqlSession, two: SqlSession) -> None:
    ask(one, "pg_advisory_lock(1)")
    ask(two, "pg_advisory_lock(2)")
    two.execute("SET lock_timeout = '20ms'")
    with pytest.raises(e.LockNotAvailable):
        ask(two, "pg_advisory_lock(1)")
    two.execute("SET lock_timeout = 0; SET statement_timeout = '20ms'")
    with pytest.raises(e.StatementTimeout):
        ask(two, "pg_advisory_lock(1)")
    two.execute("SET statement_timeout = 0")
    waiting = threading.Thread(target=lambda: ask(one, "pg_advisory_lock(2)"))
    waiting.start()
    until(lambda: lock_waiters(one.session.engine.store.term.locks))
    two.execute("BEGIN")
    with pytest.raises(RetryableConflict, match="deadlock"):
        ask(two, "pg_advisory_lock(1)")
    two.execute("ROLLBACK; SELECT pg_advisory_unlock_all()")
    waiting.join()
    assert ask(one, "pg_advisory_unlock(2)") is True
