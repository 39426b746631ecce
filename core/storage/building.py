"""Makes a database in a new folder, so that the folder never opens half made.

The file UNFINISHED is on disk before any other, and is removed after all others are. A folder with this file does not
open. The builder holds a lock on the file, so the next builder can tell leftovers, which it removes, from work that is
under way.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.disk import CREATE, PosixFileSystem
from phantomdb.core.errors import FileAlreadyExists, StorageError
from phantomdb.core.storage.file_names import API_KEYS, CURRENT, UNFINISHED, is_ours
from phantomdb.core.storage.permissions import restrict
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.store_files import as_file_system
from phantomdb.core.storage.tree import Edit

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk import FileSystem
    from phantomdb.core.storage.options import Options

OF_NEW_VOLUME = "lost+found"  # a disk that has just been formatted with ext4 has this folder, and counts as empty


@contextmanager
def building(files: FileSystem, target: str) -> Iterator[None]:
    """The block writes and syncs the files of a database in `target`; if the block fails, they are removed. Raises
    FileAlreadyExists unless the folder is new, empty or unfinished, and DatabaseLocked if another builder is there.

    The folder is for its owner alone."""
    marker = os.path.join(target, UNFINISHED)
    names = files.list_dir(target) if files.exists(target) else []
    if {*names} - {OF_NEW_VOLUME} and UNFINISHED not in names:
        raise FileAlreadyExists("a new or empty folder is needed", path=target)
    files.make_dir(target)
    if isinstance(files, PosixFileSystem):
        restrict(target)
    files.sync_dir(os.path.dirname(target))
    lock = as_file_system(files).lock(marker)  # a file system is tied to the folder that it locks
    try:
        if not files.exists(marker):
            raise FileAlreadyExists("another program has just made a database there", path=target)
        try:
            files.sync_dir(target)
            discard(files, target)
            yield
            files.sync_dir(target)
        except BaseException:
            with suppress(StorageError):  # the marker then stays
                discard(files, target)
                _unmark(files, target)
            raise
        _unmark(files, target)
    finally:
        lock.release()


def write_api_keys(files: FileSystem, target: str, data: bytes | None) -> None:
    """Inside building(): gives the new database the API keys of its original, or a server would admit more clients
    than the original's did. None: the original has never had any."""
    if data is not None:
        with files.open(os.path.join(target, API_KEYS), CREATE) as file:
            file.pwrite(data, 0)
            file.sync()


def _unmark(files: FileSystem, target: str) -> None:
    files.unlink(os.path.join(target, UNFINISHED))
    files.sync_dir(target)


def discard(files: FileSystem, target: str) -> None:
    """Inside building(): removes what has been written so far."""
    names = [name for name in files.list_dir(target) if (is_ours(name) or name == API_KEYS) and name != UNFINISHED]
    for name in sorted(names, key=CURRENT.__ne__):
        files.unlink(os.path.join(target, name))
    if names:
        files.sync_dir(target)


class _UnfinishedStore(Store):
    is_being_built = True


@contextmanager
def new_store(target: str, options: Options) -> Iterator[Store]:
    """Inside building(): an empty store for the block to fill, by ingest() and then backups.backlog.redo(). Its clock
    stands before all commits that may be redone."""
    with closing(_UnfinishedStore(target, replace(options, durability="none"))) as store:
        store.control.stamp_next(0)
        yield store
        store.flush()
        with store.mutex:
            store.manifest.append(Edit(last_ts=store.engine.visible_timestamp, gc_floor_ts=store.control.gc_floor_ts()))
