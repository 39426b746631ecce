"""Decides which tables to compact next: pure functions of the tree, with no I/O, no clock and no state.

Leveled compaction with dynamic level sizes (Dong et al., "Optimizing Space Amplification in RocksDB", CIDR 2017). The
actual size of the bottom level determines the limits of the levels above: each is a `level_ratio`-th of the one below,
until a level would be too small to be worth its merges:

    level 0     fresh tables, overlapping         count >= level0_compaction_count: merge into the base level
    level 1..4  empty                             target 0: anything left here moves down
    level 5     base level, target = S / 10       above its target: one table (round robin) merges into level 6
    level 6     bottom, S bytes                   never above its target

So nearly all data is always in the bottom level, and obsolete data above it is at most a ninth of that.

These rules keep reads correct (tree.py, rule 1) while several compactions run at once:
- All inputs of a running compaction are busy, and busy tables are not picked again.
- While any level-0 table is busy, no other is picked; a merge takes all of level 0, or its oldest table. Hence an
  older table never ends up above a newer one that it overlaps.
- A merge takes every table of the output level between the first and the last key of its inputs. If one
  of those is busy, the pick is impossible, so outputs never overlap.
- Levels between 0 and the base level are empty.

Each pick either moves data down or leaves fewer reasons to pick, so every tree comes to rest. For rewrites, this
requires an executor that drops, up to `horizon_ts`, all deletes that nothing deeper needs and all versions but the
newest of each key, and that copies the values out of the files being collected.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import accumulate, groupby
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.storage import limits
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.tree import (
    Level,
    Levels,
    TableMeta,
    Tree,
    ValueFileMeta,
    level_bytes,
    overlapping,
    total_bytes,
)

Kind = Literal["level0", "level", "trivial_move", "rewrite"]
Range = tuple[bytes | None, bytes | None]  # start inclusive, stop exclusive, None = open
_UNCUT: tuple[Range, ...] = ((None, None),)


class Compaction(Struct, frozen=True):
    """The work of one compaction: merge `inputs`, write tables of `output_level`, and swap them in one Edit."""

    kind: Kind
    partition: int
    input_level: int
    output_level: int
    # Newest first. Each is a sorted run: one level-0 table, or tables of one deeper level.
    inputs: tuple[Level, ...]
    # Key ranges (inclusive, sorted, disjoint) in which data older than the inputs exists. A delete of a key outside of
    # them hides nothing and may be dropped.
    deeper: tuple[tuple[bytes, bytes], ...]
    # Cuts between keys; the parts are independent of each other, and each reads a bounded number of bytes.
    subranges: tuple[Range, ...]
    score: float
    # If only the first keys of a table move down: the rewrite of its other keys, which belongs to the same Edit.
    rest: Compaction | None = None

    @property
    def tables(self) -> Level:
        return tuple(table for run in self.inputs for table in run)

    @property
    def input_bytes(self) -> int:
        return total_bytes(self.tables)

    @property
    def pointer(self) -> bytes:
        """The last key taken from the input level, where its round robin continues."""
        return max(table.largest for table in self.tables if table.level == self.input_level)


class Shape(Struct, frozen=True):
    """The base level, and how many bytes each level may hold before some of its data must move down."""

    base_level: int
    targets: tuple[int, ...]


# ------------------------------------------------------------------ sizes and scores


def base_bytes(options: Options) -> int:
    """The approximate size of what level 0 merges at a time, and so the smallest base level worth a merge of its own.

    A full memtable becomes a table of a quarter to four fifths of its size, because nodes in memory are larger than
    entries on disk, and LZ4 compresses them. A base level that is too large costs more than one that is too small:
    level 0 then merges with more and more data, and meanwhile readers search every fresh table
    (docs/decisions/store.md has the figures).
    """
    return options.level0_compaction_count * options.memtable_capacity_bytes // 4


def shape(levels: Levels, options: Options) -> Shape:
    """The dynamic level sizes of a tree with these levels."""
    depth = bottom = len(levels) - 1
    targets = [0] * len(levels)
    targets[bottom] = max(total_bytes(levels[bottom]), 1)
    while depth > 1 and targets[depth] // options.level_ratio >= base_bytes(options):
        targets[depth - 1] = targets[depth] // options.level_ratio
        depth -= 1
    first_used = next((level for level in range(1, bottom) if levels[level]), bottom)
    return Shape(min(depth, first_used), tuple(targets))


def scores(levels: Levels, options: Options) -> tuple[float, ...]:
    """The urgency of each level: it should be compacted from 1.0 on. The bottom level has 0."""
    sizes, targets = level_bytes(levels), shape(levels, options).targets
    result = [len(levels[0]) / options.level0_compaction_count]
    if result[0] >= 1:
        result[0] = max(result[0], sizes[0] / base_bytes(options))
    for size, target in zip(sizes[1:-1], targets[1:-1], strict=True):
        # A level above the base exists if the database has shrunk. It is drained, but a small one is not urgent.
        result.append(size / target if target else (1 + size / base_bytes(options) if size else 0.0))
    return (*result, 0.0)


def pending_bytes(levels: Levels, options: Options) -> int:
    """Estimates how many bytes compactions must write until the tree is at rest."""
    sizes, targets = level_bytes(levels), shape(levels, options).targets
    carried = sizes[0] if len(levels[0]) >= options.level0_compaction_count else 0
    pending = float(carried)
    for depth in range(1, len(levels) - 1):
        size = sizes[depth] + carried
        carried = max(0, size - targets[depth])
        if sizes[depth] or targets[depth]:
            pending += carried * (1 + min(options.level_ratio, sizes[depth + 1] / max(size, 1)))
    return int(pending)


def write_delay(level0_count: int, pending: int, options: Options) -> float | Literal["stop"]:
    """The delay of a writer, in seconds per MB written. It rises continuously from nothing to the stop."""
    slow = limits.PENDING_SLOWDOWN_FACTOR * base_bytes(options)
    stop = limits.PENDING_STOP_FACTOR * base_bytes(options)
    pressure = max(
        (level0_count - options.level0_slowdown_count) / (options.level0_stop_count - options.level0_slowdown_count),
        (pending - slow) / (stop - slow),
    )
    if pressure >= 1:
        return "stop"
    return limits.MAX_DELAY_S_PER_MB * max(pressure, 0.0) ** 2


def value_files_to_collect(
    files: Sequence[ValueFileMeta],
    before: int = limits.MAX_U64,
    parts: int = limits.VALUE_WASTE_PARTS,
    room_bytes: int = limits.MAX_U64,
) -> frozenset[int]:
    """The oldest value files of which more than one of `parts` is garbage, as many as one round takes. Files from
    number `before` on are excluded, since memtables point into them. If their live values exceed `room_bytes`, it
    takes the files with the fewest; a single one may take half as much again."""
    wasteful = [file for file in files if file.number < before and parts * file.garbage_bytes > file.total_bytes]
    chosen = wasteful[: max(limits.COLLECTED_FILES_MIN, len(files) // limits.COLLECTION_ROUNDS)]
    if sum(map(_live_bytes, chosen)) > room_bytes:
        chosen = sorted(filter(_live_bytes, wasteful), key=_live_bytes)
        totals = list(accumulate(map(_live_bytes, chosen)))
        del chosen[bisect_right(totals, room_bytes) or bisect_right(totals[:1], room_bytes * 3 // 2) :]
    return frozenset(file.number for file in chosen)


def _live_bytes(file: ValueFileMeta) -> int:
    return file.total_bytes - file.garbage_bytes


def value_files_to_merge(tree: Tree, before: int, options: Options) -> frozenset[int]:
    """Small value files that are worth copying into one, or none. An opening waits for the merge, so the bytes of
    values and of tables to rewrite are limited. The newest files come first, since their tables are the smallest.
    Files from number `before` on are excluded, since memtables point into them."""
    small_bytes = options.value_file_bytes // limits.SMALL_VALUE_FILE_PARTS
    small = [file for file in tree.value_files if file.number < before and file.total_bytes < small_bytes]
    if len(small) < limits.SMALL_VALUE_FILES:
        return frozenset()
    pointing: dict[int, list[TableMeta]] = {}
    for table in tree.tables():
        for number, _ in table.value_files:
            pointing.setdefault(number, []).append(table)
    value_budget, table_budget = limits.SMALL_VALUE_FILES * small_bytes, limits.REPOINTED_TABLES * options.table_bytes
    chosen: set[int] = set()
    rewritten: set[int] = set()
    for file in reversed(small):
        further = [table for table in pointing.get(file.number, ()) if table.number not in rewritten]
        if file.number in pointing and file.total_bytes <= value_budget and total_bytes(further) <= table_budget:
            chosen.add(file.number)
            rewritten.update(table.number for table in further)
            value_budget -= file.total_bytes
            table_budget -= total_bytes(further)
    return frozenset(chosen if len(chosen) >= limits.SMALL_VALUE_FILES else ())


# ------------------------------------------------------------------ picks


def pick(
    partition: int,
    levels: Levels,
    options: Options,
    *,
    busy: Collection[int] = (),
    pointers: Mapping[int, bytes] | None = None,
    collect: Collection[int] = (),
    horizon_ts: int = 0,
    expired: Collection[int] = (),
) -> Compaction | None:
    """The most useful compaction that does not disturb a running one, or None.

    `busy`: numbers of the tables being compacted. `pointers`: the last compacted key of each level. `collect`: value
    files to empty. `horizon_ts`: readers need, at or below this timestamp, only the newest version of each key.
    `expired`: the tables that have enough range tombstones at or below it.
    """
    picker = _Picker(partition, levels, options, frozenset(busy))
    urgency = scores(levels, options)
    for depth in sorted(range(len(levels)), key=lambda level: urgency[level], reverse=True):
        if urgency[depth] < 1:
            break
        choice = (
            picker.level0(urgency[0])
            if depth == 0
            else picker.level(depth, urgency[depth], (pointers or {}).get(depth))
        )
        if choice is not None:
            return choice
    return picker.wasteful(frozenset(collect), horizon_ts, expired)


def first_step(job: Compaction, levels: Levels, options: Options, room_bytes: int) -> Compaction:
    """The job itself if its inputs fit into `room_bytes`; else as much of it as fits. The smallest step merges a part
    of one table with one table below it, so a full disk needs room for two tables, however large the tree is."""
    if job.input_bytes <= room_bytes or job.kind not in ("level0", "level"):
        return job
    table = levels[0][-1] if job.kind == "level0" else job.tables[0]
    return _Picker(job.partition, levels, options, frozenset()).push_part(table, job, room_bytes)


def pick_full(
    partition: int, levels: Levels, options: Options, *, before: int, until_ts: int, busy: Collection[int] = ()
) -> Compaction | None:
    """The next step towards a tree with all data in the bottom level and no waste there; None at the end.

    `before` and `until_ts`: next_file_number and last_ts of the tree when this began. Later writes are ignored, so that
    the steps end even under a steady load. If tables are busy, None may also mean that they block the next step.
    """
    picker = _Picker(partition, levels, options, frozenset(busy))
    if any(table.number < before for table in levels[0]):
        return picker.level0(0.0)
    for depth in range(1, len(levels) - 1):
        for table in levels[depth]:
            if table.min_ts <= until_ts and (choice := picker.push(table, 0.0)) is not None:
                return choice
    for table in levels[-1]:
        wasteful = table.delete_count or table.tombstone_count or table.entry_count > table.key_count
        if table.number < before and wasteful and table.number not in picker.busy:
            return picker.rewrite(table)
    return None


def pick_small(partition: int, levels: Levels, options: Options) -> Compaction | None:
    """A merge of small tables that are neighbours in one level, for a tree without busy tables. It reads at most a
    table of the target size. Small tables that overlap nothing move down unmerged, so no other pick joins them."""
    small_bytes = options.table_bytes // limits.SMALL_TABLE_PARTS
    for level in levels:
        for is_small, neighbours in groupby(level, lambda table: max(table.raw_bytes, table.file_size) < small_bytes):
            tables = tuple(neighbours)
            if is_small and len(tables) >= limits.SMALL_TABLES:
                fitting = bisect_right(list(accumulate(table.file_size for table in tables)), options.table_bytes)
                return _Picker(partition, levels, options, frozenset()).join(tables[:fitting])
    return None


def pick_pointing(partition: int, levels: Levels, options: Options, value_files: Collection[int]) -> Compaction | None:
    """The rewrite of a table that points into one of these value files, for a tree without busy tables."""
    for level in levels:
        for table in level:
            if any(number in value_files for number, _ in table.value_files):
                return _Picker(partition, levels, options, frozenset()).rewrite(table)
    return None


def pick_at_rest(partition: int, levels: Levels, options: Options, horizon_ts: int) -> Compaction | None:
    """A compaction that no writer needs, but that may free a noticeable share of what it rewrites; for a tree without
    busy tables. Each moves data down, drops versions or joins tables, so these picks come to an end, too."""
    picker = _Picker(partition, levels, options, frozenset())
    for depth, level in enumerate(levels):
        for table in level:
            if table.max_ts > horizon_ts:
                continue
            if limits.RESTING_WASTE_PARTS * (table.entry_count - table.key_count) > table.entry_count:
                return picker.rewrite(table)
            if depth < len(levels) - 1:
                job = picker.level0(0.0) if depth == 0 else picker.push(table, 0.0)
                if job is not None and _may_free_much(job, horizon_ts):
                    return job
    return pick_small(partition, levels, options)


def _may_free_much(job: Compaction, horizon_ts: int) -> bool:
    """Whether the newer inputs of a merge may hide a noticeable share of all its entries or bytes."""
    if job.kind == "trivial_move":  # it costs nothing, and brings the table nearer to those that it may hide
        return True
    if any(table.max_ts > horizon_ts for table in job.tables):
        return False
    newer = [table for run in job.inputs[:-1] for table in run]
    value_bytes = sum(size for table in job.tables for _, size in table.value_files)
    deleted_bytes = min(value_bytes, limits.DELETED_VALUE_BYTES * sum(table.delete_count for table in newer))
    newer_entries, all_entries = (sum(table.entry_count for table in tables) for tables in (newer, job.tables))
    return (
        limits.RESTING_WASTE_PARTS * newer_entries > all_entries
        or limits.RESTING_WASTE_PARTS * deleted_bytes > value_bytes + job.input_bytes
    )


class _Picker:
    """One pick: the tree and its busy tables."""

    def __init__(self, partition: int, levels: Levels, options: Options, busy: frozenset[int]) -> None:
        self.partition, self.levels, self.options, self.busy = partition, levels, options, busy

    def level0(self, score: float) -> Compaction | None:
        """Moves one table into the base level if that needs no merge; otherwise merges all of level 0."""
        base = shape(self.levels, self.options).base_level
        tables = self.levels[0]
        if not tables or self._any_busy(tables):
            return None
        for index in range(len(tables) - 1, -1, -1):  # oldest first
            table = tables[index]
            alone = not any(table.overlaps(older.smallest, older.largest) for older in tables[index + 1 :])
            if alone and self._fits_unmerged(table, base):
                return self._move(table, base, score)
        below = overlapping(self.levels[base], *_hull(tables))
        if self._any_busy(below):
            return None
        return self._merge("level0", 0, base, (*((table,) for table in tables), below), score)

    def level(self, depth: int, score: float, pointer: bytes | None) -> Compaction | None:
        """The first table after `pointer`, in round-robin order, that can move down."""
        tables = self.levels[depth]
        start = 0 if pointer is None else bisect_right(tables, pointer, key=lambda table: table.smallest)
        for table in (*tables[start:], *tables[:start]):
            if (choice := self.push(table, score)) is not None:
                return choice
        return None

    def push(self, table: TableMeta, score: float) -> Compaction | None:
        """Moves `table`, which is not in level 0, down one level."""
        depth = table.level
        below = overlapping(self.levels[depth + 1], table.smallest, table.largest)
        if table.number in self.busy or self._any_busy(below):
            return None
        if self._fits_unmerged(table, depth + 1):
            return self._move(table, depth + 1, score)
        # Neighbours that overlap no further table of the next level are included at no extra cost.
        above = overlapping(self.levels[depth], *_hull((table, *below)))
        if (
            self._any_busy(above)
            or overlapping(self.levels[depth + 1], *_hull(above)) != below
            or total_bytes(above) > limits.SUBCOMPACTION_TABLES * self.options.table_bytes
        ):
            above = (table,)
        return self._merge("level", depth, depth + 1, (above, below), score)

    def push_part(self, table: TableMeta, job: Compaction, room_bytes: int) -> Compaction:
        """Merges an input of `job` with the first tables below it, as far as they reach."""
        below = overlapping(self.levels[job.output_level], table.smallest, table.largest)
        fitting = bisect_right(list(accumulate(other.file_size for other in below)), room_bytes - table.file_size)
        taken = below[: max(fitting, 1)]
        step = self._merge(job.kind, job.input_level, job.output_level, ((table,), taken), job.score)
        if taken == below:
            return step
        cut = taken[-1].largest + b"\0"
        return replace(step, subranges=((None, cut),), rest=replace(self.rewrite(table), subranges=((cut, None),)))

    def wasteful(self, collect: frozenset[int], horizon_ts: int, expired: Collection[int]) -> Compaction | None:
        """A table worth rewriting because of the space that this frees."""
        for depth, level in enumerate(self.levels):
            if depth == 0 and self._any_busy(level):
                continue
            for table in level:
                if table.number in self.busy:
                    continue
                if (choice := self._waste(table, collect, horizon_ts, table.number in expired)) is not None:
                    return choice
        return None

    def _waste(self, table: TableMeta, collect: frozenset[int], horizon_ts: int, is_expired: bool) -> Compaction | None:
        if any(number in collect for number, _ in table.value_files):
            return self.rewrite(table)
        if table.max_ts > horizon_ts and not is_expired:
            return None  # a later rewrite will drop more
        if table.tombstone_count or 2 * table.delete_count > table.entry_count:
            # Deletes can be dropped only where no older data is below them.
            if table.level == 0:
                return self.level0(0.0)
            return self.push(table, 0.0) if self._deeper((table,), table.level) else self.rewrite(table)
        if table.entry_count > 2 * table.key_count:
            return self.rewrite(table)
        # On a node, each large prepared transaction leaves a value that is dead at once, among many rows that are not.
        value_bytes = sum(size for _, size in table.value_files) if self.options.replicated else 0
        has_dead_values = table.entry_count > table.key_count and 8 * value_bytes > table.file_size
        return self.rewrite(table) if has_dead_values else None

    def rewrite(self, table: TableMeta) -> Compaction:
        return self._merge("rewrite", table.level, table.level, ((table,),), 0.0)

    def join(self, tables: Level) -> Compaction:
        """Rewrites neighbours of one level together, without cuts: each cut would leave another small table."""
        depth = tables[0].level
        runs = tuple((table,) for table in tables) if depth == 0 else (tables,)
        return Compaction("rewrite", self.partition, depth, depth, runs, self._deeper(tables, depth), _UNCUT, 0.0)

    def _any_busy(self, tables: Iterable[TableMeta]) -> bool:
        return any(table.number in self.busy for table in tables)

    def _fits_unmerged(self, table: TableMeta, depth: int) -> bool:
        """Whether `table` overlaps nothing at `depth`, and its next merge will not be very large."""
        if overlapping(self.levels[depth], table.smallest, table.largest):
            return False
        if depth + 1 == len(self.levels):
            return True
        after = overlapping(self.levels[depth + 1], table.smallest, table.largest)
        return total_bytes(after) <= limits.GRANDPARENT_TABLES * self.options.table_bytes

    def _move(self, table: TableMeta, output_level: int, score: float) -> Compaction:
        return Compaction("trivial_move", self.partition, table.level, output_level, ((table,),), (), _UNCUT, score)

    def _merge(
        self, kind: Kind, input_level: int, output_level: int, runs: tuple[Level, ...], score: float
    ) -> Compaction:
        runs = tuple(run for run in runs if run)
        tables = tuple(table for run in runs for table in run)
        after: Level = ()
        if output_level + 1 < len(self.levels):
            after = overlapping(self.levels[output_level + 1], *_hull(tables))
        return Compaction(
            kind,
            self.partition,
            input_level,
            output_level,
            runs,
            self._deeper(tables, output_level),
            _subranges(tables, after, self.options),
            score,
        )

    def _deeper(self, tables: Sequence[TableMeta], output_level: int) -> tuple[tuple[bytes, bytes], ...]:
        """The ranges of everything that is older than the output of merging `tables` into that level."""
        hull = _hull(tables)
        older = [table for level in self.levels[output_level + 1 :] for table in overlapping(level, *hull)]
        if output_level == 0:  # a rewrite in level 0: the tables after it are older
            position = self.levels[0].index(tables[-1])
            older += [table for table in self.levels[0][position + 1 :] if table.overlaps(*hull)]
        ranges: list[tuple[bytes, bytes]] = []
        for table in sorted(older, key=lambda table: table.smallest):
            if ranges and table.smallest <= ranges[-1][1]:
                ranges[-1] = (ranges[-1][0], max(ranges[-1][1], table.largest))
            else:
                ranges.append((table.smallest, table.largest))
        return tuple(ranges)


def _hull(tables: Sequence[TableMeta]) -> tuple[bytes, bytes]:
    return min(table.smallest for table in tables), max(table.largest for table in tables)


def _subranges(tables: Sequence[TableMeta], after: Sequence[TableMeta], options: Options) -> tuple[Range, ...]:
    """Cuts just after the last keys of tables, so that no part reads much more than the limit of `tables`, and no
    output overlaps much more than the limit of `after`.

    A range tombstone that is cut there ends with a zero byte. So the table's last key is exact, and the tables on both
    sides of the cut do not overlap (compaction.pyx).
    """
    cuts = sorted({table.largest + b"\0" for table in (*tables, *after)})[:-1]
    read, covered = _spread(tables, cuts), _spread(after, cuts)
    bounds: list[bytes] = []
    read_bytes, covered_bytes = read[0], covered[0]
    for cut, more_read, more_covered in zip(cuts, read[1:], covered[1:], strict=True):
        if (
            read_bytes + more_read > limits.SUBCOMPACTION_TABLES * options.table_bytes
            or covered_bytes + more_covered > limits.GRANDPARENT_TABLES * options.table_bytes
        ):
            bounds.append(cut)
            read_bytes = covered_bytes = 0.0
        read_bytes += more_read
        covered_bytes += more_covered
    edges = [None, *bounds, None]
    return tuple(zip(edges, edges[1:], strict=False))


def _spread(tables: Iterable[TableMeta], cuts: Sequence[bytes]) -> list[float]:
    """The bytes in each of the parts between `cuts`, assuming that a table's bytes are spread evenly over its parts."""
    parts = [0.0] * (len(cuts) + 1)
    for table in tables:
        first, last = bisect_right(cuts, table.smallest), bisect_right(cuts, table.largest)
        for part in range(first, last + 1):
            parts[part] += table.file_size / (last - first + 1)
    return parts
