"""The LSM tree as a value: which tables exist, on which level, and which keys they cover.

    partition p      level 0   [c......m] [a....k] [b.........z]     newest first; ranges overlap
                     level 1
                     ...                                             empty until the bottom is large
                     level 5   [a.c] [d...h]   [k....p]              sorted by key, disjoint
                     level 6   [a..b][c.....g][h..l][m.....t][u..z]  the bottom: most of the data

A Tree never changes. An Edit describes a change of the database (a flush, a compaction, a collected value file): it is
small and complete in itself. The manifest records it, and `Tree.apply` turns it into the next Tree. Readers of the old
tree are not affected.

Two rules make reads correct, and every new Tree is checked for the second:
1. Where two tables overlap, the one on the shallower level (in level 0: the first one) is newer.
2. Tables of one level below 0 are disjoint, so one binary search finds the only candidate.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, TypedDict

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.errors import CorruptionError

if TYPE_CHECKING:

    class TableProperties(TypedDict, total=False):
        """A table as the extensions describe it. Fields that TableMeta has too mean the same."""

        number: int
        path: str
        partition: int
        file_size: int
        entry_count: int
        key_count: int
        delete_count: int
        tombstone_count: int
        raw_bytes: int
        min_ts: int
        max_ts: int
        value_log_bytes: int
        smallest: bytes
        largest: bytes
        value_files: dict[int, int]
        base_ts: int


class TableMeta(Struct, frozen=True):
    """The facts about a table that are known without opening it."""

    number: int
    partition: int
    level: int
    file_size: int  # bytes on disk
    entry_count: int  # versions, deletes included
    key_count: int  # number of distinct keys
    delete_count: int  # versions that are deletes
    tombstone_count: int  # range tombstones, not among the entries
    raw_bytes: int  # keys and values before compression
    min_ts: int
    max_ts: int
    smallest: bytes  # user keys, both inclusive, range tombstones included
    largest: bytes
    value_files: tuple[tuple[int, int], ...] = ()  # (value file, bytes referenced in it), by number
    base_ts: int = 0  # added to the file's timestamps; min_ts and max_ts include it

    def __post_init__(self) -> None:
        if self.smallest > self.largest or not self.base_ts <= self.min_ts <= self.max_ts:
            raise CorruptionError(f"table {self.number}: its keys or timestamps end before they begin")

    def overlaps(self, smallest: bytes, largest: bytes) -> bool:
        return self.smallest <= largest and smallest <= self.largest


def table_meta(properties: TableProperties, partition: int, level: int) -> TableMeta:
    """Converts the table writer's report to the tree's form."""
    return TableMeta(
        number=properties["number"],
        partition=partition,
        level=level,
        file_size=properties["file_size"],
        entry_count=properties["entry_count"],
        key_count=properties["key_count"],
        delete_count=properties["delete_count"],
        tombstone_count=properties["tombstone_count"],
        raw_bytes=properties["raw_bytes"],
        min_ts=properties["min_ts"],
        max_ts=properties["max_ts"],
        smallest=properties["smallest"],
        largest=properties["largest"],
        value_files=tuple(sorted(properties["value_files"].items())),
    )


def table_properties(meta: TableMeta) -> TableProperties:
    """The properties from which a TableHandle is created."""
    return {
        "number": meta.number,
        "file_size": meta.file_size,
        "entry_count": meta.entry_count,
        "key_count": meta.key_count,
        "delete_count": meta.delete_count,
        "tombstone_count": meta.tombstone_count,
        "raw_bytes": meta.raw_bytes,
        "min_ts": meta.min_ts,
        "max_ts": meta.max_ts,
        "smallest": meta.smallest,
        "largest": meta.largest,
        "value_files": dict(meta.value_files),
        "base_ts": meta.base_ts,
    }


Level = tuple[TableMeta, ...]
Levels = tuple[Level, ...]


class ValueFileMeta(Struct, frozen=True):
    """A value file. `total_bytes` have entered tables since its creation; `garbage_bytes` of them have left again."""

    number: int
    total_bytes: int
    garbage_bytes: int = 0

    def __post_init__(self) -> None:
        if not 0 <= self.garbage_bytes <= self.total_bytes:
            raise CorruptionError(
                f"value file {self.number}: {self.garbage_bytes} bytes of garbage in {self.total_bytes}"
            )


class LogStart(Struct, frozen=True):
    """The start of a replicated database's log, for consensus: earlier entries exist in tables only."""

    index: int  # of the last entry before the start
    mark_index: int = 0  # the mark that precedes this entry; 0: there is none
    mark: bytes = b""


class Edit(Struct, frozen=True):
    """One atomic change. A table that is in both `removed` and `added` moves to another level."""

    added: tuple[TableMeta, ...] = ()
    removed: tuple[int, ...] = ()
    # None: unchanged. Counters only grow: of two concurrent edits, the larger value wins.
    next_file_number: int | None = None
    last_ts: int | None = None
    gc_floor_ts: int | None = None
    first_log_segment: int | None = None
    # (partition, timestamp): the partition's writes in log records up to there are now in tables.
    flushed: tuple[tuple[int, int], ...] = ()
    # If the value file is already known, these bytes are added to its own.
    added_value_files: tuple[ValueFileMeta, ...] = ()
    value_garbage: tuple[tuple[int, int], ...] = ()  # (value file, bytes that no table refers to any more)
    removed_value_files: tuple[int, ...] = ()
    log_start: LogStart | None = None
    node_state: bytes | None = None


class Tree(Struct, frozen=True):
    """All partitions, the counters and the value files."""

    partitions: tuple[Levels, ...]
    next_file_number: int = 1  # above every table and value file ever created
    last_ts: int = 0  # no commit in a table is newer; later commits get larger timestamps
    gc_floor_ts: int = 0  # reads below this may miss versions
    first_log_segment: int = 0  # older segments are no longer needed
    value_files: tuple[ValueFileMeta, ...] = ()  # by number
    # For each partition, the timestamp of the log record up to which all its writes are in tables. It is a position in
    # the log, whatever the timestamps of the writes. A replay must skip these records: the tables may already include
    # later drops, and may be ahead of a log that lost its end.
    flushed_ts: tuple[int, ...] = ()
    log_start: LogStart | None = None  # None: the database is not replicated
    node_state: bytes = b""  # the opaque state of consensus

    @classmethod
    def empty(cls, partition_count: int, level_count: int) -> Tree:
        return cls(partitions=(((),) * level_count,) * partition_count, flushed_ts=(0,) * partition_count)

    def tables(self) -> Iterable[TableMeta]:
        return (table for levels in self.partitions for level in levels for table in level)

    @property
    def newest_in_tables(self) -> int:
        """In a replicated database: the newest entry whose writes are in tables. `last_ts` may be newer, since a commit
        counts once other nodes have it, even if it is lost here."""
        assert self.log_start is not None
        return max(self.log_start.index, *self.flushed_ts)

    def as_edit(self) -> Edit:
        """The edit that turns an empty tree into this one."""
        return Edit(
            added=tuple(self.tables()),
            next_file_number=self.next_file_number,
            last_ts=self.last_ts,
            gc_floor_ts=self.gc_floor_ts,
            first_log_segment=self.first_log_segment,
            flushed=tuple((partition, ts) for partition, ts in enumerate(self.flushed_ts) if ts),
            added_value_files=self.value_files,
            log_start=self.log_start,
            node_state=self.node_state or None,
        )

    def apply(self, edit: Edit) -> Tree:
        """Returns the tree after `edit`. Raises CorruptionError if the edit does not fit this tree, or breaks a rule of
        trees."""
        counters = {
            name: max(getattr(self, name), value) for name in _COUNTERS if (value := getattr(edit, name)) is not None
        }
        highest = max(
            [table.number for table in edit.added] + [file.number for file in edit.added_value_files], default=0
        )
        counters["next_file_number"] = max(counters.get("next_file_number", self.next_file_number), highest + 1)
        counters["last_ts"] = max(
            [
                counters.get("last_ts", self.last_ts),
                *(table.max_ts for table in edit.added),
                *(ts for _, ts in edit.flushed),
            ]
        )
        return replace(
            self,
            partitions=self._apply_tables(edit),
            value_files=self._apply_values(edit),
            flushed_ts=self._apply_flushed(edit),
            log_start=edit.log_start or self.log_start,
            node_state=self.node_state if edit.node_state is None else edit.node_state,
            **counters,
        )

    def _apply_flushed(self, edit: Edit) -> tuple[int, ...]:
        if not edit.flushed:
            return self.flushed_ts
        newest = list(self.flushed_ts)
        for partition, ts in edit.flushed:
            if partition >= len(newest):
                raise CorruptionError(f"an edit flushes partition {partition}, which the database does not have")
            newest[partition] = max(newest[partition], ts)
        return tuple(newest)

    def _apply_tables(self, edit: Edit) -> tuple[Levels, ...]:
        if not edit.added and not edit.removed:
            return self.partitions
        removed = set(edit.removed)
        changed: dict[tuple[int, int], list[TableMeta]] = {}
        numbers: set[int] = set()
        missing = set(removed)
        for partition, levels in enumerate(self.partitions):
            for depth, level in enumerate(levels):
                numbers.update(table.number for table in level)
                if not removed.isdisjoint(table.number for table in level):
                    changed[partition, depth] = [table for table in level if table.number not in removed]
                    missing.difference_update(table.number for table in level)
        if missing:
            raise CorruptionError(f"an edit removes tables that are not in the tree: {sorted(missing)}")
        numbers -= removed
        for table in edit.added:
            if table.number in numbers:
                raise CorruptionError(f"an edit adds table {table.number}, which is there already")
            if table.partition >= len(self.partitions) or table.level >= len(self.partitions[table.partition]):
                raise CorruptionError(
                    f"table {table.number} is for partition {table.partition}, level {table.level}, "
                    "which the database does not have"
                )
            numbers.add(table.number)
            changed.setdefault(
                (table.partition, table.level), list(self.partitions[table.partition][table.level])
            ).append(table)
        partitions = [list(levels) for levels in self.partitions]
        for (partition, depth), tables in changed.items():
            partitions[partition][depth] = arrange(depth, tables)
        return tuple(tuple(levels) for levels in partitions)

    def _apply_values(self, edit: Edit) -> tuple[ValueFileMeta, ...]:
        if not (edit.added_value_files or edit.value_garbage or edit.removed_value_files):
            return self.value_files
        files = {file.number: file for file in self.value_files}
        for added in edit.added_value_files:
            old = files.get(added.number, ValueFileMeta(added.number, 0))
            files[added.number] = ValueFileMeta(
                added.number, old.total_bytes + added.total_bytes, old.garbage_bytes + added.garbage_bytes
            )
        for number, garbage_bytes in edit.value_garbage:
            if number not in files:
                raise CorruptionError(f"an edit counts garbage in value file {number}, which is not in the tree")
            files[number] = replace(files[number], garbage_bytes=files[number].garbage_bytes + garbage_bytes)
        for number in edit.removed_value_files:
            if files.pop(number, None) is None:
                raise CorruptionError(f"an edit removes value file {number}, which is not in the tree")
        return tuple(files[number] for number in sorted(files))


_COUNTERS = ("next_file_number", "last_ts", "gc_floor_ts", "first_log_segment")
# If one of the two classes lacked a counter, it would be lost silently.
assert set(_COUNTERS) <= set(Tree.__struct_fields__) & set(Edit.__struct_fields__)


def arrange(depth: int, tables: Iterable[TableMeta]) -> Level:
    """The tables in the order that their level requires; below level 0 they must be disjoint."""
    if depth == 0:
        return tuple(sorted(tables, key=lambda table: (table.max_ts, table.number), reverse=True))
    level = tuple(sorted(tables, key=lambda table: table.smallest))
    for left, right in zip(level, level[1:], strict=False):
        if left.largest >= right.smallest:
            raise CorruptionError(f"tables {left.number} and {right.number} overlap on level {depth}")
    return level


def overlapping(level: Sequence[TableMeta], smallest: bytes, largest: bytes) -> Level:
    """Tables of a sorted, disjoint level that overlap [smallest, largest]."""
    start = bisect_left(level, smallest, key=lambda table: table.largest)
    stop = bisect_right(level, largest, key=lambda table: table.smallest)
    return tuple(level[start:stop])


def value_references(tables: Iterable[TableMeta]) -> dict[int, int]:
    """The bytes that the tables refer to in each value file."""
    total: dict[int, int] = {}
    for table in tables:
        for number, count in table.value_files:
            total[number] = total.get(number, 0) + count
    return total


def total_bytes(tables: Iterable[TableMeta]) -> int:
    return sum(table.file_size for table in tables)


def level_bytes(levels: Levels) -> tuple[int, ...]:
    """The size of each level on disk."""
    return tuple(total_bytes(level) for level in levels)


def space_amplification(levels: Levels) -> float:
    """The size of all tables divided by that of the deepest level in use, which holds each key about once; 1.0 if
    empty."""
    sizes = level_bytes(levels)
    bottom = next((size for size in reversed(sizes) if size), 0)
    return sum(sizes) / bottom if bottom else 1.0
