"""The subscriber's side of all kinds of subscriptions; the hub behind them is feeds/hub.py."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Generic, Self, TypeVar

from phantomdb.core.errors import PhantomError
from phantomdb.core.support.resource import Resource
from phantomdb.core.support.stopping import waiting
from phantomdb.query.values.outputs import Form, python_rows

T = TypeVar("T")


class Subscription(Resource, Generic[T]):
    """A subscription. Iterate over it, or set `_on_ready` and call _take(). Use it in one thread at a time. Iteration
    ends after `timeout_s` without an item. `catch_up`: takes into account everything committed before its call."""

    def __init__(self, catch_up: Callable[[], object], timeout_s: float | None = None) -> None:
        self._catch_up, self._timeout_s = catch_up, timeout_s
        self._woken: threading.Event | None = None  # wakes threads waiting in next()
        self._error: PhantomError | None = None
        self.is_closed = False
        self._on_ready: Callable[[], object] | None = None  # called in another thread; be quick, do not raise
        self._form: Form = python_rows  # of the rows in its items; set it before the first _take()

    def _take(self) -> T | None:
        """What has happened since the last call, or None. After it has returned something, the subscriber is woken when
        there is more. An error ends the subscription."""
        raise NotImplementedError

    def close(self) -> None:
        """Ends the subscription, from any thread; waiting callers get nothing more."""
        self.is_closed = True
        self._wake()

    def _wake(self) -> None:
        """Signals that there may be something to take."""
        if (woken := self._woken) is not None:
            woken.set()
        if self._on_ready is not None:
            self._on_ready()

    def _fail(self, error: PhantomError) -> None:
        """Makes the next _take() raise this error."""
        self._error = error
        self._wake()

    def _check(self) -> None:
        if self._error is not None:
            self.close()
            raise self._error

    def next(self, timeout_s: float | None = None) -> T | None:
        """Waits for an item of _take(); everything committed before this call is taken into account. None: the time is
        up, or the subscription was closed."""
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        woken = self._woken = self._woken or threading.Event()
        self._catch_up()
        while not self.is_closed:
            woken.clear()
            item = self._take()
            if item is not None:
                return item
            left_s = None if deadline is None else deadline - time.monotonic()
            if left_s is not None and left_s <= 0:
                return None
            with waiting():
                woken.wait(left_s)
        return None

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        if (item := self.next(self._timeout_s)) is None:
            raise StopIteration
        return item

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
