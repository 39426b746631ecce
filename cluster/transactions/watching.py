"""Wakes a node's change feeds when something is committed anywhere, so that they need not ask again and again.

While a feed waits, each group's leader has one request of this node, which it answers at its next commit.
"""

from __future__ import annotations

import threading
from contextlib import suppress
from math import inf

from msgspec import Struct

from phantomdb.cluster.frames import GroupNumber
from phantomdb.cluster.messages import Number
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leaderships
from phantomdb.cluster.transactions.requests import Method, Requests, report
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.core.errors import PhantomError

RETRY_S = 0.2


class Newer(Struct, frozen=True, array_like=True):
    """Asks for the timestamp of the group's newest entry. The answer comes once that timestamp is above `after`."""

    group: GroupNumber
    after: Number


NEWER = Method("newer", Newer, int, timeout_s=inf, is_repeatable=True)


class CommitWatcher:
    def __init__(
        self,
        host: AgentHost,
        tasks: Tasks,
        requests: Requests,
        leaders: Leaders,
        leaderships: Leaderships,
        grants: TimestampGrants,
    ) -> None:
        self._host, self._tasks, self._leaders, self._leaderships, self._grants = (
            host,
            tasks,
            leaders,
            leaderships,
            grants,
        )
        self._waiting: dict[threading.Event, int] = {}  # with the timestamp that each has seen
        self._asking: set[int] = set()  # the groups that have a request
        self._newest = 0  # the newest timestamp that any group has named
        requests.serve(NEWER, self._answer)

    async def _answer(self, _node: int, asked: Newer) -> int:
        leadership = self._leaderships.of(asked.group)
        await leadership.committed((asked.after | 1) + 1)
        return leadership.replica.visible & ~1

    async def watch(self, after: int, changed: threading.Event) -> None:
        """Set `changed` once anything is committed after this timestamp; see Router.watch()."""
        self._waiting = {other: seen for other, seen in self._waiting.items() if not other.is_set()} | {changed: after}
        self._tell()
        for group in {*self._host.groups()} - self._asking:
            self._asking.add(group)
            self._tasks.start(self._ask(group)).then(report)

    async def _ask(self, group: int) -> None:
        try:
            while seen := [after for changed, after in self._waiting.items() if not changed.is_set()]:
                try:
                    newest = await self._leaders.ask(group, NEWER, Newer(group, min(seen)))
                    self._newest = max(self._newest, newest)
                    self._tell()
                except PhantomError:  # nothing is committed there meanwhile
                    await self._tasks.sleep(RETRY_S)
        finally:
            self._asking.discard(group)

    def turn(self) -> None:
        if self._waiting:
            self._tell()

    def _tell(self) -> None:
        newest = max(self._newest, self._host.replicas[ROOT].visible & ~1)
        if due := [changed for changed, after in self._waiting.items() if after < newest]:
            for changed in due:
                del self._waiting[changed]
            self._tasks.start(self._wake(due, self._newest)).then(report)

    async def _wake(self, due: list[threading.Event], newest: int) -> None:
        if self._grants.now < newest:
            with suppress(PhantomError):  # the feed finds nothing, and watches again
                await self._grants.take()
        for changed in due:
            changed.set()
