"""Coroutines for one thread, without a clock or a socket of their own, so that a simulation can run them.

A coroutine awaits only a Future. Completing a future never runs its waiters at once: they run in Tasks.run(), so no
code finds its state changed in the middle of a step.
"""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any, TypeVar

from phantomdb.cluster._ext import Future, Tasks

__all__ = ["Coro", "Future", "Tasks"]

T = TypeVar("T")
Coro = Coroutine[Any, None, T]
