"""Numerics of different scales keep their digits where they meet, although DuckDB's common type has only 38."""

import itertools

import pytest

import phantomdb

TABLE = """CREATE TABLE t AS SELECT id, v::int AS whole, v AS free, v::numeric(8, 2) AS cents,
    v::numeric(38, 0) AS wide, v::numeric(38, 18) AS fine
    FROM unnest('{3.125, 0.4, 7.75, 1, NULL}'::numeric[]) WITH ORDINALITY u (v, id)"""
PAIRS = [("whole", "free"), ("whole::numeric", "cents"), ("wide", "cents"), ("wide", "free"), ("cents", "fine")]


@pytest.fixture(scope="module")
def db():
    with phantomdb.open(":memory:") as database:
        database.sql(TABLE)
        yield database


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "{a} IN (SELECT {b} FROM t b) FROM t a",
        "{a} >= ALL (SELECT {b} FROM t b WHERE id < 3) FROM t a",
        "({a}, id) NOT IN (SELECT {b}, id FROM t b) FROM t a",
        "{a} = ANY (ARRAY(SELECT {b} FROM t b)) FROM t a",
        "{a} IN ({b}, {b} + 100), {a} = ANY (ARRAY[{b}]) FROM t a, t b",
        "ARRAY[{a}::numeric] && ARRAY[{b}::numeric], ({a}::numeric || ARRAY[{b}])::numeric(20, 9)[] FROM t a, t b",
        "greatest({a}, {b}) FROM t a, t b",
        "lag({a}, 99, {b}) OVER () FROM t a, t b",
        "round(v, 9) FROM (SELECT {a} FROM t a INTERSECT SELECT {b} FROM t b) s (v)",
    ],
)
def test_both_executors_agree(db, query):
    for one, other in itertools.chain.from_iterable(map(itertools.permutations, PAIRS)):
        text = f"SELECT * FROM (SELECT {query.format(a=f'a.{one}', b=f'b.{other}')}) q ORDER BY q"
        by_rows = db.sql(f"SET phantomdb.executor = row; {text}").fetchall()
        assert db.sql(f"SET phantomdb.executor = vector; {text}").fetchall() == by_rows, text
