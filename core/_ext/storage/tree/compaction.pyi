"""Flush and compaction: several sorted sources become new tables, without what nobody may read any more."""

from collections.abc import Callable, Collection, Iterable
from typing import TypeAlias, final

from phantomdb.core._ext.storage.disk import FileSystem
from phantomdb.core._ext.storage.memtable import MemtableHandle
from phantomdb.core._ext.storage.sstable import TableHandle
from phantomdb.core.storage.tree import TableProperties

_Source: TypeAlias = MemtableHandle | list[TableHandle]

class CompactionCancelled(Exception):
    """The compaction was cancelled; it left no files behind."""

@final
class RateLimiter:
    """Limits the bytes per second that all compactions sharing it write; 0 is no limit."""

    def __init__(self, bytes_per_second: int) -> None: ...
    @property
    def bytes_per_second(self) -> int:
        """The limit; 0 is none."""
    def take(self, size: int) -> None:
        """Wait until `size` more bytes may be written."""

@final
class Cancel:
    """A flag that cancels the compactions that it was passed to; any thread may set it."""

    def set(self) -> None:
        """Cancel the compactions."""
    def is_set(self) -> bool:
        """Whether set() was called."""

@final
class ValueLogHandle:
    """Lends a value log to write_tables, so that it can relocate values."""

    @staticmethod
    def create(file_system: FileSystem, directory: str, *, first_number: int, file_bytes: int = ...) -> ValueLogHandle:
        """A value log of its own in `directory`, apart from any database: for tools and tests."""

@final
class CompactionResult:
    """The outputs and statistics of a run."""

    tables: list[TableProperties]
    """In key order. `largest` is inclusive; see the module's text on range tombstones."""
    garbage: dict[int, int]
    """Value file number -> bytes of its records that no output points to any more."""
    relocated_bytes: int
    """Bytes of values that were appended to the value log again."""
    entries_in: int
    entries_out: int
    bytes_written: int
    """Sizes of all outputs."""
    seconds: float

def write_tables(
    file_system: FileSystem,
    directory: str,
    sources: list[_Source] | list[list[TableHandle]],
    *,
    next_number: Callable[[], int],
    name_format: str = "%012d.table",
    block_bytes: int = 4096,
    compress: bool = True,
    target_bytes: int,
    snapshots: list[int],
    horizon: int,
    deeper: Iterable[tuple[bytes, bytes]] = (),
    start: bytes | None = None,
    stop: bytes | None = None,
    cancel: Cancel | None = None,
    limiter: RateLimiter | None = None,
    relocate: Collection[int] = frozenset(),
    values: ValueLogHandle | None = None,
    forget_ts: bool = True,
    until_ts: int = ...,
    cuts_at_bounds: bool = False,
) -> CompactionResult:
    """Merge `sources` into new tables in `directory`; they are synced, and so is the directory.

    sources: newest first; each a memtable or a list of tables with ascending, disjoint ranges.
    next_number: called with no argument for the number of each output.
    snapshots, horizon: the commit timestamps that readers may still use.
    deeper: (smallest, largest) of all tables in levels below the one the outputs go to.
    start, stop: only keys in [start, stop), for one of several parts that together make up the whole.
    cuts_at_bounds: tombstones are cut exactly there, for parts with different sources. Each ends with a zero byte.
    relocate: numbers of value files whose values go to the current value file of `values`.
    forget_ts: timestamps may become 0. Must be False if there are range tombstones outside the sources.
    until_ts: later versions and range tombstones are left out, as if they had never been written.

    Raises CompactionCancelled after `cancel.set()`. An exception removes all outputs.
    """
