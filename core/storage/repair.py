"""repair(): turns a damaged database into one that opens, with everything that can still be read.

    look      verifies everything, as verify() does, and changes nothing
    save      gives damaged files a second name in lost/
    write     rewrites damaged tables from their intact blocks, and turns a log that cannot be replayed into tables
    switch    writes a new manifest with the result; renaming CURRENT puts it in force
    tidy      removes the first names of the damaged files

A crash before the switch leaves the old database, a crash after it the repaired one. Repairing again is safe.

Only the manifest knows which tables count (the file of a table that compaction has replaced may still exist), when an
ingest took place, and which part of the log is already in tables. While it can be read, everything else follows from
it. Without it, every table file is used, and all are merged into one run per partition, dropping nothing, with the log
on top. Deleted pairs may then reappear, if a file that held them still existed, and ingested pairs count as the oldest.
"""

from __future__ import annotations

import contextlib
import os
import struct
from collections.abc import Iterator
from typing import TYPE_CHECKING

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.core._ext.storage import hash_prefix_of
from phantomdb.core._ext.storage.disk import WRITE, FileSystem
from phantomdb.core._ext.storage.engine import KIND_DELETE, KIND_POINTER, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.log import salvage_segment
from phantomdb.core._ext.storage.sstable import TableCacheHandle, TableFile, TableHandle, write_table
from phantomdb.core._ext.storage.tree import write_tables
from phantomdb.core._ext.storage.value_log import ValueFile, unpack_pointer, value_file_header
from phantomdb.core.errors import CorruptionError, NewerFormat, PhantomError, StorageError
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.checkpoint import copy_file, link_or_copy
from phantomdb.core.storage.file_names import (
    COLUMN_COPIES,
    CURRENT,
    FORMAT,
    LOCK,
    MANIFEST_NAME,
    OPTIONS,
    all_numbered,
    is_ours,
    log_name,
    table_name,
    values_name,
)
from phantomdb.core.storage.history import begin_history
from phantomdb.core.storage.manifest import Manifest, check_format, salvage_records, write_format
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.salvage import DamagedTable, Entry, FileReport, Loss, RepairReport, Tombstone
from phantomdb.core.storage.tree import Edit, TableMeta, Tree, ValueFileMeta, table_meta, table_properties
from phantomdb.core.storage.verification import Progress, Verification, operations_of, require_database

if TYPE_CHECKING:
    from phantomdb.core.storage.filesystems import FileSystemLike

LOST = "lost"
LARGE_TABLE_BYTES = 256 << 20  # larger ones get larger blocks: a table can number only so many
PREFIX_BYTES = 1  # of an internal key; hash prefixes are computed from the rest


def repair(
    directory: str | os.PathLike[str],
    progress: Progress | None = None,
    file_system: FileSystemLike | FileSystem | None = None,
) -> RepairReport:
    """Salvages a closed database in place; damaged files move to the folder lost/. The report lists what is lost.
    DatabaseLocked: somebody has the database open."""
    from phantomdb.core.storage.store_files import as_file_system

    files, directory = as_file_system(file_system), os.path.abspath(os.fspath(directory))
    require_database(files, directory)
    lock = files.lock(os.path.join(directory, LOCK))
    try:
        if file_system is None and os.path.isdir(os.path.join(directory, COLUMN_COPIES)):
            with contextlib.suppress(FileNotFoundError):  # column copies may have rows that are lost; they hold
                os.utime(os.path.join(directory, FORMAT))  # only for the FORMAT file that they have seen
        return _Repair(files, directory, progress).run()
    finally:
        lock.release()


class _SalvagedManifest(Struct, dict=True):
    """The combined content of all readable manifests, used if none is complete."""

    database_id: str | None = None
    partitions: int | None = None
    level_count: int = Options().level_count
    tables: dict[int, TableMeta] = field(default_factory=dict)
    removed: set[int] = field(default_factory=set)
    flushed_ts: dict[int, int] = field(default_factory=dict)
    last_ts: int = 0
    next_file_number: int = 1
    first_log_segment: int = 0

    def add(self, edit: Edit) -> None:
        self.removed |= set(edit.removed)
        for table in edit.added:
            self.tables[table.number] = table
            self.removed.discard(table.number)
        for partition, ts in edit.flushed:
            self.flushed_ts[partition] = max(self.flushed_ts.get(partition, 0), ts)
        self.last_ts = max([self.last_ts, edit.last_ts or 0, *(ts for _, ts in edit.flushed)])
        self.next_file_number = max(self.next_file_number, edit.next_file_number or 0)
        self.first_log_segment = max(self.first_log_segment, edit.first_log_segment or 0)


class _Repair:
    def __init__(self, files: FileSystem, directory: str, progress: Progress | None) -> None:
        self.files, self.directory = files, directory
        self.problems: list[PhantomError] = []
        self.check = Verification(files, directory, progress, self.problems)
        self.report = RepairReport(directory)
        self.names = list(filter(is_ours, files.list_dir(directory)))
        self.next_number = 1 + max(all_numbered(self.names, "table", "values"), default=0)
        self.moves: list[tuple[str, FileReport | None]] = []  # files to save in lost/
        self.staying = {FORMAT, CURRENT}  # files in lost/ that must also stay here

    def path(self, name: str) -> str:
        return os.path.join(self.directory, name)

    def take_number(self) -> int:
        self.next_number += 1
        return self.next_number - 1

    def damaged(self, name: str, problem: str, *, moves: bool = True) -> FileReport:
        """Records a damaged file; `moves`: it is moved to lost/ if it exists."""
        report = FileReport(name, problem)
        self.report.files.append(report)
        if moves and name in self.names:
            self.moves.append((name, report))
        return report

    # ---------------------------------------------------------------- the steps

    def run(self) -> RepairReport:
        has_format = self._has_format()
        self._check_options()
        manifest, salvaged = self._find_manifest()
        self.next_number = max(
            self.next_number, salvaged.next_file_number if manifest is None else manifest.tree.next_file_number
        )
        self._stand_in_for_headers()
        tree = self._rebuild(salvaged) if manifest is None else self._mend(manifest.tree)
        database_id = salvaged.database_id if manifest is None else manifest.database_id
        if self.report.is_clean:
            return self.report
        self._save()
        if not has_format:
            write_format(self.files, self.directory)
        begin_history(self.files, self.directory)  # its backups have what it has lost
        self.files.sync_dir(self.directory)
        # The repaired database is no longer a replica: the other nodes have the data that it lost.
        tree = replace(
            tree, next_file_number=max(tree.next_file_number, self.next_number), log_start=None, node_state=b""
        )
        current = Manifest.begin(self.files, self.directory, tree, database_id)
        current.close()
        self._tidy(current.name)
        return self.report

    def _has_format(self) -> bool:
        try:
            check_format(self.files, self.directory)
            return True
        except NewerFormat:
            raise
        except (CorruptionError, StorageError) as error:
            self.damaged(FORMAT, str(error))
            return False

    def _check_options(self) -> None:
        try:
            stored_options.read(self.files, self.directory)
        except (CorruptionError, StorageError) as error:
            self.damaged(OPTIONS, str(error))
            self.report.notes.append("The stored options are lost: name retention_s and the like when you open it.")

    def _find_manifest(self) -> tuple[Manifest | None, _SalvagedManifest]:
        """The current manifest if it can be read, or else what can be salvaged from all manifests."""
        salvaged = _SalvagedManifest()
        manifests = sorted(
            (name for name in self.names if MANIFEST_NAME.fullmatch(name)),
            key=lambda name: int(name.rpartition("-")[2]),
            reverse=True,
        )
        named: str | None = None
        try:
            manifest = Manifest.read(self.files, self.directory)
            if not manifest.lost_its_end or self._has_all_files(manifest.tree):
                return manifest, salvaged
            named = manifest.name
            self.damaged(named, "its last record is damaged, and files that it named before are gone")
        except NewerFormat:
            raise
        except (CorruptionError, StorageError) as error:
            named = os.path.basename(error.path or "")
            self.damaged(named, str(error))
            if named == CURRENT or CURRENT not in self.names:  # any older manifest is out of date
                for name in manifests:
                    try:
                        readable = Manifest.read_file(self.files, self.directory, name)
                    except (CorruptionError, StorageError):
                        continue
                    self.report.notes.append(
                        f"{CURRENT} could not be read; the newest readable manifest, {name}, was taken"
                    )
                    return readable, salvaged
        for name in reversed(manifests):
            for record in salvage_records(self.files.read_file(self.path(name))):
                if "snapshot" in record:
                    salvaged.database_id, salvaged.partitions, salvaged.level_count, edit = record["snapshot"]
                else:
                    edit = record["edit"]
                salvaged.add(edit)
        self.report.manifest = "lost" if salvaged.partitions is None else "salvaged"
        self.report.notes.append(
            "The manifest could not be read, so every table file was taken: pairs that had been deleted may be back. "
            "The files they came from are in lost/."
        )
        if salvaged.partitions is None:
            self.report.notes.append(
                "It is not known how many partitions there were; now there is one. Pairs added by "
                "ingest() count as the oldest."
            )
        return None, salvaged

    def _has_all_files(self, tree: Tree) -> bool:
        return all(table_name(table.number) in self.names for table in tree.tables())

    # ---------------------------------------------------------------- with the manifest

    def _mend(self, tree: Tree) -> Tree:
        """The tree with its damaged tables replaced."""
        self.check.check_tree(tree)
        added: list[TableMeta] = []
        removed: list[int] = []
        for table in tree.tables():
            name, problem = table_name(table.number), self.check.bad_tables.get(table.number)
            if problem is None and not any(number in self.check.stand_ins for number, _ in table.value_files):
                continue
            removed.append(table.number)
            report = self._table_report(name, problem)
            if (rewritten := self._rewrite(name, report, table)) is not None:
                added.append(replace(rewritten, largest=min(rewritten.largest, table.largest)))
        from_log = self._mend_log(tree)
        for error in self.problems:  # damage that nothing in use depends on
            name = os.path.basename(error.path or "")
            if not any(file.name == name for file in self.report.files):
                self.damaged(name, str(error), moves=False)
        tree = self._without(tree, removed, [*added, *(from_log or ())])
        return tree if from_log is None else replace(tree, first_log_segment=self._next_segment())

    def _table_report(self, name: str, problem: PhantomError | None) -> FileReport:
        """The report on a damaged table; None for an intact one that is only rewritten."""
        if problem is None or os.path.basename(problem.path or "").endswith(".values"):
            return FileReport(name, "")
        return self.damaged(name, str(problem))

    def _without(self, tree: Tree, removed: list[int], added: list[TableMeta]) -> Tree:
        changed = tree.apply(Edit(removed=tuple(removed), added=tuple(added)))
        referenced: dict[int, int] = {}
        for table in changed.tables():
            for number, count in table.value_files:
                referenced[number] = referenced.get(number, 0) + count
        old = {file.number: file.total_bytes for file in tree.value_files}
        value_files = []
        for number, count in sorted(referenced.items()):
            total = max(old.get(number, 0), count)
            value_files.append(ValueFileMeta(number, total, total - count))
        return replace(changed, value_files=tuple(value_files))

    # ---------------------------------------------------------------- without it

    def _rebuild(self, salvaged: _SalvagedManifest) -> Tree:
        """Merges all table files and the log into one run of tables per partition."""
        partitions = salvaged.partitions or 1
        cache = TableCacheHandle.create(self.files)
        sources: list[list[list[TableHandle]]] = [[] for _ in range(partitions)]
        flushed_ts = [salvaged.flushed_ts.get(partition, 0) for partition in range(partitions)]
        temporary: list[str] = []
        last_ts = salvaged.last_ts
        for number in sorted(all_numbered(self.names, "table"), reverse=True):
            name = table_name(number)
            if number in salvaged.removed:
                continue
            meta = self._table_of(name, salvaged.tables.get(number))
            if meta is None:
                continue
            if meta.number != number:
                temporary.append(table_name(meta.number))
            elif not any(file.name == name for file in self.report.files):
                self.moves.append((name, None))
            last_ts = max(last_ts, meta.max_ts)
            handle = TableHandle.create(cache, self.path(table_name(meta.number)), table_properties(meta))
            for partition in range(partitions) if not meta.entry_count else (self._partition_of(meta, partitions),):
                sources[partition].append([handle])
                flushed_ts[partition] = max(flushed_ts[partition], meta.max_ts)
        tree = replace(
            Tree.empty(partitions, salvaged.level_count),
            flushed_ts=tuple(flushed_ts),
            first_log_segment=salvaged.first_log_segment,
        )
        for meta in self._tables_from_log(tree):
            temporary.append(table_name(meta.number))
            last_ts = max(last_ts, meta.max_ts)
            sources[meta.partition].insert(
                0, [TableHandle.create(cache, self.path(table_name(meta.number)), table_properties(meta))]
            )
        added = []
        for partition, runs in enumerate(sources):
            written = write_tables(
                self.files,
                self.directory,
                runs,
                next_number=self.take_number,
                target_bytes=Options().table_bytes,
                snapshots=[],
                horizon=0,
            )
            added += [table_meta(table, partition, salvaged.level_count - 1) for table in written.tables]
        for name in temporary:
            self.files.unlink(self.path(name))
        tree = tree.apply(Edit(last_ts=last_ts, gc_floor_ts=last_ts))
        return replace(self._without(tree, [], added), first_log_segment=self._next_segment())

    def _table_of(self, name: str, recorded: TableMeta | None) -> TableMeta | None:
        """The table unchanged or, if it is damaged, rewritten without the damaged parts; None if nothing is left."""
        path, base_ts = self.path(name), 0 if recorded is None else recorded.base_ts
        try:
            file = TableFile(self.files, path)
            file.verify()
            stored = table_meta({**file.properties, "number": int(name[:12])}, 0, 0)
            meta: TableMeta | None
            meta = replace(stored, min_ts=stored.min_ts + base_ts, max_ts=stored.max_ts + base_ts, base_ts=base_ts)
            if not meta.value_files or all(
                self.check.has_value(key, value) and unpack_pointer(value)[0] not in self.check.stand_ins
                for key, _, kind, value in file
                if kind == KIND_POINTER
            ):
                return meta
            report = FileReport(name, "")
        except (CorruptionError, StorageError) as error:
            meta, report = recorded, self.damaged(name, str(error))
        return self._rewrite(name, report, meta, base_ts)

    def _partition_of(self, meta: TableMeta, partitions: int) -> int:
        if partitions == 1:
            return 0
        key = next(iter(TableFile(self.files, self.path(table_name(meta.number)))))[0]
        return hash_prefix_of(key[PREFIX_BYTES:]) * partitions >> 16

    # ---------------------------------------------------------------- tables and values

    def _rewrite(self, name: str, report: FileReport, meta: TableMeta | None, base_ts: int = 0) -> TableMeta | None:
        """Writes a new table from the intact parts of a damaged one; None if there are none."""
        entries_before = None if meta is None else meta.entry_count
        if name not in self.names:
            report.entries_lost = entries_before
            report.losses.append(Loss(0, 0) if meta is None else Loss(0, meta.file_size, meta.smallest, meta.largest))
            return None
        table = DamagedTable(self.files, self.path(name))
        base_ts = base_ts if meta is None else meta.base_ts
        if not table.has_all_tombstones and (meta is None or meta.tombstone_count):
            self.report.notes.append(f"{name}: its range deletes are lost; what they had deleted may be back.")
        rewritten = self._write(self._whole(table.entries()), table.tombstones, self.files.size(self.path(name)))
        report.losses += table.losses
        report.entries_kept = 0 if rewritten is None else rewritten.entry_count
        report.entries_lost = None if entries_before is None else entries_before - report.entries_kept
        if rewritten is None:
            return None
        if meta is not None:
            rewritten = replace(rewritten, partition=meta.partition, level=meta.level)
        return replace(rewritten, base_ts=base_ts, min_ts=rewritten.min_ts + base_ts, max_ts=rewritten.max_ts + base_ts)

    def _write(self, entries: Iterator[Entry], tombstones: list[Tombstone], size: int) -> TableMeta | None:
        number = self.take_number()
        path = self.path(table_name(number))
        properties = write_table(self.files, path, entries, tombstones, 4096 if size < LARGE_TABLE_BYTES else 32768)
        if not properties["entry_count"] and not tombstones:
            self.files.unlink(path)
            return None
        return table_meta({**properties, "number": number}, 0, 0)

    def _whole(self, entries: Iterator[Entry]) -> Iterator[Entry]:
        """The entries whose values exist."""
        for key, ts, kind, value in entries:
            if kind == KIND_POINTER:
                number, offset, value_bytes, key_bytes, crc = unpack_pointer(value)
                if not self.check.has_value(key, value):
                    self._report_value(number, Loss(offset, value_bytes, key, key))
                    continue
                if number in self.check.stand_ins:
                    value = struct.pack("<QQQII", self.check.stand_ins[number], offset, value_bytes, key_bytes, crc)
            yield key, ts, kind, value

    def _report_value(self, number: int, loss: Loss) -> None:
        """Saves the damaged file in lost/ and keeps it in place, because its other values are needed."""
        name = values_name(number)
        report = next((file for file in self.report.files if file.name == name), None)
        if report is None:
            report = self.damaged(name, "values are damaged" if name in self.names else "it is not there")
            self.staying.add(name)
        report.losses.append(loss)
        report.entries_lost = (report.entries_lost or 0) + 1

    def _stand_in_for_headers(self) -> None:
        """Copies value files with a damaged header and gives them a correct one, which contains only the file's
        number."""
        for damaged in all_numbered(self.names, "values"):
            name = values_name(damaged)
            try:
                if ValueFile(self.files, self.path(name)).number in (damaged, 0):
                    continue
                self.damaged(name, "the number in its header is not that in its name")
            except CorruptionError as error:
                self.damaged(name, str(error))
            number = self.take_number()
            path = self.path(values_name(number))
            copy_file(self.files, self.path(name), path)
            with self.files.open(path, WRITE) as file:
                file.pwrite(value_file_header(number), 0)
                file.sync()
            self.check.stand_ins[damaged] = number

    # ---------------------------------------------------------------- the log

    def _mend_log(self, tree: Tree) -> list[TableMeta] | None:
        """Tables with the log's content if opening could not replay the log; None if it could."""
        before = len(self.problems)
        is_right = self.check.check_log(tree)
        if is_right and not self._log_points_to_stand_ins(tree):
            return None
        if not is_right:
            self._report_log(self.problems[before])
        return list(self._tables_from_log(tree))

    def _report_log(self, error: PhantomError) -> None:
        name = os.path.basename(error.path or "the log")
        self.damaged(name, str(error), moves=False)

    def _next_segment(self) -> int:
        """The number of a first log segment that cannot be confused with the existing ones."""
        return 1 + max(all_numbered(self.names, "log"), default=0)

    def _segments(self, tree: Tree) -> list[int]:
        numbers = sorted(number for number in all_numbered(self.names, "log") if number >= tree.first_log_segment)
        if numbers and tree.first_log_segment == 0:  # those before a gap are kept for reuse
            last, count = numbers[-1], len(numbers)
            numbers = [number for position, number in enumerate(numbers, 1) if last - number == count - position]
        return numbers

    def _log_points_to_stand_ins(self, tree: Tree) -> bool:
        return bool(self.check.stand_ins) and any(
            kind == KIND_POINTER and unpack_pointer(value)[0] in self.check.stand_ins
            for number in self._segments(tree)
            for _, ts, payload in salvage_segment(self.files, self.directory, number)[0]
            for kind, _, _, value in operations_of(ts, payload)
        )

    def _tables_from_log(self, tree: Tree) -> Iterator[TableMeta]:
        """The log's writes that are not yet in tables, as one table of level 0 for each partition."""
        count = len(tree.partitions)
        entries: list[dict[tuple[bytes, int], tuple[int, int, int, bytes]]] = [{} for _ in range(count)]
        tombstones: list[list[Tombstone]] = [[] for _ in range(count)]
        for number in self._segments(tree):
            records, damage = salvage_segment(self.files, self.directory, number)
            name = log_name(number)
            report = next((file for file in self.report.files if file.name == name), None)
            if damage and report is None:
                report = self.damaged(name, "records are damaged", moves=False)
            if report is not None:
                report.losses += [Loss(offset, size) for offset, size in damage]
                report.entries_kept = sum(1 for _, ts, payload in records for _ in operations_of(ts, payload))
            self.moves.append((name, report))
            for _, ts, payload in records:
                for position, (kind, hash_prefix, key, value) in enumerate(operations_of(ts, payload)):
                    if kind == KIND_RANGE_DELETE:
                        for partition in range(count):
                            if ts > tree.flushed_ts[partition]:
                                tombstones[partition].append((key, value, ts))
                    elif ts > tree.flushed_ts[partition := hash_prefix * count >> 16]:
                        entries[partition][key, -ts] = (ts, position, kind, value)  # the last one of a batch counts
        for partition in range(count):
            if not entries[partition] and not tombstones[partition]:
                continue
            ordered = (
                (key, ts, kind, b"" if kind == KIND_DELETE else value)
                for (key, _), (ts, _, kind, value) in sorted(entries[partition].items())
            )
            table = self._write(self._whole(ordered), tombstones[partition], 0)
            if table is not None:
                yield replace(table, partition=partition)

    # ---------------------------------------------------------------- the end

    def _save(self) -> None:
        """Gives all damaged files second names in lost/."""
        folder = self.path(LOST)
        self.files.make_dir(folder)
        used_names = set(self.files.list_dir(folder))
        for name, report in self.moves:
            target, again = name, 0
            while target in used_names:
                again += 1
                target = f"{name}.{again}"
            used_names.add(target)
            link_or_copy(self.files, self.path(name), os.path.join(folder, target))
            if report is not None:
                report.moved_to = os.path.join(LOST, target)
        self.files.sync_dir(folder)
        self.files.sync_dir(self.directory)

    def _tidy(self, manifest_name: str) -> None:
        """Removes saved files and other manifests from the database's folder."""
        for name in {name for name, _ in self.moves} | {name for name in self.names if MANIFEST_NAME.fullmatch(name)}:
            if name not in self.staying and name != manifest_name:
                self.files.unlink(self.path(name))
        self.files.sync_dir(self.directory)
