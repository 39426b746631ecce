"""idle_in_transaction_session_timeout and idle_session_timeout: a client that says nothing for so long loses its
connection, and with it its transaction and its locks."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.query.errors import QueryError

if TYPE_CHECKING:
    from phantomdb.frontends.sql.statements import Statements

SHORTEST_PAUSE_S = 0.02  # between two looks at the clock


class IdleInTransaction(QueryError):
    code, sqlstate = "idle_in_transaction_timeout", "25P03"
    advice = "terminating connection due to idle-in-transaction timeout"


class IdleSession(QueryError):
    code, sqlstate, advice = "idle_session_timeout", "57P05", "terminating connection due to idle-session timeout"


class IdleTimer:
    """Calls `wake` when the time is up. Only a session that sets a limit pays for a thread."""

    def __init__(self, sql: Statements, wake: Callable[[], None]) -> None:
        self._sql, self._wake = sql, wake
        self.since_s = math.inf  # of the client's last answer; inf: it waits for one
        self._limits_s = (0.0, 0.0)  # outside and inside a transaction; 0: none
        self._stop: threading.Event | None = None  # None: there is no limit

    def restart(self) -> None:
        self.since_s = time.monotonic()

    def read_settings(self) -> None:
        limits_s = self._sql.seconds("idle_session_timeout"), self._sql.seconds("idle_in_transaction_session_timeout")
        if limits_s != self._limits_s:
            self.close()
            self._limits_s = limits_s
            if any(limits_s):
                self._stop = threading.Event()
                threading.Thread(
                    target=self._watch,
                    args=(self._stop, min(filter(None, limits_s))),
                    name="phantomdb-idle",
                    daemon=True,
                ).start()

    def _left_s(self) -> float:
        limit_s = self._limits_s[self._sql.session.in_transaction]
        return self.since_s + limit_s - time.monotonic() if limit_s else math.inf

    @property
    def is_up(self) -> bool:
        return self._stop is not None and self._left_s() <= 0

    def check(self) -> None:
        if self.is_up:
            raise IdleInTransaction if self._sql.session.in_transaction else IdleSession

    def _watch(self, stop: threading.Event, shortest_s: float) -> None:
        """Wakes the connection when its time is up. A transaction may begin or end at any time, so it never sleeps for
        longer than the shortest limit."""
        while not stop.wait(max(min(self._left_s(), shortest_s), SHORTEST_PAUSE_S)):
            if self.is_up:
                self._wake()

    def close(self) -> None:
        if self._stop is not None:
            self._stop.set()
            self._stop = None
