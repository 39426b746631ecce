"""Makes the server's process end in time, whatever holds it up.

    SIGTERM --> requests end --> database closes --> leave_if_told()
       '------- shutdown_timeout_s and GRACE_S later: the process ends all the same

A forced exit loses nothing: every acknowledged commit is in the database's log.
"""
from __future__ import annotations

import atexit
import logging
import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from types import FrameType

import uvicorn

GRACE_S = 5.0                            # for the database to close after the last request
log = logging.getLogger("phantomdb.server")
_told = threading.Event()                # the process was told to end


class Deadline:
    """The shutdown timer. It starts when the process is told to end."""

    def __init__(self, duration_s: float) -> None:
        self._duration_s = duration_s
        self._timer: threading.Timer | None = None

    def begin(self) -> None:
        _told.set()
        if self._timer is None:
            self._timer = threading.Timer(self._duration_s, self._end)
            self._timer.daemon = True
            self._timer.start()

    @property
    def has_begun(self) -> bool:
        return self._timer is not None

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    @staticmethod
    def _end() -> None:
        log.warning("the shutdown took too long: exiting with work still running")
        _leave()


class Server(uvicorn.Server):
    """uvicorn's server with a deadline for its shutdown."""

    def __init__(self, config: uvicorn.Config, deadline: Deadline) -> None:
        super().__init__(config)
        self._deadline = deadline

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        self._deadline.begin()
        super().handle_exit(sig, frame)

    async def main_loop(self) -> None:
        """A signal that came before uvicorn installed its handlers may have been lost: Python ignores what a handler
        raises inside a weak reference's callback, and imports run such callbacks."""
        self.should_exit = self.should_exit or self._deadline.has_begun
        await super().main_loop()


@contextmanager
def unwrapping_exit() -> Iterator[None]:
    """A signal's handler raises SystemExit anywhere, and the interrupted code may wrap it in another error, as Python
    3.11 does while it creates a class. The process then still exits normally."""
    try:
        yield
    except Exception as error:
        if isinstance(error.__cause__, SystemExit):
            raise error.__cause__ from None
        raise


def leave_if_told() -> None:
    """Exit at once if the process was told to end; the database must be closed. A normal exit waits for threads and
    frees what a statement has left, which may take as long as the statement would have."""
    if _told.is_set():
        _leave()


def _leave() -> None:
    atexit._run_exitfuncs()                                  # the log's last lines, temporary files
    with suppress(AttributeError, OSError, ValueError):      # it was closed, or nobody reads it
        sys.stdout.flush()
    os._exit(0)
