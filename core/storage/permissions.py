"""File modes: a database, its copies and its backups are for their owner alone, as after PostgreSQL's initdb.

The engine makes its own files and folders so (_ext/storage/disk/).
"""

from __future__ import annotations

import logging
import os
import stat
from contextlib import suppress
from typing import BinaryIO

LOGGER = "phantomdb.backups"
FILE_MODE, FOLDER_MODE = 0o600, 0o700


def private_file(path: str | os.PathLike[str]) -> BinaryIO:
    """Creates a file that must not exist yet. Root gives it to the owner of its folder, who must still read it after a
    command that ran by sudo. Raises OSError."""
    file = os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, FILE_MODE), "wb")
    if os.geteuid() == 0:
        with suppress(OSError):  # some file systems have no owners
            folder = os.stat(os.path.dirname(path) or ".")
            os.fchown(file.fileno(), folder.st_uid, folder.st_gid)
    return file


def restrict(folder: str) -> None:
    """Closes a folder to other users before rows are written to it: its files may be hard links to those of an older
    release, which all could read. Logs a warning if that is impossible, as in another user's folder or on a disk
    without modes: a backup there is still better than none."""
    try:
        if (mode := stat.S_IMODE(os.stat(folder).st_mode)) & (surplus := stat.S_IRWXG | stat.S_IRWXO):
            os.chmod(folder, mode & ~surplus)
    except OSError as error:
        logging.getLogger(LOGGER).warning(
            "other users may read the database in %s, since its mode cannot be changed (%s): use a new folder in it",
            folder,
            error.strerror,
        )
