"""A string of JSON is compared with a time or UUID of a document in that value's type."""

from __future__ import annotations

import json
from datetime import datetime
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
