"""Pipelines over many documents run as plans: which stages do, and that they give what the stages give."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from typing import Any

import pytest
from bson import Decimal128

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document import pipelines
from phantomdb.frontends.document.planning import plans

pytestmark = pytest.mark.variants("sharded")

MATCH = {"$match": {"amount": {"$gte": 3}}}
JOIN: list[dict[str, Any]] = [
    {"$lookup": {"from": "town", "localField": "town", "foreignField": "_id", "as": "town"}},
    {"$unwind": "$town"},
]
ROUND = {"$project": {"total": {"$round": ["$total", 1]}}}


def total(key: Any) -> dict[str, Any]:
    return {"$group": {"_id": key, "total": {"$sum": "$price"}, "n": {"$sum": 1}, "mean": {"$avg": "$amount"}}}


def top(name: str, count: int = 3) -> list[dict[str, Any]]:
    return [{"$sort": {name: -1, "_id": 1}}, {"$limit": count}]


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        database.collection("sale").insert_many(
            [
                {
                    "_id": number,
                    "town": number % 5,
                    "amount": number * 7 % 11,
                    "price": number % 13 / 4,
                    "tags": ["a", "b"][: number % 3],
                    "at": datetime.datetime(2024, number % 12 + 1, 2),
                    "line": {"kind": "xyz"[number % 3]},
                }
                for number in range(200)
            ]
        )
        database.collection("town").insert_many(
            [{"_id": number, "name": f"town {number}", "region": number % 2} for number in range(4)]
        )
        assert database.documents._core_session(None).engine.vector  # some pipelines ask whether it is there
        yield database


@pytest.mark.parametrize(
    ("pipeline", "count"),
    [
        ([MATCH, total("$line.kind"), *top("total")], 4),
        (
            [MATCH, *JOIN, {"$unwind": "$tags"}, total({"region": "$town.region", "tag": "$tags"}), ROUND, *top("_id")],
            7,
        ),
        ([*JOIN, {"$match": {"town.region": 1}}, total("$town.name"), {"$match": {"n": {"$gt": 1}}}], 5),
        (
            [
                total({"$dateToString": {"date": "$at", "format": "%Y-%m"}}),
                {"$set": {"each": {"$divide": ["$total", "$n"]}}},
                *top("each"),
            ],
            3,
        ),
        ([{"$set": {"worth": {"$multiply": ["$amount", "$price"]}}}, *top("worth"), {"$project": {"worth": 1}}], 2),
        ([*top("price"), *JOIN], 2),
        ([total("$town"), {"$group": {"_id": None, "most": {"$max": "$n"}}}, {"$facet": {"x": []}}], 2),
        (
            [
                {"$sort": {"price": -1}},
                {"$group": {"_id": "$town", "dearest": {"$first": "$_id"}, "last": {"$last": "$at"}}},
                {"$sort": {"_id": 1}},
            ],
            3,
        ),
        ([{"$group": {"_id": "$town", "all": {"$push": "$price"}}}, {"$sort": {"_id": 1}}], 0),
        ([{"$sort": {"price": 1, "_id": 1}}], 0),
    ],
)
def test_the_expected_stages_run_as_a_plan(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, pipeline: list[dict[str, Any]], count: int
) -> None:
    monkeypatch.setattr(pipelines, "plain_group", lambda _: None)
    expected = list(db.collection("sale").aggregate(pipeline))
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    cursor = db.collection("sale").aggregate(pipeline)
    first, *rest = cursor.explain()["stages"]
    assert len(first.get("$plan", ())) == count
    assert [*first.get("$plan", ()), *rest] == pipeline or "$project" in str(rest) or "$set" in str(rest)
    key = repr if any("$sort" in stage for stage in pipeline) else str
    assert sorted(map(key, cursor)) == sorted(map(key, expected))


def test_find_with_a_sort_and_a_limit_runs_as_a_plan(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """Runs as a plan where DuckDB is there."""
    sale = db.collection("sale")
    ran = []
    real = plans.run
    monkeypatch.setattr(plans, "run", lambda *given: ran.append(real(*given)) or ran[-1])
    results = []
    for least in (1 << 60, 0):
        monkeypatch.setattr(plans, "LEAST_ROWS", least)
        cursor = sale.find({"amount": {"$gt": 1}}, {"price": 1}).sort([("price", -1), ("town", 1)]).skip(2).limit(4)
        results.append(list(cursor))
    assert results[0] == results[1] and len(results[1]) == 4
    assert [found is not None for found in ran] == [True]


def test_an_exponential_expression_is_not_planned(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """What is named twice in each of 40 steps would stand there 2 ** 40 times."""
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    double: list[dict[str, Any]] = [{"$set": {"amount": {"$add": ["$amount", "$amount"]}}}] * 40
    nested: Any = "$price"
    for _ in range(40):
        nested = {"$cond": [{"$gt": [nested, 2]}, "$price", 1.5]}
    for pipeline in ([*double, total("$amount")], [total(nested)]):
        cursor = db.collection("sale").aggregate(pipeline)
        assert "$plan" not in cursor.explain()["stages"][0]
        assert sum(group["n"] for group in cursor) == 200


def test_each_facet_is_a_pipeline_of_its_own(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    pipeline = [
        MATCH,
        {"$facet": {"page": top("price", 2), "kinds": [total("$line.kind"), *top("_id")], "count": [{"$count": "n"}]}},
        {"$set": {"count": {"$first": "$count.n"}}},
    ]
    cursor = db.collection("sale").aggregate(pipeline)
    stages = cursor.explain()["stages"]
    assert ["$plan" in part[0] for part in stages[0]["$facet"].values()] == [True, True, False]
    (found,) = cursor
    assert found["count"] == sum(group["n"] for group in found["kinds"]) == 145
    assert [document["_id"] for document in found["page"]] == [12, 25]


def test_a_plan_follows_a_joined_collection_that_changes(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its fields have other types then: the plan is made again."""
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    pipeline = [*JOIN, {"$group": {"_id": "$town.region", "n": {"$sum": 1}}}, {"$sort": {"_id": 1}}]
    town, sale = db.collection("town"), db.collection("sale")
    assert list(sale.aggregate(pipeline)) == [{"_id": 0, "n": 80}, {"_id": 1, "n": 80}]
    town.update_many({}, {"$set": {"region": "north"}})
    cursor = sale.aggregate(pipeline)
    assert "$plan" in cursor.explain()["stages"][0]
    assert list(cursor) == [{"_id": "north", "n": 160}]


def test_ints_stay_ints_beside_doubles(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """An int stays one."""
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    mixed = db.collection("mixed")
    mixed.insert_many([{"kind": number % 3, "price": number if number % 3 else number / 4} for number in range(30)])
    cursor = mixed.aggregate(
        [
            {"$group": {"_id": "$kind", "total": {"$sum": {"$multiply": ["$price", 2]}}, "most": {"$max": "$price"}}},
            {"$sort": {"_id": 1}},
        ]
    )
    assert len(cursor.explain()["stages"][0]["$plan"]) == 2
    assert repr([tuple(document.values()) for document in cursor]) == "[(0, 67.5, 6.75), (1, 290, 28), (2, 310, 29)]"


@pytest.mark.parametrize(
    ("pipeline", "expected"),
    [
        (
            [
                {"$lookup": {"from": "shop", "localField": "shop", "foreignField": "nr", "as": "shop"}},
                {"$unwind": {"path": "$shop", "preserveNullAndEmptyArrays": True}},
                {"$match": {"$expr": {"$lt": ["$shop.nr", 1]}}},
            ],
            [1, 3],
        ),  # what is missing is less
        ([{"$match": {"shop": {}}}], []),
        ([{"$match": {"shop": {"$ne": 0}}}, {"$sort": {"_id": Decimal128("-1")}}, {"$limit": 9}], [3, 2]),
    ],
)
def test_edge_cases_of_plans_equal_the_stages(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, pipeline: list[dict[str, Any]], expected: list[int]
) -> None:
    with db.transaction() as txn:
        txn.sql("CREATE TABLE shop (nr int PRIMARY KEY)")
        txn.sql("INSERT INTO shop VALUES (0), (5)")
        txn.collection("visit").insert_many([{"_id": 1, "shop": 0}, {"_id": 2, "shop": 5}, {"_id": 3, "shop": 7}])
        for least in (0, 1 << 60):
            monkeypatch.setattr(plans, "LEAST_ROWS", least)
            found = txn.collection("visit").aggregate(
                [*pipeline, {"$group": {"_id": None, "ids": {"$max": "$_id"}, "n": {"$sum": 1}}}]
            )
            assert [(group["ids"], group["n"]) for group in found] == (
                [(max(expected), len(expected))] if expected else []
            )
        txn.rollback()


def test_nan_is_not_greater_than_a_number(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(plans, "LEAST_ROWS", 0)
    monkeypatch.setattr(pipelines, "plain_group", lambda _: None)
    with db.transaction() as txn:
        numbers = txn.collection("number")
        numbers.insert_many([{"x": float("nan")}, {"x": 2.0}])
        pipeline = [{"$match": {"x": {"$gt": 1}}}, {"$group": {"_id": None, "n": {"$sum": 1}}}]
        assert list(numbers.aggregate(pipeline)) == [{"_id": None, "n": 1}]
        txn.rollback()


@pytest.mark.slow
def test_the_row_estimate_of_a_large_collection_is_within_a_tenth(db: phantomdb.Database) -> None:
    """It decides whether a plan is made."""
    many = db.collection("many")
    many.insert_many([{"_id": number} for number in range(60_000)])
    core = db.documents._core_session(None)
    table = core.catalog.find_table("main", "public", "many")
    assert table is not None
    assert core.engine.statistics.of(table).row_count == pytest.approx(60_000, rel=0.1)
