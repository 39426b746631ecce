"""A filter over a table compares in the types of the columns, as SQL does."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal

import pytest

import phantomdb


@pytest.fixture(scope="module")
def shop() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("""
            CREATE TABLE item (
                code char(4) PRIMARY KEY, id int, n numeric(8, 2) UNIQUE, f float8, ns numeric[], r real);
            INSERT INTO item VALUES ('ab', 1, 19.99, 0.1, '{0.1}', 0.1), ('cd', 2, 20.10, 0.2, '{0.2}', 0)""")
        yield db


@pytest.mark.parametrize(
    ("filter_", "found"),
    [
        ({"n": 19.99}, [1]),
        ({"n": 19.991}, []),
        ({"n": {"$gt": 19.99}}, [2]),
        ({"n": {"$not": {"$in": [19.99]}}}, [2]),
        ({"n": {"$type": 19.0}}, [1, 2]),
        ({"$or": [{"f": Decimal("0.1")}, {"ns": {"$elemMatch": {"$eq": 0.2}}}]}, [1, 2]),
        ({"r": 0.1}, [1]),
        ({"r": {"$gt": Decimal("0.1")}}, []),
        ({"r": {"$lt": 1e-60}}, [2]),
        ({"_id": "ab"}, [1]),
        ({"code": {"$gt": "ab"}}, [2]),
        ({"code": "ab  x"}, []),
    ],
)
def test_a_value_takes_the_type_of_its_column(shop: phantomdb.Database, filter_: dict, found: list[int]) -> None:
    items = shop.collection("item")
    assert [one["id"] for one in items.find(filter_)] == found
    assert sorted(one["_id"] for one in items.aggregate([{"$match": filter_}, {"$group": {"_id": "$id"}}])) == found
    assert items.update_many(filter_, {"$inc": {"id": 0}}).matched_count == len(found)


def test_a_lookup_converts_for_its_last_document_as_for_its_first(shop: phantomdb.Database) -> None:
    shop.collection("bids").insert_many([{"price": 19.99} for _ in range(50)])
    lookup = {"$lookup": {"from": "item", "localField": "price", "foreignField": "n", "as": "items"}}
    assert {len(one["items"]) for one in shop.collection("bids").aggregate([lookup])} == {1}
