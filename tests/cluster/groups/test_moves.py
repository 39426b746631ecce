"""Nodes come and go, and the commands that move groups; on nodes in this process."""

from __future__ import annotations

import os
import re
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from phantomdb.cli.app import app
from phantomdb.cli.cluster import _stopped_without
from phantomdb.cluster import checkpoints
from phantomdb.cluster.identity import Identity, packed
from phantomdb.cluster.members import node_of
from phantomdb.cluster.replica import LocalReplica
from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import eventually, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster

pytestmark = pytest.mark.slow


def command(cluster: Cluster, name: str, *words: object) -> str:
    result = CliRunner().invoke(app, ["cluster", name, cluster.any.address, *map(str, words)], catch_exceptions=False)
    return result.output


def order(cluster: Cluster, *words: object) -> None:
    ask(nodes_at(cluster.any.address), *words)


def balance(cluster: Cluster) -> dict[str, Any]:
    return status(cluster.any)["spread"]["balance"]


def held(cluster: Cluster) -> Counter[int]:
    return Counter(
        replica["node"] for group in status(cluster.any)["spread"]["groups"] for replica in group["replicas"]
    )


@pytest.mark.heavy
def test_a_node_takes_its_share_and_another_is_drained_and_removed(three: Cluster) -> None:
    assert "holds no shards" in command(three, "drain", 2)
    with pytest.raises(InvalidArgument, match="has no shards"):
        order(three, "balance", True, None)
    three.sharded_accounts()
    with pytest.raises(InvalidArgument, match="cannot move"):
        order(three, "drain", 2)
    three.start(4)
    assert "as even as they can be" in command(three, "balance")
    assert held(three) == dict.fromkeys((1, 2, 3, 4), 3)
    assert sorted(group["leader"] for group in status(three.any)["spread"]["groups"]) == [1, 2, 3, 4]
    assert "node 1 holds no shards" in command(three, "drain", 1)
    assert "Node 1 is drained, and can be removed." in command(three, "status")
    eventually(lambda: not os.listdir(three.folder / "1" / "groups"))
    command(three, "remove", 1)
    three.stop(1)
    eventually(lambda: not balance(three)["draining"])
    eventually(three.is_whole)
    for node in (2, 3, 4):  # one of them leads the root
        with pytest.raises(InvalidArgument, match=r"cannot move|would have no majority"):
            order(three, "remove", node)
    three.stop(4)
    eventually(lambda: "not for" in command(three, "status"))
    eventually(lambda: status(three.any)["spread"]["survives"] == 0)
    assert "should have 3 replicas, and the cluster is down to 2 nodes" in command(three, "remove", 4)
    eventually(lambda: "Some shards have fewer than 3 replicas" in command(three, "balance"))


@pytest.mark.heavy
@pytest.mark.parametrize("loses_replica", [False, True])
def test_a_leader_that_has_to_leave_waits_for_read_committed(
    three: Cluster, monkeypatch: pytest.MonkeyPatch, loses_replica: bool
) -> None:
    monkeypatch.setattr("phantomdb.cluster.transactions.draining.PATIENCE_S", 3600.0)
    three.sharded_accounts()
    order(three, "balance", True, None)
    eventually(three.leaders_are_as_mapped)
    group = three.groups(1).map.by_number[8]
    target = 4 if loses_replica else group.leader % 3 + 1
    replicas = tuple(
        2_000_004 if loses_replica and node_of(replica) == group.leader else replica for replica in group.replicas
    )
    if loses_replica:
        three.start(4)
    with three.connect() as db, db.transaction(isolation="read committed") as holding:
        holding.sql("UPDATE account SET note = 'held'")
        three.change_map(
            lambda group_map: group_map.with_group(
                replace(
                    group,
                    leader=target,
                    replicas=replicas,
                    leaving=tuple({*group.replicas} - {*replicas}),
                    serial=group.serial + loses_replica,
                )
            )
        )
        eventually(lambda: "Held up: the change of leader of shard 8 waits for open" in command(three, "status"))
    eventually(lambda: three.groups(1).leader(8) == target)
    with three.connect() as db:
        assert db.sql("SELECT count(*) FROM account WHERE note = 'held'").fetchone() == (ACCOUNTS,)


def test_status_says_who_answers_after_the_leader_is_lost_and_without_one(three: Cluster) -> None:
    def answers() -> list[str]:
        return re.findall(r"(?m)^[123] +\S+ +\w+ +(yes|not for|no|\?)", command(three, "status"))

    eventually(lambda: all(len(node.host.member.node.connected) == 2 for node in three.nodes.values()))  # to be missed
    leader = three.nodes[1].host.member.node
    leader.hand_over = lambda _timeout_s: False  # so the next leader never hears from it
    three.stop(1)
    eventually(lambda: status(three.any)["leader"] in (2, 3) and answers() == ["not for", "yes", "yes"])
    three.stop(2)
    eventually(lambda: not status(three.any)["leader"] and answers() == ["not for", "not for", "yes"])


def test_status_promises_no_spare_node_while_the_first_voter_is_still_needed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Three nodes vote as soon as the change from one voter begins. But until it ends, nobody leads without that."""
    with closing(Cluster(tmp_path)) as three:
        with monkeypatch.context() as patch:
            patch.setattr("phantomdb.cluster.leader.Leader._end_change", lambda *_: None)
            for number in (1, 2, 3):
                three.start(number)
            eventually(
                lambda: (
                    [(node["role"], node["lag_s"], node["problem"]) for node in status(three.any)["nodes"]]
                    == [("leader", 0, None), ("voter", 0, None), ("voter", 0, None)]
                )
            )
            assert status(three.any)["survives"] == 0
        eventually(lambda: status(three.any)["survives"] == 1)


def test_status_names_a_zone_whose_loss_stops_something() -> None:
    def cluster(zones: str, *groups: tuple[int, ...]) -> dict[str, Any]:
        return {
            "nodes": [{"node": node, "zone": zone, "role": "voter"} for node, zone in enumerate(zones, 1)],
            "spread": {
                "groups": [
                    {"group": number, "replicas": [{"node": node, "role": "leader"} for node in its]}
                    for number, its in enumerate(groups)
                ]
            },
        }

    assert [_stopped_without(zone, cluster("abcab", (1, 2, 3), (1, 2, 5))) for zone in "abc"] == ["", "shard 1", ""]
    assert [_stopped_without(zone, cluster("aab", (1, 2, 3))) for zone in "ab"] == ["the whole cluster", ""]


@pytest.mark.heavy
def test_a_move_shows_how_far_it_is_and_ends_if_its_target_is_lost(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    three.sharded_accounts()
    assert "balancing is paused" in command(three, "balance", "--pause")
    with three.connect() as db:
        for _ in range(12):
            db.sql("UPDATE account SET note = ?", [os.urandom(3000)])
    for replica in three.replicas(8):
        replica.store.flush()
    three.start(4)
    answer = checkpoints.answer
    with monkeypatch.context() as patch:  # only the first file arrives
        patch.setattr(
            "phantomdb.cluster.copying.answer",
            lambda request, source: None if request.file else answer(request, source),
        )
        eventually(lambda: not balance(three)["waits"])
        order(three, "move", 8, 2, 4)
        eventually(lambda: any(0 < move["copied"] < move["bytes"] for move in balance(three)["moves"]))
        assert "Moving shard 8 from node 2 to node 4, " in command(three, "status")
        three.stop(4)
        eventually(lambda: "Held up: node 4 does not answer; the move to it" in command(three, "status"))
        patch.setattr("phantomdb.cluster.groups.balancer.GIVE_UP_S", 0.1)
        eventually(lambda: held(three) == {1: 4, 2: 4, 3: 4})
    three.start(4)
    eventually(lambda: not balance(three)["waits"])
    assert command(three, "move", 8, 3, 4).endswith("shard 8 is on node 4, and not on node 3\n")
    assert command(three, "transfer", 4, "--group", 8).endswith("node 4 leads shard 8\n")
    assert "paused" in command(three, "balance") and held(three) == {1: 4, 2: 4, 3: 3, 4: 1}
    eventually(three.is_whole)


@pytest.mark.heavy
def test_a_new_replica_gets_a_checkpoint_if_the_log_has_lost_a_large_value(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path, log_kept_bytes=64 << 20, retention_s=0)) as three:
        three.begin(3).sharded_accounts()
        order(three, "balance", True, None)
        with three.connect() as db:
            db.sql("UPDATE account SET note = ?", [os.urandom(9000)])
            db.sql("UPDATE account SET note = NULL")

        def has_lost_one(replica: LocalReplica) -> bool:
            replica.store.compact()
            return not any(name.endswith(".values") for name in os.listdir(replica.store.directory))

        eventually(lambda: all(map(has_lost_one, three.replicas(8))))
        three.start(4)
        eventually(lambda: order(three, "move", 8, 2, 4) is None)
        eventually(lambda: held(three)[2] == 3 and three.is_whole())


@pytest.mark.heavy
def test_a_node_that_is_dead_for_long_is_replaced(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.cluster.groups.admin_commands.REPLACE_AFTER_S_MIN", 0)
    three.sharded_accounts()
    three.stop(3)
    eventually(lambda: "after 300 s its replicas are replaced" in command(three, "status"))
    command(three, "balance", "--replace-after-s", 3)
    eventually(lambda: "no node is free for a replica of shards 0, 8, 16, 24" in command(three, "status"))
    three.start(4)
    eventually(lambda: held(three) == {1: 4, 2: 4, 4: 4})
    eventually(three.is_whole)


def test_a_zone_survives_a_move() -> None:
    own, other = Identity("", 1, "a"), Identity("", 2, "b")
    own.move("peer", "client", "http", "east")
    location = own.move("peer", "client", "http")
    assert (location.zone, location.version) == ("east", 1)
    other.learn(packed([location]))
    assert other.zones() == {1: "east"}
    other.learn(packed([own.move("peer", "client", "http", "")]))
    assert other.zones() == {}
