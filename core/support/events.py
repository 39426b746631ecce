"""Waiting for descriptors, and waking a thread that waits: eventfd and epoll, or their twins (system.py)."""

from __future__ import annotations

import contextlib
import os
import select
import threading
from math import ceil
from typing import Protocol

from phantomdb.core.support.system import IS_PORTABLE

READABLE, WRITABLE = select.POLLIN, select.POLLOUT  # epoll has the same numbers
_ONE = (1).to_bytes(8, "little")
_PIPE_BYTES = 1 << 16


class Waker:
    """Wakes a thread that waits for file descriptors. `read_fd` is readable from wake() until clear(). An extension
    wakes by writing a 1 of 64 bits to `write_fd`."""

    def __init__(self) -> None:
        if IS_PORTABLE:
            self.read_fd, self.write_fd = os.pipe()
            os.set_blocking(self.read_fd, False)
            os.set_blocking(self.write_fd, False)
        else:
            self.read_fd = self.write_fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)

    def wake(self) -> None:
        try:
            os.write(self.write_fd, _ONE)
        except BlockingIOError:  # a full pipe is readable already
            pass

    def clear(self) -> None:
        """Call it only when `read_fd` is readable."""
        os.read(self.read_fd, _PIPE_BYTES if IS_PORTABLE else len(_ONE))

    def watch(self, poller: Poller) -> None:
        """Have the poller report each wake(). Call rearm() after each report, and never clear()."""
        poller.register(self.read_fd, READABLE if IS_PORTABLE else READABLE | select.EPOLLET)

    def rearm(self) -> None:
        if IS_PORTABLE:  # epoll reports the edge, which saves this read and its release of the GIL
            self.clear()

    def close(self) -> None:
        for descriptor in {self.read_fd, self.write_fd} - {-1}:
            os.close(descriptor)
        self.read_fd = self.write_fd = -1


class Poller(Protocol):
    """What we use of select.epoll. One thread polls, and any may change what it waits for."""

    def register(self, descriptor: int, events: int, /) -> None: ...
    def modify(self, descriptor: int, events: int, /) -> None: ...
    def unregister(self, descriptor: int, /) -> None: ...
    def poll(self, timeout_s: float | None, /) -> list[tuple[int, int]]: ...
    def close(self) -> None: ...


def new_poller() -> Poller:
    return PortablePoller() if IS_PORTABLE else select.epoll()


class PortablePoller:
    """A Poller made of poll(), whose time grows with the number of descriptors. It may return early with no events."""

    def __init__(self) -> None:
        self._poll = select.poll()
        self._changed = Waker()  # poll() sees a change only when it is called anew
        self._poll.register(self._changed.read_fd, READABLE)
        self._mutex = threading.Lock()  # against a wake() while it closes
        self._is_waiting = False

    def register(self, descriptor: int, events: int, /) -> None:
        self._poll.register(descriptor, events)
        self._interrupt()

    def modify(self, descriptor: int, events: int, /) -> None:
        self._poll.modify(descriptor, events)
        self._interrupt()

    def unregister(self, descriptor: int, /) -> None:
        with contextlib.suppress(KeyError):  # poll() has found it closed
            self._poll.unregister(descriptor)

    def _interrupt(self) -> None:
        with self._mutex:
            if self._is_waiting and self._changed.write_fd >= 0:
                self._changed.wake()

    def poll(self, timeout_s: float | None, /) -> list[tuple[int, int]]:
        self._is_waiting = True
        try:
            found = self._poll.poll(None if timeout_s is None else ceil(timeout_s * 1000))
        finally:
            self._is_waiting = False
        events = []
        for descriptor, event in found:
            if descriptor == self._changed.read_fd:
                self._changed.clear()
            elif event & select.POLLNVAL:  # it was closed; epoll forgets such a one, too
                self.unregister(descriptor)
            else:
                events.append((descriptor, event))
        return events

    def close(self) -> None:
        with self._mutex:
            self._changed.close()
