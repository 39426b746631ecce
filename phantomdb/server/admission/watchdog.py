"""A thread that ends what has run out of time, and what was started with a key that has been removed since, or
with a token that has expired."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Hashable
from functools import partial
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from phantomdb.server.admission.authentication import Authenticator, Caller

TICK_S = 0.1
End = Callable[[], object]  # called once, in the watchdog's thread; it must not block
log = logging.getLogger("phantomdb.server")


class Watchdog:
    """Thread-safe. Its thread runs only while there is something to watch."""

    def __init__(self, keys: Authenticator) -> None:
        self._keys = keys
        self._mutex = threading.Lock()  # guards what follows
        self._by_caller: dict[Caller, dict[Hashable, End]] = {}
        self._deadlines: dict[object, tuple[float, End]] = {}
        self._is_running = False

    def on_removal(self, caller: Caller, end: End, name: Hashable = None) -> Callable[[], None]:
        """Calls `end` once the caller is no longer admitted, unless the returned function was called. A watch with a
        `name` replaces the caller's earlier one of that name."""
        token = object() if name is None else name
        if self._keys.can_change or caller.user is not None:
            with self._mutex:
                self._by_caller.setdefault(caller, {})[token] = end
                self._start()
        return partial(self._forget, caller, token)

    def _forget(self, caller: Caller, token: Hashable) -> None:
        with self._mutex:
            if (ends := self._by_caller.get(caller)) is not None:
                ends.pop(token, None)
                if not ends:
                    del self._by_caller[caller]

    def after(self, duration_s: float, end: End) -> Callable[[], None]:
        """Calls `end` when the time is over, unless the returned function was called."""
        token = object()
        with self._mutex:
            self._deadlines[token] = time.monotonic() + duration_s, end
            self._start()
        return partial(self._stop_timer, token)

    def _stop_timer(self, token: object) -> None:
        with self._mutex:
            self._deadlines.pop(token, None)

    def close(self) -> None:
        with self._mutex:
            self._by_caller.clear()
            self._deadlines.clear()

    def _start(self) -> None:
        if not self._is_running:
            threading.Thread(target=self._run, name="phantomdb-watchdog", daemon=True).start()
            self._is_running = True

    def _run(self) -> None:
        while True:
            time.sleep(TICK_S)
            with self._mutex:
                callers = list(self._by_caller)
                if not callers and not self._deadlines:
                    self._is_running = False
                    return
            self._keys.look()
            for end in self._due([caller for caller in callers if not self._keys.knows(caller)]):
                try:
                    end()
                except Exception:  # the others must be ended all the same
                    log.exception("watchdog")

    def _due(self, removed: list[Caller]) -> list[End]:
        now_s = time.monotonic()
        with self._mutex:
            late = [token for token, (deadline_s, _) in self._deadlines.items() if deadline_s <= now_s]
            return [
                *(self._deadlines.pop(token)[1] for token in late),
                *(end for caller in removed for end in self._by_caller.pop(caller, {}).values()),
            ]
