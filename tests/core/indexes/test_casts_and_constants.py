"""An index serves a condition only if its casts keep the values, and its constants are the same."""

from __future__ import annotations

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
