"""Statements without a timestamp grant, under a node's lease on the root, in simulated time. script() checks that none
misses a commit that was acknowledged before it began. At the end each rule is left out, and the checker notices."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import partial

import pytest

from phantomdb.cluster.leader import FOLLOWER_LEASE_S, Leader
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.serving import ParticipantServer
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.participant import Participant
from tests.simulator.invariants import Violation
from tests.simulator.transactions.history import Key, Table, Transaction
from tests.simulator.transactions.sessions import Session
from tests.support.cluster.mutants import Mutant
from tests.support.cluster.scenes import A1, B1, R1, A, Script, script
from tests.support.storage.replicas import Node


def lease(scene: Script, node: int) -> None:
    """Gives the node a new lease. The root has no reason to write for a while afterwards."""
    for _ in range(2):
        scene.wait(0.01)
        scene.look(R1, node=node)
    assert scene.machines[node].agent.grants.lease.holds()


def start_leased(scene: Script, node: int, key: Key, pause_s: float = 0) -> Transaction:
    async def steps(session: Session) -> None:
        await session.read_leased([key], pause_s)
        await session.commit()

    return scene.begin(scene.machines[node], steps, "read committed")


def read_leased(scene: Script, node: int, key: Key) -> list[int | None]:
    """What the statement has seen; nothing if it needs a grant."""
    scene.end_of(record := start_leased(scene, node, key))
    return [seen for _, _, seen in record.reads]


def test_a_node_with_a_lease_reads_the_root_and_its_groups_without_a_message() -> None:
    with script() as scene:
        lease(scene, 2)
        scene.cut([2], [1, 3, 4, 5])
        assert [read_leased(scene, 2, key) for key in (R1, A1, B1)] == [[1], [1], []]
        scene.wait(FOLLOWER_LEASE_S)
        assert read_leased(scene, 2, R1) == []


def test_the_root_commits_nothing_without_a_node_that_has_a_lease() -> None:
    with script() as scene:
        lease(scene, 2)
        scene.drop(ROOT, [(1, 2)])
        record = scene.change([], [R1], node=1)
        assert read_leased(scene, 2, R1) == []
        assert FOLLOWER_LEASE_S / 2 < record.ended - record.began < 2 * FOLLOWER_LEASE_S


def test_a_node_that_lags_gets_no_further_lease() -> None:
    with script() as scene:
        lease(scene, 2)
        scene.drop(ROOT, [(1, 2)])
        scene.change([], [R1], node=1)
        scene.start_change([A1], [], node=2)
        scene.wait(0.02)
        record = scene.change([], [R1], node=1)
        assert record.ended - record.began < FOLLOWER_LEASE_S / 4


def test_a_lease_does_not_count_while_an_entry_may_be_committed() -> None:
    with script() as scene:
        lease(scene, 2)
        record = scene.change([], [R1], node=1)
        assert read_leased(scene, 2, R1) in ([], [record.number])


def test_a_caller_with_a_grant_needs_neither_a_settled_log_nor_a_running_lease() -> None:
    with script() as scene:
        lease(scene, 2)
        scene.change([], [R1], node=1)
        grants = scene.machines[2].agent.grants
        assert grants.lease.holds(has_grant=True) and not grants.lease.holds()
        scene.wait(FOLLOWER_LEASE_S)
        assert grants.lease.holds(has_grant=True) and not grants.lease.holds()


@pytest.mark.slow
@pytest.mark.parametrize("is_planned", [True, False])
def test_the_next_leader_of_the_root_waits_for_the_end_of_all_leases(is_planned: bool) -> None:
    with script() as scene:
        lease(scene, 5)
        scene.drop(ROOT, [(source, 5) for source in range(1, 5)])
        leader = scene.machines[1]
        raft = leader.replicas[ROOT].raft
        if is_planned:
            raft.transfer(2, leader.now())
        else:
            raft.leading.step_down(leader.now())
        leader.replicas[ROOT].is_due = True
        leader.host.run_pass()
        scene.until(lambda: scene.leader_of(ROOT) not in (leader, None), 1.5 * FOLLOWER_LEASE_S + 0.1)
        assert scene.change([], [R1], node=scene.leader_of(ROOT).number).outcome == "committed"
        assert read_leased(scene, 5, R1) == []


def test_a_leased_snapshot_has_what_the_nodes_group_has_committed_for_others() -> None:
    with script() as scene:
        lease(scene, 2)
        record = scene.change([], [A1])
        assert read_leased(scene, 2, A1) == [record.number]


def test_a_leased_statement_gives_up_if_another_primary_has_decided_before_it() -> None:
    with script() as scene:
        lease(scene, 4)
        scene.hold("finish")
        record = scene.change([], [A1, B1])
        assert read_leased(scene, 4, B1) == [], "it is prepared"
        held_up = start_leased(scene, 4, B1, pause_s=0.03)
        scene.wait(0.001)
        scene.let_go()
        scene.end_of(held_up)
        assert held_up.reads == [], "it was resolved after the snapshot"
        assert read_leased(scene, 4, B1) == [record.number]


@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_a_parent_in_the_root_stays_for_a_child_whose_group_holds_it(isolation: str) -> None:
    parent, children = Key(ROOT, 0, Table.PARENTS), [Key(group, 0, Table.CHILDREN) for group in (ROOT, 0, 16)]

    async def add_child(session: Session) -> None:
        session.locks_reads = False
        await session.begin()
        assert await session.refer_to(parent) and await session.validate_and_lock([children[1]])
        await session.node.agent.tasks.sleep(1)
        await session.commit()

    async def delete_parent(session: Session) -> None:
        session.locks_reads = False
        await session.begin()
        writes = session.delete([parent, *await session.find(children)])
        if session.is_pessimistic and not await session.validate_and_lock(writes):
            raise RetryableConflict
        await session.commit(writes)

    with script() as scene:
        scene.constraints._parents[0] = parent
        scene.change([], [parent])
        child = scene.begin(scene.machines[2], add_child, "read committed")
        scene.wait(0.1)
        assert scene.participant(A).holders() and not scene.participant(ROOT).holders()
        assert scene.end_of(scene.begin(scene.machines[5], delete_parent, isolation)) == "aborted"
        assert scene.end_of(child) == "committed"


MUTANTS: dict[str, tuple[Mutant, Callable[[], None]]] = {
    "the root commits without a node that has a lease": (
        Mutant(Leader, "_commit", "if now < until", "if False", "real time"),
        test_the_root_commits_nothing_without_a_node_that_has_a_lease,
    ),
    "a hand-over does not wait for leases": (
        Mutant(Leader, "_hand_over", " or self._leased_s(now)", "", "real time"),
        partial(test_the_next_leader_of_the_root_waits_for_the_end_of_all_leases, True),
    ),
    "the successor of a leader that steps down does not wait for leases": (
        Mutant(Raft, "_step_follower", "message.wait_s > 0", "False", "real time"),
        partial(test_the_next_leader_of_the_root_waits_for_the_end_of_all_leases, False),
    ),
    "a group's commits do not move its node's snapshots": (
        Mutant(ParticipantServer, "_begin", "leadership.on_commit = self._grants.advance", "pass", "real time"),
        test_a_leased_snapshot_has_what_the_nodes_group_has_committed_for_others,
    ),
    "a leased statement ignores late versions": (
        Mutant(Participant, "resolve_intents", "max(self._leading.late_ts, commit_ts)", "0", "real time"),
        test_a_leased_statement_gives_up_if_another_primary_has_decided_before_it,
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_a_rule_of_leases_that_is_left_out_breaks_a_promise(name: str) -> None:
    mutant, case = MUTANTS[name]
    with mutant.patch(), pytest.raises(Violation, match=f"^({mutant.complaint}):"):
        case()


def test_a_lease_that_counts_beside_an_entry_that_may_be_committed_breaks_a_promise() -> None:
    with closing(Node()) as empty, pytest.raises(Violation, match=r"^real time:"), script() as scene:
        lease(scene, 2)
        scene.machines[2].agent.grants.lease.log = empty.log
        scene.change([], [R1], node=1)
        read_leased(scene, 2, R1)
