"""A copy of a store that is a database of its own: whole, with a history of its own, as of now or of an earlier
time."""

from __future__ import annotations

import os
from contextlib import nullcontext
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.disk import BridgedFileSystem
from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import CorruptionError, SnapshotTooOld
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.building import building, discard, write_api_keys
from phantomdb.core.storage.checkpoint import files_of_copies, take_files
from phantomdb.core.storage.history import begin_history, database_of
from phantomdb.core.storage.memory_disk import MemoryDisk
from phantomdb.core.storage.sharding.backup import copy_rows
from phantomdb.core.storage.timestamps import AsOf, moment_of, timestamp_of
from phantomdb.core.storage.verification import Verification

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk import FileSystem
    from phantomdb.core.storage.feed import NewBatch
    from phantomdb.core.storage.store import Store


def copy_to_folder(
    store: Store,
    path: str | os.PathLike[str],
    since: str | os.PathLike[str] | None = None,
    as_of: AsOf = None,
    *,
    link: bool = False,
    new_batch: NewBatch = list,
) -> None:
    """Creates a database at `path`; see Store.checkpoint."""
    files, target = files_of_copies(store), os.path.abspath(os.fspath(path))
    with store.use(), _held(store, as_of) as snapshot, building(files, target):
        _copy(store, files, target, since, snapshot, link=link, new_batch=new_batch)
        if not link:
            _verify(store, files, target)


def _verify(store: Store, files: FileSystem, target: str) -> None:
    """Reads the copy back while it is still marked as unfinished, so that a damaged one never opens."""
    verification = Verification(files, target)
    try:
        if (manifest := verification.check_names()) is not None:
            verification.check_tree(manifest.tree, between=store.check_usable)
    except CorruptionError as error:
        raise CorruptionError(
            f"nothing was copied, since {store.home} or the disk of the copy is damaged; `phantomdb verify` checks "
            f"the former. In the copy: {error}"
        ) from None


def copy_to_memory(store: Store, folder: str, as_of: AsOf = None) -> MemoryDisk:
    """A new disk in memory that has the copy in `folder`."""
    disk = MemoryDisk()
    disk.make_dir(folder)
    with store.use(), _held(store, as_of) as snapshot:
        _copy(store, BridgedFileSystem(disk), folder, None, snapshot, link=True)
    return disk


def _held(store: Store, as_of: AsOf) -> Snapshot | nullcontext[None]:
    """Returns a snapshot that keeps the versions of that time until the copy has them."""
    if as_of is None:
        return nullcontext()
    as_of_ts = timestamp_of(as_of)
    if not isinstance(as_of, int):
        store.check_timestamp(as_of_ts)
    try:
        return KeySpace(store.engine, stored_options.PREFIX).snapshot_at(as_of_ts)
    except SnapshotTooOld:
        oldest = moment_of(store.control.gc_floor_ts())
        raise SnapshotTooOld(
            f"the oldest time that is kept is {oldest:%Y-%m-%d %H:%M:%S} UTC; a larger retention_s keeps more"
        ) from None


def _copy(
    store: Store,
    files: FileSystem,
    target: str,
    since: str | os.PathLike[str] | None,
    snapshot: Snapshot | None,
    *,
    link: bool,
    new_batch: NewBatch = list,
) -> None:
    as_of_ts = None if snapshot is None else snapshot.timestamp
    if not store.engine.has_rules:
        take_files(store, files, target, link=link, since=since, as_of_ts=as_of_ts)
    if store.engine.has_rules:  # tables may have begun to move meanwhile
        discard(files, target)
        copy_rows(store, files, target, as_of_ts, new_batch)
    write_api_keys(files, target, store.api_keys())
    begin_history(files, target, database_of(store))
