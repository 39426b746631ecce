"""The limits of each user hold for all workers together, so the owner counts (../users/allowances.py).

A request of a user costs two calls, one at each end. They are answered from memory, so a worker's event loop waits for
them. What a worker has counted as held ends with its session.
"""

from __future__ import annotations

import asyncio
import itertools
import threading
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Literal

from msgspec import Struct

from phantomdb.cluster.transactions.requests import Method
from phantomdb.server.failures import RateLimited
from phantomdb.server.users.allowances import FREE_S, WAITING_MAX, Allowance, Allowances

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink
    from phantomdb.attached.session import WorkerSession
    from phantomdb.server.options import ServerOptions

FIRST_PAUSE_S, PAUSE_MAX_S = 0.002, 0.05  # of a request that waits for the user's requests at other workers
Action = Literal["begin", "run", "count", "hold", "keep", "release", "charge"]


class Use(Struct, array_like=True):
    """`key`: the worker's number for what is held or kept."""

    subject: str
    action: Action
    key: int = 0
    what: str = ""
    amount: float = 0


class State(Struct, array_like=True):
    """The answer. `is_running`: the request of "begin" or "run" has one of the user's threads."""

    refusal: tuple[str, int] | None  # the arguments of RateLimited
    is_running: bool
    debt_s: float
    refused_s: float


USE = Method("server.use", Use, State)


class Ledger:
    """The owner's side."""

    def __init__(self, options: ServerOptions) -> None:
        self._options, self._allowances, self._mutex = options, Allowances(options), threading.Lock()

    def serve(self, session: WorkerSession) -> None:
        held: dict[int, list[Callable[[], None]]] = {}
        session.handlers.serve(USE, partial(self._use, session.number, held))
        session.on_end.append(partial(self._release_all, held))

    def _release_all(self, held: dict[int, list[Callable[[], None]]]) -> None:
        with self._mutex:
            for key in list(held):
                _release(held, key)

    def _use(self, worker: int, held: dict[int, list[Callable[[], None]]], use: Use) -> State:
        with self._mutex:
            allowance, refusal, is_running = self._allowances.of(use.subject), None, False
            try:
                is_running = self._act(allowance, worker, held, use)
            except RateLimited as error:
                refusal = str(error), error.retry_after_s
                _release(held, use.key)
            return State(refusal, is_running, allowance.debt_s, allowance.refused_s)

    def _act(self, allowance: Allowance, worker: int, held: dict[int, list[Callable[[], None]]], use: Use) -> bool:
        threads = self._options.user_threads
        if use.action in ("begin", "count"):
            allowance.count_request()
        if use.action == "begin":
            held[use.key] = [allowance.hold("requests", threads + WAITING_MAX)]
        if use.action in ("begin", "run") and allowance.held_count("threads") < threads:
            allowance.require_no_debt()  # the earlier requests may have left one
            held[use.key].append(allowance.hold("threads", threads))
            return True
        if use.action == "hold":
            held[use.key] = [allowance.hold(use.what, int(use.amount))]
        elif use.action == "keep":
            held[use.key] = [partial(allowance.forget, (worker, use.key))]
            allowance.keep((worker, use.key), use.what, int(use.amount))
        elif use.action == "release":
            _release(held, use.key)
        elif use.action == "charge":
            allowance.charge(use.amount)
        return False


def _release(held: dict[int, list[Callable[[], None]]], key: int) -> None:
    for release in held.pop(key, ()):
        release()


_keys = itertools.count(1)


class _SharedAllowance(Allowance):
    """A worker's side, for one user. Its own semaphore lets only a few of the waiting requests ask again."""

    def __init__(self, options: ServerOptions, link: OwnerLink, subject: str) -> None:
        super().__init__(options)
        self._link, self._subject = link, subject
        self._kept: dict[object, int] = {}

    def _use(self, action: Action, key: int = 0, what: str = "", amount: float = 0) -> State:
        state = self._link.call(USE, Use(self._subject, action, key, what, amount))
        if state.refusal is not None:
            raise RateLimited(*state.refusal)
        return state

    def _releasing(self, key: int) -> Callable[[], None]:
        """Returns what releases a hold, the first time that it is called. Until then this object is not at rest."""
        keys, self._held["holds"] = [key], self._held["holds"] + 1

        def release() -> None:
            if keys:
                self._held["holds"] -= 1
                self._use("release", keys.pop())

        return release

    async def begin(self, patience_s: float) -> Callable[[], None]:
        key = next(_keys)
        is_running, release = self._use("begin", key).is_running, self._releasing(key)
        try:
            if not is_running:
                async with asyncio.timeout(patience_s), self._running:
                    await self._await_thread(key)
        except BaseException as error:
            release()
            if isinstance(error, TimeoutError):
                raise RateLimited("the earlier requests of this user are still running (--user-threads)") from None
            raise
        return release

    async def _await_thread(self, key: int) -> None:
        pause_s = FIRST_PAUSE_S
        while not self._use("run", key).is_running:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    def count_request(self) -> None:
        self._use("count")

    def keep(self, subscription: object, what: str, size_bytes: int) -> None:
        self._use("keep", self._kept.setdefault(subscription, next(_keys)), what, size_bytes)

    def forget(self, subscription: object) -> None:
        if key := self._kept.pop(subscription, 0):
            self._use("release", key)

    def charge(self, duration_s: float) -> None:
        if duration_s > FREE_S:
            self._use("charge", amount=duration_s)

    @property
    def debt_s(self) -> float:
        return self._use("charge").debt_s

    @property
    def refused_s(self) -> float:
        return self._use("charge").refused_s

    def hold(self, what: str, most: int) -> Callable[[], None]:
        key = next(_keys)
        self._use("hold", key, what, most)
        return self._releasing(key)


class SharedAllowances(Allowances):
    """A worker's side."""

    def __init__(self, options: ServerOptions, link: OwnerLink) -> None:
        super().__init__(options)
        self._link = link

    def new_allowance(self, subject: str) -> Allowance:
        return _SharedAllowance(self._options, self._link, subject)
