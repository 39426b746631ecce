"""Nodes go by the cluster's time, whatever their machine's clock says."""

from __future__ import annotations

import time
from collections import defaultdict
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
import pytest

from phantomdb.cluster.control import cluster_time, condition
from phantomdb.cluster.control.cluster_time import SECOND_NS, ClusterTime
from phantomdb.cluster.members import Members
from phantomdb.core.storage.timestamps import moment_of
from tests.support.cluster.servers import eventually, spread, status
from tests.support.cluster.sharded_nodes import Cluster

HOUR_S = 3600
SESSIONS = """
    CREATE TABLE session (id int PRIMARY KEY, at timestamptz DEFAULT now()) PARTITION BY HASH (id);
    CREATE INDEX ON session (at) WITH (expire_after = '1 hour');
    INSERT INTO session (id) SELECT generate_series(1, 8);
    INSERT INTO session VALUES (9, now() - interval '61 minutes')"""


class Clocks:
    """One node's ClusterTime among three voters. Clocks are given in seconds ahead of this machine's, and update()
    returns the cluster's time in minutes ahead of it."""

    def __init__(self, own_s: float) -> None:
        self.own_s, self._epoch_ns = own_s, time.time_ns() - time.monotonic_ns()
        self.time = ClusterTime(1, time.monotonic, lambda: self._epoch_ns + round(self.own_s * SECOND_NS))

    def update(
        self, *others: float, agreed_s: float | None = None, commit_s: float = -10, voters: int = 3
    ) -> int | None:
        members = Members(tuple(range(1, voters + 1)), newest_id=voters)
        newest_commit_ns = time.time_ns() + round(commit_s * SECOND_NS)
        for node, ahead_s in enumerate(others, 2):
            asked_ns, now_s = time.monotonic_ns(), time.time()
            self.time.note(node, now_s + ahead_s, None if agreed_s is None else now_s + agreed_s, asked_ns)
        self.time.update(members, newest_commit_ns)
        epoch_ns = self.time.epoch_ns
        return None if epoch_ns is None else round((epoch_ns - self._epoch_ns) / SECOND_NS / 60)


@pytest.mark.parametrize("wrong_s", [2 * HOUR_S, -2 * HOUR_S])
def test_one_wrong_clock_of_three_never_decides(wrong_s: float) -> None:
    assert Clocks(wrong_s).update() is None, "it has heard of no majority"
    assert Clocks(wrong_s).update(0, 0) == Clocks(0).update(wrong_s, 0) == 0
    assert Clocks(wrong_s).update(0, agreed_s=0) == Clocks(0).update(wrong_s, agreed_s=0) == 0, "one has the time"
    assert Clocks(wrong_s).update(0) == Clocks(0).update(wrong_s) == 0, "the newest commit decides"
    assert Clocks(0).update(HOUR_S, -HOUR_S) == 0


@pytest.mark.parametrize("wrong_s", [2 * HOUR_S, -2 * HOUR_S])
def test_a_jump_counts_only_if_most_clocks_jump(wrong_s: float, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster_time, "ASK_AGAIN_NS", 0)
    clocks = Clocks(0)
    assert clocks.update(0, 0) == 0
    clocks.own_s = wrong_s
    assert clocks.update() == clocks.update(0) == clocks.update(0, 0) == 0
    assert clocks.time.ahead_s == pytest.approx(wrong_s, abs=60)
    assert clocks.update(wrong_s, 0) == wrong_s / 60
    assert clocks.time.ahead_s == 0


def test_the_only_node_follows_its_clock() -> None:
    clocks = Clocks(0)
    assert clocks.update(voters=1) == 0
    clocks.own_s = HOUR_S
    assert clocks.update(voters=1) == 60


@pytest.fixture
def ahead_s(monkeypatch: pytest.MonkeyPatch) -> dict[int, float]:
    """By node: how far its clock is ahead of this machine's."""
    offsets: dict[int, float] = defaultdict(float)
    monkeypatch.setattr(
        condition,
        "ClusterTime",
        lambda node, now, epoch_ns: ClusterTime(node, now, lambda: epoch_ns() + round(offsets[node] * SECOND_NS)),
    )
    return offsets


@pytest.mark.slow
@pytest.mark.parametrize("offset_s", [2 * HOUR_S, -2 * HOUR_S])
def test_statements_sweeps_and_commits_go_by_the_clusters_time(
    tmp_path: Path, ahead_s: dict[int, float], offset_s: float
) -> None:
    """All nodes agree on a time that is not this process's, so whatever reads the machine's clock is found."""
    ahead_s.update(dict.fromkeys((1, 2, 3), offset_s))

    def is_now(moment: datetime) -> bool:
        expected = datetime.now(UTC) + timedelta(seconds=offset_s)
        return abs(moment.replace(tzinfo=moment.tzinfo or UTC) - expected) < timedelta(minutes=10)

    with closing(Cluster(tmp_path, retention_s=600)) as cluster:
        cluster.begin(3)
        with cluster.connect() as db:
            db.sql(SESSIONS)
            assert all(map(is_now, db.sql("SELECT now(), clock_timestamp(), max(at) FROM session").fetchone()))
            assert db.sql("SELECT count(*) FROM session").fetchone() == (8,)
            db["note"].update_one({"_id": 1}, {"$currentDate": {"at": True}}, upsert=True)
            assert is_now(db["note"].find_one()["at"])
            before = db.timestamp
            db.sql("DELETE FROM session WHERE id = 1")
            root = cluster.nodes[1].host.database
            assert root.queries.maintenance.sweep().removed <= 1
            root.store.compact()
            assert db.sql(f"SELECT count(*) FROM session AS OF SYSTEM TIME '{before}'").fetchone() == (8,)
            assert db.sql("SELECT count(*) FROM session").fetchone() == (7,)
            assert offset_s < 0 or is_now(moment_of(db.timestamp))  # commits from before the cluster may be later


@pytest.mark.slow
def test_a_leader_whose_clock_jumps_stamps_nothing_by_it_and_hands_over(
    tmp_path: Path, ahead_s: dict[int, float]
) -> None:
    with closing(Cluster(tmp_path)) as cluster:
        cluster.begin(3)
        spread(cluster.any)
        with psycopg.connect(f"postgresql://{cluster.nodes[1].address}/main", autocommit=True) as link:
            link.execute(SESSIONS)
            ahead_s[1] = 2 * HOUR_S

            def leads_nothing() -> bool:
                assert link.execute("SELECT count(*) FROM session").fetchone() == (8,)
                link.execute("UPDATE session SET at = now() WHERE id = 1")
                return not any(replica.raft.leading for replica in cluster.groups(1).node.replicas.values())

            eventually(leads_nothing)
            with pytest.raises(psycopg.errors.UniqueViolation):
                link.execute("INSERT INTO session (id) VALUES (2)")
        eventually(lambda: [node["fault"] for node in status(cluster.any)["nodes"]] == ["clock", None, None])
        with cluster.connect() as db:
            assert moment_of(db.timestamp) < datetime.now(UTC) + timedelta(minutes=10)
        ahead_s[1] = 0
        eventually(lambda: any(replica.is_leading for replica in cluster.groups(1).held()))


@pytest.mark.long
def test_a_node_that_joins_with_a_wrong_clock_serves_and_leads_no_group(
    tmp_path: Path, ahead_s: dict[int, float]
) -> None:
    ahead_s[2] = 2 * HOUR_S
    with closing(Cluster(tmp_path)) as cluster:
        cluster.begin(3)
        spread(cluster.any)
        health = cluster.nodes[2].host.member.health
        assert health.reason == "its clock is wrong (7,200 s ahead)" and not health.sends_clients_away
        assert not any(replica.raft.leading for replica in cluster.groups(2).held())
