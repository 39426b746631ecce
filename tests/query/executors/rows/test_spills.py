"""Long rows that the vector executor would have to spill go to the row executor."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from tests.support.indexes import plan_of

pytestmark = pytest.mark.slow

ROWS = 12_000


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", query_memory_bytes=16 << 20) as db:
        db.sql("CREATE TABLE event (id int PRIMARY KEY, kind int, title text, note text, body text, same text)")
        values = "n, n % 7, md5(n::text), repeat('n', 500), repeat('b', 1500) || n, repeat('s', 1500)"
        db.sql(f"INSERT INTO event SELECT {values} FROM generate_series(1, {ROWS}) n; ANALYZE event")
        yield db


@pytest.mark.parametrize(
    ("text", "is_for_rows"),
    [
        ("SELECT * FROM event ORDER BY kind", True),
        ("SELECT words FROM (SELECT body AS words, kind FROM event) e ORDER BY kind", True),
        ("SELECT kind, array_agg(body) FROM event GROUP BY kind", True),
        ("SELECT kind, string_agg(body, '') FROM event GROUP BY kind", True),
        ("SELECT lag(body) OVER (PARTITION BY kind ORDER BY title) FROM event", True),
        ("SELECT body, row_number() OVER () FROM event", False),
        ("SELECT count(DISTINCT body) FROM event", True),
        ("SELECT count(DISTINCT same) FROM event", False),
        ("SELECT title FROM event ORDER BY kind", False),
        ("SELECT note FROM event ORDER BY kind", False),  # they are long, but fit
        ("SELECT * FROM event ORDER BY kind LIMIT 10", False),
        ("SELECT kind, max(body), array_agg(title) FROM event GROUP BY kind", False),
    ],
)
def test_the_executor_is_chosen_by_the_bytes_that_a_query_keeps(
    db: phantomdb.Database, text: str, is_for_rows: bool
) -> None:
    assert ("Executor: rows" in plan_of(db, text)) == is_for_rows, plan_of(db, text)
