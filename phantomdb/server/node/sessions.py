"""The sessions of a server's clients: which connection holds which.

A session that reconnects must not have anything committed behind its back. On one server it ends its earlier connection
and waits for that one's call. In a cluster that connection may be at any node, even one that is cut off. So the session
also puts a new value into its *fence*, a row that each of its commits validates (receipts.py).
"""

from __future__ import annotations

import contextlib
import socket
import threading
from typing import Protocol

from phantomdb.core.errors import PhantomError

END_TIMEOUT_S = 30.0  # for the call of an earlier connection to end


class Holder(Protocol):
    """A connection, as far as its session is concerned."""

    connection: socket.socket


class Sessions:
    """The clients' sessions, by their identities. Any thread may call any method."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._holders: dict[bytes, tuple[Holder, threading.Lock]] = {}  # the lock is released when it leaves

    def enter(self, identity: bytes, holder: Holder) -> None:
        """Raises PhantomError if the call of an earlier connection does not end."""
        ended = threading.Lock()
        ended.acquire()
        while True:
            with self._mutex:
                before = self._holders.get(identity)
                if before is None:
                    self._holders[identity] = holder, ended
                    return
            self._end(*before)

    def leave(self, identity: bytes, holder: Holder) -> None:
        """Called when none of the connection's calls runs any more."""
        with self._mutex:
            entry = self._holders.get(identity)
            if entry is not None and entry[0] is holder:
                del self._holders[identity]
                entry[1].release()

    @staticmethod
    def _end(holder: Holder, ended: threading.Lock) -> None:
        with contextlib.suppress(OSError):
            holder.connection.shutdown(socket.SHUT_RDWR)  # the loop notices
        if not ended.acquire(timeout=END_TIMEOUT_S):
            raise PhantomError("a call of an earlier connection of this session still runs")
        ended.release()  # others may wait for the same

    def end_other(self, identity: bytes, asking: Holder) -> None:
        """Ends the session's connection and waits for its call, unless that connection is the one that asks."""
        with self._mutex:
            before = self._holders.get(identity)
        if before is not None and before[0] is not asking:
            self._end(*before)
