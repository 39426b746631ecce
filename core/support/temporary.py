"""Folders for temporary files. A program removes its own; if it is killed, the next program does.

/tmp/phantomdb-k3v9x2ab/    alive         locked by the program that made the folder, as long as it lives
                            duckdb_...    what queries spill
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile

PREFIX = "phantomdb-"
ALIVE = "alive"


class TemporaryFolder(tempfile.TemporaryDirectory[str]):
    """A folder in `parent`; None: in the system's folder for temporary files."""

    def __init__(self, parent: str | None = None) -> None:
        remove_left(parent)
        super().__init__(prefix=PREFIX, dir=parent, ignore_cleanup_errors=True)
        lock = os.path.join(self.name, ALIVE)
        self._alive = open(f"{lock}.new", "w")  # noqa: SIM115 - as long as the folder is there
        fcntl.flock(self._alive, fcntl.LOCK_EX)
        os.rename(self._alive.name, lock)  # so it is never seen unlocked

    def cleanup(self) -> None:
        super().cleanup()
        self._alive.close()


def remove_left(parent: str | None = None) -> None:
    """Removes the folders of programs that have ended."""
    with contextlib.suppress(OSError), os.scandir(parent or tempfile.gettempdir()) as entries:
        for entry in entries:
            if entry.name.startswith(PREFIX) and entry.is_dir(follow_symlinks=False):
                with contextlib.suppress(OSError), open(os.path.join(entry.path, ALIVE), "r+") as alive:
                    fcntl.flock(alive, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    shutil.rmtree(entry.path, ignore_errors=True)
