"""Checkers that have never failed prove nothing: each is shown a mistake."""

from __future__ import annotations

import re
from unittest import mock

import pytest

from phantomdb.cluster.raft import Raft
from tests.simulator.invariants import Invariants, Violation
from tests.simulator.linearizability import Call, is_linearizable
from tests.simulator.machine import Store
from tests.simulator.simulation import Simulation
from tests.support.cluster.mutants import MUTANTS, Mutant

SEEDS = 400


def complaint(pattern: str, first: int = 0) -> str:
    """What the first seed says of which the complaint is this one."""
    for seed in range(first, first + SEEDS):
        try:
            Simulation(seed).run()
        except Violation as violation:
            if re.search(pattern, str(violation)):
                return str(violation)
    raise AssertionError(f"no seed says: {pattern}")


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("name", MUTANTS)
def test_the_checkers_find_each_mutant(name: str) -> None:
    mutant = MUTANTS[name]
    with mutant.patch():
        assert "seed" in complaint(mutant.complaint, mutant.seed)


@pytest.mark.slow
@pytest.mark.heavy
def test_replicas_that_apply_different_entries_are_found() -> None:
    hasty = Mutant(Raft, "_append_entries", "self._learn_commit(message.committed)", "self.commit(last)", "")
    with hasty.patch(), mock.patch.object(Invariants, "_check_leader"):
        complaint("state machine safety", 11)


def test_operations_that_take_effect_twice_are_found() -> None:
    apply = Store.apply

    def forgetful(store: Store, operation: object) -> int | None:
        store.sessions.clear()
        return apply(store, operation)

    with mock.patch.object(Store, "apply", forgetful):
        complaint("not linearizable|was told", 68)


def test_replicas_that_end_up_different_are_found() -> None:
    apply = Store.apply

    def careless(store: Store, operation: object) -> int | None:
        result = apply(store, operation)
        store.registers[-1] = id(store)
        return result

    with mock.patch.object(Store, "apply", careless):
        complaint("differ at entry")


# ---- registers -----------------------------------------------------------------------------------


def write(start: float, end: float, value: int) -> Call:
    return Call(start, end, "write", value, 0, 1)


def read(start: float, end: float, value: int) -> Call:
    return Call(start, end, "read", 0, 0, value)


def swap(start: float, end: float, expected: int, value: int, result: int) -> Call:
    return Call(start, end, "swap", value, expected, result)


@pytest.mark.parametrize(
    ("calls", "verdict"),
    [
        ([], True),
        ([read(0, 1, 0)], True),
        ([read(0, 1, 5)], False),  # from nowhere
        ([write(0, 1, 5), read(2, 3, 5)], True),
        ([write(0, 1, 5), read(2, 3, 0)], False),  # stale
        ([write(0, 4, 5), read(1, 2, 0), read(2.5, 3, 5)], True),  # it took effect between the two
        ([write(0, 4, 5), read(1, 2, 5), read(2.5, 3, 0)], False),  # and back again
        ([write(0, 1, 5), write(0, 1, 6), read(2, 3, 5), read(4, 5, 5)], True),
        ([write(0, 1, 5), write(0, 1, 6), read(2, 3, 5), read(4, 5, 6)], False),
        ([swap(0, 1, 0, 5, 1), swap(0, 1, 0, 6, 0), read(2, 3, 5)], True),
        ([swap(0, 1, 0, 5, 1), swap(0, 1, 0, 6, 1)], False),  # two winners
        ([write(0, 9, 1), write(0, 9, 2), write(0, 9, 3), read(1, 2, 3), read(3, 4, 1), read(5, 6, 2)], True),
        ([write(0, 9, 1), write(0, 9, 2), read(1, 2, 1), read(3, 4, 2), read(5, 6, 1)], False),
    ],
)
def test_known_histories_get_the_right_verdict_on_linearizability(calls: list[Call], verdict: bool) -> None:
    assert is_linearizable(calls) is verdict
    assert is_linearizable(reversed(calls)) is verdict
