"""Intervals in keys: 24 hours, 1 day and 1440 minutes are equal, also where an index or a unique key has them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import phantomdb
from phantomdb.core._ext.codec import KeyCodec
from phantomdb.query._ext.values import interval_key
from phantomdb.query.errors import UniqueViolation
from phantomdb.query.values import Interval, Kind
from phantomdb.query.values.ordering import MICROSECONDS_PER_DAY, equal_intervals
from tests.support.blocks import outside

CODEC = KeyCodec([(int(Kind.INTERVAL), False, False)])
INT32 = st.one_of(st.integers(-3, 3), st.integers(-1 << 31, (1 << 31) - 1))
INTERVALS = st.builds(
    Interval,
    INT32,
    INT32,
    st.one_of(st.integers(-3, 3).map(MICROSECONDS_PER_DAY.__mul__), st.integers(1 - (1 << 63), (1 << 63) - 1)),
)


@pytest.mark.slow
@given(INTERVALS, INTERVALS, st.integers(-70, 70), st.integers(-2000, 2000))
def test_equal_intervals_stand_side_by_side(value: Interval, other: Interval, months: int, days: int) -> None:
    first, last = equal_intervals(value)
    assert interval_key(first) == interval_key(last) == interval_key(value)
    low, high = CODEC.encode((first,)), CODEC.encode((last,))
    spelled = Interval(
        value.months + months, value.days + days, value.microseconds - (months * 30 + days) * MICROSECONDS_PER_DAY
    )
    for one in (value, other, spelled, first, last):
        if max(map(abs, one[:2])) < 1 << 31 and abs(one.microseconds) < 1 << 63:
            assert (low <= CODEC.encode((one,)) <= high) == (interval_key(one) == interval_key(value))


SPANS = ["1 day", "24 hours", "1 month", "30 days", "-1 day", "1 hour", "29 days 24 hours", "720:00", "2 days", "00:00"]
CONDITIONS = [
    f"took {operator} '{span}'"
    for operator in ("=", "<", "<=", ">", ">=", "<>")
    for span in ("24:00", "1 mon", "-24:00", "0 days")
]
CONDITIONS += [
    "took IN ('1 day', '720 hours')",
    "took BETWEEN '24:00' AND '30 days'",
    "took > '-1 day' AND took = '24:00'",
    "took = '1 day' AND n = 1",
    "took IS NULL",
    "took = ANY (ARRAY['24:00', '2 days']::interval[])",
]


@pytest.fixture(scope="module")
def database() -> Iterator[phantomdb.Database]:
    """The same rows with keys of all kinds, and without."""
    with phantomdb.open(":memory:") as db:
        for name, key in (("plain", None), ("one", "took"), ("down", "took DESC, n"), ("two", "n, took")):
            db.sql(f"CREATE TABLE {name} (id integer PRIMARY KEY, n integer, took interval)")
            if key is not None:
                db.sql(f"CREATE INDEX ON {name} ({key})")
            for number, span in enumerate([*SPANS, None]):
                db.sql(f"INSERT INTO {name} VALUES (?, ?, ?::interval)", (number, number % 2, span))
        yield db


@pytest.mark.parametrize("condition", CONDITIONS)
def test_an_index_changes_no_answer(database: phantomdb.Database, condition: str) -> None:
    def found(table: str) -> list[Any]:
        return database.sql(f"SELECT id, took::text FROM {table} WHERE {condition} ORDER BY took, id").fetchall()

    right = found("plain")
    assert all(found(table) == right for table in ("one", "down", "two"))


def test_an_index_is_used(database: phantomdb.Database) -> None:
    plan = database.sql("EXPLAIN SELECT id FROM one WHERE took = '24:00'").fetchall()
    assert "one_took_idx" in str(plan)


@pytest.mark.parametrize(
    "table",
    [
        "(took interval PRIMARY KEY, n integer)",
        "(took interval UNIQUE, n integer)",
    ],
)
def test_equal_intervals_violate_a_unique_index(table: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE plan {table}; INSERT INTO plan VALUES ('1 day', 1), ('1 month', 2)")
        for statement in (
            "INSERT INTO plan VALUES ('24 hours', 3)",
            "UPDATE plan SET took = '24:00' WHERE n = 2",
            "INSERT INTO plan VALUES ('2 days', 3), ('48 hours', 4)",
        ):
            with pytest.raises(UniqueViolation):
                db.sql(statement)
        db.sql("INSERT INTO plan VALUES ('30 days', 5) ON CONFLICT DO NOTHING")
        db.sql("INSERT INTO plan VALUES ('30 days', 6) ON CONFLICT (took) DO UPDATE SET n = 7")
        db.sql("UPDATE plan SET took = '24 hours' WHERE took = '1 day'")
        assert db.sql("SELECT n, took::text FROM plan ORDER BY n").fetchall() == [(1, "24:00:00"), (7, "1 mon")]
        db.sql("DELETE FROM plan WHERE took = '1 day'; INSERT INTO plan VALUES ('1440 minutes', 8)")
        assert db.sql("SELECT n FROM plan WHERE took = '1 day'").fetchall() == [(8,)]


def test_a_unique_index_over_equal_intervals_is_refused() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE job (took interval); INSERT INTO job VALUES ('1 day'), ('24 hours')")
        with pytest.raises(UniqueViolation):
            db.sql("CREATE UNIQUE INDEX ON job (took)")
        with db.transaction(isolation="snapshot") as one:
            one.sql("DELETE FROM job")
        db.sql("CREATE UNIQUE INDEX ON job (took)")
        with pytest.raises(phantomdb.PhantomError), db.transaction(isolation="snapshot") as one:
            one.sql("INSERT INTO job VALUES ('1 day')")
            outside(db.sql, "INSERT INTO job VALUES ('24 hours')")
