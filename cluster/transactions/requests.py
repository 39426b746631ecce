"""Requests between nodes, and their answers.

    frame := MessagePack array of Request, Answer and Failure

All that one turn has for a node travels in one frame, in order. Only a message too large for that travels alone, and
others may overtake it. A request arrives at most once, since it is sent once and the transport repeats no frame. It has
one of three ends:

    an answer, or the handler's error
    Unreachable      it was not sent
    NoAnswer         it may have had its effect, or may still have it
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from math import inf
from typing import Any, Generic, TypeVar

import msgspec
from msgspec import Raw, Struct

from phantomdb.cluster.pieces import PIECE_BYTES
from phantomdb.cluster.tasks import Coro, Future, Tasks
from phantomdb.core.errors import InvalidArgument, NotLeader, PhantomError

Q = TypeVar("Q")
A = TypeVar("A")
FRAME_BYTES = PIECE_BYTES - 1024  # of several messages; the transport sends a larger frame on another connection
SLOWEST_BYTES_PER_S = 100_000  # a large request gets more time, as on a link of this speed
RESEND_S = 2.0  # how long an answer waits for a connection back
logger = logging.getLogger("phantomdb.cluster")
encode = msgspec.msgpack.Encoder().encode


class Unreachable(NotLeader):
    """The request was not sent."""

    advice = "there is no connection to the node that has to answer"


class NoAnswer(PhantomError):
    """The request may have had its effect, or may still have it."""

    code, advice = "no_answer", "another node of the cluster has not answered"


class Later(PhantomError):
    """A handler has done nothing yet, as it waits for something that makes progress: ask again."""

    code, advice = "later", "the request still has to wait"


class Elsewhere(NotLeader):
    """A handler's refusal that names the node to ask instead, or 0 if it knows none."""

    def __init__(self, node: int) -> None:
        super().__init__()
        self.node = node


class Method(Generic[Q, A]):
    """A kind of request, with the types of request and answer.

    Both types are checked on arrival. New fields come last and have a default, so that neighbouring versions understand
    each other. `is_repeatable` says that sending the request again after NoAnswer does no harm."""

    def __init__(
        self, name: str, request: type[Q], answer: type[A], *, timeout_s: float = 10.0, is_repeatable: bool = False
    ) -> None:
        self.name, self.timeout_s, self.is_repeatable = name, timeout_s, is_repeatable
        self.decode_request: Callable[[Raw], Q] = msgspec.msgpack.Decoder(request).decode
        self.decode_answer: Callable[[Raw], A] = msgspec.msgpack.Decoder(answer).decode


class Request(Struct, array_like=True, tag=1, gc=False):
    number: int  # 0: it needs no answer
    method: str
    body: Raw


class Answer(Struct, array_like=True, tag=2, gc=False):
    number: int
    body: Raw


class Failure(Struct, array_like=True, tag=3, gc=False):
    number: int
    code: str
    message: str
    offset: int | None = None
    sqlstate: str | None = None
    node: int = 0  # of Elsewhere


Handler = Callable[[int, Q], Coro[A]]  # (the node that asks, its request)
_Message = Request | Answer | Failure
_decode = msgspec.msgpack.Decoder(list[_Message]).decode


class _Peer:
    """What is under way between this node and another."""

    def __init__(self) -> None:
        self.waiting: dict[int, tuple[Future[Any], Method[Any, Any], float]] = {}  # by number; the last is the deadline
        self.frames: list[list[_Message]] = []  # to be sent
        self.room = 0  # the bytes that still fit into the last frame
        self.unsent: list[tuple[float, list[_Message]]] = []  # answers, with the time to give up on them


class Requests:
    """Sends and serves the requests of one node. For one thread.

    `send` hands a frame to the transport, and returns False if it was dropped. `first_number` must differ widely
    between two starts of a node."""

    def __init__(self, node: int, tasks: Tasks, send: Callable[[int, bytes], bool], first_number: int) -> None:
        self.node, self._tasks, self._send, self._number = node, tasks, send, first_number
        self.connected: set[int] = set()  # the other nodes that are connected both ways
        self.lost_at: dict[int, float] = {}  # when the connections of others have ended
        self.on_lost: list[Callable[[int], object]] = []  # called with a node whose connection has ended
        self._handlers: dict[str, tuple[Method[Any, Any], Handler[Any, Any]]] = {}
        self._peers: dict[int, _Peer] = {}
        self._due: dict[int, _Peer] = {}  # those with frames

    def serve(self, method: Method[Q, A], handler: Handler[Q, A]) -> None:
        """Register the handler of a method. Handlers begin in the order in which their requests arrive, and must not
        block."""
        self._handlers[method.name] = method, handler

    # ---- asking ----------------------------------------------------------------------------------

    def ask(self, node: int, method: Method[Q, A], request: Q) -> Future[A]:
        """Send a request, and return the future for its answer. A request to this node itself is not encoded, and has
        no time limit."""
        if node == self.node:
            return self._tasks.start(self._handlers[method.name][1](node, request))
        future: Future[A] = Future()
        if node in self.connected:
            self._number += 1
            body = encode(request)
            deadline = self._tasks.now() + method.timeout_s + len(body) / SLOWEST_BYTES_PER_S
            peer = self._queue(node, Request(self._number, method.name, Raw(body)), len(body))
            peer.waiting[self._number] = future, method, deadline
        else:
            future.fail(Unreachable())
        return future

    def tell(self, node: int, method: Method[Q, A], request: Q) -> None:
        """Send a request whose answer is not needed, and which may be lost."""
        if node == self.node:
            self.ask(node, method, request)
        elif node in self.connected:
            body = encode(request)
            self._queue(node, Request(0, method.name, Raw(body)), len(body))

    def _queue(self, node: int, message: _Message, size: int) -> _Peer:
        peer = self._due[node] = self._peers.get(node) or self._peers.setdefault(node, _Peer())
        size += 64
        if size > peer.room:
            peer.frames.append([])
            peer.room = FRAME_BYTES
        peer.frames[-1].append(message)
        peer.room -= size
        return peer

    # ---- what the node's loop calls --------------------------------------------------------------

    def flush(self) -> bool:
        """Send what is due. Return whether requests have failed, so that tasks can go on."""
        if not self._due:
            return False
        due, self._due, has_failed = self._due, {}, False
        for node, peer in due.items():
            frames, peer.frames, peer.room = peer.frames, [], 0
            for frame in frames:
                if not self._send(node, encode(frame)):
                    has_failed = True
                    self._dropped(peer, frame)
        return has_failed

    def _dropped(self, peer: _Peer, frame: list[_Message]) -> None:
        for message in frame:
            if type(message) is Request and (waiting := peer.waiting.pop(message.number, None)):
                waiting[0].fail(Unreachable())
        if answers := [message for message in frame if not isinstance(message, Request)]:
            peer.unsent.append((self._tasks.now() + RESEND_S, list(answers)))

    def receive(self, node: int, frame: bytes | bytearray | memoryview) -> None:
        """Handle the requests and answers in a frame. Raises ValueError if the frame is malformed."""
        for message in _decode(frame):
            if isinstance(message, Request):
                self._tasks.start(self._answer(node, message))
            elif (peer := self._peers.get(node)) and (waiting := peer.waiting.pop(message.number, None)):
                future, method, _ = waiting
                if isinstance(message, Failure):
                    future.fail(_error_of(message))
                    continue
                try:
                    future.set(method.decode_answer(message.body))
                except msgspec.DecodeError as error:
                    future.fail(NoAnswer(f"node {node} gave a malformed answer to {method.name}: {error}"))

    async def _answer(self, node: int, request: Request) -> None:
        try:
            try:
                method, handler = self._handlers[request.method]
                decoded = method.decode_request(request.body)
            except (KeyError, msgspec.DecodeError):
                raise InvalidArgument(
                    f"node {self.node} does not understand the request {request.method}; do all "
                    "nodes run the same version?"
                ) from None
            body = encode(await handler(node, decoded))
            answer: _Message = Answer(request.number, Raw(body))
            size = len(body)
        except Exception as error:  # noqa: BLE001    passed to the node that asked
            answer = failure = _failure_of(request.number, error)
            size = 4 * len(failure.message)
        if request.number:
            self._queue(node, answer, size)

    @property
    def is_waiting(self) -> bool:
        """Whether the next tick may have something to send, or to give up."""
        return any(
            peer.unsent or any(deadline < inf for _, _, deadline in peer.waiting.values())
            for peer in self._peers.values()
        )

    def tick(self, connected: set[int]) -> None:
        """Send dropped answers again, fail overdue requests, and report the nodes whose connections have ended."""
        lost, self.connected, now = self.connected - connected, connected, self._tasks.now()
        for node, peer in self._peers.items():
            if peer.unsent:
                peer.unsent = [
                    (until, frame)
                    for until, frame in peer.unsent
                    if now < until and not self._send(node, encode(frame))
                ]
            if peer.waiting:
                self._expire(node, peer, now if node in connected else inf)
        for node in sorted(lost):
            self.lost_at[node] = now
            for callback in self.on_lost:
                callback(node)

    @staticmethod
    def _expire(node: int, peer: _Peer, now: float) -> None:
        for number in [number for number, (_, _, deadline) in peer.waiting.items() if deadline <= now]:
            peer.waiting.pop(number)[0].fail(NoAnswer(f"node {node} has not answered"))


def _failure_of(number: int, error: Exception) -> Failure:
    if not isinstance(error, PhantomError):
        logger.error("a request of another node has failed", exc_info=error)
        return Failure(number, PhantomError.code, f"{type(error).__name__}: {error}")
    return Failure(
        number,
        error.code,
        str(error),
        error.offset,
        vars(error).get("sqlstate"),
        error.node if isinstance(error, Elsewhere) else 0,
    )


def _error_of(failure: Failure) -> PhantomError:
    if failure.node:
        return Elsewhere(failure.node)
    kinds = [PhantomError]
    for kind in kinds:  # a class comes before those that inherit its code
        if kind.code == failure.code:
            error = kind() if issubclass(kind, MemoryError) else kind.__new__(kind)
            PhantomError.__init__(error, failure.message, offset=failure.offset)
            if failure.sqlstate:
                vars(error)["sqlstate"] = failure.sqlstate
            return error
        kinds += kind.__subclasses__()
    return PhantomError(failure.message)


def report(future: Future[A]) -> None:
    """Log a task's error unless it is a PhantomError. For tasks that nobody awaits, so that no bug goes unseen."""
    if future.error is not None and not isinstance(future.error, PhantomError):
        logger.error("work between nodes has failed", exc_info=future.error)
