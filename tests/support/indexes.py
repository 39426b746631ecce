"""For tests of indexes: which access a query takes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import phantomdb


def plan_of(db: phantomdb.Database, query: str, parameters: Sequence[Any] = ()) -> str:
    return "\n".join(row[0] for row in db.sql(f"EXPLAIN {query}", parameters))


def column(db: phantomdb.Database, query: str, parameters: Sequence[Any] = ()) -> list[Any]:
    """The first value of each row."""
    return [row[0] for row in db.sql(query, parameters)]


def by_index(db: phantomdb.Database, index: str, query: str, parameters: Sequence[Any] = ()) -> list[Any]:
    """column() of a query that must read the index."""
    plan = plan_of(db, query, parameters)
    assert f"index {index} of" in plan, plan
    return column(db, query, parameters)
