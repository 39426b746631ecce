"""A long of BSON stays a long, however small it is; to SQL and GraphQL it is an integer like any other."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from bson import Int64
from pymongo.errors import OperationFailure

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.planning import plans
from tests.support.documents.comparison import are_same

pytestmark = pytest.mark.variants("no-shortcuts")

LONGS = {"_id": Int64(1), "n": Int64(5), "zero": Int64(0), "at": {"ns": [Int64(-1), 2]}, "int": 5}


@pytest.fixture
def db() -> Iterator[Any]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


@pytest.fixture(params=["open", "connect", "MongoClient"])
def item(request: pytest.FixtureRequest, served: Any, client: Any) -> Iterator[Any]:
    if request.param == "connect":
        with phantomdb.connect(served.url) as connection:
            yield connection.collection("item")
    else:
        yield client.main.item if request.param == "MongoClient" else served.database.collection("item")


def test_a_long_is_stored_and_found(item: Any) -> None:
    item.insert_one(LONGS)  # the first write takes the general path, later ones not
    item.insert_one({**LONGS, "_id": Int64(2)})
    item.create_index("n")
    for filter_ in ({"_id": 1}, {"_id": Int64(1)}, {"n": 5.0}, {"n": {"$type": "long"}, "_id": {"$type": 18}}):
        assert are_same(item.find_one(filter_), LONGS)
    assert are_same(item.find_one({"_id": 2}), {**LONGS, "_id": Int64(2)})
    assert item.count_documents({"n": {"$type": "int"}}) == item.count_documents({"int": {"$type": "long"}}) == 0
    assert are_same(item.distinct("n"), [Int64(5)])
    with pytest.raises(OperationFailure, match="duplicate"):
        item.insert_one({"_id": 1})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "update", "new"),
    [
        (Int64(5), {"$inc": {"n": 1}}, Int64(6)),
        (5, {"$inc": {"n": Int64(1)}}, Int64(6)),
        (5, {"$inc": {"n": 1}}, 6),
        (1 << 40, {"$inc": {"n": -1 << 40}}, Int64(0)),
        (Int64(5), {"$mul": {"n": 0}}, Int64(0)),
        (Int64(5), {"$bit": {"n": {"and": 1}}}, Int64(1)),
        (Int64(5), {"$inc": {"n": 0.5}}, 5.5),
        (5, {"$set": {"n": Int64(5)}}, Int64(5)),
        (Int64(5), {"$set": {"other": 1}}, Int64(5)),
        (Int64(5), [{"$set": {"n": {"$mod": [{"$abs": "$n"}, 2]}}}], Int64(1)),
        (5, [{"$set": {"n": {"$toLong": "$n"}}}], Int64(5)),
        (Int64(5), [{"$set": {"n": {"$toInt": "$n"}}}], 5),
    ],
)
def test_updates_keep_a_long_a_long(item: Any, old: int, update: Any, new: float) -> None:
    item.insert_many([{"_id": 1, "n": old}, {"_id": 2, "n": old}])
    for identity in (1, 2):
        assert item.update_one({"_id": identity}, update).modified_count == 1
    assert are_same([document["n"] for document in item.find()], [new, new])


def test_a_validator_tells_longs_from_ints(db: Any) -> None:
    schema = {"properties": {"n": {"bsonType": "long"}}}
    item = db.documents.create_collection("item", validator={"$jsonSchema": schema})
    item.insert_one({"_id": 1, "n": Int64(5)})
    item.update_one({}, {"$inc": {"n": 1}})
    db.sql("UPDATE item SET other = 1")
    with pytest.raises(OperationFailure, match="validation"):
        item.insert_one({"n": 5})


@pytest.mark.parametrize(
    "group",
    [
        {"_id": "$key", "sum": {"$sum": "$n"}, "ints": {"$sum": "$int"}},
        {"_id": "$key", "least": {"$min": "$n"}, "most": {"$max": "$mixed"}, "first": {"$first": "$mixed"}},
        {"_id": None, "last": {"$max": "$_id"}, "count": {"$sum": Int64(1)}, "mean": {"$avg": "$n"}},
        {"_id": {"$mod": ["$n", 2]}, "sum": {"$sum": {"$cond": [{"$gt": ["$int", 5]}, {"$add": ["$n", 1]}, 0]}}},
    ],
)
def test_groups_are_the_same_by_stages_by_the_scan_and_by_a_plan(
    db: Any, group: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    item = db.collection("item")
    item.insert_many(
        [
            {"_id": Int64(n), "key": Int64(n % 3), "n": Int64(n), "int": n, "mixed": Int64(n) if n % 2 else n}
            for n in range(20)
        ]
    )
    pipeline = [{"$group": group}, {"$sort": {"_id": 1}}]
    by_stages = list(item.aggregate([{"$skip": 0}, *pipeline]))
    assert any(type(value) is Int64 for value in by_stages[0].values())
    assert are_same(list(item.aggregate(pipeline)), by_stages)
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    assert db.queries.vector  # until DuckDB is loaded, the scan computes plain groups
    assert "$plan" in item.aggregate(pipeline).explain()["stages"][0]
    assert are_same(list(item.aggregate(pipeline)), by_stages)


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT _id, n, n + 1, n / 2, n::text, at, _doc::text FROM {} ORDER BY _id",
        "SELECT n, count(*), sum(n), max(any) FROM {} GROUP BY n ORDER BY n",
        "SELECT any, count(*) FROM {} GROUP BY any ORDER BY any",
        "SELECT _id FROM {} WHERE n = 5 AND any = 5",
        "SELECT any::text, any + 1, any::numeric FROM {} WHERE _id = 1",
        "SELECT jsonb_typeof(_doc -> 'n'), (_doc -> 'n')::int, _doc ->> 'n', _doc -> 'n' = '5' FROM {}",
        "SELECT _doc @> '{{\"n\": 5}}', jsonb_pretty(at), to_json(at)::text, at -> 'ns' @> '1' FROM {}",
        "SELECT value, jsonb_typeof(value) FROM {}, jsonb_array_elements(at -> 'ns')",
        "SELECT count(DISTINCT at), jsonb_agg(at -> 'ns' -> 0) FROM {}",
    ],
)
def test_sql_sees_integers(db: Any, sql: str) -> None:
    for name, number in (("ints", int), ("longs", Int64)):
        db.collection(name).insert_many(
            [
                {"_id": number(1), "n": number(5), "any": number(5), "at": {"ns": [number(1)]}},
                {"_id": 2, "n": 5, "any": "text", "at": {"ns": [1]}},
                {"_id": 3, "n": number(0), "any": 5},
            ]
        )
    sql = sql.replace("any", '"any"')
    assert db.sql(sql.format("longs")).fetchall() == db.sql(sql.format("ints")).fetchall()


def test_other_languages_leave_longs_as_they_are(db: Any) -> None:
    db.collection("item").insert_one(LONGS)
    db.sql("UPDATE item SET other = 1, n = n + 1")
    assert db.graphql("{ item { n at } }").data == {"item": [{"n": "6", "at": {"ns": [-1, 2]}}]}
    assert are_same(db.collection("item").find_one(), {**LONGS, "n": Int64(6), "other": 1})
