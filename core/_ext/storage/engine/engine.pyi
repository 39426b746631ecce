"""The engine: one log, one cache and one view over all partitions; core/storage/store.py opens it."""

from collections.abc import Callable
from typing import Final, Self

from phantomdb.core._ext.storage.disk import FileSystem
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.storage.sharding.routing import Routing

DURABILITIES: Final[dict[str, int]]
"""The number that Engine takes for each value of the option `durability`."""

class Engine:
    """Commits and reads; keyspaces, transactions and feeds hold it. Not usable before recover()."""

    def __new__(
        cls,
        file_system: FileSystem,
        directory: str,
        *,
        partitions: int,
        memtable_bytes: int,
        cache_bytes: int,
        block_bytes: int,
        max_open_tables: int,
        durability: int,
        value_threshold: int,
        value_file_bytes: int,
        log_segment_bytes: int,
        next_file_number: int,
        last_ts: int,
        gc_floor_ts: int,
    ) -> Self: ...
    installer: Callable[[], Callable[[TransactionCore], int | None] | None]
    """A weak reference to the callback that commits a transaction whose writes have spilled to disk."""
    @property
    def file_system(self) -> FileSystem:
        """The file system of its files."""
    @property
    def directory(self) -> str:
        """The folder of its files."""
    @property
    def ingests(self) -> list[tuple[int, bytes, bytes]]:
        """(timestamp, first key, last key) of each batch that bypassed the log, oldest first; feeds need them."""
    @property
    def routing(self) -> Routing | None:
        """What leads its reads and commits to other nodes; None: all work is done here."""
    @property
    def has_rules(self) -> bool:
        """Whether some rows may lie in groups."""
    def holder(self, key: bytes, other_than: int = 0) -> int:
        """The number of an open transaction at "read committed" that holds an internal key; 0: none does."""

    def await_durable(self, ts: int) -> None:
        """Returns at once, unless `ts` is a speculative snapshot; then when all its commits are visible. Raises the
        errors of their commits."""
    def check(self) -> None:
        """Raises DatabaseClosed or ForkedProcess unless it can be used."""
    @property
    def visible_timestamp(self) -> int:
        """The newest commit timestamp that readers see."""
    @property
    def is_usable(self) -> bool:
        """Whether it is open, and this is the process that opened it."""
    @property
    def in_child(self) -> bool:
        """Whether this is a forked child of the process that opened the engine."""
    def refuse(self) -> None:
        """Makes every further call raise DatabaseClosed; background work may still finish."""
    def close(self, remove_log: bool) -> None:
        """Refuses further use, waits for calls in progress, and closes the log. `remove_log`: every write is in a
        table."""
