"""checkpoint: a second database with the current state, which shares its files with the first.

Tables and value files never change once they are in the tree, so hard links serve as copies: creating them is immediate
and takes no space, and the first database may remove its own names at any time. Memtables are flushed first; the copy
begins without a log. Links cannot cross file systems; there, files are copied, unless an earlier copy on the target has
the same file, which then gets a second name. A database in memory is copied to the disk.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.disk.files import CREATE, READ, FileSystem, PosixFileSystem
from phantomdb.core.errors import StorageError
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.building import building
from phantomdb.core.storage.file_names import table_name, values_name
from phantomdb.core.storage.limits import FORMAT_REPLICATED
from phantomdb.core.storage.manifest import Manifest, format_of, write_format

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore
    from phantomdb.core.storage.tree import Tree

COPY_BYTES = 1 << 20  # copied at a time
# The file system cannot link to another device, cannot link at all, or allows no more links to this file.
NO_LINK = {errno.EXDEV, errno.EPERM, errno.EOPNOTSUPP, errno.EMLINK}


def checkpoint(
    store: LocalStore,
    path: str | os.PathLike[str],
    since: str | os.PathLike[str] | None = None,
    part: Callable[[Tree], Tree] | None = None,
) -> None:
    """Creates a database at `path`, which must not exist or must be an empty folder, with everything committed before
    the call. Commits continue meanwhile. `since`: an earlier copy, with which this one shares files. `part` makes
    the copy's tree from the whole, and says where its log begins."""
    target = os.path.abspath(os.fspath(path))
    with store.use(), building(files_of_copies(store), target):
        link_files(store, target, since, part)


def files_of_copies(store: LocalStore) -> FileSystem:
    return PosixFileSystem() if store.is_in_memory else store.file_system


def link_files(
    store: LocalStore,
    target: str,
    since: str | os.PathLike[str] | None = None,
    part: Callable[[Tree], Tree] | None = None,
) -> None:
    """The work of checkpoint(), for a caller that is inside store.use() and building()."""
    files = files_of_copies(store)
    with store.pinned(flushed=True) as whole:
        tree = whole if part is None else part(whole)
        store.control.roll_value_file()  # later values go to files that the copy does not share
        alive = tuple(file for file in tree.value_files if file.garbage_bytes < file.total_bytes)
        for name in [
            *(table_name(table.number) for table in tree.tables()),
            *(values_name(file.number) for file in alive),
        ]:
            store.check_usable()
            earlier = None if since is None else os.path.join(os.path.abspath(os.fspath(since)), name)
            source = store.path(name)
            if store.is_in_memory:
                copy_file(files, source, os.path.join(target, name), store.file_system)
                continue
            if _is_real(files) and os.path.islink(source):  # as the files of a read-only store are
                source = os.path.realpath(source)
            link_or_copy(files, source, os.path.join(target, name), earlier)
        if store.replica is not None and part is None:
            from phantomdb.core.storage.replication import copied

            tree = copied(store, tree)
            store.follow_options()
    if store.stored.version:
        stored_options.write(files, target, store.stored)
    write_format(files, target, max(format_of(tree), store.format if store.format > FORMAT_REPLICATED else 0))
    Manifest.begin(files, target, replace(tree, first_log_segment=0, value_files=alive)).close()


def link_or_copy(files: FileSystem, source: str, target: str, earlier: str | None = None) -> None:
    """Gives a file that no longer changes a second name, without syncing the folder. `earlier`: possibly a copy of the
    file."""
    try:
        files.link(source, target)
    except StorageError as error:
        if error.errno not in NO_LINK:
            raise
        if earlier is not None and _is_copy(files, source, earlier):
            try:
                files.link(earlier, target)
                return
            except StorageError:
                pass  # on yet another device
        copy_file(files, source, target)
        if _is_real(files):  # identifies the file to later copies
            status = os.stat(source)
            os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


def _is_real(files: FileSystem) -> bool:
    return isinstance(files, PosixFileSystem)


def _is_copy(files: FileSystem, source: str, earlier: str) -> bool:
    """Compares size and time, as rsync does. A file of the same name from another node or database differs in them."""
    if not _is_real(files) or not os.path.exists(earlier):
        return False
    this, that = os.stat(source), os.stat(earlier)
    return (this.st_size, this.st_mtime_ns) == (that.st_size, that.st_mtime_ns)


def copy_file(files: FileSystem, source: str, target: str, source_files: FileSystem | None = None) -> None:
    with (source_files or files).open(source, READ) as old, files.open(target, CREATE) as new:
        offset, size = 0, old.size()
        while offset < size:
            part = old.pread(min(COPY_BYTES, size - offset), offset)
            new.pwrite(part, offset)
            offset += len(part)
        new.sync()
