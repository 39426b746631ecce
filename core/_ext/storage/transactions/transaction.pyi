"""Transactions: optimistic, validated at commit; phantomdb/embedded/transactions.py has the public interface."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Self, TypeAlias

from typing_extensions import Buffer

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core.storage.sharding.remote_intents import RemoteIntents

_Pairs: TypeAlias = Mapping[bytes, Buffer | None] | Iterable[tuple[Buffer, Buffer | None]]

class TransactionCore:
    """The engine's half of a transaction: its snapshot, read set and write set."""

    def __new__(cls, engine: Engine, serializable: bool, as_of: int, limit_bytes: int) -> Self: ...
    @property
    def engine(self) -> Engine:
        """The engine it reads and commits to."""
    @property
    def is_open(self) -> bool:
        """Whether it has neither been committed nor rolled back."""
    @property
    def snapshot_timestamp(self) -> int:
        """The commit timestamp of the state that it reads."""
    @property
    def commit_timestamp(self) -> int | None:
        """The timestamp of its commit, or None."""
    @property
    def write_count(self) -> int:
        """The number of writes that it would apply."""
    def check_open(self) -> None:
        """Raises when the transaction has ended."""
    def refresh(self) -> bool:
        """Moves the snapshot to now, if nothing has been read yet; whether it moved."""
    @property
    def may_refresh(self) -> bool:
        """Whether nothing has been read yet, so that refresh() would move the snapshot."""
    def allow_refresh(self) -> None:
        """Lets refresh() move the snapshot of a new transaction, though it was begun at a given one."""
    def track_reads(self, enabled: bool) -> bool:
        """Sets whether the commit validates all further reads, or only those that ask for it. Returns the old
        setting."""
    def make_pessimistic(self, number: int) -> None:
        """From now on each statement ends with validate_and_lock(). Others know the transaction by `number`, which must
        not be 0. If it tracks its reads, validate_and_lock() also locks them against changes."""

    def renew(self) -> bool:
        """Moves the snapshot to the present for the next statement at "read committed", and forgets earlier reads.
        Returns whether the snapshot moved."""

    def validate_and_lock(self) -> int:
        """Ends a statement. Returns 0 if its writes are safe from others until the transaction ends, or if the
        transaction is optimistic. Otherwise the statement must be rolled back and retried: the result is -1 if
        others have changed what it read, or the number of the transaction with a conflicting lock."""

    def commit(self) -> int:
        """Validates and applies the writes; the commit timestamp. RetryableConflict: rolled back, run it again."""
    def lock_for_install(self, number: int) -> bool:
        """Validates and locks the writes of a spilled transaction, so that little is left for may_commit(); returns
        whether that has succeeded. Others know it by `number`, unless it has locks already."""
    def may_commit(self) -> bool:
        """Validates the rest after lock_for_install(), while commits are paused; returns whether it may commit."""
    routed: RemoteIntents | None
    """Where it has intents on other nodes; its end releases them."""
    def written_hash_slot(self) -> int:
        """A hash slot that it writes; -1 if it writes to the root, or to nothing."""
    def range_deletes(self) -> list[tuple[bytes, bytes]]:
        """(start, stop) of its range deletes, as internal keys."""
    def begin_commit(self) -> tuple[int, int] | None:
        """Commits a transaction that has writes, without waiting for the disk. Pass the result to finish_commits()
        before reporting success. None: it would have had to wait, or was in conflict, and is rolled back."""
    def rollback(self) -> None:
        """Ends the transaction without effect; ending it twice is fine."""
    def mark(self) -> int:
        """A savepoint in the writes, for rollback_to()."""
    def rollback_to(self, mark: int) -> None:
        """Discards the writes made since `mark`; reads stay in the read set."""

def finish_commits(engine: Engine, timestamp: int, end_lsn: int, count: int) -> None:
    """Waits until `count` begun commits are on disk, and makes them visible. `timestamp` and `end_lsn` are those of the
    last one. WritesStopped: it is unknown whether they are on disk."""

class TransactionKeySpace:
    """A keyspace inside a transaction: reads see the snapshot and the transaction's own writes."""

    def __init__(self, core: TransactionCore, prefix: int) -> None: ...
    def get(self, key: Buffer) -> bytes | None:
        """The value of `key`, or None."""
    def get_validated(self, key: Buffer) -> bytes | None:
        """Like get(), but the commit validates the read at every isolation."""
    def validate(self, key: Buffer) -> None:
        """Like get_validated(), for a caller that does not need the value, which may be large."""
    def __contains__(self, key: Buffer) -> bool: ...
    def multi_get(self, keys: Iterable[Buffer]) -> list[bytes | None]:
        """The values of `keys` in their order, None for a missing one."""
    def put(self, key: Buffer, value: Buffer) -> None:
        """Sets `key` to `value` when the transaction commits."""
    def delete(self, key: Buffer) -> None:
        """Removes `key` when the transaction commits."""
    def write(self, pairs: _Pairs) -> None:
        """put() for each pair, delete() where the value is None."""
    def delete_range(self, start: Buffer | None = None, stop: Buffer | None = None) -> None:
        """Removes all keys with start <= key < stop when the transaction commits; None is an open end."""
    def scan(
        self, start: Buffer | None = None, stop: Buffer | None = None, reverse: bool = False, limit: int | None = None
    ) -> TransactionScan:
        """(key, value) with start <= key < stop in key order (or backwards), writes made before it included."""
    def own_writes(
        self, start: Buffer | None = None, stop: Buffer | None = None, limit: int = 100
    ) -> list[tuple[bytes, bytes]]:
        """Up to `limit` (key, value) pairs that this transaction has put with start <= key < stop, in key order. They
        are not recorded as reads."""
    def cover(self, start: Buffer | None = None, stop: Buffer | None = None, always: bool = False) -> None:
        """Records start <= key < stop as read, for a caller that already knows the rows. This applies at isolation
        "serializable", or with `always` at any isolation."""
    def __iter__(self) -> TransactionScan: ...

class TransactionScan(Iterator[tuple[bytes, bytes]]):
    """Iterator of (key, value); records for validation only the range that was actually read."""

    def __next__(self) -> tuple[bytes, bytes]: ...
    def close(self) -> None:
        """Releases the scan's resources."""
