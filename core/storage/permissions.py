"""Keeps a copy of a database from the users of this machine who cannot read its original.

The copy's folder does that, not its files: those may be hard links, which share their mode with the original's.
"""

from __future__ import annotations

import logging
import os
import stat
from pathlib import Path

from phantomdb.core.storage.file_names import CURRENT

LOGGER = "phantomdb.backups"


def forbidden_bits(original: str | None, group: int) -> int:
    """Returns the bits of a mode that a copy with this group must not have. `original` is the database's folder; None
    if it is in memory or elsewhere, and the copy is then for its owner alone."""
    private = stat.S_IRWXG | stat.S_IRWXO
    if original is None:
        return private
    file = Path(original, CURRENT).resolve()
    try:  # a reader has to pass each folder above the file, too
        needed = [(file.stat(), stat.S_IROTH), *((folder.stat(), stat.S_IXOTH) for folder in file.parents)]
    except OSError:
        return private
    if not all(status.st_mode & (bit << 3 if status.st_gid == group else bit) for status, bit in needed):
        return private
    return 0 if all(status.st_mode & bit for status, bit in needed) else stat.S_IRWXO


def restrict(folder: str, original: str | None) -> None:
    """Makes a folder as private as `original`, before rows are written to it. Logs a warning if that is impossible, as
    in another user's folder or on a disk without modes: a backup there is still better than none."""
    try:
        status = os.stat(folder)
        if surplus := status.st_mode & forbidden_bits(original, status.st_gid):
            os.chmod(folder, stat.S_IMODE(status.st_mode) & ~surplus)
    except OSError as error:
        logging.getLogger(LOGGER).warning(
            "other users may read the database in %s, since its mode cannot be changed (%s): use a new folder in it",
            folder,
            error.strerror,
        )
