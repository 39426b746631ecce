"""Pipelines that need few documents of many read few, and give what reading all gives."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Any

import pytest
from pymongo import IndexModel

import phantomdb
from phantomdb.frontends.document.collection import Collection

pytestmark = pytest.mark.slow

DOCUMENTS, CITIES = 12_000, 30


@pytest.fixture(scope="module")
def visits() -> Iterator[Collection]:
    chance = random.Random(1)
    with phantomdb.open(":memory:") as db:
        found = db.collection("visit")
        found.insert_many(
            [
                {
                    "_id": i,
                    "city": None if i % CITIES == 0 else f"city {i % CITIES}",
                    "day": chance.randrange(100),
                    "price": i % 7 / 2,
                    "tags": [i % 5, 9],
                }
                for i in range(DOCUMENTS)
            ]
        )
        found.create_indexes([IndexModel([("city", 1), ("day", -1)]), IndexModel("price"), IndexModel("tags")])
        yield found


def examined(found: Collection, pipeline: list[dict[str, Any]]) -> tuple[str, int]:
    """The stage that reads, and how many documents it has looked at."""
    cursor = found.aggregate(pipeline).explain()["stages"][0]["$cursor"]
    return cursor["queryPlanner"]["winningPlan"]["stage"], cursor["executionStats"]["totalDocsExamined"]


@pytest.mark.parametrize(
    "pipeline",
    [
        [{"$sort": {"city": 1, "day": -1}}, {"$group": {"_id": "$city", "day": {"$first": "$day"}}}],
        [{"$sort": {"city": 1, "day": -1}}, {"$group": {"_id": "$city", "day": {"$last": "$day"}}}],
        [{"$sort": {"city": -1, "day": 1}}, {"$group": {"_id": "$city", "day": {"$first": "$day"}}}],
        [{"$group": {"_id": "$city"}}],
        [{"$match": {"city": "city 4"}}, {"$sort": {"day": 1}}, {"$group": {"_id": "$day"}}],
    ],
)
def test_the_first_of_each_group_reads_one_document_each(visits: Collection, pipeline: list[dict[str, Any]]) -> None:
    def sorted_by(pipeline: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return list(visits.aggregate([*pipeline, {"$sort": {"_id": 1}}]))

    found = sorted_by(pipeline)
    assert found == sorted_by([{"$match": {"_id": {"$gte": 0}}}, *pipeline])
    assert len(found) >= CITIES or pipeline[0].get("$match")
    if "$match" not in pipeline[0]:  # its groups are small
        assert examined(visits, pipeline) == ("DISTINCT_SCAN", CITIES)


@pytest.mark.parametrize(
    "pipeline",
    [
        [{"$sort": {"price": 1}}, {"$group": {"_id": "$price", "n": {"$first": "$price"}}}],  # numbers with fractions
        [{"$group": {"_id": "$tags"}}],
        [{"$group": {"_id": "$day"}}],  # arrays; no index
        [{"$sort": {"city": 1, "day": -1}}, {"$group": {"_id": "$city", "n": {"$sum": 1}}}],
    ],
)
def test_other_groups_give_the_result_of_all_documents(visits: Collection, pipeline: list[dict[str, Any]]) -> None:
    whole = [{"$match": {"_id": {"$gte": 0}}}, *pipeline]
    assert sorted(map(repr, visits.aggregate(pipeline))) == sorted(map(repr, visits.aggregate(whole)))


def test_sample_reads_few_documents_and_spreads_evenly(visits: Collection) -> None:
    random.seed(5)
    pipeline = [{"$sample": {"size": 20}}]
    stage, count = examined(visits, pipeline)
    assert stage == "RANDOM_CURSOR" and count <= 200
    tenths = [0] * 10
    for _ in range(200):
        found = [document["_id"] for document in visits.aggregate(pipeline)]
        assert len(set(found)) == 20
        for number in found:
            tenths[number * 10 // DOCUMENTS] += 1
    assert all(300 < tenth < 500 for tenth in tenths)  # 400, within five deviations
    assert len(list(visits.aggregate([{"$sample": {"size": 2 * DOCUMENTS}}]))) == DOCUMENTS
    assert len(list(visits.aggregate([{"$match": {"city": "city 4"}}, {"$sample": {"size": 3}}]))) == 3
