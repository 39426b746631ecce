"""Cancellation of a thread's work. Code that works or waits for a long time calls check() regularly.

    a statement, a call of a client --sets--> thread.check <--asks-- locks, loads
"""
from __future__ import annotations

import threading
from collections.abc import Callable


class _Thread(threading.local):
    """`check` raises if the work of this thread must stop."""

    check: Callable[[], None] | None = None


thread = _Thread()


def check() -> None:
    """Raises if the work of the calling thread must stop."""
    if thread.check is not None:
        thread.check()
