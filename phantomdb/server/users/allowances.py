"""The limits of each user, so that one cannot starve the others. Everything here runs in the event loop.

Requests and seconds of work are token buckets that hold a minute's worth and refill evenly. The cost of a request is
known only at its end, so it may leave a debt, and the user's next requests are refused until that is paid.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.query.errors import MemoryBudgetExceeded
from phantomdb.server.failures import RateLimited

if TYPE_CHECKING:
    from phantomdb.server.options import ServerOptions

FREE_S = 0.02  # of each request: the rate limits short ones, and a busy server slows them all
WAITING_MAX = 100  # requests of one user that wait for the earlier ones
LARGE_BYTES = 64 << 10  # a subscription that keeps less is not ended for the memory of the others
PRUNED_FROM = 1000  # users; from here on those at rest are forgotten whenever their number doubles


class _Bucket:
    __slots__ = ("_at_s", "_level", "_size")

    def __init__(self, per_minute: float) -> None:
        self._size = self._level = per_minute
        self._at_s = time.monotonic()

    def add(self, amount: float) -> None:
        now_s = time.monotonic()
        self._level = min(self._size, self._level + (now_s - self._at_s) * self._size / 60) + amount
        self._at_s = now_s

    def wait_s(self, level: float | None = None) -> float:
        """How long it takes until it has this level; None: until it is full."""
        self.add(0)
        return max(0.0, ((self._size if level is None else level) - self._level) * 60 / self._size)


class Allowance:
    """What one user may still use: requests, working time and threads."""

    def __init__(self, options: ServerOptions) -> None:
        self._options = options
        self._requests, self._work = _Bucket(options.user_requests_per_minute), _Bucket(options.user_seconds_per_minute)
        self._running = asyncio.Semaphore(options.user_threads)
        self.reruns = asyncio.Semaphore(max(1, options.user_threads // 2))  # of subscriptions, at a time
        self._held = Counter[str]()
        self._kept_bytes: dict[object, dict[str, int]] = {}  # by subscription, and by what it keeps

    async def begin(self, patience_s: float) -> Callable[[], None]:
        """Counts a request, and waits while too many others of the user run. Call the result at its end. Raises
        RateLimited."""
        self.count_request()
        release = self.hold("requests", self._options.user_threads + WAITING_MAX)
        try:
            if not self._running.locked():
                await self._running.acquire()
            else:
                async with asyncio.timeout(patience_s):
                    await self._running.acquire()
        except BaseException as error:
            release()
            if isinstance(error, TimeoutError):
                raise RateLimited("the earlier requests of this user are still running (--user-threads)") from None
            raise

        def end() -> None:
            self._running.release()
            release()

        try:
            self.require_no_debt()  # the earlier requests may have left one
        except RateLimited:
            end()
            raise
        return end

    def count_request(self) -> None:
        """Raises RateLimited."""
        if wait_s := self._requests.wait_s(1):
            raise RateLimited(
                f"a user may send {self._options.user_requests_per_minute:,} requests a minute "
                "(--user-requests-per-minute)",
                wait_s,
            )
        self._requests.add(-1)
        self.require_no_debt()

    def require_no_debt(self) -> None:
        if wait_s := self.debt_s:
            raise RateLimited(
                f"the requests of a user may work for {self._options.user_seconds_per_minute:g} s a "
                "minute (--user-seconds-per-minute)",
                wait_s,
            )

    def keep(self, subscription: object, what: str, size_bytes: int) -> None:
        """Notes the memory that a subscription keeps for its request or its last result, until forget(). Together a
        user's subscriptions may keep as much as the user's running requests may take. Raises MemoryBudgetExceeded."""
        self._kept_bytes.setdefault(subscription, {})[what] = size_bytes
        most = self._options.user_threads * self._options.user_memory_bytes
        if size_bytes >= LARGE_BYTES and sum(sum(kept.values()) for kept in self._kept_bytes.values()) > most:
            raise MemoryBudgetExceeded(
                f"the subscriptions of a user may keep {most / (1 << 20):g} MiB of memory together: end some, or ask "
                "for fewer rows"
            )

    def forget(self, subscription: object) -> None:
        self._kept_bytes.pop(subscription, None)

    def end_rerun(self, duration_s: float) -> None:
        self.charge(duration_s)
        self.reruns.release()

    def charge(self, duration_s: float) -> None:
        if duration_s > FREE_S:
            self._work.add(FREE_S - duration_s)

    @property
    def debt_s(self) -> float:
        """How long the user has to wait for what has been charged."""
        return self._work.wait_s(0)

    @property
    def refused_s(self) -> float:
        """How long the user's requests will be refused."""
        return max(self.debt_s, self._requests.wait_s(1))

    def held_count(self, what: str) -> int:
        return self._held[what]

    def hold(self, what: str, most: int) -> Callable[[], None]:
        """Counts one more of `what`, until the result is called for the first time. Raises RateLimited."""
        if self._held[what] >= most:
            raise RateLimited(f"a user may have {most:,} {what} at a time")
        self._held[what] += 1
        is_held = True

        def release() -> None:
            nonlocal is_held
            self._held[what] -= is_held
            is_held = False

        return release

    @property
    def is_at_rest(self) -> bool:
        """Whether a new one would be the same."""
        return not (self._held.total() or self._requests.wait_s() or self._work.wait_s())


class Allowances:
    def __init__(self, options: ServerOptions) -> None:
        self._options = options
        self._by_subject: dict[str, Allowance] = {}
        self._pruned_at = PRUNED_FROM

    def of(self, subject: str) -> Allowance:
        allowance = self._by_subject.get(subject)
        if allowance is None:
            if len(self._by_subject) >= self._pruned_at:
                self._by_subject = {name: one for name, one in self._by_subject.items() if not one.is_at_rest}
                self._pruned_at = max(PRUNED_FROM, 2 * len(self._by_subject))
            allowance = self._by_subject[subject] = self.new_allowance(subject)
        return allowance

    def new_allowance(self, _subject: str) -> Allowance:
        return Allowance(self._options)
