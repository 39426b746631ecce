"""The owner accepts all connections, and passes them to the workers in turn.

A driver of MongoDB uses its sessions and cursors on any of its connections, so all that come from one address go to one
worker, unless the driver says `loadBalanced`: then it keeps each on one connection. On a port that speaks several
protocols, the first bytes tell which kind a connection is.
"""

from __future__ import annotations

import errno
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NamedTuple, Protocol

from phantomdb.core.support.events import READABLE, Waker, new_poller
from phantomdb.protocol.frames import is_greeting
from phantomdb.query.frontends.interfaces import HostedFrontend
from phantomdb.query.plugins import frontend
from phantomdb.query.support.bounded import Bounded
from phantomdb.server.node.loop import HOSTED, REST_S, STRANGERS_MAX
from phantomdb.server.node.remote_sessions.frames import MAGIC
from phantomdb.server.node.server_state import STRANGER_S
from phantomdb.server.workers.settings import NODE

PEEKED_BYTES = 4096  # more than a driver's hello has
LOAD_BALANCED = b"\x08loadBalanced\x00\x01"  # as BSON, with the value true
ADDRESSES_MAX = 100_000  # whose workers are remembered
WAITING_S = 0.05  # between two looks for a worker while none is ready
_EXHAUSTED = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)


class Receiver(Protocol):
    """A worker."""

    def take(self, port: str, connection: socket.socket) -> bool:
        """Sends it a copy of the connection. False: it is gone, or has not taken the earlier ones."""


class _Silent(NamedTuple):
    """A connection to the node port that has sent nothing yet."""

    connection: socket.socket
    address: str
    until_s: float


class Dispatcher:
    """A thread that serves `listeners`, which are given by the names of their ports. ready() returns the workers that
    take connections now. It implements Port."""

    def __init__(self, listeners: Mapping[str, socket.socket], ready: Callable[[], list[Receiver]]) -> None:
        self._listeners = {listener.fileno(): (port, listener) for port, listener in listeners.items()}
        self._ready = ready
        self._turns = dict.fromkeys(listeners, 0)
        self._by_address: Bounded[str, Receiver] = Bounded(ADDRESSES_MAX)
        self._silent: dict[int, _Silent] = {}  # the oldest first
        self._hosted = [one for one in map(frontend, HOSTED) if isinstance(one, HostedFrontend)]
        self._poller, self._waker, self._closed = new_poller(), Waker(), threading.Event()
        for descriptor in (*self._listeners, self._waker.read_fd):
            self._poller.register(descriptor, READABLE)
        for listener in listeners.values():
            listener.setblocking(False)
        self._thread = threading.Thread(target=self._run, name="phantomdb-dispatcher", daemon=True)
        self._thread.start()

    @property
    def is_alive(self) -> bool:
        return self._thread.is_alive()

    def count(self) -> None:
        """It answers no request."""

    def close(self) -> None:
        if not self._closed.is_set():
            self._closed.set()
            self._waker.wake()
            self._thread.join()
            for silent in self._silent.values():
                silent.connection.close()
            self._poller.close()
            self._waker.close()

    def _run(self) -> None:
        while not self._closed.is_set():
            events = self._poller.poll(self._dismiss())
            if not self._ready():  # clients wait in the backlog
                self._closed.wait(WAITING_S)
                continue
            for descriptor, _ in events:
                if descriptor in self._listeners:
                    self._accept(*self._listeners[descriptor])
                elif descriptor in self._silent:
                    self._meet(descriptor)

    def _dismiss(self) -> float | None:
        """Closes the connections that have been silent for too long. Returns how long the next has left."""
        for descriptor, silent in list(self._silent.items()):
            if (left_s := silent.until_s - time.monotonic()) > 0 and len(self._silent) <= STRANGERS_MAX:
                return left_s
            self._forget(descriptor).connection.close()
        return None

    def _forget(self, descriptor: int) -> _Silent:
        self._poller.unregister(descriptor)
        return self._silent.pop(descriptor)

    def _accept(self, port: str, listener: socket.socket) -> None:
        try:
            connection, address = listener.accept()
        except OSError as error:
            if error.errno in _EXHAUSTED:  # otherwise the client has already left
                self._closed.wait(REST_S)
            return
        if port == NODE:
            connection.setblocking(False)
            self._silent[connection.fileno()] = _Silent(connection, address[0], time.monotonic() + STRANGER_S)
            self._poller.register(connection.fileno(), READABLE)
            return
        with connection:
            self._pass_on(port, connection)

    def _meet(self, descriptor: int) -> None:
        connection, address, _ = self._forget(descriptor)
        with connection, suppress(OSError):
            if not (first := connection.recv(PEEKED_BYTES, socket.MSG_PEEK)):
                return
            if (
                first.startswith(MAGIC)
                or is_greeting(first)
                or LOAD_BALANCED in first
                or any(hosted.recognizes(first) for hosted in self._hosted)
            ):
                self._pass_on(NODE, connection)
            elif not ((known := self._by_address.get(address)) and known.take(NODE, connection)) and (
                receiver := self._pass_on(NODE, connection)
            ):
                self._by_address.put(address, receiver)

    def _pass_on(self, port: str, connection: socket.socket) -> Receiver | None:
        ready = self._ready()
        for _ in ready:
            self._turns[port] += 1
            if (receiver := ready[self._turns[port] % len(ready)]).take(port, connection):
                return receiver
        return None
