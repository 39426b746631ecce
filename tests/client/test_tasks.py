"""phantomdb.aio with many tasks: their sessions, their waiting, and what a cancelled one leaves."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import anyio
import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry
from sqlalchemy.ext.asyncio import create_async_engine

import phantomdb
from phantomdb.client.awaited import AsyncDatabase, tasks
from phantomdb.client.connection import Connection
from phantomdb.protocol.errors import Overloaded
from phantomdb.server.node.calls import Calls
from tests.support.server.relays import GUARD_S, Relay, Served

registry.register("phantomdb", "phantomdb.sqlalchemy", "PhantomDialect")  # the entry point needs an installation
SLOW = "SELECT pg_sleep(600)"


def run(url: str, program: Callable[[AsyncDatabase], Awaitable[Any]]) -> Any:
    async def main() -> Any:
        async with asyncio.timeout(GUARD_S), phantomdb.aio.connect(url) as db:
            return await program(db)

    return asyncio.run(main())


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await asyncio.sleep(0.005)


def is_free(served: Served) -> bool:
    return len(served.database.sql("SELECT id FROM item FOR UPDATE SKIP LOCKED")) == len(served.ids())


def client_threads() -> set[str]:
    return {
        thread.name
        for thread in threading.enumerate()
        if not thread.name.startswith("phantomdb-") or thread.name.startswith(("phantomdb-aio", "phantomdb-connection"))
    }


def running(db: AsyncDatabase) -> int:
    return sum(connection.running > 0 for connection in db._pool.connections())


# -------------------------------------------------------------------- sessions


@pytest.mark.slow
@pytest.mark.parametrize(
    "wrapped",
    [lambda call: call, lambda call: asyncio.wait_for(call, GUARD_S), asyncio.gather, asyncio.create_task],
    ids=["await", "wait_for", "gather", "create_task"],
)
def test_a_task_keeps_its_session(served: Served, wrapped: Callable[[Any], Any]) -> None:
    async def one(db: AsyncDatabase, number: int) -> None:
        await asyncio.gather(*(db.sql("SELECT 1") for _ in range(3)))
        for call in (
            lambda: db.sql("BEGIN"),
            lambda: db.sql("INSERT INTO item VALUES (?, 0)", [number]),
            lambda: db.sql("ROLLBACK" if number % 2 else "COMMIT"),
        ):
            await wrapped(call())
            await asyncio.sleep(0)

    run(served.url, lambda db: asyncio.gather(*(one(db, number) for number in range(6))))
    assert served.ids() == [0, 2, 4]


def test_what_a_session_holds_ends_with_its_task(served: Served) -> None:
    async def hold(db: AsyncDatabase) -> None:
        await asyncio.gather(db.sql("SELECT pg_advisory_lock(1)"), db.sql("SELECT pg_advisory_lock(2)"))
        await db.sql("SET timezone TO 'Asia/Tokyo'; CREATE TEMP TABLE mine (id integer)")
        await db.sql("BEGIN; INSERT INTO item VALUES (1, 0)")
        assert not served.database.sql("SELECT pg_try_advisory_lock(2)").scalar()

    async def program(db: AsyncDatabase) -> None:
        await asyncio.create_task(hold(db))
        await db.sql("SELECT pg_advisory_lock(1), pg_advisory_lock(2)")
        assert (await db.sql("SHOW timezone")).scalar() == "UTC"
        await db.sql("INSERT INTO item VALUES (2, 0)")

    run(served.url, program)
    assert served.ids() == [2]


def test_gathered_calls_of_one_task_run_concurrently(served: Served) -> None:
    async def program(db: AsyncDatabase) -> None:
        calls = asyncio.gather(*(db.sql(SLOW) for _ in range(3)))
        await until(lambda: running(db) == 3)
        calls.cancel()
        with suppress(asyncio.CancelledError):
            await calls

    run(served.url, program)


def test_a_call_after_the_end_of_its_transaction_is_refused(served: Served) -> None:
    async def program(db: AsyncDatabase) -> None:
        async with db.transaction() as txn:
            late = txn.sql("INSERT INTO item VALUES (1, 0)")
            await asyncio.gather(*(txn.sql("INSERT INTO item VALUES (?, 0)", [number]) for number in (2, 3)))
        with pytest.raises(phantomdb.errors.TransactionClosed):
            await late

    run(served.url, program)
    assert served.ids() == [2, 3]


def test_one_client_serves_one_loop_after_the_other(served: Served) -> None:
    db = phantomdb.aio.connect(served.url)
    for number in range(2):
        assert asyncio.run(db.sql("SELECT ?", [number])).scalar() == number
    asyncio.run(db.close())


# -------------------------------------------------------------------- many tasks


@pytest.mark.slow
@pytest.mark.heavy
def test_a_thousand_waiting_tasks_need_no_thread_and_few_sockets(
    served: Served, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tasks, "STALL_S", GUARD_S)
    served.database.sql("INSERT INTO item VALUES (1, 0)")
    before = client_threads()

    async def add(db: AsyncDatabase) -> None:
        await db.sql("SELECT 1")
        async with db.transaction(isolation="read committed") as txn:
            await txn.sql("UPDATE item SET n = n + 1 WHERE id = 1")

    async def program(db: AsyncDatabase) -> None:
        await asyncio.gather(*(add(db) for _ in range(1000)))
        assert client_threads() <= before and len(db._pool) <= 12

    monkeypatch.setattr(tasks, "BUSY_MAX", 4)
    monkeypatch.setattr(tasks, "SESSIONS_MAX", 8)
    run(served.url, program)
    assert served.database.sql("SELECT n FROM item").scalar() == 1000


def test_tasks_that_wait_for_one_in_the_queue_let_it_in(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "BUSY_MAX", 2)

    async def program(db: AsyncDatabase) -> None:
        barrier = asyncio.Barrier(10)

        async def meet() -> None:
            async with db.transaction():
                await db.sql("SELECT 1")
                await barrier.wait()

        await asyncio.gather(*(meet() for _ in range(10)))

    run(served.url, program)


def test_tasks_share_as_many_connections_as_the_server_allows(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    hello = Calls.call_hello

    def limited(calls: Calls, greeting: dict[str, Any]) -> Any:
        if len(welcome) >= 3:
            raise Overloaded
        welcome.append(calls)
        return hello(calls, greeting)

    async def twice(db: AsyncDatabase, number: int) -> None:
        await db.sql("SELECT 1")
        await asyncio.sleep(0.01)
        await db.sql("INSERT INTO item VALUES (?, 0)", [number])

    welcome: list[Calls] = []
    monkeypatch.setattr(Calls, "call_hello", limited)
    run(served.url, lambda db: asyncio.gather(*(twice(db, number) for number in range(10))))
    assert served.ids() == list(range(10))


def test_a_refused_task_takes_the_connection_of_one_that_has_ended_meanwhile(
    served: Served, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def program(db: AsyncDatabase) -> None:
        async def refused_late(_: Connection) -> None:
            await first
            await asyncio.sleep(0)  # its end gives the connection back
            raise Overloaded

        async def select(number: int) -> Any:
            return (await db.sql("SELECT ?::int", [number])).scalar()

        first = asyncio.create_task(select(1))
        await asyncio.sleep(0)
        monkeypatch.setattr(Connection, "open", refused_late)
        assert await asyncio.gather(first, select(2)) == [1, 2]

    run(served.url, program)


def test_subscriptions_need_no_thread(served: Served) -> None:
    before = client_threads()

    async def program(db: AsyncDatabase) -> None:
        start = await db.timestamp
        with phantomdb.connect(served.url) as blocking:
            streams = [db.changes(["item"], start) for _ in range(20)] + [phantomdb.aio.each(blocking.changes())]
            waiting = asyncio.gather(*map(anext, streams))
            await db.sql("INSERT INTO item VALUES (1, 0)")
            assert {batch.changes[0].new for batch in await waiting} == {(1, 0)} and client_threads() <= before
            for stream in streams:
                await stream.aclose()

    run(served.url, program)


# -------------------------------------------------------------------- cancellation


async def in_transaction(db: AsyncDatabase, kept: list[Any]) -> None:
    async with db.transaction() as txn:
        kept.append(txn)
        await txn.sql("SELECT * FROM item FOR UPDATE")
        await txn.sql(SLOW)


async def in_run(db: AsyncDatabase, kept: list[Any]) -> None:
    async def work(txn: Any) -> None:
        kept.append(txn)
        await txn.sql("SELECT * FROM item FOR UPDATE")
        await txn.sql(SLOW)

    await db.run(work)


async def between_statements(db: AsyncDatabase, kept: list[Any]) -> None:
    async with db.transaction() as txn:
        kept.append(txn)
        await txn.sql("SELECT * FROM item FOR UPDATE")
        await asyncio.Event().wait()


async def in_one_text(db: AsyncDatabase, _kept: list[Any]) -> None:
    await db.sql(f"BEGIN; SELECT * FROM item FOR UPDATE; {SLOW}")


async def after_begin(db: AsyncDatabase, _kept: list[Any]) -> None:
    await db.sql("BEGIN; SELECT * FROM item FOR UPDATE")
    try:
        await db.sql(SLOW)
    finally:
        await db.sql("ROLLBACK")


@pytest.mark.slow
@pytest.mark.parametrize("how", ["anyio", "asyncio"])
@pytest.mark.parametrize("work", [in_transaction, in_run, between_statements, in_one_text, after_begin])
def test_a_cancelled_block_leaves_no_lock(served: Served, work: Callable[..., Awaitable[None]], how: str) -> None:
    """Its task goes on, and still refers to the transaction."""
    served.database.sql("INSERT INTO item VALUES (1, 0)")
    kept: list[Any] = []

    async def cancel_when_locked(cancel: Callable[[], object]) -> None:
        await until(lambda: not is_free(served))
        await asyncio.sleep(0.02)
        cancel()

    async def program(db: AsyncDatabase) -> None:
        if how == "anyio":
            with anyio.CancelScope() as scope:
                kept.append(asyncio.create_task(cancel_when_locked(scope.cancel)))
                await work(db, kept)
        else:
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(None) as limit:
                    kept.append(asyncio.create_task(cancel_when_locked(lambda: limit.reschedule(0))))
                    await work(db, kept)
        await until(lambda: is_free(served))
        await db.sql("INSERT INTO item VALUES (2, 0)")
        assert served.ids() == [1, 2]

    run(served.url, program)


def test_a_cancelled_savepoint_is_undone(served: Served) -> None:
    async def program(db: AsyncDatabase) -> None:
        async with db.transaction() as txn:
            await txn.sql("INSERT INTO item VALUES (1, 0)")
            with anyio.CancelScope() as scope:
                async with txn.savepoint():
                    await txn.sql("INSERT INTO item VALUES (2, 0)")
                    scope.cancel()
                    await txn.sql(SLOW)
            await txn.sql("INSERT INTO item VALUES (3, 0)")

    run(served.url, program)
    assert served.ids() == [1, 3]


def test_cancelling_does_not_wait_for_a_frozen_server(served: Served, relay: Relay) -> None:
    async def program(db: AsyncDatabase) -> None:
        with pytest.raises(TimeoutError):
            async with db.transaction() as txn:
                await txn.sql("INSERT INTO item VALUES (1, 0)")
                relay.flows.clear()
                async with asyncio.timeout(0.01):
                    await txn.sql("SELECT 1")
        relay.flows.set()
        await db.sql("INSERT INTO item VALUES (2, 0)")

    run(relay.url, program)
    assert served.ids() == [2]


# -------------------------------------------------------------------- SQLAlchemy


def test_sqlalchemy_waits_without_threads(served: Served) -> None:
    served.database.sql("INSERT INTO item SELECT i, 0 FROM generate_series(1, 3) AS i")
    before = client_threads()

    async def program() -> None:
        engine = create_async_engine(served.url, isolation_level="READ COMMITTED")

        async def add(text: str = "SELECT 1") -> None:
            async with engine.begin() as connection:
                await connection.execute(sa.text("UPDATE item SET n = n + 1 WHERE id = 1"))
                await connection.execute(sa.text(text))

        await asyncio.gather(*(add() for _ in range(10)))
        assert client_threads() <= before
        slow = asyncio.create_task(add(SLOW))
        await until(lambda: not is_free(served))
        slow.cancel()
        await until(lambda: is_free(served))
        async with engine.connect() as connection:
            result = await connection.stream(sa.text("SELECT i FROM generate_series(1, 25000) AS i"))
            assert sum([len(part) async for part in result.partitions(5000)]) == 25000
            assert await connection.run_sync(lambda sync: sa.inspect(sync).get_table_names()) == ["item"]
            assert (await connection.get_raw_connection()).driver_connection.execute("SELECT 7").fetchone() == (7,)
        await engine.dispose()

    asyncio.run(asyncio.wait_for(program(), GUARD_S))
    assert served.database.sql("SELECT n FROM item WHERE id = 1").scalar() == 10
