"""Lets a statement stop in the middle of a long call: by the watchdog (watchdog.py), by checks in loops that the
watchdog cannot interrupt, or by leaving a library's call behind."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable
from typing import TypeVar

from phantomdb.query._ext import support as call_checks
from phantomdb.query._ext.support import enforcing, forget_other_threads
from phantomdb.query.support.watchdog import INTERVAL_S, threads, watch

__all__ = ["cancel_fast", "check_call", "enforcing", "left_if_cancelled"]

T = TypeVar("T")
_left_behind: set[object] = set()  # the calls of left_if_cancelled() that run for nobody


def cancel_fast(session: object) -> None:
    """Cancels the fast statement that a session may be running, which has no Cancellation."""
    for thread in threads.copy().values():
        thread.cancel_fast(session)
    watch()


def check_call() -> None:
    """Raises if the thread's statement must stop, also if that is a fast one, or is being planned. It is for compiled
    loops and for waits, which the watchdog cannot interrupt."""
    call_checks.check_call()
    if (block := threads[threading.get_ident()].block) is not None:
        block.limit.check_unless_caught()


def left_if_cancelled(function: Callable[[], T]) -> T:
    """Returns function(), which is a library's that releases the GIL but cannot be interrupted. It runs in a thread of
    its own, which goes on if the statement stops. So that such threads cannot pile up, it first waits while there is
    one for each processor."""
    from concurrent.futures import ThreadPoolExecutor, wait

    while len(_left_behind) >= (os.cpu_count() or 1):
        time.sleep(INTERVAL_S)
        check_call()
    pool = ThreadPoolExecutor(1, "phantomdb-library")
    try:
        future = pool.submit(function)
    except RuntimeError:  # the system gives no thread, or Python is exiting
        return function()
    try:
        while not wait([future], INTERVAL_S).done:
            check_call()
        return future.result()
    finally:
        pool.shutdown(wait=False)
        _left_behind.add(future)
        future.add_done_callback(_left_behind.discard)


os.register_at_fork(after_in_child=forget_other_threads)
os.register_at_fork(after_in_child=_left_behind.clear)
