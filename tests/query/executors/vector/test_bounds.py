"""Under a budget DuckDB only runs queries whose memory is bounded; the row executor runs the others."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import Any

import pytest

import phantomdb
from phantomdb.embedded.database import Database
from phantomdb.query.errors import MemoryBudgetExceeded
from phantomdb.query.execution.queries import QueryExecutor
from phantomdb.query.executors.vector import watch
from phantomdb.query.support.budgets import Budget, run_within

BUDGET_BYTES = 64 << 20


@pytest.fixture(scope="module")
def db(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    with phantomdb.open(tmp_path_factory.mktemp("bounds") / "db", durability="none") as database:
        database.sql(
            """CREATE TABLE item (id integer PRIMARY KEY, n integer, short text, long text);
            INSERT INTO item SELECT i, i % 7, 's' || i % 3, CASE i WHEN 5 THEN repeat('l', 100000) END
                FROM generate_series(1, 30000) i"""
        )
        yield database


@pytest.fixture
def fallbacks(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The reasons for which the row executor has taken over. The process seems to keep its size."""
    reasons, original = list[str](), QueryExecutor._within_budget

    def noted(*arguments: Any) -> Any:
        reasons.append(type(arguments[-1]).__name__)
        return original(*arguments)

    monkeypatch.setattr(QueryExecutor, "_within_budget", noted)
    monkeypatch.setattr(watch, "resident_bytes", lambda: 0)
    return reasons


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "is_bounded"),
    [
        ("SELECT short, sum(n) FROM item GROUP BY 1 ORDER BY 1", True),
        ("SELECT id, upper(short) FROM item ORDER BY n, id LIMIT 3", True),
        ("SELECT sum(length(repeat(short, n))) FROM item", False),
        ("SELECT length(string_agg(short, ',')) FROM item", False),
        ("SELECT n, length(max(long)) FROM item GROUP BY 1 ORDER BY 1", False),
        (f"SELECT n, max(coalesce(short, '{'c' * 100000}')) FROM item GROUP BY 1 ORDER BY 1", False),
    ],
    ids=["groups", "top rows", "repeat", "string_agg", "a long value", "a long constant"],
)
def test_only_queries_with_short_values_go_to_duckdb(
    db: Database, fallbacks: list[str], text: str, is_bounded: bool
) -> None:
    expected = db.sql(text).fetchall()
    for _ in range(3):  # from the rows, and from a copy
        assert run_within(Budget(BUDGET_BYTES), lambda: db.sql(text).fetchall()) == expected
    assert set(fallbacks) == (set() if is_bounded else {"OutOfBounds"})


def test_duckdb_is_stopped_when_the_process_grows(
    db: Database, fallbacks: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watch, "resident_bytes", count(0, BUDGET_BYTES).__next__)
    with pytest.raises(MemoryBudgetExceeded):
        text = "SELECT count(DISTINCT a.id::bigint * 30000 + b.id) FROM item a, item b"
        run_within(Budget(8 << 20), lambda: db.sql(text))
    assert fallbacks == ["Outgrown"]
