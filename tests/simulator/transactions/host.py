"""The Host and the transport of a simulated node. Both last from one start of its process to the next crash.

Nothing runs concurrently: the work of a thread is one event, at a time that the seed decides.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from concurrent import futures
from functools import partial
from math import inf
from typing import Protocol, TypeVar

from phantomdb.cluster.frames import Received
from phantomdb.cluster.runtime.host import Pass, Writer
from phantomdb.cluster.runtime.messaging import DECODERS, Messaging
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.work import Call
from phantomdb.core._ext.storage.sharding import LeadingEngine
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.router import ROOT
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.timestamps import COUNTER_BITS, LOGICAL_BITS
from tests.simulator.threads import ThreadedProcess

T = TypeVar("T")
# The engine stamps the root's commits by the real clock unless the floor is higher. In the year 2200 it always is.
EPOCH_S = 7_258_118_400
EARLIEST_S = EPOCH_S - 86_400  # stands for 1970, while a node does not know its cluster's time
INSTANT_S = 1e-6
RETRY_S = 0.01  # of work in a store whose commits are paused


class Wires(Protocol):
    """The cluster around a node (cluster.py)."""

    slow_share: float  # of the engine's calls, which wait for a disk

    def connected(self, node: int) -> dict[int, int]: ...
    def send(self, source: int, target: int, frame: bytes) -> None: ...


class SimulatedMachine(ThreadedProcess):
    clock_error_s = 0.0  # of its time of day, which then runs at the rate of its monotonic clock
    free_bytes = 1 << 40

    def after_pass(self) -> None:
        """For checkers."""


class SimulatedHost:
    """Implements Host."""

    def __init__(self, machine: SimulatedMachine, wires: Wires) -> None:
        self._machine, self._wires, self._life = machine, wires, machine.life
        self._random = machine.world.random
        self.now: Callable[[], float] = machine.now
        self.calls: deque[Call] = deque()
        self._epoch_s = EPOCH_S + machine.world.now - machine.now()
        self._followed: tuple[Store, int | None] | None = None
        self._run_pass: Pass | None = None
        self._next_pass = inf  # in the world's time

    def epoch_ns(self) -> int:
        return round((self._epoch_s + self._machine.clock_error_s) * 1e9)

    def follow_time(self, root: Store, epoch_ns: int | None) -> None:
        self._followed = root, epoch_ns

    def _set_clock(self) -> None:
        if self._followed is not None and self._followed[0].term.leads:
            root, epoch_ns = self._followed
            seconds = EARLIEST_S if epoch_ns is None else self.now() + epoch_ns / 1e9
            milliseconds, microseconds = divmod(int(seconds * 1e6), 1000)
            LeadingEngine(root.engine, ROOT).adopt(milliseconds << LOGICAL_BITS | microseconds << COUNTER_BITS)

    def random(self, bits: int) -> int:
        return self._random.getrandbits(bits)

    def free_bytes(self, _directory: str) -> int:
        return self._machine.free_bytes

    # ---- the loop --------------------------------------------------------------------------------

    @property
    def is_running(self) -> bool:
        return self._run_pass is not None

    def start(self, run_pass: Pass, _failed: Callable[[BaseException], object]) -> None:
        """An error of a pass ends the whole run."""
        self._run_pass = run_pass
        self.wake()

    def stop(self) -> None:
        self._run_pass = None

    def close(self) -> None:
        pass

    def run_pass(self) -> None:
        if self._run_pass is not None:
            self._set_clock()
            self._plan_pass((self._run_pass(True, False, True) - self.now()) / self._machine.clock_rate)
            self._machine.after_pass()

    def _plan_pass(self, delay_s: float) -> None:
        delay_s = max(delay_s, 0) + INSTANT_S
        if self.is_running and (at := self._machine.world.now + delay_s) < self._next_pass:
            self._next_pass = at
            self._machine.plan(delay_s, self._planned_pass, at)

    def _planned_pass(self, at: float) -> None:
        if at == self._next_pass:
            self._next_pass = inf
            self.run_pass()

    def wake(self) -> None:
        self._plan_pass(0)

    def post(self, call: Call) -> None:
        self.calls.append(call)
        self.wake()

    def wait(self, future: futures.Future[T], _timeout_s: float | None) -> T:
        while self.calls:
            self.calls.popleft()()
        return future.result(0)

    # ---- threads ---------------------------------------------------------------------------------

    def later(self, work: Call, syncs: float = 0.5) -> None:
        """Run work after about the time of so many syncs."""

        def run() -> None:
            self._set_clock()
            work()
            self.run_pass()

        if self._life == self._machine.life:
            self._machine.plan(self._machine.sync_s * syncs * (0.5 + self._random.random()), run)

    def in_thread(self, work: Call, then: Call) -> None:
        self.later(lambda: (work(), then()))

    def in_pool(self, work: Callable[[], T]) -> Future[T]:
        future: Future[T] = Future()
        self.later(partial(_complete, future, work))
        return future

    def in_store(self, replica: Writer, work: Callable[[bool], T], /, is_large: bool = False) -> Future[T]:
        """The seed decides which calls are slow, so that the engine's threads have no say in the run."""
        future: Future[T] = Future()

        def run() -> None:
            if replica.is_accepting:
                _complete(future, partial(work, True))
                replica.is_due = True
            else:  # it would block
                self.later(run, RETRY_S / self._machine.sync_s)

        if is_large or self._random.random() < self._wires.slow_share:
            self.later(run, self._random.choice([0.5, 5, 50]))
        else:
            run()
        return future

    def spawn(self, work: Call) -> futures.Future[None]:
        ended: futures.Future[None] = futures.Future()
        self.in_thread(work, partial(ended.set_result, None))
        return ended

    # ---- logs ------------------------------------------------------------------------------------

    def open_log(self, log: StoreLog, ended: Callable[[PhantomError | None], object]) -> _Syncs:
        return _Syncs(self, log, ended)

    def watch_log(self, log: StoreLog, woken: Call | None) -> None:
        """All commits come through in_store()."""

    def close_log(self, log: StoreLog) -> None:
        pass


def _complete(future: Future[T], work: Callable[[], T]) -> None:
    try:
        future.set(work())
    except Exception as error:
        future.fail(error)


class _Syncs:
    is_active = False

    def __init__(self, host: SimulatedHost, log: StoreLog, ended: Callable[[PhantomError | None], object]) -> None:
        self._host, self._log, self._ended = host, log, ended
        self.began = inf
        self._wakes = False

    def request(self, wakes: bool) -> None:
        self._wakes |= wakes or self._log.has_unsaved_state()
        if self.began == inf:
            self.began = self._host.now()
            self._host.later(self._end, 1)

    def stop(self) -> None:
        self.began = inf

    def _end(self) -> None:
        if self.began < inf:
            self._log.sync()
            wakes, self._wakes, self.began = self._wakes, False, inf
            if wakes:
                self._ended(None)


class SimulatedTransport(Messaging):
    """A frame is its kind and its body."""

    def __init__(self, wires: Wires) -> None:
        self._wires, self.refused = wires, 0
        self.arrived: list[bytes] = []
        self._known: set[int] = set()
        self._connections: dict[int, int] = {}

    def connect(self, replica: int, _address: str) -> None:
        self._known.add(replica)

    def forget(self, replica: int) -> None:
        self._known.discard(replica)

    def connected(self) -> set[int]:
        before, self._connections = self._connections, self._wires.connected(self.node)
        return {node for node, connection in self._connections.items() if before.get(node) == connection} & self._known

    def receive(self) -> list[Received]:
        frames, self.arrived = self.arrived, []
        return [message for frame in frames for message in DECODERS[frame[:1]](memoryview(frame)[1:])]

    def _nodes(self) -> Iterable[int]:
        return sorted(self._known)

    def _send_control(self, node: int, kind: bytes, body: bytes) -> bool:
        if node in self._known:
            self._wires.send(self.node, node, kind + body)
        return node in self._known

    _send_bulk = _send_control
