"""Long lists of values: looked up, not compared one by one, with the answers that short ones have."""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import QueryError
from tests.support.sql.database import sql_database

pytestmark = pytest.mark.slow

DAY = datetime.date(2024, 1, 1)
MOMENT = datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)
VALUES: dict[str, Callable[[int], Any]] = {
    "integer": lambda n: n,
    "bigint": lambda n: n << 33,
    "double precision": lambda n: n / 4,
    "text": lambda n: f"t'{n}",
    "numeric": lambda n: Decimal(n) / 8,
    "date": lambda n: DAY + datetime.timedelta(n),
    "uuid": lambda n: UUID(int=n),
    "timestamptz": lambda n: MOMENT + datetime.timedelta(hours=n),
    "bytea": lambda n: bytes([n % 256, n // 256]),
}


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database("") as session:
        yield session


@pytest.mark.heavy
@pytest.mark.parametrize("type_", VALUES)
def test_any_and_all_look_up_a_long_array(sql: SqlSession, type_: str) -> None:
    value = VALUES[type_]
    sql.execute(f"CREATE TABLE item (id integer PRIMARY KEY, a {type_})")
    sql.execute_many("INSERT INTO item VALUES (?, ?)", [(n, value(n) if n % 10 else None) for n in range(300)])
    for items in ([value(n) for n in range(0, 900, 3)], [*(value(n) for n in range(200)), None]):
        found = set(items) - {None}
        expected = [
            (n, None if n % 10 == 0 else True if value(n) in found else None if None in items else False)
            for n in range(300)
        ]
        for executor in ("rows", "vector"):
            sql.session.settings.only_executor = executor
            assert sql.execute("SELECT id, a = ANY (?) FROM item ORDER BY id", [items]).fetchall() == expected
            assert sql.execute("SELECT id, a <> ALL (?) FROM item ORDER BY id", [items]).fetchall() == [
                (n, None if there is None else not there) for n, there in expected
            ]
            assert sql.execute("SELECT id FROM item WHERE a = ANY (?) OR id = 0 ORDER BY id", [items]).fetchall() == [
                (n,) for n, there in expected if there or n == 0
            ]
        sql.session.settings.only_executor = None


@pytest.mark.parametrize("type_", VALUES)
def test_in_looks_up_a_long_list(sql: SqlSession, type_: str) -> None:
    value = VALUES[type_]
    sql.execute(f"CREATE TABLE item (id integer PRIMARY KEY, a {type_})")
    sql.execute_many("INSERT INTO item VALUES (?, ?)", [(n, value(n) if n % 10 else None) for n in range(300)])
    texts = [
        row[0]
        for row in sql.execute(
            "SELECT quote_literal(x) FROM unnest(?::text[]) x",
            [[f"\\x{value(n).hex()}" if type_ == "bytea" else str(value(n)) for n in range(0, 5000, 2)]],
        )
    ]
    for count in (5, 2500):
        items = ", ".join(texts[:count])
        found = [n for n in range(300) if n % 10 and n % 2 == 0 and n < 2 * count]
        assert sql.execute(f"SELECT id FROM item WHERE a IN ({items}) ORDER BY id").fetchall() == [(n,) for n in found]
        assert sql.execute(f"SELECT count(*) FROM item WHERE a NOT IN ({items})").fetchall() == [(270 - len(found),)]
        assert sql.execute(f"SELECT count(*) FROM item WHERE a NOT IN ({items}, NULL)").fetchall() == [(0,)]


def test_a_list_may_be_longer_than_the_limit_of_parameters(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE item (id integer PRIMARY KEY, a integer)")
    sql.execute("INSERT INTO item SELECT n, n FROM generate_series(1, 1000) n")
    numbers = ", ".join(map(str, range(100_000)))
    for _ in range(3):
        assert sql.execute(f"SELECT count(*) FROM item WHERE id IN ({numbers}) AND a IN (1, 2.0)").fetchall() == [(2,)]
        assert sql.execute(f"SELECT count(*) FROM item WHERE a + 1 IN ({numbers})").fetchall() == [(1000,)]
    assert sql.execute(f"UPDATE item SET a = 0 WHERE id NOT IN ({numbers})").row_count == 0
    assert sql.execute("SELECT count(*) FROM item WHERE id IN (?)", [[1, 5, 2000]]).fetchall() == [(2,)]


def test_error_positions_are_right_after_a_long_list(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE item (id integer PRIMARY KEY)")
    numbers = ", ".join(map(str, range(2000)))
    for text in (
        f"SELECT 'ä' FROM item WHERE id IN ({numbers}) AND nosuch = 5",
        f"SELECT 'ä' FROM item WHERE id IN ({numbers}) OR id IN ({numbers}) AND 1 < nosuch",
    ):
        with pytest.raises(QueryError) as caught:
            sql.execute(text)
        assert caught.value.position == text.index("nosuch") + 1
    sql.execute(f"CREATE VIEW few AS SELECT id FROM item WHERE id IN ({numbers})")
    assert sql.execute("SELECT * FROM few").fetchall() == []


@pytest.mark.heavy
@pytest.mark.parametrize("count", [1, 2, 49, 50, 1500])
def test_a_list_of_rows_is_looked_up_by_the_key(sql: SqlSession, count: int) -> None:
    """(a, b) IN ((1, 'x1'), ...): by the key, and looked up when there are many."""
    sql.execute("CREATE TABLE item (a integer, b text, c integer, PRIMARY KEY (a, b))")
    sql.execute("INSERT INTO item SELECT n, 'x' || n, CASE WHEN n % 10 > 0 THEN n END FROM generate_series(0, 1999) n")
    rows = ", ".join(f"({n}, 'x{n + n % 2}')" for n in range(count))
    found = list(range(0, count, 2))
    left = 2000 - len(found)
    for executor in ("rows", "vector"):
        sql.session.settings.only_executor = executor
        assert [a for (a,) in sql.execute(f"SELECT a FROM item WHERE (a, b) IN ({rows}) ORDER BY a")] == found
        assert sql.execute(f"SELECT count(*) FROM item WHERE (a, b) NOT IN ({rows})").fetchall() == [(left,)]
    sql.session.settings.only_executor = None
    access = next(
        row[0] for row in sql.execute(f"EXPLAIN SELECT * FROM item WHERE (a, b) IN ({rows})") if "Access" in row[0]
    )
    assert "item_pkey" in access or count > 1000
    # NULL where it is unknown: of (2, NULL) the first part decides, of (n, n) both may be missing
    pairs = ", ".join(["(1, NULL)", "(2, 2)", *(f"({-n}, 1)" for n in range(1, count))])
    assert sql.execute(f"SELECT a, (a, c) IN ({pairs}) FROM item WHERE a IN (0, 1, 2, 3) ORDER BY a").fetchall() == [
        (0, False),
        (1, None),
        (2, True),
        (3, False),
    ]
    if count > 1:
        with pytest.raises(QueryError, match="unequal number of entries"):
            sql.execute(f"SELECT (a, b) IN ({rows}, (1, 'x', 2)) FROM item")


def test_an_or_of_equalities_uses_a_key_or_an_index(sql: SqlSession) -> None:
    """a = 1 OR a = 2: served by a key or an index."""
    sql.execute("CREATE TABLE item (id integer PRIMARY KEY, a text, b integer)")
    sql.execute("CREATE INDEX ON item (a)")
    sql.execute("INSERT INTO item SELECT n, 'x' || n % 300, n % 7 FROM generate_series(0, 2999) n")
    for condition, index, found in (
        ("id = 1 OR id = 2 OR 7 = id", "item_pkey", [1, 2, 7]),
        ("id IN (1, 2) OR id = 2", "item_pkey", [1, 2]),
        ("a = 'x1' OR a = 'x2'", "item_a_idx", [n for n in range(3000) if n % 300 in (1, 2)]),
        ("(id = 1 AND b = 1) OR (id = 2 AND b = 3) OR id = 9", "item_pkey", [1, 9]),
        ("(id = 1 AND b = 1) OR (b = 2 AND id IN (2, 3))", "item_pkey", [1, 2]),
        ("id = 1 OR b = 2 AND id < 9", "", [1, 2]),
        ("id = 1 OR id = b", "", [0, 1, 2, 3, 4, 5, 6]),
        ("id = 1 OR id IS NULL OR id = NULL", "", [1]),
    ):
        explained = [row[0] for row in sql.execute(f"EXPLAIN SELECT * FROM item WHERE {condition}")]
        assert index in next(line for line in explained if "Access" in line), condition
        assert [row[0] for row in sql.execute(f"SELECT id FROM item WHERE {condition} ORDER BY id")] == found, condition


@pytest.mark.parametrize("type_", ["integer", "text", "date", "double precision"])
def test_overlap_with_a_long_array_is_looked_up(sql: SqlSession, type_: str) -> None:
    value = VALUES[type_]
    sql.execute(f"CREATE TABLE item (id integer PRIMARY KEY, a {type_}[])")
    given = [None, [], [None], *([value(n), value(n + 1)] for n in range(150)), [value(3), None]]
    sql.execute_many("INSERT INTO item VALUES (?, ?)", list(enumerate(given)))
    for items in ([value(n) for n in range(100)], [*(value(n) for n in range(60)), None], [value(1)]):
        there = set(items) - {None}
        for test, holds in (
            ("a && ?", lambda array: any(item in there for item in array)),  # noqa: B023
            ("? && a", lambda array: any(item in there for item in array)),  # noqa: B023
            ("a <@ ?", lambda array: all(item in there for item in array)),  # noqa: B023
            ("? @> a", lambda array: all(item in there for item in array)),  # noqa: B023
            ("a @> ?", lambda array: None not in items and there <= set(array)),  # noqa: B023
        ):
            expected = [(n, None if array is None else holds(array)) for n, array in enumerate(given)]
            for executor in ("rows", "vector"):
                sql.session.settings.only_executor = executor
                assert sql.execute(f"SELECT id, {test} FROM item ORDER BY id", [items]).fetchall() == expected, test
    sql.session.settings.only_executor = None
