"""The timestamp oracle: the root's leader gives out timestamp grants, each of which reserves a range of timestamps.

    the root's stamps   ..  i          .  . .            .              the successor's
    timestamps        ---------[t range]-------[t range]--------|-------------------->
                                                              bound

Ranges stay below a bound that is in the log, and the next leader begins there. So time never goes back, whatever the
clocks show. While nothing is sharded there are neither ranges nor a bound, and a grant is only an entry of the root.
"""

from __future__ import annotations

from functools import partial

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.messages import GRANT, GrantAnswer, TimestampGrant
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.core._ext.storage.sharding import TIMESTAMP_RANGE, LeadingEngine, decode, encode
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.timestamps import LOGICAL_BITS

BOUND_KEY = b"mbound"
AHEAD = 500 << LOGICAL_BITS  # how far ahead a new bound is; less than an election takes
MOST_AHEAD = 4000 << LOGICAL_BITS  # ... while the root's commits are slow


class TimestampOracle:
    """Answers the requests for timestamp grants while this node leads the root. Once there are groups, each answer
    also renews the follower's lease on the root."""

    def __init__(self, tasks: Tasks, requests: Requests, leaderships: Leaderships, grants: TimestampGrants) -> None:
        self._tasks, self._leaderships, self._grants = tasks, leaderships, grants
        self._found = 0  # the bound when this node was last elected
        self._term: _OracleTerm | None = None
        requests.serve(GRANT, self._answer)
        leaderships.on_begin.append(self._begin)

    def before_leading(self, store: Store) -> None:
        """Read the bound of the previous leaders, so that all new timestamps are above it. Called when the root's
        replica is elected, before its store takes commits."""
        engine = LeadingEngine(store.engine, ROOT, leads=False)
        rows = decode(engine.get(encode([(BOUND_KEY, None)]), 0, True))
        self._found = int.from_bytes(rows[0][1] or b"", "little") if rows else 0
        engine.adopt(self._found)

    def _begin(self, leadership: Leadership) -> None:
        if leadership.group == ROOT:
            self._grants.advance(self._found)  # groups may have committed anything below it
            self._term = _OracleTerm(self._tasks, leadership, self._grants, self._found)

    @property
    def is_running(self) -> bool:
        """Whether this node leads the root, so that TimestampGrants.now covers all granted ranges. Any thread may read
        this."""
        term = self._term
        return term is not None and not term.leadership.is_over

    async def _answer(self, node: int, needs_range: bool) -> GrantAnswer:
        leadership, term = self._leaderships.of(ROOT), self._term
        assert term is not None
        await leadership.confirm()
        if not (needs_range or term.bound):
            return GrantAnswer(0, leadership.replica.visible, leadership.term)
        # The lease comes first, so that the grant names every entry that may be committed without the follower.
        lease_s = leadership.lease_to(node)
        grant = await term.next_grant()
        return GrantAnswer(grant.ts, grant.index, grant.term, lease_s)


class _OracleTerm:
    """The oracle's state in one term of the root's leader."""

    def __init__(self, tasks: Tasks, leadership: Leadership, grants: TimestampGrants, bound: int) -> None:
        self._tasks, self.leadership, self._grants = tasks, leadership, grants
        self.bound = bound  # the newest bound that is committed
        self._ahead = AHEAD
        self._asked = 0  # the timestamp of the last request
        self._next: Future[TimestampGrant] | None = None
        self._extension: Future[None] | None = None

    def next_grant(self) -> Future[TimestampGrant]:
        """Return the next grant. All requests of one pass of the loop share it."""
        if self._next is None:
            self._next = self._tasks.start(self._issue())
        return self._next

    async def _issue(self) -> TimestampGrant:
        leadership, self._next = self.leadership, None
        participant = await leadership.participant()
        while True:
            leadership.require()
            ts, index = participant.reserve_range(self.bound)
            # Grants wait for the commit of a new bound. So it pays to log one early only between rare requests.
            margin, self._asked = min(2 * (ts - self._asked), self._ahead // 2), ts
            is_near = index is None or ts + margin > self.bound
            if is_near and (self._extension is None or self._extension.is_done):
                self._extension = self._tasks.start(self._extend(ts + self._ahead))
            if index is not None:
                break
            assert self._extension is not None
            await self._extension
        await leadership.committed(index)
        grant = TimestampGrant(ts, index, leadership.term)
        await self._grants.adopt(grant)
        self._grants.advance(ts + TIMESTAMP_RANGE - 2)  # so a snapshot here needs no grant of its own
        return grant

    async def _extend(self, bound: int) -> None:
        """Commit a higher bound. If that is slow, the next one lies further ahead: a bound that the clock has passed
        when it is committed allows no grant."""
        leadership, began = self.leadership, self._tasks.now()
        participant = await leadership.participant()
        write = partial(participant.write, [(BOUND_KEY, bound.to_bytes(8, "little"))], 0)
        await leadership.committed(await leadership.in_store(write))
        took = round(1000 * (self._tasks.now() - began)) << LOGICAL_BITS
        self.bound, self._ahead = bound, min(max(AHEAD, 3 * took), MOST_AHEAD)
