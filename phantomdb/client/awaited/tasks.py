"""The sessions of asyncio's tasks.

A task keeps its session until it ends. A call belongs to the task that makes it, even if wait_for() or gather() runs it
in another. A task begins with the role and settings of its parent (inheritance.py). Calls of one task that overlap get
further connections, unless its session holds something: a transaction, a setting of its own, a temporary table. Then
they take turns on it. A transaction borrows its task's session. The calls inside its block belong to it, also those of
tasks that were started there.

Thousands of tasks must not mean thousands of sockets, so

- only BUSY_MAX tasks have a call or a transaction at a time, and others queue. If the queue stands still, those at work
  may be waiting for one in the queue: then more are let in, and ever more slowly if it is the server that they wait
  for, since a crowd at one lock only makes it slower;
- beyond SESSIONS_MAX, a task takes over the session that has rested longest, of those that hold nothing. The last
  values of sequences, for currval(), stay with their task;
- a session with inherited settings goes on to the next task that has inherited the same.
"""

from __future__ import annotations

import asyncio
import resource
import threading
from collections import deque
from collections.abc import Callable
from contextvars import ContextVar
from functools import partial
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from phantomdb.client.awaited.driver import ASYNCIO, Tickets, wake
from phantomdb.client.awaited.inheritance import SettingsSnapshot, current_snapshot
from phantomdb.client.awaited.transactions import AwaitedTransaction
from phantomdb.client.connection import CALLING, Connection
from phantomdb.client.dialing import is_out_of_files
from phantomdb.client.pool import Pool
from phantomdb.client.settings import CallerSettings
from phantomdb.client.sources import Operation, Source
from phantomdb.client.states import NONE
from phantomdb.core.errors import PhantomError
from phantomdb.core.support.blocks import enclosing
from phantomdb.protocol.answers import Done
from phantomdb.protocol.errors import ConnectionLost, Overloaded

if TYPE_CHECKING:
    from phantomdb.protocol.drivers import Arguments, Keywords, Steps

BUSY_MAX = 64
SESSIONS_MAX = 256
SPARE_MAX = 64
STALL_S = 0.1  # for so long the queue may stand still
LET_IN = 64  # tasks, after each such time
FULL_TIMEOUT_S = 30.0  # the wait for a connection when no more can be opened
FULL_PAUSE_S = 0.02


class _Owner:
    """A task, as far as its connections are concerned."""

    def __init__(self, initial: dict[str, str]) -> None:
        self.initial = initial  # its settings while it has no connection
        self.snapshot: SettingsSnapshot | None = None  # for the tasks that it starts
        self.connection: Connection | None = None
        self.tickets = Tickets()
        self.calls = 0  # that use this connection
        self.others: list[Connection] = []  # overlapping calls have left something in them
        self.transactions = 0
        self.is_lent = False  # a transaction has this connection
        self.handover: asyncio.Event | None = None  # set when another task has taken its last connection over
        self.taken_values: dict[int, int] | None = None  # of sequences, for its next connection
        self.has_ended = False
        self.settings: CallerSettings | None = None  # in a session()

    def inherited(self) -> dict[str, str]:
        if self.settings is not None:
            return self.settings.values
        return self.initial if self.connection is None else self.connection.session.settings

    def for_children(self) -> dict[str, str] | None:
        """The settings of the tasks that it starts outside of a block. None: those of its session()."""
        own = None if self.is_lent else self.connection
        if own is not None and own.session.transaction_settings is not None:  # after a BEGIN of the program
            return own.session.transaction_settings
        return self.inherited() if self.settings is None else self.settings.of_transaction

    def can_replace(self, connection: Connection) -> bool:
        """Whether a new session with the task's initial settings would do as well."""
        session = connection.session
        return session.holds_nothing and session.isolation is None and session.settings == self.initial

    @property
    def holds_nothing(self) -> bool:
        return self.connection is None or self.can_replace(self.connection)

    def adopt(self, connection: Connection) -> None:
        """Makes this connection the task's own."""
        self.connection = connection
        if self.taken_values:
            connection.session.taken_values = self.taken_values | (connection.session.taken_values or {})
        self.taken_values = None


# For each session(), the settings of the last task that has used it among the running one and its parents.
_ANCESTORS: ContextVar[WeakKeyDictionary[_Sessions, CallerSettings]] = ContextVar("ancestors")


class _Sessions:
    """The sessions of the tasks of one event loop."""

    def __init__(self, pool: Pool, loop: asyncio.AbstractEventLoop) -> None:
        self._pool, self.loop = pool, loop
        self._owners: dict[asyncio.Task[Any], _Owner] = {}
        self._resting: dict[_Owner, None] = {}  # their sessions hold nothing; the oldest first
        self._spare: deque[Connection] = deque()  # of tasks that have ended, with the settings that these inherited
        self._busy = 0
        self._queue: deque[asyncio.Future[bool]] = deque()
        self._working: set[Connection] = set()  # of the busy ones
        self._moved_s = 0.0  # when the queue last moved, by the loop's clock
        self._is_watched = False

    def owner(self) -> _Owner:
        """Returns the _Owner of the running task, which is about to make a call."""
        task = asyncio.current_task(self.loop)
        if task is None or (owner := self._owners.get(task)) is None:
            owner = self._new_owner()
            if task is None:  # a callback of the loop
                owner.has_ended = True
            else:
                self._owners[task] = owner
                task.add_done_callback(self._end)
        if task is not None and enclosing(self) is None:  # a block has a snapshot of its own
            if owner.snapshot is not None:
                owner.snapshot.freeze()
            owner.snapshot = SettingsSnapshot(self._pool, owner.for_children)
        return owner

    def _new_owner(self) -> _Owner:
        snapshot = current_snapshot(self._pool)
        inherited = None if snapshot is None else snapshot.read()
        if (session := self._pool.settings) is None:
            return _Owner(inherited or {})
        owner, ancestors = _Owner({}), _ANCESTORS.get(WeakKeyDictionary()).copy()
        owner.settings = ancestors[self] = CallerSettings(session, ancestors.get(self), inherited)
        _ANCESTORS.set(ancestors)
        return owner

    def _end(self, task: asyncio.Task[Any]) -> None:
        owner = self._owners.pop(task)
        owner.has_ended, owner.snapshot = True, None
        self._resting.pop(owner, None)
        while owner.others:
            self._pool.give_back(owner.others.pop())
        if owner.connection is not None and not owner.calls:
            self._rest(owner, owner.connection)

    def _give_back(self, owner: _Owner, connection: Connection) -> None:
        """The pool would close a connection with settings, and each of many children would have to open one."""
        if owner.initial and connection.session.settings is owner.initial and connection.is_idle:
            connection.session.forget_values()
            self._spare.append(connection)
            if len(self._spare) > SPARE_MAX:
                self._spare.popleft().close()
        else:
            self._pool.give_back(connection)

    # ---------------------------------------------------------------- calls and transactions

    def call(self, operation: Operation, arguments: Arguments, named: Keywords) -> Steps[object]:
        """A call of the running task outside of a block, or one that was made in a block and has missed its commit."""
        owner = self.owner()
        return self._call(owner, owner.tickets.take(), operation, arguments, named)

    async def _call(
        self, owner: _Owner, ticket: int, operation: Operation, arguments: Arguments, named: Keywords
    ) -> Any:
        await owner.tickets.wait(ticket)
        connection = owner.connection
        if owner.settings is not None:
            operation, arguments = owner.settings.run, (operation, *arguments)
        is_busy = connection is None or owner.is_lent or (owner.calls and owner.holds_nothing)
        if connection is not None and connection.is_open and not is_busy:
            self._resting.pop(owner, None)
            self._busy += 1
        else:
            connection = await self._take(owner, owner.inherited())
            if not owner.calls and (owner.connection is None or not owner.connection.is_open):
                owner.adopt(connection)
        is_own = connection is owner.connection
        owner.calls += is_own
        self._working.add(connection)
        try:
            return await ASYNCIO.in_turn(connection.turn, operation, connection, *arguments, **named)
        finally:
            owner.calls -= is_own
            if not is_own:
                self._keep(owner, connection)
            elif not owner.calls:
                self._rest(owner, connection)
            self._working.discard(connection)
            self._leave()

    def _rest(self, owner: _Owner, connection: Connection) -> None:
        if owner.has_ended:
            self._give_back(owner, connection)
            owner.initial, owner.connection = connection.session.settings, None  # for its calls that have yet to run
        elif connection.is_idle and owner.can_replace(connection):
            self._resting[owner] = None

    def _keep(self, owner: _Owner, connection: Connection) -> None:
        """Keeps or gives back the connection of an overlapping call. What the call has left in its session, a lock for
        example, lasts as long as the task."""
        session = connection.session
        is_same = session.holds_nothing and session.settings == owner.inherited()
        if owner.has_ended or is_same or owner.can_replace(connection):
            self._give_back(owner, connection)
        elif owner.calls or not owner.holds_nothing:
            owner.others.append(connection)
        else:
            if owner.connection is not None:
                self._resting.pop(owner, None)
                self._give_back(owner, owner.connection)
            owner.adopt(connection)

    async def transaction(self, settings: dict[str, str], *, may_borrow: bool) -> AwaitedTransaction:
        """Yet to begin: on the task's connection if that is free and has these settings, or else on another."""
        owner = self.owner()
        may_borrow = enclosing(self) is None and may_borrow and settings == owner.inherited()
        connection = owner.connection
        is_free = connection is not None and connection.is_open and connection.session.transaction is NONE
        if connection is not None and is_free and may_borrow and not owner.calls:
            self._resting.pop(owner, None)
            self._busy += 1
        else:
            connection = await self._take(owner, settings)
            if may_borrow and not owner.calls and (owner.connection is None or not owner.connection.is_open):
                owner.adopt(connection)
        is_own = connection is owner.connection
        owner.calls += is_own
        owner.is_lent |= is_own
        owner.transactions += 1
        self._working.add(connection)
        release = partial(self._release, owner)
        return AwaitedTransaction(connection, release, is_borrowed=is_own, settings=owner.settings if is_own else None)

    def _release(self, owner: _Owner, connection: Connection) -> None:
        owner.transactions -= 1
        self._working.discard(connection)
        if connection is not owner.connection:
            self._give_back(owner, connection)
        else:
            owner.calls, owner.is_lent = owner.calls - 1, False
            if not owner.calls:
                self._rest(owner, connection)
        if not self.loop.is_closed():  # a finalizer may call this
            self._leave()

    async def _take(self, owner: _Owner, settings: dict[str, str]) -> Connection:
        """A connection for the caller alone, who must _leave() afterwards."""
        if owner.handover is not None:
            await owner.handover.wait()
        is_awaited = owner.transactions or not owner.holds_nothing or enclosing(self) is not None
        if is_awaited or (self._busy < BUSY_MAX and not self._queue):  # others may wait for what it holds
            self._busy += 1
        else:
            await self._wait_in_queue()
        try:
            return (
                self._take_idle(settings)
                or (await self._take_over(settings) if len(self._pool) >= SESSIONS_MAX else None)
                or await self._open(settings)
            )
        except BaseException:
            self._leave()
            raise

    def _take_idle(self, settings: dict[str, str]) -> Connection | None:
        """Equal settings are not enough: the name of their role may stand for another role by now."""
        if not settings:
            return self._pool.take_idle()
        for connection in reversed(self._spare):
            if connection.session.settings is settings and connection.is_open:
                self._spare.remove(connection)
                return connection
        return None

    async def _take_over(self, settings: dict[str, str]) -> Connection | None:
        """Returns the session that has rested longest. One with other settings is closed instead, which makes room."""
        if not self._resting:
            return None
        owner = next(iter(self._resting))
        del self._resting[owner]
        connection, owner.connection = owner.connection, None
        if connection is None or not connection.is_open:
            return None
        owner.handover = handover = asyncio.Event()
        try:
            owner.taken_values = dict(Done.value_of(await connection.call("keep", [], True)))
        except BaseException as error:
            connection.close()
            if isinstance(error, PhantomError):  # as from a server of 0.4.0: currval() then fails for that task
                return None
            raise
        finally:
            handover.set()
        if connection.session.settings is settings or not (settings or connection.session.settings):
            return connection
        connection.close()
        return None

    async def _open(self, settings: dict[str, str]) -> Connection:
        """If the server or this process has no room for another connection, it waits for one that there is."""
        deadline_s = self.loop.time() + FULL_TIMEOUT_S
        while True:
            try:
                return await self._pool.take(settings)
            except (Overloaded, ConnectionLost) as error:
                if not isinstance(error, Overloaded) and not is_out_of_files(error):
                    raise
                # All other tasks may have ended while the refusal was on its way.
                had_resting = bool(self._resting)
                if (connection := self._take_idle(settings) or await self._take_over(settings)) is not None:
                    return connection
                if (unused := self._spare.popleft() if self._spare else self._pool.take_idle()) is not None:
                    unused.close()  # it has other settings
                if not (had_resting or unused or self._busy > 1) or self.loop.time() > deadline_s:
                    raise
            await asyncio.sleep(FULL_PAUSE_S)

    # ---------------------------------------------------------------- the queue

    async def _wait_in_queue(self) -> None:
        self._queue.append(future := self.loop.create_future())
        if not self._is_watched:
            self._is_watched, self._moved_s = True, self.loop.time()
            self.loop.call_later(STALL_S, self._watch)
        try:
            await future
        except BaseException:
            if not future.cancel() and not future.cancelled():  # it was let in already
                self._leave()
            raise

    def _leave(self) -> None:
        self._busy -= 1
        if self._queue:
            self._let_in(BUSY_MAX - self._busy)

    def _let_in(self, count: int) -> None:
        self._moved_s, most = self.loop.time(), self._busy + count
        while self._queue and self._busy < most:
            if not (future := self._queue.popleft()).done():
                self._busy += 1
                wake(future)

    def _watch(self) -> None:
        at_server = self._busy - sum(connection.state is not CALLING for connection in self._working)
        if self.loop.time() - self._moved_s >= STALL_S * max(1, at_server / LET_IN) ** 2:
            has_room = self._busy + LET_IN <= resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2
            self._let_in(LET_IN if has_room else 1)  # half of the process's files are left to the program
        self._is_watched = bool(self._queue)
        if self._is_watched:
            self.loop.call_later(STALL_S, self._watch)


class Tasks(Source):
    """The Source that gives each task its session, in any event loop."""

    def __init__(self, pool: Pool) -> None:
        self._pool, self._local = pool, threading.local()

    def sessions(self) -> _Sessions:
        """Returns the sessions of the running loop. Raises RuntimeError if no loop runs."""
        loop = asyncio.get_running_loop()
        sessions: _Sessions | None = getattr(self._local, "sessions", None)
        if sessions is None or sessions.loop is not loop:
            sessions = self._local.sessions = _Sessions(self._pool, loop)
        return sessions

    def inherited(self) -> dict[str, str]:
        try:
            sessions = self.sessions()
        except RuntimeError:  # no loop runs
            return {} if self._pool.settings is None else self._pool.settings.values
        return sessions.owner().inherited()

    @property
    def current(self) -> Connection | None:
        try:
            sessions = self.sessions()
        except RuntimeError:  # no loop runs
            return None
        transaction: AwaitedTransaction | None = enclosing(sessions)
        if transaction is not None:
            return transaction.connection
        owner = sessions.owner()
        return None if owner.is_lent else owner.connection

    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        try:
            sessions = self.sessions()
        except RuntimeError:  # asyncio.run(db.sql(...))
            return _later(partial(self.apply, operation, arguments, named))
        if (transaction := enclosing(sessions)) is not None:
            return transaction.apply(operation, arguments, named, sessions.call)
        return sessions.call(operation, arguments, named)


async def _later(call: Callable[[], Steps[object]]) -> Any:
    return await call()
