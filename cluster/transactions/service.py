"""The protocol in a running node: its loop drives the Agent, and other threads hand it their work."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from math import inf
from typing import Any, TypeVar

from phantomdb.cluster.frames import Report
from phantomdb.cluster.groups import map as maps
from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Coro, Future
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.requests import Handler, Method, NoAnswer, report
from phantomdb.cluster.transactions.timestamp_grants import CATCH_UP_S
from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError
from phantomdb.core.support import stopping

Q = TypeVar("Q")
A = TypeVar("A")
T = TypeVar("T")
CHECK_S = 0.05  # between the checks of a waiting thread whether it should stop


def _note_error(groups: GroupManager, group: int, error: Exception) -> bool:
    replica = groups.replica(group)
    return replica is None or groups.note_error(replica, error)


class Caller(threading.local):
    """The state of a thread that runs statements."""

    owes_grant = False  # see Transactions.defer_grant()


class Transactions:
    """Runs the Agent as the node's Service.

    Create it before the node starts, and close it after the node has stopped. Any thread may call the methods of the
    first part; `agent` and its parts are for the loop."""

    def __init__(self, groups: GroupManager) -> None:
        self._node = node = groups.node
        self._groups, self._map_mutex = groups, threading.Lock()
        self.agent = Agent(AgentHost(groups), node.host.random(56))
        self._submitted: deque[tuple[Coro[object], Callable[[Future[Any]], object]]] = deque()
        self._is_awake = self._is_closed = False
        self._loop = 0  # its thread
        self.caller = Caller()
        node.log.before_leading = self.agent.oracle.before_leading
        node.attach(self)
        groups.on_report = self._forget_leaders
        self.agent.serving.on_error = partial(_note_error, groups)
        groups.splits.take_step = self._take_split_step
        groups.leave = lambda group, begin: self.submit(self.agent.draining.leave(group, begin))
        groups.commit_map = lambda changed: self.wait(self.write_map(changed))

    def stop(self) -> None:
        """End the waits of other threads. Call it before the node stops, which waits for some of these."""
        self._is_closed = True

    def close(self) -> None:
        self.stop()
        while self._submitted:
            self._submitted.popleft()[0].close()
        self.agent.tasks.close()

    def _forget_leaders(self, heard: Report) -> None:
        for replica in heard.replicas:
            if replica.members is None:
                self.agent.leaders.forget(replica.group, heard.sender)

    def _take_split_step(self, group: Group, is_last: bool, done: Callable[[], object]) -> None:
        async def step() -> None:
            splitting = self.agent.splitting
            if await (splitting.hand_over if is_last else splitting.split)(group.number, group.hash_slot_count):
                done()

        self.submit(step())

    async def write_map(self, changed: GroupMap) -> None:
        """Commit a map that was made from the newest one. Raises RetryableConflict if it was not, NotLeader unless this
        node leads the root, and CommitUnknown."""
        leadership = self.agent.leaderships.of(ROOT, is_maintenance=True)
        participant = await leadership.participant()

        def write(may_block: bool) -> int:
            with self._map_mutex:
                leadership.require()
                return maps.write(participant, changed, may_block)

        try:
            await leadership.committed(await leadership.in_store(write, is_large=True))
        except NoAnswer as error:
            raise CommitUnknown(str(error)) from None
        self._groups.is_due.set()

    # ---- for any thread --------------------------------------------------------------------------

    def serve(self, method: Method[Q, A], handler: Handler[Q, A]) -> None:
        """Register a handler that runs in the loop. To answer later it awaits a Future, which other threads complete by
        post()."""
        self.agent.requests.serve(method, handler)

    def serve_blocking(self, method: Method[Q, A], handler: Callable[[int, Q], A]) -> None:
        """Register a handler that runs in one of a few threads. It may wait for a disk, but not for other clients."""

        async def in_thread(node: int, request: Q) -> A:
            return await self._node.host.in_pool(lambda: handler(node, request))

        self.serve(method, in_thread)

    def on_lost(self, lost: Callable[[int], object]) -> None:
        """Have the loop call `lost` with each node whose connection has ended."""
        self.agent.requests.on_lost.append(lost)

    def post(self, call: Callable[[], object]) -> None:
        """Have the loop run `call`, which must neither block nor raise."""
        self._node.post(call)

    def submit(self, work: Coro[T], done: Callable[[Future[T]], object] = report) -> None:
        """Have the loop begin the coroutine, after all that were submitted before, and call `done` at its end. This
        takes no lock, so a finalizer may call it. `done` is not called if the node stops first."""
        if self._is_closed:
            work.close()
            return
        self._submitted.append((work, done))
        if not self._is_awake:
            self._is_awake = True
            self._node.wake()

    def wait(self, work: Coro[T], timeout_s: float = inf, *, grace_s: float = 0) -> T:
        """Run the coroutine in the loop, and return its result.

        Raises NoAnswer if the time is up or the node stops, and the error that cancels the calling thread's statement;
        the coroutine then goes on. With `grace_s`, a cancellation raises nothing, and only limits the wait to that many
        more seconds."""
        ends: list[Future[T]] = []
        lock = threading.Lock()
        lock.acquire()

        def done(future: Future[T]) -> None:
            ends.append(future)
            lock.release()

        self.submit(work, done)
        if not lock.acquire(timeout=min(CHECK_S, timeout_s)):
            deadline = time.monotonic() + timeout_s - CHECK_S
            with stopping.waiting():  # a group that is down must not hold up other statements
                while not lock.acquire(timeout=CHECK_S):
                    self._node.log.store.engine.check()  # closed, or in a child process, which has no loop
                    if self._is_closed or self._node.failure is not None:
                        raise NoAnswer("this node is stopping")
                    if time.monotonic() > deadline:
                        raise NoAnswer
                    try:
                        stopping.check()
                    except PhantomError:
                        if not grace_s:
                            raise
                        deadline = min(deadline, time.monotonic() + grace_s)
        return ends[0].result()

    def ask(self, node: int, method: Method[Q, A], request: Q) -> A:
        """Send a request to a node, and wait for the answer; see Requests.ask()."""
        return self.wait(self.asking(node, method, request))

    async def asking(self, node: int, method: Method[Q, A], request: Q) -> A:
        """The same as ask(), as a coroutine for submit()."""
        return await self.agent.requests.ask(node, method, request)

    def ask_leader(self, group: int, method: Method[Q, A], request: Q) -> A:
        """Send a request to a group's leader, and wait for the answer; see Leaders.ask()."""
        return self.wait(self.agent.leaders.ask(group, method, request))

    def catch_up(self, timeout_s: float = inf) -> None:
        """Take a timestamp grant, so that snapshots from now on see all that was acknowledged anywhere before. Raises
        NotLeader if no leader answers in time."""
        if not self.is_current():
            try:
                self.wait(self.catching_up(), timeout_s)
            except NoAnswer:
                raise NotLeader("no leader has answered") from None
        self.caller.owes_grant = False

    def defer_grant(self) -> bool:
        """Put catch_up() off until this thread calls take_deferred_grant(), if this node has a lease on the root.
        Return whether it has. A statement that stays with its transaction's snapshot then needs no grant at all."""
        has_lease = self.caller.owes_grant = self.agent.grants.lease.holds()
        return has_lease

    def take_deferred_grant(self) -> None:
        """Called before a new snapshot. Raises as catch_up()."""
        if self.caller.owes_grant:
            self.catch_up(CATCH_UP_S)

    async def catching_up(self) -> None:
        """The same as catch_up(), as a coroutine for submit()."""
        await self.agent.grants.take()

    def is_current(self) -> bool:
        """Return whether catch_up() has nothing to do now, because this node leads the root under its lease."""
        return self._node.log.replica.strict_ts() != 0 and self.agent.oracle.is_running

    def is_in_loop(self) -> bool:
        return threading.get_ident() == self._loop

    def in_pool(self, call: Callable[[], T]) -> Future[T]:
        """For the loop: run a call in a thread, as serve_blocking() does."""
        return self._node.host.in_pool(call)

    # ---- for the loop: Service -------------------------------------------------------------------

    def receive(self, sender: int, body: memoryview) -> None:
        try:
            self.agent.requests.receive(sender, body)
        except ValueError:
            self._node.transport.refused += 1

    def tick(self, connected: set[int], _now: float) -> None:
        self._loop = threading.get_ident()
        self.agent.tick(connected)

    def due(self) -> float:
        return 0.0 if self.agent.requests.is_waiting else self.agent.tasks.due()

    def work(self) -> None:
        submitted, tasks = self._submitted, self.agent.tasks
        self._is_awake = False  # first: work that comes later wakes the loop again
        while submitted:
            work, done = submitted.popleft()
            tasks.start(work).then(done)
        tasks.run()

    def turn(self) -> float:
        self.agent.turn()
        return self.agent.tasks.alarm()
