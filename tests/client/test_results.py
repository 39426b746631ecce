"""Large results are fetched as they are read, and are all that a Result of open() is."""

from __future__ import annotations

import asyncio
import copy
import tracemalloc
from contextlib import closing

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.client import rows
from phantomdb.client.errors import AnswerLost, ConnectionLost, TransactionLost
from phantomdb.protocol.answers import Rows
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.server.node import calls, paging
from tests.support.server.relays import Relay, Served

PAGE, COUNT = 100, 2000
ALL = [(number, number * 2) for number in range(1, COUNT + 1)]
# The first has Python's values on the server, the second Arrow's.
QUERIES = ["SELECT id, n FROM item ORDER BY id", "SELECT id, sum(n)::integer AS n FROM item GROUP BY id ORDER BY id"]


@pytest.fixture(autouse=True)
def _small_pages(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calls, "PAGE_ROWS", PAGE)
    monkeypatch.setattr(calls, "STREAM_BYTES", 8 * PAGE)
    monkeypatch.setattr(rows, "KEPT_BYTES", 1000)
    served.database.sql(f"INSERT INTO item SELECT i, i * 2 FROM generate_series(1, {COUNT}) AS i")


@pytest.mark.parametrize("query", QUERIES)
def test_the_first_row_costs_one_page(relay: Relay, query: str) -> None:
    with phantomdb.connect(relay.url) as db:
        result = db.sql(query)
        assert result.fetchone() == ALL[0] and result.scalar() == 1 and "id" in repr(result)
        assert result and len(result) == result.row_count == COUNT
        first_bytes = relay.answered_bytes
        assert result.fetchmany(2) == ALL[1:3] and list(result) == ALL[3:]
        assert first_bytes < relay.answered_bytes / 8


@pytest.mark.slow
@pytest.mark.parametrize("read", [0, 150, COUNT + 1])
@pytest.mark.parametrize("query", QUERIES)
def test_all_rows_are_there_after_some_were_fetched(served: Served, query: str, read: int) -> None:
    with phantomdb.connect(served.url) as db:
        for whole in ("arrow", "dicts", "pandas", "fetchall"):
            ours, theirs = db.sql(query), served.database.sql(query)
            assert ours.fetchmany(read) == theirs.fetchmany(read)
            got, expected = getattr(ours, whole)(), getattr(theirs, whole)()
            assert got.equals(expected) if whole == "pandas" else got == expected
            assert ours.fetchmany(3) == theirs.fetchmany(3) and ours.arrow().num_rows == COUNT


def test_memory_does_not_grow_with_the_rows(served: Served) -> None:
    with phantomdb.connect(served.url) as db:
        result = db.sql("SELECT id, repeat('x', 5000) || id FROM item")
        result.fetchone()
        tracemalloc.start()
        try:
            assert sum(1 for _ in result) == COUNT - 1
            assert tracemalloc.get_traced_memory()[1] < COUNT * 5000 / 2
        finally:
            tracemalloc.stop()


def test_wide_rows_make_short_pages(served: Served, relay: Relay, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paging, "PAGE_BYTES", 10_000)
    served.database.collection("note").insert_many([{"_id": number, "text": "x" * 5000} for number in range(50)])
    with phantomdb.connect(relay.url) as db:
        result, cursor = db.sql("SELECT repeat('x', 5000) FROM item WHERE id <= 50"), db.collection("note").find()
        assert result.fetchone() and next(cursor) and relay.answered_bytes < 30_000
        assert len(result.fetchall()) == len(list(cursor)) == 49


def test_a_result_stays_readable_after_later_statements_and_transactions(served: Served) -> None:
    with phantomdb.connect(served.url) as db:
        plain = db.sql(QUERIES[0])
        with db.transaction() as txn:
            inside, returned = txn.sql(QUERIES[0]), txn.sql("DELETE FROM item RETURNING id, n")
        with db.transaction() as txn:
            assert txn.sql("SELECT count(*) FROM item").scalar() == 0
            assert plain.fetchmany(300) == inside.fetchmany(300) == ALL[:300]
    assert list(plain) == inside.fetchall() == ALL[300:] and sorted(returned) == ALL


@pytest.mark.parametrize("query", QUERIES)
def test_a_result_can_be_copied(served: Served, query: str) -> None:
    with phantomdb.connect(served.url) as db:
        assert copy.deepcopy(db.sql(query)).fetchall() == ALL


def test_a_dropped_result_is_freed_on_the_server(served: Served) -> None:
    with phantomdb.connect(served.url) as db:
        for _ in range(3):
            db.sql(QUERIES[0]).fetchone()
        db.sql("SELECT 1")
        assert not any(peer.calls._results for peer in served.server._peers.values())


@pytest.mark.parametrize("query", QUERIES)
def test_a_lost_result_never_seems_complete(relay: Relay, query: str) -> None:
    with phantomdb.connect(relay.url) as db:
        result, cursor = db.sql(query), db.collection("item").find()
        assert result.fetchone() and next(cursor)
        relay.cut()
        other = db.sql(query)  # its pages have the same number on the new connection
        for _ in range(2):
            for read in (lambda: list(result), result.fetchall, result.arrow, lambda: list(cursor)):
                with pytest.raises(ConnectionLost, match="rest of this result"):
                    read()
        assert other.fetchall() == ALL


def test_a_cut_result_raises_transaction_lost_or_answer_lost(served: Served, relay: Relay) -> None:
    with phantomdb.connect(relay.url) as db:
        with pytest.raises(TransactionLost), db.transaction() as txn:
            result = txn.sql(QUERIES[0])
            relay.cut()
            result.fetchall()
        result = db.sql("UPDATE item SET n = n + 1 RETURNING id")
        relay.cut()
        with pytest.raises(AnswerLost):
            result.fetchall()
    assert served.database.sql("SELECT n FROM item WHERE id = 1").scalar() == 3


def test_only_the_latest_query_is_restarted_after_a_lost_connection(relay: Relay) -> None:
    with phantomdb.connect(relay.url) as db:
        first, last = db.sql(QUERIES[0]), db.sql(QUERIES[0])
        relay.cut()
        assert last.fetchall() == ALL
        with pytest.raises(ConnectionLost):
            first.fetchall()


def test_a_dbapi_cursor_fetches_pages_and_reports_their_loss(relay: Relay) -> None:
    with closing(dbapi.connect(relay.url)) as connection:
        cursor = connection.execute(QUERIES[0])
        assert cursor.rowcount == COUNT and cursor.fetchone() == ALL[0]
        connection.execute("DELETE FROM item")
        connection.commit()
        assert cursor.fetchmany(500) == ALL[1:501]
        relay.cut()
        for read in (lambda: cursor.fetchmany(COUNT), cursor.fetchone, cursor.fetchall, cursor.arrow):
            with pytest.raises(dbapi.OperationalError):
                read()


@pytest.mark.parametrize("query", QUERIES)
def test_awaited_results_are_fetched_in_pages(relay: Relay, query: str) -> None:
    async def program() -> None:
        async with phantomdb.aio.connect(relay.url) as db:
            stream = db.stream(query)
            assert await anext(stream) == ALL[0]
            first_bytes = relay.answered_bytes
            whole = await db.sql(query)
            assert first_bytes < relay.answered_bytes / 8
            assert [row async for row in stream] == ALL[1:]
            cursor = db["item"].find().sort("id")
            assert [len(await cursor.to_list(length)) for length in (5, 1500, None)] == [5, 1500, COUNT - 1505]
            await db.kv.put(b"a", b"1")
            async with db.kv.snapshot() as snapshot:
                with await db.kv.snapshot() as blocking:
                    await db.kv.delete(b"a")
                    assert await snapshot.get(b"a") == blocking.get(b"a") == b"1"
        assert whole.fetchall() == ALL

    asyncio.run(program())


def test_next_of_an_unknown_or_failed_cursor_is_an_error(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    def failing_pages(*_: object):
        yield [(1,)]
        raise phantomdb.errors.LimitExceeded

    monkeypatch.setattr(paging, "_pages", failing_pages)
    with phantomdb.connect(served.url) as db:
        connection = db._connection()
        cursor = Rows.of(BLOCKING.finish(connection.call("sql", "SELECT id FROM item WHERE id > 0 FOR UPDATE"))).rest
        for number, code in (
            (cursor + 1, "undefined_cursor"),
            (cursor, "limit_exceeded"),
            (cursor, "undefined_cursor"),
        ):
            with pytest.raises(phantomdb.PhantomError) as caught:
                BLOCKING.finish(connection.call("next", number))
            assert caught.value.code == code
