"""How many documents are read for each operator, with the indexes that MongoDB would use; and the answer is whole."""

from __future__ import annotations

import datetime
import re
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.pipelines import Aggregation

pytestmark = [pytest.mark.slow, pytest.mark.variants("compacting")]

COUNT = 700
DAY = datetime.datetime(2024, 1, 1)
MIXED = [None, "7", "x", 5.5, float("nan"), {"a": 1}, [], [1, 900], [[1, 900]], True, DAY]
DOCUMENTS = [
    {
        "_id": n,
        "price": n * 31 % COUNT,
        "name": f"part{n:03}",
        "day": DAY + datetime.timedelta(n),
        "shop": n % 5,
        "tags": [f"t{n}", "all"],
        "span": [n, n + 1],
        "stock": [{"shelf": n, "count": n % 3}],
        "buyer": n % 70,
        **({"sold": n} if n % 100 == 1 else {}),
        **({"odd": MIXED[n // 50 % len(MIXED)]} if n % 50 == 0 else {"odd": n}),
    }
    for n in range(COUNT)
]
INDEXES = ["price", "name", "day", "tags", "span", "stock.shelf", "odd", [("shop", 1), ("price", 1)]]


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        part, plain = database.collection("part"), database.collection("plain")
        for keys in INDEXES:
            part.create_index(keys)
        part.create_index("sold", sparse=True)
        for collection in (part, plain):  # the second has no index
            collection.insert_many(DOCUMENTS)
        database.collection("sale").insert_many([{"_id": n, "buyer": n, "part": n * 7 % COUNT} for n in range(COUNT)])
        database.collection("sale").create_index([("buyer", 1), ("part", -1)])
        yield database


@pytest.mark.parametrize(
    ("filter_", "most"),
    [
        ({"price": 5}, 1),
        ({"price": {"$eq": 5}}, 1),
        ({"price": {"$in": [5, 6, 7]}}, 3),
        ({"price": {"$in": []}}, 0),
        ({"price": {"$gt": 690}}, 10),
        ({"price": {"$gte": 10, "$lt": 20}}, 11),
        ({"price": {"$lte": 3}}, 4),
        ({"price": {"$not": {"$lt": 690}}}, 10),
        ({"price": {"$not": {"$gte": 5}}}, 6),
        ({"price": {"$not": {"$gt": 5}}, "name": {"$ne": "x"}}, 6),
        ({"$nor": [{"price": {"$gt": 5}}]}, 6),
        ({"_id": {"$not": {"$gt": 5}}}, 6),
        ({"_id": {"$gte": 10, "$lt": 12}}, 3),
        ({"_id": {"$in": [1, 2]}}, 2),
        ({"$or": [{"price": 5}, {"name": "part007"}]}, 2),
        ({"$or": [{"price": 5}, {"tags": "t4"}, {"_id": 3}]}, 3),
        ({"name": re.compile("^part00")}, 10),
        ({"name": {"$type": "int"}}, 0),
        ({"name": {"$type": "null"}}, 0),
        ({"day": {"$gte": DAY, "$lt": DAY + datetime.timedelta(3)}}, 4),
        ({"tags": "t5"}, 1),
        ({"tags": {"$all": ["all", "t5"]}}, 1),
        ({"tags": ["t5", "all"]}, 1),
        ({"tags": []}, 0),
        ({"tags": {"$elemMatch": {"$gte": "t690", "$lt": "t7"}}}, 11),
        ({"span": {"$elemMatch": {"$gt": 10, "$lt": 13}}}, 5),
        ({"span": [5, 6]}, 2),
        ({"stock": {"$elemMatch": {"shelf": 5, "count": 2}}}, 1),
        ({"stock": {"$elemMatch": {"$or": [{"shelf": 5}, {"shelf": 9}]}}}, 2),
        ({"sold": {"$exists": True}}, 7),
        ({"sold": {"$gt": 500}}, 2),
        ({"price": {"$exists": False}}, 0),
        ({"odd": None}, 14),
        ({"odd": {"$gte": None}}, 14),
        ({"odd": {"$type": "string"}}, 4),
        ({"odd": {"$not": {"$lt": 640}}}, 80),
        ({"odd": {"$not": {"$gte": 20}}}, 100),
        ({"odd": {"$type": "bool"}}, 2),
        ({"odd": [1, 900]}, 10),
        ({"odd": {"$elemMatch": {"$gt": 800, "$lt": 1000}}}, 4),
        ({"$expr": {"$eq": ["$price", 5]}}, 1),
        ({"$expr": {"$eq": [5, "$_id"]}}, 1),
        ({"$expr": {"$gt": ["$price", 690]}}, 10),
        ({"$expr": {"$in": ["$price", [1, 2]]}}, 2),
        ({"$expr": {"$and": [{"$gte": ["$price", 10]}, {"$lt": ["$price", 12]}]}}, 3),
        ({"$expr": {"$gt": ["$odd", 640]}}, COUNT),
        ({"$expr": {"$lte": ["$odd", 3]}}, COUNT),
    ],
)
def test_a_filter_reads_only_what_its_index_selects(db: phantomdb.Database, filter_: Any, most: int) -> None:
    part, plain = db.collection("part"), db.collection("plain")
    wanted = [document["_id"] for document in plain.find(filter_)]
    assert sorted(document["_id"] for document in part.find(filter_)) == wanted
    assert part.count_documents(filter_) == len(wanted)
    explained = part.find(filter_).explain()
    assert explained["executionStats"]["totalDocsExamined"] <= most
    assert most == COUNT or explained["queryPlanner"]["winningPlan"]["stage"] == "FETCH"


@pytest.mark.parametrize(
    ("filter_", "sort", "limit", "most"),
    [
        ({}, [("price", 1)], 3, 3),
        ({}, [("price", -1)], 1, 1),
        ({"shop": 3}, [("price", 1)], 2, 2),
        ({"shop": 3}, [("price", -1)], 2, 2),
        ({"price": {"$gt": 100}}, [("price", 1)], 3, 4),
        ({"_id": {"$gt": 5}}, [("_id", 1)], 2, 3),
        ({"$or": [{"price": 5}, {"price": 6}]}, [("day", 1)], 1, 2),
        ({"$or": [{"price": 5}, {"name": "part007"}]}, [("day", -1)], 1, 2),
        ({"$or": [{"shop": {"$gt": 0}}, {"name": "part000"}]}, [("price", 1)], 3, 5),
    ],
)  # most documents match
def test_a_sort_with_a_limit_reads_few_documents(
    db: phantomdb.Database, filter_: Any, sort: Any, limit: int, most: int
) -> None:
    cursors = [db.collection(name).find(filter_).sort(sort).limit(limit) for name in ("part", "plain")]
    assert [document["_id"] for document in cursors[0]] == [document["_id"] for document in cursors[1]]
    assert cursors[0].clone().explain()["executionStats"]["totalDocsExamined"] <= most


IS_FIVE = {"$match": {"price": 5}}
LAST_SALE = {
    "$lookup": {
        "from": "sale",
        "let": {"who": "$buyer"},
        "as": "last",
        "pipeline": [{"$match": {"$expr": {"$eq": ["$buyer", "$$who"]}}}, {"$sort": {"part": -1}}, {"$limit": 1}],
    }
}


@pytest.mark.parametrize(
    ("pipeline", "most"),
    [
        ([IS_FIVE], 1),
        ([{"$project": {"price": 1}}, IS_FIVE], 1),
        ([{"$project": {"name": 0}}, IS_FIVE], 1),
        ([{"$set": {"x": 1}}, IS_FIVE], 1),
        ([{"$set": {"price": {"$add": ["$price", 1]}}}, IS_FIVE], COUNT),
        ([{"$unset": "name"}, IS_FIVE], 1),
        ([{"$sort": {"name": 1}}, IS_FIVE], 1),
        ([{"$unwind": "$tags"}, IS_FIVE], 1),
        ([{"$unwind": "$tags"}, {"$match": {"price": 5, "tags": "all"}}], 1),
        ([{"$unwind": "$tags"}, {"$match": {"tags": "t5"}}], COUNT),
        ([{"$project": {"cost": "$price"}}, {"$match": {"cost": 5}}], 1),
        ([{"$project": {"cost": "$price"}}, IS_FIVE], COUNT),
        ([{"$project": {"stock.shelf": 1}}, {"$match": {"stock.shelf": 5}}], 1),
        ([{"$group": {"_id": "$price", "n": {"$sum": 1}}}, {"$match": {"_id": 5, "n": {"$gt": 0}}}], 1),
        (
            [
                {"$group": {"_id": {"cost": "$price"}, "n": {"$sum": 1}}},
                {"$match": {"_id.cost": {"$in": [5, 6]}}},
                {"$sort": {"_id": 1}},
            ],
            2,
        ),
        ([LAST_SALE, IS_FIVE], 1),
        ([LAST_SALE, {"$match": {"last": {"$size": 0}}}], COUNT),
        ([{"$sort": {"price": 1}}, {"$set": {"x": 1}}, LAST_SALE, {"$skip": 1}, {"$limit": 2}], 3),
        ([{"$sort": {"price": 1}}, {"$limit": 3}, {"$match": {"price": 700}}], 3),
        ([{"$limit": 3}, {"$match": {"_id": 5}}], COUNT),
    ],
)
def test_a_later_match_still_uses_an_index(
    db: phantomdb.Database, pipeline: Any, most: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A condition behind stages that do not touch it is as good as one at the beginning."""
    read: list[Any] = []
    documents_of = Aggregation._documents
    monkeypatch.setattr(
        Aggregation,
        "_documents",
        lambda aggregation, name: read.append((name, found := documents_of(aggregation, name))) or found,
    )
    found = list(db.collection("part").aggregate(pipeline))
    assert sum(documents.examined_count for name, documents in read if name == "part") <= most
    assert sum(documents.examined_count for name, documents in read if name == "sale") <= max(1, most)
    assert found == list(db.collection("plain").aggregate(pipeline))
