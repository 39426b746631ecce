"""A known statement with FOR UPDATE takes no thread, unless it has to wait, fail or run again."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.query.prepared.statements import Prepared
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.server.admission.admission import Admission
from tests.support.postgresql.wire import served
from tests.support.waiting import PATIENCE_S, until

Connection = psycopg.Connection[Any]
NEXT = "SELECT id FROM job WHERE NOT done ORDER BY id LIMIT %s FOR UPDATE"
SKIPPING = f"{NEXT} SKIP LOCKED"


@pytest.fixture
def port(db: phantomdb.Database) -> Iterator[int]:
    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    db.sql("CREATE TABLE job (id int PRIMARY KEY, done bool); INSERT INTO job SELECT generate_series(1, 40), false")
    with closing(Admission()) as admission, served(db, admission=admission) as number:
        yield number


@pytest.fixture
def at_once(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Whether each run without a thread has had a result."""
    outcomes, run = list[bool](), Prepared._inline_in_session

    def noted(prepared: Prepared, *given: Any) -> object:
        result = None
        try:
            return (result := run(prepared, *given))
        finally:
            outcomes.append(result is not None)

    monkeypatch.setattr(Prepared, "_inline_in_session", noted)
    return outcomes


@pytest.fixture(params=[psycopg.Cursor, psycopg.ClientCursor])
def knowing(
    request: pytest.FixtureRequest, connect: Callable[..., Connection], at_once: list[bool]
) -> Callable[[str], Connection]:
    """Gives a connection whose next run of the text is tried without a thread."""

    def connected(text: str) -> Connection:
        connection = connect(autocommit=False, cursor_factory=request.param, prepare_threshold=None)

        def is_known() -> bool:
            at_once.clear()
            for count in (1, 2, 3):
                taken(connection, text, count)
                connection.commit()
            return at_once == [True] * 3

        until(is_known)
        return connection

    return connected


def taken(connection: Connection, text: str, count: int) -> list[int]:
    return [number for (number,) in connection.execute(text, [count])]


def free(connection: Connection) -> list[int]:
    """The first five rows that nobody has locked."""
    with connection.transaction():
        return [number for (number,) in connection.execute("SELECT id FROM job ORDER BY 1 FOR KEY SHARE SKIP LOCKED")][
            :5
        ]


def test_it_holds_its_rows_and_skips_those_of_others(
    knowing: Callable[[str], Connection], connect: Callable[..., Connection]
) -> None:
    one, other, third = knowing(SKIPPING), knowing(SKIPPING), connect()
    assert (taken(one, SKIPPING, 2), taken(other, SKIPPING, 3), taken(one, SKIPPING, 3)) == (
        [1, 2],
        [3, 4, 5],
        [1, 2, 6],
    )
    assert free(third) == [7, 8, 9, 10, 11]
    with pytest.raises(psycopg.errors.LockNotAvailable), third.transaction():
        third.execute("LOCK job IN EXCLUSIVE MODE NOWAIT")
    one.rollback()
    assert free(third) == [1, 2, 6, 7, 8]


def test_a_savepoint_gives_its_rows_back(
    knowing: Callable[[str], Connection], connect: Callable[..., Connection]
) -> None:
    one = knowing(SKIPPING)
    taken(one, SKIPPING, 1)
    with one.transaction(force_rollback=True):
        assert taken(one, SKIPPING, 3) == [1, 2, 3]
    assert free(connect()) == [2, 3, 4, 5, 6]


def test_it_waits_in_a_thread_and_then_sees_the_change(
    db: phantomdb.Database, knowing: Callable[[str], Connection], connect: Callable[..., Connection]
) -> None:
    one, other = knowing(NEXT), connect(autocommit=False)
    other.execute("UPDATE job SET done = true WHERE id = 2")
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(taken, one, NEXT, 2)
        until(lambda: db.sql("SELECT count(*) FROM pg_locks WHERE NOT granted").fetchall() == [(1,)])
        other.commit()
        assert waiting.result(PATIENCE_S) == [1, 3]
    assert free(connect()) == [2, 4, 5, 6, 7]


def test_a_run_that_gives_up_keeps_no_row(
    db: phantomdb.Database,
    knowing: Callable[[str], Connection],
    connect: Callable[..., Connection],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A commit between the snapshot and the first lock takes the first two rows out of the result."""
    one, lock_row, is_due = knowing(SKIPPING), RowTransaction.lock_row, [True]

    def late(*given: Any, **how: Any) -> bool:
        if is_due and is_due.pop():
            with ThreadPoolExecutor() as threads:
                threads.submit(db.sql, "UPDATE job SET done = true WHERE id <= 2").result(PATIENCE_S)
        return lock_row(*given, **how)

    monkeypatch.setattr(RowTransaction, "lock_row", late)
    assert taken(one, SKIPPING, 2) == [3, 4]
    assert free(connect()) == [1, 2, 5, 6, 7]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("blocker", "before", "error"),
    [
        ("SELECT FROM job WHERE id = 2 FOR SHARE", "", psycopg.errors.LockNotAvailable),
        ("LOCK job IN EXCLUSIVE MODE", "SET LOCAL lock_timeout = 10", psycopg.errors.LockNotAvailable),
        ("", "SET ROLE guest", psycopg.errors.InsufficientPrivilege),
    ],
)
def test_it_fails_as_a_new_statement_does(
    db: phantomdb.Database,
    knowing: Callable[[str], Connection],
    connect: Callable[..., Connection],
    blocker: str,
    before: str,
    error: type[Exception],
) -> None:
    db.sql("CREATE ROLE guest; GRANT SELECT ON job TO guest")
    one = knowing(f"{NEXT} NOWAIT")
    connect(autocommit=False).execute(blocker)
    one.execute(before)
    for _ in range(4):
        with pytest.raises(error), one.transaction():
            taken(one, f"{NEXT} NOWAIT", 3)


def test_a_lasting_snapshot_meets_a_changed_row(db: phantomdb.Database, knowing: Callable[[str], Connection]) -> None:
    one = knowing(SKIPPING)
    one.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    one.execute("SELECT count(*) FROM job")
    db.sql("UPDATE job SET done = false WHERE id = 1")
    with pytest.raises(psycopg.errors.SerializationFailure):
        taken(one, SKIPPING, 1)


@pytest.mark.slow
@pytest.mark.parametrize("level", [psycopg.IsolationLevel.REPEATABLE_READ, psycopg.IsolationLevel.SERIALIZABLE])
def test_the_other_levels_take_no_thread_either(
    knowing: Callable[[str], Connection], at_once: list[bool], level: psycopg.IsolationLevel
) -> None:
    one = knowing(SKIPPING)
    one.isolation_level = level
    at_once.clear()
    assert [taken(one, SKIPPING, 2) for _ in range(4)] == [[1, 2]] * 4 and at_once == [True] * 4


def test_a_policy_hides_rows(db: phantomdb.Database, knowing: Callable[[str], Connection]) -> None:
    db.sql("""CREATE ROLE member; GRANT ALL ON job TO member; ALTER TABLE job ENABLE ROW LEVEL SECURITY;
              CREATE POLICY seen ON job FOR SELECT USING (id > 2);
              CREATE POLICY own ON job FOR UPDATE USING (id <> 4)""")
    one = knowing(SKIPPING)
    one.execute("SET ROLE member")
    assert [taken(one, SKIPPING, 2) for _ in range(5)] == [[3, 5]] * 5


@pytest.mark.slow
def test_no_job_is_done_twice(knowing: Callable[[str], Connection]) -> None:
    def work(connection: Connection) -> list[int]:
        done: list[int] = []
        while jobs := taken(connection, SKIPPING, 1):
            connection.execute("UPDATE job SET done = true WHERE id = %s", jobs)
            connection.commit()
            done += jobs
        return done

    with ThreadPoolExecutor(4) as threads:
        shares = list(threads.map(work, [knowing(SKIPPING) for _ in range(4)]))
    assert sorted(job for share in shares for job in share) == list(range(1, 41))


# -------------------------------------------------------------------- changes, and statements outside a transaction

TAKING = f"UPDATE job SET done = true WHERE id IN ({SKIPPING}) RETURNING id"


@pytest.fixture
def worker(connect: Callable[..., Connection], at_once: list[bool]) -> Callable[..., Connection]:
    """Gives a connection in autocommit whose next run of the text is tried without a thread."""

    def connected(text: str) -> Connection:
        connection = connect(prepare_threshold=None)
        at_once.clear()
        until(lambda: not taken(connection, text, 0) and at_once[-3:] == [True] * 3)
        return connection

    return connected


@pytest.mark.slow
@pytest.mark.parametrize("text", [TAKING, SKIPPING])
@pytest.mark.parametrize(
    "blocker",
    [
        "SELECT FROM job WHERE id = 1 FOR KEY SHARE",
        "UPDATE job SET done = false WHERE id = 1",
        "INSERT INTO part VALUES (101)",
    ],
)
def test_a_statement_alone_skips_the_rows_of_others(
    db: phantomdb.Database,
    worker: Callable[..., Connection],
    connect: Callable[..., Connection],
    text: str,
    blocker: str,
) -> None:
    db.sql("ALTER TABLE job ADD code int UNIQUE; UPDATE job SET code = 100 + id")
    db.sql("CREATE TABLE part (code int REFERENCES job (code))")
    one = worker(text)
    connect(autocommit=False).execute(blocker)
    assert sorted(taken(one, text, 2)) == [2, 3]


@pytest.mark.parametrize("text", [TAKING, SKIPPING])
@pytest.mark.parametrize("level", ["read committed", "serializable"])
def test_a_statement_alone_waits_for_a_locked_table(
    worker: Callable[..., Connection], connect: Callable[..., Connection], text: str, level: str
) -> None:
    one = worker(text)
    one.execute(f"SET lock_timeout = 10; SET default_transaction_isolation = '{level}'")
    connect(autocommit=False).execute("LOCK job IN EXCLUSIVE MODE")
    with pytest.raises(psycopg.errors.LockNotAvailable):
        taken(one, text, 1)


@pytest.mark.parametrize("text", [TAKING, SKIPPING, NEXT])
def test_a_statement_alone_never_gives_a_row_that_has_just_changed(
    db: phantomdb.Database, worker: Callable[..., Connection], monkeypatch: pytest.MonkeyPatch, text: str
) -> None:
    one, lock_row, is_due = worker(text), RowTransaction.lock_row, [True]

    def late(*given: Any, **how: Any) -> bool:
        if is_due and is_due.pop():
            with ThreadPoolExecutor() as threads:
                threads.submit(db.sql, "UPDATE job SET done = true WHERE id = 1").result(PATIENCE_S)
        return lock_row(*given, **how)

    monkeypatch.setattr(RowTransaction, "lock_row", late)
    assert taken(one, text, 1) == [2]


def test_a_change_alone_gives_back_the_rows_that_it_does_not_write(
    worker: Callable[..., Connection], connect: Callable[..., Connection], at_once: list[bool]
) -> None:
    one = worker(text := f"UPDATE job SET done = true WHERE id = (SELECT max(id) FROM ({SKIPPING}) few) RETURNING id")
    assert taken(one, text, 2) == [2] and at_once[-1]
    assert free(connect()) == [1, 2, 3, 4, 5]


def test_a_change_holds_its_rows_for_update(
    worker: Callable[..., Connection], connect: Callable[..., Connection]
) -> None:
    one = worker(TAKING)
    with one.transaction():
        assert sorted(taken(one, TAKING, 2)) == [1, 2]
        assert free(connect()) == [3, 4, 5, 6, 7]


@pytest.mark.slow
def test_no_job_is_taken_twice(db: phantomdb.Database, worker: Callable[..., Connection]) -> None:
    db.sql("INSERT INTO job SELECT generate_series(41, 200), false")
    takers = [partial(taken, worker(TAKING), TAKING, 2) for _ in range(3)]
    takers.append(lambda: [job for (job,) in db.sql(TAKING % 1)])
    with ThreadPoolExecutor(4) as threads:
        shares = list(threads.map(lambda take: [job for jobs in iter(take, []) for job in jobs], takers))
    assert sorted(job for share in shares for job in share) == list(range(1, 201))


def test_a_query_without_rows_locks_its_table(
    knowing: Callable[[str], Connection], connect: Callable[..., Connection]
) -> None:
    assert taken(knowing(NEXT.replace("NOT done", "done")), NEXT.replace("NOT done", "done"), 1) == []
    with pytest.raises(psycopg.errors.LockNotAvailable):
        connect(autocommit=False).execute("LOCK job IN EXCLUSIVE MODE NOWAIT")
