"""Messages go around a cut link. A node that still gets no timestamp grants leaves its groups to nodes that do."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from math import inf
from pathlib import Path
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from phantomdb.cli.app import app
from phantomdb.cluster.control import root_contact
from phantomdb.cluster.control.condition import Condition, Conditions, packed
from phantomdb.cluster.control.root_contact import CUT_OFF_S, HEALED_S, RootContact
from phantomdb.cluster.faults import unfit_nodes
from phantomdb.cluster.messages import Append
from phantomdb.protocol.servers import Target
from phantomdb.protocol.sockets import shown
from phantomdb.server.cluster import server_of_node
from phantomdb.server.listening import reserve
from tests.support.cluster.lock_clients import lead_root
from tests.support.cluster.servers import eventually, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster

LEADER, CUT, OTHER = 1, 2, 3


def test_an_election_cuts_nobody_off_however_long_it_takes() -> None:
    """Another node notices the old leader's end a second later than this one, and the new leader a second earlier."""
    contact = RootContact()
    contact.update(0, True, [])
    for now, reported in ((100, (0, 100)), (101, (0, 101)), (130, (0, 101)), (150, (150, 150)), (161, (160, 161))):
        contact.update(now, False, [reported])
        assert not contact.is_cut_off


@pytest.mark.parametrize("since", [0, -inf])
def test_a_node_is_cut_off_until_its_contact_has_lasted(since: float) -> None:
    contact = RootContact()
    contact.update(100, False, [(since, 100)])
    assert not contact.is_cut_off
    contact.update(100 + CUT_OFF_S, False, [(since, 100 + CUT_OFF_S)])
    for now in range(110, 131):  # the link comes and goes
        contact.update(now, now % 2 == 0, [])
        assert contact.is_cut_off
    contact.update(130 + HEALED_S, True, [])
    assert not contact.is_cut_off


def test_a_node_stays_cut_off_over_its_restart_until_it_reports_contact() -> None:
    conditions = Conditions(OTHER, Mock(now=lambda: 0.0, epoch_ns=lambda: 0), Mock())
    for fault, contact_s, expected in (("cut_off", 0, "cut_off"), ("", 0, "cut_off"), ("", 1, None), ("", 0, None)):
        conditions.learn(CUT, packed(Condition(0, 0, fault=fault, contact_s=contact_s)))
        assert conditions.faults().get(CUT) == expected


def test_a_node_with_a_wrong_clock_may_take_over_from_one_that_is_cut_off() -> None:
    assert unfit_nodes({1: "disk_full", 2: "cut_off", 3: "clock"}) == {1, 2}
    assert unfit_nodes({1: "disk_full", 3: "clock"}) == {1, 3}


@contextmanager
def blocked(cluster: Cluster, source: int, target: int) -> Iterator[None]:
    """The source's connections to the target go to a port on which nobody listens."""
    member = cluster.nodes[source].host.member
    connect, location, ask = member.node.transport.connect, member.identity.locations[target], server_of_node.ask_once

    def ask_unless_cut(nodes: Target, what: str, *arguments: object) -> object:
        if what == "places" and arguments[1] == source and location.client in map(shown, nodes.servers.addresses):
            raise ConnectionRefusedError
        return ask(nodes, what, *arguments)

    with closing(reserve("127.0.0.1")) as port, pytest.MonkeyPatch.context() as patch:
        closed = {location.peer: f"127.0.0.1:{port.getsockname()[1]}"}
        patch.setattr(member.node.transport, "connect", lambda node, to: connect(node, closed.get(to, to)))
        patch.setattr(server_of_node, "ask_once", ask_unless_cut)
        yield


def leads(cluster: Cluster, number: int) -> bool:
    return any(replica.raft.leading for replica in cluster.groups(number).held())


def shard(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(root_contact, "HEALED_S", 0.5)
    cluster.sharded_accounts()
    lead_root(cluster, LEADER)
    eventually(lambda: cluster.leaders_are_as_mapped() and leads(cluster, CUT))


def write_without_the_cut_node(cluster: Cluster) -> None:
    conditions = cluster.nodes[OTHER].host.member.gossip.conditions
    eventually(lambda: conditions.faults() == {CUT: "cut_off"} and not leads(cluster, CUT))
    with cluster.connect(OTHER) as db:
        assert eventually(lambda: db.sql("UPDATE account SET note = 'seen'").row_count) == ACCOUNTS
    assert not leads(cluster, CUT)


@pytest.mark.slow
@pytest.mark.heavy
def test_all_nodes_write_all_rows_around_a_cut_link(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    shard(three, monkeypatch)
    note = os.urandom(300_000)  # it travels in pieces
    for source, target in ((CUT, OTHER), (LEADER, CUT)):
        with blocked(three, source, target):
            eventually(lambda link=[source, target]: [*map(list, status(three.any)["cut_links"])] == [link])
            said = CliRunner().invoke(app, ["cluster", "status", three.any.address]).output
            assert f"The link between nodes {source} and {target} is cut" in said
            for node in three.nodes.values():
                with three.connect(node.host.member.replica) as db:
                    assert eventually(lambda: db.sql("UPDATE account SET note = NULL").row_count) == ACCOUNTS
                    assert eventually(lambda: db.sql("UPDATE account SET note = ? WHERE id < 9", [note]).row_count) == 8
            asking, asked = three.nodes[source].host.member, three.nodes[target]
            assert asking.server.exchange(asked.address, asking.gossip._own(), True)[0] == target
            unready = [number for number, node in three.nodes.items() if node.host.member.health.sends_clients_away]
            assert unready == [CUT] * (source == LEADER)
        eventually(lambda: not status(three.any)["cut_links"])
    eventually(three.is_whole)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("count", "links"),
    [
        (3, [(LEADER, CUT), (CUT, LEADER)]),
        pytest.param(3, [(LEADER, CUT)], marks=pytest.mark.long),
        pytest.param(3, [(CUT, LEADER)], marks=pytest.mark.long),
        pytest.param(5, [(LEADER, CUT), (CUT, LEADER)], marks=pytest.mark.long),
    ],
)
def test_a_node_without_a_detour_to_the_leader_leads_no_group(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int, links: list[tuple[int, int]]
) -> None:
    with closing(Cluster(tmp_path, durability="none")) as cluster:
        shard(cluster.begin(count), monkeypatch)
        for number in cluster.nodes:
            cluster.groups(number).node.transport.routes.patience_s = inf
        with ExitStack() as cuts:
            for link in links:
                cuts.enter_context(blocked(cluster, *link))
            write_without_the_cut_node(cluster)
        eventually(lambda: leads(cluster, CUT) and cluster.is_whole())


@pytest.mark.long
def test_a_node_leads_no_group_while_it_gets_heartbeats_of_the_root_but_no_entries(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    shard(three, monkeypatch)
    raft = three.groups(CUT).node.raft
    with monkeypatch.context() as patch:
        patch.setattr(raft, "step", lambda message, now, step=raft.step: type(message) is Append or step(message, now))
        three.nodes[LEADER].host.database.kv.put(b"missed", b"")
        three.nodes[OTHER].host.member.transactions.catch_up()
        write_without_the_cut_node(three)
    eventually(lambda: leads(three, CUT) and three.is_whole())
