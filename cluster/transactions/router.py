"""The Router of a cluster's node: statements call it in their own threads, and wait for the node's loop."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import TypeVar

from phantomdb.cluster import tasks
from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.groups.map import GroupMap
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.coordinator import Attempt
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.messages import Moved
from phantomdb.cluster.transactions.requests import NoAnswer
from phantomdb.cluster.transactions.service import Transactions
from phantomdb.core.errors import CommitUnknown, DatabaseClosed, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding import routing
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import (
    NOT_HERE,
    Delegated,
    HashSlotsMoved,
    Return,
    Step,
    WorkByGroup,
    WouldBlock,
)
from phantomdb.core.storage.store import Store
from phantomdb.core.support import stopping

T = TypeVar("T")
GRACE_S = 5.0  # for a commit to learn its outcome when its statement is cancelled
RELEASE_S = 5.0  # for the groups to answer that they have released something


class ClusterRouter:
    """Implements core.storage.sharding.router.Router."""

    def __init__(self, transactions: Transactions, groups: GroupManager) -> None:
        self._transactions, self._root, agent = transactions, groups.node.root, transactions.agent
        self._grants, self._groups, self._caller = agent.grants, groups, transactions.caller
        self._owners: tuple[GroupMap | None, bytes] = None, b""  # the last map with groups, and its owners
        self._coordinator, self._leaderships = agent.coordinator, agent.leaderships.by_group
        self._local_intents = agent.local_intents
        self.local = agent.local_intents.participant
        agent.serving.on_met = self._announce

    def attach(self, root: Store) -> None:
        """Make this the router of the root's store, which has just been opened."""
        routing.attach(root, self)

    def owners(self) -> bytes:
        known, owners = self._owners
        if (current := self._groups.map) is known:
            return owners
        if not current.groups and self._root.store.engine.has_rules:
            current = self._groups.refresh()
        if not current.groups:
            return b""
        self._owners = current, (owners := bytes(current.owners))
        return owners

    def now(self) -> int:
        if self._grants.lease.is_behind or self._caller.owes_grant:
            self._catch_up()
        return self._grants.now

    def _catch_up(self) -> None:
        """Take the grant that a new snapshot of this thread needs."""
        self._transactions.take_deferred_grant()
        if self._grants.lease.is_behind and stopping.thread.may_wait and not self._transactions.is_in_loop():
            with suppress(NotLeader):  # the next call of a client is refused
                self._transactions.catch_up()

    def led(self, group: int) -> Participant | None:
        leadership = self._leaderships.get(group)
        if leadership is None or not leadership.is_confirmed:
            return None
        leadership.replica.requests += 1
        return leadership.ready.value

    def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        if len(requests) == 1 and (participant := self.led(requests[0][0])):
            with suppress(*NOT_HERE):
                return [participant.read(requests[0][1], True)]
        return self._wait(self._coordinator.read(requests))

    def watch(self, after: int, changed: threading.Event) -> None:
        self._transactions.submit(self._transactions.agent.watching.watch(after, changed))

    def validate_and_lock(self, work: WorkByGroup, step: Step) -> int:
        self._announce(work.holder)
        return self._wait(self._coordinator.validate_and_lock(work, step))

    def lock(self, work: WorkByGroup, granted: set[int]) -> int:
        (group, part), *others = work.parts.items()
        # A program acts on a lock before it commits, so a deposed leader must grant none.
        if not others and group != ROOT and self.led(group) and (participant := self.local(group, work.holder)):
            with suppress(*NOT_HERE):
                outcome = participant.lock(part, True)
                if outcome == 0:
                    granted.add(group)
                if outcome >= 0:  # else the leader has to wait until the next snapshot has the change
                    return outcome
        self._announce(work.holder)
        return self._wait(self._coordinator.lock(work, granted))

    def _announce(self, holder: int) -> None:
        """Tell the root's leader the number, if it is that of a transaction of this node. Whoever meets the
        transaction's intents waits for that number there."""
        self._root.store.term.announce(holder)

    def give_back(self, given: Return, groups: Sequence[int]) -> None:
        self._announce(given.successor)
        self._local_intents.arriving.add(given.successor)
        self._wait_briefly(self._giving_back(given, groups))

    async def _giving_back(self, given: Return, groups: Sequence[int]) -> None:
        try:
            await self._coordinator.give_back(given, groups)
        finally:
            self._local_intents.arriving.discard(given.successor)

    def release_now(self, holder: int, groups: Sequence[int]) -> bool:
        return self._release_here(holder, groups) or bool(
            self._wait_briefly(self._coordinator.release(holder, groups, waits=True))
        )

    def _release_here(self, holder: int, groups: Sequence[int]) -> bool:
        """Release intents without the node's loop. Return False if that is not possible."""
        leadership = self._local_intents.release(holder, groups)
        if leadership is not None and leadership.is_awaited:
            self._transactions.submit(_note_change(leadership))
        return leadership is not None

    def _wait_briefly(self, work: tasks.Coro[T]) -> T | None:
        """Run work that must go on whatever becomes of the caller's statement. Return its result, or None if it has not
        ended in time."""
        if not stopping.thread.may_wait or self._transactions.is_in_loop():
            self._transactions.submit(work)
            return None
        try:
            return self._transactions.wait(work, RELEASE_S, grace_s=RELEASE_S)
        except PhantomError:
            return None

    def release(self, holder: int, groups: Sequence[int]) -> None:
        if not self._release_here(holder, groups):
            self._transactions.submit(self._coordinator.release(holder, groups))

    def _begin(self, work: WorkByGroup) -> Attempt:
        term = self._root.store.term
        return self._coordinator.begin(work, self._root.raft.term, lambda: term.is_over)

    def delegate(self, snapshot: int) -> bytes:
        return self._coordinator.delegate(snapshot)

    def stage(self, name: bytes, group: int, part: bytes) -> None:
        self._wait(self._coordinator.stage_for(name, group, part))

    def abandon(self, delegated: Delegated) -> None:
        self._transactions.submit(self._coordinator.abort(self._begin(WorkByGroup(0, {}, (), delegated=delegated))))

    def commit(self, work: WorkByGroup) -> int:
        """Commit, and return the timestamp. Once the commit is on its way, a cancellation does not stop it, so the call
        waits GRACE_S more for the program to learn the outcome."""
        coordinator = self._coordinator
        attempt = self._begin(work)
        try:
            for piece in work.pieces or ():
                stopping.check()
                self._wait(coordinator.stage(attempt, piece))
            self._root.store.term.require()
        except BaseException:
            self._transactions.submit(coordinator.abort(attempt))
            raise
        try:
            timestamp = self._transactions.wait(coordinator.commit(attempt), grace_s=GRACE_S)
        except Moved:
            self._groups.refresh()
            raise HashSlotsMoved from None
        except (NoAnswer, DatabaseClosed):
            raise CommitUnknown(
                "the statement was stopped before its commit had an outcome; it may take effect yet, or not at all"
            ) from None
        self._caller.owes_grant = False  # a snapshot with this commit has all earlier ones
        return timestamp

    async def committing(self, work: WorkByGroup) -> int:
        """Commit work without pieces, as a coroutine for Transactions.submit(). The work's snapshot should stay open
        meanwhile."""
        attempt = self._begin(work)
        try:
            return await self._coordinator.commit(attempt)
        except Moved:
            self._groups.refresh()
            raise RetryableConflict("a shard was split while the transaction committed; run it again") from None

    def _wait(self, work: tasks.Coro[T]) -> T:
        if not stopping.thread.may_wait:
            work.close()
            raise WouldBlock
        try:
            return self._transactions.wait(work)
        except NoAnswer as error:
            raise NotLeader(str(error)) from None
        except Moved:
            self._transactions.catch_up()
            self._groups.refresh()
            raise HashSlotsMoved from None


async def _note_change(leadership: Leadership) -> None:
    leadership.note_change()
