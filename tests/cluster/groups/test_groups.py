"""The life of groups and their replicas, on nodes in this process."""

from __future__ import annotations

import os
import shutil
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.cluster import members
from phantomdb.core.errors import InvalidArgument, NodeFolder
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import Nearby, Server, are_equal, eventually, groups_are_whole, spread, status
from tests.support.cluster.sharded_nodes import Cluster

pytestmark = pytest.mark.slow


def test_groups_are_made_shown_and_found_again_after_a_restart(three: Cluster) -> None:
    assert status(three.any)["spread"] is None
    for replicas, reason in ((5, "take 5 nodes"), (2, "3 or 5"), ("3", "3 or 5")):
        with pytest.raises(InvalidArgument, match=reason):
            ask(nodes_at(three.any.address), "spread", replicas)
    with three.connect() as db:
        db.sql("CREATE TABLE account (id int PRIMARY KEY, money int) PARTITION BY HASH (id)")
        db.sql("INSERT INTO account SELECT n, 100 FROM generate_series(1, 40) n")
    for _ in range(2):
        assert "4 shards of 3 replicas" in CliRunner().invoke(app, ["cluster", "shard", three.any.address]).output
    with pytest.raises(InvalidArgument, match="sharded already"):
        ask(nodes_at(three.any.address), "spread", 5)
    eventually(three.leaders_are_as_mapped)
    eventually(three.is_whole)
    eventually(
        lambda: all(
            replica["bytes"] for group in status(three.any)["spread"]["groups"] for replica in group["replicas"]
        )
    )
    shown = CliRunner().invoke(app, ["cluster", "status", three.any.address]).output
    assert "have 3 replicas, and survive the failure of 1 node" in shown and shown.count("holds") == 8
    for number in (3, 2, 1):
        three.stop(number)
    (three.folder / "1" / "NODE").rename(three.folder / "NODE")
    with pytest.raises(NodeFolder, match="only a share"):
        phantomdb.open(three.folder / "1")
    (three.folder / "NODE").rename(three.folder / "1" / "NODE")
    for number in (1, 2, 3):
        three.start(number)
    eventually(three.is_whole)
    eventually(three.leaders_are_as_mapped)


def test_a_leader_raises_the_format_that_the_first_release_has_stored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(members, "FORMAT", 1)
    monkeypatch.setattr(members, "OLDEST_PEER_FORMAT", 1)
    first = Nearby(tmp_path / "1")
    second = Nearby(tmp_path / "2", first.address)
    try:
        eventually(lambda: status(first)["format"] == members.FORMAT_OF_GROUPS)
        with phantomdb.connect(f"phantomdb://{second.address}") as db:
            db.kv.put(b"key", b"1")
            assert db.kv.get(b"key") == b"1"
            with pytest.raises(phantomdb.PhantomError, match="cluster finalize"):
                db.sql("CREATE TABLE t AS SELECT 1")
    finally:
        second.close()
        first.close()


@pytest.mark.long
def test_the_next_leader_of_the_root_finishes_the_sharding(three: Cluster) -> None:
    three.nodes[1].host.member._sharding.tick = lambda: None
    assert ask(nodes_at(three.any.address), "spread", None)["phase"] == "founding"
    three.stop(1)
    eventually(lambda: three.groups(2).refresh().phase == "spread")
    assert eventually(lambda: status(three.any)["spread"]["survives"] == 0)
    with pytest.raises(InvalidArgument, match="would have no majority"):
        ask(nodes_at(three.any.address), "remove", 2)
    three.start(1)
    eventually(lambda: groups_are_whole(three.any))


@pytest.mark.heavy
def test_a_replica_far_behind_gets_tables_while_its_server_goes_on(three: Cluster) -> None:
    three.sharded_accounts()
    three.stop(3)
    with three.connect() as db:
        for _ in range(12):
            db.sql("UPDATE account SET note = ?", [os.urandom(3000)])
    for replica in three.replicas(8):
        replica.store.flush()
        assert replica.log.start > 1
    three.start(3)
    eventually(three.is_whole)
    assert three.groups(3).replica(8).log.start > 1 and three.nodes[3].host.moves == 0


def test_a_replica_whose_folder_is_gone_comes_back_under_another_number(three: Cluster) -> None:
    three.sharded_accounts()
    three.stop(2)
    shutil.rmtree(three.folder / "2" / "groups" / "16.1000002")
    three.start(2)
    eventually(lambda: three.leader(16).raft.members.all == (1000001, 1000003, 2000002))
    eventually(three.is_whole)


@pytest.mark.long
def test_a_node_that_takes_the_place_of_a_lost_one_gets_its_groups(three: Cluster) -> None:
    three.sharded_accounts()
    three.stop(3)
    three.start(4)
    ask(nodes_at(three.any.address), "remove", 3)
    eventually(lambda: all(group.nodes == (1, 2, 4) for group in three.groups(1).refresh().groups))
    eventually(three.is_whole)


def test_a_change_of_the_map_moves_a_replica_even_the_leader(three: Cluster) -> None:
    three.sharded_accounts()
    ask(nodes_at(three.any.address), "balance", True, None)
    three.start(4)
    old = three.leader(24).raft.replica
    three.change_map(
        lambda group_map: group_map.with_group(
            replace(group_map.by_number[24].without(old).with_replica_on(4), leader=4)
        )
    )
    folder = three.folder / str(members.node_of(old)) / "groups"
    eventually(lambda: sorted(name[:2] for name in os.listdir(folder)) == ["00", "08", "16"])
    eventually(lambda: three.leader(24).raft.replica == 2000004)
    eventually(three.is_whole)


@pytest.mark.long
@pytest.mark.parametrize("lease_reads", [False, True])
def test_an_idle_group_goes_quiet_and_a_read_wakes_it(tmp_path: Path, lease_reads: bool) -> None:
    with closing(Cluster(tmp_path, lease_reads=lease_reads)) as three:
        spread(three.begin(3).any)
        eventually(three.leaders_are_as_mapped)
        leader = eventually(lambda: (found := three.leader(0)).raft.leading.is_quiet and found)
        eventually(lambda: leader.raft.lease_until < time.monotonic())
        term = leader.raft.term
        for replica in three.replicas(0):
            replica.catch_up(60)
        eventually(lambda: bool(leader.log.replica.strict_ts()) == lease_reads)
        assert leader.raft.term == term


def test_groups_share_threads_and_the_budgets_of_memory(three: Cluster) -> None:
    def count(name: str) -> int:
        return sum(thread.name == name for thread in threading.enumerate())

    before = count("phantomdb-flush"), count("phantomdb-groups-flush")
    three.sharded_accounts()
    assert (count("phantomdb-flush"), count("phantomdb-groups-flush")) == (before[0], before[1] + 3)
    options = three.any.host.database.options
    allowed = options.block_cache_bytes + options.memtable_bytes
    stores = [replica.store for replica in three.groups(1).node.replicas.values()]
    assert len(stores) == 5
    eventually(lambda: 0.8 * allowed < sum(store.stats()["cache_budget_bytes"] for store in stores) <= allowed)
    with three.connect() as db:  # many times a memtable of its hash slot
        db.sql("CREATE TABLE line (head int, id int, text text, PRIMARY KEY (head, id)) PARTITION BY HASH (head)")
        db.sql("INSERT INTO line SELECT 1, n, repeat(md5(n::text), 100) FROM generate_series(1, 3000) n")
        assert db.sql("SELECT count(*) FROM line WHERE head = 1").fetchone() == (3000,)
    eventually(lambda: any(store.stats()["flushes"] for store in stores[1:]))


@pytest.mark.long
def test_five_replicas_survive_two_killed_nodes_even_while_they_are_made(tmp_path: Path) -> None:
    servers = [Server(tmp_path / "1")]
    try:
        servers += [Server(tmp_path / str(number), "--join", servers[0].address) for number in range(2, 6)]
        eventually(lambda: are_equal(servers[0], 5))
        with phantomdb.connect(servers[4].url) as db:
            db.sql("CREATE TABLE item (id int PRIMARY KEY, name text UNIQUE) PARTITION BY HASH (id)")
            db.sql("INSERT INTO item SELECT n, n::text FROM generate_series(1, 20000) n")
            eventually(lambda: ask(nodes_at(servers[4].address), "spread", 5)["phase"] != "founding")
            leader = status(servers[4])["leader"]
            killed = [servers[leader - 1], servers[leader % 4]]
            for server in killed:
                server.process.kill()
            survivor = next(server for server in servers if server not in killed)
            eventually(lambda: status(survivor)["spread"]["phase"] == "spread")
            assert eventually(lambda: db.sql("SELECT count(*) FROM item WHERE name <> ''").fetchone()) == (20000,)
            assert "all 8" in str(db.sql("EXPLAIN SELECT * FROM item").fetchall())
        for server in killed:
            server.kill()
            server.start("--join", survivor.address)
        eventually(lambda: status(survivor)["spread"]["survives"] == 2)
    finally:
        for server in servers:
            server.kill()


@pytest.mark.long
def test_what_prepared_transactions_have_stored_is_freed(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path, retention_s=4.0, value_file_bytes=2 << 20)) as cluster:
        cluster.begin(3).sharded_accounts()
        with cluster.connect() as db:
            for first in range(100, 3100, 300):
                db.sql(
                    "INSERT INTO account SELECT n, 0, ? FROM generate_series(?::int, ?) n",
                    [os.urandom(1000), first, first + 299],
                )

        def value_bytes() -> int:
            for replica in cluster.groups(1).held():
                replica.store.flush()
            return sum(replica.store.stats()["value_bytes"] for replica in cluster.groups(1).held())

        assert value_bytes()
        eventually(lambda: not value_bytes())
