"""Collections: PyMongo's calls over collections and SQL tables, in transactions shared with SQL."""

from __future__ import annotations

import datetime
import threading
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
from bson import Decimal128, ObjectId
from bson.errors import InvalidDocument
from pymongo import DeleteOne, InsertOne, ReplaceOne, UpdateOne
from pymongo.errors import BulkWriteError, DuplicateKeyError, InvalidName, OperationFailure, WriteError

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.paths import get
from phantomdb.frontends.document.storage.documents import RowDocuments
from phantomdb.query.feeds import hub
from phantomdb.query.tables import work
from tests.support.blocks import outside
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.variants("sharded", "compacting")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


def test_a_document_is_inserted_updated_and_deleted(db: phantomdb.Database) -> None:
    person = db.collection("person")
    assert person.find_one() is None
    document = {"name": "Ada", "tags": ["a", "b"]}
    inserted = person.insert_one(document).inserted_id
    assert isinstance(inserted, ObjectId)
    assert document == {"name": "Ada", "tags": ["a", "b"], "_id": inserted}
    assert list(person.find({"tags": "b"})) == [{"_id": inserted, "name": "Ada", "tags": ["a", "b"]}]
    result = person.update_one({"_id": inserted}, {"$set": {"born": 1815}})
    assert (result.matched_count, result.modified_count) == (1, 1)
    assert person.find_one(inserted) == {"_id": inserted, "name": "Ada", "tags": ["a", "b"], "born": 1815}
    with pytest.raises(DuplicateKeyError):
        person.insert_one({"_id": inserted})
    assert person.delete_one({"born": {"$gt": 1800}}).deleted_count == 1
    assert person.count_documents({}) == 0


@pytest.mark.parametrize(
    "identity",
    [1, 1.0, 1.5, Decimal128("1.50"), "a", None, True, b"x", {"b": 1, "a": 2.0}, datetime.datetime(2020, 1, 2, 3)],
)
def test_an_id_keeps_its_class(db: phantomdb.Database, identity: object) -> None:
    found = db.collection("any")
    found.insert_one({"_id": identity, "x": 1})
    assert repr(found.find_one({"_id": identity})) == repr({"_id": identity, "x": 1})


def test_a_sql_table_is_a_collection(db: phantomdb.Database) -> None:
    db.sql(
        "CREATE TABLE item (id integer PRIMARY KEY, name text NOT NULL, price numeric(6,2), seen timestamptz, "
        "twice integer GENERATED ALWAYS AS (id * 2) STORED)"
    )
    db.sql("INSERT INTO item VALUES (1, 'a', 1.5, '2020-01-01 00:00:00.123456')")
    item = db.collection("item")
    assert item.find_one({"_id": 1}) == {
        "_id": 1,
        "id": 1,
        "name": "a",
        "price": Decimal128("1.50"),
        "seen": datetime.datetime(2020, 1, 1, 0, 0, 0, 123456),
        "twice": 2,
    }
    assert item.insert_one({"_id": 2, "name": "b", "price": 2}).inserted_id == 2
    item.update_many({}, {"$inc": {"price": 1}})
    assert db.sql("SELECT id, price, twice FROM item ORDER BY id").fetchall() == [
        (1, Decimal("2.50"), 2),
        (2, Decimal("3.00"), 4),
    ]
    assert db.sql("SELECT extract(microseconds FROM seen) FROM item WHERE id = 1").fetchall() == [(Decimal(123456),)]
    for wrong, text in (
        ({"id": 3, "nme": "x"}, 'no column "nme"'),
        ({"id": 3}, "not-null"),
        ({"id": "x", "name": "y"}, "type integer"),
        ({"id": 1, "name": "y"}, "E11000"),
        ({"id": 3, "_id": 4, "name": "y"}, "primary key"),
    ):
        with pytest.raises(WriteError, match=text):
            item.insert_one(wrong)
    with pytest.raises(WriteError, match="immutable"):
        item.update_one({"id": 1}, {"$set": {"id": 5}})


def test_a_replaced_row_keeps_its_key(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY, name text, price integer)")
    db.sql("CREATE TABLE part (a integer, b text, n integer, PRIMARY KEY (a, b))")
    item, part = db.collection("item"), db.collection("part")
    item.insert_one({"id": 1, "name": "cup", "price": 3})
    part.insert_one({"a": 1, "b": "x", "n": 1})
    for number, new in enumerate(({"name": "pot"}, {"_id": 1, "name": "pan"}, {"id": 1, "name": "jug"})):
        assert item.replace_one({"_id": 1}, new).modified_count == 1
        assert item.find_one() == {"_id": 1, "id": 1, "name": new["name"], "price": None}
        assert part.find_one_and_replace({"_id": {"a": 1, "b": "x"}}, {"n": number}, return_document=True) == {
            "_id": {"a": 1, "b": "x"},
            "a": 1,
            "b": "x",
            "n": number,
        }
    item.update_one({}, [{"$replaceWith": {"price": 7}}])
    db.collection("other").insert_one({"_id": 1, "name": "new"})
    assert item.find_one({"price": 7})["id"] == 1
    db.collection("other").aggregate([{"$merge": {"into": "item", "whenMatched": "replace"}}])
    assert db.sql("SELECT * FROM item").fetchall() == [(1, "new", None)]
    for change in ({"id": 2}, {"_id": 2}):
        with pytest.raises(WriteError, match="immutable"):
            item.replace_one({"_id": 1}, change)
    with pytest.raises(WriteError, match="immutable"):
        item.update_one({}, {"$unset": {"id": 1}})


def test_collections_share_a_transaction_with_sql(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    log = db.collection("log")
    with db.transaction() as transaction:
        transaction.sql("INSERT INTO item VALUES (1)")
        transaction.collection("item").insert_one({"id": 2})
        log.insert_one({"_id": 1}, session=transaction)
        assert db.collection("item").count_documents({}, session=transaction) == 2
        assert outside(log.find_one, 1) is None
    assert log.find_one(1) == {"_id": 1}
    db.sql("BEGIN")
    log.delete_many({})
    assert log.count_documents({}) == 0
    db.sql("ROLLBACK")
    assert log.count_documents({}) == 1


def test_threads_share_a_collection(db: phantomdb.Database) -> None:
    counter = db.collection("counter")
    counter.insert_one({"_id": 0, "n": 0})

    def count() -> None:
        for _ in range(50):
            counter.update_one({"_id": 0}, {"$inc": {"n": 1}})

    threads = [threading.Thread(target=count) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert counter.find_one(0) == {"_id": 0, "n": 150}


def _index(cursor: Any) -> tuple[str, bool]:
    """(index that is used or "", whether it sorts in memory)."""
    plan = cursor.explain()["queryPlanner"]["winningPlan"]
    sorts = plan["stage"] == "SORT"
    plan = plan.get("inputStage", plan) if sorts else plan
    return plan.get("inputStage", {}).get("indexName", ""), sorts


def test_indexes_serve_filters_and_sorts(db: phantomdb.Database) -> None:
    person = db.collection("person")
    person.insert_many([{"_id": i, "age": i % 50, "city": f"c{i % 7}", "at": {"zip": i}} for i in range(500)])
    assert person.create_index([("city", 1), ("age", -1)]) == "city_1_age_-1"
    assert person.create_index("at.zip", unique=True) == "at.zip_1"
    assert person.create_index("age", partialFilterExpression={"age": {"$gt": 40}}) == "age_1"
    assert person.create_index("nick", unique=True, sparse=True) == "nick_1"
    for cursor, expected in (
        (person.find({"city": "c3"}).sort("age", -1), ("city_1_age_-1", False)),
        (person.find({"city": "c3"}).sort("age", 1), ("city_1_age_-1", False)),
        (person.find({"city": "c3"}).sort("at.zip", 1), ("city_1_age_-1", True)),
        (person.find({"at.zip": {"$gte": 5, "$lt": 8}}).sort("at.zip", -1), ("at.zip_1", False)),
        (person.find({"age": {"$gte": 45}}), ("age_1", False)),
        (person.find({"age": {"$gte": 4}}), ("", False)),
        (person.find({"_id": {"$in": [1, 2]}}), ("_id_", False)),
        (person.find({"nick": "x"}), ("nick_1", False)),
        (person.find({"city": "c3", "at.zip": 3}).hint("city_1_age_-1"), ("city_1_age_-1", False)),
    ):
        assert _index(cursor) == expected
        wanted = [item for item in person.find() if cursor._filter.matches(item)]
        if cursor._sort:
            wanted.sort(
                key=lambda item: get(item, tuple(cursor._sort[0][0].split("."))), reverse=cursor._sort[0][1] < 0
            )
            assert [item["_id"] for item in cursor] == [item["_id"] for item in wanted] or cursor._sort[0][0] == "age"
        assert {item["_id"] for item in cursor.clone()} == {item["_id"] for item in wanted}
    # an array has an entry for each element: then one bound is all that an index can do, and it gives no order
    person.insert_one({"_id": "array", "at": {"zip": [-5, 1000]}})
    assert _index(person.find({"at.zip": {"$gte": 5, "$lt": 8}}).sort("at.zip", -1)) == ("at.zip_1", True)
    assert [item["_id"] for item in person.find({"at.zip": {"$gte": 5, "$lt": 8}})] == [5, 6, 7, "array"]
    with pytest.raises(DuplicateKeyError) as caught:
        person.update_one({"_id": 1}, {"$set": {"at.zip": 1000}})
    assert caught.value.details is not None and caught.value.details["keyValue"] == {"at.zip": 1000}
    db.verify()
    with pytest.raises(OperationFailure, match="wildcardProjection"):
        person.create_index("x", wildcardProjection={"a": 1})


def test_indexes_over_many_documents_are_built_beside_writers(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Built in steps, beside writers."""
    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 10)
    monkeypatch.setattr(work, "BATCH_ROWS", 7)
    found = db.collection("many")
    found.insert_many(
        [{"_id": number / 2, "a": [number % 5, None, number % 5], "b": {"c": number}} for number in range(40)]
        + [{"_id": "bare"}, {"_id": "twice", "b": [{"c": 3}, {"c": 100}, {}, 1]}]
    )
    assert found.create_index([("a", 1), ("b.c", -1)]) == "a_1_b.c_-1"
    found.create_index("b.c", partialFilterExpression={"_id": {"$gte": 10}})
    found.create_index("a", sparse=True)
    found.create_index([("b.c", 1), ("_id", 1)], unique=True)
    entries = db.verify()["index_entries"]
    # 2 values and the mark of an array for each of 40, 1 and 3 others, the latter twice; ...
    assert entries == (40 * 3 + 1 + 4) + 20 + 40 * 3 + (40 + 1 + 4)
    with pytest.raises(DuplicateKeyError):
        found.create_index([("a", -1)], unique=True)
    assert db.verify()["index_entries"] == entries


def test_bulk_writes_keep_what_succeeded(db: phantomdb.Database) -> None:
    found = db.collection("bulk")
    with pytest.raises(BulkWriteError) as caught:
        found.insert_many([{"_id": 1}, {"_id": 1}, {"_id": 2}], ordered=False)
    assert [error["index"] for error in caught.value.details["writeErrors"]] == [1]
    assert found.count_documents({}) == 2
    with pytest.raises(BulkWriteError):
        found.insert_many([{"_id": 3}, {"_id": 1}, {"_id": 4}])
    assert found.distinct("_id") == [1, 2, 3]
    result = found.bulk_write(
        [
            InsertOne({"_id": 5}),
            UpdateOne({"_id": 5}, {"$inc": {"n": 1}}),
            UpdateOne({"_id": 5}, {"$inc": {"n": 1}}),
            DeleteOne({"_id": 1}),
            ReplaceOne({"_id": 9}, {"x": 1}, upsert=True),
        ]
    )
    assert (result.inserted_count, result.modified_count, result.deleted_count, result.upserted_ids) == (
        1,
        2,
        1,
        {4: 9},
    )
    assert found.find_one(5) == {"_id": 5, "n": 2}
    with db.transaction() as transaction:
        with pytest.raises(BulkWriteError):
            found.insert_many([{"_id": 6}, {"_id": 5}], session=transaction)
        assert found.count_documents({"_id": 6}, session=transaction) == 0


def test_lookup_out_and_merge_read_and_write_other_collections(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE city (id integer PRIMARY KEY, name text)")
    db.sql("INSERT INTO city VALUES (1, 'Rome'), (2, 'Oslo')")
    person = db.collection("person")
    person.insert_many([{"_id": i, "city": i % 2 + 1} for i in range(6)])
    joined = [
        {"$lookup": {"from": "city", "localField": "city", "foreignField": "id", "as": "at"}},
        {"$group": {"_id": {"$first": "$at.name"}, "count": {"$sum": 1}}},
        {"$sort": {"_id": 1}},
    ]
    assert list(person.aggregate(joined)) == [{"_id": "Oslo", "count": 3}, {"_id": "Rome", "count": 3}]
    person.aggregate([*joined, {"$out": "counts"}])
    person.aggregate([{"$match": {"_id": 1}}, {"$set": {"seen": True}}, {"$merge": "person"}])
    assert db.collection("counts").find_one("Rome") == {"_id": "Rome", "count": 3}
    assert person.find_one(1) == {"_id": 1, "city": 2, "seen": True}


def test_rows_that_have_expired_are_gone(db: phantomdb.Database) -> None:
    found = db.collection("session")
    found.create_index("at", expireAfterSeconds=60)
    old, new = datetime.datetime(2020, 1, 1), datetime.datetime(2500, 1, 1)
    found.insert_many([{"_id": 1, "at": old}, {"_id": 2, "at": new}, {"_id": 3}, {"_id": 4, "at": [new, old]}])
    assert found.distinct("_id") == [2, 3]
    found.insert_one({"_id": 1, "at": new})
    assert found.count_documents({}) == 3


def test_a_change_stream_goes_on_behind_its_token(db: phantomdb.Database) -> None:
    person = db.collection("person")
    person.insert_one({"_id": 0, "name": {"first": "Ada"}, "x": 1})
    with person.watch(full_document="updateLookup", max_await_time_ms=0) as stream:
        assert stream.try_next() is None
        with db.transaction() as transaction:
            person.insert_one({"_id": 1}, session=transaction)
            person.update_one(
                {"_id": 0}, {"$set": {"name.first": "Eve", "y": 2}, "$unset": {"x": 1}}, session=transaction
            )
        person.delete_one({"_id": 1})
        first, second = next(stream), next(stream)
        assert (first["operationType"], first["fullDocument"], first["ns"]) == (
            "insert",
            {"_id": 1},
            {"db": "main", "coll": "person"},
        )
        assert second["updateDescription"] == {
            "updatedFields": {"name.first": "Eve", "y": 2},
            "removedFields": ["x"],
            "truncatedArrays": [],
        }
        assert second["fullDocument"] == {"_id": 0, "name": {"first": "Eve"}, "y": 2}
    with person.watch(
        [{"$match": {"operationType": {"$ne": "delete"}}}], resume_after=first["_id"], max_await_time_ms=0
    ) as again:
        assert next(again)["_id"] == second["_id"]
        assert again.try_next() is None
        person.drop()
        assert [event["operationType"] for event in again] == ["drop", "invalidate"]


def test_each_event_has_its_own_time_to_resume_from(db: phantomdb.Database) -> None:
    order = db.collection("order")
    with order.watch(max_await_time_ms=0) as stream:
        order.insert_many([{"_id": n} for n in range(5)])
        for number in range(5, 30):
            order.insert_one({"_id": number})
        events = [stream.try_next() for _ in range(30)]
    times = [event["clusterTime"] for event in events]
    assert times == sorted(times) and len(set(times)) == 26
    for place in (5, 17, 29):
        with order.watch(max_await_time_ms=0, start_at_operation_time=times[place]) as again:
            assert again.try_next()["documentKey"] == {"_id": place}


@pytest.mark.parametrize("is_changed", [False, True])
def test_a_change_stream_ends_with_the_name_of_its_collection(db: phantomdb.Database, is_changed: bool) -> None:
    order, other = db.collection("order"), db.collection("other")
    other.insert_one({})
    with order.watch(max_await_time_ms=0) as stream, other.watch(max_await_time_ms=0) as elsewhere:
        order.insert_one({"_id": 1})
        other.create_index("x")
        order.rename("purchase")
        if is_changed:
            db.collection("purchase").insert_one({"_id": 2})
        assert [event["operationType"] for event in (stream.try_next(), stream.try_next(), stream.try_next())] == [
            "insert",
            "rename",
            "invalidate",
        ]
        assert not stream.alive and stream.try_next() is None
        assert elsewhere.try_next() is None and elsewhere.alive


@pytest.mark.parametrize("late", ["reader", "hub"])
def test_a_renaming_comes_after_the_changes_before_it_whoever_is_late(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, late: str
) -> None:
    def held_up(reader: hub.FeedReader) -> object:
        if (batch := next_batch(reader)) is None and is_armed.is_set():
            is_held.set()
            is_renamed.wait(PATIENCE_S)
        return batch

    next_batch, (is_armed, is_held, is_renamed) = hub.FeedReader.next, [threading.Event() for _ in range(3)]
    monkeypatch.setattr(hub.FeedReader, "next", held_up)
    order = db.collection("order")
    order.insert_one({"_id": 0})
    with order.watch(max_await_time_ms=0) as stream:
        if late == "hub":  # it has found nothing, and has yet to look at the definitions
            is_armed.set()
            assert is_held.wait(PATIENCE_S)
        else:  # it has yet to hear of an earlier definition
            with db.create_collection("other").watch(max_await_time_ms=0) as elsewhere:
                assert elsewhere.try_next() is None  # which waits for the hub
        order.insert_one({"_id": 1})
        order.rename("purchase")
        is_renamed.set()
        assert [event["operationType"] for event in iter(stream.try_next, None)] == ["insert", "rename", "invalidate"]


def test_validators_are_kept_and_enforced(db: phantomdb.Database) -> None:
    schema = {"$jsonSchema": {"required": ["name"], "properties": {"age": {"bsonType": "int", "minimum": 0}}}}
    person = db.create_collection("person", validator=schema)
    person.insert_one({"_id": 1, "name": "Ada", "age": 36})
    for call in (
        lambda: person.insert_one({"age": 1}),
        lambda: person.update_one({}, {"$set": {"age": -1}}),
        lambda: person.insert_many([{"name": "Eve"}, {}]),
        lambda: person.replace_one({}, {"x": 1}),
    ):
        with pytest.raises(OperationFailure) as caught:
            call()
        assert caught.value.code in (121, 65)
    assert person.options() == {"validator": schema}
    person.insert_one({"x": 1}, bypass_document_validation=True)
    db.documents.command("collMod", "person", validator={})
    person.insert_one({"x": 2})
    with pytest.raises(OperationFailure, match="timeseries"):
        db.create_collection("log", timeseries={"timeField": "at"})


def test_arguments_that_are_not_supported_are_refused(db: phantomdb.Database) -> None:
    found = db.collection("found")
    found.insert_one({"_id": 1})
    assert list(found.aggregate([], allowDiskUse=True, batchSize=10)) == [{"_id": 1}]
    for call in (
        lambda **given: found.aggregate([], **given),
        lambda **given: found.create_indexes([], **given),
        lambda **given: found.drop_index("x", **given),
        found.drop_indexes,
    ):
        with pytest.raises(OperationFailure, match="argument shard is not supported"):
            call(shard=1)


@pytest.mark.own_store("stats() counts the snapshots of the owner")
def test_an_aggregation_that_is_closed_gives_its_snapshot_back(db: phantomdb.Database) -> None:
    found = db.collection("many")
    found.insert_many([{"_id": i} for i in range(1000)])
    cursor = found.aggregate([{"$project": {"x": "$_id"}}])
    assert next(cursor) == {"_id": 0, "x": 0}
    until(lambda: db.stats()["snapshots"] == 1)  # the first sweep may have one too
    cursor.close()
    until(lambda: db.stats()["snapshots"] == 0)


@pytest.mark.slow
def test_the_count_of_many_documents_is_about_right(db: phantomdb.Database) -> None:
    count = 12_000
    for place, ids in enumerate(
        (
            [f"{'abcdefgh'[n % 8]}{n}" for n in range(count)],
            [{"shop": n % 5, "number": n} for n in range(count)],
            [n if n < 10_000 else n * 1000 for n in range(count)],
        )
    ):
        things = db.collection(f"thing{place}")
        things.insert_many([{"_id": key} for key in ids])
        assert things.estimated_document_count() == count
        things.insert_many([{"x": n} for n in range(2000)])
        assert abs(things.estimated_document_count() - count - 2000) <= 700
        things.delete_many({"x": {"$exists": False}})
        assert things.estimated_document_count() == 2000


def test_an_existing_index_is_kept_or_conflicts(db: phantomdb.Database) -> None:
    user = db.collection("user")
    user.create_index("email")
    user.create_index("seen", expireAfterSeconds=60)
    assert user.create_index("email") == "email_1"
    assert user.create_index("seen", expireAfterSeconds=60) == "seen_1"
    for keys, options, code in (
        ("email", {"unique": True}, 86),
        ("email", {"sparse": True}, 86),
        ("name", {"name": "email_1"}, 86),
        ("email", {"partialFilterExpression": {"x": 1}}, 86),
        ("seen", {}, 85),
        ("email", {"name": "mail"}, 85),
        ("seen", {"expireAfterSeconds": 5, "name": "old"}, 85),
        ("seen", {"expireAfterSeconds": 5}, 85),
    ):
        with pytest.raises(OperationFailure) as caught:
            user.create_index(keys, **options)
        assert caught.value.code == code, (keys, options)
    assert user.create_index("email", name="only", unique=True) == "only"
    assert len(user.index_information()) == 4


@pytest.mark.own_store("needs a crash image of a disk in memory")
def test_a_power_cut_loses_no_acknowledged_call() -> None:
    disk = MemoryFileSystem()
    with phantomdb.open("/db", file_system=disk) as db:
        person = db.collection("person")
        person.create_index("tags")
        person.insert_many([{"_id": i, "tags": [i % 3, "x"]} for i in range(20)])
        person.update_many({"tags": 1}, {"$push": {"tags": "y"}})
        person.delete_one({"_id": 0})
        expected = list(person.find())
        image = disk.crash_image("lost")
    with phantomdb.open("/db", file_system=image) as db:
        assert list(db.collection("person").find()) == expected
        assert db.collection("person").find({"tags": "y"}).hint("tags_1").to_list() == [
            item for item in expected if "y" in item["tags"]
        ]
        db.verify()


def test_an_index_made_by_sql_hides_no_elements(db: phantomdb.Database) -> None:
    many = db.collection("many")
    many.insert_many([{"_id": number, "tags": [f"t{number}", "x"]} for number in range(1000)])
    db.sql("CREATE INDEX ON many (tags)")
    assert [item["_id"] for item in many.find({"tags": "t5"})] == [5]
    assert many.find({"tags": "t5"}).explain()["queryPlanner"]["winningPlan"]["stage"] == "FETCH"
    db.verify()


def test_a_sql_update_keeps_the_type_of_each_id(db: phantomdb.Database) -> None:
    some = db.collection("some")
    given = [{"_id": 2.0, "x": 1}, {"_id": {"b": 1, "a": 2.5}, "x": 1}, {"_id": Decimal128("1.50"), "x": 1}]
    some.insert_many(given)
    db.sql('UPDATE "some" SET x = 2')  # of all, and of one by its key
    db.sql('UPDATE "some" SET x = x + ? WHERE _id = ?', (0, 2))
    db.sql('UPDATE "some" SET x = x + ? WHERE _id = ?', (1, 2))
    assert sorted(map(repr, some.find())) == sorted(
        repr(item | {"x": 3 if item["_id"] == 2.0 else 2}) for item in given
    )


@pytest.mark.parametrize("identity", ["2.0::double precision", """'{"b": 1, "a": 2.5}'::jsonb"""])
def test_an_id_from_sql_outlives_an_update(db: phantomdb.Database, identity: str) -> None:
    """The key knows neither the class of 2.0 nor the order of an object's fields: the document does."""
    some = db.collection("some")
    some.insert_one({})
    db.sql(f'INSERT INTO "some" (x, _id) VALUES (1, {identity})')
    inserted = some.find_one({"x": 1})
    some.update_one({"x": 1}, {"$set": {"x": 2}})
    assert repr(some.find_one({"x": 2})) == repr(inserted | {"x": 2})


def test_datetimes_in_expressions_are_cut_to_milliseconds_like_stored_ones(db: phantomdb.Database) -> None:
    moment, events = datetime.datetime(2020, 1, 2, 3, 4, 5, 123456), db.collection("event")
    events.insert_one({"_id": 1, "at": moment, "all": [moment]})
    assert events.count_documents({"$expr": {"$eq": ["$at", moment]}}) == 1
    assert list(events.aggregate([{"$project": {"is": {"$eq": ["$at", "$$it"]}}}], let={"it": moment})) == [
        {"_id": 1, "is": True}
    ]
    assert events.update_one({}, {"$pull": {"all": moment}}).modified_count == 1


def test_nested_pipelines_are_compiled_once(db: phantomdb.Database) -> None:
    """Each is compiled once: with 25 levels even twice would take for ever."""
    one = db.collection("one")
    one.insert_one({"_id": 1})
    pipeline, expected = [{"$match": {"_id": 1}}], {"_id": 1}
    for _ in range(25):
        pipeline = [{"$lookup": {"from": "one", "pipeline": pipeline, "as": "found"}}]
        expected = {"_id": 1, "found": [expected]}
    assert list(one.aggregate(pipeline)) == [expected]


@pytest.mark.parametrize("pipeline", [[5], [{}], [{"$match": {}, "$sort": {"a": 1}}]])
def test_a_malformed_stage_is_refused(db: phantomdb.Database, pipeline: list[Any]) -> None:
    for given in (pipeline, [{"$unionWith": {"coll": "one", "pipeline": pipeline}}]):
        with pytest.raises(OperationFailure) as caught:
            db.collection("one").aggregate(given)
        assert caught.value.code == 40323


def test_an_aggregation_begins_when_it_is_called(db: phantomdb.Database) -> None:
    numbers = db.collection("number")
    numbers.insert_many([{"_id": n} for n in range(300)])
    found = numbers.aggregate([{"$match": {}}])
    numbers.delete_many({})
    assert [document["_id"] for document in found] == list(range(300))
    numbers.insert_one({"_id": "text"})
    with pytest.raises(OperationFailure, match="only supports numeric"):
        numbers.aggregate([{"$project": {"x": {"$add": ["$_id", 1]}}}])


def test_what_pymongo_refuses_is_refused(db: phantomdb.Database) -> None:
    for name in ("", "a..b", ".a", "a.", "$a", "a\0"):
        with pytest.raises(InvalidName):
            db.collection(name)
        with pytest.raises(InvalidName):
            db.collection("a").rename(name)
    for document in ({"a": {1}}, {"a": {2: 3}}, {"a": {"b\0": 1}}):
        with pytest.raises(InvalidDocument):
            db.collection("a").insert_one(document)
    assert db.documents.list_collection_names() == []
    with pytest.raises(OperationFailure, match="single-field"):
        db.collection("a").create_index([("b", 1), ("c", 1)], expireAfterSeconds=1)


def test_a_collection_has_pymongos_attributes(db: phantomdb.Database) -> None:
    letters = db.collection("letter")
    assert letters == db.collection("letter") != db.collection("other")
    letters.insert_many([{"_id": letter} for letter in "bca"])
    assert letters.estimated_document_count() == 3
    assert [document["_id"] for document in letters.find().sort("$natural", -1)] == ["c", "b", "a"]


def test_a_first_insert_many_takes_the_fast_path(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(RowDocuments, "insert")
    numbers = db.collection("number")
    assert len(numbers.insert_many([{"_id": i} for i in range(1000)]).inserted_ids) == 1000
    assert numbers.count_documents({}) == 1000


def test_a_duplicate_in_an_index_over_an_expression_shows_its_key(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE person (id int PRIMARY KEY, name text); CREATE UNIQUE INDEX ON person (lower(name))")
    db.collection("person").insert_one({"id": 1, "name": "Ada"})
    with pytest.raises(DuplicateKeyError, match=r"dup key: .*\(ada\)"):
        db.collection("person").insert_one({"id": 2, "name": "ADA"})
