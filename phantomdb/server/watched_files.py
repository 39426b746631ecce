"""A value that is read from files, and read again when they change, so that they can be edited without a restart."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Generic, TypeVar

from phantomdb.core.errors import InvalidArgument

T = TypeVar("T")
LOOK_S = 0.5  # between two looks at the files
log = logging.getLogger("phantomdb.server")


class WatchedFiles(Generic[T]):
    """Thread-safe. `files` lists them; `read` raises InvalidArgument or OSError. The first reading raises
    InvalidArgument. If a later one fails, the value stays, and the log has the `event`."""

    def __init__(self, event: str, files: Callable[[], Iterable[Path]], read: Callable[[Sequence[Path]], T]) -> None:
        self._event, self._files, self._read = event, files, read
        self._mutex = threading.Lock()
        self._looked_s, self._failure = time.monotonic(), ""
        try:
            self._state = self._now()
            self._value = read(list(self._state))
        except OSError as error:
            raise InvalidArgument(f"{error.filename} cannot be read: {error.strerror}") from None

    def _now(self) -> dict[Path, tuple[int, int, int]]:
        return {file: ((status := file.stat()).st_mtime_ns, status.st_size, status.st_ino) for file in self._files()}

    @property
    def value(self) -> T:
        if time.monotonic() - self._looked_s > LOOK_S and self._mutex.acquire(blocking=False):
            try:
                if (state := self._now()) != self._state:
                    self._state = state
                    self._value, self._failure = self._read(list(state)), ""
            except (InvalidArgument, OSError) as error:
                if self._failure != str(error):
                    self._failure = str(error)
                    log.error(self._event, extra={"facts": {"error": self._failure}})
            finally:
                self._looked_s = time.monotonic()
                self._mutex.release()
        return self._value
