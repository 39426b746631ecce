"""How tests wait for what another thread or process does: for the event, and not for a time."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    from phantomdb.core.storage.locks import Locks, Owner

T = TypeVar("T")
PATIENCE_S = 120.0  # no measure of speed: it only ends a test that would hang


def until(found: Callable[[], T]) -> T:
    """What it gives, as soon as that is true."""
    deadline = time.monotonic() + PATIENCE_S
    while not (value := found()):
        assert time.monotonic() < deadline, f"still {value!r}"
        time.sleep(0.002)
    return value


def granting_table(locks: Locks) -> Locks:
    """The lock table itself, or for a worker that of its owner: see attached.py."""
    return getattr(locks, "granting_table", locks)


def lock_waiters(locks: Locks) -> list[Owner]:
    """Those whose requests stand in the queues of a lock table."""
    return [entry.owner for entry in granting_table(locks).listed() if not entry.is_granted]


@contextmanager
def repeating(action: Callable[[], object]) -> Iterator[None]:
    """Call `action` in another thread until the block ends: for an interrupt, which is lost if nothing runs yet."""
    has_ended = threading.Event()

    def repeat() -> None:
        while not has_ended.wait(0.05):
            action()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()
