"""infinity and -infinity. tests/postgresql/scripts/infinity.sql has what PostgreSQL says of them."""

from __future__ import annotations

import copy
import datetime
from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.errors import DatetimeOutOfRange, NumericTooWide
from phantomdb.query.plans import plan
from phantomdb.query.values import DATE
from phantomdb.query.values.infinite import infinite
from tests.support.sql.database import sql_database

ALL = [infinite(*kind, sign) for kind in ((False, False), (True, False), (True, True)) for sign in (1, -1)]


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(
        "CREATE TABLE price (id integer PRIMARY KEY, until date DEFAULT 'infinity', at timestamptz)"
    ) as session:
        yield session


@pytest.mark.parametrize("value", ALL, ids=lambda value: f"{type(value).__name__} {value}")
def test_infinity_survives_copying_and_encoding(value: datetime.date) -> None:
    assert copy.deepcopy(value) is value
    assert unpacked(packed([value])) == [value] and value + datetime.timedelta(3) is value
    literal = plan.Literal(DATE, value)
    assert decode(encode(literal), plan.Literal) == literal
    with pytest.raises(DatetimeOutOfRange):
        value - value


def test_infinities_sort_around_all_other_values() -> None:
    days = [ALL[1], datetime.date.min, datetime.date.max, ALL[0]]
    assert sorted([days[3], days[0], days[2], days[1]]) == days
    assert days[2] != days[3] and days[2] < days[3] and not days[3] < days[2]


def test_infinities_are_stored_and_read_back(sql: SqlSession) -> None:
    sql.execute("INSERT INTO price (id, at) VALUES (1, '-infinity'), (2, now())")
    (_, until, at), _ = sql.execute("SELECT * FROM price ORDER BY id").fetchall()
    assert (until, at, str(until), until.year) == (ALL[0], ALL[5], "infinity", 9999)
    for number in range(3, 6):  # as programs write back what they have read
        sql.execute("INSERT INTO price VALUES (?, ?, ?)", [number, until, at])
    assert sql.execute("SELECT count(*) FROM price WHERE until = ? AND at = ?", [until, at]).scalar() == 4
    sums = sql.execute("SELECT until, sum(price.id) FROM price, generate_series(1, 9000) GROUP BY until").fetchall()
    assert sums == [(until, 135000)]


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 30_000])
@pytest.mark.parametrize(
    "value", ["t::date", "('-' || t)::timestamp", "ARRAY[t::timestamptz]", "ARRAY[ARRAY[t::date, NULL]]"]
)
def test_arrow_refuses_an_infinity_and_pandas_keeps_it(sql: SqlSession, tmp_path, value: str, count: int) -> None:
    sql.execute("CREATE TABLE word AS SELECT 'infinity' AS t FROM generate_series(1, ?)", [count])
    query = f"SELECT {value} AS until FROM word"
    for convert in (sql.execute(query).arrow, sql.execute(query).polars):
        with pytest.raises(NumericTooWide, match='column "until" has an infinite'):
            convert()
    for kind in ("parquet", "arrow"):
        with pytest.raises(NumericTooWide, match='column "until" has an infinite'):
            sql.execute(f"COPY ({query}) TO '{tmp_path}/out.{kind}' (FORMAT {kind})")
    for native in (False, True):
        found = sql.execute(query).pandas(native=native)["until"][0]
        while hasattr(found, "shape"):
            found = found[0]
        assert str(found).lstrip("-") == "infinity"


def test_subclasses_of_datetime_are_taken_as_finite(sql: SqlSession) -> None:
    class Frozen(datetime.datetime):
        """As libraries for tests have them."""

    moment = Frozen(2024, 1, 2, tzinfo=datetime.UTC)
    assert sql.execute("SELECT ?::text, isfinite(?), ?::date", [moment] * 3).fetchall() == [
        ("2024-01-02 00:00:00+00", True, datetime.date(2024, 1, 2))
    ]


@pytest.mark.parametrize("type_", ["date", "timestamp", "timestamptz", "float8", "numeric"])
def test_a_value_next_to_an_infinite_one_is_estimated(sql: SqlSession, type_: str) -> None:
    value = "({} * 10)" if type_ in ("float8", "numeric") else "(date '2020-01-01' + {} * 10)"
    sql.execute(f"CREATE TABLE t (id integer PRIMARY KEY, v {type_}, kind integer DEFAULT 1); CREATE INDEX ON t (kind)")
    sql.execute(f"INSERT INTO t SELECT n, {value.format('n')} FROM generate_series(1, 30) n")
    sql.execute("INSERT INTO t VALUES (0, '-infinity'), (31, 'infinity')")
    for sign, number in (("<", 0), (">", 31)):
        constant = sql.execute(f"SELECT {value.format(number)}::{type_}::text").fetchall()[0][0]
        assert sql.execute(f"SELECT id FROM t WHERE kind = 1 AND v {sign} '{constant}'").fetchall() == [(number,)]
