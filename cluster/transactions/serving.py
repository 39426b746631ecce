"""Answers the coordinators' requests at the leader of a group, or of the root.

The storage's Participant has the steps. This module gives them their timestamp grants, their lease and their majority,
and waits where a step cannot go on."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import TypeVar

from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.searches import answer_search
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.fencing import Fencing
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.messages import (
    CheckedOutcome,
    CheckOutcome,
    Commit,
    GiveBack,
    Intents,
    ListPrepared,
    LockAnswer,
    LockRequest,
    Moved,
    Prepare,
    Read,
    Release,
    ResolveIntents,
    Stamp,
    TimestampGrant,
    snapshot_of,
)
from phantomdb.cluster.transactions.requests import Later, Requests, report
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.core.errors import DatabaseClosed, GroupUnavailable, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.messages import HAS_INTENTS, decode_part, decode_request
from phantomdb.core.storage.sharding.participant import OUTCOMES, Fragments, Participant
from phantomdb.core.storage.sharding.router import (
    ALL_HASH_SLOTS,
    HASH_SLOT_COUNT,
    HashSlotsMoved,
    IntentsLost,
    MustWait,
    NeedsGrant,
)
from phantomdb.core.storage.term import LOST

T = TypeVar("T")
SWEPT_KEY = OUTCOMES  # outcomes of transactions with a snapshot below its value may be gone
WAIT_S = 2.0  # for a prepared transaction; then the coordinator is told to ask again
RESOLUTION_S = 0.1  # how long a conflict waits for intents that are about to be resolved
HAND_OVER_S = 3.0  # for the next leader, when this one's store cannot do a request
RETRY_S = 0.05
MAP_S = 0.02  # between two looks at the map


class ParticipantServer:
    """The handlers of a participant's requests.

    `on_met` is called with a transaction whose intents a request has met, since its sender may now wait for it.
    `on_held` is called with a leadership that may have prepared transactions or intents, and `on_decided` with one that
    may have outcomes. `on_error` is called with a group whose store could not read or write, and returns whether
    another node will lead that group. `fragments` is that of new participants."""

    def __init__(
        self,
        host: AgentHost,
        tasks: Tasks,
        requests: Requests,
        leaderships: Leaderships,
        grants: TimestampGrants,
        fencing: Fencing,
        tokens: Iterator[int],
    ) -> None:
        self._host, self._tasks, self._leaderships = host, tasks, leaderships
        self._grants, self._fencing, self._tokens = grants, fencing, tokens
        self.on_met: Callable[[int], object] = lambda _holder: None
        self.on_held: Callable[[Leadership], object] = lambda _leadership: None
        self.on_decided: Callable[[Leadership], object] = lambda _leadership: None
        self.on_error: Callable[[int, Exception], bool] = lambda _group, _error: False
        self.fragments: Fragments | None = None
        leaderships.on_begin.append(lambda leadership: tasks.start(self._begin(leadership)).then(report))
        requests.serve(messages.READ, self._read)
        requests.serve(messages.VALIDATE_AND_LOCK, self._validate_and_lock)
        requests.serve(messages.LOCK, self._lock)
        requests.serve(messages.GIVE_BACK, self._give_back)
        requests.serve(messages.RELEASE, self._release)
        requests.serve(messages.PREPARE, self._prepare)
        requests.serve(messages.COMMIT, self._commit)
        requests.serve(messages.RESOLVE_INTENTS, self._resolve_intents)
        requests.serve(messages.CHECK_OUTCOME, self._check_outcome)
        requests.serve(messages.PREPARED, self._prepared)

    async def _begin(self, leadership: Leadership) -> None:
        """Make the participant of a new term. A group's new leader first fences off the earlier ones."""
        group = leadership.group
        hash_slots = ALL_HASH_SLOTS if group == ROOT else (1 << self._host.hash_slot_count(group)) - 1 << group
        while not (leadership.is_over or leadership.ready.is_done):
            try:
                ts = 0 if group == ROOT else await self._fencing.begin(leadership)
                participant = await leadership.in_store(
                    partial(_participant, leadership, ts, hash_slots, self.fragments), is_large=True
                )
                leadership.require()  # it may have ended meanwhile, as after a quick hand-over
            except PhantomError as error:
                if isinstance(error, STORE_ERRORS):
                    self.on_error(group, error)
                await self._tasks.sleep(RETRY_S)
            else:
                if group != ROOT:  # a snapshot under the lease on the root must have this group's commits
                    leadership.on_commit = self._grants.advance
                participant.has_token = leadership.has_token
                leadership.ready.set(participant)
                self.on_held(leadership)
                self.on_decided(leadership)

    # ---- what all requests share -----------------------------------------------------------------

    async def leading(self, group: int) -> tuple[Leadership, Participant]:
        """Return the group's leadership and participant. Raises Elsewhere if this node does not lead the group."""
        leadership = self._leaderships.of(group)
        return leadership, await leadership.participant()

    async def attempt(self, leadership: Leadership, step: Callable[[bool], T], is_large: bool = False) -> T:
        """Call step(may_block), a call of the leadership's participant, until it succeeds, and return its result. If
        this raises NotLeader or Later, the step has had no effect."""
        participant, deadline = leadership.ready.value, 0.0
        while True:
            leadership.require()
            if leadership.group != ROOT:
                participant.adopt(self._grants.newest.ts)
            change = leadership.change()
            try:
                return await leadership.in_store(step, is_large)
            except NeedsGrant:
                await self._grants.take(needs_range=True)
            except MustWait:
                deadline = deadline or self._host.now() + WAIT_S
                if not await self._tasks.within(deadline - self._host.now(), change) or self._host.now() > deadline:
                    raise _still_waiting(leadership) from None
            except HashSlotsMoved:
                await self._await_map(leadership)
                raise Moved from None
            except IntentsLost:
                raise RetryableConflict(LOST) from None
            except RetryableConflict as conflict:
                self.on_met(conflict.holder)
                raise
            except DatabaseClosed:
                raise NotLeader from None
            except STORE_ERRORS as error:
                # The end of the root's term would end the caller's transaction too, and with a less clear error.
                if self.on_error(leadership.group, error) and leadership.group != ROOT:
                    await self._await_successor(leadership)
                raise

    async def _await_successor(self, leadership: Leadership) -> None:
        """Wait briefly for the end of the term, and then raise Elsewhere: the next leader can do what this store could
        not."""
        deadline = self._host.now() + HAND_OVER_S
        while not leadership.is_over and (left_s := deadline - self._host.now()) > 0:
            await self._tasks.within(left_s, leadership.change())
        leadership.require()

    async def _await_map(self, leadership: Leadership) -> None:
        """Wait briefly until the map names the group that has taken over hash slots. Until then a coordinator would
        only ask here again."""
        deadline = self._host.now() + WAIT_S
        while (
            leadership.ready.value.hash_slots.bit_length() not in (*self._host.groups(), HASH_SLOT_COUNT)
            and self._host.now() < deadline
            and not leadership.is_over
        ):
            await self._tasks.sleep(MAP_S, is_exact=True)

    async def _validated(self, leadership: Leadership, name: bytes, step: Callable[[bool], int]) -> int:
        """Run attempt() for a prepare or a commit, and repeat it once if it conflicts with a transaction that is
        already decided.

        A program must not conflict with its own last transaction, whose commit has returned while its intents are still
        being resolved. The wait is short, since the caller may hold intents."""
        try:
            return await self.attempt(leadership, step)
        except RetryableConflict as conflict:
            prepared, snapshot = leadership.ready.value.prepared, snapshot_of(name)
            older = [other for other, its in list(prepared.items()) if 0 < its.stamp <= snapshot]
            if conflict.holder or not older:
                raise
        deadline = self._host.now() + RESOLUTION_S
        while any(other in prepared for other in older) and self._host.now() < deadline and not leadership.is_over:
            await self._tasks.within(deadline - self._host.now(), leadership.change())
        return await self.attempt(leadership, step)

    def _stamp(self, leadership: Leadership, ts: int) -> Stamp:
        """Return the Stamp of an entry that is committed."""
        return Stamp(ts, TimestampGrant(0, ts, leadership.term) if leadership.group == ROOT else self._grants.newest)

    # ---- reads -----------------------------------------------------------------------------------

    async def _read(self, _node: int, read: Read) -> bytes:
        leadership, participant = await self.leading(read.group)
        await self._fencing.confirm(leadership, decode_request(read.request)[2])
        return await self.attempt(leadership, partial(participant.read, read.request))

    async def _prepared(self, _node: int, asked: ListPrepared) -> list[bytes]:
        leadership, participant = await self.leading(asked.group)
        await leadership.confirm()
        if asked.count > participant.hash_slot_count:  # the asker does not know all groups
            raise Moved
        names = list(participant.prepared)
        await leadership.committed(participant.last)  # a resolution that is taken back would leave one prepared again
        return names

    # ---- intents ----------------------------------------------------------------------------------

    async def _validate_and_lock(self, node: int, request: LockRequest) -> LockAnswer:
        leadership, participant = await self.leading(request.group)
        return await self._take_intents(
            leadership, node, request, partial(participant.validate_and_lock, request.part, request.step)
        )

    async def _lock(self, node: int, lock: LockRequest) -> LockAnswer:
        """Take explicit locks. The lease is confirmed first: a program acts on a lock before it commits, so a deposed
        leader must grant none."""
        leadership, participant = await self.leading(lock.group)
        await leadership.confirm()
        answer = await self._take_intents(leadership, node, lock, partial(participant.lock, lock.part))
        if answer.outcome < 0:  # the next snapshot must have the change
            await leadership.committed(participant.last)
        return answer

    async def _take_intents(
        self, leadership: Leadership, node: int, request: LockRequest, take: Callable[[bool], int]
    ) -> LockAnswer:
        def step(may_block: bool) -> LockAnswer:
            _require_intents(leadership, request.intents, request.part)
            _, token = leadership.intents.setdefault(request.intents.holder, (node, next(self._tokens)))
            return LockAnswer(take(may_block), token)

        try:
            answer = await self.attempt(leadership, step)
        finally:
            self.on_held(leadership)
        self.on_met(answer.outcome)
        return answer

    async def _give_back(self, _node: int, request: GiveBack) -> bool:
        leadership, participant = await self.leading(request.group)
        given = request.given
        if given.holder in leadership.intents:
            leadership.intents[given.successor] = leadership.intents.pop(given.holder)
            participant.give_back(given)
        return True

    async def _release(self, _node: int, release: Release) -> bool:
        leadership, _ = await self.leading(release.group)
        if release.token:
            await leadership.confirm()
        has_lasted = release.token in (0, leadership.intents.get(release.holder, (0, 0))[1])
        self.release(leadership, release.holder)
        return has_lasted

    def release_node(self, group: int, node: int) -> None:
        """End the intents of all transactions that run on that node, if this node leads the group."""
        if (leadership := self._leaderships.by_group.get(group)) is not None:
            for holder in [holder for holder, (its_node, _) in leadership.intents.items() if its_node == node]:
                self.release(leadership, holder)

    @staticmethod
    def release(leadership: Leadership, holder: int) -> None:
        leadership.intents.pop(holder, None)
        leadership.ready.value.release(holder)
        leadership.note_change()

    # ---- commits ---------------------------------------------------------------------------------

    async def _prepare(self, _node: int, prepare: Prepare) -> Stamp:
        leadership, participant = await self.leading(prepare.group)
        await self._grants.adopt(prepare.grant)
        add = participant.stage if prepare.is_piece else participant.prepare

        def step(may_block: bool) -> int:
            _require_intents(leadership, prepare.intents, prepare.part)
            return add(prepare.name, prepare.primary, prepare.part, may_block)

        ts = await self._validated(leadership, prepare.name, step)
        if prepare.intents and not prepare.is_piece:
            leadership.intents.pop(prepare.intents.holder, None)
        self.on_held(leadership)
        await leadership.committed(ts)
        return self._stamp(leadership, ts)

    async def _commit(self, _node: int, commit: Commit) -> Stamp:
        leadership, participant = await self.leading(commit.group)
        await self._grants.adopt(commit.grant)
        root = None if commit.root_part is None else (self._host.replicas[ROOT].store.engine, commit.root_part)

        def step(may_block: bool) -> int:
            if (leadership.term if commit.group == ROOT else self._grants.newest.term) > commit.term:
                raise RetryableConflict(LOST)
            _require_intents(leadership, commit.intents, commit.part)
            return participant.commit(commit.part, commit.above, commit.name, root, may_block)

        ts = await self._validated(leadership, commit.name, step)
        self.on_decided(leadership)
        await leadership.committed(ts)
        if commit.intents:
            self.release(leadership, commit.intents.holder)
        return self._stamp(leadership, ts)

    async def _resolve_intents(self, _node: int, request: ResolveIntents) -> bool:
        leadership, _ = await self.leading(request.group)
        await self.resolve_intents(leadership, request.name, request.outcome)
        return True

    async def resolve_intents(self, leadership: Leadership, name: bytes, outcome: Stamp) -> None:
        """Write a prepared transaction's versions, or discard them.

        The last entry need not wait for a majority: if it is lost, the next leader finds the transaction prepared, and
        asks the primary again."""
        participant = leadership.ready.value
        with suppress(NotLeader):  # it can take a grant of its own
            await self._grants.adopt(outcome.grant)
            self._grants.advance(outcome.ts)
        while name in participant.prepared:
            ts = await self.attempt(leadership, partial(participant.resolve_intents, name, outcome.ts))
            if name in participant.prepared:
                await leadership.committed(ts)  # one piece at a time, so that other commits pass
        leadership.stuck.pop(name, None)
        leadership.note_change()

    async def _check_outcome(self, _node: int, request: CheckOutcome) -> CheckedOutcome:
        leadership, participant = await self.leading(request.group)
        snapshot = snapshot_of(request.name)

        def step(may_block: bool) -> tuple[int, int, int]:
            commit_ts, entry = participant.check_outcome(request.name, snapshot, may_block)
            return commit_ts, entry, int.from_bytes(participant.get(SWEPT_KEY, may_block) or b"", "little")

        commit_ts, entry, swept = await self.attempt(leadership, step)
        await leadership.committed(entry)
        return CheckedOutcome(self._stamp(leadership, commit_ts), commit_ts != 0 or snapshot >= swept)


def _participant(
    leadership: Leadership, ts: int, hash_slots: int, fragments: Fragments | None, _may_block: bool
) -> Participant:
    leadership.require()
    return Participant(leadership.replica.store, leadership.group, ts, hash_slots, answer_search, fragments)


def _require_intents(leadership: Leadership, intents: Intents | None, part: bytes) -> None:
    """Raise IntentsLost unless the transaction's token is the current one. The mere presence of intents proves nothing:
    after a loss, a delayed LockRequest may have taken some of them again."""
    if (
        intents is not None
        and intents.token
        and intents.token != leadership.intents.get(intents.holder, (0, 0))[1]
        and decode_part(part).flags & HAS_INTENTS
    ):
        raise IntentsLost


def _still_waiting(leadership: Leadership) -> PhantomError:
    """Return the error for a request that has waited too long for a prepared transaction."""
    for reason in leadership.stuck.values():
        return GroupUnavailable(
            f"rows of shard {leadership.group} wait for a transaction that another shard decides: " + reason
        )
    return Later()
