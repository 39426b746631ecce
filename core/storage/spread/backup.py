"""A backup of a database with spread tables: all rows as of one snapshot, in one ordinary database.

No node has the files of all groups, so the rows are read as any scan reads them, and written as new tables. The copy is
made in a folder inside the target, and moves up when it is whole: CURRENT last.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from typing import TYPE_CHECKING, Final

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import FileAlreadyExists, InvalidArgument, StorageError
from phantomdb.core.options import Options
from phantomdb.core.storage.file_names import CURRENT, LOCK, is_ours
from phantomdb.core.storage.spread.rules import TABLES
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.tree import Edit

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk.files import FileSystem

# The keyspaces that mean nothing outside their cluster: docs/formats-spread.md.
OF_THE_CLUSTER: Final = b"hlmoprsx"
UNFINISHED = "unfinished"


def back_up(store: LocalStore, path: str | os.PathLike[str]) -> None:
    """`path` must not exist, or be an empty folder. Commits go on meanwhile."""
    if store.engine.routing is None:
        raise InvalidArgument(
            "this folder is a node's, and has only a share of the spread tables: back up the running cluster by its URL"
        )
    with building(store.file_system, os.path.abspath(os.fspath(path))) as inner:
        _copy(store, inner)


@contextmanager
def building(files: FileSystem, target: str) -> Iterator[str]:
    """A folder in which to make a database. It becomes `target` if the block ends well."""
    if files.exists(target) and files.list_dir(target):
        raise FileAlreadyExists("a new or empty folder is needed", path=target)
    files.make_dir(target)
    files.sync_dir(os.path.dirname(target))
    inner = os.path.join(target, UNFINISHED)
    try:
        yield inner
        for name in sorted(filter(is_ours, files.list_dir(inner)), key=CURRENT.__eq__):
            if name == CURRENT:
                files.sync_dir(target)
            if name != LOCK:
                files.rename(os.path.join(inner, name), os.path.join(target, name))
        files.sync_dir(target)
    except BaseException:
        discard(files, target)
        raise
    finally:
        discard(files, inner)
        with suppress(OSError):
            os.rmdir(inner)


def _copy(store: LocalStore, folder: str) -> None:
    options = Options(partitions=store.options.partitions, file_system=store.options.file_system, block_cache_bytes=0)
    with (
        KeySpace(store.engine, TABLES[0]).snapshot_at(0) as held,
        closing(LocalStore(folder, options.with_values(store.stored.known))) as copy,
    ):
        for prefix in sorted({*range(256)} - {*OF_THE_CLUSTER}):
            with KeySpace(store.engine, prefix).snapshot_at(held.timestamp) as snapshot:
                copy.ingest(prefix, snapshot.scan())
        forget_past(copy)


def forget_past(copy: LocalStore) -> None:
    """Refuses reads at earlier moments, which would show the copy half made."""
    with copy.mutex:
        copy.manifest.append(Edit(gc_floor_ts=copy.engine.visible_timestamp))


def discard(files: FileSystem, folder: str) -> None:
    """Removes the files of a copy that is not to be used."""
    with suppress(StorageError):
        for name in sorted(filter(is_ours, files.list_dir(folder)), key=CURRENT.__ne__):
            files.unlink(os.path.join(folder, name))
