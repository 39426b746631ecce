"""Capped collections: their limits, their order, and the cursors that follow them."""

from __future__ import annotations

import asyncio
import random
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import bson
import pytest
from pymongo import CursorType

import phantomdb
import phantomdb.aio
from phantomdb.errors import FeatureNotSupported, InsufficientPrivilege
from tests.support.documents.answers import code_of, ids


def numbered(*numbers: int) -> list[dict[str, int]]:
    return [{"_id": number} for number in numbers]


@pytest.fixture
def log(documents: Any) -> Any:
    collection = documents.create_collection("log", capped=True, size=100_000, max=3)
    collection.insert_many(numbered(9, 2, 7, 1))
    return collection


def test_documents_come_in_the_order_of_their_inserts(log: Any) -> None:
    assert log.options() == {"capped": True, "size": 100_000, "max": 3}
    assert ids(log.find()) == ids(log.aggregate([])) == ids(log.find().sort("$natural")) == [2, 7, 1]
    assert ids(log.find().sort("$natural", -1)) == ids(log.find().hint([("$natural", -1)])) == [1, 7, 2]
    assert ids(log.find().sort("_id")) == [1, 2, 7]
    ends = {"_id": None, "first": {"$first": "$_id"}, "last": {"$last": "$_id"}}
    assert list(log.aggregate([{"$group": ends}])) == [{"_id": None, "first": 2, "last": 1}]
    assert log.find_one_and_delete({}, sort=[("$natural", -1)]) == {"_id": 1}


@pytest.mark.slow
def test_random_writes_keep_the_newest_documents_that_fit(documents: Any) -> None:
    log, chosen = documents.create_collection("log", capped=True, size=600, max=8), random.Random(1)
    log.create_index("text")
    model: dict[int, dict[str, Any]] = {}
    for _ in range(150):
        key = chosen.randrange(30)
        document = {"_id": key, "text": "x" * chosen.choice([0, 10, 50, 200, 700])}
        if key in model and chosen.random() < 0.3:
            log.delete_one({"_id": model.pop(key)["_id"]})
            continue
        log.replace_one({"_id": key}, document, upsert=True)
        is_new, model[key] = key not in model, document
        while is_new and len(model) > 1 and (len(model) > 8 or sum(map(len, map(bson.encode, model.values()))) > 600):
            del model[next(iter(model))]
        assert list(log.find()) == list(model.values())
    assert documents.command("validate", "log")["valid"]


def test_a_failed_insert_removes_nothing(log: Any) -> None:
    assert code_of(log.insert_many, numbered(2, 5), ordered=False) == 11000
    assert ids(log.find()) == [7, 1, 5]


def test_new_limits_hold_from_the_next_insert(documents: Any, log: Any) -> None:
    documents.command("collMod", "log", cappedMax=2, cappedSize=5000)
    assert (log.options(), ids(log.find())) == ({"capped": True, "size": 5000, "max": 2}, [2, 7, 1])
    log.insert_one({"_id": 0})
    assert ids(log.find()) == [1, 0]


def test_a_collection_is_converted(documents: Any) -> None:
    item = documents["item"]
    item.insert_many(numbered(*range(10)))
    item.create_index("k")
    documents.command("convertToCapped", "item", size=45)
    assert (item.options(), list(item.index_information())) == ({"capped": True, "size": 45}, ["_id_"])
    item.insert_one({"_id": -1})
    assert ids(item.find()) == [8, 9, -1]
    documents.command("convertToCapped", "item", size=30)
    assert ids(item.find()) == [9, -1]
    assert code_of(documents.command, "convertToCapped", "nothing", size=30) == 26
    assert code_of(item.aggregate, [{"$out": "item"}]) == 17152


def test_a_tailable_cursor_goes_on_with_new_documents(log: Any) -> None:
    cursor = log.find({"_id": {"$ne": 4}}, cursor_type=CursorType.TAILABLE).skip(1)
    assert (ids(cursor), ids(cursor), cursor.alive) == ([7, 1], [], True)
    log.insert_many(numbered(4, 0))
    assert ids(cursor) == [0]
    log.insert_many(numbered(10, 11, 12, 13, 14))
    assert (ids(cursor), cursor.alive) == ([], False)


def test_a_driver_is_told_that_its_position_is_lost(client: Any) -> None:
    client.main.create_collection("log", capped=True, size=1000, max=1).insert_one({})
    number = client.main.command("find", "log", tailable=True)["cursor"]["id"]
    client.main.log.insert_many([{}, {}])
    assert code_of(client.main.command, "getMore", number, collection="log") == 136


def test_a_tailable_cursor_waits(log: Any) -> None:
    cursor = log.find(cursor_type=CursorType.TAILABLE_AWAIT).max_await_time_ms(60_000)
    assert [next(cursor)["_id"] for _ in range(3)] == [2, 7, 1]
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(next, cursor)
        with pytest.raises(TimeoutError):
            waiting.result(0.05)
        log.insert_one({"_id": 5})
        assert waiting.result() == {"_id": 5}


def test_a_tailable_cursor_needs_a_capped_collection_with_documents(documents: Any, log: Any) -> None:
    for empty in (documents["nothing"], documents.create_collection("empty", capped=True, size=100)):
        cursor = empty.find(cursor_type=CursorType.TAILABLE)
        assert (ids(cursor), cursor.alive) == ([], False)
    documents["plain"].insert_one({})
    assert code_of(list, documents["plain"].find(cursor_type=CursorType.TAILABLE)) == 2
    assert code_of(list, log.find(cursor_type=CursorType.TAILABLE).sort("_id")) == 2
    cursor = log.find(cursor_type=CursorType.TAILABLE)
    assert len(ids(cursor)) == 3
    log.drop()
    assert (ids(cursor), cursor.alive) == ([], False)


def test_a_tailable_cursor_is_awaited(served: Any, client: Any) -> None:
    client.main.create_collection("log", capped=True, size=1000).insert_one({"_id": 2})

    async def follow() -> list[Any]:
        async with phantomdb.aio.connect(served.url) as db:
            cursor = db.collection("log").find(cursor_type=CursorType.TAILABLE_AWAIT).max_await_time_ms(1)
            first = await cursor.to_list()
            await db.collection("log").insert_one({"_id": 1})
            return [first, await cursor.to_list(), cursor.alive]

    assert asyncio.run(follow()) == [numbered(2), numbered(1), True]


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["read committed", "snapshot", "serializable"])
def test_concurrent_writers_keep_the_cap_and_a_follower_misses_nothing(db: phantomdb.Database, isolation: Any) -> None:
    small = db.create_collection("small", capped=True, size=100_000, max=5)
    whole = db.create_collection("whole", capped=True, size=100_000)
    whole.insert_one({"_id": -1})

    def insert(number: int, txn: phantomdb.Transaction) -> None:
        for collection in (small, whole):
            collection.insert_one({"_id": number}, session=txn)

    def write(first: int) -> None:
        for number in range(first, first + 25):
            db.run(partial(insert, number), isolation=isolation)
            assert small.count_documents({}) <= 5

    cursor, followed = whole.find(cursor_type=CursorType.TAILABLE_AWAIT).max_await_time_ms(10), []
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, first) for first in (0, 100, 200, 300)]
        while not all(writer.done() for writer in writers):
            followed += ids(cursor)
        for writer in writers:
            writer.result()
    assert followed + ids(cursor) == ids(whole.find())
    assert (whole.count_documents({}), ids(small.find())) == (101, ids(whole.find())[-5:])
    db.verify()


def test_a_rollback_brings_back_what_was_pushed_out(db: phantomdb.Database) -> None:
    log = db.create_collection("log", capped=True, size=1000, max=1)
    log.insert_one({"_id": 1})
    with pytest.raises(ZeroDivisionError), db.transaction() as txn:
        log.insert_one({"_id": 2}, session=txn)
        assert ids(log.find(session=txn)) == [2]
        raise ZeroDivisionError
    assert ids(log.find()) == [1]


@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO log (_id) VALUES (5)",
        "INSERT INTO log (_id) VALUES (1) ON CONFLICT (_id) DO UPDATE SET n = 2",
        "UPDATE log SET n = 2",
        "DELETE FROM log WHERE _id = 1",
        "TRUNCATE log",
        "MERGE INTO log USING (VALUES (1)) AS v (n) ON true WHEN MATCHED THEN DELETE",
        "DO $$ BEGIN DELETE FROM log; END $$",
        "DELETE FROM shown",
        "ALTER TABLE log PARTITION BY HASH (_id)",
        "CREATE INDEX ON log (at) WITH (expire_after = '1 hour')",
    ],
)
def test_sql_reads_a_capped_collection_and_is_refused_any_change(db: phantomdb.Database, statement: str) -> None:
    db.collection("log").insert_one({"_id": 1, "n": 1})
    db.sql("CREATE VIEW shown AS SELECT n FROM log; DELETE FROM log WHERE _id = 0")
    db.documents.command("convertToCapped", "log", size=1000)
    with pytest.raises(FeatureNotSupported, match="capped collection"):
        db.sql(statement)
    assert db.sql("SELECT _id, n FROM log").fetchall() == [(1, 1)]


def test_other_ways_in_are_refused_or_keep_the_cap(db: phantomdb.Database, tmp_path: Path) -> None:
    log = db.create_collection("log", capped=True, size=1000, max=2)
    log.insert_one({"_id": 1, "n": 1})
    assert "capped collection" in str(db.graphql("mutation { insertLog(rows: [{n: 2}]) { n } }"))
    (tmp_path / "more.jsonl").write_text('{"n": 2}\n{"n": 3}\n{"n": 4}\n')
    db.load("log", tmp_path / "more.jsonl")
    assert [document["n"] for document in log.find()] == [3, 4]
    db.collection("other").insert_many(numbered(5, 6, 7))
    db.collection("other").aggregate([{"$merge": "log"}])
    assert ids(log.find()) == [6, 7]


def test_a_role_pushes_out_documents_that_it_cannot_see(db: phantomdb.Database) -> None:
    log = db.create_collection("log", capped=True, size=1000, max=3)
    log.insert_many([{"_id": 9, "owner": "bob"}, {"_id": 8, "owner": "ada"}, {"_id": 7, "owner": "bob"}])
    db.sql("CREATE ROLE ada; ALTER TABLE log ENABLE ROW LEVEL SECURITY; SET ROLE ada")
    with pytest.raises(InsufficientPrivilege):
        next(log.find(cursor_type=CursorType.TAILABLE))
    db.sql("RESET ROLE; GRANT SELECT, INSERT ON log TO ada; CREATE POLICY own ON log USING (owner = current_user)")
    db.sql("SET ROLE ada")
    log.insert_one({"_id": 1, "owner": "ada"})
    assert ids(log.find()) == ids(log.find(cursor_type=CursorType.TAILABLE_AWAIT).max_await_time_ms(1)) == [8, 1]
    db.sql("RESET ROLE")
    assert ids(log.find()) == [8, 7, 1]


def test_order_and_limits_survive_a_restart_and_a_backup(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.create_collection("log", capped=True, size=1000, max=2).insert_many(numbered(3, 2, 1))
        db.create_collection("seen", viewOn="log")
        db.checkpoint(tmp_path / "copy")
    for folder in ("db", "copy"):
        with phantomdb.open(tmp_path / folder) as db:
            db.collection("log").insert_one({"_id": 0})
            assert ids(db.collection("seen").find()) == [1, 0]
            db.verify()


def test_a_template_copies_the_order(served: Any, client: Any) -> None:
    client.main.create_collection("log", capped=True, size=1000, max=3).insert_many(numbered(3, 2, 1))
    served.database.sql("CREATE DATABASE twin TEMPLATE main")
    client.twin.log.insert_one({"_id": 0})
    assert (ids(client.main.log.find()), ids(client.twin.log.find())) == ([3, 2, 1], [2, 1, 0])


def test_a_drop_leaves_no_key(db: phantomdb.Database) -> None:
    log = db.create_collection("log", capped=True, size=1000)
    log.insert_many(numbered(1, 2))
    log.drop()
    assert list(db.session().engine.tables.committed_keys()) == []


def test_a_conversion_warns_that_it_goes_by_id(db: phantomdb.Database, caplog: pytest.LogCaptureFixture) -> None:
    db.collection("item").insert_many(numbered(2, 1))
    db.documents.command("convertToCapped", "item", size=15)
    assert "lowest _id first" in caplog.text
