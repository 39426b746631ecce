"""Leases: what the server keeps between the requests of a client that has no lasting connection, such as a transaction
or a result. Nothing tells when that client is gone, so a lease ends when it has not been used for a while, or when its
caller is no longer admitted."""

from __future__ import annotations

import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Generic, TypeVar

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.admission.watchdog import Watchdog

T = TypeVar("T")


class Lease(Generic[T]):
    """`release` frees the value, once the lease has ended and is not in use."""

    def __init__(self, name: Hashable, caller: Caller, value: T, seconds: float, release: Callable[[], object]) -> None:
        self.name, self.caller, self.value, self.seconds, self.release = name, caller, value, seconds, release
        self.users = 0
        self.watches = ExitStack()
        self.stop_timer: Callable[[], None] = lambda: None


class Leases(Generic[T]):
    """Thread-safe. `submit` runs a release for a thread that must not wait."""

    def __init__(self, watchdog: Watchdog, submit: Callable[[Callable[[], object]], object]) -> None:
        self._watchdog, self._submit = watchdog, submit
        self._mutex = threading.Lock()  # guards the leases and their fields
        self._leases: dict[Hashable, Lease[T]] = {}  # the least recently used is first

    def __contains__(self, name: Hashable) -> bool:
        return name in self._leases

    def __len__(self) -> int:
        return len(self._leases)

    def idle(self) -> list[Lease[T]]:
        """Those that are not in use, the least recently used first."""
        with self._mutex:
            return [lease for lease in self._leases.values() if not lease.users]

    def add(self, lease: Lease[T], term: Term | None = None, unused_s: float = 0.0) -> None:
        """Keeps a lease, for at least `unused_s` until its first use, and no longer than `term`. If its name is taken,
        the lease is released."""
        end = partial(self.end, lease.name)
        if term is not None:
            lease.watches.callback(term.watch(end))
        with self._mutex:
            if is_new := self._leases.setdefault(lease.name, lease) is lease:
                lease.watches.callback(self._watchdog.on_removal(lease.caller, end))
                lease.stop_timer = self._watchdog.after(max(lease.seconds, unused_s), end)
        if not is_new:
            lease.watches.close()
            lease.release()
        elif term is not None and term.is_over:  # the watch may have come before the lease
            end()

    def take(self, name: Hashable, caller: Caller) -> Lease[T] | None:
        """Stops the lease's time, and delays its release, until give_back(). None: the caller has none of this name."""
        with self._mutex:
            if (lease := self._leases.get(name)) is None or lease.caller != caller:
                return None
            lease.users += 1
            lease.stop_timer()
            self._leases[name] = self._leases.pop(name)
            return lease

    def give_back(self, lease: Lease[T]) -> None:
        """Renews the lease. If it has ended meanwhile, its last user releases it."""
        with self._mutex:
            lease.users -= 1
            if lease.users:
                return
            if self._leases.get(lease.name) is lease:
                lease.stop_timer = self._watchdog.after(lease.seconds, partial(self.end, lease.name))
                return
        lease.release()

    @contextmanager
    def use(self, name: Hashable, caller: Caller) -> Iterator[T | None]:
        """take() and give_back() around a block."""
        lease = self.take(name, caller)
        try:
            yield None if lease is None else lease.value
        finally:
            if lease is not None:
                self.give_back(lease)

    def end(self, name: Hashable) -> None:
        """Ends a lease without waiting."""
        if (lease := self._remove(name)) is not None:
            self._submit(lease.release)

    def close(self) -> None:
        """Ends all, and releases those that are not in use."""
        for lease in filter(None, map(self._remove, list(self._leases))):
            lease.release()

    def _remove(self, name: Hashable) -> Lease[T] | None:
        """Returns the lease if its release is due."""
        with self._mutex:
            if (lease := self._leases.pop(name, None)) is None:
                return None
            lease.stop_timer()
            is_due = not lease.users
        lease.watches.close()
        return lease if is_due else None
