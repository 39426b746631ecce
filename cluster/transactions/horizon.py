"""The horizon of garbage collection. A snapshot on one node reads in any group, so all stores keep the versions that
the oldest snapshot in the cluster needs.

Each node tells the root's leader its oldest snapshot, and gets the oldest of all. Nothing but availability depends on
this: a store refuses to read or validate at a snapshot whose versions it has dropped.

The answer also has the positions of consumers, which only the root stores. A group learns them before the oldest
snapshot that would let it drop their versions, however far its node's replica of the root may lag.
"""

from __future__ import annotations

from contextlib import suppress

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.messages import Horizon
from phantomdb.cluster.transactions.requests import Requests, report
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.core._ext.storage.sharding import keep_versions, oldest_snapshot
from phantomdb.core.errors import NotLeader, PhantomError

REPORT_S = 2.0
SILENT_S = 10.0  # after that, a node's snapshots no longer count


class Horizons:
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
        self.oldest = 0  # the cluster's oldest snapshot, as this node was last told; 0: not known
        self._unadopted = 0  # the last grant that this node's replica of the root did not reach in time
        self._reports: dict[int, tuple[int, float]] = {}  # at the root's leader, by node: (snapshot, when)
        requests.serve(messages.HORIZON, self._answer)
        leaderships.on_begin.append(self._begin)
        tasks.start(self._keep()).then(report)

    def _begin(self, leadership: Leadership) -> None:
        if leadership.group == ROOT:
            self._reports = dict.fromkeys(leadership.replica.raft.members.all, (0, self._host.now()))

    async def _answer(self, node: int, snapshot: int) -> Horizon:
        root = self._leaderships.of(ROOT, is_maintenance=True).replica.store
        now = self._host.now()
        self._reports[node] = snapshot, now
        oldest = min(its for its, when in self._reports.values() if now < when + SILENT_S)
        return Horizon(oldest, self._grants.newest, root.consumer_positions())

    async def _keep(self) -> None:
        while True:
            await self._tasks.sleep(REPORT_S)
            with suppress(PhantomError):
                await self._report()

    async def _report(self) -> None:
        """Tell the root's leader this node's oldest snapshot, and pass the cluster's oldest on to all local stores."""
        engine = self._host.replicas[ROOT].store.engine
        # First: no later snapshot is older. A node that cannot catch up begins none, and must not hold the others back.
        present = max(self._grants.now, engine.visible_timestamp, self._unadopted)
        horizon = await self._leaders.ask(ROOT, messages.HORIZON, min(oldest_snapshot(engine) or present, present))
        self.oldest = horizon.oldest or self.oldest
        for group, replica in self._host.replicas.items() if self.oldest else ():
            if group != ROOT:
                replica.store.told_positions = horizon.consumers
            keep_versions(replica.store.engine, self.oldest)
        try:
            await self._grants.adopt(horizon.grant)  # otherwise an idle node would hold all others back
        except NotLeader:
            self._unadopted = horizon.grant.ts
