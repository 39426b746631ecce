"""IN, ANY and ALL with a subquery give what a comparison with each of its rows gives, and compute each key once."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from operator import itemgetter
from typing import Any

import pytest

import phantomdb
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.basic_types.json import Json
from phantomdb.query.plans import subquery_values
from phantomdb.query.plans.hashed_rows import membership
from phantomdb.query.values import INT
from tests.support.query.edges import DEFINITIONS, EDGES

pytestmark = pytest.mark.slow

TYPES = ("integer", "double precision", "numeric", "character(4)", "citext", "interval", "json", "jsonb", "text[]")


@pytest.fixture(params=["row", "vector"])
def db(request: pytest.FixtureRequest) -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql(f"{DEFINITIONS}; SET phantomdb.executor = {request.param}")
        yield db


def assert_as_row_by_row(db: phantomdb.Database, columns: str, chosen: str) -> None:
    outer = ", ".join(f"o.{name}" for name in columns.split(", "))
    rows, pair = f"SELECT {columns} FROM t WHERE {chosen}", f"({outer}) = ({columns})"
    is_found, is_unknown = f"EXISTS ({rows} AND {pair})", f"EXISTS ({rows} AND ({pair}) IS NULL)"
    expected = f"CASE WHEN {is_found} THEN true WHEN NOT {is_unknown} THEN false END"
    for answers in db.sql(f"SELECT {expected}, ({outer}) IN ({rows}), NOT ({outer}) <> ALL ({rows}) FROM t o"):
        assert len(set(answers)) == 1


@pytest.mark.parametrize("name", TYPES)
def test_one_value(db: phantomdb.Database, name: str) -> None:
    db.sql(f"CREATE TABLE t (n integer, a {name})")
    values = EDGES[name][:6] if name in ("numeric", "interval") else EDGES[name]  # the others are beyond DuckDB's
    for row in enumerate([None, *values]):
        db.sql(f"INSERT INTO t VALUES (?, CAST(?::text AS {name}))", row)
    for chosen in ("n < 0", "n % 2 = 0", "n % 2 = 1"):
        assert_as_row_by_row(db, "a", chosen)


def test_rows_with_nulls(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (n integer, a integer, b integer)")
    for n, pair in enumerate(itertools.product([None, 1, 2], repeat=2)):
        db.sql("INSERT INTO t VALUES (?, ?, ?)", [n, *pair])
    for one, other in itertools.combinations(range(10), 2):
        assert_as_row_by_row(db, "a, b", f"n IN ({one}, {other})")


def test_each_run_has_its_own_rows(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t AS SELECT generate_series(1, 3) n")
    query = "SELECT n FROM t WHERE n NOT IN (SELECT n FROM t WHERE n < ?) ORDER BY n"
    assert [db.sql(query, [limit]).scalar() for limit in (1, 2, 3, 2)] == [1, 2, 3, 2]


@pytest.mark.parametrize("test", ["NOT IN", "> ALL"])
def test_keys_grow_with_the_rows(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, test: str) -> None:
    db.sql("CREATE TABLE t AS SELECT to_json(n) a FROM generate_series(1, 300) n")
    calls, key = itertools.count(), Json.key

    def counted(self: Json, value: str) -> Any:
        next(calls)
        return key(self, value)

    monkeypatch.setattr(Json, "key", counted)
    assert db.sql(f"SELECT count(*) FROM t WHERE a {test} (SELECT a FROM t)").scalar() == 0
    assert 600 <= next(calls) < 3000


def test_wide_rows_with_any_pattern_of_nulls(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (n serial, a int, b int, c int, d int, e int)")
    for row in itertools.product([1, 2, None], repeat=5):
        db.sql("INSERT INTO t (a, b, c, d, e) VALUES (?, ?, ?, ?, ?)", row)
    for chosen in ("n < 3", "n % 70 = 1"):
        assert_as_row_by_row(db, "a, b, c, d, e", chosen)


@pytest.mark.parametrize("condition", ["{} OR n < 0", "NOT ({})", "({}) IS NULL", "NOT ({} AND n > 0) OR n < 0"])
def test_only_a_plain_condition_takes_unknown_for_false(db: phantomdb.Database, condition: str) -> None:
    db.sql("CREATE TABLE t AS SELECT generate_series(1, 3) n")
    among = "(n, n) IN (SELECT n, nullif(n, 2) FROM t WHERE n < 3)"
    assert db.sql(f"SELECT count(*) FROM t WHERE {condition.format(among)}").scalar() == 1


def test_nulls_do_not_compare_all_pairs() -> None:
    comparisons = itertools.count()

    class Counted(int):
        __hash__ = int.__hash__

        def __eq__(self, other: object) -> bool:
            next(comparisons)
            return super().__eq__(other)

    rows = [(Counted(n), n if n % 2 else None) for n in range(300)]
    is_among = membership([INT, INT], [itemgetter(0), itemgetter(1)], lambda _: rows, EvaluationContext(()))
    assert [is_among((n, None)) for n in range(600)] == [None] * 300 + [False] * 300
    assert next(comparisons) < 3000


@pytest.mark.parametrize("operator", ["<", "<=", ">", ">="])
@pytest.mark.parametrize("quantifier", ["ANY", "ALL"])
def test_a_comparison_by_order(db: phantomdb.Database, operator: str, quantifier: str) -> None:
    db.sql("CREATE TABLE t AS SELECT * FROM unnest('{b, C, a, D, NULL}'::citext[]) WITH ORDINALITY u (a, n)")
    for chosen in ("n < 0", "n < 3", "n IN (1, 2, 5)", "n = 5", "n < o.n"):
        test, rows = f"a {operator} {quantifier}", f"SELECT a FROM t WHERE {chosen}"
        items = f"coalesce((SELECT array_agg(a) FROM t WHERE {chosen}), '{{}}')"
        for answer, expected in db.sql(f"SELECT {test} ({rows}), {test} ({items}) FROM t o"):
            assert answer is expected


def test_an_array_is_made_once_for_the_same_rows(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    made, make = [], subquery_values.first_column
    monkeypatch.setattr(subquery_values, "first_column", lambda rows: made.append(rows) or make(rows))
    db.sql("CREATE TABLE t AS SELECT generate_series(1, 3) n; SET phantomdb.executor = row")
    query = "SELECT ARRAY(SELECT n FROM t WHERE n <= ?) || n FROM t"
    assert db.sql(query, [1]).fetchall() == [([1, 1],), ([1, 2],), ([1, 3],)]
    assert db.sql(query, [0]).fetchall() == [([1],), ([2],), ([3],)]
    assert len(made) == 2
