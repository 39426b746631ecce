"""Whether a standalone store can write: for a server's probes, and for the log. A node of a cluster checks its own
disks (cluster/control/health.py)."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from phantomdb.core._ext.storage.disk import CREATE
from phantomdb.core._ext.support import io_observers
from phantomdb.core.errors import ReadOnlyDatabase, StorageError, WritesStopped
from phantomdb.core.storage.file_names import run_name

if TYPE_CHECKING:
    from phantomdb.core.storage.reserve import Reserve, Store

REFUSAL_S = 10.0  # for so long a refused write counts, since a probe cannot repeat it
_by_folder: WeakValueDictionary[str, Writability] = WeakValueDictionary()


def _note_refusal(message: str, path: str | None, errno: int | None) -> None:
    """Sees each error of input or output in this process. One of a commit leaves no other trace."""
    if path is None or not message.startswith("cannot write") or not path.endswith((".values", ".log")):
        return
    if (writability := _by_folder.get(os.path.dirname(path))) is not None:
        writability.refusal = time.monotonic(), StorageError(message, path=path, errno=errno)


io_observers.append(_note_refusal)


class Writability:
    """Logs each change of the reason why writes fail. Any thread may call its methods."""

    def __init__(self, store: Store, reserve: Reserve, background_error: Callable[[], object]) -> None:
        self._store, self._reserve, self._background_error = store, reserve, background_error
        self.has_stopped = False  # until the database is opened again
        self._logged: dict[str, str | None] = {}  # by the check that has found it
        self._probing = threading.Lock()
        self.refusal: tuple[float, StorageError] | None = None  # the last write of a commit that has failed, and when
        _by_folder[os.path.dirname(store.path(run_name(0)))] = self

    @property
    def _is_checked(self) -> bool:
        return self._store.replica is None and not self._store.options.read_only

    def look(self) -> str | None:
        """Returns why writes fail, as far as that is known without touching the disk."""
        if not self._is_checked:
            return None
        self.has_stopped = bool(self._store.control.statistics()["writes_stopped"])
        reason = self._background_error()
        if self.has_stopped:
            reason = ReadOnlyDatabase() if self._store.is_lost else WritesStopped()
        elif self._reserve.is_full:
            reason = "the disk is full"
        elif reason is None and (refusal := self.refusal) is not None and time.monotonic() - refusal[0] < REFUSAL_S:
            reason = refusal[1]
        return self._noted("look", reason)

    def probe(self) -> bool:
        """Whether writes succeed. It writes a byte, since a server that is not ready gets no commits to try."""
        if not self._is_checked:
            return True
        files, reason = self._store.file_system, None
        with self._probing:
            if self.look() is not None:
                return False
            path = self._store.path(run_name(0))  # an opening removes such files
            try:
                with files.open(path, CREATE) as file:
                    file.pwrite(b"\0", 0)
            except StorageError as error:
                reason = error
            with suppress(StorageError):
                files.unlink(path)
            return self._noted("probe", reason) is None

    def _noted(self, check: str, reason: object) -> str | None:
        """The server's log takes the first line as the event. The second is for that of a program."""
        text = None if reason is None else str(reason)
        before = self._logged.get(check)
        if text == before:
            return text
        try:
            import logging  # it would slow down every opening
        except OSError:  # the process may be out of file descriptors; the next check logs the change
            return text
        self._logged[check], log = text, logging.getLogger("phantomdb.storage")
        if text is None:
            log.warning("can write again")
        elif before is None or self.has_stopped:
            log.error("cannot write\n%s", text, extra={"facts": {"error": text}})
        return text
