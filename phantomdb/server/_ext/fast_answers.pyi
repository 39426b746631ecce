"""Calls that run inline, from frame to frame."""

from collections.abc import Callable, Container, Sized
from typing import Any, Protocol, TypeAlias, TypeVar, final

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.protocol._ext import Codec, Frames, Mutex
from phantomdb.protocol.answers import Answer, Message
from phantomdb.query.sessions.session import Session
from phantomdb.server.node.unreadable import Oversized

from .sending import Sender

_T = TypeVar("_T")
_Form: TypeAlias = tuple[int, list[frozenset[object] | None]]

@final
class DeferredCommit:
    """The `commits` of a session during run_change(): it takes a transaction that has written."""

    @property
    def has_written(self) -> bool: ...
    def begin(self) -> None: ...
    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> bool: ...

def run_change(
    session: Session, change: Callable[..., _T], arguments: tuple[object, ...]
) -> tuple[_T, KeyTransaction | TransactionCore | None]:
    """Runs a change outside a transaction. Returns its result, and if it has written, the transaction to commit."""

class _Keys(Protocol):
    generation: int

class FastAnswers:
    """The fast path of one connection.

    is_ready            the session allows inline runs
    is_busy             a call is running that is not answered here
    is_sealed           the connection is encrypted, so other code reads and writes the socket
    calls               by name: the function, and for each form the least number of arguments and Call.plain
    session             in which the next call runs; `is_inside`: it has a transaction
    receipts            the numbers of the calls that have one, and must not run again
    is_current          in a cluster, Dispatcher.is_current
    generation_checked  the gate's `generation` when the client's access was last checked
    handle              the socket's descriptor; -1 when it is closed

    A function raises WouldBlock if it needs a thread. While it runs, its message is `call`. If the connection then
    `awaits_commit`, it is busy, and the answer stays in `held`.
    """

    is_ready: bool
    is_busy: bool
    is_sealed: bool
    count: int
    generation_checked: int
    handle: int
    is_inside: bool
    awaits_commit: bool
    calls: dict[str, tuple[Callable[..., Answer], list[_Form]]]
    session: Session
    receipts: Container[int] | None
    held: Answer
    call: Message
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
        commit: Callable[[KeyTransaction | TransactionCore], bool],
    ) -> None:
        """`mutex` guards the other arguments: the bytes not yet sent, the calls that wait, and the function that queues
        more bytes. A call that raises one of `refusals` is left to the general path. `failure` gives the answer
        in place of one that cannot be sent. `commit` begins that of a call's own transaction, or returns False."""
    @property
    def may_answer(self) -> bool:
        """Under the mutex: whether the next call may be answered here, if it is known. False while output is unsent."""
    def serve(self) -> int | None:
        """Reads what has arrived, and answers. None: everything was answered. Otherwise the number of bytes received,
        and the frames hold the rest. 0: the client is gone; -1: nothing was read."""
    def finish(self, number: int, answer: tuple[Any, ...]) -> bool:
        """From any thread: sends the answer to the running call. False: the general path must send it."""
    def answer_message(self, message: bytes) -> bytes | None:
        """The answer to a message, when other code owns the socket. Empty: it comes later. None: the message needs the
        general path."""

class PeerFields(Sender):
    """The base of Peer. Its read() answers calls inline, and passes the rest to `receive()`."""

    fast: FastAnswers
    _oversized: Oversized | None
    """The message that is being skipped."""
    def read(self) -> bool: ...
