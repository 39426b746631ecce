"""Time limits of a call: max_time_ms, the session's timeout, and the cancellation of what the session works for."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import MaxTimeMSExpired
from phantomdb.plugin import Cancellation, StatementTimeout, enforcing

if TYPE_CHECKING:
    from phantomdb.plugin import Session


class CallLimit:
    """The limit of a call that starts now. check() raises MaxTimeMSExpired, StatementTimeout or StatementCancelled."""

    __slots__ = ("_error", "_within", "deadline")

    def __init__(self, session: Session, max_time_ms: int | None) -> None:
        self._within = session.within
        limits: list[tuple[float, type[Exception]]] = []
        if max_time_ms:
            limits.append((time.monotonic() + max_time_ms / 1000, MaxTimeMSExpired))
        if session.settings.statement_timeout_s is not None:
            limits.append((time.monotonic() + session.settings.statement_timeout_s, StatementTimeout))
        if self._within is not None and self._within.deadline is not None:
            limits.append((self._within.deadline, StatementTimeout))
        self.deadline: float | None = None
        self._error: type[Exception] | None = None
        if limits:
            self.deadline, self._error = min(limits, key=lambda limit: limit[0])

    def check(self) -> None:
        if self._within is not None:
            self._within.check()
        if self._error is not None and self.deadline is not None and time.monotonic() >= self.deadline:
            raise self._error

    __call__ = check_unless_caught = check


def check_of(session: Session, max_time_ms: int | None = None) -> CallLimit | None:
    """The limit that a long read has to check; None: there is none."""
    if not max_time_ms and session.within is None and session.settings.statement_timeout_s is None:
        return None
    return CallLimit(session, max_time_ms)


@contextmanager
def limited(session: Session, max_time_ms: int | None = None) -> Iterator[None]:
    """Gives the core's executors the limits of a statement, and `max_time_ms`, for the block. Raises StatementTimeout
    or StatementCancelled."""
    timeouts_s = session.settings.statement_timeout_s, max_time_ms and max_time_ms / 1000
    before, running = session.cancellation, Cancellation(min(filter(None, timeouts_s), default=None), session.within)
    session.cancellation = running
    try:
        with enforcing(running):
            yield
    finally:
        running.left()
        session.cancellation = before
