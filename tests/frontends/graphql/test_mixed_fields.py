"""A string of JSON is compared with a time or UUID of a document in that value's type."""

from __future__ import annotations

import json
from datetime import datetime
from decimal import Decimal
from uuid import UUID

import pytest

import phantomdb

VALUES = [datetime(2024, 1, 5), datetime(2024, 1, 15), "2024-01-15T00:00:00Z", 5, UUID(int=1)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("where", "operand", "found"),
    [
        ("v: {eq: $x}", "2024-01-15T00:00:00Z", "12"),
        ("v: {ne: $x}", "2024-01-15T02:00:00+02:00", "0234"),
        ("v: {eq: $x}", str(UUID(int=1)), "4"),
        ("v: {eq: $x}", "5", ""),
        ("v: {at: [{path: [], in: [$x, 5]}]}", "2024-01-05", "03"),
        ("v: {at: [{path: [], gte: $x}]}", "2024-01-15", "12"),
        ("not: {v: {at: [{path: [], gte: $x}]}}", "2024-01-15", "0"),
    ],
)
def test_a_string_finds_the_values_that_it_spells(where: str, operand: str, found: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.collection("e").insert_many([{"_id": key, "v": value} for key, value in enumerate(VALUES)])
        query = f"{{e(where: {{{where}}}) {{_id}}}}"
        for _ in range(2):
            for answer in (
                db.graphql(query.replace("$x", json.dumps(operand))),
                db.graphql(f"query($x: JSON!) {query}", {"x": operand}),
            ):
                assert sorted(one["_id"] for one in answer.data["e"]) == list(found)
            db.collection("e").create_index("v")


def test_an_integer_that_a_float_would_round_is_an_error_of_its_field() -> None:
    with phantomdb.open(":memory:") as db:
        db.collection("item").insert_many([{"_id": 1, "x": 1.5}, {"_id": 2, "x": 2**53 + 1}, {"_id": 3, "x": 2}])
        result = db.graphql("{ item { x } }")
    assert result.data == {"item": [{"x": 1.5}, {"x": None}, {"x": 2.0}]}
    assert [error["path"] for error in result.errors] == [["item", 1, "x"]]


def test_numbers_that_are_not_finite_are_strings_in_json() -> None:
    odd = {"nan": float("nan"), "more": [float("inf"), None, {"least": float("-inf")}], "half": 0.5}
    with phantomdb.open(":memory:") as db:
        db.collection("c").insert_many([{"_id": 1, "v": odd}, {"_id": 2, "v": [Decimal("NaN")]}])
        response = db.graphql("{ c { v } }")
    spelled = {"nan": "NaN", "more": ["Infinity", None, {"least": "-Infinity"}], "half": 0.5}
    assert not response.errors and response.data == {"c": [{"v": spelled}, {"v": ["NaN"]}]}


def test_floats_that_are_not_finite_are_strings_in_changes() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id integer PRIMARY KEY, a float8, b real, c real[])")
        with db.subscribe("subscription { _changes(begin: true) { changes { new } } }") as results:
            next(results)
            db.sql("INSERT INTO t VALUES (1, 'Infinity', 'NaN', '{4.7,-Infinity,NULL}'), (2, NULL, 4.7, NULL)")
            rows = [change["new"] for change in next(results).data["_changes"]["changes"]]
    assert rows == [
        {"id": 1, "a": "Infinity", "b": "NaN", "c": [4.7, "-Infinity", None]},
        {"id": 2, "a": None, "b": 4.7, "c": None},
    ]
