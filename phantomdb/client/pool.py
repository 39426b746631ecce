"""What the threads or tasks of one client share: its connections, and what it has learned."""

from __future__ import annotations

import atexit
import contextlib
import os
import time
import weakref
from collections import deque

from phantomdb.client import pages
from phantomdb.client.connection import CALLING, IDLE, LONGEST_PAUSE_S, PAUSE_S, RETRY_TIMEOUT_S, Connection
from phantomdb.client.dialing import Dialer, is_out_of_files
from phantomdb.client.routes import Routes
from phantomdb.client.servers import FolderServer
from phantomdb.client.settings import SessionSettings
from phantomdb.client.turns import Turns
from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.protocol.drivers import Driver
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.servers import Target

FIRST_TIMEOUT_S = 5.0  # for a folder's server that is being replaced
IDLE_MAX = 100  # connections that are kept for later


class Pool:
    """Thread-safe without a lock, so that signal handlers and finalizers may use it."""

    def __init__(self, target: Target, driver: Driver, routes: Routes | None = None) -> None:
        """`routes` are given if this pool has the connections to one node for another pool: they are that pool's."""
        self.target, self.driver, self._dialer = target, driver, Dialer(target)
        self._is_routed = routes is not None
        self._routes = routes or Routes(target, lambda target, routes: Pool(target, driver, routes))
        self.is_closed = False
        self._has_connected = False
        self.settings = SessionSettings() if target.is_session else None
        self.tables: set[str] = set()  # names known to be tables, not collections
        self.turns = Turns()
        self._idle: deque[Connection] = deque()
        self._all: set[weakref.ref[Connection]] = set()
        _pools.add(self)

    def __len__(self) -> int:
        return len(self._all)

    def take_idle(self) -> Connection | None:
        try:
            while (connection := self._idle.pop()).state is not IDLE:
                pass
        except IndexError:
            return None
        return connection

    async def take(self, settings: dict[str, str] | None = None) -> Connection:
        """A connection for the caller alone, who must give_back() or close it."""
        if not settings and (connection := self.take_idle()) is not None:
            return connection
        if self.is_closed:
            raise DatabaseClosed
        connection = Connection(self._dialer, self.driver, self._routes, is_routed=self._is_routed)
        connection.session.settings = settings or {}
        self._all.add(weakref.ref(connection, self._all.discard))
        try:
            await self._open(connection)
            if self.is_closed:  # another thread has closed all others meanwhile
                raise DatabaseClosed
        except BaseException:
            connection.close()
            raise
        return connection

    async def _open(self, connection: Connection) -> None:
        """A server that has answered before is waited for, as in a call. A dying server of a folder may still accept a
        connection; then another is found or started."""
        timeout_s = RETRY_TIMEOUT_S if self._has_connected else FIRST_TIMEOUT_S if self.target.is_folder else 0.0
        deadline_s, pause_s = time.monotonic() + timeout_s, PAUSE_S
        while True:
            try:
                await connection.open()
                self._has_connected = True
                return
            except ConnectionLost as error:
                if time.monotonic() >= deadline_s or is_out_of_files(error):
                    raise
            await self.driver.sleep(pause_s)
            pause_s = min(2 * pause_s, LONGEST_PAUSE_S)

    def give_back(self, connection: Connection) -> None:
        """The next caller gets the connection if it holds nothing. Otherwise it ends, after its unread results."""
        if (connection.is_idle if self._is_routed else connection.is_plain) and len(self._idle) < IDLE_MAX:
            if connection.number and not self._is_routed:
                connection.session.forget_values()
            self._idle.append(connection)
        elif not (connection.results and connection.session.holds_nothing):
            connection.close()

    def connections(self) -> list[Connection]:
        own = [connection for reference in list(self._all) if (connection := reference()) is not None]
        pools = [] if self._is_routed else list(self._routes.pools.values())
        return own + [connection for pool in pools for connection in pool.connections()]

    async def close(self, *, keeps_results: bool = False) -> None:
        """With `keeps_results`, the results that the program still has are fetched first, and stay readable."""
        was_closed, self.is_closed = self.is_closed, True
        try:
            for connection in self.connections():
                if keeps_results and connection.results and connection.state is not CALLING:
                    with contextlib.suppress(PhantomError):  # the result raises it when it is read
                        await self.driver.in_turn(connection.turn, pages.fetch_unread, connection)
        finally:
            self.hang_up()
        if isinstance(self.target.servers, FolderServer) and not was_closed:
            await self.driver.slowly(self.target.servers.folder.leave)

    def hang_up(self) -> None:
        self.is_closed = True
        for connection in self.connections():
            connection.close()

    def _leave_folder(self) -> None:
        """Ends the sockets that hold nothing. The client stays usable, for other functions that run at exit."""
        if isinstance(self.target.servers, FolderServer) and not self.is_closed:
            for connection in self.connections():
                connection.rest()
            self.target.servers.folder.leave()

    def _leave_to_parent(self) -> None:
        """In a child made by fork: all connections belong to the parent."""
        self.target.servers.forked()
        self._dialer.health.clear()
        self._idle.clear()
        for connection in self.connections():
            connection.leave_to_parent()


_pools: weakref.WeakSet[Pool] = weakref.WeakSet()


@atexit.register
def _leave_folders() -> None:
    """The next command of a script may copy or remove the folder, so its server must be done by then."""
    for pool in list(_pools):
        pool._leave_folder()


def _forked() -> None:
    for pool in list(_pools):
        pool._leave_to_parent()


os.register_at_fork(after_in_child=_forked)
