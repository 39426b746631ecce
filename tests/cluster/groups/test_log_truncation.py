"""Groups at rest give up their logs, but not while a replica may need them."""

from __future__ import annotations

import os
import time
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest

from phantomdb.cluster.groups.log_truncation import LogTruncation
from phantomdb.cluster.replica import LocalReplica
from tests.support.cluster.servers import eventually
from tests.support.cluster.sharded_nodes import Cluster

pytestmark = pytest.mark.slow


def log_files(replica: LocalReplica) -> int:
    return len(list(Path(replica.store.directory).glob("*.log")))


def write(cluster: Cluster) -> None:
    """Several segments for each group."""
    with cluster.connect() as db:
        for _ in range(12):
            db.run(lambda transaction: transaction.sql("UPDATE account SET note = ?", [os.urandom(1500)]))


def test_a_trickle_of_entries_lets_a_replica_rest_and_more_does_not() -> None:
    def rests(now: float, log_bytes: int, value_bytes: int = 0) -> bool:
        replica.log.written += log_bytes
        replica.store.unflushed_value_bytes.return_value += value_bytes
        replica.visible = replica.log.last = replica.log.last + 2
        log_truncation.look([replica], now)
        return replica.store.rests_at == replica.log.last

    log_truncation, replica = LogTruncation(), Mock(log=Mock(last=0, written=0))
    replica.store.unflushed_value_bytes.return_value = 0
    assert [rests(now, 100) for now in (0, 20, 40, 60)] == [False, False, True, True]
    assert [rests(70, 100_000), rests(90, 100), rests(110, 100)] == [False, False, True]
    assert not rests(120, 100, value_bytes=100_000)


@pytest.mark.heavy
def test_logs_are_trimmed_once_all_replicas_have_caught_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def replicas() -> list[LocalReplica]:
        return [replica for number in cluster.nodes for replica in cluster.groups(number).held()]

    monkeypatch.setattr("phantomdb.core.storage.shared_threads.CHECK_S", 0.1)
    with closing(Cluster(tmp_path, log_kept_bytes=64 << 20)) as cluster:
        cluster.begin(3).sharded_accounts()
        cluster.stop(3)
        eventually(lambda: cluster.totals() and not write(cluster))
        log_truncation = LogTruncation()
        eventually(lambda: all(replica.visible == replica.log.last for replica in replicas()))
        for later_s in (0, 100):
            log_truncation.look(cluster.groups(1).held(), time.monotonic() + later_s)
        assert all(replica.store.rests_at is None and log_files(replica) > 2 for replica in replicas())

        monkeypatch.setattr("phantomdb.cluster.groups.log_truncation.REST_S", 0)
        cluster.start(3)
        eventually(lambda: len(replicas()) == 12 and all(log_files(replica) == 1 for replica in replicas()))
        cluster.stop(2)
        cluster.start(2)
        eventually(lambda: cluster.totals() and not write(cluster))
        eventually(cluster.is_whole)
