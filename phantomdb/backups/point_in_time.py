"""Restores a database to an earlier point in time, from a source that still has the versions of that time."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import InvalidArgument, SnapshotTooOld
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.backlog import copy_with_backlog
from phantomdb.core.storage.building import building, new_store, write_api_keys
from phantomdb.core.storage.commits import snapshot_of
from phantomdb.core.storage.history import begin_history, database_of
from phantomdb.core.storage.limits import FORMAT_REPLICATED
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.timestamps import moment_of, timestamp_of
from phantomdb.core.storage.verification import verify_store
from phantomdb.query.memory.commits import spilling_batches

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.core.storage.timestamps import AsOf
    from phantomdb.embedded.database import Database

PREFIXES = range(256)  # each kind of data has its own: query/catalog/keys.py, phantomdb/embedded/instance.py


@contextlib.contextmanager
def everything_at(store: Store, timestamp: int) -> Iterator[list[tuple[int, Snapshot]]]:
    """(prefix, snapshot) for each kind of data, all at `timestamp`. May raise SnapshotTooOld."""
    with contextlib.ExitStack() as stack:
        yield [
            (prefix, stack.enter_context(KeySpace(store.engine, prefix).snapshot_at(timestamp))) for prefix in PREFIXES
        ]


def restore_as_of(source: Database, path: str | os.PathLike[str], as_of: AsOf) -> None:
    """Creates a database at `path` with what `source` held at `as_of`. `path` must not exist, or be an empty folder.

    Raises SnapshotTooOld if those versions are gone, InvalidArgument if `as_of` is later than the newest commit, and
    CorruptionError if any file of the source is damaged."""
    moment, target = timestamp_of(as_of), os.path.abspath(os.fspath(path))
    if source.store.engine.has_rules:
        raise InvalidArgument("a node has only a share of the sharded tables: restore a backup of the running cluster")
    if moment > source.timestamp and not isinstance(as_of, int):
        raise InvalidArgument(
            f"the newest commit there is from {moment_of(source.timestamp):%Y-%m-%d %H:%M:%S} UTC; "
            "a later backup may reach that time"
        )
    store = source.store
    verify_store(store)
    options = Options(partitions=store.options.partitions, file_system=store.options.file_system)
    with building(store.file_system, target):
        try:
            with (
                snapshot_of(store, moment) as held,
                new_store(target, options.with_values(store.stored.known_at(moment))) as restored,
            ):
                restored.raise_format(store.format if store.format > FORMAT_REPLICATED else 0)
                prefixes = {*PREFIXES} - {stored_options.PREFIX}  # that is a cluster's; the new database has its own
                copy_with_backlog(store, held.timestamp, prefixes, restored, spilling_batches(store))
        except SnapshotTooOld:
            oldest = moment_of(source.stats()["oldest_readable_ts"])
            raise SnapshotTooOld(
                f"the oldest time that is kept there is {oldest:%Y-%m-%d %H:%M:%S} UTC; a larger "
                "retention_s, when the database is opened, keeps more"
            ) from None
        write_api_keys(store.file_system, target, store.api_keys())
        begin_history(store.file_system, target, database_of(store))
