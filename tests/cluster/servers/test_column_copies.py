"""Each node keeps column copies of its own, so a follower can serve the reports."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.query.executors.copies import making
from tests.support.cluster.servers import Nearby


@pytest.mark.slow
def test_a_follower_brings_its_copy_forward(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(making, "WAIT_S", 600.0)
    monkeypatch.setattr(making, "SMALL_BYTES", -1)
    query = "SELECT count(*), sum(a) FROM t"
    with (
        phantomdb.connect(f"phantomdb://{nodes[0].address}") as leader,
        phantomdb.connect(f"phantomdb://{nodes[1].address}?read=nearest") as follower,
    ):
        leader.sql("CREATE TABLE t (id int PRIMARY KEY, a int)")
        follower.sql("SET phantomdb.executor = vector")
        assert follower.sql(query).fetchall() == [(0, None)]  # its estimate is of an empty table
        leader.sql("INSERT INTO t SELECT i, 1 FROM generate_series(1, 10000) AS g(i)")
        for number in range(1, 8):
            leader.sql("DELETE FROM t WHERE id = $1", [number])
            assert follower.sql(query).fetchall() == [(10_000 - number, 10_000 - number)]
        assert any("Access: column copy of t" in line for (line,) in follower.sql(f"EXPLAIN ANALYZE {query}"))
        assert [
            (figures["column_copies_made"], len(figures["column_copies"]))
            for figures in (leader.stats(), follower.stats())
        ] == [(0, 0), (1, 1)]
