"""Statements that PostgreSQL refuses for money answer as they do for a numeric, and programs get a Decimal."""

from __future__ import annotations

from decimal import Decimal

import pytest

import phantomdb
from phantomdb.query.errors import NumericValueOutOfRange


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(
    "expression", ["v", "-v", "v + 1", "v * 2", "round(v, 1)", "coalesce(v, 0)", "v > 1.5::float8"]
)
def test_money_computes_like_a_numeric(expression: str, executor: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"SET phantomdb.executor = {executor}")
        answers = []
        for table, type_ in (("amount", "money"), ("number", "numeric(19, 2)")):
            db.sql(f"CREATE TABLE {table} (v {type_})")
            db.executemany(f"INSERT INTO {table} VALUES (?)", [[Decimal("3.305")], [2]])
            row = db.sql(f"SELECT max({expression}), sum(v), avg(v), min(v) FROM {table}").fetchall()[0]
            answers.append([(type(value), value) for value in row])
        assert answers[0] == answers[1]


@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("end", ["-92233720368547758.08", "92233720368547758.07"])
def test_a_sum_stays_within_the_range_of_money(end: str, executor: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t (v money); INSERT INTO t VALUES ('{end}'), ('0'); SET phantomdb.executor = {executor}")
        assert db.sql("SELECT sum(v) FROM t").scalar() == Decimal(end)
        db.sql("INSERT INTO t VALUES (?)", [Decimal("0.01").copy_sign(Decimal(end))])
        with pytest.raises(NumericValueOutOfRange, match="money out of range"):
            db.sql("SELECT sum(v) FROM t").scalar()
