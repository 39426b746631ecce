"""Searches whose lists of rows are longer than one short scan, or lie far apart."""

from __future__ import annotations

import pytest

import phantomdb

ROWS = 3500


@pytest.mark.slow
@pytest.mark.parametrize("steps", [[1], [1, 2], [1, 97], [2, 3, 5], [1, 7, 499], [3, 1000]])
@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_search_finds_each_row_once(steps: list[int], in_transaction: bool) -> None:
    with phantomdb.open(":memory:") as db, db.session() as session:
        rows = [(n, [step for step in steps if n % step == 0]) for n in range(ROWS)]
        session.sql("CREATE TABLE t (id int PRIMARY KEY, divisors int[]); CREATE INDEX ON t USING gin (divisors)")
        session.executemany("INSERT INTO t VALUES (?, ?)", rows[::2])
        if in_transaction:
            session.sql("BEGIN ISOLATION LEVEL SERIALIZABLE")
        session.executemany("INSERT INTO t VALUES (?, ?)", rows[1::2])
        for operator, test in (("@>", all), ("&&", any)):
            query = f"SELECT id FROM t WHERE divisors {operator} ARRAY{steps}"
            assert f"search by {operator}" in str(session.sql(f"EXPLAIN {query}"))
            found = sorted(n for (n,) in session.sql(query).fetchall())
            assert found == [n for n in range(ROWS) if test(n % step == 0 for step in steps)]
