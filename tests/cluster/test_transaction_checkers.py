"""The rules of the protocol of transactions, left out one at a time: a scripted failure then breaks a promise, and the
checker of that promise says so."""
from __future__ import annotations

from collections.abc import Callable
from functools import partial
from unittest import mock

import pytest
import test_transaction_failures as cases
from mutants import Mutant
from scenes import A1, B1, B2, B, script

from phantomdb.cluster.transactions.clock import Clock, _Term
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.horizon import Horizons
from phantomdb.cluster.transactions.recovery import Recovery
from phantomdb.cluster.transactions.serving import Serving
from phantomdb.cluster.transactions.sweeping import Sweeping
from phantomdb.cluster.transactions.ticks import Ticks
from phantomdb.core.storage.spread.participant import Participant
from phantomdb.testing.invariants import Violation
from phantomdb.testing.transactions import simulation

MUTANTS: dict[str, tuple[Mutant, Callable[[], None]]] = {
    # time
    "a call takes a tick that was asked for before it": (
        Mutant(Ticks, "_ask", "future.set(tick)", "future.set(tick); self._next and self._next.set(tick)", "real time"),
        cases.test_a_call_does_not_take_a_tick_that_was_asked_for_before_it),
    "a tick is answered while the root's entries before it lack a majority": (
        Mutant(_Term, "_issue", "await leadership.committed(index)", "index = leadership.replica.visible", "reads"),
        cases.test_a_tick_waits_for_the_roots_entries_before_it),
    "a tick is used before the root's replica has its entry": (
        Mutant(Ticks, "adopt", "root.visible < tick.index", "self._host.number != 4 and root.visible < tick.index",
               "isolation"),
        cases.test_a_nodes_replica_of_the_root_lags_behind_a_definition),
    "a new leader of the root ignores the bound": (
        Mutant(Clock, "before_leading", "if rows else 0", "if False else 0", "real time|timestamps"),
        cases.test_the_root_fails_over_to_a_clock_that_is_behind),
    "the root's leader takes its newest entry for the present": (
        Mutant(_Term, "_issue", "self._ticks.advance(ts + ROOM - 2)", "pass", "real time"),
        cases.test_the_roots_leader_sees_what_groups_have_committed),
    "a group's new leader takes no tick": (
        Mutant(Serving, "_begin", "(await self._ticks.take(needs_room=True)).ts", "0", "reads"),
        cases.test_a_new_leader_stamps_above_what_the_old_one_let_be_read),
    # reads
    "a leader reads without its lease": (
        Mutant(Serving, "_read", "await leadership.confirm()", "pass", "reads"),
        cases.test_a_deposed_leader_answers_no_read),
    "a read waits neither for a prepared writer nor for a majority": (
        Mutant(Participant, "_read", "leading.close_past(batch, snapshot)\n        return leading.get",
               "return leading.get", "reads"),
        cases.test_a_read_waits_for_a_prepared_writer_and_for_a_majority),
    # commits
    "the anchor may stamp below a prepare": (
        Mutant(Serving, "_commit", "commit.above,", "0,", "reads"),
        cases.test_a_read_at_the_very_timestamp_of_a_commit_waits_for_its_finish),
    "the anchor does not validate what was read in the root": (
        Mutant(Serving, "_commit", "commit.root_part is None", "True", "isolation"),
        cases.test_a_nodes_replica_of_the_root_lags_behind_a_definition),
    "a finish gives its versions a timestamp of its own": (
        Mutant(Serving, "finish", "name, outcome.ts)", "name, outcome.ts and outcome.ts + 2)", "atomic"),
        cases.test_a_finish_is_taken_back_and_repeated),
    "a prepare is answered before it has a majority": (
        Mutant(Serving, "_prepare", "await leadership.committed(ts)", "pass", "atomic"),
        partial(cases.test_a_leader_dies_with_an_entry_that_has_no_majority, "prepare", B, False)),
    # recovery
    "a new leader holds nothing of what is prepared": (
        Mutant(Participant, "_find_prepared", "self._leading.hold(prepared.holding, _claimed(part), stamp)", "pass",
               "isolation"),
        partial(cases.test_a_new_leader_holds_what_was_prepared, B2)),
    "the anchor says aborted, and writes nothing": (
        Mutant(Participant, "resolve", "entry = encode([(key, None)], self._slot)", "return 0, last", "atomic"),
        cases.test_a_commit_arrives_after_recovery),
    "a coordinator aborts when the anchor does not answer": (
        Mutant(Coordinator, "_decide", "await self._resolve(anchor, attempt.name)", "ABORTED", "outcome|atomic"),
        cases.test_a_commit_without_an_answer_is_fenced_before_it_is_called_failed),
    "nobody asks for a transaction that stays prepared": (
        Mutant(Recovery, "_note", "leadership not in self._watched", "False", "liveness"),
        cases.test_a_commit_arrives_after_recovery),
    "outcomes are swept while a group is prepared": (
        Mutant(Sweeping, "sweep", " and name not in needed", "", "atomic"),
        cases.test_an_outcome_stays_while_a_group_is_prepared),
    "an outcome that was swept counts as an abort": (
        Mutant(Coordinator, "_resolve", "not resolved.is_certain", "False", "outcome"),
        cases.test_a_coordinator_that_asks_after_the_sweep_is_not_told_aborted),
    # read committed
    "claims count whichever request has taken them": (
        Mutant(Coordinator, "_claims", "self._tokens.get(work.holder, {}).get(group, 0)", "0", "isolation"),
        cases.test_a_settle_that_was_held_up_does_not_bring_lost_claims_back),
    "the tokens of a cancelled statement count": (
        Mutant(Coordinator, "settle", "dict(self._tokens.get(work.holder, ()))", "self._tokens.get(work.holder, {})",
               "isolation"),
        cases.test_the_settling_of_a_cancelled_statement_does_not_bring_lost_claims_back),
    "a group decides a transaction that has claims in the root": (
        Mutant(Coordinator, "_decide", "_anchor_of(work)", "work.written[0]", "isolation"),
        cases.test_claims_in_the_root_last_until_the_decision),
}
FIRSTS = {mutant.complaint: name for name, (mutant, _) in reversed(MUTANTS.items())}.values()    # one for each checker


@pytest.mark.parametrize("name", [pytest.param(name, marks=[pytest.mark.long] * (name not in FIRSTS))
                                  for name in MUTANTS])
def test_mistakes_are_found(name: str) -> None:
    mutant, case = MUTANTS[name]
    with mutant.patch(), pytest.raises(Violation, match=f"^({mutant.complaint}):"):
        case()


def test_a_snapshot_fails_if_the_horizon_ignores_it() -> None:
    with Mutant(Horizons, "_report", "oldest_snapshot(engine) or present", "present", "").patch(), pytest.raises(
            AssertionError):
        cases.test_groups_keep_the_versions_of_a_snapshot_unless_its_node_is_silent(False)


def test_a_replica_that_differs_from_its_log_is_found() -> None:
    rows = mock.patch.object(simulation, "decode", return_value=[(B1.stored, b"7", None)])
    with pytest.raises(Violation, match=r"^replicas:"), rows, script():
        pass


def test_an_error_in_a_task_is_found() -> None:
    with (pytest.raises(Violation, match=r"^errors: KeyError"), script() as scene,
          mock.patch.object(Participant, "finish", side_effect=KeyError)):
        scene.wait(scene.change([], [A1, B1]).began + 0.1 - scene.world.now)
