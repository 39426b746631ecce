"""A statement that loops without reading a table stops at its timeout."""

from __future__ import annotations

import pytest

from phantomdb.query.errors import StatementTimeout
from tests.support.sql.database import sql_database

TWENTY = "(VALUES " + ", ".join(f"({number})" for number in range(20)) + ")"


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "SELECT count(*) FROM (SELECT generate_series(1, 2000000000), generate_series(1, 3)) s",
        "SELECT count(*) FROM (SELECT generate_series(1, generate_series(1, 200000))) s",
        "SELECT count(*) FROM " + ", ".join(f"{TWENTY} v{number}" for number in range(8)),
        "SELECT bit_or(g) OVER (ROWS BETWEEN CURRENT ROW AND 50000 FOLLOWING) FROM generate_series(1, 50000) g",
        "SELECT count(*) OVER (ORDER BY g ROWS UNBOUNDED PRECEDING EXCLUDE TIES) FROM generate_series(1, 50000) g",
    ],
    ids=["functions side by side", "nested functions", "joins of values", "moving frames", "frames with EXCLUDE"],
)
def test_a_long_loop_of_the_row_executor_is_cancelled(query: str) -> None:
    with (
        sql_database("SET phantomdb.executor = row; SET statement_timeout = 500") as sql,
        pytest.raises(StatementTimeout),
    ):
        sql.execute(query).fetchall()
