"""IN and NOT IN with a subquery give what a comparison with each of its rows gives, and compute each key once."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.core.types.json import Json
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


def test_keys_grow_with_the_rows(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    db.sql("CREATE TABLE t AS SELECT to_json(n) a FROM generate_series(1, 300) n")
    calls, key = itertools.count(), Json.key

    def counted(self: Json, value: str) -> Any:
        next(calls)
        return key(self, value)

    monkeypatch.setattr(Json, "key", counted)
    assert db.sql("SELECT count(*) FROM t WHERE a NOT IN (SELECT a FROM t)").scalar() == 0
    assert 600 <= next(calls) < 3000
