"""The calls between a worker and the owner that Python code answers, and the connection on which a worker attaches.

    worker --> owner    ATTACH_GREETING, then one descriptor for each channel (protocol/_ext/attached/messages.pxd)
    owner --> worker    Welcome, then one descriptor for each request

A call is [method, request, number], and its answer [error or None, result], in MessagePack. Only a call that STOP may
end has a number. Both sides run the same release, so these may change with each.
"""

from __future__ import annotations

import array
import socket
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple, TypeVar

import msgspec
from msgspec import Raw, Struct

from phantomdb.cluster.locks.messages import Weak
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.locks import Mode, Target
from phantomdb.core.storage.options import StoredValue
from phantomdb.core.support.stopping import thread
from phantomdb.protocol.errors import described, error_of
from phantomdb.protocol.sockets import NO_SIGNAL
from phantomdb.query.errors import StatementCancelled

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
    is_of_node: bool  # the owner is a node of a cluster


class Entered(Struct, array_like=True):
    """The owner's term, which the worker has entered."""

    first_ts: int
    is_remote: bool
    engine_term: int  # SharingEngine.term
    strong: dict[int, int]  # as in cluster/locks/messages.py


class Resumed(Struct, array_like=True):
    """The clients whose advisory locks are in the present term now, and those that may still get there."""

    moved: list[int]
    pending: list[int]


class Needs(Struct, array_like=True):
    """What the owner must keep for a worker: AttachedEngine.needs()."""

    since: int
    snapshots: list[int]
    newest_view: int
    views: list[int]


class Kept(Struct, array_like=True):
    """The answer to a report."""

    too_old: list[int]  # the snapshots that it could not keep
    weak: Weak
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
# The request is the worker's number for the term, which its requests for locks name as their session.
ENTER_TERM = Method("enter_term", int, Entered)
# The request is that number, and the advisory locks that each client has had in a term that is over.
RESUME = Method("resume", tuple[int, dict[int, list[tuple[Target, Mode]]]], Resumed)
STOP = Method("stop", int, type(None))  # the request: the number of a call
REPORT = Method("report", Needs, Kept)
GIVE_BACK = Method("give_back", GiveBack, type(None))
LOCK_RANGES = Method("lock_ranges", GiveBack, int)
MAINTAIN = Method("maintain", str, type(None))  # the request: flush, compact or sync
VERIFY = Method("verify", bool, dict[str, int])
CHECKPOINT = Method("checkpoint", tuple[str, str | None, int | None, bool], type(None))
STATISTICS = Method("statistics", bool, dict[str, object])
RAISE_FORMAT = Method("raise_format", int, int)
LOG_START = Method("log_start", bool, tuple[int, int])  # log_complete_from_ts and gc_floor_ts
# From the owner. The worker tells the lock table the number of a transaction, or of all that use a relation.
ANNOUNCE: Method[Target, bool] = Method("announce", Target, bool)  # type: ignore[arg-type]

encode = msgspec.msgpack.Encoder().encode
_decode_call = msgspec.msgpack.Decoder(tuple[str, Raw, int]).decode
_decode_answer = msgspec.msgpack.Decoder(tuple[dict[str, object] | None, Raw]).decode


class Handlers:
    """The methods that one side answers. Each call runs in a thread that it may block."""

    def __init__(self) -> None:
        self._handlers: dict[str, Callable[[Raw], object]] = {}
        self._is_stopped: dict[int, bool] = {}  # of the running calls that have a number
        self._are_all_stopped = False
        self.serve(STOP, self._stop)

    def serve(self, method: Method[Q, A], handler: Callable[[Q], A]) -> None:
        self._handlers[method.name] = lambda request: handler(method.decode_request(request))

    def answer(self, call: bytes) -> bytes:
        try:
            name, request, number = _decode_call(call)
            if (handler := self._handlers.get(name)) is None:
                raise InvalidArgument(f"this process does not answer the call {name}")
            return encode((None, self._until_stopped(number, handler, request) if number else handler(request)))
        except Exception as error:  # noqa: BLE001    passed to the process that asked
            return encode((described(error), None))

    def _until_stopped(self, number: int, handler: Callable[[Raw], object], request: Raw) -> object:
        self._is_stopped[number], thread.check = False, partial(self._check, number)
        try:
            return handler(request)
        finally:
            thread.check = None
            del self._is_stopped[number]

    def _check(self, number: int) -> None:
        if self._are_all_stopped or self._is_stopped[number]:
            raise StatementCancelled

    def _stop(self, number: int) -> None:
        if number in self._is_stopped:  # else it has ended, or the caller asks again
            self._is_stopped[number] = True

    def stop_all(self) -> None:
        """Cancels the calls that have a number, from now on."""
        self._are_all_stopped = True

    def clear(self) -> None:
        self._handlers.clear()


def call_of(method: Method[Q, A], request: Q, number: int = 0) -> bytes:
    return encode((method.name, request, number))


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
