"""The server's loop runs a known statement in its session. Whatever would block it is undone, and runs in a thread."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.query.sessions.session import Session
from phantomdb.server.admission.admission import Admission
from tests.support.postgresql.wire import served
from tests.support.waiting import PATIENCE_S, until

Connection = psycopg.Connection[Any]
SCHEMA = """
CREATE TABLE item (id serial PRIMARY KEY, n int UNIQUE); CREATE TABLE log (id serial PRIMARY KEY, n int);
CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0); CREATE SEQUENCE ticket;
CREATE FUNCTION step(x int) RETURNS int LANGUAGE plpgsql SECURITY DEFINER SET app.inside = yes AS $$ BEGIN
    INSERT INTO log (n) VALUES (x); PERFORM nextval('ticket'); UPDATE counter SET n = n + 1 WHERE id = 1;
    IF x = -1 THEN RAISE NOTICE 'noticed';
    ELSIF x = -2 THEN PERFORM pg_advisory_lock(7);
    ELSIF x = -3 THEN PERFORM count(*) FROM generate_series(1, 5000);
    ELSIF x = -4 THEN EXECUTE 'CREATE TEMP TABLE made (a int)';
    ELSIF x = -5 THEN FOR i IN 1..300000 LOOP END LOOP;
    ELSIF x = -6 THEN PERFORM repeat('a', -x);
    ELSIF x = -9 THEN RAISE 'refused'; END IF;
    RETURN x; END $$;
CREATE FUNCTION stepping() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM step(NEW.n); RETURN NEW; END $$;
CREATE TRIGGER stepping AFTER INSERT ON item FOR EACH ROW EXECUTE FUNCTION stepping()"""
STATEMENTS = {
    "function": "SELECT step(%s)",
    "trigger": "INSERT INTO item (n) VALUES (%s) RETURNING n",
    "with": "WITH new AS (INSERT INTO item (n) VALUES (%s) RETURNING n) SELECT n FROM new",
}
LEVELS = [None, *map(psycopg.IsolationLevel, (2, 3, 4))]  # autocommit; read committed to serializable


@pytest.fixture
def port(db: phantomdb.Database) -> Iterator[int]:
    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    db.sql(SCHEMA)
    with closing(Admission()) as admission, served(db, admission=admission) as number:
        yield number


class Client:
    """A connection whose last run of the statement was inline. `inline`: whether each later try has ended there."""

    def __init__(self, connection: Connection, text: str, monkeypatch: pytest.MonkeyPatch) -> None:
        self.connection, self.text, self.runs, self.inline = connection, text, 0, list[bool]()
        run_inline = Session.run_inline

        def noted(*given: Any) -> object:
            self.inline.append(False)
            result = run_inline(*given)
            self.inline[-1] = True
            return result

        def is_inline() -> bool:
            self.inline.clear()
            self.run(self.runs + 1)
            return self.inline == [True]

        monkeypatch.setattr(Session, "run_inline", noted)
        until(is_inline)
        self.inline.clear()

    def run(self, value: int) -> None:
        self.runs += 1
        assert self.connection.execute(self.text, [value]).fetchall() == [(value,)]
        self.connection.commit()


@pytest.fixture(params=STATEMENTS)
def text(request: pytest.FixtureRequest) -> str:
    return STATEMENTS[request.param]


@pytest.fixture(params=[pytest.param(level, marks=[pytest.mark.slow] * bool(level)) for level in LEVELS], ids=str)
def client(
    request: pytest.FixtureRequest, connect: Callable[..., Connection], text: str, monkeypatch: pytest.MonkeyPatch
) -> Client:
    connection = connect(autocommit=request.param is None)
    connection.isolation_level = request.param
    return Client(connection, text, monkeypatch)


def effects(db: phantomdb.Database) -> list[tuple[int, ...]]:
    query = "SELECT count(*), max(id), (SELECT n FROM counter), (SELECT last_value FROM ticket) FROM log"
    return db.sql(query).fetchall()


@pytest.mark.parametrize("obstacle", [-1, *(pytest.param(one, marks=pytest.mark.slow) for one in range(-6, -1))])
def test_a_run_that_moves_to_a_thread_has_each_effect_once(
    db: phantomdb.Database, client: Client, obstacle: int
) -> None:
    notices = list[str | None]()
    client.connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    client.run(obstacle)
    assert client.inline == [False]
    assert effects(db) == [(client.runs,) * 4], "no row is written twice, and no number is lost"
    assert notices == ["noticed"] * (obstacle == -1)
    unlocked = "SELECT pg_advisory_unlock(7), pg_advisory_unlock(7), current_setting('app.inside', true) = 'yes'"
    assert [*map(bool, client.connection.execute(unlocked).fetchone() or ())] == [obstacle == -2, False, False]


def test_an_error_is_raised_once_with_its_own_code(db: phantomdb.Database, client: Client) -> None:
    with pytest.raises(psycopg.errors.RaiseException, match="refused"):
        client.connection.execute(client.text, [-9])
    assert client.inline == [False]
    client.connection.rollback()
    client.run(1000)
    assert effects(db) == [(client.runs, client.runs + 1, client.runs, client.runs + 1)], "as in PostgreSQL"


@pytest.mark.slow
def test_the_loop_serves_others_while_a_statement_waits_for_a_row(
    db: phantomdb.Database, client: Client, connect: Callable[..., Connection]
) -> None:
    other = connect(autocommit=False)
    other.isolation_level = psycopg.IsolationLevel.READ_COMMITTED
    other.execute("SELECT FROM counter FOR UPDATE")
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(client.run, 1000)
        is_optimistic = client.connection.isolation_level == psycopg.IsolationLevel.SERIALIZABLE
        until(lambda: waiting.done() or db.sql("SELECT FROM pg_locks WHERE NOT granted").fetchall())
        other.rollback()  # by the loop
        if not (is_optimistic and isinstance(waiting.exception(PATIENCE_S), psycopg.errors.SerializationFailure)):
            waiting.result(PATIENCE_S)
            assert db.sql("SELECT count(*), (SELECT n FROM counter) FROM log").fetchall() == [(client.runs,) * 2]


@pytest.mark.slow
def test_concurrent_clients_lose_no_write_and_leave_no_lock(
    db: phantomdb.Database, connect: Callable[..., Connection], text: str
) -> None:
    start = threading.Barrier(4)

    def work(first: int) -> None:
        connection = connect(autocommit=True)
        start.wait(PATIENCE_S)
        for value in range(first, first + 40):
            connection.execute(text, [value])

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(work, range(1, 400, 100)))
    assert db.sql("SELECT count(*), count(DISTINCT n), (SELECT n FROM counter) FROM log").fetchall() == [(160,) * 3]
    assert db.sql("SELECT FROM pg_locks WHERE pid <> pg_backend_pid()").fetchall() == []
