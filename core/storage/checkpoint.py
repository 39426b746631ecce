"""checkpoint: a second database with the current state, made of the first one's files.

Tables and value files never change once they are in the tree, so hard links can serve as copies: creating them is
immediate and takes no space, and the first database may remove its own names at any time. But a link shares its
original's bad sectors, so a backup copies the bytes, as does whatever crosses file systems. Memtables are flushed
first; the copy begins without a log. A database in memory is copied to the disk. A copy in memory shares the bytes of
its original's files, wherever they are (memory_disk.py).
"""

from __future__ import annotations

import errno
import filecmp
import os
from collections import Counter
from collections.abc import Callable, Mapping
from itertools import count
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.disk import CREATE, READ, BridgedFileSystem, FileSystem, PosixFileSystem
from phantomdb.core._ext.storage.tree import write_tables
from phantomdb.core.errors import StorageError
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.background import WHOLE_TABLE_BYTES
from phantomdb.core.storage.building import building
from phantomdb.core.storage.file_names import table_name, values_name
from phantomdb.core.storage.limits import FORMAT_REPLICATED
from phantomdb.core.storage.manifest import Manifest, format_of, write_format
from phantomdb.core.storage.memory_disk import MemoryDisk
from phantomdb.core.storage.tree import Edit, TableMeta, Tree, table_meta, value_references

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.sstable import TableHandle
    from phantomdb.core.storage.store import Store

COPY_BYTES = 1 << 20  # copied at a time
# The file system cannot link to another device, cannot link at all, or allows no more links to this file.
NO_LINK = {errno.EXDEV, errno.EPERM, errno.EOPNOTSUPP, errno.EMLINK}


def checkpoint(store: Store, path: str | os.PathLike[str], part: Callable[[Tree], Tree] | None = None) -> None:
    """Creates a database at `path`, which must not exist or must be an empty folder, with everything committed before
    the call. Commits continue meanwhile. `part` makes the copy's tree from the whole, and says where its log begins."""
    files, target = files_of_copies(store), os.path.abspath(os.fspath(path))
    with store.use(), building(files, target):
        take_files(store, files, target, link=True, part=part)


def files_of_copies(store: Store) -> FileSystem:
    return PosixFileSystem() if store.is_in_memory else store.file_system


def take_files(
    store: Store,
    files: FileSystem,
    target: str,
    *,
    link: bool,
    since: str | os.PathLike[str] | None = None,
    part: Callable[[Tree], Tree] | None = None,
    as_of_ts: int | None = None,
) -> None:
    """The work of checkpoint(), for a caller that is inside store.use() and building(). `target` is a folder of
    `files`. `link`: the copy shares the store's files where it can. `since`: an earlier copy, with which this one
    shares files. `as_of_ts`: the timestamp of a snapshot that the caller holds; later commits are left out."""
    with store.pinned(flushed=True) as (whole, handles):
        tree = whole if part is None else part(whole)
        store.control.roll_value_file()  # later values go to files that the copy does not share
        if as_of_ts is not None:
            tree = _without_later(store, tree, handles, as_of_ts, files, target)
        alive = tuple(file for file in tree.value_files if file.garbage_bytes < file.total_bytes)
        names = [table_name(table.number) for table in tree.tables() if table.number in handles]
        _share(store, [*names, *(values_name(file.number) for file in alive)], files, target, since, link=link)
        if store.replica is not None and part is None:
            from phantomdb.core.storage.replication import copied

            tree = copied(store, tree)
            store.follow_options()
    stored = store.stored if as_of_ts is None else store.stored.at(as_of_ts)
    if stored.version:
        stored_options.write(files, target, stored)
    write_format(files, target, max(format_of(tree), store.format if store.format > FORMAT_REPLICATED else 0))
    Manifest.begin(files, target, replace(tree, first_log_segment=0, value_files=alive)).close()


def _without_later(
    store: Store, tree: Tree, handles: Mapping[int, TableHandle], as_of_ts: int, files: FileSystem, target: str
) -> Tree:
    """The tree without the commits after `as_of_ts`. Only a table with versions from both sides of that timestamp is
    written anew, in `target`."""
    later = [table for table in tree.tables() if table.max_ts > as_of_ts]
    numbers = count(max(tree.next_file_number, store.control.next_file_number()))
    added: list[TableMeta] = []
    for table in later:
        if table.min_ts > as_of_ts:
            continue
        store.check_usable()
        written = write_tables(
            files,
            target,
            [[handles[table.number]]],
            next_number=numbers.__next__,
            block_bytes=store.options.block_bytes,
            compress=store.options.compression == "lz4",
            target_bytes=WHOLE_TABLE_BYTES,
            snapshots=[],
            horizon=0,
            forget_ts=False,
            until_ts=as_of_ts,
        )
        added += [table_meta(properties, table.partition, table.level) for properties in written.tables]
    garbage = Counter(value_references(later)) - Counter(value_references(added))
    return tree.apply(
        Edit(added=tuple(added), removed=tuple(table.number for table in later), value_garbage=tuple(garbage.items()))
    )


def _share(
    store: Store,
    names: list[str],
    files: FileSystem,
    target: str,
    since: str | os.PathLike[str] | None,
    *,
    link: bool,
) -> None:
    """Gives `target` these files of the store, in the cheapest way that `link` allows."""
    disk, own_disk, is_real = _memory_disk(files), _memory_disk(store.file_system), _is_real(store.file_system)
    if disk is not None and (is_real or own_disk is not None):
        _share_in_memory(store, names, disk, target)
        return
    has_symbolic_links = is_real and store.options.read_only  # read_only.py
    for name in names:
        store.check_usable()
        source, copy = store.path(name), os.path.join(target, name)
        if disk is not None or own_disk is not None:
            copy_file(files, source, copy, store.file_system)
        elif not (link and _try_link(files, os.path.realpath(source) if has_symbolic_links else source, copy)):
            earlier = os.path.join(os.path.abspath(since), name) if is_real and since is not None else None
            if not (earlier and _is_copy(source, earlier) and _try_link(files, earlier, copy)):
                copy_file(files, source, copy)


def _memory_disk(files: FileSystem) -> MemoryDisk | None:
    return files.target if isinstance(files, BridgedFileSystem) and isinstance(files.target, MemoryDisk) else None


def _share_in_memory(store: Store, names: list[str], disk: MemoryDisk, target: str) -> None:
    try:
        disk.share(store.directory, names, target, _memory_disk(store.file_system))
    except OSError as error:
        reason = error.strerror
        if error.errno == errno.EMFILE:
            reason = "a copy in memory keeps each file of its original open: raise `ulimit -n`, or copy to a folder"
        raise StorageError(f"cannot open ({reason})", path=error.filename, errno=error.errno) from None


def link_or_copy(files: FileSystem, source: str, target: str) -> None:
    """Gives a file that no longer changes a second name, without syncing the folder."""
    if not _try_link(files, source, target):
        copy_file(files, source, target)


def _try_link(files: FileSystem, source: str, target: str) -> bool:
    try:
        files.link(source, target)
    except StorageError as error:
        if error.errno not in NO_LINK:
            raise
        return False
    return True


def _is_real(files: FileSystem) -> bool:
    return isinstance(files, PosixFileSystem)


def _is_copy(source: str, earlier: str) -> bool:
    """Whether `earlier` has the same bytes on sectors of its own. Size and time would not show that it is damaged."""
    filecmp.clear_cache()
    try:
        return not os.path.samefile(source, earlier) and filecmp.cmp(source, earlier, shallow=False)
    except OSError:
        return False


def copy_file(files: FileSystem, source: str, target: str, source_files: FileSystem | None = None) -> None:
    with (source_files or files).open(source, READ) as old, files.open(target, CREATE) as new:
        offset, size = 0, old.size()
        while offset < size:
            part = old.pread(min(COPY_BYTES, size - offset), offset)
            new.pwrite(part, offset)
            offset += len(part)
        new.sync()
