"""ingest(): writes sorted pairs directly into tables, without log or memtable, and makes them visible all at once.

    write      writes and syncs tables beside the database; nobody sees them, and a crash leaves orphans
    flush      moves the contents of memtables to tables, so that little remains for the next step
    pause      pauses commits and flushes the last memtables, so that all older versions are below the new tables
    install    reserves a timestamp, records the tables with it in the manifest, and adds them to the view
    publish    makes the timestamp visible; commits continue

A single edit of the manifest installs everything, so a crash leaves either all pairs or none. Commits wait for one
append to the manifest, and for flushing what was written during the previous flush; reads never wait.

install_transaction() commits a transaction that exceeds its memory in the same way. It locks and validates its writes
before the pause, so that only those who want the same keys wait for that.

Each table goes to the deepest level in use where no other table overlaps it, there or above. So loading an empty
database, or appending after its last key, causes no compaction.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import COMPACT
from phantomdb.core._ext.storage.sstable import write_table
from phantomdb.core._ext.storage.transactions import IngestWriter
from phantomdb.core.errors import PhantomError, StorageError, SyncFailed
from phantomdb.core.storage.file_names import table_name
from phantomdb.core.storage.locks.holder import LockHolder
from phantomdb.core.storage.manifest import Manifest
from phantomdb.core.storage.tree import TableMeta, overlapping, table_meta
from phantomdb.core.support import stopping

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.background import Background
    from phantomdb.core.storage.store_files import StoreFiles
    from phantomdb.core.storage.tree import TableProperties

FLUSHES_BEFORE = 2  # each leaves the writes made during it; the second far fewer than the first


def ingest(
    background: Background,
    prefix: int,
    pairs: Iterable[tuple[bytes, bytes]] | Mapping[bytes, bytes],
    check: Callable[[], None] | None = None,
) -> int:
    """Adds the pairs, sorted by key and distinct, to the keyspace of `prefix`; returns their number. Raises
    InvalidArgument, and adds nothing, if a key is out of order. `check` is called last, while commits wait; it raises
    if the pairs may no longer be added."""
    store = background.store
    with store.use():
        options = store.options
        writer = IngestWriter(
            store.engine,
            prefix,
            block_bytes=options.block_bytes,
            compress=options.compression == "lz4",
            target_bytes=background.table_bytes,
        )
        try:
            try:
                writer.add_all(pairs)
                writer.finish()
            except BaseException:
                writer.discard()
                raise
            if writer.tables:
                _install(background, writer, check)
        finally:
            writer.close()
        return writer.count


class _InConflict(Exception):
    """The transaction conflicts with other commits."""


def install_transaction(background: Background, core: TransactionCore) -> int | None:
    """Commits a transaction's writes as tables. Returns the commit timestamp; None: the transaction conflicts with
    others, and nothing has changed."""

    def lock() -> None:
        if not core.lock_for_install(holder.enter()):
            raise _InConflict

    def check() -> None:
        if not core.may_commit():
            raise _InConflict

    store, holder = background.store, LockHolder()  # for others to wait for, if the transaction has no locks yet
    holder.core, holder.table = core, store.term.locks
    with store.use(), background.reserve.lent():
        options = store.options
        writer = IngestWriter(
            store.engine,
            0,
            block_bytes=options.block_bytes,
            compress=options.compression == "lz4",
            target_bytes=background.table_bytes,
        )
        try:
            try:
                writer.add_writes(core, stopping.check)
                writer.finish()
            except BaseException:
                writer.discard()
                raise
            ranges = core.range_deletes()
            if not writer.tables and not ranges:  # all writes were rolled back
                return core.snapshot_timestamp
            return _install(background, writer, check, ranges, lock)
        except _InConflict:
            return None
        finally:
            holder.table.release_all(holder)
            writer.close()


def _tombstones(store: StoreFiles, timestamp: int, ranges: Sequence[tuple[bytes, bytes]]) -> list[TableMeta]:
    """Tables with the range deletes of each partition. They carry the real timestamp, because a table's base timestamp
    applies to its entries only."""
    added = []
    for partition in range(store.manifest.partitions if ranges else 0):
        number = store.control.allocate_file_number()
        properties = write_table(
            store.file_system,
            store.path(table_name(number)),
            (),
            [(start, stop, timestamp) for start, stop in sorted(ranges)],
        )
        added.append(table_meta({**properties, "number": number}, partition, 0))
    return added


def _install(
    background: Background,
    writer: IngestWriter,
    check: Callable[[], None] | None,
    ranges: Sequence[tuple[bytes, bytes]] = (),
    lock: Callable[[], None] | None = None,
) -> int:
    """Installs the writer's tables and returns their timestamp. After an error they are removed, unless the manifest
    may name them. `ranges`: internal keys to delete below the new ones. `lock` is called when no other ingest can come
    in between any more."""
    store, control = background.store, background.store.control
    background.ingested_tables += len(writer.tables)
    background.ingested_bytes += sum([table["file_size"] for table in writer.tables])
    installing = False
    with store.ingest_mutex:
        try:
            if lock is not None:
                lock()
            for _ in range(FLUSHES_BEFORE):
                background.flush()
            control.pause_commits()
            try:
                control.sync_commits()  # commits older than the new timestamp must not be lost
                background.flush()
                if check is not None:
                    check()
                timestamp = control.reserve_timestamp()
                first: bytes | None = None
                last = b""
                try:
                    deletes = _tombstones(store, timestamp, ranges)
                    with store.mutex:
                        installing = True
                        tables = [_placed(background, _meta(table, timestamp)) for table in writer.tables]
                        _record(store, [*tables, *deletes])
                    edges = [*filter(None, (writer.first, writer.last)), *(key for pair in ranges for key in pair)]
                    first, last = min(edges), max(edges)
                finally:  # a reserved timestamp must always become visible
                    control.publish_ingest(timestamp, first, last)
            finally:
                control.resume_commits()
            # The log has no record of this edit. If sealing fails, the next edit starts a new manifest, which has the
            # same effect.
            with store.mutex, contextlib.suppress(StorageError):
                store.manifest.seal()
        except BaseException:
            if not installing:
                writer.discard()
            raise
    background.set_pressure()
    control.wake_workers(COMPACT)
    return timestamp


def _record(store: StoreFiles, added: Sequence[TableMeta]) -> None:
    """The commit point: adds the tables to the manifest; requires store.mutex. Raises SyncFailed if they may be there
    after a restart; any other error means that they will not. While that is in doubt writing stops, since later commits
    would miss rows that then come before them."""
    before = store.manifest.tree
    try:
        store.change(added=added)
    except PhantomError as error:
        if store.manifest.tree is before and _withdraw(store, added[0]):
            raise
        store.control.stop_writes()
        raise SyncFailed(path=error.path, errno=error.errno) from error


def _withdraw(store: StoreFiles, table: TableMeta) -> bool:
    """Replaces the manifest if a failed edit has left `table` in it. Returns whether the table is certainly absent."""
    try:
        levels = Manifest.read(store.file_system, store.directory).tree.partitions[table.partition]
        if any(other.number == table.number for level in levels for other in level):
            store.manifest.roll()
    except PhantomError:
        return False
    return True


def _meta(properties: TableProperties, timestamp: int) -> TableMeta:
    table = table_meta(properties, properties["partition"], 0)
    return replace(table, base_ts=timestamp, min_ts=timestamp, max_ts=timestamp)


def _placed(background: Background, table: TableMeta) -> TableMeta:
    """The table on the level where it belongs; requires store.mutex.

    Level 0 is always correct, because it is ordered by time. On a deeper level, no table above may overlap this one (it
    would be older), nor may one on the same level, and no running compaction may put one there.
    """
    levels = background.store.tree.partitions[table.partition]
    if not background.is_free(table.partition, table.smallest, table.largest):
        return table
    deepest = 0
    for depth, level in enumerate(levels):
        if depth == 0 and any(other.overlaps(table.smallest, table.largest) for other in level):
            break
        if depth and overlapping(level, table.smallest, table.largest):
            break
        deepest = depth
    if deepest < len(levels) - 1 and not levels[deepest]:  # levels in the middle are filled from above
        return table
    return replace(table, level=deepest)
