"""The values of a thread that a helper takes over when it continues the thread's work (nesting.py)."""

from __future__ import annotations

import threading
from weakref import WeakSet

_inherited: WeakSet[threading.local] = WeakSet()
_mutex = threading.Lock()  # guards that set


def inherited_local() -> threading.local:
    """A new threading.local whose values helpers take over."""
    made = threading.local()
    with _mutex:
        _inherited.add(made)
    return made


def inherited_locals() -> list[threading.local]:
    """All of inherited_local() that are still in use."""
    with _mutex:
        return list(_inherited)
