"""Loads that are larger than a transaction's memory, where all nodes share one log."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.query.errors import UniqueViolation
from tests.support.cluster.servers import Nearby, eventually

ROWS = 40_000  # 5 MB, and a transaction spills beyond 1.2 MB


@pytest.fixture
def db(tmp_path: Path) -> Iterator[Any]:
    nodes = [Nearby(tmp_path / "1", memtable_bytes=2 << 20)]
    try:
        nodes.append(Nearby(tmp_path / "2", nodes[0].address, memtable_bytes=2 << 20))
        with phantomdb.connect(f"phantomdb://{nodes[0].address}") as client:
            client.sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
            client.second = nodes[1]
            yield client
    finally:
        for node in reversed(nodes):
            node.close()


def table(ids: list[int]) -> pa.Table:
    return pa.table({"id": ids, "name": ["x" * 100] * len(ids)})


@pytest.mark.slow
@pytest.mark.heavy
def test_a_large_load_arrives_everywhere(db: Any) -> None:
    assert db.load("item", table(list(range(ROWS)))) == ROWS
    assert db.sql("SELECT count(*), max(id) FROM item").fetchall() == [(ROWS, ROWS - 1)]
    second = db.second.host.database
    assert eventually(lambda: second.sql("SELECT count(*) FROM item").fetchall() == [(ROWS,)])
    assert db.load("item", table(list(range(ROWS, 2 * ROWS)))) == ROWS
    assert second.sql("SELECT count(*) FROM item").fetchall() == [(2 * ROWS,)]


def test_a_failed_large_load_leaves_nothing(db: Any) -> None:
    with pytest.raises(UniqueViolation, match=f"row {ROWS + 1}"):
        db.load("item", table([*range(ROWS), 7]))
    assert db.sql("SELECT count(*) FROM item").fetchall() == [(0,)]
