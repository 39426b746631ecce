"""Data frames have the values of the rows, from both executors and by every way in."""

from __future__ import annotations

import asyncio
import datetime
from collections.abc import Iterator
from contextlib import closing
from decimal import Decimal
from typing import Any

import pandas as pd
import pytest

import phantomdb
from phantomdb import aio, dbapi
from phantomdb.query.errors import DatatypeMismatch, NumericTooWide
from tests.support.server.relays import Served

ID = 1541815603606036481


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        yield db


def beside_null(value: str, rows: int = 2) -> str:
    return f"SELECT CASE WHEN i = 1 THEN {value} END AS x FROM generate_series(1, {rows}) i ORDER BY i"


@pytest.mark.parametrize("native", [False, True])
@pytest.mark.parametrize("number", [ID, -ID, 2**53 + 1, 2**63 - 1])
def test_large_integers_beside_null_keep_their_digits(db: Any, number: int, native: bool) -> None:
    column = db.sql(beside_null(f"{number}::bigint")).pandas(native=native).x
    assert column.dtype == "Int64" and column.tolist() == [number, pd.NA]
    nested = db.sql(beside_null(f"ARRAY[ARRAY[{number}::bigint, NULL]]")).pandas(native=native).x
    assert nested[0][0].tolist() == [number, None] and nested[1] is None


def test_what_was_exact_keeps_the_types_that_programs_know(db: Any) -> None:
    result = db.sql(
        "SELECT i, nullif(i, 1)::bigint a, nullif(i = 1, true) b, 0.1 * i c, current_date, now(), 'a' d, "
        "ARRAY[i, NULL], interval '1 mon' FROM generate_series(1, 3) i"
    )
    frame = result.pandas()
    pd.testing.assert_frame_equal(frame, result.arrow().to_pandas())
    frame.iloc[0, 0] = 7
    assert result.pandas().iloc[0, 0] == 1


@pytest.mark.parametrize(
    ("value", "dtype", "expected"),
    [
        ("1::smallint", "Int16", 1),
        ("1", "Int32", 1),
        ("true", "boolean", True),
        ("1234567.89", "float64", 1234567.89),
        ("1e40::numeric", "float64", 1e40),
        ("date '0001-01-01'", "datetime64[us]", datetime.datetime(1, 1, 1)),
        ("interval '1 mon -2 days 0.000003 s'", "timedelta64[us]", datetime.timedelta(28, 0, 3)),
        ("interval '1000 years'", "timedelta64[us]", datetime.timedelta(360_000)),
    ],
)
def test_native_columns_have_types_of_numpy(db: Any, value: str, dtype: str, expected: Any) -> None:
    column = db.sql(beside_null(value)).pandas(native=True).x
    assert column.dtype == dtype and column[0] == expected and column.isna().tolist() == [False, True]
    assert db.sql(f"SELECT {value} AS x WHERE false").pandas(native=True).shape == (0, 1)


def test_elements_of_arrays_are_native_too_and_keep_their_zone(db: Any) -> None:
    assert db.sql(beside_null("ARRAY[0.5, 2]")).pandas(native=True).x[0].dtype == "float64"
    [moment] = db.sql(beside_null("ARRAY[timestamptz '2024-01-01 10:00+02']")).pandas().x[0]
    assert moment == datetime.datetime(2024, 1, 1, 8, tzinfo=datetime.UTC)


def test_numerics_that_arrow_cannot_hold_reach_pandas(db: Any) -> None:
    result = db.sql(f"SELECT 1e45::numeric(50, 2) AS wide, 'NaN'::numeric AS nan, {ID} AS id")
    wide, nan, number = result.pandas().iloc[0]
    assert (wide, nan.is_nan(), number) == (Decimal("1e45"), True, ID)
    with pytest.raises(NumericTooWide, match="wide"):
        result.arrow()


@pytest.mark.slow
def test_polars_gets_intervals_as_durations_unless_they_have_months(db: Any) -> None:
    hours = datetime.timedelta(hours=26)
    assert db.sql(beside_null("interval '1 day 2 hours'")).polars()["x"].to_list() == [hours, None]
    assert db.sql(beside_null("ARRAY[interval '26 h', NULL]")).polars()["x"].to_list() == [[hours, None], None]
    with pytest.raises(DatatypeMismatch, match="months"):
        db.sql(beside_null("interval '1 mon'")).polars()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("rows", [2, 30_000])
def test_every_way_in_gives_the_same_frames(rows: int) -> None:
    text = "SELECT big, ARRAY[big] AS list, n / 2.0 AS half, n * interval '1 h' AS took FROM t ORDER BY n"

    async def awaited(url: str) -> Any:
        async with aio.connect(url) as db:
            return await db.sql(text)

    with closing(Served()) as served, phantomdb.connect(served.url) as db, closing(dbapi.connect(served.url)) as plain:
        db.sql(f"CREATE TABLE t AS SELECT n, {ID} + nullif(n, 2) AS big FROM generate_series(1, {rows}) n")
        cursor = plain.cursor()
        cursor.execute(text)
        for result in (served.database.sql(text), db.sql(text), asyncio.run(awaited(served.url)), cursor):
            for frame in (result.pandas(), result.pandas(native=True)):
                assert frame.big[:2].tolist() == [ID + 1, pd.NA] and frame.list[0].tolist() == [ID + 1]
            assert (frame.half.sum(), frame.took.max()) == (rows * (rows + 1) / 4, pd.Timedelta(hours=rows))
            assert result.polars()["big"][:2].to_list() == [ID + 1, None]
