"""A client's socket: it carries the bytes of a Dealer, and leaves all waiting to a Driver.

How long to wait is the caller's choice, a Patience: a function that returns when the socket is ready, or raises.
"""

from __future__ import annotations

import contextlib
import os
import socket
import struct
import threading
from collections.abc import Awaitable, Callable
from typing import Any

from phantomdb.core.support.system import IS_PORTABLE
from phantomdb.protocol._ext import Line
from phantomdb.protocol.answers import MESSAGE_BYTES_MAX, Message
from phantomdb.protocol.dealer import FAR, Dealer, SealedDealer
from phantomdb.protocol.drivers import Driver
from phantomdb.protocol.errors import CallTooLarge, ConnectionLost, Unauthorized
from phantomdb.protocol.sockets import Address, ask_whether_alive, is_remote, short, shown

BACKLOG_PAUSE_S = 0.01  # when a Unix socket's backlog is full
BACKLOG_TRIES = 1000
# A thread waits in recv() first, which saves a fast call the poll(). This is for how long, as a struct timeval.
_FIRST_WAIT = struct.pack("ll", 0, 50_000)
_NO_WAIT = struct.pack("ll", 0, 1)

Patience = Callable[["Transport"], Awaitable[None]]


def within(timeout_s: float | None) -> Patience:
    """Gives up when nothing has moved for this long."""

    async def wait(transport: Transport) -> None:
        if not await transport.becomes_ready(timeout_s):
            raise transport.lost("timed out")

    return wait


class Transport(Line):
    """One reader at a time. Methods raise ConnectionLost when the other side is gone. What the socket does not take at
    once is sent during the wait for an answer."""

    socket: socket.socket

    def __init__(self, address: Address, server_key: bytes | None, driver: Driver) -> None:
        self.address, self._driver, self._process = address, driver, os.getpid()
        self.message_bytes_max = MESSAGE_BYTES_MAX  # the server may have a lower limit
        self.dealer = Dealer() if server_key is None else SealedDealer(server_key)
        self._sealing = None if server_key is None else threading.RLock()
        self.is_greeted = False  # the handshake is over
        self._is_connecting = False
        self.attach(self.dealer, self._sealing)

    # ---------------------------------------------------------------- connecting

    async def open(self, patience: Patience) -> None:
        """Raises Unauthorized and WrongServerKey, too."""
        try:
            await self._connect(patience)
            if self._sealing is None and self.socket.family != socket.AF_UNIX and is_remote(self.socket):
                raise Unauthorized(FAR)
            self.use(self._driver)
            for data in self.dealer.handshake():
                if data:
                    self.put(data)
                else:
                    await self._receive(patience)
        except BaseException as error:
            self.close()
            if isinstance(error, OSError) and not _is_of_the_program(error):
                raise self.lost_by(error) from None
            raise
        self.attach(self.dealer, self._sealing)  # it may encrypt from now on
        self.is_greeted = True

    async def _connect(self, patience: Patience) -> None:
        if isinstance(self.address, str):
            with short(self.address) as name:
                await self._connect_to(socket.AF_UNIX, name, patience)
            return
        try:
            places = socket.getaddrinfo(*self.address, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            places = await self._driver.slowly(socket.getaddrinfo, *self.address, 0, socket.SOCK_STREAM)
        for family, *_, place in places:
            try:
                await self._connect_to(family, place, patience)
                break
            except (OSError, ConnectionLost) as error:
                if place is places[-1][-1] or _is_of_the_program(error):
                    raise
        ask_whether_alive(self.socket)

    async def _connect_to(self, family: int, place: Any, patience: Patience) -> None:
        self.close()
        self.socket = socket.socket(family)
        self.socket.setblocking(False)
        self.handle = self.socket.fileno()
        for _ in range(BACKLOG_TRIES):
            with contextlib.suppress(BlockingIOError):
                self.socket.connect(place)
                return
            if family != socket.AF_UNIX:
                break
            await self._driver.sleep(BACKLOG_PAUSE_S)
        else:
            raise self.lost("it accepts no connections")
        self._is_connecting = True
        await patience(self)
        self._is_connecting = False
        if code := self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))

    def use(self, driver: Driver) -> None:
        """Lets this driver do the waiting from now on. A socket of gevent never blocks, whatever it is told."""
        self._driver, self.blocks = driver, driver.blocks
        self.socket.setblocking(driver.blocks)
        if driver.blocks:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _FIRST_WAIT)
            if IS_PORTABLE:  # the send() of macOS waits in spite of MSG_DONTWAIT
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, _NO_WAIT)

    # ---------------------------------------------------------------- calls

    def too_large(self, size: int) -> CallTooLarge:
        return CallTooLarge(
            f"a call may have {self.message_bytes_max:,} bytes, and this one has {size:,}: send it in "
            "parts, or use load() or COPY, which have no such limit"
        )

    def has_sent(self, number: int) -> bool:
        """Whether all of a call has left, so that the server may have run it."""
        return self.last_sent > number or (self.last_sent == number and not self.until_sent)

    def ping(self) -> None:
        """Has the server send a sign of life, unless it is yet to read what was sent."""
        if not self.unsent:
            with self._sealing or contextlib.nullcontext():
                self.put(self.dealer.ping())

    async def answer(self, number: int, patience: Patience) -> Message:
        """The answer to the call with this number; earlier ones are skipped."""
        while not self.has_unread or (answer := self.poll(number)) is None:
            await self._receive(patience)
        return answer

    async def _receive(self, patience: Patience) -> None:
        """Sends the rest, and returns when bytes have arrived."""
        while True:
            await patience(self)
            if self.unsent:
                self.flush()
            elif self.receive():
                return

    def becomes_ready(self, timeout_s: float | None) -> Awaitable[bool]:
        """Tells a Patience whether the socket becomes ready for its next step within this time."""
        return self._driver.wait(self.socket, timeout_s, to_write=self._is_connecting or bool(self.unsent))

    # ---------------------------------------------------------------- the end

    def lost(self, reason: object) -> ConnectionLost:
        return ConnectionLost(f"{shown(self.address)} does not answer: {reason}")

    def lost_by(self, error: OSError) -> ConnectionLost:
        lost = self.lost(error)
        lost.errno = error.errno
        return lost

    def hang_up(self) -> None:
        """Shuts the connection down. Any thread may call this; a thread that waits gets ConnectionLost."""
        if self.is_own:
            self.shut()

    @property
    def is_own(self) -> bool:
        """Whether this process has made the socket. False for a finalizer in a child made by fork, which may run before
        the child has let go of its sockets."""
        return os.getpid() == self._process

    def close(self) -> None:
        """Closes the socket, as dropping the last reference does. Only the reader may call this: another file may get
        the descriptor at once, and the reader would read from that."""
        if self.handle >= 0:
            self.handle = -1
            self.socket.close()

    __del__ = close


def _is_of_the_program(error: Exception) -> bool:
    """Whether a signal handler has raised the error, such as an alarm's TimeoutError, and not the socket."""
    frame = error.__traceback__
    while frame is not None and frame.tb_next is not None:
        frame = frame.tb_next
    package = "" if frame is None else frame.tb_frame.f_globals.get("__name__", "").partition(".")[0]
    return package not in ("phantomdb", "socket") and not (package == "gevent" and getattr(error, "errno", None))
