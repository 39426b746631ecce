"""A cache of bounded size."""

from __future__ import annotations

from typing import TypeVar

K = TypeVar("K")
V = TypeVar("V")


class Bounded(dict[K, V]):
    """A dictionary that evicts its oldest entries. Threads may share it. It has no lock, which a forked child could
    inherit while another thread holds it."""

    __slots__ = ("_capacity",)

    def __init__(self, capacity: int) -> None:
        super().__init__()
        self._capacity = capacity

    def put(self, key: K, value: V) -> V:
        """Stores `value` as the newest entry, and returns it."""
        self.pop(key, None)
        self[key] = value
        while len(self) > self._capacity:
            try:
                oldest = next(iter(self), key)
            except RuntimeError:  # another thread has changed it between the two calls
                continue
            self.pop(oldest, None)
        return value
