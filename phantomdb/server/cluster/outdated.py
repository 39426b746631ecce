"""Stops a server whose folder lacks what its cluster has, where consensus cannot notice that.

    the disk is lost or not mounted, or holds a backup       it would serve as a database that stands alone
    the folder is a copy from when it was the only voter     it would elect itself

Such a folder cannot know what it has lost, but the other nodes do: they ask at a silent node's address ten times a
second (gossip.py). So a server that needs nobody's vote lets its first clients wait for a moment, and ends when such a
question arrives. The file OUTDATED keeps a service manager from starting it again.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from phantomdb.backups.point_in_time import everything_at
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.file_names import CURRENT, NODE, is_ours
from phantomdb.core.storage.options import Options
from phantomdb.embedded.database import Database

FILE_NAME = "OUTDATED"
HOLD_S = 0.4  # how long the first clients wait


class NodeOutdated(PhantomError):
    code = "node_outdated"
    advice = "the folder lacks data that its cluster has"


def mark(directory: str, replica: int, other: str, has_writes: bool) -> NodeOutdated:
    """Mark the folder, and return the error that ends its server. `other` is the address of a node that knows
    better."""
    folder = "a new folder and " if has_writes else ""
    error = NodeOutdated(
        f"the node at {other} knows this server as node {replica} of its cluster, but {directory} lacks that node's "
        f"data. If its disk is not mounted, mount it. If it is lost, or was put back from a copy, start with {folder}"
        f"--join {other}. To serve this folder as it is, take node {replica} out of that cluster or use other ports, "
        f"and remove the file {FILE_NAME}"
    )
    with suppress(OSError):  # it ends all the same
        Path(directory, FILE_NAME).write_text(f"{error}\n", "utf-8")
    return error


def require_unmarked(directory: str, *, joins: bool) -> None:
    """Raises NodeOutdated if the folder is marked. A database without any data makes way for a node that joins."""
    marker = Path(directory, FILE_NAME)
    if not marker.exists():
        return
    if not joins or Path(directory, NODE).exists() or not _is_blank(directory):
        raise NodeOutdated(marker.read_text("utf-8", "replace").strip() or None)
    for file in sorted(Path(directory).iterdir(), key=lambda file: file.name != CURRENT):
        if is_ours(file.name):
            file.unlink()
    marker.unlink()


def has_data(database: Database) -> bool:
    with everything_at(database.store, 0) as kinds:
        return any(True for _, snapshot in kinds for _ in snapshot.scan(limit=1))


def _is_blank(directory: str) -> bool:
    if not Path(directory, CURRENT).exists():  # a crash has interrupted its removal
        return True
    with Database(directory, Options(read_only=True)) as database:
        return not has_data(database)
