"""Calls of collections end when their time is over, whatever takes it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from pymongo.errors import ExecutionTimeout

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.collection import Collection
from phantomdb.query.errors import StatementTimeout, StatementTooComplex
from phantomdb.query.functions.text import expressions

pytestmark = pytest.mark.slow


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


def test_a_call_stops_when_its_time_is_over(db: phantomdb.Database) -> None:
    found = db.collection("many")
    found.insert_many([{"_id": i} for i in range(20_000)])
    with pytest.raises(ExecutionTimeout):
        list(found.find({"$expr": {"$lt": [{"$add": ["$_id", 1]}, 0]}}).max_time_ms(1))
    with pytest.raises(ExecutionTimeout):
        found.count_documents({"$expr": {"$lt": [{"$add": ["$_id", 1]}, 0]}}, maxTimeMS=1)


@pytest.mark.parametrize(
    "stage", [{"$project": {"x": {"$size": "$b"}}}, {"$group": {"_id": "$a", "n": {"$max": "$_id"}}}]
)
def test_an_aggregation_stops_when_its_time_is_over(db: phantomdb.Database, stage: dict[str, Any]) -> None:
    """The first is done document by document, the other one as a plan."""
    found = db.collection("many")
    found.insert_many([{"_id": i, "a": i, "b": [i]} for i in range(60_000)])
    with pytest.raises(ExecutionTimeout):
        list(found.aggregate([stage, {"$sort": {"x": 1}}], maxTimeMS=1))
    db.sql("SET statement_timeout = 1")
    with pytest.raises(StatementTimeout):
        list(found.aggregate([stage, {"$sort": {"x": 1}}]))


MANY = {"$range": [0, 1_000_000]}
SHORT = {"$range": [0, 60]}


@pytest.mark.heavy
@pytest.mark.parametrize(
    "expression",
    [
        {"$map": {"input": MANY, "in": {"$size": {"$range": [0, 1000]}}}},
        {"$filter": {"input": MANY, "cond": "$$this"}},
        {"$reduce": {"input": MANY, "initialValue": "", "in": {"$concat": ["$$value", "xxxxxxxxx"]}}},
        {"$sortArray": {"input": MANY, "sortBy": -1}},
        {"$zip": {"inputs": [MANY, MANY]}},
        {"$setUnion": [MANY, MANY]},
        {"$indexOfArray": [MANY, -1]},
        {"$max": MANY},
        {"$minN": {"input": MANY, "n": 3}},
        {"$in": ["x", MANY]},
        {
            "$map": {
                "input": SHORT,
                "in": {
                    "$map": {
                        "input": SHORT,
                        "in": {"$map": {"input": SHORT, "in": {"$map": {"input": SHORT, "in": 1}}}},
                    }
                },
            }
        },
    ],
)
def test_an_expression_stops_when_its_time_is_over(db: phantomdb.Database, expression: Any) -> None:
    """One document is enough to compute for ever."""
    one = db.collection("one")
    one.insert_one({"_id": 1})
    for call in (
        lambda: one.aggregate([{"$set": {"x": expression}}], maxTimeMS=1),
        lambda: one.aggregate(
            [{"$lookup": {"from": "one", "as": "x", "pipeline": [{"$set": {"x": expression}}]}}], maxTimeMS=1
        ),
        lambda: one.find({"$expr": {"$eq": [expression, 1]}}).max_time_ms(1),
        lambda: one.find({}, {"x": expression}).max_time_ms(1),
    ):
        with pytest.raises(ExecutionTimeout):
            list(call())


ENDLESS = "^(a|aa|b?a)+$"  # takes longer than the age of the world, for many letters a and one other
MATCHING: list[dict[str, Any]] = [
    {"text": {"$regex": ENDLESS}},
    {"$or": [{"_id": 0}, {"texts": {"$elemMatch": {"$regex": ENDLESS}}}]},
    {"$expr": {"$regexMatch": {"input": "$text", "regex": ENDLESS}}},
    {"$jsonSchema": {"properties": {"text": {"pattern": ENDLESS}}}},
]


@pytest.fixture
def texts(db: phantomdb.Database) -> Collection:
    found = db.collection("texts")
    found.insert_many([{"_id": i, "text": "a" * 60 + "!", "texts": ["a" * 60 + "!"]} for i in range(100)])
    return found


@pytest.mark.parametrize("matching", MATCHING)
def test_an_endless_match_ends_with_its_call(
    db: phantomdb.Database, texts: Collection, matching: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(expressions, "MATCH_SECONDS", 0.1)
    with pytest.raises(StatementTooComplex):
        texts.count_documents(matching)
    with pytest.raises(ExecutionTimeout):
        list(texts.find(matching).max_time_ms(50))
    db.sql("SET statement_timeout = 50")
    for call in (
        lambda: texts.count_documents(matching),
        lambda: texts.delete_many(matching),
        lambda: texts.update_many(matching, {"$set": {"x": 1}}),
        lambda: list(texts.aggregate([{"$match": matching}])),
    ):
        with pytest.raises(StatementTimeout):
            call()


@pytest.mark.heavy
@pytest.mark.parametrize(
    "condition",
    [
        {"$all": [-1] * 3000},
        {"$all": [{"$elemMatch": {"$lt": 0}}] * 3000},
        {"$bitsAnySet": [40] * 50_000},
    ],
)
def test_a_long_filter_stops_within_one_document(db: phantomdb.Database, condition: dict[str, Any]) -> None:
    one = db.collection("one")
    one.insert_one({"_id": 1, "a": [{"b": [*range(200_000), -1]}]})
    for read in (
        lambda: one.find({"a.b": condition}).max_time_ms(100),
        lambda: one.find({}, {"a": {"$elemMatch": {"b": condition}}}).max_time_ms(100),
        lambda: one.aggregate([{"$unwind": "$a"}, {"$match": {"a.b": condition}}], maxTimeMS=100),
    ):
        with pytest.raises(ExecutionTimeout):
            list(read())
    db.sql("SET statement_timeout = 100")
    for call in (
        lambda: one.count_documents({"a.b": condition}),
        lambda: one.delete_many({"a.b": condition}),
        lambda: one.update_one({"_id": 1}, {"$pull": {"a": {"b": condition}}}),
        lambda: one.update_many({}, {"$set": {"a.$[x].c": 1}}, array_filters=[{"x.b": condition}]),
    ):
        with pytest.raises(StatementTimeout):
            call()
