"""Answers of MongoDB 8.0.23 in which PhantomDB once differed; test_beside_mongodb.py finds such, but is long."""

from __future__ import annotations

import datetime
from typing import Any

import pytest
from bson import Decimal128, Int64
from pymongo.errors import OperationFailure

from tests.support.documents.comparison import are_same

pytestmark = pytest.mark.variants("no-shortcuts", "sharded", "compacting")

DAY = datetime.datetime(2020, 1, 1)


def doubled(expression: Any, first: Any, times: int) -> dict[str, Any]:
    return {"$reduce": {"input": {"$range": [0, times]}, "initialValue": first, "in": expression}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("$nested.n", [1]),
        ({"$toUpper": "éa"}, "éA"),
        ({"$strcasecmp": ["é", "É"]}, 1),
        ({"$pow": [-1, -2]}, 1),
        ({"$subtract": [DAY, 2.5]}, DAY - datetime.timedelta(milliseconds=3)),
        ({"$toString": 1e15}, "1000000000000000"),
        ({"$sum": [Decimal128("2"), 0.25]}, Decimal128("2.25")),
        ({"$round": [Decimal128("2"), 2]}, Decimal128("2.00")),
        ({"$sum": [1e100, 1.0, -1e100]}, 1.0),
        ({"$slice": [[1, 2], 1, "$no"]}, None),
        ({"$add": [None, "a"]}, None),
        ({"$substrBytes": ["abc", 1, 2.5]}, "bc"),
        ({"$dateToString": {"date": DAY, "timezone": "$no"}}, None),
        ({"$dateFromString": {"dateString": "2020-01-01", "format": None}}, None),
        (
            {
                "$dateTrunc": {
                    "date": datetime.datetime(2020, 4, 30),
                    "unit": "hour",
                    "binSize": 2,
                    "timezone": "America/New_York",
                }
            },
            datetime.datetime(2020, 4, 29, 23),
        ),
        ({"$sortArray": {"input": [{"a": [1]}, {"a": 2}], "sortBy": {"a": 1}}}, [{"a": 2}, {"a": [1]}]),
    ],
)
def test_expressions_give_mongodbs_values(client: Any, expression: Any, expected: Any) -> None:
    client.shop.item.insert_one({"nested": [{"n": 1}, [{"n": 2}]]})
    assert are_same(client.shop.item.find_one({}, {"r": expression})["r"], expected)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("expression", "code"),
    [
        ({"$add": ["a", None]}, 14),
        ({"$concat": [1, None]}, 16702),
        (doubled(["$$value"], 1, 5000), 15),
        (doubled(["$$value", "$$value"], "x" * 1_000_000, 60), 146),
        (doubled({"a": "$$value", "b": "$$value"}, "x" * 1_000_000, 60), 146),
        (doubled({"$concatArrays": ["$$value", "$$value"]}, ["x" * 1_000_000], 20), 146),
        ({"$map": {"input": {"$range": [0, 100_000]}, "in": "x" * 1_000_000}}, 146),
    ],
)
def test_failing_expressions_have_mongodbs_codes(client: Any, expression: Any, code: int) -> None:
    client.shop.item.insert_one({})
    with pytest.raises(OperationFailure) as error:
        client.shop.item.find_one({}, {"r": expression})
    assert error.value.code == code


@pytest.mark.parametrize(
    ("update", "code"),
    [
        ({"$pull": {"n.a": 1}}, 28),
        ({"$pop": {"ns.a": 1}}, 28),
        ({"$pullAll": {"n.a": []}}, 28),
        ({"$rename": {"n.a": "b"}}, 28),
        ({"$rename": {"n": "n.a"}}, 2),
        ({"$unset": {"no.$[]": 1}}, 2),
        ({"$set": {"no.a.$[]": 1}}, 2),
        ({"$setOnInsert": {"n.$[]": 1}}, 2),
        ({"$unset": {"n.a": 1}}, None),
        ({"$rename": {"no": "ns.0"}}, None),
    ],
)
def test_updates_of_impossible_paths_have_mongodbs_codes(client: Any, update: Any, code: int | None) -> None:
    client.shop.item.insert_one({"n": 1, "ns": [1]})
    reply = client.shop.command("update", "item", updates=[{"q": {}, "u": update}])
    assert (reply["nModified"], reply.get("writeErrors", [{}])[0].get("code")) == (0, code)


@pytest.mark.parametrize(
    ("pipeline", "expected"),
    [
        ([{"$group": {"_id": {"a": "$a"}, "n": {"$sum": 1}}}], [{"_id": {"a": None}, "n": 2}]),
        (
            [
                {"$lookup": {"from": "item", "localField": "lines.part", "foreignField": "code", "as": "l"}},
                {"$replaceWith": {"l": "$l._id", "_id": "$_id"}},
            ],
            [{"l": [2], "_id": 1}, {"l": [1], "_id": 2}],
        ),
        (
            [
                {
                    "$graphLookup": {
                        "from": "item",
                        "startWith": None,
                        "connectFromField": "no",
                        "connectToField": "a",
                        "as": "l",
                    }
                },
                {"$project": {"l": "$l._id", "_id": 0}},
            ],
            [{"l": [1]}, {"l": [1]}],
        ),
        (
            [{"$unwind": {"path": "$lines", "includeArrayIndex": "i"}}, {"$project": {"i": 1, "_id": 0}}],
            [{"i": Int64(0)}, {"i": Int64(1)}],
        ),
    ],
)
def test_pipelines_give_mongodbs_results(client: Any, pipeline: list[Any], expected: list[Any]) -> None:
    client.shop.item.insert_many(
        [{"_id": 1, "a": None, "lines": [], "code": 7}, {"_id": 2, "lines": [{"part": 7}, {}]}]
    )
    assert are_same(list(client.shop.item.aggregate(pipeline)), expected)


@pytest.mark.parametrize(
    ("locale", "words"),
    [
        ("de@collation=phonebook", ["Mueller", "Müller", "Müllers", "Mufti", "Muller"]),
        ("zh_Hant", ["一", "人", "中", "安"]),
        ("sr_Latn", ["ca", "cz", "ča", "lk", "lj"]),
    ],
)
def test_locales_sort_as_in_mongodb(client: Any, locale: str, words: list[str]) -> None:
    client.shop.item.insert_many([{"word": word} for word in reversed(words)])
    assert [item["word"] for item in client.shop.item.find(sort={"word": 1}, collation={"locale": locale})] == words
