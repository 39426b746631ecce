"""Writes sorted pairs as finished tables, bypassing log and memtable."""

from collections.abc import Callable, Iterable, Mapping
from typing import final

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core.storage.tree import TableProperties

from .transaction import TransactionCore

@final
class IngestWriter:
    """Writes the tables of one ingest. No value file is removed until it is closed."""

    def __init__(self, engine: Engine, prefix: int, *, block_bytes: int, compress: bool, target_bytes: int) -> None: ...
    @property
    def count(self) -> int:
        """Pairs so far."""
    @property
    def tables(self) -> list[TableProperties]:
        """The summary of each finished table, with its number and partition."""
    @property
    def first(self) -> bytes:
        """The first internal key; None before there is one."""
    @property
    def last(self) -> bytes:
        """The last internal key so far."""
    def add_all(self, pairs: Iterable[tuple[bytes, bytes]] | Mapping[bytes, bytes]) -> None:
        """Adds (key, value) pairs, which must continue in key order."""
    def add_writes(self, core: TransactionCore, check: Callable[[], None]) -> None:
        """Adds a transaction's writes to all keyspaces, including deletes. `check` is called periodically, and raises
        to cancel."""
    def finish(self) -> None:
        """Ends and syncs the tables that are still open."""
    def discard(self) -> None:
        """Removes all tables; if one cannot be removed, the next open removes it."""
    def close(self) -> None:
        """Frees memory and allows value files to be removed again. Closing twice is fine."""
