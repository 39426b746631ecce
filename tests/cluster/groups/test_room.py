"""Three nodes become five: each gets lighter, and together they hold three copies."""

from __future__ import annotations

import os
from contextlib import closing, suppress
from pathlib import Path

import pytest

from phantomdb.query.memory_account import Limits
from tests.support.cluster.servers import eventually, spread, status
from tests.support.cluster.sharded_nodes import Cluster

DATA_BYTES, COMMITS = 20_000_000, 10


def copies(folder: Path) -> float:
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(FileNotFoundError):  # a compaction has removed it
                total += Path(parent, name).stat().st_size
    return total / DATA_BYTES


@pytest.mark.long
@pytest.mark.parametrize("row_bytes", [5000, 500])
def test_five_nodes_at_rest_hold_three_copies(tmp_path: Path, row_bytes: int, monkeypatch: pytest.MonkeyPatch) -> None:
    def shown_bytes() -> int:
        groups = status(cluster.any)["spread"]["groups"]
        return sum(max(replica["bytes"] or 0 for replica in group["replicas"]) for group in groups)

    monkeypatch.setattr("phantomdb.core.storage.shared_threads.CHECK_S", 0.5)
    monkeypatch.setattr("phantomdb.cluster.groups.log_truncation.REST_S", 1)
    monkeypatch.setattr("phantomdb.cluster.store_checkpoints.KEPT_S", 5)
    rows = DATA_BYTES // row_bytes
    with closing(Cluster(tmp_path, log_kept_bytes=256 << 20, log_segment_bytes=16 << 20, retention_s=5)) as cluster:
        with cluster.begin(3).connect(1) as db:
            db.sql("CREATE TABLE file (id int PRIMARY KEY, body bytea) PARTITION BY HASH (id)")
            for commit in range(COMMITS):
                if commit == COMMITS // 2:  # the first half leaves its space in the root
                    spread(cluster.any)
                keys = [*range(commit, rows, COMMITS)]
                bodies = [os.urandom(row_bytes) for _ in keys]
                db.sql("INSERT INTO file SELECT * FROM unnest(?::int[], ?::bytea[])", [keys, bodies])
        eventually(lambda: shown_bytes() > 0.9 * DATA_BYTES)
        for number in (4, 5):
            cluster.start(number)
        eventually(
            lambda: len((found := status(cluster.any)["spread"])["groups"]) == 8 and found["balance"]["is_at_rest"], 600
        )
        eventually(lambda: copies(tmp_path) < 3.5 and max(map(copies, tmp_path.iterdir())) < 0.8, 600)
        eventually(lambda: shown_bytes() == pytest.approx(DATA_BYTES, rel=0.15))
        with eventually(lambda: cluster.connect(5)) as db:  # five nodes in one process may be slow to catch up
            found = eventually(lambda: db.sql("SELECT count(*), sum(length(body)) FROM file").fetchall())
            assert found == [(rows, DATA_BYTES)]


@pytest.mark.slow
def test_shards_have_the_limits_of_memory_of_their_node(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path, memory_bytes=512 << 20)) as cluster:
        cluster.begin(3).sharded_accounts()
        root = cluster.groups(1).node.log.store
        assert {Limits.of(replica.store.options) for replica in cluster.replicas(0)} == {Limits.of(root.options)}
