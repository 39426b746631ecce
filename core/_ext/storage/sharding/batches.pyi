"""Reads and writes as batches of operations, the form in which they travel. A read of a key is a delete, a read of a
range a range delete. A key that only has to exist, or has a lock, is a put. All keys are internal keys."""

from collections.abc import Iterable
from typing import Self, final

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore

def reads_of(core: TransactionCore) -> bytes:
    """What the transaction's commit, or the end of its statement, must validate."""

def encode_locks(locks: Iterable[tuple[bytes, int]]) -> bytes:
    """A batch that reads and locks each (key, RowMode)."""

def begin_locking(core: TransactionCore, number: int) -> None:
    """Gives an optimistic transaction the number under which it holds locks in other engines."""

def marks_here(core: TransactionCore) -> tuple[object, ...] | None:
    """What row_locks.give_back() needs to return to the intents that the transaction has in this engine now."""

def writes_of(core: TransactionCore) -> bytes | None:
    """The transaction's writes in their order; None if some have spilled to disk."""

def unvalidated_keys_of(core: TransactionCore) -> bytes | None:
    """The writes that the transaction has not locked, without their values; None if some have spilled to disk."""

def state_of(core: TransactionCore) -> tuple[int, bool, bool, bool, bool, bool]:
    """(its number if it takes intents, else 0; whether it has some in this engine; whether it locks all its reads;
    whether it is optimistic but has locks; whether its writes are validated; whether it began while this engine took
    commits)"""

def loaded(engine: Engine, batch: bytes) -> bytes:
    """A batch of this engine with its large values in place of their pointers."""

@final
class SortedWrites:
    """A transaction's last write of each key, in key order and in pieces. Range deletes are not among them."""

    def __new__(cls, core: TransactionCore, start: bytes = b"", stop: bytes = b"\xff") -> Self: ...
    def take(self, bytes_max: int, has_values: bool) -> bytes:
        """The next piece, which takes about `bytes_max` in a memtable; empty at the end."""

def encode(operations: Iterable[tuple[bytes, bytes | None]], hash_prefix: int = -1) -> bytes:
    """A batch of (key, value or None for a delete), all with this hash prefix; by default each has that of its whole
    key."""

def encode_range(start: bytes, stop: bytes, hash_prefix: int = 0) -> bytes:
    """A batch of one range delete."""

def decode(batch: bytes) -> list[tuple[bytes, bytes | None, bytes | None]]:
    """[(key, value or None for a delete, None)], or (start, None, stop) for a range delete."""

def select(batch: bytes, prefixes: bytes) -> tuple[bytes, bytes]:
    """(the operations in the keyspaces with these prefixes, the others)"""

def spans(batch: bytes) -> list[tuple[bytes, bytes]]:
    """[(start, stop)] that cover a batch in key order: one for each table or index, and one for each range delete."""
