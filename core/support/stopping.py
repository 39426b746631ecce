"""Cancellation of a thread's work. Code that works or waits for a long time calls check() regularly.

    a statement, a call of a client --sets--> thread.check <--asks-- locks, loads

Code that waits for another client does so in `with waiting():`, so that a server can run other statements meanwhile.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


class Cancellable:
    """Work whose bound method is `thread.check`, and which wakes a waiting thread when it is cancelled. `deadline` is a
    time.monotonic(), or None."""

    __slots__ = ()
    deadline: float | None

    def add(self, callback: Callable[[], None]) -> None:
        raise NotImplementedError

    def remove(self, callback: Callable[[], None]) -> None:
        raise NotImplementedError


class _Thread(threading.local):
    """The hooks of one thread. `check` raises if the work of this thread must stop. `on_wait` gets True when a wait
    begins, and False when it ends; it must not block. `step_aside` is set while other requests wait for this one.
    `may_wait` is false in a thread that serves many clients: it leaves to others whatever needs another node."""

    check: Callable[[], None] | None = None
    on_wait: Callable[[bool], None] | None = None
    step_aside: Callable[[], None] | None = None
    may_wait = True


thread = _Thread()
_waiting: list[int] = []  # a thread for each wait


def check() -> None:
    """Raises if the work of the calling thread must stop."""
    if thread.check is not None:
        thread.check()


def running_work() -> Cancellable | None:
    """The work that the calling thread does, if another thread can cancel it."""
    running = getattr(thread.check, "__self__", None)
    return running if isinstance(running, Cancellable) else None


def step_aside() -> None:
    """Cooperative yield before a wait or long work: a server that runs requests in turn goes on with the next."""
    if thread.step_aside is not None:
        thread.step_aside()


@contextmanager
def waiting() -> Iterator[None]:
    """Marks a wait for a lock, or for changes that others make."""
    step_aside()
    on_wait, number = thread.on_wait, threading.get_ident()
    if on_wait is not None:
        on_wait(True)
    _waiting.append(number)
    try:
        yield
    finally:
        _waiting.remove(number)
        if on_wait is not None:
            on_wait(False)


def is_waiting(number: int) -> bool:
    """Whether the thread with this identifier is within waiting()."""
    return number in _waiting
