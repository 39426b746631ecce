"""The calls between a worker and the owner that Python code answers, and the connection on which a worker attaches.

    worker --> owner    ATTACH_GREETING, then one descriptor for each channel (protocol/_ext/attached/messages.pxd)
    owner --> worker    Welcome, then one descriptor for each request

A call is [method, request], and its answer [error or None, result], in MessagePack. Both sides run the same release, so
these may change with each.
"""

from __future__ import annotations

import array
import socket
from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeVar

import msgspec
from msgspec import Raw, Struct

from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.options import StoredValue
from phantomdb.core.storage.locks import Target
from phantomdb.protocol.errors import described, error_of
from phantomdb.protocol.sockets import NO_SIGNAL

Q = TypeVar("Q")
A = TypeVar("A")
Marks = tuple[tuple[int, int, bytes, bytes | None], ...]  # of row_locks.mark_intents()
REPORT_S = 0.5  # between two reports of a worker
STALL_S = 10.0  # without a report or an answer, after which a worker is detached
POLL_S = 5.0  # the same, after which views and metrics leave it out
IDLE_STALL_S = 60.0  # STALL_S of a program for which nobody waits, since nothing would replace it
_SIZE_BYTES = 8
_DESCRIPTOR_BYTES = array.array("i").itemsize
_CLOSE_ON_EXEC = getattr(socket, "MSG_CMSG_CLOEXEC", 0)


class Welcome(Struct):
    """The descriptors of the folder, the page, the fence, the shared numbers and the socket for notices follow it."""

    version: str
    number: int
    home: str
    options: dict[str, bool | StoredValue | None]
    format: int
    strong: dict[int, int]  # as in cluster/locks/messages.py


class Needs(Struct, array_like=True):
    """What the owner must keep for a worker: AttachedEngine.needs()."""

    since: int
    snapshots: list[int]
    newest_view: int
    views: list[int]


class Kept(Struct, array_like=True):
    """The answer to a report."""

    too_old: list[int]  # the snapshots that it could not keep
    weak: dict[int, int]  # as in cluster/locks/messages.py
    removed_value_files: list[int]


class Intents(NamedTuple):
    """How a worker names the intents that the owner has for a transaction: intents_state()."""

    handle: int
    number: int
    locks_reads: bool
    only_locks: bool


class GiveBack(Struct, array_like=True):
    """The arguments of row_locks.give_back(). Without keys and marks it only sets the ranges."""

    intents: Intents
    number: int
    keys: list[tuple[bytes, int]]
    ranges: list[tuple[bytes, bytes]]
    marks: Marks | None


WELCOME = Method("welcome", bool, Welcome)  # answers the greeting
REPORT = Method("report", Needs, Kept)
GIVE_BACK = Method("give_back", GiveBack, type(None))
LOCK_RANGES = Method("lock_ranges", GiveBack, int)
MAINTAIN = Method("maintain", str, type(None))  # the request: flush, compact or sync
VERIFY = Method("verify", bool, dict[str, int])
CHECKPOINT = Method("checkpoint", tuple[str, str | None, int | None], type(None))
STATISTICS = Method("statistics", bool, dict[str, object])
RAISE_FORMAT = Method("raise_format", int, int)
LOG_START = Method("log_start", bool, tuple[int, int])  # log_complete_from_ts and gc_floor_ts
# From the owner. The worker tells the lock table the number of a transaction, or of all that use a relation.
ANNOUNCE: Method[Target, bool] = Method("announce", Target, bool)  # type: ignore[arg-type]

encode = msgspec.msgpack.Encoder().encode
_decode_call = msgspec.msgpack.Decoder(tuple[str, Raw]).decode
_decode_answer = msgspec.msgpack.Decoder(tuple[dict[str, object] | None, Raw]).decode


class Handlers:
    """The methods that one side answers. Each call runs in a thread that it may block."""

    def __init__(self) -> None:
        self._handlers: dict[str, Callable[[Raw], object]] = {}

    def serve(self, method: Method[Q, A], handler: Callable[[Q], A]) -> None:
        self._handlers[method.name] = lambda request: handler(method.decode_request(request))

    def answer(self, call: bytes) -> bytes:
        try:
            name, request = _decode_call(call)
            if name not in self._handlers:
                raise InvalidArgument(f"this process does not answer the call {name}")
            return encode((None, self._handlers[name](request)))
        except Exception as error:  # noqa: BLE001    passed to the process that asked
            return encode((described(error), None))

    def clear(self) -> None:
        self._handlers.clear()


def call_of(method: Method[Q, A], request: Q) -> bytes:
    return encode((method.name, request))


def result_of(method: Method[Q, A], answer: bytes) -> A:
    """Returns the result in an answer, or raises its error."""
    error, result = _decode_answer(answer)
    if error is not None:
        raise error_of(error)
    return method.decode_answer(result)


# -------------------------------------------------------------------- sockets; all of these may raise OSError


def send_message(connection: socket.socket, message: bytes) -> None:
    connection.sendall(len(message).to_bytes(_SIZE_BYTES) + message, NO_SIGNAL)


def receive_message(connection: socket.socket) -> bytes:
    return _receive(connection, int.from_bytes(_receive(connection, _SIZE_BYTES)))


def _receive(connection: socket.socket, size: int) -> bytes:
    parts = []
    while size:
        parts.append(connection.recv(min(size, 1 << 20)))
        if not parts[-1]:
            raise ConnectionResetError
        size -= len(parts[-1])
    return b"".join(parts)


def send_descriptors(connection: socket.socket, descriptors: Sequence[int], *, waits: bool = True) -> None:
    """Any number of threads may send at once, since the message is one byte."""
    rights = socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", descriptors)
    connection.sendmsg([b"\0"], [rights], NO_SIGNAL | (0 if waits else socket.MSG_DONTWAIT))


def receive_descriptors(connection: socket.socket, count: int = 1) -> list[int]:
    """Returns the descriptors of one message, which are fewer if this process has too many open."""
    byte, control, _, _ = connection.recvmsg(1, socket.CMSG_SPACE(count * _DESCRIPTOR_BYTES), _CLOSE_ON_EXEC)
    if not byte:
        raise ConnectionResetError
    return [one for _, kind, data in control if kind == socket.SCM_RIGHTS for one in array.array("i", data)]


def blocking_pair() -> tuple[socket.socket, socket.socket]:
    """Two connected sockets that block, whatever the program's default timeout is."""
    first, second = socket.socketpair()
    first.setblocking(True)
    second.setblocking(True)
    return first, second
