"""Maintenance of a whole database: checkpoint, verification and repair."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from phantomdb.core.storage.building import building, discard
from phantomdb.core.storage.checkpoint import files_of_copies, link_files
from phantomdb.core.storage.history import begin_history, database_of
from phantomdb.core.storage.repair import repair
from phantomdb.core.storage.salvage import RepairReport
from phantomdb.core.storage.spread.backup import copy_rows
from phantomdb.core.storage.verification import verify, verify_store

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore

__all__ = ["RepairReport", "checkpoint", "repair", "verify", "verify_store"]


def checkpoint(store: LocalStore, path: str | os.PathLike[str], since: str | os.PathLike[str] | None = None) -> None:
    """Creates a database at `path` with everything committed before the call; see Database.checkpoint."""
    files, target = files_of_copies(store), os.path.abspath(os.fspath(path))
    with store.use(), building(files, target):
        if not store.engine.has_rules:
            link_files(store, target, since)
        if store.engine.has_rules:  # tables may have begun to move meanwhile
            discard(files, target)
            copy_rows(store, target)
        begin_history(files, target, database_of(store))
