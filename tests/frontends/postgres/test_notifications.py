"""NOTIFY reaches each listener at its commit, however the two have come to the database."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from typing import Any

import psycopg
import pytest

import phantomdb
import phantomdb.aio
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import DatabaseClosed
from phantomdb.core.storage.transactions import ISOLATIONS, Isolation
from phantomdb.query import errors
from phantomdb.query.notifications.messages import PREFIX
from phantomdb.server.listening import listen
from phantomdb.server.node.loop import NodeServer
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.variants("workers")

Connect = Callable[..., psycopg.Connection[Any]]


@pytest.fixture(params=["open", "connect"])
def program(request: pytest.FixtureRequest, db: phantomdb.Database, port: int) -> Iterator[Any]:
    with ExitStack() as stack:
        yield db if request.param == "open" else stack.enter_context(phantomdb.connect(f"phantomdb://127.0.0.1:{port}"))


def payloads(listener: Any) -> list[str]:
    return [notification.payload for notification in iter(lambda: listener.next(0), None)]


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_notifications_come_at_commit_once_and_in_order(program: Any, isolation: Isolation) -> None:
    program.sql("NOTIFY a, 'too early'")
    with program.listen("a", "B") as listener:
        with program.transaction(isolation=isolation) as transaction:
            for text in (
                "NOTIFY a, '2'",
                "NOTIFY b, 'folded'",
                "SELECT pg_notify('B', '1')",
                "NOTIFY a, '2'",
                "SAVEPOINT s; NOTIFY a, 'undone'; ROLLBACK TO s",
            ):
                transaction.sql(text)
            assert payloads(listener) == []
        with pytest.raises(errors.DivisionByZero):
            program.sql("NOTIFY a, 'failed'; SELECT 1 / 0")
        program.sql("NOTIFY a, '2'")
        assert payloads(listener) == ["2", "1", "2"]
    assert listener.next(0) is None


@pytest.mark.slow
def test_triggers_blocks_and_large_queries_can_notify(program: Any) -> None:
    program.sql("""CREATE TABLE job (id integer PRIMARY KEY);
        CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_notify('jobs', NEW.id::text); RETURN NEW; END $$;
        CREATE TRIGGER tell AFTER INSERT ON job FOR EACH ROW EXECUTE FUNCTION tell()""")
    with program.listen("jobs") as listener:
        for number in range(5):
            program.sql("INSERT INTO job VALUES (?)", [number])
        program.sql(
            "DO $$ BEGIN NOTIFY jobs, 'a'; BEGIN NOTIFY jobs, 'b'; RAISE 'x'; "
            "EXCEPTION WHEN OTHERS THEN NULL; END; END $$"
        )
        assert payloads(listener) == ["0", "1", "2", "3", "4", "a"]
        program.sql("SELECT count(pg_notify('jobs', n::text)) FROM generate_series(1, 20000) n")
        assert payloads(listener) == [str(number) for number in range(1, 20_001)]


def test_senders_do_not_conflict_and_leave_nothing(db: phantomdb.Database) -> None:
    with db.listen("a") as listener, db.transaction() as first, db.transaction(isolation="read committed") as second:
        for transaction in (first, second):
            transaction.sql("NOTIFY a")
        second.commit()
        first.commit()
        assert [listener.next(0).timestamp for _ in range(2)] == [second.commit_timestamp, first.commit_timestamp]
    assert list(KeySpace(db.store.engine, PREFIX).scan()) == []


def test_programs_and_clients_of_postgresql_notify_each_other(program: Any, connect: Connect) -> None:
    client = connect()
    client.execute("CREATE DATABASE other")
    client.execute("LISTEN a")
    with program.listen("a") as listener:
        connect(dbname="other").execute("NOTIFY a, 'of another database'")
        program.sql("NOTIFY a, 'ü'")
        assert [one.payload for one in client.notifies(timeout=PATIENCE_S, stop_after=1)] == ["ü"]  # it has not asked
        client.execute("NOTIFY a, 'back'")
        assert [listener.next(PATIENCE_S)[:3] for _ in range(2)][1] == ("a", "back", client.info.backend_pid)


def test_an_asyncio_listener_gets_notifications(db: phantomdb.Database, port: int) -> None:
    async def main() -> list[str]:
        async with phantomdb.aio.connect(f"phantomdb://127.0.0.1:{port}") as remote, remote.listen("a") as listener:
            own = phantomdb.aio.each(db.listen("a"))
            await remote.sql("NOTIFY a, '1'; NOTIFY a, '2'")
            heard = [(await anext(source)).payload for source in (listener, listener, own, own)]
            assert await listener.next(0) is None
            await own.aclose()
            return heard

    assert asyncio.run(asyncio.wait_for(main(), PATIENCE_S)) == ["1", "2", "1", "2"]


def test_a_listener_misses_nothing_when_its_connection_is_lost(db: phantomdb.Database) -> None:
    with listen("127.0.0.1", 0) as socket, ExitStack() as stack:

        def serve() -> NodeServer:
            server = NodeServer(db, [socket])
            server.start()
            return server

        with closing(serve()):
            remote = stack.enter_context(phantomdb.connect(f"phantomdb://127.0.0.1:{socket.getsockname()[1]}"))
            listener = stack.enter_context(remote.listen("a"))
            db.sql("NOTIFY a, '1'; NOTIFY a, '2'")
            assert listener.next(PATIENCE_S).payload == "1"
        db.sql("NOTIFY a, '3'")
        with closing(serve()):
            db.sql("NOTIFY a, '4'")
            assert payloads(listener) == ["2", "3", "4"]
            stack.close()


def test_wrong_uses_of_listen_and_notify_are_refused(db: phantomdb.Database, program: Any) -> None:
    with pytest.raises(errors.FeatureNotSupported, match=r"db\.listen\('a'\)"):
        program.sql("LISTEN a")
    for wrong in ("", "x" * 64, ["a"]):
        with pytest.raises(errors.InvalidParameterValue):
            program.listen(wrong)
    with pytest.raises(errors.InsufficientPrivilege):
        db.session(role="reader").frontend("sql").execute("SELECT pg_notify('a', '')")


def test_closing_the_database_ends_a_wait() -> None:
    with ThreadPoolExecutor() as pool:
        with phantomdb.open(":memory:") as db:
            waiting = pool.submit(db.listen("a").next)
        with pytest.raises(DatabaseClosed):
            waiting.result(PATIENCE_S)
