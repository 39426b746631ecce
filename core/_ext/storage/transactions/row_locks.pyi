"""The locks that a transaction asks for, and the way back to a savepoint. Keys are internal ones. `number`: by which
others know the transaction."""

from .transaction import TransactionCore

def lock_key(core: TransactionCore, number: int, key: bytes, row_mode: int) -> int:
    """Locks a key. Returns 0 if the transaction has the lock now, and otherwise the number of a transaction that is in
    the way."""

def lock_ranges(core: TransactionCore, number: int, ranges: list[tuple[bytes, bytes]]) -> int:
    """Sets the ranges in which no other transaction may write from now on. Returns the number of one that has the
    intent of a write there already, or 0."""

def holds_key(core: TransactionCore, key: bytes) -> bool:
    """Whether it holds the key in any mode, by a lock or by the intent of a write."""

def locks_reads(core: TransactionCore) -> bool:
    """Whether its intents stand for all that it has read."""

def is_optimistic(core: TransactionCore) -> bool:
    """Whether its commit is validated, and not each of its statements."""

def make_optimistic(core: TransactionCore) -> None:
    """Makes it optimistic until TransactionCore.make_pessimistic(). What it has locked stays safe."""

def is_outdated(core: TransactionCore) -> bool:
    """Whether it is optimistic and has writes, and a commit has changed one of its few reads."""

def forget_reads(core: TransactionCore) -> None:
    """Forgets the reads that no statement has validated, and keeps the snapshot."""

def mark_intents(core: TransactionCore) -> tuple[object, ...] | None:
    """Returns the marks with which give_back() returns to the present intents. Returns None if that is impossible: the
    transaction has no intents, or has writes that a later statement would lock together with its own."""

def has_intents_since(core: TransactionCore, marks: tuple[object, ...] | None) -> bool:
    """Whether give_back() has something to do for `marks`."""

def give_back(
    core: TransactionCore,
    number: int,
    keys: list[tuple[bytes, int]],
    ranges: list[tuple[bytes, bytes]],
    marks: tuple[object, ...] | None,
) -> None:
    """Releases the locks on `keys`, all locked ranges but `ranges`, and the intents since `marks`, whose writes must be
    undone. Others know the rest by `number` from now on."""
