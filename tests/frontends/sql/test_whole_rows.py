"""A row of NULLs is a row; only the row that an outer join lacks is NULL. The values are PostgreSQL 15's."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb

pytestmark = pytest.mark.variants("sharded")

FULL, EMPTY = {"a": 1, "b": "x"}, {"a": None, "b": None}
NUMBERS, ON = "generate_series(1, 3) i", "ON coalesce(n.a, 2) = i"


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(f"""CREATE TABLE t (a int, b text); INSERT INTO t VALUES (1, 'x'), (NULL, NULL);
                         CREATE VIEW joined AS SELECT i, to_jsonb(n) AS doc FROM {NUMBERS} LEFT JOIN t n {ON}""")
        yield database


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("SELECT to_jsonb(t) FROM t ORDER BY a", [FULL, EMPTY]),
        ("SELECT t::text FROM t ORDER BY a", ["(1,x)", "(,)"]),
        ("SELECT t IS NULL FROM t ORDER BY a", [False, True]),
        ("SELECT count(t) FROM t", [2]),
        (f"SELECT to_jsonb(n) FROM {NUMBERS} LEFT JOIN t n {ON} ORDER BY i", [FULL, EMPTY, None]),
        (f"SELECT to_jsonb(n.*) FROM (TABLE t) n RIGHT JOIN {NUMBERS} {ON} ORDER BY i", [FULL, EMPTY, None]),
        (
            f"SELECT (SELECT to_jsonb(n)) FROM {NUMBERS} LEFT JOIN (t n CROSS JOIN (SELECT 1) m) {ON} ORDER BY i",
            [FULL, EMPTY, None],
        ),
        (f"SELECT count(n) FROM {NUMBERS} LEFT JOIN t n {ON} GROUP BY i ORDER BY i", [1, 1, 0]),
        ("SELECT count(n) * 10 + count(m) FROM t n FULL JOIN t m ON m.a = n.a", [22]),
        ("SELECT doc FROM joined ORDER BY i", [FULL, EMPTY, None]),
    ],
)
def test_whole_rows_give_postgresqls_values(db: Any, executor: str, text: str, expected: list[object]) -> None:
    session = db.session()
    session.sql(f"SET phantomdb.executor = {executor}")
    assert [value for (value,) in session.sql(text).fetchall()] == expected


def test_a_row_may_be_selected_where_all_its_columns_are_grouped(db: Any) -> None:
    """PostgreSQL refuses this."""
    text = f"SELECT to_jsonb(n) FROM {NUMBERS} LEFT JOIN t n {ON} GROUP BY a, n.b ORDER BY a"
    assert db.sql(text).fetchall() == [(FULL,), (None,)]
