"""Replaces a database by a complete copy that has arrived beside it, on a node that was too far behind its cluster.

    data/arriving/...    a copy of another node's tables, complete and on disk
    data/REPLACE         "remove": the old files are removed, CURRENT first; "move": those of `arriving` move here,
                         CURRENT last
Without CURRENT there is no database, so a crash leaves the old database, or the new one, or REPLACE and neither. In the
last case, the next opening continues where the replacement stopped.
"""

from __future__ import annotations

import os

from phantomdb.core._ext.storage.disk import FileSystem
from phantomdb.core.storage.file_names import ARRIVING, CURRENT, LEAVING, LOCK, REPLACE, is_ours
from phantomdb.core.storage.manifest import Manifest, database_exists
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.tree import Edit

REMOVE, MOVE = b"remove\n", b"move\n"


def replace_database(files: FileSystem, directory: str, options: Options, node_state: bytes) -> None:
    """The database in `directory` must be closed. `node_state`: what consensus must not forget; copies do not include
    it."""
    arriving = os.path.join(directory, ARRIVING)
    lock = files.lock(os.path.join(directory, LOCK))
    try:
        manifest, _ = Manifest.open(files, arriving, Options(partitions=options.partitions))
        try:
            manifest.append(Edit(node_state=node_state))
            manifest.seal()
        finally:
            manifest.close()
        files.write_file_atomically(os.path.join(directory, REPLACE), REMOVE)
        _resume(files, directory)
    finally:
        lock.release()


def remove_copies(files: FileSystem, directory: str) -> None:
    """Removes the copies that the node was sending or receiving when it ended."""
    for folder in (os.path.join(directory, name) for name in (ARRIVING, LEAVING)):
        if files.exists(folder):
            for name in files.list_dir(folder):
                files.unlink(os.path.join(folder, name))


def finish_replacement(files: FileSystem, directory: str) -> None:
    """Called before a database opens: completes a replacement that a crash has interrupted."""
    if not database_exists(files, directory) and files.exists(os.path.join(directory, REPLACE)):
        lock = files.lock(os.path.join(directory, LOCK))
        try:
            _resume(files, directory)
        finally:
            lock.release()


def _resume(files: FileSystem, directory: str) -> None:
    arriving, marker = os.path.join(directory, ARRIVING), os.path.join(directory, REPLACE)
    if files.read_file(marker) == REMOVE:
        names = [name for name in files.list_dir(directory) if is_ours(name) and name != LOCK]
        for name in sorted(names, key=CURRENT.__ne__):
            files.unlink(os.path.join(directory, name))
            if name == CURRENT:  # else it could return without the others
                files.sync_dir(directory)
        files.sync_dir(directory)
        files.write_file_atomically(marker, MOVE)
    for name in sorted(filter(is_ours, files.list_dir(arriving)), key=CURRENT.__eq__):
        if name == CURRENT:
            files.sync_dir(directory)
        files.rename(os.path.join(arriving, name), os.path.join(directory, name))
    files.sync_dir(directory)
    files.sync_dir(arriving)
    files.unlink(marker)
    files.sync_dir(directory)
