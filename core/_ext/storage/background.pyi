"""The doors between the engine and its background work, which is plain Python (core/storage/background.py)."""
from typing import Any, Final

from phantomdb.core._ext.storage.compaction import ValueLogHandle
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.memtable import MemtableHandle
from phantomdb.core._ext.storage.table import TableCacheHandle, TableHandle

FLUSH: Final[int]
"""Work flag: an immutable memtable waits."""
COMPACT: Final[int]
"""Work flag: the tree has changed."""
LOG: Final[int]
"""Work flag: the log needs a spare segment, or a sync."""
STOP: Final[int]
"""Work flag, never cleared: the threads must end."""

def wait_for_work(engine: Engine, mask: int, timeout_ms: int) -> int:
    """Waits for a work flag of `mask`, clears and returns what is set of them (STOP stays); 0 when the time is up."""
def wake(engine: Engine, flags: int) -> None:
    """Sets work flags and wakes the threads that wait for them."""
def take_file_number(engine: Engine) -> int:
    """Allocates a file number that this database has never used."""
def next_file_number(engine: Engine) -> int:
    """The number that the next file will get; the manifest records it."""
def immutable_memtables(engine: Engine, partition: int, until: int = 0) -> list[MemtableHandle]:
    """Memtables that wait to be flushed, oldest first; `until`: only those without later commits."""
def rotate(engine: Engine, partition: int) -> bool:
    """Makes the active memtable immutable so that it can be flushed; False when it is empty."""
def cut(engine: Engine) -> int:
    """Ends all memtables at one moment, whose timestamp it returns."""
def is_settled(engine: Engine, moment: int, timeout_ms: int) -> bool:
    """Waits until every entry up to `moment` is visible or rolled back; False on timeout."""
def freeze(engine: Engine) -> None:
    """Blocks commits until resume_commits()."""
def thaw(engine: Engine) -> None:
    """Unblocks commits."""
def reserve_ts(engine: Engine) -> int:
    """Returns a timestamp that is larger than all earlier ones and that no commit will get."""
def has_tombstones(engine: Engine, but: int) -> bool:
    """Whether a memtable of any partition except `but` holds a range tombstone."""

def publish_ingest(engine: Engine, ts: int, first: bytes | None, last: bytes | None) -> None:
    """Makes `ts` visible, at which the tables just installed have the keys from `first` to `last`."""
def oldest_log_segment(engine: Engine) -> tuple[int, int | None]:
    """(segment, partition): the oldest log segment a memtable still needs, and that memtable's partition."""
def install(engine: Engine, partitions: list[list[list[TableHandle]]], flushed: list[MemtableHandle]) -> None:
    """Makes `partitions` (levels of tables) what readers see and drops the `flushed` memtables, in one step."""
def reclaim(engine: Engine) -> None:
    """Waits for the readers inside, and frees what was unlinked before (old views)."""
def table_cache(engine: Engine) -> TableCacheHandle:
    """The engine's table cache, for making TableHandle objects."""
def value_log(engine: Engine) -> ValueLogHandle:
    """The engine's value log, for compactions that relocate values."""
def set_back_pressure(engine: Engine, delay_ns_per_kib: int, stopped: bool) -> None:
    """Delays writers for each KiB that they write; with `stopped`, they wait at the next full memtable."""
def sync(engine: Engine) -> None:
    """Returns when everything committed before the call is on disk."""
def sync_values(engine: Engine) -> None:
    """Syncs the value log; required before a table that points into it is installed."""
def roll_values(engine: Engine) -> int:
    """Ends the current value file; its number, 0 when there is none."""
def remove_values(engine: Engine, file_number: int) -> None:
    """Deletes a value file that nothing points into."""
def prepare_log(engine: Engine) -> None:
    """Makes the log's next segment ready."""
def release_log(engine: Engine, segment: int) -> None:
    """Releases the log segments below `segment`."""
def visible_ts(engine: Engine) -> int:
    """Newest timestamp a reader may use."""
def gc_floor_ts(engine: Engine) -> int:
    """The oldest timestamp that `as_of` reads may use."""
def figures(engine: Engine) -> dict[str, Any]:
    """Counters and gauges of the engine, for stats()."""
def refuse_writes(engine: Engine) -> None:
    """Refuses all writes from now on: the database is read-only."""
def set_failure(engine: Engine, status: int) -> None:
    """Records that background work fails with `status` (0: it has recovered). Writers that would have to wait for that
    work get this error instead."""
def oldest_value_file(engine: Engine) -> int:
    """Value files with a smaller number are pointed into by tables only, not by memtables or unfinished writes."""
def log_length(engine: Engine) -> int:
    """Bytes in all live log segments."""
