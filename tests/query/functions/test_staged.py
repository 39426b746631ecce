"""A pattern that is the same for all rows is read once in a run, with the results of reading it for each."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.query.errors import InvalidRegularExpression
from phantomdb.query.functions.text import patterns


@pytest.fixture(autouse=True)
def words(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE word (id int PRIMARY KEY, w text); INSERT INTO word VALUES (1, 'ab'), (2, 'cb'), (3, NULL)")


@pytest.mark.parametrize(
    ("call", "first", "second"),
    [
        ("w LIKE {}", "a%", "%b"),
        ("w !~ {}", "^a", "^c"),
        ("regexp_replace(w, {}, '<\\1\\2\\&>', 'g')", "(.)", "b"),
        ("translate(w, {}, 'x')", "ab", "c"),
        ("int4range(id, 3) && {}::int4range", "[1,2)", "[2,9)"),
        ("width_bucket(id, 0, 4, {}::int)", "2", "4"),
    ],
)
def test_each_run_reads_its_own_parameter(db: phantomdb.Database, call: str, first: str, second: str) -> None:
    staged = f"SELECT {call.format('$1::text')} FROM word ORDER BY id"
    by_row = f"SELECT {call.format('(CASE WHEN id > 0 THEN $1::text END)')} FROM word ORDER BY id"
    for value in (first, second, None, first):
        assert db.sql(staged, [value]).fetchall() == db.sql(by_row, [value]).fetchall()


def test_each_row_may_have_its_own_pattern(db: phantomdb.Database) -> None:
    calls = "w LIKE left(w, 1) || '%', regexp_replace(w, left(w, 1), ''), translate(w, 'b', id::text)"
    assert db.sql(f"SELECT {calls} FROM word WHERE id < 3 ORDER BY id").fetchall() == [
        (True, "b", "a1"),
        (True, "b", "c2"),
    ]


def test_a_pattern_is_read_once_and_only_for_a_text(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    read, compiled = [], patterns.regular_expression
    monkeypatch.setattr(patterns, "regular_expression", lambda *given: read.append(given[0]) or compiled(*given))
    query = "SELECT regexp_replace(w, $1, '') FROM word WHERE id >= $2 ORDER BY id"
    assert db.sql(query, ["b", 1]).fetchall() == [("a",), ("c",), (None,)]
    assert db.sql(query, ["(", 3]).fetchall() == [(None,)]
    assert read == ["b"]
    with pytest.raises(InvalidRegularExpression):
        db.sql(query, ["(", 2]).fetchall()
