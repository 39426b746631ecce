"""Futures, and the running of coroutines that await them."""

from collections.abc import Callable, Coroutine, Generator
from typing import Generic, TypeVar

_T = TypeVar("_T")

class Future(Generic[_T]):
    """A value or an error that comes later. Only the first call of set() or fail() counts."""
    @property
    def is_done(self) -> bool: ...
    @property
    def value(self) -> _T: ...
    @property
    def error(self) -> Exception | None: ...
    def set(self, value: _T) -> None: ...
    def fail(self, error: Exception) -> None: ...
    def then(self, callback: Callable[[Future[_T]], object]) -> None:
        """Has `callback` called when the future is done; at once if it is done already."""
    def result(self) -> _T: ...
    def __await__(self) -> Generator[Future[_T], None, _T]: ...

class Tasks:
    """Runs coroutines and their timers. `clock` is monotonic. Timers are only as exact as run() is frequent: it is
    called at least at each tick of the node."""
    def __init__(self, clock: Callable[[], float]) -> None: ...
    @property
    def now(self) -> Callable[[], float]: ...
    def start(self, work: Coroutine[object, None, _T]) -> Future[_T]:
        """Begins a coroutine in the next run(), and returns the future for its result."""
    def sleep(self, seconds: float, *, is_exact: bool = False) -> Future[None]:
        """Returns a future that is done after that time. With `is_exact` the host wakes for it, even between two
        ticks."""
    def within(self, seconds: float, future: Future[_T]) -> Future[bool]:
        """Returns a future that says whether `future` was done within that time."""
    def due(self) -> float:
        """Returns when the next sleep ends."""
    def alarm(self) -> float:
        """Returns when the next exact sleep ends."""
    def run(self) -> None:
        """Runs all tasks that can go on, until each of them waits."""
    def close(self) -> None:
        """Drops all tasks, and any that are started later."""
