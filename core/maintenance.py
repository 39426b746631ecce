"""Maintenance of a whole database: checkpoint, verification and repair."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from phantomdb.core.storage.checkpoint import checkpoint as link_files
from phantomdb.core.storage.repair import repair
from phantomdb.core.storage.salvage import RepairReport
from phantomdb.core.storage.spread.backup import back_up, discard
from phantomdb.core.storage.verification import verify, verify_store

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore

__all__ = ["RepairReport", "checkpoint", "repair", "verify", "verify_store"]


def checkpoint(store: LocalStore, path: str | os.PathLike[str], since: str | os.PathLike[str] | None = None) -> None:
    """Creates a database at `path` with everything committed before the call; see Database.checkpoint."""
    was_whole = not store.engine.has_rules
    if was_whole:
        link_files(store, path, since)
        if not store.engine.has_rules:
            return
        discard(store.file_system, os.fspath(path))  # tables began to move meanwhile
    back_up(store, path)
