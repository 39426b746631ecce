"""A split meets transactions and old maps, one scripted case each; and a rule left out is noticed (scenes.py)."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from unittest import mock

import pytest

from phantomdb.cluster.groups.splits import Splits
from phantomdb.cluster.transactions.draining import DRAIN_S
from phantomdb.cluster.transactions.messages import Moved
from phantomdb.cluster.transactions.serving import ParticipantServer
from phantomdb.core.storage.sharding.participant import Participant
from tests.simulator.invariants import Violation
from tests.simulator.transactions.history import Key
from tests.support.cluster.mutants import Mutant
from tests.support.cluster.scenes import A1, B1, B2, SWEPT_S, A, Script, script

pytestmark = pytest.mark.slow

UPPER = 8  # the group that comes from A
U1, U2 = Key(UPPER, 1), Key(UPPER, 2)


@contextmanager
def splitting(unaware: int = 0) -> Iterator[Script]:
    """The node `unaware` keeps its old map."""
    with script() as scene, ExitStack() as patches:
        scene.allow_splits()
        assert scene.change([], [U1]).outcome == "committed"  # transaction 2
        if unaware:
            old = scene.machines[unaware].manager
            patches.enter_context(mock.patch.object(old, "refresh", return_value=old.refresh()))
        yield scene


def test_a_split_waits_for_a_prepared_transaction_and_lets_others_pass() -> None:
    with splitting() as scene:
        scene.hold("commit")
        record = scene.start_change([], [U1, B1, B2])
        scene.until(lambda: scene.held)
        scene.split(A)
        scene.wait(2)
        other = scene.change([], [U2, Key(16, 0), Key(-1, 0)], node=3)
        assert other.outcome == "committed" and other.ended - other.began < DRAIN_S / 2
        was_split = UPPER in scene.places
        scene.let_go()
        scene.until(scene.is_at_rest)
        assert scene.look(U1, B1) == [record.number] * 2 and UPPER in scene.places and not was_split


def test_a_split_waits_for_intents() -> None:
    with splitting() as scene:
        record, go_on = scene.paused([U1], [U1], isolation="read committed")
        scene.split(A)
        scene.wait(3)
        scene.change([], [U1], node=3)
        go_on()
        assert scene.end_of(record) == "committed"
        scene.until(scene.is_at_rest)
        assert scene.look(U1) == [record.number] and UPPER in scene.places


def test_a_split_succeeds_in_a_group_that_always_has_intents() -> None:
    with splitting() as scene:
        _, go_on = scene.paused([], [A1], isolation="read committed")
        scene.split(A)
        for number in range(2, 12):  # each ends only after the next has begun
            go_on, before = scene.paused([], [Key(A, number % 3)], isolation="read committed")[1], go_on
            before()
        assert UPPER in scene.places
        go_on()


def test_a_transaction_begun_before_a_split_is_validated_in_the_new_group() -> None:
    with splitting() as scene:
        (stale, go_on), (sound, go_on_too) = scene.paused([U1], [A1]), scene.paused([U2], [U2, B1])
        scene.change([], [U1], node=3)
        scene.split(A)
        scene.until(scene.is_at_rest)
        go_on()
        go_on_too()
        assert (scene.end_of(stale), scene.end_of(sound)) == ("aborted", "committed")
        assert "too old" not in str(stale.error)


@pytest.mark.parametrize("leader", [2, 3])
def test_a_node_with_an_old_map_is_refused_by_each_leader(leader: int) -> None:
    with splitting(unaware=5) as scene:
        scene.split(A)
        scene.until(scene.is_at_rest)
        scene.lead(A, leader)
        scene.change([], [U1], node=3)
        records = [scene.change([U1], []), scene.change([], [U1]), scene.change([], [U1, B1, B2])]
        assert all(isinstance(record.error, Moved) for record in records)
        assert scene.change([A1], [A1]).outcome == "committed"


def test_a_split_without_a_majority_is_taken_back() -> None:
    with splitting() as scene:
        scene.drop(A, [(2, 1), (2, 3)])
        scene.split(A)
        scene.until(lambda: scene.participant(A).is_handing_over)
        with mock.patch.object(Splits, "turn"):
            scene.until(lambda: scene.leader_of(A) not in (None, scene.machines[2]))
            record = scene.change([U1], [U1])
            assert record.outcome == "committed" and UPPER not in scene.places
        scene.mend()
        scene.until(scene.is_at_rest)
        assert scene.look(U1) == [record.number] and UPPER in scene.places


def test_a_primary_with_an_old_map_keeps_the_outcome_that_the_new_group_needs() -> None:
    with splitting(unaware=4) as scene:
        scene.split(A)
        scene.until(scene.is_at_rest)
        scene.hold("finish")
        record = scene.change([], [U1, B1, B2])
        scene.machines[5].crash()
        scene.machines[5].start()
        scene.hold("resolve", source=scene.leader_of(UPPER).number)
        scene.look(A1)
        scene.wait(SWEPT_S)
        scene.held.clear()
        scene.let_go()
        assert scene.look(U1, B1) == [record.number] * 2


@pytest.mark.parametrize(
    ("mutant", "case"),
    [
        (
            Mutant(Participant, "_keep", "if_no_intents and", "False and", "atomic|reads|replicas|liveness"),
            test_a_split_waits_for_a_prepared_transaction_and_lets_others_pass,
        ),
        (
            Mutant(
                Participant, "__init__", "None if group == ROOT else", "None if True else", "reads|replicas|timestamps"
            ),
            partial(test_a_node_with_an_old_map_is_refused_by_each_leader, 3),
        ),
        (
            Mutant(ParticipantServer, "_prepared", "asked.count > participant.hash_slot_count", "False", "atomic"),
            test_a_primary_with_an_old_map_keeps_the_outcome_that_the_new_group_needs,
        ),
    ],
)
def test_a_rule_of_splits_that_is_left_out_breaks_a_promise(mutant: Mutant, case: Callable[[], None]) -> None:
    with (
        mutant.patch(),
        mock.patch("phantomdb.cluster.transactions.splitting._hold_back", return_value=set()),
        pytest.raises(Violation, match=f"^({mutant.complaint}):"),
    ):
        case()
