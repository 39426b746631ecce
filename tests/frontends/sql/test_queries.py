"""Queries of SQL: each clause once, with the answer PostgreSQL gives, and each error with its SQLSTATE and position."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import QueryError
from phantomdb.query.executors.rows import executor
from phantomdb.query.planning.optimizer import pruning, pushdown
from tests.support.sql.database import sql_database
from tests.support.sql.queries import QUERIES

pytestmark = pytest.mark.variants("sharded", "lowest", "newest")


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        yield session


@pytest.mark.slow
@pytest.mark.parametrize("query, expected", QUERIES, ids=[query for query, _ in QUERIES])
def test_each_clause_gives_postgresqls_rows(sql: SqlSession, query: str, expected: list[tuple[Any, ...]]) -> None:
    rows = sql.execute(query).fetchall()
    assert (rows if "ORDER BY" in query else sorted(rows)) == expected


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("CAST(NULL AS integer) + id / 0", None),
        ("(id / 0) * NULL::integer IS NULL", True),
        ("NULL::text || id / 0", None),
        ("NULL::integer = id / 0", None),
        ("abs(NULL::integer - id / 0)", None),
        ("(NULL::integer + id) * 1.5 * (id / 0)", None),
        ("coalesce(NULL::integer + id / 0, 5)", 5),
        ("concat(NULL::text, 'x')", "x"),
        ("NULL::integer IS DISTINCT FROM id", True),
        ("greatest(NULL::integer, 7)", 7),
    ],
)
def test_a_null_constant_skips_the_other_operands(sql: SqlSession, expression: str, expected: Any) -> None:
    """PostgreSQL sees it before a row is read, so what would raise beside the NULL does not."""
    for end in ("WHERE id = 1", "ORDER BY 1 LIMIT 1", "GROUP BY id LIMIT 1"):
        assert sql.execute(f"SELECT {expression} FROM item {end}").fetchall() == [(expected,)]


@pytest.mark.parametrize(
    "query, sqlstate, position",
    [
        ("SELECT nosuch FROM item", "42703", 8),
        ("SELECT * FROM nosuch", "42P01", 15),
        ("SELECT id FROM item a, item b", "42702", 8),
        ("SELECT 1 FROM item, item", "42712", 21),
        ("SELECT id FROM item WHERE ALL (SELECT price FROM item)", "42601", 27),
        ("SELECT grp.false FROM item", "42P01", 8),
        ("SELECT id, count(*) FROM item", "42803", None),
        ("SELECT id FROM item WHERE count(*) > 1", "42803", 27),
        ("SELECT id FROM item WHERE row_number() OVER () > 1", "42P20", 27),
        ("SELECT nosuch(1)", "42883", 8),
        ("SELECT true + 1", "42883", None),
        ("SELECT id FROM item WHERE id", "42804", 27),
        ("SELECT CASE WHEN true THEN 1 ELSE date '2020-01-01' END", "42804", 35),
        ("SELECT cast('abc' AS integer)", "22P02", 13),
        ("SELECT 1 / 0", "22012", None),
        ("SELECT 2147483647 + 1", "22003", None),
        ("SELECT (SELECT id FROM item)", "21000", None),
        ("SELECT 1 UNION SELECT 1, 2", "42601", None),
        ("SELECT 1 FROM", "42601", None),
        ("SELECT 'abc", "42601", None),
        ("SELECT id FROM item ORDER BY 4", "42P10", 30),
        ("SELECT DISTINCT id FROM item ORDER BY price", "42P10", None),
        ("SELECT $1", "42P02", None),
        ("SELECT ARRAY[]", "42P18", None),
        ("SELECT * FROM other.information_schema.tables", "0A000", None),
        ("SELECT * FROM pg_class TABLESAMPLE BERNOULLI (10) REPEATABLE (1)", "0A000", None),
        ("SELECT * FROM item TABLESAMPLE BERNOULLI (10) REPEATABLE (NULL)", "22023", None),
        ("SELECT " + "abs(" * 5000 + "1" + ")" * 5000, "54001", None),
    ],
)
def test_errors_have_their_sqlstate_and_position(
    sql: SqlSession, query: str, sqlstate: str, position: int | None
) -> None:
    with pytest.raises(QueryError) as caught:
        sql.execute(query)
    assert caught.value.sqlstate == sqlstate
    if position is not None:
        assert caught.value.position == position


@pytest.mark.parametrize(
    "query, parameters, expected",
    [
        ("SELECT name FROM item WHERE id = ?", [2], "two"),
        ("SELECT name FROM item WHERE id = $1", [2], "two"),
        ("SELECT name FROM item WHERE id = :1 OR id = :1", [2], "two"),
        ("SELECT name FROM item WHERE id = :key", {"key": 2}, "two"),
        ("SELECT name FROM item WHERE id = ?", ["2"], "two"),
        ("SELECT ?::text", [None], None),
        ("SELECT ? || ?", ["a", "b"], "ab"),
        ("SELECT ? + 1", [1], 2),
    ],
)
def test_each_style_of_parameters_is_bound(sql: SqlSession, query: str, parameters: Any, expected: Any) -> None:
    assert sql.execute(query, parameters).scalar() == expected


def test_a_parameter_is_never_part_of_the_text(sql: SqlSession) -> None:
    evil = "'; DROP TABLE item; --"
    assert sql.execute("SELECT ?", [evil]).scalar() == evil
    assert sql.execute("SELECT count(*) FROM item WHERE name = ?", [evil]).scalar() == 0
    assert sql.execute("SELECT count(*) FROM item").scalar() == 3


def test_output_columns_get_postgresqls_names(sql: SqlSession) -> None:
    result = sql.execute(
        "SELECT id, id + 1, count(*) OVER (), 'a'::text, (SELECT 1 AS x), CASE WHEN true THEN 1 END, "
        'id AS "Mixed", coalesce(id, 1) FROM item'
    )
    assert result.names == ("id", "?column?", "count", "text", "x", "case", "Mixed", "coalesce")


@pytest.mark.slow
@pytest.mark.parametrize(
    "level",
    [
        "SELECT a.id, max(a.grp) AS grp FROM {} a JOIN item b ON b.id = a.id GROUP BY a.id",
        "SELECT DISTINCT ON (a.id) a.id FROM {} a JOIN item b ON b.id = a.id",
        "SELECT a.id, max(a.grp) OVER (PARTITION BY a.id) AS grp FROM {} a JOIN item b ON b.id = a.id",
        "SELECT a.id FROM {} a JOIN item b ON b.id = a.id UNION SELECT id FROM item",
    ],
)
def test_planning_work_stays_bounded_in_deep_nesting(
    sql: SqlSession, monkeypatch: pytest.MonkeyPatch, level: str
) -> None:
    """However deep subqueries and derived tables stand, planning looks at each part of them a few times."""
    counts = dict.fromkeys(("_push_all", "_pruned", "node"), 0)

    def count(owner: object, name: str) -> None:
        method = getattr(owner, name)

        def counted(*given: Any) -> Any:
            counts[name] += 1
            return method(*given)

        monkeypatch.setattr(owner, name, counted)

    count(pushdown, "_push_all")
    count(pruning, "_pruned")
    count(executor._Preparer, "node")
    value, table = "1", "item"
    for number in range(14):
        value = f"(SELECT max(x{number}.id) + {value} FROM item x{number} WHERE x{number}.grp > {number - 20})"
        table = f"({level.format(table)})"
    assert sql.execute(f"SELECT {value}").fetchall() == [(43,)]
    assert len(sql.execute(f"SELECT * FROM {table} t").fetchall()) == 3
    assert max(counts.values()) < 1000, counts


@pytest.mark.parametrize("chosen", ["row", "vector"])
def test_several_arrays_of_two_dimensions_are_unnested_to_their_elements(chosen: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (a text[][], b int[][]); INSERT INTO t VALUES ('{{a,b},{c,NULL}}', '{{1},{2}}')")
        db.sql(f"SET phantomdb.executor = {chosen}")
        result = db.sql("SELECT x, y FROM t, unnest(a, b) WITH ORDINALITY f (x, y, n) ORDER BY n")
        assert result.fetchall() == [("a", 1), ("b", 2), ("c", None), (None, None)]
        assert [type_.name for type_ in result.types] == ["text", "int4"]
