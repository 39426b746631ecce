"""What a node needs of the machine that runs it: clocks, random numbers, a loop, and threads that wait for disks.

system_host.py implements it, and so does the simulator. A seed can therefore replay all code that uses nothing else.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from concurrent import futures
from typing import Protocol, TypeVar

from phantomdb.cluster._ext import Future
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.work import Call
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.store import Store

T = TypeVar("T")
Pass = Callable[[bool, bool, bool], float]  # see Node.run_pass()


class Syncs(Protocol):
    """The syncs of one log; see LogSyncs."""

    @property
    def is_active(self) -> bool: ...
    @property
    def began(self) -> float: ...
    def request(self, wakes: bool) -> None: ...
    def stop(self) -> None: ...


class Writer(Protocol):
    """A LocalReplica, as far as work in its store concerns the host."""

    is_accepting: bool
    is_due: bool


class Host(Protocol):
    calls: deque[Call]  # that wait for the loop's next pass
    now: Callable[[], float]  # monotonic, in seconds

    def epoch_ns(self) -> int:
        """Return the machine's time of day less its monotonic time."""

    def follow_time(self, root: Store, epoch_ns: int | None) -> None:
        """Have the process and the root's commits go by this epoch. With None, commits are stamped just after the
        newest."""

    def random(self, bits: int) -> int: ...

    def free_bytes(self, directory: str) -> int:
        """Raises OSError if the directory is gone or cannot be written."""

    # ---- the loop --------------------------------------------------------------------------------

    @property
    def is_running(self) -> bool: ...

    def start(self, run_pass: Pass, failed: Callable[[BaseException], object]) -> None:
        """Run passes until stop(), or until one of them or a thread raises the error for `failed`."""

    def stop(self) -> None:
        """End the loop, and wait for that."""

    def close(self) -> None:
        """Wait for the work of all threads but those of spawn()."""

    def wake(self) -> None: ...

    def post(self, call: Call) -> None:
        """Have the loop run `call` in its next pass."""

    def wait(self, future: futures.Future[T], timeout_s: float | None) -> T:
        """In another thread, return the result that a posted call sets. Raises TimeoutError."""

    # ---- threads ---------------------------------------------------------------------------------

    def in_thread(self, work: Call, then: Call) -> None:
        """Run `work` in a thread at once, and afterwards `then` in the loop."""

    def in_pool(self, work: Callable[[], T]) -> Future[T]:
        """Run work for a request in one of a few threads."""

    def in_store(self, replica: Writer, work: Callable[[bool], T], /, is_large: bool = False) -> Future[T]:
        """Call work(may_block): at once if it need not wait for a disk, and otherwise in the pool."""

    def spawn(self, work: Call) -> futures.Future[None]:
        """Run work that may hang in a thread of its own. Any thread may call this."""

    # ---- logs ------------------------------------------------------------------------------------

    def open_log(self, log: StoreLog, ended: Callable[[PhantomError | None], object]) -> Syncs: ...

    def watch_log(self, log: StoreLog, woken: Call | None) -> None:
        """Have the loop call `woken` after commits and syncs in the log's present store; with None, no longer."""

    def close_log(self, log: StoreLog) -> None: ...
