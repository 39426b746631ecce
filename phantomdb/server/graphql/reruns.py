"""Runs the queries of users' subscriptions again when their results are out of date.

    a user's subscriptions --> a few at a time, none while the user is in debt --> one queue --> threads for all users

Since no user has more than a few places in the queue, users are served in turns, however many subscriptions one has.
The subscriptions of keys have threads of their own.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.aio_readers import Readers
from phantomdb.query.support.budgets import Budget
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.tables.subscription import Subscription
from phantomdb.server.admission.budgets import run_budgeted

if TYPE_CHECKING:
    from phantomdb.frontends.graphql.frontend import GraphqlResult, GraphqlSubscription
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.service import Service

KEY_THREADS = 4
USER_THREADS = 32  # so that it takes many users with slow subscriptions to keep a quick one waiting
LOOK_S = 1.0  # between two looks whether a subscription that waits for a debt is still wanted


class Reruns:
    """The threads that run the subscriptions of one application again."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self.readers = Readers(ThreadPoolExecutor(KEY_THREADS, "phantomdb-subscriptions"), KEY_THREADS)
        self._of_users = Readers(ThreadPoolExecutor(USER_THREADS, "phantomdb-subscriptions"), USER_THREADS)

    async def take(self, caller: Caller, subscription: GraphqlSubscription) -> GraphqlResult | None:
        """The next result, if there is one. Raises MemoryBudgetExceeded and StatementTimeout."""
        allowance = self._service.allowance(caller)
        if allowance is None:
            return await self.readers.take(_Run(self._service, caller, subscription))
        await allowance.reruns.acquire()
        try:
            while (debt_s := allowance.debt_s) and not subscription.is_closed:
                await asyncio.sleep(min(debt_s, LOOK_S))
        except BaseException:
            allowance.reruns.release()
            raise
        loop = asyncio.get_running_loop()

        def ended(duration_s: float) -> None:
            """In the thread, which goes on even if the subscriber has left."""
            self._of_users.tell(loop, partial(allowance.end_rerun, duration_s))

        run = _Run(self._service, caller, subscription, ended)
        result = await self._of_users.take(run)
        if result is not None and not subscription.is_closed:
            allowance.keep(subscription, "result", run.kept_bytes)
        return result


class _Run(Subscription["GraphqlResult"]):
    """One run of a subscription. It gets half of a request's memory, since the result before it is still there."""

    def __init__(
        self,
        service: Service,
        caller: Caller,
        source: GraphqlSubscription,
        ended: Callable[[float], None] | None = None,
    ) -> None:
        super().__init__(source._catch_up)
        self._watchdog, self._source, self._ended = service.admission.watchdog, source, ended
        self._memory_bytes, self._limit_s = service.memory_bytes(caller), service.timeout_s(caller)
        self.kept_bytes = 0  # that the run has left in memory

    def _take(self) -> GraphqlResult | None:
        if self._memory_bytes is None:
            return self._source._take()
        started_s, cancellation = time.monotonic(), Cancellation()
        stop_timer = self._watchdog.after(self._limit_s, cancellation.expire)
        budget = Budget(self._memory_bytes // 2)
        try:
            return run_budgeted(self._watchdog, budget, cancellation, self._source._take)
        finally:
            self.kept_bytes = budget.used_bytes
            stop_timer()
            if self._ended is not None:
                self._ended(time.monotonic() - started_s)
