"""The coordinator: the node on which a transaction runs takes it through its groups.

    timestamp grant   unless the root is the primary               it lies above every snapshot so far
    prepare           in all groups but the primary, at once       any failure aborts
    commit            at the primary, above all prepares           this decides; the caller is answered
    resolve intents   in the prepared groups                       nobody waits for this step

The *primary* is the participant whose log entry decides the transaction. Prepare and commit are sent once. If the
answer to the commit is lost, the coordinator assumes no outcome: it asks the primary.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TypeVar

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.messages import (
    CheckOutcome,
    Commit,
    GiveBack,
    Intents,
    LockAnswer,
    LockRequest,
    Moved,
    Open,
    Prepare,
    Read,
    Release,
    ResolveIntents,
    Stamp,
    TimestampGrant,
)
from phantomdb.cluster.transactions.requests import Method, NoAnswer, Requests, report
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.cluster.transactions.timestamp_oracle import TimestampOracle
from phantomdb.core.errors import (
    CommitUnknown,
    GroupUnavailable,
    LimitExceeded,
    NotLeader,
    PhantomError,
    RetryableConflict,
)
from phantomdb.core.storage.sharding.messages import decode_part, ends_locking
from phantomdb.core.storage.sharding.router import Return, Step, WorkByGroup

T = TypeVar("T")
ABORTED = Stamp(0, TimestampGrant())
REFUSALS = RetryableConflict, GroupUnavailable, NotLeader, LimitExceeded, Moved  # of a commit that did nothing
INTERRUPTED = "a node of the cluster was lost during the commit, and nothing of it was applied; run it again"


class Attempt:
    """One attempt to commit. `term` is the root's term in which the transaction took its locks. `has_lost_locks` tells
    whether its node has lost them since."""

    __slots__ = ("asked", "has_lost_locks", "is_large", "name", "term", "work")

    def __init__(self, name: bytes, work: WorkByGroup, term: int, has_lost_locks: Callable[[], bool]) -> None:
        self.name, self.work, self.term, self.has_lost_locks = name, work, term, has_lost_locks
        self.asked: set[int] = set()  # the groups in which it may be prepared
        self.is_large = False


class Coordinator:
    """Sends the reads, locks and commits of this node's transactions to the leaders of their groups."""

    def __init__(
        self,
        tasks: Tasks,
        requests: Requests,
        leaders: Leaders,
        grants: TimestampGrants,
        oracle: TimestampOracle,
        numbers: Iterator[int],
    ) -> None:
        self._tasks, self._leaders, self._grants, self._oracle = tasks, leaders, grants, oracle
        self._node, self._numbers = requests.node, numbers
        self._open: set[bytes] = set()  # attempts with prepares, whose outcome is not known
        self.tokens: dict[int, dict[int, int]] = {}  # of the transactions with intents: by holder, by group
        requests.serve(messages.OPEN, self._still_open)

    async def _still_open(self, _node: int, asked: Open) -> Open:
        """Return those of the transactions that this node still works on."""
        return Open(
            [name for name in asked.names if name in self._open],
            [holder for holder in asked.holders if holder in self.tokens],
        )

    async def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        """Send each (group, request) to its leader, all at once, and return the answers in the same order."""
        if len(requests) == 1:
            group, request = requests[0]
            return [await self._leaders.ask(group, messages.READ, Read(group, request))]
        answers = [
            self._tasks.start(self._leaders.ask(group, messages.READ, Read(group, request)))
            for group, request in requests
        ]
        return [await answer for answer in answers]

    # ---- intents ----------------------------------------------------------------------------------

    async def validate_and_lock(self, work: WorkByGroup, step: Step) -> int:
        """Validate a statement and take its intents; see Router.validate_and_lock().

        The groups are asked one after the other, so that two statements cannot each lock some groups and wait for the
        rest."""
        tokens, outcome = self._renewed_tokens(work.holder), 0
        for group, part in sorted(work.parts.items()):
            outcome = await self._take_intents(messages.VALIDATE_AND_LOCK, work, group, tokens, step) or outcome
            if ends_locking(outcome, part):
                break
        if outcome:
            await self._grants.take()
        return outcome

    async def lock(self, work: WorkByGroup, granted: set[int]) -> int:
        """Take explicit locks in several groups; see Router.lock().

        The first group decides between two transactions that want the same lock, so the other groups are then asked at
        once."""
        tokens, (first, *others) = self._renewed_tokens(work.holder), sorted(work.parts)

        async def lock_in(group: int) -> int:
            outcome = await self._take_intents(messages.LOCK, work, group, tokens, Step())
            if outcome <= 0:
                granted.add(group)
            return outcome

        if (outcome := await lock_in(first)) > 0:
            return outcome
        answers = [self._tasks.start(lock_in(group)) for group in others]
        for answer in answers:
            with suppress(PhantomError):
                await answer
        outcomes = [outcome, *(answer.result() for answer in answers)]
        if max(outcomes) > 0:
            return max(outcomes)
        if min(outcomes) < 0:
            await self._grants.take()
        return min(outcomes)

    def _renewed_tokens(self, holder: int) -> dict[int, int]:
        """Replace the transaction's tokens by a copy, and return the copy. The requests of a cancelled statement may
        still be running, and the tokens that they get must not count."""
        tokens = self.tokens[holder] = dict(self.tokens.get(holder, ()))
        return tokens

    async def _take_intents(
        self, method: Method[LockRequest, LockAnswer], work: WorkByGroup, group: int, tokens: dict[int, int], step: Step
    ) -> int:
        request = LockRequest(group, work.parts[group], Intents(work.holder, tokens.get(group, 0)), step)
        answer = await self._leaders.ask(group, method, request)
        tokens[group] = answer.token
        return answer.outcome

    async def give_back(self, given: Return, groups: Iterable[int]) -> None:
        """Release some of a transaction's intents, and give it a new number. Meanwhile this node vouches for both
        numbers."""
        self.tokens[given.successor] = dict(self.tokens.get(given.holder, ()))
        await _all(
            [self._tasks.start(self._leaders.ask(one, messages.GIVE_BACK, GiveBack(one, given))) for one in groups]
        )
        self.forget(given.holder)

    async def release(self, holder: int, groups: Iterable[int], *, waits: bool = False) -> bool:
        """Release all intents of a transaction. If the call `waits`, return whether all of them have lasted until now.

        A release that is lost does no lasting harm: a group asks the coordinator about intents that it has held for a
        while."""
        tokens = self.tokens.get(holder)
        if tokens is None:
            return True
        answers = [
            self._tasks.start(
                self._leaders.ask(group, messages.RELEASE, Release(group, holder, tokens.get(group, 0) * waits))
            )
            for group in groups
        ]
        for answer in answers:
            answer.then(report)
        if waits:
            await _all(answers)
        self.forget(holder)
        return not waits or all(answer.error is None and answer.result() for answer in answers)

    def forget(self, holder: int) -> None:
        """Stop vouching for a transaction's intents."""
        self.tokens.pop(holder, None)

    def _intents(self, work: WorkByGroup, group: int) -> Intents | None:
        return Intents(work.holder, self.tokens.get(work.holder, {}).get(group, 0)) if work.holder else None

    # ---- commit ----------------------------------------------------------------------------------

    def begin(self, work: WorkByGroup, term: int, has_lost_locks: Callable[[], bool] = bool) -> Attempt:
        """Begin an attempt to commit. Thread-safe. Then call stage() for each of the work's pieces, and
        commit() or abort()."""
        if work.delegated is None:
            return Attempt(self._new_name(work.snapshot), work, term, has_lost_locks)
        attempt = Attempt(work.delegated.name, work, term, has_lost_locks)
        attempt.asked, attempt.is_large = set(work.delegated.groups), True
        return attempt

    def _new_name(self, snapshot: int) -> bytes:
        return messages.name_of(snapshot, self._node, next(self._numbers))

    def delegate(self, snapshot: int) -> bytes:
        """Return the name for an attempt whose first pieces other nodes stage, and vouch for it. Thread-safe."""
        self._open.add(name := self._new_name(snapshot))
        return name

    async def stage_for(self, name: bytes, group: int, part: bytes) -> None:
        """Send one piece for the node that has delegated it, which alone vouches for the transaction."""
        attempt = Attempt(name, WorkByGroup(messages.snapshot_of(name), {}, ()), 0, bool)
        await self._prepare(attempt, {group: part}, ROOT, is_piece=True)

    async def stage(self, attempt: Attempt, piece: Mapping[int, bytes]) -> None:
        """Send one piece of a large transaction to its groups."""
        attempt.is_large = True
        self._open.add(attempt.name)
        await self._prepare(attempt, piece, ROOT, is_piece=True)

    async def abort(self, attempt: Attempt) -> None:
        self._resolve_intents(attempt, ABORTED)

    async def commit(self, attempt: Attempt) -> int:
        """Commit the transaction, and return its timestamp, which snapshots on this node then include.

        Raises CommitUnknown if the transaction may be committed. After any other error it is not committed, and never
        will be."""
        try:
            outcome = await self._decide(attempt)
        except CommitUnknown:
            self._open.discard(attempt.name)  # the prepared groups go on asking the primary
            raise
        except PhantomError as error:
            aborts = self._resolve_intents(attempt, ABORTED)
            if isinstance(error, RetryableConflict | Moved):
                await self._refresh()
            if isinstance(error, Moved):  # otherwise the next attempt would conflict with this one
                await _all(aborts)
            raise
        resolutions = self._resolve_intents(attempt, outcome)
        try:
            await self._grants.adopt(outcome.grant)
            self._grants.advance(outcome.ts)
        except NotLeader:
            self._grants.lease.is_behind = True
        if attempt.is_large:  # otherwise the program's next write would find its intents
            await _all(resolutions)
        return outcome.ts

    async def _refresh(self) -> None:
        """Take a new timestamp grant, so that the next attempt sees what this attempt has missed."""
        try:
            await self._grants.take()
        except NotLeader:
            self._grants.lease.is_behind = True

    async def _decide(self, attempt: Attempt) -> Stamp:
        """Prepare all other participants, commit at the primary, and return the outcome."""
        work, parts, grants = attempt.work, attempt.work.parts, self._grants
        primary, above = _primary_of(work), 0
        others = {group: part for group, part in parts.items() if group not in (primary, ROOT)}
        if primary != ROOT:  # in an earlier range, the commit would appear in snapshots that were taken before it
            await grants.take(needs_range=True)
            if attempt.has_lost_locks():  # the grant may have waited for a link to come back
                raise NotLeader
        elif others and grants.newest.ts < work.snapshot and self._oracle.is_running:
            await grants.take()  # costs nothing at the root's leader, and saves the group a request
        if others:
            self._open.add(attempt.name)
            above = await self._prepare(attempt, others, primary)
        commit = Commit(
            primary,
            attempt.name,
            parts[primary],
            grants.newest,
            self._intents(work, primary),
            above,
            work.root_part(primary),
            attempt.term,
        )
        try:
            return await self._leaders.ask(primary, messages.COMMIT, commit)
        except REFUSALS:
            raise
        except PhantomError as error:
            outcome = await self._check_outcome(primary, attempt.name)
            if outcome.ts:
                return outcome
            raise RetryableConflict(INTERRUPTED) if isinstance(error, NoAnswer) else error from None

    async def _prepare(self, attempt: Attempt, parts: Mapping[int, bytes], primary: int, is_piece: bool = False) -> int:
        """Prepare the parts in their groups, and return the newest timestamp of the prepares. It waits for all answers
        even after a refusal, so that no abort overtakes a prepare."""
        attempt.asked.update(parts)
        answers = [
            self._tasks.start(
                self._leaders.ask(
                    group,
                    messages.PREPARE,
                    Prepare(
                        group,
                        attempt.name,
                        part,
                        self._grants.newest,
                        self._intents(attempt.work, group),
                        primary,
                        is_piece,
                    ),
                )
            )
            for group, part in parts.items()
        ]
        for answer in answers:
            with suppress(PhantomError):
                await answer
        try:
            stamps = [answer.result() for answer in answers]
        except NoAnswer:
            raise RetryableConflict(INTERRUPTED) from None
        newest = max(stamps, key=lambda stamp: stamp.ts)
        await self._grants.adopt(newest.grant)
        return newest.ts

    async def _check_outcome(self, primary: int, name: bytes) -> Stamp:
        """Ask the primary for the final outcome of a commit whose answer was lost. Raises CommitUnknown if the primary
        cannot tell."""
        try:
            checked = await self._leaders.ask(primary, messages.CHECK_OUTCOME, CheckOutcome(primary, name))
        except PhantomError as error:
            raise CommitUnknown(f"the commit may take effect yet, or not at all: {error}") from None
        if not checked.is_certain:
            raise CommitUnknown("the commit may have taken effect: its answer was lost too long ago")
        return checked.outcome

    def _resolve_intents(self, attempt: Attempt, outcome: Stamp) -> list[Future[bool]]:
        """Send the outcome to all groups that may be prepared, without waiting for them."""
        self._open.discard(attempt.name)
        resolutions = [
            self._tasks.start(
                self._leaders.ask(group, messages.RESOLVE_INTENTS, ResolveIntents(group, attempt.name, outcome))
            )
            for group in sorted(attempt.asked)
        ]
        for resolution in resolutions:
            resolution.then(report)
        return resolutions


async def _all(answers: Iterable[Future[T]]) -> None:
    """Wait for all answers, whether they succeed or fail."""
    for answer in answers:
        with suppress(PhantomError):
            await answer


def _primary_of(work: WorkByGroup) -> int:
    """Choose the primary participant.

    The root is never prepared, so it is the primary of any transaction that writes or holds intents there. Otherwise
    the group with the most to write is chosen, since a prepared group writes everything twice."""
    if ROOT in work.written or (work.holder and ROOT in work.parts and decode_part(work.parts[ROOT]).holder):
        return ROOT
    return work.written[0] if len(work.written) == 1 else max(work.written, key=lambda group: len(work.parts[group]))
