"""The life of groups and their replicas, on nodes in this process. Rows go straight into the groups' stores."""
from __future__ import annotations

import os
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace
from servers import Nearby, are_equal, eventually, groups_are_whole, spread, status
from typer.testing import CliRunner

from phantomdb.cli.app import app
from phantomdb.cluster import members
from phantomdb.cluster.groups import keeper
from phantomdb.cluster.groups.keeper import Groups
from phantomdb.cluster.replica import LocalReplica
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.questions import ask, nodes_at

PREFIX = 0x6B
SMALL_LOG = {"log_kept_bytes": 0, "log_segment_bytes": 256 << 10}


class Cluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.nodes: dict[int, Nearby] = {}

    def start(self, number: int) -> Nearby:
        join = self.any.address if self.nodes else None      # after a restart all have new ports
        self.nodes[number] = Nearby(self.folder / str(number), join, **SMALL_LOG)
        return self.nodes[number]

    def stop(self, number: int) -> None:
        self.nodes.pop(number).close()

    @property
    def any(self) -> Nearby:
        return next(iter(self.nodes.values()))

    def groups(self, number: int) -> Groups:
        return self.nodes[number].home.member.groups

    def replicas(self, group: int) -> list[LocalReplica]:
        return [replica for number in self.nodes if (replica := self.groups(number).replica(group))]

    def leader(self, group: int) -> LocalReplica:
        return eventually(lambda: next((replica for replica in self.replicas(group) if replica.is_leading), None))

    def put(self, group: int, key: bytes, value: bytes) -> None:
        eventually(lambda: KeySpace(self.leader(group).store.engine, PREFIX).put(key, value) is None)

    def has(self, group: int, key: bytes, value: bytes, count: int = 3) -> bool:
        return [KeySpace(replica.store.engine, PREFIX).get(key) for replica in self.replicas(group)] == [value] * count

    def change_map(self, change: Any) -> None:
        def attempt() -> bool:
            groups = self.groups(status(self.any)["leader"])
            return bool(groups.change(change(groups.refresh())))

        eventually(attempt)

    def leaders_are_as_mapped(self) -> bool:
        known = self.groups(min(self.nodes)).refresh()
        return all(self.groups(number).leader(group.number) == group.leader
                   for group in known.groups for number in self.nodes)


@pytest.fixture
def three(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    monkeypatch.setattr(keeper, "STAY_S", 0.5)
    cluster = Cluster(tmp_path)
    try:
        for number in (1, 2, 3):
            cluster.start(number)
        eventually(lambda: are_equal(cluster.any, 3))
        yield cluster
    finally:
        for number in sorted(cluster.nodes, reverse=True):
            cluster.stop(number)


def test_groups_are_made_shown_and_found_again_after_a_restart(three: Cluster) -> None:
    assert status(three.any)["spread"] is None
    for replicas, reason in ((5, "take 5 nodes"), (2, "3 or 5"), ("3", "3 or 5")):
        with pytest.raises(InvalidArgument, match=reason):
            ask(nodes_at(three.any.address), "spread", replicas)
    assert "4 groups of 3 replicas" in CliRunner().invoke(app, ["cluster", "spread", three.any.address]).output
    with pytest.raises(InvalidArgument, match="spread already"):
        ask(nodes_at(three.any.address), "spread", 5)
    eventually(three.leaders_are_as_mapped)
    for group in (0, 8, 16, 24):
        three.put(group, b"key", b"%d" % group)
    eventually(lambda: groups_are_whole(three.any))
    shown = CliRunner().invoke(app, ["cluster", "status", three.any.address]).output
    assert "have 3 replicas, and survive the failure of 1 node" in shown and shown.count("holds") == 8
    for number in (3, 2, 1):
        three.stop(number)
    for number in (1, 2, 3):
        three.start(number)
    eventually(lambda: all(three.has(group, b"key", b"%d" % group) for group in (0, 8, 16, 24)))
    eventually(three.leaders_are_as_mapped)


def test_spreading_waits_for_finalize(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(members, "FORMAT", 1)
    first = Nearby(tmp_path / "1")
    second = Nearby(tmp_path / "2", first.address)
    try:
        with pytest.raises(InvalidArgument, match="cluster finalize"):
            ask(nodes_at(first.address), "spread", None)
    finally:
        second.close()
        first.close()


def test_the_next_leader_of_the_root_finishes_the_spreading(three: Cluster) -> None:
    three.nodes[1].home.member._spreading.tick = lambda: None
    assert ask(nodes_at(three.any.address), "spread", None)["phase"] == "founding"
    three.stop(1)
    eventually(lambda: three.groups(2).refresh().phase == "spread")
    assert eventually(lambda: status(three.any)["spread"]["survives"] == 0)
    with pytest.raises(InvalidArgument, match="would have no majority"):
        ask(nodes_at(three.any.address), "remove", 2)
    three.start(1)
    eventually(lambda: groups_are_whole(three.any))


def test_a_replica_far_behind_gets_tables_while_its_server_goes_on(three: Cluster) -> None:
    spread(three.any)
    three.stop(3)
    for number in range(120):
        three.put(8, b"%d" % number, os.urandom(3000))
    three.put(8, b"last", b"value")
    for replica in three.replicas(8):
        replica.store.flush()
        assert replica.log.start > 1
    three.start(3)
    eventually(lambda: three.has(8, b"last", b"value"))
    assert three.groups(3).replica(8).log.start > 1 and three.nodes[3].home.moves == 0
    three.put(8, b"later", b"value")
    eventually(lambda: three.has(8, b"later", b"value"))


def test_a_replica_whose_folder_is_gone_comes_back_under_another_number(three: Cluster) -> None:
    spread(three.any)
    three.put(16, b"key", b"value")
    three.stop(2)
    shutil.rmtree(three.folder / "2" / "groups" / "16.1000002")
    three.start(2)
    eventually(lambda: three.has(16, b"key", b"value") and groups_are_whole(three.any))
    assert three.leader(16).raft.members.voters == (1000001, 1000003, 2000002)


def test_a_node_that_takes_the_place_of_a_lost_one_gets_its_groups(three: Cluster) -> None:
    spread(three.any)
    three.put(0, b"key", b"value")
    three.stop(3)
    three.start(4)
    ask(nodes_at(three.any.address), "remove", 3)
    eventually(lambda: three.has(0, b"key", b"value") and groups_are_whole(three.any))
    assert all(group.nodes == (1, 2, 4) for group in three.groups(1).refresh().groups)


def test_a_change_of_the_map_moves_a_replica_even_the_leader(three: Cluster) -> None:
    spread(three.any)
    three.put(24, b"key", b"value")
    three.start(4)
    old = three.leader(24).raft.replica
    three.change_map(lambda known: known.with_group(
        replace(known.by_number[24].without(old).with_replica_on(4), leader=4)))
    folder = three.folder / str(members.node_of(old)) / "groups"
    eventually(lambda: sorted(name[:2] for name in os.listdir(folder)) == ["00", "08", "16"])
    eventually(lambda: three.has(24, b"key", b"value") and three.leader(24).raft.replica == 2000004)
    eventually(lambda: groups_are_whole(three.any))


def test_an_idle_group_goes_quiet_and_a_read_wakes_it(three: Cluster) -> None:
    spread(three.any)
    eventually(three.leaders_are_as_mapped)
    leader = eventually(lambda: (found := three.leader(0)).raft.leading.is_quiet and found)
    eventually(lambda: leader.raft.lease_until < time.monotonic())
    term = leader.raft.term
    for replica in three.replicas(0):
        replica.catch_up(60)
    eventually(leader.log.replica.strict_ts)
    assert leader.raft.term == term
