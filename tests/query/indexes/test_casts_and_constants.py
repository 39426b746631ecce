"""An index serves a condition only if its casts keep the values, and its constants are the same."""

from __future__ import annotations

from decimal import Decimal

import pytest

import phantomdb


@pytest.mark.parametrize(
    ("type_", "values", "index", "condition", "found"),
    [
        ("inet", ("10.0.0.7/24", "10.0.0.8/24"), "(x)", "x::cidr = '10.0.0.0/24'", [1, 2]),
        ("text", ("08:00:2b:01:02:03", "08-00-2B-01-02-03"), "(x)", "x::macaddr = '08002b010203'", [1, 2]),
        ("macaddr", ("08002b010203", "08002b010204"), "(x)", "x::macaddr8 = '08002bfffe010203'", [1]),
        ("jsonb", ("[true]", "[1]"), "(id) WHERE x @> '[true]'", "x @> '[1]'", [2]),
        ("jsonb", ("false", "0"), "(id) WHERE x = '0'", "x = 'false'", [1]),
        ("numeric", ("1", "1.0"), "((scale(x * '1.0')))", "scale(x * '1.00') = 2", [1]),
    ],
)
def test_an_index_changes_no_answer(
    type_: str, values: tuple[str, str], index: str, condition: str, found: list[int]
) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t (id int, x {type_}); CREATE INDEX ON t {index}")
        db.sql("INSERT INTO t SELECT generate_series(3, 900)")
        db.sql("INSERT INTO t VALUES (1, ?), (2, ?)", values)
        assert sorted(row[0] for row in db.sql(f"SELECT id FROM t WHERE {condition}")) == found


@pytest.mark.parametrize(
    ("values", "condition", "uses_index"),
    [
        ((19.6, 20.4), "x::int = 20", False),
        ((19.6, 19.6000001), "x::real = '19.6'::real", False),
        ((0.3, 0.1 + 0.2), "x::numeric = 0.3", False),
        ((Decimal("20.04"), Decimal("19.96")), "x::numeric(5, 1) IN (20, 21)", False),
        ((Decimal("0.1"), Decimal("0.10000000000000000001")), "x = 0.1::float8", True),
        ((2**53, 2**53 + 1), "x = 2 ^ 53", True),
        ((2**54 - 1, 2**54), "x >= 2 ^ 54", True),
        ((20, 20), "x = 20.0", True),
    ],
)
def test_an_index_of_a_field_finds_the_numbers_that_a_cast_rounds(values, condition, uses_index):
    with phantomdb.open(":memory:") as db:
        others = [type(values[0])(number) for number in range(100, 400)]
        db.collection("t").insert_many([{"_id": key, "x": x} for key, x in enumerate([*values, *others], 1)])
        db.sql("CREATE INDEX t_x ON t (x)")
        query = f"SELECT _id FROM t WHERE {condition}"
        assert sorted(db.sql(query).fetchall()) == [(1,), (2,)]
        assert ("t_x" in str(db.sql(f"EXPLAIN {query}").fetchall())) is uses_index
