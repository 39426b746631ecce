"""Transactions across groups under all faults at once: many seeds, each a run of its own."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

import pytest

from tests.simulator.transactions.simulation import TransactionSimulation

pytestmark = pytest.mark.slow


@pytest.mark.heavy
def test_simulated_faults_break_no_promise() -> None:
    outcomes: Counter[str] = Counter()
    for seed in range(18):  # few have a lasting outage, which leaves outcomes unknown
        outcomes.update(TransactionSimulation(seed).run().outcomes)
    assert min(outcomes[outcome] for outcome in ("committed", "aborted", "unknown")) > 20


@pytest.mark.heavy
def test_simulated_faults_during_splits_break_no_promise() -> None:
    simulations = [TransactionSimulation(seed, has_splits=True) for seed in range(3)]
    for simulation in simulations:
        simulation.run()
    assert {4, 8, 24} <= {group for simulation in simulations for group in simulation.places}


@pytest.mark.parametrize("runs", [3, pytest.param(30, marks=pytest.mark.long)])
def test_constraints_hold_across_groups(runs: int) -> None:
    """No node needs to fail for two statements to pass each other, so these runs have many commits instead. About one
    run in four notices a missing wait, and which one changes with the code."""
    commits = []
    for seed in range(runs):
        simulation = TransactionSimulation(seed)
        simulation.constrained_share = 1.0
        simulation.faults.begin = lambda: None
        commits.append(simulation.run(4.0).outcomes["committed"])
    assert min(commits) > 20 and sum(commits) > 40 * runs  # or the runs would show little


def with_lagging_nodes(seed: int) -> TransactionSimulation:
    simulation = TransactionSimulation(seed)
    faults, simulation.log_kept_bytes = simulation.faults, 0
    faults.kinds, faults.pause_s = [faults.leave_behind, faults.leave_behind, faults.crash, faults.compact], 0.7
    return simulation


def with_elections(seed: int) -> TransactionSimulation:
    simulation = TransactionSimulation(seed)
    simulation.add_lock_clients()
    faults = simulation.faults
    faults.kinds, faults.pause_s = [faults.depose, faults.depose, faults.partition], 1.5
    return simulation


@pytest.mark.heavy
@pytest.mark.parametrize("runs", [4, pytest.param(30, marks=pytest.mark.long)])
def test_checkpoints_give_lagging_nodes_what_was_committed(runs: int) -> None:
    assert sum(with_lagging_nodes(seed).run().checkpoints for seed in range(runs)) >= runs


@pytest.mark.heavy
@pytest.mark.parametrize("runs", [4, pytest.param(20, marks=pytest.mark.long)])
def test_a_lock_has_one_holder_across_elections(runs: int) -> None:
    reports = [with_elections(seed).run(8.0) for seed in range(runs)]
    assert sum(report.locks for report in reports) > 8 * runs
    assert sum(report.kept_locks for report in reports) > runs // 5


@pytest.mark.heavy
@pytest.mark.parametrize("simulation", [with_lagging_nodes, with_elections])
def test_a_seed_gives_the_same_run_each_time(simulation: Callable[[int], TransactionSimulation]) -> None:
    assert simulation(2).run(3.0) == simulation(2).run(3.0)


@pytest.mark.long
@pytest.mark.seeds(20, first=1000)
def test_long_simulations_break_no_promise(seed: int) -> None:
    TransactionSimulation(seed).run(15.0)


@pytest.mark.long
@pytest.mark.seeds(20, first=2000)
def test_long_simulations_with_splits_break_no_promise(seed: int) -> None:
    TransactionSimulation(seed, has_splits=True).run(10.0)


@pytest.mark.long
def test_fifty_nodes_break_no_promise() -> None:
    simulation = TransactionSimulation(0, nodes=50)
    assert simulation.run().outcomes["committed"] > 50
    assert len(simulation.map.groups) == 32
