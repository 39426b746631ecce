"""A table with a column copy, and ways to ask it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession

ROWS = 3000
SUM = "SELECT count(*), sum(a) FROM t"
TOTAL = [(ROWS, ROWS)]


def fill(db: phantomdb.Database, rows: int = ROWS) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, a int, s text)")
    db.sql("INSERT INTO t SELECT i, 1, i::text FROM generate_series(1, $1) AS g(i)", [rows])


def session_of(db: phantomdb.Database, executor: str | None = "vector") -> SqlSession:
    session = db.session()
    session.settings.only_executor = executor
    return SqlSession(session)


def ask(db: phantomdb.Database, text: str = SUM, sql: SqlSession | None = None) -> list[Any]:
    return (sql or session_of(db)).execute(text).fetchall()


def ways(db: phantomdb.Database, text: str = SUM, sql: SqlSession | None = None) -> list[str]:
    """Runs the query, and returns how EXPLAIN says that its tables were read."""
    return [
        line.strip().removeprefix("Access: ")
        for (line,) in ask(db, f"EXPLAIN ANALYZE {text}", sql)
        if "Access: " in line
    ]


def by_copy(db: phantomdb.Database, text: str = SUM, sql: SqlSession | None = None) -> list[Any]:
    """The rows of a query that a copy must serve."""
    rows = ask(db, text, sql)
    assert any(way.startswith("column copy of") for way in ways(db, text, sql)), db.stats()["column_copy_error"]
    return rows


def made(db: phantomdb.Database) -> int:
    count: int = db.stats()["column_copies_made"]
    return count


def files_of(folder: Path, pattern: str = "*") -> list[Path]:
    return sorted((folder / "column-copies").glob(pattern))
