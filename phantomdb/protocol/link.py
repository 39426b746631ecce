"""One socket that speaks ZeroMQ's protocol: calls out, answers in."""
from __future__ import annotations

import contextlib
import socket
import threading
from typing import Any

from phantomdb.protocol import frames
from phantomdb.protocol._ext.zmtp import Frames
from phantomdb.protocol.errors import ConnectionLost, Unauthorized
from phantomdb.protocol.sockets import Address, ask_whether_alive, is_far, short, shown
from phantomdb.protocol.values import codec, packed

MESSAGE_BYTES_MAX = 1 << 32
RECEIVED_BYTES = 1 << 18                 # at a time
CONNECT_TIMEOUT_S = 10.0
_FAR = ("a connection to another machine has to be encrypted: phantomdb://KEY@host:port?server=..., with the key "
        "that phantomdb serve shows")


def link_to(address: Address, server_key: bytes | None = None) -> Link:
    """`server_key` is the server's public key, for an encrypted connection. Raises ConnectionLost if nothing answers,
    Unauthorized or WrongServerKey."""
    return Link(address) if server_key is None else SealedLink(address, server_key)


class Link:
    """All methods raise ConnectionLost when the other side is gone."""

    mechanism = b"NULL"
    is_whole = True                      # False: a signal interrupted decoding, and a message may be lost

    def __init__(self, address: Address) -> None:
        self.address = address
        self._frames = Frames(MESSAGE_BYTES_MAX)
        self._sending = threading.Lock()                     # one message at a time: other threads may interrupt a call
        self.socket = _connected(address)
        self._timeout_ms = int(CONNECT_TIMEOUT_S * 1000)
        try:
            self._check()
            self.socket.sendall(frames.greeting(self.mechanism))
            while (greeting := self._frames.take(frames.GREETING_BYTES)) is None:
                self._receive(frames.GREETING_BYTES)
            self._greeted(frames.mechanism_of(greeting))
        except BaseException as error:
            self.socket.close()
            if isinstance(error, OSError):
                raise _lost(error, f"{shown(address)} does not answer: ") from None
            raise

    def _check(self) -> None:
        """Called before anything is sent. Raises Unauthorized."""
        if self.socket.family != socket.AF_UNIX and is_far(self.socket):
            raise Unauthorized(_FAR)

    def _greeted(self, mechanism: bytes) -> None:
        """Finish the handshake with a server that has offered this mechanism."""
        if mechanism != self.mechanism:
            raise Unauthorized(_FAR)
        self.socket.sendall(frames.ready(b"DEALER"))

    def _receive(self, size: int = RECEIVED_BYTES) -> None:
        data = self.socket.recv(size)
        if not data:
            raise ConnectionLost
        self._frames.feed(data)

    def send(self, message: list[Any]) -> None:
        """Raises TypeError or ValueError if the message has a value that cannot be sent."""
        try:
            with self._sending:
                self._frames.send(self.socket.fileno(), message, codec, self._timeout_ms)
        except OSError as error:
            raise _lost(error) from None

    def answer(self, number: int) -> list[Any]:
        """The answer to the call with this number."""
        try:
            return self._frames.answer(self.socket.fileno(), number, codec, self._timeout_ms)
        except OSError as error:
            raise _lost(error) from None

    def has_answered(self, number: int) -> bool:
        """Whether answer() last read this call's answer, even if Ctrl-C kept it from returning."""
        return bool(self._frames.last_answered == number)

    @property
    def is_unwritten(self) -> bool:
        """Whether the last message could not be encoded, so that the server has received none of it."""
        return self._frames.is_unwritten

    def be_patient(self) -> None:
        """Wait for answers without a timeout from now on."""
        self.socket.settimeout(None)
        self._timeout_ms = -1

    def hang_up(self) -> None:
        """Any thread may call this; a waiting call gets ConnectionLost."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Only for the thread that reads: another file may get the descriptor at once, and a reader would read from
        it."""
        with self._sending:                                  # and an interrupting thread would write to it
            self.socket.close()


class SealedLink(Link):
    """An encrypted link (curve.py) to the server with this public key."""

    mechanism = b"CURVE"

    def __init__(self, address: Address, server_key: bytes) -> None:
        self._server_key = server_key
        self._opened = Frames(MESSAGE_BYTES_MAX)             # the decrypted frames
        self._is_unwritten = False
        super().__init__(address)

    def _check(self) -> None:
        pass

    def _greeted(self, mechanism: bytes) -> None:
        from phantomdb.protocol import curve
        if mechanism != self.mechanism:
            raise Unauthorized("this server has no key, and does not encrypt: leave ?server= out")
        handshake = curve.Client(self._server_key)
        self.socket.sendall(handshake.hello())
        self.socket.sendall(handshake.initiate(self._command()))
        self._channel = handshake.channel(self._command())

    def _command(self) -> bytes:
        """The next command of the handshake."""
        while True:
            for _, body in self._frames.bodies():
                return body
            self._receive()

    @property
    def is_unwritten(self) -> bool:
        return self._is_unwritten

    def send(self, message: list[Any]) -> None:
        self._is_unwritten = True
        data = packed(message)
        self._is_unwritten = False
        try:
            with self._sending:                              # messages must be sent in the order they were sealed
                self.socket.sendall(self._channel.sealed(data))
        except OSError as error:
            raise _lost(error) from None

    def answer(self, number: int) -> list[Any]:
        try:
            while True:
                self.is_whole = False
                for body in self._frames.bodies():
                    is_command, message = self._channel.opened(body[1])
                    if not is_command:
                        self._opened.feed(frames.message(message))
                self.is_whole = True
                if (answer := self._opened.poll_answer(number, codec)) is not None:
                    return answer
                self._frames.receive(self.socket.fileno(), self._timeout_ms)
        except OSError as error:
            raise _lost(error) from None

    def has_answered(self, number: int) -> bool:
        return bool(self._opened.last_answered == number)


def _connected(address: Address) -> socket.socket:
    try:
        if isinstance(address, str):
            connection = socket.socket(socket.AF_UNIX)
            connection.settimeout(CONNECT_TIMEOUT_S)
            try:
                with short(address) as name:
                    connection.connect(name)
            except BaseException:
                connection.close()
                raise
            return connection
        connection = socket.create_connection(address, CONNECT_TIMEOUT_S)
        ask_whether_alive(connection)
        return connection
    except OSError as error:
        raise _lost(error, f"{shown(address)} does not answer: ") from None


def _lost(error: OSError, what: str = "") -> ConnectionLost:
    """A socket's error as ConnectionLost. An error that a signal handler has raised, such as an alarm's TimeoutError,
    is re-raised for the program."""
    frame = error.__traceback__
    while frame is not None and frame.tb_next is not None:
        frame = frame.tb_next
    if frame is not None and frame.tb_frame.f_globals.get("__name__", "").partition(".")[0] not in (
            "phantomdb", "socket"):
        raise error
    return ConnectionLost(f"{what}{error}")
