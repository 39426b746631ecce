"""Passes a command of MongoDB's protocol from a follower to the leader, for a client that talks to one node only.

Only until `cluster finalize` lets followers run commands themselves, and only between nodes of one machine, whose
traffic is not encrypted.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.server.delivery import Delivery

if TYPE_CHECKING:
    from phantomdb.core.support.cancellation import Cancellation
    from phantomdb.frontends.document.wire.messages import Request

LOOK_S = 0.05  # between two looks whether the leader still leads
CONNECT_S = 1.0
GRACE_S = 0.5  # for a leader that has handed over to answer
SUCCESSOR_S = 2.0  # for the election after a leader's death
_LENGTH_BYTES = 4


class WireRelay:
    """The link of one client's connection to the leader. One thread at a time uses it."""

    def __init__(self) -> None:
        self._socket: socket.socket | None = None
        self._opened_for: tuple[str, Request | None] | None = None

    def ask(
        self, leader: str, request: Request, login: Request | None, leads: Callable[[], bool], running: Cancellation
    ) -> tuple[Delivery, bytes]:
        """Returns the delivery, and any answer of `leader`, a host:port. It waits only as long as that `leads`."""
        delivery = Delivery.NOT_SENT
        deposed_s: float | None = None

        def check() -> None:
            nonlocal deposed_s
            running.check()
            deposed_s = None if leads() else deposed_s or time.monotonic()
            if deposed_s is not None and time.monotonic() - deposed_s > GRACE_S:
                raise TimeoutError

        try:
            if self._opened_for != (leader, login) or self._is_closed():
                self._open(leader, login, check)
            delivery = Delivery.UNKNOWN
            return Delivery.ANSWERED, self._exchange(request, check)
        except OSError:
            self.close()
            deadline = time.monotonic() + SUCCESSOR_S  # the driver tries once more, at once
            while leads() and time.monotonic() < deadline:
                time.sleep(LOOK_S)
            return delivery, b""
        except BaseException:
            self.close()
            raise

    def _open(self, leader: str, login: Request | None, check: Callable[[], None]) -> None:
        self.close()
        host, _, port = leader.rpartition(":")
        self._socket = socket.create_connection((host.strip("[]"), int(port)), CONNECT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.settimeout(LOOK_S)
        if login is not None:
            self._exchange(login, check)  # if it is refused, so is the command
        self._opened_for = leader, login

    def _is_closed(self) -> bool:
        """Whether the leader has hung up since the last command."""
        assert self._socket is not None
        self._socket.settimeout(0)
        try:
            self._socket.recv(1, socket.MSG_PEEK)
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        finally:
            self._socket.settimeout(LOOK_S)
        return True

    def _exchange(self, request: Request, check: Callable[[], None]) -> bytes:
        assert self._socket is not None
        _transfer(self._socket.send, memoryview(request.message()), check)
        if not request.is_answered:
            return b""
        _transfer(self._socket.recv_into, memoryview(head := bytearray(_LENGTH_BYTES)), check)
        rest = bytearray(int.from_bytes(head, "little") - _LENGTH_BYTES)
        _transfer(self._socket.recv_into, memoryview(rest), check)
        return bytes(head + rest)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = self._opened_for = None


def _transfer(move: Callable[[memoryview], int], data: memoryview, check: Callable[[], None]) -> None:
    """Sends or receives all of `data`, and calls `check` whenever that stalls."""
    while data:
        try:
            count = move(data)
        except TimeoutError:
            check()
            continue
        if not count:
            raise ConnectionResetError
        data = data[count:]
