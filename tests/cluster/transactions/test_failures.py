"""The protocol of transactions under one scripted failure at a time, in simulated time. script() checks each history
against all promises; the tests add what should happen beyond these. At the end the rules of the protocol are left
out one at a time: a scripted failure then breaks a promise, and the checker of that promise says so."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import count
from unittest import mock

import pytest

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.runtime.messaging import REQUESTS
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.fencing import Fencing
from phantomdb.cluster.transactions.horizon import REPORT_S, SILENT_S, Horizons
from phantomdb.cluster.transactions.recovery import Recovery
from phantomdb.cluster.transactions.serving import ParticipantServer
from phantomdb.cluster.transactions.sweeping import SWEEP_S, OutcomeSweeper
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.cluster.transactions.timestamp_oracle import TimestampOracle, _OracleTerm
from phantomdb.core.errors import CommitUnknown, GroupUnavailable, RetryableConflict, SnapshotTooOld
from phantomdb.core.storage.memory_disk import MemoryFile
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import Step
from phantomdb.core.storage.transactions import Isolation
from tests.simulator.invariants import Violation
from tests.simulator.transactions import replicas
from tests.simulator.transactions.history import Key
from tests.simulator.transactions.sessions import Session
from tests.support.cluster.mutants import Mutant
from tests.support.cluster.scenes import A1, A2, B1, B2, LEADERS, R1, R2, SWEPT_S, A, B, Script, script

FREE_S = 3.0  # after which a dead coordinator has left nothing locked


def followers(scene: Script, group: int) -> list[int]:
    return [node for node in scene.places[group] if node != LEADERS[group]]


def outcomes(scene: Script, group: int) -> int:
    return len([name for name, _ in scene.participant(group).outcomes() if name])


# -------------------------------------------------------------------- the coordinator


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_a_transaction_is_atomic_wherever_its_coordinator_dies(isolation: str) -> None:
    with script() as scene:
        ends = []
        for messages in count(1):
            sent: list[int] = []
            scene.intercept = lambda source, _, frame, sent=sent: (
                (source, frame[:1]) == (5, REQUESTS) and sent.append(1)
            )
            record = scene.start_change([A1, B1], [A1, B1], isolation=isolation)
            scene.until(lambda: len(sent) >= messages or record.told_ts)  # noqa: B023
            scene.machines[5].crash()
            scene.wait(FREE_S)
            assert not any(scene.participant(group).prepared or scene.participant(group).holders() for group in (A, B))
            ends.append(scene.look(A1, B1).count(record.number))
            scene.mend()
            scene.until(scene.is_at_rest)
            if record.told_ts:
                break
        assert {*ends} == {0, 2}
        assert ends[-2:] == [2, 2], "once the commit is sent, it needs no coordinator"


def test_a_coordinator_that_is_slow_is_not_aborted() -> None:
    with script() as scene:
        scene.hold("commit")
        record = scene.start_change([], [A1, B1])
        scene.wait(8)
        scene.let_go()
        assert scene.end_of(record) == "committed"


def test_a_commit_that_arrives_after_recovery_changes_nothing() -> None:
    with script() as scene:
        scene.hold("commit")
        scene.start_change([], [A1, B1])
        scene.until(lambda: scene.held)
        scene.machines[5].crash()
        scene.until(lambda: not scene.is_prepared(B), FREE_S)
        scene.let_go()
        scene.wait(1)
        assert scene.look(A1, B1) == [1, 1]


@pytest.mark.slow
def test_a_prepare_that_arrives_after_recovery_is_aborted() -> None:
    with script() as scene:
        scene.hold("prepare")
        record = scene.start_change([], [A1, B1])
        assert scene.end_of(record) == "aborted"
        scene.wait(1)
        scene.let_go()
        scene.until(lambda: scene.is_prepared(B))
        scene.until(lambda: not scene.is_prepared(B), FREE_S)
        assert scene.look(A1, B1) == [1, 1]


@pytest.mark.slow
def test_a_commit_without_an_answer_is_fenced_before_it_is_called_failed() -> None:
    with script() as scene:
        scene.hold("commit")
        record = scene.start_change([], [A1])
        assert (scene.end_of(record), type(record.error)) == ("aborted", RetryableConflict)
        scene.let_go()
        scene.wait(1)
        assert scene.look(A1) == [1]


def test_a_commit_whose_primary_stays_out_of_reach_is_unknown() -> None:
    with script() as scene:
        scene.hold("commit")
        record = scene.start_change([], [A1, B1])
        scene.until(lambda: scene.held)
        scene.cut([2], [5])
        scene.let_go()
        assert (scene.end_of(record), type(record.error)) == ("unknown", CommitUnknown)
        assert scene.look(A1, B1) == [record.number] * 2


def test_a_program_does_not_conflict_with_its_own_last_commit() -> None:
    with script() as scene:
        scene.hold("finish")
        scene.change([], [A1, B1])
        record = scene.start_change([], [B1], node=3)
        scene.wait(0.03)
        scene.let_go()
        assert scene.end_of(record) == "committed"


# -------------------------------------------------------------------- a group's leader


@pytest.mark.slow
@pytest.mark.parametrize("has_copy", [False, True], ids=["alone", "a follower has it"])
@pytest.mark.parametrize(("entry", "group"), [("prepare", B), ("commit", A), ("finish", B)])
def test_a_transaction_ends_soon_after_a_leader_dies_with_its_uncommitted_entry(
    entry: str, group: int, has_copy: bool
) -> None:
    with script() as scene:
        leader, others = scene.machines[LEADERS[group]], followers(scene, group)
        scene.hold(entry)
        record = scene.start_change([A1, B1], [A1, B1])
        scene.until(lambda: scene.held)
        scene.drop(group, [(other, leader.number) if has_copy else (leader.number, other) for other in others])
        scene.let_go()
        scene.wait(0.1)
        leader.crash()
        died = scene.world.now
        is_committed = entry == "finish" or (entry == "commit" and has_copy)
        assert scene.end_of(record) == ("committed" if is_committed else "aborted")
        assert "committed" in (scene.change([], [A2, B2]).outcome for _ in range(2))  # one may go to the dead node
        assert scene.world.now - died < 1.5
        assert scene.look(A1, B1) == [record.number if is_committed else 1] * 2
        assert scene.world.now - died < FREE_S


def test_a_resolution_is_taken_back_and_repeated() -> None:
    """Its versions are older than the entries before it, and the deposed leader has them in its memtables."""
    with script() as scene:
        scene.hold("finish")
        record = scene.change([], [A1, B1])
        scene.change([], [B2], node=3)
        scene.drop(B, [(4, 2), (4, 3), (2, 4), (3, 4)])
        scene.let_go()
        scene.until(lambda: scene.leader_of(B) not in (None, scene.machines[4]))
        assert scene.look(B1) == [record.number]
        scene.mend()
        scene.lead(B, 4)
        assert scene.look(B1) == [record.number]
        assert scene.change([B1], [B1]).outcome == "committed"


@pytest.mark.parametrize("key", [B1, B2], ids=["written", "read"])
def test_a_new_leader_holds_what_was_prepared(key: Key) -> None:
    with script() as scene:
        scene.hold("commit")
        record = scene.start_change([A2, B2], [A1, B1])
        scene.until(lambda: scene.held)
        scene.lead(B, 3)
        other = scene.change([], [key], node=3)
        scene.look(A2)  # so the commit comes after it
        scene.let_go()
        assert (scene.end_of(record), other.outcome) == ("committed", "aborted")


def test_a_new_leader_stamps_above_what_the_old_one_let_be_read() -> None:
    with script() as scene:
        scene.hold("commit", source=3)  # with a grant from before the read
        writer = scene.start_change([], [B1], node=3)
        scene.until(lambda: scene.held)
        scene.look(B1, node=5)
        scene.lead(B, 3)
        scene.let_go()
        assert scene.end_of(writer) == "committed"


def test_a_deposed_leader_answers_no_read() -> None:
    with script() as scene:
        scene.look(B1, node=5)
        scene.drop(B, [(4, 2), (4, 3), (2, 4), (3, 4)])
        scene.cut([2, 3], [4])
        scene.until(lambda: scene.leader_of(B) not in (None, scene.machines[4]))
        record = scene.change([], [B1], node=3)
        assert scene.machines[4].replicas[B].is_leading, "it does not know yet"
        assert scene.look(B1, node=5) == [record.number]


def test_a_read_waits_for_a_prepared_writer_and_for_a_majority() -> None:
    with script() as scene:
        scene.hold("finish")
        record = scene.change([], [A1, B1])
        assert scene.look(A1, B1) == [record.number] * 2
        scene.let_go()
        scene.drop(A, [(1, 2), (3, 2)])
        record = scene.start_change([], [A1])
        scene.wait(0.05)
        reader = scene.start_change([A1], [], node=3)
        scene.wait(0.1)
        assert not reader.reads
        scene.mend()
        assert (scene.end_of(record), scene.end_of(reader), reader.reads[0][2]) == ("committed",) * 2 + (record.number,)


def test_a_read_at_the_very_timestamp_of_a_commit_waits_for_its_resolution() -> None:
    async def steps(session: Session) -> None:
        await session.begin()
        session.record.snapshot, session.record.is_past = writer.told_ts, True
        await session.read([A1])
        await session.commit()

    with script() as scene:
        scene.hold("finish")
        writer = scene.change([], [A1, B1, B2])
        reader = scene.begin(scene.machines[3], steps)
        assert (scene.end_of(reader), reader.reads[0][2]) == ("committed", writer.number)


# -------------------------------------------------------------------- the root


def renew_bound(scene: Script) -> None:
    """The root logs a bound now, and so none during the next steps, where it would hide a mistake."""
    scene.wait(1)
    scene.look(R1, node=1)
    scene.wait(0.1)


def test_timestamps_grow_when_the_root_fails_over_to_a_slow_clock() -> None:
    with script() as scene:
        for node in scene.running[1:]:
            node.clock_error_s = -3600
        renew_bound(scene)
        before = scene.change([], [B1])
        for node in scene.running:  # so that no node remembers that commit's grant, which would hide a mistake
            node.crash()
        for node in scene.running[1:]:
            node.start()
        scene.until(lambda: scene.leader_of(ROOT) and scene.participant(B))
        assert scene.look(B1, node=scene.leader_of(ROOT).number) == [before.number]
        assert scene.change([], [R1]).told_ts > before.told_ts


@pytest.mark.slow
def test_grants_are_given_although_the_clock_passes_a_bound_while_it_is_committed() -> None:
    with script() as scene:
        usual_s = scene.machines[1].sync_s
        scene.wait(1)
        for node in scene.running[1:]:
            node.sync_s = 2.0
        seen = []
        for _ in range(6):
            seen += scene.look(R1, node=2)
            scene.wait(0.6)
        for node in scene.running:
            node.sync_s = usual_s
        assert seen == [1] * 6


def test_frequent_grants_use_up_each_bound() -> None:
    with script() as scene:
        entries, until = set(), scene.world.now + 4
        while scene.world.now < until:
            scene.look(R1, node=2)
            entries.add(scene.machines[2].agent.grants.newest.index)
            scene.wait(0.01)
        assert 8 <= len(entries) <= 11


def test_the_roots_leader_sees_what_groups_have_committed() -> None:
    with script() as scene:
        for _ in range(3):  # a new bound in the root would hide a mistake
            record = scene.change([], [B1])
            assert scene.look(B1, node=1) == [record.number]


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["read committed", "snapshot", "serializable"])
def test_a_snapshot_lacks_the_later_commit_of_an_older_transaction(isolation: Isolation) -> None:
    with script() as scene:
        for writes in ([A1], [A1, B1], [B1, R1]):
            writer, commit = scene.paused([], writes, isolation=isolation)
            reader = scene.change([], [], node=3)
            scene.wait(0.01)
            commit()
            assert scene.end_of(writer) == "committed" and writer.told_ts > reader.snapshot
            scene.until(scene.is_at_rest)


def test_a_call_does_not_take_a_grant_that_was_asked_for_before_it() -> None:
    with script() as scene:
        renew_bound(scene)
        scene.network.slow[1, 5] = 0.3
        scene.start_change([], [])
        scene.wait(0.02)
        record = scene.change([], [B1], node=3)
        assert scene.look(B1, node=5) == [record.number]


@pytest.mark.slow
def test_a_grant_waits_for_the_roots_entries_before_it() -> None:
    with script() as scene:
        scene.hold("commit")
        record = scene.start_change([], [R1])
        scene.until(lambda: scene.held)
        scene.drop(ROOT, [(1, other) for other in followers(scene, ROOT)])
        scene.let_go()
        scene.wait(0.02)
        reader = scene.start_change([R1], [], node=3)
        scene.wait(0.1)
        scene.mend()
        assert (scene.end_of(record), scene.end_of(reader), reader.reads[0][2]) == ("committed",) * 2 + (record.number,)


def test_a_writer_is_aborted_if_its_replica_of_the_root_lags_behind_a_definition() -> None:
    """R1 stands for a table's definition, which a writer of its rows has read."""
    with script() as scene:
        writer, commit = scene.paused([R1], [B1])
        scene.drop(ROOT, [(1, 4)])
        scene.change([], [R1], node=3)
        scene.start_change([B1], [], node=3)  # so the commit comes after the definition
        scene.look(A1)
        commit()
        scene.wait(0.3)
        scene.mend()
        assert scene.end_of(writer) == "aborted"


def test_a_commit_fails_when_the_term_of_its_locks_has_ended() -> None:
    with script() as scene:
        records = [scene.paused([], [key]) for key in (R2, B1)]
        scene.lead(ROOT, 3)
        scene.look(A1, node=5)
        for record, commit in records:
            commit()
            assert scene.end_of(record) == "aborted"


# -------------------------------------------------------------------- failures are local


@pytest.mark.slow
def test_a_group_without_a_majority_stops_only_its_keys_and_those_prepared_with_it_as_primary() -> None:
    with script() as scene:
        scene.lead(ROOT, 5)
        scene.hold("commit")
        decided = scene.start_change([], [A1, B1])
        scene.until(lambda: scene.held)
        scene.machines[1].crash()
        scene.machines[2].crash()
        stopped = [scene.start_change(*keys, node=4) for keys in (([A2], []), ([], [A2]), ([], [A2, B2]), ([B1], []))]
        for record in stopped:
            assert (scene.end_of(record, 15), type(record.error)) == ("aborted", GroupUnavailable)
            assert f"shard {A} has no leader" in str(record.error)
            assert "no connection to 1, 2" in str(record.error)
        assert scene.end_of(decided) == "unknown"
        began = scene.world.now
        assert scene.change([B2, R1], [B2, R1]).outcome == "committed"
        assert scene.world.now - began < 0.1


# -------------------------------------------------------------------- read committed


@pytest.mark.slow
@pytest.mark.parametrize("group", [A, B, ROOT], ids=["written", "read", "the root"])
def test_a_leader_change_drops_intents_and_aborts_their_transaction(group: int) -> None:
    with script() as scene:
        record, commit = scene.paused([B1, R1], [A1], isolation="read committed")
        assert [scene.change([], [key], node=3).outcome for key in (A1, B1, R1)] == ["aborted"] * 3
        scene.lead(group, 3)
        assert scene.change([], [{A: A1, B: B1, ROOT: R1}[group]], node=3).outcome == "committed"
        commit()
        assert (scene.end_of(record), type(record.error)) == ("aborted", RetryableConflict)


@pytest.mark.slow
def test_intents_last_as_long_as_their_coordinator() -> None:
    with script() as scene:
        scene.paused([B1, R1], [A1], isolation="read committed")
        scene.wait(20)
        assert scene.change([], [A1], node=3).outcome == "aborted"
        scene.machines[5].crash()
        scene.machines[5].start()
        scene.wait(FREE_S)
        assert scene.change([], [A1, B1, R1], node=3).outcome == "committed"


def test_intents_in_the_root_last_until_the_decision() -> None:
    with script() as scene:
        _, commit = scene.paused([R1], [A1], isolation="read committed")
        scene.hold("commit")
        commit()
        scene.until(lambda: scene.held)
        scene.cut([1], [5])
        scene.until(lambda: not scene.participant(ROOT).holders(), FREE_S)
        scene.change([], [R1], node=3)
        scene.look(A2, node=2)
        scene.change([], [A2], node=2)
        scene.let_go()
        scene.wait(1)
        assert scene.look(A1) == [1]


def test_a_delayed_lock_request_does_not_bring_lost_intents_back() -> None:
    with script() as scene:
        pause: Future[None] = Future()

        async def steps(session: Session) -> None:
            for key in (B1, B2):
                await session.begin()
                assert await session.validate_and_lock([key])
            await pause
            await session.commit()

        scene.hold("settle")
        record = scene.begin(scene.machines[5], steps, "read committed")
        scene.until(lambda: scene.held)
        scene.intercept = None
        scene.until(lambda: len(record.writes) == 2)
        scene.lead(B, 3)
        scene.lead(B, 4)
        assert scene.change([], [B2], node=3).outcome == "committed"
        scene.let_go()
        scene.wait(0.1)
        pause.set(None)
        assert scene.end_of(record) == "aborted"


def test_the_locking_of_a_cancelled_statement_does_not_bring_lost_intents_back() -> None:
    with script() as scene:
        pause: Future[None] = Future()

        async def steps(session: Session) -> None:
            await session.begin()
            session.node.agent.tasks.start(
                session.node.agent.coordinator.validate_and_lock(session._work({B1}), Step())
            )
            await session.node.agent.tasks.sleep(0.2)
            assert await session.validate_and_lock([B2])
            await pause
            await session.commit()

        scene.hold("settle")
        record = scene.begin(scene.machines[5], steps, "read committed")
        scene.until(lambda: scene.held)
        scene.intercept = None
        scene.until(lambda: record.writes)
        scene.lead(B, 3)
        scene.lead(B, 4)
        assert scene.change([], [B2], node=3).outcome == "committed"
        scene.let_go()
        scene.wait(0.1)
        pause.set(None)
        assert scene.end_of(record) == "aborted"


# -------------------------------------------------------------------- what is kept, and for how long


@pytest.mark.slow
def test_outcomes_are_swept_and_then_nothing_is_written() -> None:
    with script() as scene:
        for keys in ([A1, B1], [B1], [R1]):
            scene.change([], keys)
        assert all(outcomes(scene, group) for group in (A, B, ROOT))
        scene.look(A1)
        scene.wait(SWEPT_S)
        assert not any(outcomes(scene, group) for group in (A, B, ROOT))
        before = [scene.participant(group).last for group in (A, B, ROOT)]
        scene.wait(2 * SWEEP_S)
        assert [scene.participant(group).last for group in (A, B, ROOT)] == before


def test_intents_of_an_ended_term_may_be_freed_under_the_commit_lock(monkeypatch: pytest.MonkeyPatch) -> None:
    """The garbage collector may do that during a write to a disk in memory. It hung there."""
    with script() as scene:
        scene.hold("finish")
        scene.change([], [A1, B1])
        prepared, write = scene.participant(B).prepared, MemoryFile.pwrite
        assert prepared
        for node in (3, 4):
            scene.lead(B, node)

        def freeing(file: MemoryFile, data: bytes, offset: int) -> None:
            if file._file_system is scene.machines[4].disk:
                prepared.clear()
            write(file, data, offset)

        monkeypatch.setattr(MemoryFile, "pwrite", freeing)
        assert scene.change([], [B2], node=3).outcome == "committed" and not prepared


@pytest.mark.slow
def test_an_outcome_stays_while_a_group_is_prepared() -> None:
    with script() as scene:
        scene.hold("finish")
        record = scene.change([], [A1, B1])
        scene.machines[5].crash()
        scene.machines[5].start()
        scene.hold("resolve", source=4)
        scene.look(A2)
        scene.wait(SWEPT_S)
        scene.held.clear()
        scene.let_go()
        scene.until(lambda: not scene.is_prepared(B))
        assert scene.look(A1, B1) == [record.number] * 2


@pytest.mark.slow
def test_a_coordinator_that_asks_after_the_sweep_is_not_told_aborted() -> None:
    with script() as scene:
        scene.hold("commit")
        record = scene.start_change([], [A1])
        scene.until(lambda: scene.held)
        scene.cut([2], [5])
        scene.machines[5].paused_until = scene.world.now + SWEPT_S + SWEEP_S
        scene.let_go()
        scene.wait(0.1)
        scene.look(A1)
        scene.wait(SWEPT_S)
        assert not outcomes(scene, A)
        scene.network.heal()
        assert scene.end_of(record) == "unknown"


@pytest.mark.slow
@pytest.mark.parametrize("is_silent", [False, True])
def test_groups_keep_the_versions_of_a_snapshot_unless_its_node_is_silent(is_silent: bool) -> None:
    with script() as scene:
        pause: Future[None] = Future()

        async def steps(session: Session) -> None:
            await session.begin()
            await pause
            await session.read([B1])
            await session.commit()

        reader = scene.begin(scene.machines[5], steps)
        scene.wait(0.1)
        scene.cut([5] * is_silent, [1])
        for _ in range(2):
            scene.change([], [B1], node=3)
            scene.wait(SILENT_S + 2 * REPORT_S)
        scene.machines[4].replicas[B].store.compact()
        pause.set(None)
        scene.end_of(reader)
        assert type(reader.error) is SnapshotTooOld if is_silent else reader.outcome == "committed"


# ---- planted mistakes

MUTANTS: dict[str, tuple[Mutant, Callable[[], None]]] = {
    # time
    "a call takes a grant that was asked for before it": (
        Mutant(
            TimestampGrants,
            "_ask",
            "future.set(grant)",
            "future.set(grant); self._next and self._next.set(grant)",
            "real time",
        ),
        test_a_call_does_not_take_a_grant_that_was_asked_for_before_it,
    ),
    "a grant is answered while the root's entries before it lack a majority": (
        Mutant(
            _OracleTerm, "_issue", "await leadership.committed(index)", "index = leadership.replica.visible", "reads"
        ),
        test_a_grant_waits_for_the_roots_entries_before_it,
    ),
    "a grant is used before the root's replica has its entry": (
        Mutant(
            TimestampGrants,
            "adopt",
            "root.visible < grant.index",
            "self._host.number != 4 and root.visible < grant.index",
            "isolation",
        ),
        test_a_writer_is_aborted_if_its_replica_of_the_root_lags_behind_a_definition,
    ),
    "a new leader of the root ignores the bound": (
        Mutant(TimestampOracle, "before_leading", "if rows else 0", "if False else 0", "real time|timestamps"),
        test_timestamps_grow_when_the_root_fails_over_to_a_slow_clock,
    ),
    "the root's leader takes its newest entry for the present": (
        Mutant(_OracleTerm, "_issue", "self._grants.advance(ts + TIMESTAMP_RANGE - 2)", "pass", "real time"),
        test_the_roots_leader_sees_what_groups_have_committed,
    ),
    "a group's new leader takes no tick": (
        Mutant(ParticipantServer, "_begin", "await self._fencing.begin(leadership)", "0", "reads"),
        test_a_new_leader_stamps_above_what_the_old_one_let_be_read,
    ),
    "a commit goes by the grant of its snapshot": (
        Mutant(Coordinator, "_decide", "await grants.take(needs_range=True)", "pass", "snapshots"),
        partial(test_a_snapshot_lacks_the_later_commit_of_an_older_transaction, "snapshot"),
    ),
    # reads
    "a leader reads without its lease": (
        Mutant(Fencing, "confirm", "await leadership.confirm()", "pass", "reads"),
        test_a_deposed_leader_answers_no_read,
    ),
    "a read waits neither for a prepared writer nor for a majority": (
        Mutant(
            Participant,
            "_read",
            "leading.close_past(batch, snapshot)\n        return leading.get",
            "return leading.get",
            "reads",
        ),
        test_a_read_waits_for_a_prepared_writer_and_for_a_majority,
    ),
    # commits
    "the primary may stamp below a prepare": (
        Mutant(ParticipantServer, "_commit", "commit.above,", "0,", "reads"),
        test_a_read_at_the_very_timestamp_of_a_commit_waits_for_its_resolution,
    ),
    "the primary does not validate what was read in the root": (
        Mutant(ParticipantServer, "_commit", "commit.root_part is None", "True", "isolation"),
        test_a_writer_is_aborted_if_its_replica_of_the_root_lags_behind_a_definition,
    ),
    "a resolution gives its versions a timestamp of its own": (
        Mutant(
            ParticipantServer, "resolve_intents", "name, outcome.ts)", "name, outcome.ts and outcome.ts + 2)", "atomic"
        ),
        test_a_resolution_is_taken_back_and_repeated,
    ),
    "a prepare is answered before it has a majority": (
        Mutant(ParticipantServer, "_prepare", "await leadership.committed(ts)", "pass", "atomic"),
        partial(test_a_transaction_ends_soon_after_a_leader_dies_with_its_uncommitted_entry, "prepare", B, False),
    ),
    # recovery
    "a new leader holds nothing of what is prepared": (
        Mutant(
            Participant,
            "_find_prepared",
            "self._leading.hold(prepared.holding, _to_lock(part), stamp)",
            "pass",
            "isolation",
        ),
        partial(test_a_new_leader_holds_what_was_prepared, B2),
    ),
    "the primary says aborted, and writes nothing": (
        Mutant(
            Participant, "check_outcome", "entry = encode([(key, None)], self._hash_prefix)", "return 0, last", "atomic"
        ),
        test_a_commit_that_arrives_after_recovery_changes_nothing,
    ),
    "a coordinator aborts when the primary does not answer": (
        Mutant(Coordinator, "_decide", "await self._check_outcome(primary, attempt.name)", "ABORTED", "outcome|atomic"),
        test_a_commit_without_an_answer_is_fenced_before_it_is_called_failed,
    ),
    "nobody asks for a transaction that stays prepared": (
        Mutant(Recovery, "_note", "leadership not in self._watched", "False", "liveness"),
        test_a_commit_that_arrives_after_recovery_changes_nothing,
    ),
    "outcomes are swept while a group is prepared": (
        Mutant(OutcomeSweeper, "sweep", " and name not in needed", "", "atomic"),
        test_an_outcome_stays_while_a_group_is_prepared,
    ),
    "an outcome that was swept counts as an abort": (
        Mutant(Coordinator, "_check_outcome", "not checked.is_certain", "False", "outcome"),
        test_a_coordinator_that_asks_after_the_sweep_is_not_told_aborted,
    ),
    # read committed
    "intents count whichever request has taken them": (
        Mutant(Coordinator, "_intents", "self.tokens.get(work.holder, {}).get(group, 0)", "0", "isolation"),
        test_a_delayed_lock_request_does_not_bring_lost_intents_back,
    ),
    "the tokens of a cancelled statement count": (
        Mutant(
            Coordinator,
            "_renewed_tokens",
            "dict(self.tokens.get(holder, ()))",
            "self.tokens.get(holder, {})",
            "isolation",
        ),
        test_the_locking_of_a_cancelled_statement_does_not_bring_lost_intents_back,
    ),
    "a group decides a transaction that has intents in the root": (
        Mutant(Coordinator, "_decide", "_primary_of(work)", "work.written[0]", "isolation"),
        test_intents_in_the_root_last_until_the_decision,
    ),
}
FIRSTS = {mutant.complaint: name for name, (mutant, _) in reversed(MUTANTS.items())}.values()  # one for each checker


def test_each_mutant_names_code_that_exists() -> None:
    """Most mutants run in the long tier only, where a rename would be noticed late."""
    for mutant, _ in MUTANTS.values():
        with mutant.patch() as changed:
            assert getattr(mutant.owner, mutant.method) is changed


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.long] * (name not in FIRSTS)) for name in MUTANTS]
)
def test_a_rule_of_the_protocol_that_is_left_out_breaks_a_promise(name: str) -> None:
    mutant, case = MUTANTS[name]
    with mutant.patch(), pytest.raises(Violation, match=f"^({mutant.complaint}):"):
        case()


@pytest.mark.slow
def test_a_snapshot_fails_if_the_horizon_ignores_it() -> None:
    with (
        Mutant(Horizons, "_report", "oldest_snapshot(engine) or present", "present", "").patch(),
        pytest.raises(AssertionError),
    ):
        test_groups_keep_the_versions_of_a_snapshot_unless_its_node_is_silent(False)


def test_a_replica_that_differs_from_its_log_is_found() -> None:
    rows = mock.patch.object(replicas, "_writer_in", return_value=7)
    with pytest.raises(Violation, match=r"^replicas:"), rows, script():
        pass


def test_the_simulation_reports_an_exception_in_a_task_as_a_violation() -> None:
    with (
        pytest.raises(Violation, match=r"^errors: KeyError"),
        script() as scene,
        mock.patch.object(Participant, "resolve_intents", side_effect=KeyError),
    ):
        scene.wait(scene.change([], [A1, B1]).began + 0.1 - scene.world.now)
