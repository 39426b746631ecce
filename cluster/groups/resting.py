"""Replicas at rest give up their logs.

A log is kept for replicas that lag. A leader is quiet only while none does, and its heartbeats tell the followers. So a
quiet replica that has had no entry for a while keeps a log for nobody. The next entry ends the rest.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from phantomdb.cluster.replica import LocalReplica
from phantomdb.core.errors import PhantomError

REST_S = 60.0  # without an entry; shorter pauses are not worth flushing small tables


class Resting:
    def __init__(self) -> None:
        self._newest: dict[int, tuple[int, float]] = {}  # by group: its last entry, and since when that is known

    def look(self, replicas: Iterable[LocalReplica], now: float) -> None:
        """Called every few seconds. The stores' own threads do the work."""
        for replica in replicas:
            with suppress(PhantomError):  # its store is being replaced
                last = replica.log.last
                known, since = self._newest.get(replica.group, (None, now))
                if known != last:
                    self._newest[replica.group] = last, now
                elif now - since >= REST_S and replica.visible == last and replica.raft.is_quiet(now):
                    replica.store.rests_at = last
