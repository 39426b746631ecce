"""A column may be named with its database. The values and errors are PostgreSQL 15's."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import FeatureNotSupported, UndefinedColumn


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE SCHEMA s; CREATE TABLE s.t (a int PRIMARY KEY); INSERT INTO s.t VALUES (1)")
        yield database


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("SELECT main.s.t.a FROM s.t GROUP BY main.s.t.a ORDER BY main.s.t.a", 1),
        ("SELECT main.s.t.* FROM main.s.t", 1),
        ("SELECT to_jsonb(main.s.t.*) FROM s.t", {"a": 1}),
        ("SELECT (SELECT main.s.t.a + 1) FROM s.t", 2),
        ("UPDATE main.s.t SET a = 2 FROM (SELECT 1 AS a) u WHERE u.a = main.s.t.a RETURNING main.s.t.a", 2),
        ("DELETE FROM s.t WHERE main.s.t.a = 1 RETURNING main.s.t.*", 1),
    ],
)
def test_the_own_database_may_be_named(db: phantomdb.Database, text: str, expected: Any) -> None:
    assert db.sql(text).fetchall() == [(expected,)]


@pytest.mark.parametrize("item", ["other.s.t.a", "other.s.t.*", "to_jsonb(other.s.t.*)"])
def test_another_database_is_refused(db: phantomdb.Database, item: str) -> None:
    with pytest.raises(FeatureNotSupported, match="cross-database"):
        db.sql(f"SELECT {item} FROM s.t")


def test_a_missing_column_is_reported_as_such(db: phantomdb.Database) -> None:
    with pytest.raises(UndefinedColumn):
        db.sql("SELECT main.s.t.b FROM s.t")


def test_a_view_follows_its_table_to_a_new_name(db: phantomdb.Database) -> None:
    db.sql("CREATE VIEW v AS SELECT main.s.t.a FROM main.s.t; ALTER TABLE s.t RENAME TO u")
    assert db.sql("TABLE v").fetchall() == [(1,)]
