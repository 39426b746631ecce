"""A transaction that is lost with its connection stays lost: nothing runs until the program has ended it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import closing
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry

import phantomdb
from phantomdb import dbapi
from phantomdb.client.errors import AnswerLost, TransactionLost
from tests.support.server.relays import Relay, Served

registry.register("phantomdb", "phantomdb.sqlalchemy", "PhantomDialect")  # the entry point needs an installation

WRITES: dict[str, Callable[[Any], Any]] = {
    "sql": lambda db: db.sql("INSERT INTO item VALUES (3, 0)"),
    "known statement": lambda db: db.sql("INSERT INTO item VALUES (?, 0)", [3]),
    "graphql": lambda db: db.graphql("mutation { insertItem(rows: {id: 3}) { id } }"),
    "collection": lambda db: db.collection("item").insert_one({"id": 3}),
    "kv": lambda db: db.kv.put(b"3", b""),
}


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
@pytest.mark.parametrize("write", WRITES)
def test_nothing_runs_in_a_lost_transaction(served: Served, relay: Relay, write: str, isolation: Any) -> None:
    with phantomdb.connect(relay.url) as db:
        with pytest.raises(TransactionLost), db.transaction(isolation=isolation) as txn:
            txn.sql("INSERT INTO item VALUES (?, 0)", [1])
            relay.cut()
            with pytest.raises(TransactionLost), txn.savepoint():
                txn.sql("INSERT INTO item VALUES (2, 0)")
            for call in (WRITES[write], lambda txn: txn.sql("ROLLBACK"), WRITES[write]):
                with pytest.raises(TransactionLost):
                    call(txn)
        assert served.ids() == [] and served.database.kv.get(b"3") is None
        with db.transaction() as txn:
            txn.sql("INSERT INTO item VALUES (4, 0)")
    assert served.ids() == [4]


@pytest.mark.slow
@pytest.mark.parametrize("end", ["ROLLBACK", "/* all */ abort work;", "ROLLBACK; SELECT 1", "COMMIT", "-- done\nend"])
@pytest.mark.parametrize("write", WRITES)
def test_nothing_runs_after_begin_was_lost(served: Served, relay: Relay, write: str, end: str) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql("BEGIN; SAVEPOINT start")
        db.sql("INSERT INTO item VALUES (?, 0)", [1])
        relay.cut()
        for call in (WRITES[write], lambda db: db.sql("ROLLBACK TO start"), lambda db: db.sql("BEGIN"), WRITES[write]):
            with pytest.raises(TransactionLost):
                call(db)
        if end.endswith(("COMMIT", "end")):
            with pytest.raises(TransactionLost):
                db.sql(end)
        else:
            db.sql(end)
        db.sql("INSERT INTO item VALUES (4, 0)")
    assert served.ids() == [4] and served.database.kv.get(b"3") is None


@pytest.mark.parametrize("text", ["/* at last */ COMMIT", "INSERT INTO item VALUES (2, 0); COMMIT"])
def test_a_commit_whose_answer_is_lost_is_not_called_lost(served: Served, relay: Relay, text: str) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql("BEGIN; INSERT INTO item VALUES (1, 0)")
        relay.loses_answer = True
        if text.startswith("INSERT"):
            with pytest.raises(AnswerLost):
                db.sql(text)
        else:
            assert db.sql(text).tag == "COMMIT"
    assert served.ids()[0] == 1


def test_dbapi_refuses_calls_in_a_lost_transaction(served: Served, relay: Relay) -> None:
    with closing(dbapi.connect(relay.url)) as connection:
        for end in (connection.commit, connection.rollback):
            connection.execute("INSERT INTO item VALUES (1, 0)")
            relay.cut()
            for call in (connection.execute, connection.execute, lambda text: connection.executemany(text, [()])):
                with pytest.raises(dbapi.OperationalError, match="run it again"):
                    call("INSERT INTO item VALUES (2, 0)")
            assert connection.in_transaction
            if end == connection.commit:
                with pytest.raises(dbapi.OperationalError, match="run it again"):
                    end()
            else:
                end()
        connection.execute("INSERT INTO item VALUES (4, 0)")
        connection.commit()
    assert served.ids() == [4]


def test_sqlalchemy_reports_a_lost_transaction_that_it_cannot_replay(served: Served, relay: Relay) -> None:
    engine = sa.create_engine(relay.url)
    with pytest.raises(sa.exc.OperationalError), engine.begin() as connection:
        connection.execute(sa.text("CREATE TABLE other (id integer)"))
        relay.cut()
        for number in (1, 2):
            with pytest.raises(sa.exc.OperationalError):
                connection.execute(sa.text(f"INSERT INTO item VALUES ({number}, 0)"))
    engine.dispose()
    assert served.ids() == []


def test_a_lost_awaited_transaction_refuses_further_calls(served: Served, relay: Relay) -> None:
    async def program() -> None:
        async with phantomdb.aio.connect(relay.url) as db:
            with pytest.raises(TransactionLost):
                async with db.transaction() as txn:
                    await txn.sql("INSERT INTO item VALUES (1, 0)")
                    relay.cut()
                    for write in WRITES.values():
                        with pytest.raises(TransactionLost):
                            await write(txn)

    asyncio.run(program())
    assert served.ids() == []
