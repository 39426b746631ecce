"""Nesting an operator that repeats its operand cannot make a short statement take exponential time."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.query.errors import StatementTooComplex


def nested(form: str, depth: int) -> str:
    return form.replace("@", nested(form, depth - 1)) if depth else "(g > 0)"


@pytest.mark.parametrize(
    "form",
    [
        "(@ BETWEEN false AND true)",
        "(@ BETWEEN SYMMETRIC true AND false)",
        "(true BETWEEN SYMMETRIC @ AND true)",
        "((SELECT @) BETWEEN false AND true)",
        "CASE @ WHEN false THEN false WHEN true THEN true END",
        "((@, 1) BETWEEN (false, 1) AND (true, 2))",
        "((@, 1) < (true, 2))",
        "((@, 1) IN ((true, 1), (false, g)))",
        "((true, 1) = (SELECT @, 1))",
    ],
)
def test_deep_nesting_is_refused(db: phantomdb.Database, form: str) -> None:
    assert list(db.sql(f"SELECT {nested(form, 3)} FROM (VALUES (1)) v(g)")) == [(True,)]
    with pytest.raises(StatementTooComplex, match="each other's operands"):
        db.sql(f"SELECT {nested(form, 30)} FROM (VALUES (1)) v(g)")


def test_one_list_may_be_long(db: phantomdb.Database) -> None:
    branches = " ".join(f"WHEN {number} THEN {number}" for number in range(1500))
    assert list(db.sql(f"SELECT CASE g {branches} END BETWEEN 1 AND 2 FROM (VALUES (1)) v(g)")) == [(True,)]


@pytest.mark.slow
def test_nullif_nests_deeply_over_many_rows(db: phantomdb.Database) -> None:
    value = "nullif(" * 40 + "g" + "".join(f", {number})" for number in range(1, 41))
    assert list(db.sql(f"SELECT count({value}) FROM generate_series(1, 100000) g")) == [(99_960,)]
