"""Limits on what callers hold at a time. Readers never get all of it, so they cannot lock writers out."""

from __future__ import annotations

import threading

from phantomdb.protocol.errors import Overloaded


def readers_part(limit: int) -> int:
    """Three quarters, and at least one."""
    return max(1, limit - max(1, limit // 4))


class Capacity:
    """Counts the places in use; its owner locks. `limit` None: only readers have one, `readers_max`.

    A part is kept for writers. If the limit is 1, a reader and a writer may therefore have a place each."""

    def __init__(self, limit: int | None, readers_max: int | None = None) -> None:
        self.limit, self._readers_max = limit, readers_max if limit is None else readers_part(limit)
        self.readers = self.writers = 0

    def __len__(self) -> int:
        return self.readers + self.writers

    @property
    def has_limit(self) -> bool:
        return self.limit is not None or self._readers_max is not None

    def has_room(self, is_reader: bool) -> bool:
        if is_reader and self._readers_max is not None and self.readers >= self._readers_max:
            return False
        if self.limit is None or self.readers + self.writers < self.limit:
            return True
        return not is_reader and self.limit > 0 and self.writers < max(1, self.limit // 4)

    def add(self, is_reader: bool, count: int = 1) -> None:
        if is_reader:
            self.readers += count
        else:
            self.writers += count


class Quota:
    """Thread-safe. `what` names the things in the plural, and `option` the flag that sets their limit, if any."""

    def __init__(self, capacity: Capacity, what: str, option: str | None) -> None:
        self._capacity, self._what, self._option = capacity, what, option
        self._mutex = threading.Lock()
        # Where nobody can be refused, a holder may count itself here instead of taking a place, which needs the mutex.
        self.holders: set[object] | None = None if capacity.has_limit else set()

    def __len__(self) -> int:
        return len(self._capacity) + len(self.holders or ())

    def take(self, is_reader: bool) -> Place:
        """Raises Overloaded."""
        with self._mutex:
            if not self._capacity.has_room(is_reader):
                count = f"readers have {self._capacity.readers}" if is_reader else f"there are {len(self._capacity)}"
                more = f", or raise {self._option}" if self._option else ""
                raise Overloaded(f"{count} open {self._what}; end some of them{more}")
            self._capacity.add(is_reader)
        return Place(self, is_reader)


class Place:
    """One of the things that a quota counts."""

    __slots__ = ("_quota", "is_reader")

    def __init__(self, quota: Quota, is_reader: bool) -> None:
        self._quota: Quota | None = quota
        self.is_reader = is_reader

    def release(self) -> None:
        """Gives the place back to its quota. Any thread may call this, and more than once."""
        if (quota := self._quota) is not None:
            with quota._mutex:
                quota._capacity.add(self.is_reader, -1 if self._quota is quota else 0)
                self._quota = None
