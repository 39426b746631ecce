"""Ranges as programs and drivers get them. tests/postgresql/scripts/ranges.sql compares the SQL with PostgreSQL."""

from __future__ import annotations

import asyncio
import datetime
import itertools
import random
from decimal import Decimal
from pathlib import Path

import asyncpg
import psycopg
import pytest
import sqlalchemy as sa
from psycopg.types import multirange as psycopg_multirange
from psycopg.types import range as psycopg_range
from sqlalchemy.dialects import postgresql as pg

import phantomdb
from phantomdb import Multirange, Range
from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.types import type_of_wire, type_to_wire
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.library.types.ranges import algebra
from phantomdb.query.library.types.ranges.data_types import span_type
from phantomdb.query.types import Kind, Type

NOON = datetime.datetime(2030, 3, 31, 12, 0, 0, 500, datetime.UTC)
DAY = datetime.date(2030, 1, 1)
TABLE = """CREATE TYPE hours AS RANGE (subtype = time);
    CREATE TABLE t (during tstzrange, prices nummultirange, days daterange[], open hours)"""
ROW = (
    Range(NOON, None),
    Multirange([Range(None, Decimal("1.50"), "(]"), Range(Decimal(2), Decimal(3))]),
    [Range(DAY, DAY + datetime.timedelta(1)), None, Range(isempty=True)],
    Range(datetime.time(9), datetime.time(17), "[]"),
)


@pytest.fixture
def db(db: phantomdb.Database) -> phantomdb.Database:
    db.sql(TABLE)
    db.sql("INSERT INTO t VALUES (?, ?, ?, ?)", ROW)
    return db


def test_a_program_gets_the_ranges_that_it_has_passed(db: phantomdb.Database) -> None:
    result = db.sql("TABLE t")
    assert result.fetchall() == [ROW]
    assert db.sql(
        "SELECT count(*) FROM t WHERE during @> ? AND prices = ?::nummultirange", [NOON, list(ROW[1])]
    ).fetchall() == [(1,)]
    assert db.sql("SELECT ?::int4range", [psycopg_range.Range(1, 2, "[]")]).fetchall() == [(Range(1, 3),)]
    at_client = type_of_wire(type_to_wire(result.types[3]))
    assert at_client.data_type.to_python("[09:00:00,17:00:00]") == ROW[3]


def test_a_repeated_statement_reads_its_literal_anew(db: phantomdb.Database) -> None:
    session, bound = db.session(), "SELECT lower('[{},)'::tstzrange)"
    assert len({session.sql(bound.format("now")).fetchone() for _ in range(4)}) == 4
    for zone, hour in [("UTC", 12), ("Asia/Tokyo", 3)] * 2:
        session.sql(f"SET TIME ZONE '{zone}'")
        assert session.sql(bound.format("2030-01-01 12:00:00")).fetchall()[0][0].hour == hour
        assert session.sql("SELECT lower(?::tstzrange)", ["[2030-01-01 12:00:00,)"]).fetchall()[0][0].hour == hour


@pytest.mark.parametrize("value", ["during", "lower(during)"])
@pytest.mark.parametrize("call", ["concat({})", "'' || {}", "quote_literal({})", "jsonb_agg({})"])
def test_a_function_writes_a_moment_in_the_sessions_zone(db: phantomdb.Database, call: str, value: str) -> None:
    session = db.session()
    session.sql("SET TIME ZONE 'Asia/Tokyo'")
    for _ in range(2):  # the second time it is a fast statement
        assert "21:00:00.0005+09" in str(session.sql(f"SELECT {call.format(value)} FROM t").fetchall())


def test_the_python_class_tells_its_bounds_and_values() -> None:
    assert [value in Range(1, 3, "(]") for value in range(5)] == [False, False, True, True, False]
    assert Range(None, 1, "[]") == Range(None, 1, "(]") and Range(None, 1).lower_inf and 1 not in Range(isempty=True)
    assert (str(Range("a b", None)), str(Multirange([Range(1, 2), Range(isempty=True)]))) == (
        '["a b",)',
        "{[1,2),empty}",
    )
    with pytest.raises(InvalidArgument):
        Range(1, 2, "[[")  # type: ignore[arg-type]


@pytest.mark.parametrize("is_binary", [False, True])
def test_psycopg_passes_and_gets_its_own_classes(db: phantomdb.Database, is_binary: bool) -> None:
    during, prices = psycopg_range.Range(NOON, None), psycopg_multirange.Multirange([psycopg_range.Range(Decimal(2))])
    with psycopg.connect(phantomdb.url(db), options="-c TimeZone=Asia/Tokyo") as connection:
        query = (
            "SELECT during, prices * %b, days[3] FROM t WHERE during = %b"
            if is_binary
            else ("SELECT during, prices * %t, days[3] FROM t WHERE during = %t")
        )
        [row] = connection.execute(query, [prices, during], binary=is_binary).fetchall()
        assert row[0] == during and list(row[1]) == [psycopg_range.Range(2, 3)] and row[2].isempty
        assert (
            connection.execute("SELECT during FROM t").pgresult.get_value(0, 0) == b'["2030-03-31 21:00:00.0005+09",)'
        )


def test_asyncpg_finds_the_subtype_of_a_users_range(db: phantomdb.Database) -> None:
    async def ask() -> asyncpg.Record:
        connection = await asyncpg.connect(phantomdb.url(db))
        try:
            return await connection.fetchrow("SELECT open FROM t WHERE open && $1", asyncpg.Range(datetime.time(17)))
        finally:
            await connection.close()

    assert tuple(asyncio.run(ask())) == (asyncpg.Range(datetime.time(9), datetime.time(17), upper_inc=True),)


def test_our_dialect_of_sqlalchemy_has_its_range_types(tmp_path: Path) -> None:
    engine, columns = sa.create_engine(f"phantomdb:///{tmp_path}"), {"one": pg.INT4RANGE, "many": pg.INT8MULTIRANGE}
    table = sa.Table(
        "t", sa.MetaData(), *itertools.starmap(sa.Column, columns.items()), pg.ExcludeConstraint(("one", "&&"))
    )
    with engine.begin() as connection:
        table.create(connection)
        connection.execute(
            table.insert().values(one=pg.Range(1, 4, bounds="[]"), many=[pg.Range(1, 2), pg.Range(2, 9)])
        )
        found = connection.execute(table.select().where(table.c.one.contains(4))).all()
        assert found == [(pg.Range(1, 5), [pg.Range(1, 9)])]
        assert {column["name"]: type(column["type"]) for column in sa.inspect(connection).get_columns("t")} == columns
    engine.dispose()


@pytest.mark.parametrize("data", [b"", b"\x02", b"\x02\0\0\0\x04\0\0", b"\x18\0", b"\x01\0\0\0\0"])
def test_a_malformed_binary_range_is_refused(db: phantomdb.Database, data: bytes) -> None:
    with psycopg.connect(phantomdb.url(db)) as connection:
        result = connection.pgconn.exec_params(b"SELECT $1::int4range", [data], [3904], [1])
    assert result.error_field(ord("C")) == b"22P03"


@pytest.mark.parametrize("options", ["subtype = int, canonical = f", "subtype = t", "subtype = jsonb"])
def test_a_range_type_that_could_not_be_kept_is_refused(db: phantomdb.Database, options: str) -> None:
    with pytest.raises(FeatureNotSupported):
        db.sql(f"CREATE TYPE other AS RANGE ({options})")


def test_a_copy_of_a_database_has_its_own_range_types(db: phantomdb.Database) -> None:
    db.sql("CREATE DATABASE copy TEMPLATE main")
    db.sql("DROP TYPE hours CASCADE")
    with psycopg.connect(phantomdb.url(db, name="copy")) as connection:
        assert connection.execute("SELECT range_agg(open)::text FROM t").fetchall() == [("{[09:00:00,17:00:00]}",)]


def test_the_algebra_agrees_with_sets_of_values() -> None:
    """Bounds are whole numbers, so the values at them and halfway between them tell all sets apart."""
    data_type, chooser = span_type(Type(Kind.TEXT, name="nummultirange")), random.Random(1)
    values = [Decimal(half) / 2 for half in range(-1, 14)]

    def random_spans() -> algebra.Spans:
        ranges = []
        for _ in range(chooser.randrange(4)):
            lower, upper = (
                bound if chooser.random() < 0.9 else None for bound in sorted(chooser.choices(range(7), k=2))
            )
            ranges.append(Range(lower, upper, chooser.choice(["[)", "[]", "(]", "()"])))
        return data_type.spans(data_type.parse(str(Multirange(ranges))))

    def members(spans: algebra.Spans) -> set[Decimal]:
        ranges = data_type.to_python(data_type.stored(spans))
        return {value for value in values if any(value in one for one in ranges)}

    for _ in range(200):
        one, other = random_spans(), random_spans()
        first, second = members(one), members(other)
        for compute, expected in (
            (algebra.union, first | second),
            (algebra.intersection, first & second),
            (algebra.difference, first - second),
        ):
            spans = compute(one, other)
            assert members(spans) == expected and spans == algebra.merged(spans)
        assert (algebra.overlaps(one, other), algebra.contains(one, other)) == (bool(first & second), first >= second)
