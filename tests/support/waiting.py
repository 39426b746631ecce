"""How tests wait for what another thread or process does: for the event, and not for a time."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
PATIENCE_S = 120.0  # no measure of speed: it only ends a test that would hang


def until(found: Callable[[], T]) -> T:
    """What it gives, as soon as that is true."""
    deadline = time.monotonic() + PATIENCE_S
    while not (value := found()):
        assert time.monotonic() < deadline, f"still {value!r}"
        time.sleep(0.002)
    return value
