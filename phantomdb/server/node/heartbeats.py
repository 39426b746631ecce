"""The heartbeats of a connection, as ZMTP 3.1 has them (RFC 37): any traffic is a sign of life.

    PING with a time to live --> silence for that long ------------------------------------------> the end
                             '-> other traffic, then such a silence --> our PING, and no answer --> the end

The second line finds a client that has frozen between a call and its next PING, which may hold locks.

While the server reads no further calls, the client's PINGs wait behind these. The server then sends PONGs unasked, so
that the client does not give up, and judges no silence.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Protocol

from phantomdb.protocol import frames

if TYPE_CHECKING:
    from phantomdb.protocol._ext import Frames
    from phantomdb.server.node.server_state import ServerState


class Beating(Protocol):
    """A connection, as far as its heartbeats are concerned."""

    connection: socket.socket
    is_paused: bool

    @property
    def has_unsent(self) -> bool: ...
    def send_command(self, body: bytes) -> None: ...
    def hang_up(self) -> None: ...


class Heartbeats:
    """Methods are for the loop's thread. A timer runs only for a time to live, or during a pause."""

    def __init__(self, server: ServerState, peer: Beating, received: Frames) -> None:
        self._server, self._peer, self._received = server, peer, received
        self.are_known = False  # to the client
        self._ttl_s = 0.0  # of the last PING; 0: none
        self._heard_bytes, self._since_s = 0, 0.0  # the traffic before the present silence, and its beginning
        self._is_due = False  # the silence has begun with a PING of either side
        self._stop_timer: Callable[[], None] = lambda: None

    def answer(self, ping: bytes) -> None:
        """Called with a PING that has just been taken from the frames."""
        self._ttl_s, pong = frames.read_ping(ping)
        self._peer.send_command(pong)
        self._begin_silence(self._received.total_bytes - len(self._received), is_due=True)
        self.set_timer()

    def set_timer(self) -> None:
        """Also called when a pause begins."""
        self._stop_timer()
        if self.are_known and (self._peer.is_paused or self._ttl_s):
            left_s = 0.0 if self._peer.is_paused else self._since_s + self._ttl_s - monotonic()  # at least a tick
            self._stop_timer = self._server.admission.watchdog.after(left_s, partial(self._server.soon, self._look))

    def close(self) -> None:
        self.are_known = False
        self._stop_timer()

    def _begin_silence(self, heard_bytes: int, *, is_due: bool) -> None:
        self._heard_bytes, self._since_s, self._is_due = heard_bytes, monotonic(), is_due

    def _look(self) -> None:
        if not self.are_known:
            return
        peer, total_bytes = self._peer, self._received.total_bytes
        if peer.is_paused and not peer.has_unsent:
            peer.send_command(frames.PONG)
        if peer.is_paused or total_bytes != self._heard_bytes or self._has_unread():
            self._begin_silence(total_bytes, is_due=False)
        elif self._ttl_s and monotonic() >= self._since_s + self._ttl_s:
            if self._is_due:
                peer.hang_up()
                return
            peer.send_command(frames.PLAIN_PING)
            self._begin_silence(total_bytes, is_due=True)
        self.set_timer()

    def _has_unread(self) -> bool:
        """The loop itself may have been held up, which is not the client's silence."""
        try:
            return bool(self._peer.connection.recv(1, socket.MSG_PEEK))
        except OSError:
            return False
