"""Copies and lookups of a column whose values have keys of their own."""

from __future__ import annotations

import pytest

import phantomdb
from tests.support.tables.copied import ROWS, ask, by_copy, session_of, ways

pytestmark = pytest.mark.slow

A, B = "a" * 10_000, "b" * 10_000


def test_a_copy_follows_large_values(db: phantomdb.Database) -> None:
    query = "SELECT sum(a), sum(length(s)) FILTER (WHERE s LIKE 'bb%') FROM t"
    db.sql("UPDATE t SET s = $1 WHERE id <= 2", [B])
    assert by_copy(db, query) == [(ROWS, 20_000)]
    db.sql("UPDATE t SET a = 2 WHERE id = 1")
    db.sql("UPDATE t SET s = $1 WHERE id = 2", [A])
    assert by_copy(db, query) == [(ROWS + 1, 10_000)]
    sql = session_of(db)
    sql.execute("BEGIN; UPDATE t SET s = repeat('b', 9000) WHERE id = 3; UPDATE t SET a = 3 WHERE id = 1")
    assert by_copy(db, query, sql) == [(ROWS + 2, 19_000)]


def test_a_lookup_finds_a_large_value(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.query.executors.rows.lookups.FEWEST_ROWS", ROWS // 2)
    db.sql("UPDATE t SET s = $1 WHERE id = 7", [A])
    query, sql = f"SELECT id FROM t WHERE s = '{A}'", session_of(db, None)
    assert ways(db, query, sql)[0].startswith("rows by the values of ")
    assert ask(db, query, sql) == [(7,)]
