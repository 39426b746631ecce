"""The server's fast path: answers calls of known statements, from frame to frame."""

from collections.abc import Callable, Sized
from typing import Any, Protocol, TypeAlias

from phantomdb.core._ext.storage.replicas.replication import Replica
from phantomdb.core.storage.term import Term
from phantomdb.protocol._ext.messagepack import Codec
from phantomdb.protocol._ext.mutex import Mutex
from phantomdb.protocol._ext.zmtp import Frames

_Call: TypeAlias = Callable[..., tuple[Any, ...] | bool | None]

class _Keys(Protocol):
    generation: int

class FastAnswers:
    """The fast path of one connection.

    is_ready            the learned statements are still valid, and nothing else is running
    is_busy             a call is running that is not answered here
    is_inside           the session is in a transaction
    state               the session's state
    is_sealed           the connection is encrypted, so other code reads and writes the socket
    calls               other calls that return at once, by name, each with the least and the most of its arguments
    replica             of a cluster node, whose data may be stale while this has no lease
    term                with which the session ends
    has_leases          takes `term` and `is_inside`, and says whether a follower may answer all the same
    generation_checked  the gate's `generation` when the client's access was last checked
    handle              the socket's descriptor; -1 when it is closed

    A call takes its number and its arguments, and returns the items of the answer after the number. It returns None if
    it did nothing and the general path must run, or True if it will send the answer later; the connection `is_busy`
    until then.
    """

    is_ready: bool
    is_busy: bool
    is_inside: bool
    is_sealed: bool
    state: int
    count: int
    generation_checked: int
    handle: int
    calls: dict[str, tuple[_Call, int, int]]
    replica: Replica | None
    term: Term | None
    has_leases: Callable[[Term | None, bool], bool] | None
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
    ) -> None:
        """`mutex` guards the other arguments: the bytes not yet sent, the calls that wait, and the function that queues
        more bytes. A call that raises one of `refusals` is left to the general path."""
    @property
    def may_answer(self) -> bool:
        """Under the mutex: whether the next call may be answered here, if it is known. False while output is unsent."""
    def learn(
        self,
        number: int,
        classes: tuple[type, ...] | None,
        read: Callable[..., Any] | None,
        version: bytes,
        tag: str,
        other: _Call,
    ) -> None:
        """Registers a statement for parameters of these classes (None: any). `read` runs a query outside of
        transactions: it takes (None, parameters, version) and returns a list of rows, or anything else if it cannot.
        `other`: the call for all other cases."""
    def forget(self) -> None:
        """Forgets all statements."""
    def serve(self) -> int | None:
        """Reads what has arrived, and answers. None: everything was answered. Otherwise the number of bytes received,
        and the frames hold the rest for the general path. 0: the client is gone; -1: nothing was read, because
        everything needs the general path. OSError; CorruptionError, LimitExceeded."""
    def finish(self, message: bytes) -> bool:
        """From any thread: sends the answer to the running call. False: the general path must send it."""
    def answer_message(self, message: bytes, has_tick: bool = False) -> bytes | None:
        """The answer to a message, when other code owns the socket. Empty: it comes later. None: the message needs the
        general path. `has_tick`: the node's data is not stale for this message."""
