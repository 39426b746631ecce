"""phantomdb.aio.connect: what connect() gives, awaited."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
import phantomdb.aio
from phantomdb.client.awaited import AsyncDatabase, AsyncTransaction
from tests.support.server.served import shared_database


@pytest.fixture
def url() -> Iterator[str]:
    with shared_database(
        "CREATE TABLE item (id integer PRIMARY KEY, price integer); INSERT INTO item VALUES (1, 0), (2, 0)"
    ) as url:
        yield url


def test_sql_documents_and_keys_can_be_awaited(url: str) -> None:
    async def program() -> None:
        async with phantomdb.aio.connect(url) as db:
            assert (await db.sql("SELECT * FROM item WHERE id = ?", [1])).fetchall() == [(1, 0)]
            assert (await db.graphql("{ itemById(id: 1) { price } }")).data == {"itemById": {"price": 0}}
            note = db.collection("note")
            await note.insert_many([{"_id": number} for number in range(2500)])
            assert await note.find({"_id": {"$gte": 2000}}).sort("_id", -1).limit(2).to_list() == [
                {"_id": 2499},
                {"_id": 2498},
            ]
            assert [document["_id"] async for document in note.find().sort("_id")] == list(range(2500))
            assert await note.aggregate([{"$count": "n"}]) == [{"n": 2500}]
            await db.kv.put(b"a", b"1")
            assert await db.kv.scan() == [(b"a", b"1")] and "commits" in await db.stats()

    asyncio.run(program())


def test_awaited_runs_of_one_row_all_commit(url: str) -> None:
    async def add(txn: AsyncTransaction) -> None:
        price = (await txn.sql("SELECT price FROM item WHERE id = 1")).scalar()
        await txn.sql("UPDATE item SET price = ? WHERE id = 1", [price + 1])

    async def program() -> None:
        async with phantomdb.aio.connect(url) as db:
            await asyncio.gather(*[db.run(add) for _ in range(20)])
            assert (await db.sql("SELECT * FROM item")).fetchall() == [(1, 20), (2, 0)]

    asyncio.run(program())


@pytest.mark.slow
def test_a_cancelled_task_stops_its_statement(url: str) -> None:
    slow = "SELECT count(*) FROM generate_series(1, 3000000) x, generate_series(1, 3000000) y WHERE (x + y) % 7 = 1"

    async def runs(db: AsyncDatabase) -> None:
        async with db.transaction() as txn:
            await txn.sql("UPDATE item SET price = 5")
            await txn.sql(slow)

    async def program() -> None:
        async with phantomdb.aio.connect(url) as db:
            for call in (db.sql(slow), runs(db), db.run(lambda txn: txn.sql(slow))):
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(call, 0.3)
            assert (await db.sql("SELECT max(price) FROM item")).scalar() == 0

    begun = time.monotonic()
    asyncio.run(program())
    assert time.monotonic() - begun < 60  # the statement would take hours


def test_awaited_feeds_deliver_changes(url: str) -> None:
    async def program() -> None:
        async with phantomdb.aio.connect(url) as db:
            start = await db.timestamp
            await db.collection("note").insert_one({"_id": 1})
            await db.sql("DELETE FROM item WHERE id = 1")
            await db.kv.put(b"a", b"1")
            async for event in db.collection("note").watch(start_after={"_data": f"{start:016X}{0:08X}"}):
                assert event["fullDocument"] == {"_id": 1}
                break
            async for batch in db.changes(["item"], start):
                assert [change.key for change in batch.changes] == [(1,)]
                break
            assert [change.key async for batch in db.watch(start, timeout_s=0.1) for change in batch.changes] == [b"a"]
            task = asyncio.ensure_future(anext(aiter(db.documents.watch())))
            await asyncio.sleep(0.2)
            task.cancel()  # the thread that waits ends, too
            with pytest.raises(asyncio.CancelledError):
                await task
            assert "note" in await db.list_collection_names()

    asyncio.run(program())


def test_a_child_task_has_the_settings_of_its_parent_whatever_others_set(url: str) -> None:
    async def shown(session: AsyncDatabase) -> object:
        return (await session.sql("SHOW app.who")).scalar()

    async def request(session: AsyncDatabase, who: str, together: asyncio.Barrier) -> object:
        await session.sql(f"SET app.who = '{who}'")
        await together.wait()
        return await asyncio.create_task(shown(session))

    async def program() -> None:
        async with phantomdb.aio.connect(url) as db, db.session() as session:
            together = asyncio.Barrier(2)
            assert await asyncio.gather(*[request(session, who, together) for who in "ab"]) == ["a", "b"]

    with pytest.warns(RuntimeWarning, match="several threads or tasks"):
        asyncio.run(program())


@pytest.mark.slow
def test_aio_open_takes_options_and_lets_go_of_its_folder(tmp_path: Path) -> None:
    app = phantomdb.App()

    @app.function
    def twice(n: int) -> int:
        return 2 * n

    async def program() -> None:
        with pytest.raises(AttributeError, match="entered first"):
            phantomdb.aio.open(":memory:").sql("SELECT 1")
        async with phantomdb.aio.open(tmp_path, app=app, retention_s=7) as db:
            assert (await db.sql("SELECT twice(2)")).scalar() == 4 and db.embedded.options.retention_s == 7
            feed = await db.changes()
        assert await feed.next() is None

    asyncio.run(program())
    phantomdb.open(tmp_path, retention_s=8).close()  # other options, which an open database would refuse
