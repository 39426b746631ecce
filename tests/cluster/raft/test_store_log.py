"""Consensus over the engine's own log, under all faults of the simulation, power cuts of real databases among them."""

from __future__ import annotations

import pytest

from phantomdb.cluster.log import State
from phantomdb.cluster.members import Members
from tests.simulator import faults, group
from tests.simulator.simulation import Simulation
from tests.support.cluster.disk_log import PREFIX, DiskLog


@pytest.fixture(autouse=True)
def _real_logs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(group, "MemoryLog", DiskLog)
    monkeypatch.setattr(faults.Faults, "put_back", lambda _: None)  # test_outdated_folders.py has real copies


def run(seed: int, seconds: float = 2.0) -> None:
    made = Simulation(seed)
    try:
        made.run(seconds)
        for machine in made.running:
            machine.log.check()
            machine.log.db.verify()
    finally:
        for machine in made.machines.values():
            machine.log.db.store.abandon()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(11), 46])  # in the last a replica takes entries back
def test_simulated_faults_break_no_invariant_of_the_real_log(seed: int) -> None:
    run(seed)


@pytest.mark.long
@pytest.mark.seeds(30, first=1000)
def test_long_simulations_break_no_invariant_of_the_real_log(seed: int) -> None:
    run(seed, 5.0)


def test_saved_states_make_no_entry_safe() -> None:
    """Both count in `written`; what one adds must not pass for a sync of the other."""
    disk_log = DiskLog(Members((1,), newest_id=1))
    log = disk_log.log
    log.lead(1, Members((1,), newest_id=1))
    log.sync()
    log.replica.begin(PREFIX, [(b"a", b"1")])
    written = log.written
    for term in range(2, 100):
        log.save(State(term))
        assert log.synced < written
    log.sync()
    assert log.synced == log.written > written
    disk_log.db.store.abandon()
