"""What the connections of one server share, and what they may ask of its loop (loop.py)."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Hashable
from functools import partial
from typing import TYPE_CHECKING, Protocol, cast, runtime_checkable

from phantomdb.core.support.events import READABLE, WRITABLE, new_poller
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.server.node.brief_waits import BriefWaits
from phantomdb.server.node.changes import Changes
from phantomdb.server.node.private_port import Holders, PrivatePort
from phantomdb.server.node.sessions import Sessions
from phantomdb.server.requests.jobs import Blocking
from phantomdb.server.requests.serial import SerialExecutor
from phantomdb.server.requests.workers import Workers

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.cluster.member import Member
    from phantomdb.server.cluster.view import Host
    from phantomdb.server.node.across_nodes import AcrossNodes

STRANGER_S = 10.0  # the time to say hello


@runtime_checkable
class Noticing(Protocol):
    """A worker's lock table, which hears of the ends of transactions on a socket."""

    notices: socket.socket

    def take_notices(self) -> None: ...


class ServerState:
    """The base of NodeServer. Any thread may call its methods."""

    def __init__(
        self,
        database: Database,
        admission: Admission,
        secret: bytes | None,
        host: Host | None,
        *,
        has_fast_path: bool,
    ) -> None:
        self.host = host  # set if the server may join a cluster
        self.secret = secret  # for encrypted connections; without it there are none
        self.database, self.admission, self.sessions = database, admission, Sessions()
        database.store.key_names = admission.keys.names
        self.pool = Workers("phantomdb-call")
        self.submit = self.pool.submit
        self.serial = SerialExecutor(self.soon, self.pool)
        has_replica = has_fast_path and not database.store.is_attached  # a worker's commits wait for it in threads
        self.changes: Changes = Changes(database.store.engine, database.store.replica if has_replica else None)
        member = None if host is None else host.member
        self.across_nodes: AcrossNodes | None = None
        if member is not None and has_replica:
            from phantomdb.server.node import across_nodes  # it loads the cluster's modules

            self.across_nodes = across_nodes.AcrossNodes(cast("Member", member))
        self.brief_waits: BriefWaits = BriefWaits(self.soon)
        self.holders = Holders()
        self.attached: set[socket.socket] = set()  # the connections of programs that are workers
        self._poller = new_poller()
        self._waker, self._woken = socket.socketpair()
        self._waker.setblocking(False)
        self._tasks: deque[Callable[[], object]] = deque()  # of soon()
        self._is_woken = False  # for them, so that the commits of a batch share one wake-up
        self._loop_thread = 0
        self._listeners: dict[int, socket.socket] = {}  # by descriptor; only the loop changes it
        self._mutex = threading.Lock()  # guards the next three; in the dictionaries the oldest is first
        self._private_port: PrivatePort | None = None
        self._strangers: dict[socket.socket, float] = {}  # deadline for each pending hello
        self._guests: dict[socket.socket, None] = {}  # may stay without a login, as a driver's monitor does

    def soon(self, task: Callable[[], object]) -> None:
        """Has the loop call `task` at the end of a round: of the next, if this one has reached its tasks. It never
        blocks."""
        self._tasks.append(task)
        if threading.get_ident() != self._loop_thread and not self._is_woken:
            self._is_woken = True
            self._wake()

    @property
    def is_in_loop(self) -> bool:
        """Whether the loop runs, and in the calling thread. Only then can it take a job."""
        return threading.get_ident() == self._loop_thread

    def run_in_turn(self, work: Callable[[], object], term: Term | None, kind: Hashable) -> None:
        """submit() for a request that sends its own answer, and so waits for its own commit."""
        if self.is_in_loop:
            self.serial.submit(Blocking(self.database.store, self.host, term, kind, work))
        else:
            self.submit(work)

    def _wake(self) -> None:
        with contextlib.suppress(OSError):  # it is closed, or has enough to read
            self._waker.send(b"x")

    def private_port(self) -> PrivatePort:
        """Opens the port at the first call. Raises OSError and FeatureNotSupported."""
        if self.database.store.replica is not None:  # other nodes would not know the password
            raise FeatureNotSupported("a URL for the folder of a cluster's node; drivers connect to its node port")
        with self._mutex:
            if self._private_port is None:
                self._private_port = PrivatePort()
                self.soon(partial(self._add_listener, self._private_port.listener))
            return self._private_port

    def attach(self, connection: socket.socket) -> None:
        """Makes the program at the other end a worker of this process."""

        def admit() -> None:
            from phantomdb.attached import owner  # it loads the cluster's modules

            owner.admit(self.database, connection, partial(self.attached.discard, connection))

        self.attached.add(connection)
        self.submit(admit)

    def _add_listener(self, listener: socket.socket) -> None:
        listener.setblocking(False)
        self._listeners[listener.fileno()] = listener
        self._poller.register(listener.fileno(), READABLE)

    def admit(self, connection: socket.socket) -> None:
        """Called once the client has logged in."""
        with self._mutex:
            self._strangers.pop(connection, None)
            self._guests.pop(connection, None)

    def tolerate(self, connection: socket.socket) -> None:
        """Lets a stranger stay, as long as there are not too many such."""
        with self._mutex:
            if self._strangers.pop(connection, None) is not None:
                self._guests[connection] = None

    def expect_hello(self, connection: socket.socket) -> None:
        """The connection will be closed soon, unless it is admitted."""
        with self._mutex:
            self._strangers.setdefault(connection, time.monotonic() + STRANGER_S)

    def watch(self, connection: socket.socket, *, reads: bool, writes: bool) -> None:
        """Set whether the loop reads the connection, and whether it flushes it when the socket becomes writable."""
        with contextlib.suppress(OSError, ValueError):
            self._poller.modify(connection.fileno(), (READABLE if reads else 0) | (WRITABLE if writes else 0))
