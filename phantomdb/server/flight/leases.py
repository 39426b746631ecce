"""What the server keeps between calls. gRPC does not tell when a client is gone, so each thing has a lease, which ends
when it has not been used for a while, or its key is removed."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Generic, TypeVar

if TYPE_CHECKING:
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.admission.watchdog import Watchdog

T = TypeVar("T")
NAME_BYTES = 16
LOOK_S = 0.1  # between two looks whether a call that waits is still wanted


class Lease(Generic[T]):
    def __init__(self, caller: Caller, value: T, seconds: float, release: Callable[[], object]) -> None:
        self.caller, self.value, self.seconds, self.release = caller, value, seconds, release
        self.users = 0
        self.stop_timer: Callable[[], None] = lambda: None
        self.forget_key: Callable[[], None] = lambda: None


class Leases(Generic[T]):
    """Thread-safe. `submit` runs a release for a thread that must not wait."""

    def __init__(self, watchdog: Watchdog, submit: Callable[[Callable[[], object]], object]) -> None:
        self._watchdog, self._submit = watchdog, submit
        self._mutex = threading.Lock()  # guards the leases and their fields
        self._leases: dict[bytes, Lease[T]] = {}

    def __contains__(self, name: bytes) -> bool:
        return name in self._leases

    def add(self, name: bytes, lease: Lease[T], unused_s: float = 0.0) -> None:
        """Keeps a lease under a name, for at least `unused_s` until its first use. If the name is taken, the lease is
        released."""
        with self._mutex:
            if is_new := self._leases.setdefault(name, lease) is lease:
                lease.forget_key = self._watchdog.on_removal(lease.caller, lambda: self.end(name))
                self._start_timer(name, lease, unused_s)
        if not is_new:
            lease.release()

    def _start_timer(self, name: bytes, lease: Lease[T], least_s: float = 0.0) -> None:
        lease.stop_timer = self._watchdog.after(max(lease.seconds, least_s), lambda: self.end(name))

    @contextmanager
    def use(self, name: bytes, caller: Caller) -> Iterator[T | None]:
        """Renews the lease, and delays its release. None: the caller has none of this name."""
        with self._mutex:
            lease = self._leases.get(name)
            if lease is not None and lease.caller == caller:
                lease.users += 1
                lease.stop_timer()
            else:
                lease = None
        if lease is None:
            yield None
            return
        try:
            yield lease.value
        finally:
            with self._mutex:
                lease.users -= 1
                is_last, has_ended = not lease.users, self._leases.get(name) is not lease
                if is_last and not has_ended:
                    self._start_timer(name, lease)
            if is_last and has_ended:
                lease.release()

    def end(self, name: bytes) -> None:
        """Ends a lease without waiting. A lease that is in use is released by its last user."""
        with self._mutex:
            if (lease := self._leases.pop(name, None)) is None:
                return
            lease.stop_timer()
            lease.forget_key()
            if not lease.users:
                self._submit(lease.release)

    def close(self) -> None:
        for name in list(self._leases):
            self.end(name)
