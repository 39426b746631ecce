"""Ends a long call of a built-in function once its statement must stop, so that no loop needs a check of its own.

    a deadline, a cancel --watch()--> watchdog --reads--> the limits of each thread (_ext/support/call_checks.pyx)
                                          '----raises the statement's error in that thread

An error out of nowhere is safe only in code that computes a value and changes nothing else. So it is raised only while
the thread runs one of MODULES, and only in a call that has gone on computing since the watchdog first saw it. To its
caller the function has simply failed. Compiled code cannot be interrupted: it must be quick, or call check_call().

The watchdog's thread ends when no statement has run for a second.
"""

from __future__ import annotations

import os
import threading
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import PhantomError

if TYPE_CHECKING:
    from phantomdb.query._ext.support import ThreadLimits, enforcing

INTERVAL_S = 0.05  # between two looks at the threads
OVERRUN_S = 0.02  # of the processor, in one call
IDLE_LOOKS = 20
_COMPUTING = """basic_types functions library.functions library.text_search library.types support.normal_forms
    support.time_zones types values"""
MODULES = (
    *(f"phantomdb.query.{name}." for name in _COMPUTING.split()),
    # Libraries count only where one of our modules has called them.
    *(f"{name}." for name in ("base64", "enum", "fractions", "ipaddress", "json", "re", "regex")),
)
# These have shared state, or run statements.
EXCLUDED = tuple(f"phantomdb.query.{name}." for name in ("functions.registry", "functions.routines", "types.registry"))

threads: dict[int, ThreadLimits] = {}  # by their ids; each enters itself


class _Watchdog:
    def __init__(self) -> None:
        self._running = threading.Lock()  # held while there is a thread
        self._idle_looks = 0
        self.modules: tuple[str, ...] = MODULES
        # The call of each thread that must stop, and the thread's processor time when it was first seen.
        self._calls: dict[ThreadLimits, tuple[object, float]] = {}

    def watch(self) -> None:
        """Makes sure that the watchdog runs. If the system gives no thread, statements stop at their checks alone."""
        self._idle_looks = 0
        if not self._running.locked() and self._running.acquire(blocking=False):
            try:
                threading.Thread(target=self._run, name="phantomdb-long-calls", daemon=True).start()
            except (RuntimeError, MemoryError):
                self._running.release()

    def _run(self) -> None:
        try:
            while self._idle_looks < IDLE_LOOKS:
                time.sleep(INTERVAL_S)
                self._idle_looks += 1
                self._look()
        finally:
            self._running.release()
        if not self._idle_looks:  # watch() has come just before the end
            self.watch()

    def _look(self) -> None:
        earlier, self._calls = self._calls, {}
        for thread in threads.copy().values():
            if not thread.is_busy:
                continue
            self._idle_looks, block = 0, thread.block
            if (error := _error_of(thread, block)) is None:
                continue
            seen, since_s = earlier.get(thread, (None, 0.0))
            with suppress(OSError):  # the thread has ended, and its clock with it
                call = thread.call(self.modules, EXCLUDED)
                if call is not None and call is not seen:
                    seen, since_s = call, thread.clock()
                elif call is not None and thread.clock() - since_s >= OVERRUN_S:
                    thread.interrupt(self.modules, EXCLUDED, call, block, error)
                self._calls[thread] = seen, since_s

    def leave_to_parent(self) -> None:
        """Forgets the watchdog's thread, which a forked child lacks."""
        self._running, self._calls = threading.Lock(), {}


def _error_of(thread: ThreadLimits, block: enforcing | None) -> type[BaseException] | None:
    """The error with which the work of a thread must stop; None: it may continue."""
    try:
        if block is not None:
            block.limit.check_unless_caught()
    except (PhantomError, SystemExit) as error:
        return type(error)
    return GiveUp if thread.must_give_up() else None


def allow_interrupts(*modules: str) -> None:
    """Adds modules of a frontend to MODULES, with all below them. They must only compute values."""
    _watchdog.modules += tuple(f"{name}." for name in modules)


_watchdog = _Watchdog()
watch = _watchdog.watch
os.register_at_fork(after_in_child=_watchdog.leave_to_parent)
