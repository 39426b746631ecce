"""The coordinator: the node on which a transaction runs takes it through its groups.

    prepare   in all groups but the anchor, at once       any failure aborts
    commit    at the anchor, above all prepares           this decides; the caller is answered
    finish    in the prepared groups                      nobody waits for it

Prepare and commit are sent once. Without an answer to the commit the coordinator never assumes one: it asks the anchor.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TypeVar

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.clock import Clock
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.messages import (
    Claims,
    Commit,
    Finish,
    GiveBack,
    Moved,
    Open,
    Prepare,
    Read,
    Release,
    Resolve,
    Settle,
    Settled,
    Stamp,
    Tick,
)
from phantomdb.cluster.transactions.requests import Method, NoAnswer, Requests, report
from phantomdb.cluster.transactions.tasks import Future, Tasks
from phantomdb.cluster.transactions.ticks import Ticks
from phantomdb.core.errors import (
    CommitUnknown,
    GroupUnavailable,
    InvalidArgument,
    LimitExceeded,
    NotLeader,
    PhantomError,
    RetryableConflict,
)
from phantomdb.core.storage.sharding.messages import decode_part
from phantomdb.core.storage.sharding.router import OlderLeader, Return, Step, Work

T = TypeVar("T")
ABORTED = Stamp(0, Tick())
REFUSALS = RetryableConflict, GroupUnavailable, NotLeader, LimitExceeded, Moved  # of a commit that did nothing
INTERRUPTED = "a node of the cluster was lost during the commit, and nothing of it was applied; run it again"


class Attempt:
    """One attempt to commit. `term`: the root's, in which its transaction took its locks."""

    __slots__ = ("asked", "is_large", "name", "term", "work")

    def __init__(self, name: bytes, work: Work, term: int) -> None:
        self.name, self.work, self.term = name, work, term
        self.asked: set[int] = set()  # the groups in which it may be prepared
        self.is_large = False


class Coordinator:
    def __init__(
        self, tasks: Tasks, requests: Requests, leaders: Leaders, ticks: Ticks, clock: Clock, numbers: Iterator[int]
    ) -> None:
        self._tasks, self._leaders, self._ticks, self._clock = tasks, leaders, ticks, clock
        self._node, self._numbers = requests.node, numbers
        self._open: set[bytes] = set()  # attempts with prepares, whose outcome is not known
        self._tokens: dict[int, dict[int, int]] = {}  # of the transactions with claims: by holder, by group
        self.bound: set[int] = set()  # the holders that cannot give claims back; any thread may read it
        requests.serve(messages.OPEN, self._still_open)

    async def _still_open(self, _node: int, asked: Open) -> Open:
        return Open(
            [name for name in asked.names if name in self._open],
            [holder for holder in asked.holders if holder in self._tokens],
        )

    async def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        if len(requests) == 1:
            group, request = requests[0]
            return [await self._leaders.ask(group, messages.READ, Read(group, request))]
        answers = [
            self._tasks.start(self._leaders.ask(group, messages.READ, Read(group, request)))
            for group, request in requests
        ]
        return [await answer for answer in answers]

    # ---- claims ----------------------------------------------------------------------------------

    async def settle(self, work: Work, step: Step) -> int:
        """One group after the other, so that two statements cannot each take some and wait for the rest."""
        tokens = self._renewed_tokens(work.holder)
        for group in sorted(work.parts):
            if outcome := await self._claim(messages.SETTLE, work, group, tokens, step):
                await self._ticks.take()
                return outcome
        return 0

    async def lock(self, work: Work, granted: set[int]) -> int:
        """The first group decides between two transactions that want a lock in several, so the others are asked at
        once. See Router.lock()."""
        tokens, (first, *others) = self._renewed_tokens(work.holder), sorted(work.parts)

        async def lock_in(group: int) -> int:
            try:
                outcome = await self._claim(messages.LOCK, work, group, tokens, Step())
            except InvalidArgument:
                raise OlderLeader from None
            if outcome <= 0:
                granted.add(group)
            return outcome

        if (outcome := await lock_in(first)) > 0:
            return outcome
        answers = [self._tasks.start(lock_in(group)) for group in others]
        for answer in answers:
            with suppress(PhantomError, OlderLeader):
                await answer
        outcomes = [outcome, *(answer.result() for answer in answers)]
        if max(outcomes) > 0:
            return max(outcomes)
        if min(outcomes) < 0:
            await self._ticks.take()
        return min(outcomes)

    def _renewed_tokens(self, holder: int) -> dict[int, int]:
        """A copy, since the requests of a cancelled statement may still go on, and their tokens must not count."""
        tokens = self._tokens[holder] = dict(self._tokens.get(holder, ()))
        return tokens

    async def _claim(
        self, method: Method[Settle, Settled], work: Work, group: int, tokens: dict[int, int], step: Step
    ) -> int:
        request = Settle(group, work.parts[group], Claims(work.holder, tokens.get(group, 0)), step)
        settled = await self._leaders.ask(group, method, request)
        tokens[group] = settled.token
        if not settled.can_give_back and work.holder in self._tokens:
            self.bound.add(work.holder)
        return settled.outcome

    async def give_back(self, given: Return, groups: Iterable[int]) -> None:
        """Meanwhile this node vouches for both numbers."""
        self._tokens[given.successor] = dict(self._tokens.get(given.holder, ()))
        await _all(
            [self._tasks.start(self._leaders.ask(one, messages.GIVE_BACK, GiveBack(one, given))) for one in groups]
        )
        self._forget(given.holder)

    async def release(self, holder: int, groups: Iterable[int], *, waits: bool = False) -> bool:
        """A release that is lost does no lasting harm: the group asks for claims that it has held for a while. If it
        `waits`, it returns whether all claims have lasted until now."""
        tokens = self._tokens.get(holder)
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
        self._forget(holder)
        return not waits or all(answer.error is None and answer.result() for answer in answers)

    def _forget(self, holder: int) -> None:
        self._tokens.pop(holder, None)
        self.bound.discard(holder)

    def _claims(self, work: Work, group: int) -> Claims | None:
        return Claims(work.holder, self._tokens.get(work.holder, {}).get(group, 0)) if work.holder else None

    # ---- commit ----------------------------------------------------------------------------------

    def begin(self, work: Work, term: int) -> Attempt:
        """Any thread may call this. Then come stage() for each of the work's pieces, and commit() or abort()."""
        return Attempt(messages.name_of(work.snapshot, self._node, next(self._numbers)), work, term)

    async def stage(self, attempt: Attempt, piece: Mapping[int, bytes]) -> None:
        attempt.is_large = True
        await self._prepare(attempt, piece, ROOT, is_piece=True)

    async def abort(self, attempt: Attempt) -> None:
        self._finish(attempt, ABORTED)

    async def commit(self, attempt: Attempt) -> int:
        """Returns the timestamp, which snapshots on this node then include. CommitUnknown: it may be committed. After
        any other error it is not, and never will be."""
        try:
            outcome = await self._decide(attempt)
        except CommitUnknown:
            self._open.discard(attempt.name)  # the prepared groups go on asking the anchor
            raise
        except PhantomError as error:
            aborts = self._finish(attempt, ABORTED)
            if isinstance(error, RetryableConflict | Moved):
                await self._refresh()
            if isinstance(error, Moved):  # or the next attempt would conflict with this one
                await _all(aborts)
            raise
        finishes = self._finish(attempt, outcome)
        try:
            await self._ticks.adopt(outcome.tick)
            self._ticks.advance(outcome.ts)
        except NotLeader:
            self._ticks.is_behind = True
        if attempt.is_large:  # or the program's next write would find its claims
            await _all(finishes)
        return outcome.ts

    async def _refresh(self) -> None:
        """The next attempt must see what this one has missed."""
        try:
            await self._ticks.take()
        except NotLeader:
            self._ticks.is_behind = True

    async def _decide(self, attempt: Attempt) -> Stamp:
        work, parts, ticks = attempt.work, attempt.work.parts, self._ticks
        anchor, above = _anchor_of(work), 0
        others = {group: part for group, part in parts.items() if group not in (anchor, ROOT)}
        if (others or anchor != ROOT) and ticks.newest.ts < work.snapshot and self._clock.is_running:
            await ticks.take()  # it is free here, and a group would need one
        if others:
            above = await self._prepare(attempt, others, anchor)
        commit = Commit(
            anchor,
            attempt.name,
            parts[anchor],
            ticks.newest,
            self._claims(work, anchor),
            above,
            None if anchor == ROOT else parts.get(ROOT),
            attempt.term,
        )
        try:
            return await self._leaders.ask(anchor, messages.COMMIT, commit)
        except REFUSALS:
            raise
        except PhantomError as error:
            outcome = await self._resolve(anchor, attempt.name)
            if outcome.ts:
                return outcome
            raise RetryableConflict(INTERRUPTED) if isinstance(error, NoAnswer) else error from None

    async def _prepare(self, attempt: Attempt, parts: Mapping[int, bytes], anchor: int, is_piece: bool = False) -> int:
        """Returns the newest stamp. It waits for all answers even after a refusal, so that no abort overtakes one."""
        self._open.add(attempt.name)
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
                        self._ticks.newest,
                        self._claims(attempt.work, group),
                        anchor,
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
        await self._ticks.adopt(newest.tick)
        return newest.ts

    async def _resolve(self, anchor: int, name: bytes) -> Stamp:
        try:
            resolved = await self._leaders.ask(anchor, messages.RESOLVE, Resolve(anchor, name))
        except PhantomError as error:
            raise CommitUnknown(f"the commit may take effect yet, or not at all: {error}") from None
        if not resolved.is_certain:
            raise CommitUnknown("the commit may have taken effect: its answer was lost too long ago")
        return resolved.outcome

    def _finish(self, attempt: Attempt, outcome: Stamp) -> list[Future[bool]]:
        self._open.discard(attempt.name)
        finishes = [
            self._tasks.start(self._leaders.ask(group, messages.FINISH, Finish(group, attempt.name, outcome)))
            for group in sorted(attempt.asked)
        ]
        for finish in finishes:
            finish.then(report)
        return finishes


async def _all(answers: Iterable[Future[T]]) -> None:
    for answer in answers:
        with suppress(PhantomError):
            await answer


def _anchor_of(work: Work) -> int:
    """The root is never prepared, so it decides whatever writes or holds claims there. Otherwise the group with the
    most to write does, as a prepared one writes it twice."""
    if ROOT in work.written or (work.holder and ROOT in work.parts and decode_part(work.parts[ROOT]).holder):
        return ROOT
    return work.written[0] if len(work.written) == 1 else max(work.written, key=lambda group: len(work.parts[group]))
