"""Opens a database for reading only, without writing to its folder, by way of a temporary folder of our own.

    data/000012.table  <--link--  /tmp/phantomdb-k3v9x2ab/data/000012.table       tables and values never change
    data/MANIFEST-...  --copy-->                               MANIFEST-...       opening a database appends to it

Several processes may read at the same time, and nobody can open the database for writing meanwhile.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.disk import take
from phantomdb.core.errors import DatabaseLocked, FileMissing, PhantomError
from phantomdb.core.storage.file_names import CURRENT, LOCK, is_ours, numbered
from phantomdb.core.storage.manifest import require_finished
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.store_files import as_file_system
from phantomdb.core.support.temporary import TemporaryFolder

if TYPE_CHECKING:
    from phantomdb.core.storage.options import Options

_OURS = re.compile(r".*/phantomdb-\w{8}/data")  # the temporary folder, which is gone when an error gets to a caller


class ReadOnlyStore(Store):
    """A store that refuses all writes."""

    def __init__(self, directory: str | os.PathLike[str], options: Options) -> None:
        home = os.path.abspath(os.fspath(directory))
        require_finished(as_file_system(None), home)
        if not os.path.exists(os.path.join(home, CURRENT)):
            raise FileMissing("there is no database", path=home)
        self._reading = _lock_file(os.path.join(home, LOCK))
        self._folder = TemporaryFolder(options.temporary_folder)
        try:
            try:
                if self._reading >= 0:
                    take(self._reading, fcntl.LOCK_SH, home)
            except BlockingIOError:
                raise DatabaseLocked("a program has the database open for writing", path=home) from None
            data = os.path.join(self._folder.name, "data")
            os.mkdir(data)
            for name in filter(is_ours, os.listdir(home)):
                source, target = os.path.join(home, name), os.path.join(data, name)
                file = numbered(name)
                if file is not None and file.kind != "log":
                    os.symlink(source, target)
                elif name != LOCK:
                    shutil.copyfile(source, target)
            with naming_originals(home):
                super().__init__(data, replace(options, create=False, read_only=True))
        except BaseException:
            self._let_go()
            raise
        self.home = self.keys_folder = home
        self.control.refuse_writes()

    def close(self) -> None:
        """Closes without flushing, since there is nothing to keep."""
        self.abandon()

    def abandon(self) -> None:
        super().abandon()
        if not self.engine.in_child:
            self._let_go()

    def _let_go(self) -> None:
        self._folder.cleanup()
        reading, self._reading = self._reading, -1
        if reading >= 0:
            os.close(reading)


@contextlib.contextmanager
def naming_originals(directory: str | os.PathLike[str]) -> Iterator[None]:
    """For a block that opens `directory` for reading only: its errors name the files there, not our links to them."""
    try:
        yield
    except PhantomError as error:
        if error.path is not None and _OURS.fullmatch(data := os.path.dirname(error.path)):
            home = os.path.abspath(directory)
            error.args, error.path = (str(error).replace(data, home),), error.path.replace(data, home)
        raise


def _lock_file(path: str) -> int:
    """Returns -1 if there is no lock file and none can be created, in which case nobody can write there. A checkpoint
    that was never opened has none yet."""
    with contextlib.suppress(FileNotFoundError):
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    with contextlib.suppress(OSError):
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_CREAT, 0o644)
    return -1
