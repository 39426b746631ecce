"""Calls that run inline, from frame to frame."""

from collections.abc import Callable, Sized
from typing import Any, Protocol, TypeAlias

from phantomdb.protocol._ext import Codec, Frames, Mutex

_Call: TypeAlias = Callable[..., tuple[Any, ...] | bool | None]

class _Keys(Protocol):
    generation: int

class FastAnswers:
    """The fast path of one connection.

    is_ready            the session allows inline runs, and nothing else is running
    is_busy             a call is running that is not answered here
    is_sealed           the connection is encrypted, so other code reads and writes the socket
    calls               by name, each with the least and the most of its arguments
    is_current          in a cluster, Dispatcher.is_current
    generation_checked  the gate's `generation` when the client's access was last checked
    handle              the socket's descriptor; -1 when it is closed

    A call takes its number and its arguments, and returns the items of the answer after the number. It returns None if
    it did nothing and the general path must run, or True if it will send the answer later; the connection `is_busy`
    until then.
    """

    is_ready: bool
    is_busy: bool
    is_sealed: bool
    count: int
    generation_checked: int
    handle: int
    calls: dict[str, tuple[_Call, int, int]]
    is_current: Callable[[], bool] | None
    def __init__(
        self,
        frames: Frames,
        codec: Codec,
        handle: int,
        mutex: Mutex,
        unsent: bytearray,
        waiting: Sized,
        put: Callable[[bytes], object],
        keys: _Keys,
        refusals: tuple[type[Exception], ...],
        failure: Callable[[Exception], tuple[object, ...]],
    ) -> None:
        """`mutex` guards the other arguments: the bytes not yet sent, the calls that wait, and the function that queues
        more bytes. A call that raises one of `refusals` is left to the general path. `failure` gives the answer
        in place of one that cannot be sent."""
    @property
    def may_answer(self) -> bool:
        """Under the mutex: whether the next call may be answered here, if it is known. False while output is unsent."""
    def serve(self) -> int | None:
        """Reads what has arrived, and answers. None: everything was answered. Otherwise the number of bytes received,
        and the frames hold the rest for the general path. 0: the client is gone; -1: nothing was read, because
        everything needs the general path. OSError; CorruptionError, LimitExceeded."""
    def finish(self, number: int, answer: tuple[Any, ...]) -> bool:
        """From any thread: sends the answer to the running call. False: the general path must send it."""
    def answer_message(self, message: bytes) -> bytes | None:
        """The answer to a message, when other code owns the socket. Empty: it comes later. None: the message needs the
        general path."""
