"""Makes long calls that never check for Ctrl-C interruptible, above all those of DuckDB.

    main thread    call(function, stop) ---> waits, which a signal ends: KeyboardInterrupt, a TimeoutError of SIGALRM
    helper         runs function()       <--- stop()

Python runs signal handlers in the main thread only, so only that thread uses a helper. It costs 0.03 ms.
Short calls of DuckDB need it, too: DuckDB calls back into Python, and swallows what a handler raises there.
nesting.py uses helpers for their empty stacks.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Any, TypeVar

T = TypeVar("T")

STOP_INTERVAL_S = 0.1  # between calls of stop()
IDLE_S = 5.0  # after which a helper ends


class _Task:
    """A call of one function."""

    def __init__(self, function: Callable[[], object]) -> None:
        self.function = function
        self.has_ended = threading.Lock()  # held until the call ends
        self.has_ended.acquire()
        self.is_over = False  # decides, since a signal may follow acquire()
        self.result: Any = None
        self.error: BaseException | None = None

    def run(self) -> None:
        try:
            self.result = self.function()
        except BaseException as error:  # noqa: BLE001 - it is raised where the call was made
            self.error = error
        self.is_over = True
        self.has_ended.release()


class _Helper:
    def __init__(self) -> None:
        self.tasks: SimpleQueue[_Task] = SimpleQueue()
        threading.Thread(target=self._loop, name="phantomdb-call", daemon=True).start()

    def _loop(self) -> None:
        while True:
            try:
                self.tasks.get(timeout=IDLE_S).run()
            except Empty:
                with suppress(ValueError):  # else a caller has just taken this helper
                    _idle.remove(self)
                    return


_idle: list[_Helper] = []
os.register_at_fork(after_in_child=_idle.clear)


def call(function: Callable[[], T], stop: Callable[[], None]) -> T:
    """Returns function(). If a signal handler raises meanwhile, `stop` is called repeatedly until function() has ended,
    and then the handler's error is raised."""
    if threading.current_thread() is not threading.main_thread():
        return function()
    return in_helper(function, stop)


def complete(function: Callable[[], T]) -> T:
    """call() of a short function, which runs to its end before a handler's error is raised."""
    return call(function, lambda: None)


def in_helper(function: Callable[[], T], stop: Callable[[], None]) -> T:
    """call(), but in a helper whichever thread calls it. RuntimeError: the system gives no thread."""
    task = _Task(function)
    helper = _idle.pop() if _idle else _Helper()
    raised: BaseException | None = None
    try:
        helper.tasks.put(task)  # this wakes the helper, so the main thread often pauses here, and then meets a signal
    except BaseException as error:  # noqa: BLE001 - as below
        raised = error
    while not task.is_over:
        try:
            if raised is not None:
                stop()
            task.has_ended.acquire(timeout=-1 if raised is None else STOP_INTERVAL_S)
        except BaseException as error:  # noqa: BLE001 - the helper must be free before it goes on
            raised = raised or error
    _idle.append(helper)
    failure, task.error = raised or task.error, None  # the error's traceback leads back to the task
    if failure is not None:
        try:
            raise failure
        finally:
            del failure, raised, task  # breaks the cycle of error and frame
    result: T = task.result
    return result
