"""The commit service: the owner runs its engine's methods for the workers, without the GIL."""

from collections.abc import Callable, Iterable
from typing import Self, TypeVar, final

from phantomdb.core._ext.storage.transactions import TransactionCore

from .holders import Holders
from .sharing import SharingEngine

_T = TypeVar("_T")

@final
class Attachment:
    """What the owner's engine holds for one worker. `notices` is the socket that tells it the ends of transactions, and
    `on_call` answers its calls."""

    def __new__(
        cls, engine: SharingEngine, holders: Holders, worker: int, notices: int, on_call: Callable[[bytes], bytes]
    ) -> Self: ...
    def serve(self, socket: int) -> None:
        """Answers the requests of one channel until it ends."""

    def stop(self) -> None:
        """Has each serve() return soon, after the request that it runs."""

    def close(self) -> None:
        """Call it when all its channels have ended. Finishes the worker's commits, and releases all that it held."""

    def release_views(self, newest: int, kept: Iterable[int]) -> int:
        """Releases the views that the worker got up to this serial, except those in `kept`. Returns how many."""

    def with_intents(
        self,
        core: TransactionCore,
        handle: int,
        number: int,
        locks_reads: bool,
        only_locks: bool,
        function: Callable[[TransactionCore], _T],
        ends: bool = False,
    ) -> _T:
        """Returns function(core), while the owner's transaction `core` has the intents of a worker's. With `ends`
        they are released if the function returns."""

def add_remote_reads(core: TransactionCore, reads: bytes, joined_flags: int) -> None:
    """Adds a batch of a worker's reads to a transaction of the owner."""

def add_writes(core: TransactionCore, writes: bytes) -> None:
    """Adds a batch of a worker's writes to a transaction of the owner."""
