"""DECLARE, FETCH, MOVE and CLOSE."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.executors import stored_rows as stored
from tests.support.sql.database import sql_database

pytestmark = pytest.mark.variants("compacting")


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database("CREATE TABLE c (id int PRIMARY KEY); INSERT INTO c SELECT generate_series(1, 5)") as session:
        yield session


def ids(sql: SqlSession, text: str) -> list[Any]:
    return [row[0] for row in sql.execute(text)]


# The answers of PostgreSQL 15, one after the other.
DIRECTIONS = [
    ("FETCH 2 FROM a", [1, 2]),
    ("FETCH BACKWARD 1 FROM a", [1]),
    ("FETCH 0 FROM a", [1]),
    ("FETCH RELATIVE 0 FROM a", [1]),
    ("FETCH ABSOLUTE 0 FROM a", []),
    ("FETCH LAST FROM a", [5]),
    ("FETCH a", []),
    ("FETCH PRIOR FROM a", [5]),
    ("FETCH FORWARD -2 IN a", [4, 3]),
    ("FETCH BACKWARD ALL a", [2, 1]),
    ("FETCH FIRST FROM a", [1]),
    ("FETCH ABSOLUTE 9 FROM a", []),
    ("FETCH PRIOR FROM a", [5]),
    ("MOVE 2 FROM a", 0),
    ("MOVE ABSOLUTE 2 FROM a", 1),
    ("MOVE LAST FROM a", 1),
    ("MOVE ABSOLUTE 0 FROM a", 0),
    ("MOVE ALL FROM a", 5),
    ("MOVE RELATIVE 0 FROM a", 0),
    ("FETCH RELATIVE -2 FROM a", [4]),
    ("FETCH ABSOLUTE -2 FROM a", [4]),
    ("FETCH BACKWARD -2 FROM a", [5]),
]


@pytest.mark.parametrize("portion", [1, 2, 1000])
def test_fetch_and_move_go_in_each_direction(sql: SqlSession, portion: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stored, "PORTION_ROWS", portion)
    sql.execute("BEGIN; DECLARE a SCROLL CURSOR FOR SELECT id FROM c ORDER BY id")
    for text, expected in DIRECTIONS:
        result = sql.execute(text)
        assert ([row[0] for row in result] if isinstance(expected, list) else result.row_count) == expected, text
    assert result.names == ("id",) and result.tag == "FETCH"


def test_a_cursor_keeps_the_rows_of_its_beginning(sql: SqlSession) -> None:
    sql.execute("BEGIN; DECLARE a NO SCROLL CURSOR FOR SELECT id FROM c WHERE id > 2 ORDER BY id")
    sql.execute("DELETE FROM c")
    assert ids(sql, "FETCH 2 FROM a") == [3, 4]
    for text in ("FETCH 0 FROM a", "FETCH PRIOR FROM a", "MOVE ABSOLUTE 1 FROM a"):
        sql.execute("SAVEPOINT s")
        with pytest.raises(e.CursorNotScrollable):
            sql.execute(text)
        sql.execute("ROLLBACK TO s")
    assert ids(sql, "FETCH ALL FROM a") == [5]
    sql.execute("CLOSE a")
    with pytest.raises(e.UndefinedCursor):
        sql.execute("FETCH a")


def test_values_of_all_types_come_back(sql: SqlSession) -> None:
    text = (
        "SELECT 1, 1.50, 1e300::float8, 'x', NULL::int, '\\x00ff'::bytea, date '2020-02-29', "
        "time '01:02:03.000004', timestamp '2020-01-01', "
        " timestamptz '2020-01-01+02', interval '1 month 2 days 3 s', 'null'::jsonb, "
        "'{\"a\": [1, null]}'::jsonb, array['null'::jsonb, NULL], array[1, NULL], true, "
        "'00000000-0000-0000-0000-000000000001'::uuid, 12345678901234567890123456789012345678901234567890.10"
    )
    sql.execute(f"DECLARE a CURSOR WITH HOLD FOR {text}")
    expected = sql.execute(text).fetchall()
    assert sql.execute("FETCH a").fetchall() == expected and isinstance(expected[0], tuple)


def test_a_cursor_takes_parameters_and_for_update(sql: SqlSession) -> None:
    sql.execute("BEGIN")
    sql.execute("DECLARE a CURSOR FOR SELECT id FROM c WHERE id > ? ORDER BY id FOR UPDATE", [3])
    assert ids(sql, "FETCH ALL FROM a") == [4, 5]


@pytest.mark.parametrize("head", ["DECLARE a CURSOR FOR", 'declare "for" NO SCROLL cursor /* for ä */ for\n '])
def test_an_error_has_its_position_in_the_declaration(sql: SqlSession, head: str) -> None:
    for number in (1, 22, 333):  # the later ones share a plan
        text = f"BEGIN; {head} SELECT id FROM c WHERE id > {number} AND missing"
        with pytest.raises(e.UndefinedColumn) as caught:
            sql.execute(text)
        assert caught.value.position == text.index("missing") + 1
        sql.execute("ROLLBACK")


def test_cursors_of_other_names_and_constants_share_a_plan(sql: SqlSession) -> None:
    sql.execute("BEGIN")
    for number in range(5):
        sql.execute(text := f"DECLARE a{number} CURSOR FOR SELECT id FROM c WHERE id > {number} ORDER BY id")
        assert ids(sql, f"FETCH a{number}") == [number + 1]
    assert len({id(cursor.names) for cursor in list(sql.session.cursors.values())[1:]}) == 1
    assert ids(sql, "SELECT statement FROM pg_cursors WHERE name = 'a4'") == [text]
    assert sql.execute("SELECT id FROM c WHERE id > 3 ORDER BY id").fetchall() == [(4,), (5,)]  # without the keys


def test_a_cursor_ends_with_its_transaction_unless_it_is_held(sql: SqlSession) -> None:
    with pytest.raises(e.NoActiveTransaction):
        sql.execute("DECLARE a CURSOR FOR SELECT 1")
    sql.execute("BEGIN; DECLARE a CURSOR FOR SELECT 1; DECLARE held CURSOR WITH HOLD FOR SELECT id FROM c ORDER BY id")
    with pytest.raises(e.DuplicateCursor):
        sql.execute("DECLARE a CURSOR FOR SELECT 1")
    sql.execute("ROLLBACK")
    assert not sql.session.cursors
    sql.execute("BEGIN; DECLARE a CURSOR FOR SELECT 1; DECLARE held CURSOR WITH HOLD FOR SELECT id FROM c ORDER BY id")
    sql.execute("SAVEPOINT s; DECLARE late CURSOR FOR SELECT 1; CLOSE a; ROLLBACK TO s")
    assert set(sql.session.cursors) == {"held"}
    sql.execute("FETCH held; COMMIT; BEGIN; ROLLBACK")
    assert ids(sql, "FETCH 2 FROM held") == [2, 3]
    sql.execute("CLOSE ALL")
    assert not sql.session.cursors


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_a_cursor_scrolls_across_its_portions(sql: SqlSession, executor: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stored, "PORTION_ROWS", 7)
    monkeypatch.setattr(stored, "PORTION_BYTES", 300)
    sql.execute(f"INSERT INTO c SELECT generate_series(6, 99); SET phantomdb.executor = '{executor}'")
    query = "SELECT id, id * 1.50, ARRAY[id], jsonb_build_array(id, NULL) -> (id % 3) FROM c ORDER BY id"
    rows = sql.execute(query).fetchall()
    sql.execute(f"DECLARE a CURSOR WITH HOLD FOR {query}")
    for direction, expected in (("40", rows[:40]), ("BACKWARD 30", rows[38:8:-1]), ("ALL", rows[10:])):
        assert repr(sql.execute(f"FETCH {direction} a").fetchall()) == repr(expected)
