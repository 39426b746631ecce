"""Consensus under all faults at once: many seeds, each a run of its own."""

from __future__ import annotations

import pytest

from tests.simulator.simulation import Simulation

pytestmark = pytest.mark.slow

# Seeds that have shown a mistake, with their seconds. They pass now, and have to go on passing.
FAILED_ONCE: list[tuple[int, float]] = [(130, 30.0), (102881, 10.0), (204854, 5.0), (10395, 10.0), (12187, 20.0)]


@pytest.mark.heavy
@pytest.mark.seeds(100)
def test_simulated_faults_break_no_invariant(seed: int) -> None:
    Simulation(seed).run()


@pytest.mark.parametrize(("seed", "seconds"), FAILED_ONCE)
def test_seeds_that_once_failed_break_no_invariant(seed: int, seconds: float) -> None:
    Simulation(seed).run(seconds)


@pytest.mark.parametrize("seed", range(5))
def test_a_seed_gives_the_same_run_each_time(seed: int) -> None:
    assert Simulation(seed).run() == Simulation(seed).run()


@pytest.mark.long
@pytest.mark.seeds(100, first=10000)
def test_long_simulations_break_no_invariant(seed: int) -> None:
    Simulation(seed).run(20.0)
