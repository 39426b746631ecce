"""What the leader of a group, or of the root, does for coordinators. The storage's Participant has the steps; this
module gives them their ticks, their lease and their majority, and waits where they cannot go on."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import TypeVar

from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.host import Host
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.messages import (
    Claims,
    Commit,
    Finish,
    GiveBack,
    Moved,
    Prepare,
    Read,
    Release,
    Resolve,
    Resolved,
    Settle,
    Settled,
    Stamp,
    Tick,
    Trees,
    snapshot_of,
)
from phantomdb.cluster.transactions.requests import Later, Requests, report
from phantomdb.cluster.transactions.tasks import Tasks
from phantomdb.cluster.transactions.ticks import Ticks
from phantomdb.core.errors import DatabaseClosed, GroupUnavailable, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.indexes.sharding import answer_search
from phantomdb.core.storage.sharding.claimed import LOST
from phantomdb.core.storage.sharding.messages import HAS_CLAIMS, decode_part
from phantomdb.core.storage.sharding.participant import OUTCOMES, Participant
from phantomdb.core.storage.sharding.router import ALL_TREES, TREE_COUNT, ClaimsLost, MustWait, NeedsTick, TreesMoved

T = TypeVar("T")
SWEPT_KEY = OUTCOMES  # outcomes of transactions with a snapshot below its value may be gone
WAIT_S = 2.0  # for a prepared transaction; then the coordinator is told to ask again
FINISH_S = 0.1  # how long a conflict may turn out to be only a finish that is on its way
HAND_OVER_S = 3.0  # for the next leader, when this one's store cannot do a request
RETRY_S = 0.05
MAP_S = 0.02  # between two looks at the map


class Serving:
    """`on_held` is called with a leadership that may have prepared transactions or claims. `on_error` is called
    with a group whose store could not read or write, and says whether another node will lead it."""

    def __init__(
        self,
        host: Host,
        tasks: Tasks,
        requests: Requests,
        leaderships: Leaderships,
        ticks: Ticks,
        tokens: Iterator[int],
    ) -> None:
        self._host, self._tasks, self._leaderships, self._ticks, self._tokens = host, tasks, leaderships, ticks, tokens
        self.on_held: Callable[[Leadership], object] = lambda _leadership: None
        self.on_decided: Callable[[Leadership], object] = lambda _leadership: None
        self.on_error: Callable[[int, Exception], bool] = lambda _group, _error: False
        leaderships.on_begin.append(lambda leadership: tasks.start(self._begin(leadership)).then(report))
        requests.serve(messages.READ, self._read)
        requests.serve(messages.SETTLE, self._settle)
        requests.serve(messages.LOCK, self._lock)
        requests.serve(messages.GIVE_BACK, self._give_back)
        requests.serve(messages.RELEASE, self._release)
        requests.serve(messages.PREPARE, self._prepare)
        requests.serve(messages.COMMIT, self._commit)
        requests.serve(messages.FINISH, self._finish)
        requests.serve(messages.RESOLVE, self._resolve)
        requests.serve(messages.PREPARED, self._prepared)

    async def _begin(self, leadership: Leadership) -> None:
        """A group's new leader takes a tick: that is above all that earlier leaders have let anybody read."""
        group = leadership.group
        trees = ALL_TREES if group == ROOT else (1 << self._host.trees(group)) - 1 << group
        while not (leadership.is_over or leadership.ready.is_done):
            try:
                ts = 0 if group == ROOT else (await self._ticks.take(needs_room=True)).ts
                participant = await leadership.in_store(partial(_participant, leadership, ts, trees), is_large=True)
                leadership.require()  # it may have ended meanwhile, as after a quick hand-over
            except PhantomError as error:
                if isinstance(error, STORE_ERRORS):
                    self.on_error(group, error)
                await self._tasks.sleep(RETRY_S)
            else:
                leadership.ready.set(participant)
                self.on_held(leadership)
                self.on_decided(leadership)

    # ---- what all requests share -----------------------------------------------------------------

    async def leading(self, group: int) -> tuple[Leadership, Participant]:
        """Raises Elsewhere."""
        leadership = self._leaderships.of(group)
        return leadership, await leadership.participant()

    async def attempt(self, leadership: Leadership, step: Callable[[bool], T], is_large: bool = False) -> T:
        """Call step(may_block), a call of the leadership's participant, until it can be done. If this raises NotLeader
        or Later, it was not."""
        participant, deadline = leadership.ready.value, 0.0
        while True:
            leadership.require()
            if leadership.group != ROOT:
                participant.adopt(self._ticks.newest.ts)
            change = leadership.change()
            try:
                return await leadership.in_store(step, is_large)
            except NeedsTick:
                await self._ticks.take(needs_room=True)
            except MustWait:
                deadline = deadline or self._host.now() + WAIT_S
                if not await self._tasks.within(deadline - self._host.now(), change) or self._host.now() > deadline:
                    raise _still_waiting(leadership) from None
            except TreesMoved:
                await self._await_map(leadership)
                raise Moved from None
            except ClaimsLost:
                raise RetryableConflict(LOST) from None
            except DatabaseClosed:
                raise NotLeader from None
            except STORE_ERRORS as error:
                # The end of the root's term would end the caller's transaction too, and with a less clear error.
                if self.on_error(leadership.group, error) and leadership.group != ROOT:
                    await self._await_successor(leadership)
                raise

    async def _await_successor(self, leadership: Leadership) -> None:
        """Raises Elsewhere once the term is over: the next leader can do what this store could not."""
        deadline = self._host.now() + HAND_OVER_S
        while not leadership.is_over and (left_s := deadline - self._host.now()) > 0:
            await self._tasks.within(left_s, leadership.change())
        leadership.require()

    async def _await_map(self, leadership: Leadership) -> None:
        """Until the map names the group that has the next trees, a coordinator would only ask here again."""
        deadline = self._host.now() + WAIT_S
        while (
            leadership.ready.value.trees.bit_length() not in (*self._host.groups(), TREE_COUNT)
            and self._host.now() < deadline
            and not leadership.is_over
        ):
            await self._tasks.sleep(MAP_S, is_exact=True)

    async def _validated(self, leadership: Leadership, name: bytes, step: Callable[[bool], int]) -> int:
        """attempt() for a prepare or commit. A program must not conflict with its own last transaction, which it was
        told is over while the finish is still on its way. The wait is short, since the caller may hold claims."""
        try:
            return await self.attempt(leadership, step)
        except RetryableConflict as conflict:
            prepared, snapshot = leadership.ready.value.prepared, snapshot_of(name)
            older = [other for other, its in list(prepared.items()) if 0 < its.stamp <= snapshot]
            if conflict.holder or not older:
                raise
        deadline = self._host.now() + FINISH_S
        while any(other in prepared for other in older) and self._host.now() < deadline and not leadership.is_over:
            await self._tasks.within(deadline - self._host.now(), leadership.change())
        return await self.attempt(leadership, step)

    def _stamp(self, leadership: Leadership, ts: int) -> Stamp:
        """For an entry that is committed."""
        return Stamp(ts, Tick(0, ts, leadership.term) if leadership.group == ROOT else self._ticks.newest)

    # ---- reads -----------------------------------------------------------------------------------

    async def _read(self, _node: int, read: Read) -> bytes:
        leadership, participant = await self.leading(read.group)
        await leadership.confirm()
        return await self.attempt(leadership, partial(participant.read, read.request))

    async def _prepared(self, _node: int, asked: Trees) -> list[bytes]:
        leadership, participant = await self.leading(asked.group)
        await leadership.confirm()
        if asked.count > participant.tree_count:  # the asker does not know all groups
            raise Moved
        names = list(participant.prepared)
        await leadership.committed(participant.last)  # a finish that is taken back would prepare one again
        return names

    # ---- claims ----------------------------------------------------------------------------------

    async def _settle(self, node: int, settle: Settle) -> Settled:
        leadership, participant = await self.leading(settle.group)
        return await self._claim(leadership, node, settle, partial(participant.settle, settle.part, settle.step))

    async def _lock(self, node: int, lock: Settle) -> Settled:
        """A program acts on a lock before it commits, so a deposed leader must grant none."""
        leadership, participant = await self.leading(lock.group)
        await leadership.confirm()
        answer = await self._claim(leadership, node, lock, partial(participant.lock, lock.part))
        if answer.outcome < 0:  # the next snapshot must have the change
            await leadership.committed(participant.last)
        return answer

    async def _claim(self, leadership: Leadership, node: int, request: Settle, take: Callable[[bool], int]) -> Settled:
        def step(may_block: bool) -> Settled:
            _require_claims(leadership, request.claims, request.part)
            _, token = leadership.claims.setdefault(request.claims.holder, (node, next(self._tokens)))
            return Settled(take(may_block), token, can_give_back=True)

        try:
            return await self.attempt(leadership, step)
        finally:
            self.on_held(leadership)

    async def _give_back(self, _node: int, request: GiveBack) -> bool:
        leadership, participant = await self.leading(request.group)
        given = request.given
        if given.holder in leadership.claims:
            leadership.claims[given.successor] = leadership.claims.pop(given.holder)
            participant.give_back(given)
        return True

    async def _release(self, _node: int, release: Release) -> bool:
        leadership, _ = await self.leading(release.group)
        if release.token:
            await leadership.confirm()
        has_lasted = release.token in (0, leadership.claims.get(release.holder, (0, 0))[1])
        self.release(leadership, release.holder)
        return has_lasted

    def release_node(self, group: int, node: int) -> None:
        """Ends the claims of all transactions that run on that node, if this one leads the group."""
        if (leadership := self._leaderships.by_group.get(group)) is not None:
            for holder in [holder for holder, (its_node, _) in leadership.claims.items() if its_node == node]:
                self.release(leadership, holder)

    @staticmethod
    def release(leadership: Leadership, holder: int) -> None:
        leadership.claims.pop(holder, None)
        leadership.ready.value.release(holder)
        leadership.note_change()

    # ---- commits ---------------------------------------------------------------------------------

    async def _prepare(self, _node: int, prepare: Prepare) -> Stamp:
        leadership, participant = await self.leading(prepare.group)
        await self._ticks.adopt(prepare.tick)
        add = participant.stage if prepare.is_piece else participant.prepare

        def step(may_block: bool) -> int:
            _require_claims(leadership, prepare.claims, prepare.part)
            return add(prepare.name, prepare.anchor, prepare.part, may_block)

        ts = await self._validated(leadership, prepare.name, step)
        if prepare.claims and not prepare.is_piece:
            leadership.claims.pop(prepare.claims.holder, None)
        self.on_held(leadership)
        await leadership.committed(ts)
        return self._stamp(leadership, ts)

    async def _commit(self, _node: int, commit: Commit) -> Stamp:
        leadership, participant = await self.leading(commit.group)
        await self._ticks.adopt(commit.tick)
        root = None if commit.root_part is None else (self._host.replicas[ROOT].store.engine, commit.root_part)

        def step(may_block: bool) -> int:
            if (leadership.term if commit.group == ROOT else self._ticks.newest.term) > commit.term:
                raise RetryableConflict(LOST)
            _require_claims(leadership, commit.claims, commit.part)
            return participant.commit(commit.part, commit.above, commit.name, root, may_block)

        ts = await self._validated(leadership, commit.name, step)
        self.on_decided(leadership)
        await leadership.committed(ts)
        if commit.claims:
            self.release(leadership, commit.claims.holder)
        return self._stamp(leadership, ts)

    async def _finish(self, _node: int, finish: Finish) -> bool:
        leadership, _ = await self.leading(finish.group)
        await self.finish(leadership, finish.name, finish.outcome)
        return True

    async def finish(self, leadership: Leadership, name: bytes, outcome: Stamp) -> None:
        """It needs no majority: if it is lost, the next leader finds the transaction prepared, and asks again."""
        participant = leadership.ready.value
        with suppress(NotLeader):  # it can take a tick of its own
            await self._ticks.adopt(outcome.tick)
        while name in participant.prepared:
            ts = await self.attempt(leadership, partial(participant.finish, name, outcome.ts))
            if name in participant.prepared:
                await leadership.committed(ts)  # one piece at a time, so that other commits pass
        leadership.stuck.pop(name, None)
        leadership.note_change()

    async def _resolve(self, _node: int, resolve: Resolve) -> Resolved:
        leadership, participant = await self.leading(resolve.group)
        snapshot = snapshot_of(resolve.name)

        def step(may_block: bool) -> tuple[int, int, int]:
            commit_ts, entry = participant.resolve(resolve.name, snapshot, may_block)
            return commit_ts, entry, int.from_bytes(participant.get(SWEPT_KEY, may_block) or b"", "little")

        commit_ts, entry, swept = await self.attempt(leadership, step)
        await leadership.committed(entry)
        return Resolved(self._stamp(leadership, commit_ts), commit_ts != 0 or snapshot >= swept)


def _participant(leadership: Leadership, ts: int, trees: int, _may_block: bool) -> Participant:
    leadership.require()
    return Participant(leadership.replica.store, leadership.group, ts, trees, answer_search)


def _require_claims(leadership: Leadership, claims: Claims | None, part: bytes) -> None:
    """Claims that were lost may seem to be there: a Settle that was held up on its way takes some of them again."""
    if (
        claims is not None
        and claims.token
        and claims.token != leadership.claims.get(claims.holder, (0, 0))[1]
        and decode_part(part).flags & HAS_CLAIMS
    ):
        raise ClaimsLost


def _still_waiting(leadership: Leadership) -> PhantomError:
    for reason in leadership.stuck.values():
        return GroupUnavailable(
            f"rows of group {leadership.group} wait for a transaction that another group decides: " + reason
        )
    return Later()
