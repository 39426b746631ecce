"""Idle replicas truncate their logs, and free the space of dead values and versions (core/storage/background.py).

A log is kept for replicas that lag. A leader is quiet only while no replica lags, and its heartbeats tell the
followers. So a quiet replica that has written next to nothing for a while keeps a log for nobody. The replica then
*rests*, until the next entry.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from phantomdb.cluster.replica import LocalReplica
from phantomdb.core.errors import PhantomError

REST_S = 30.0  # shorter pauses are not worth flushing small tables
TRICKLE_BYTES = 16 << 10  # how much an idle replica may write in that time: even reads make small entries in the root


class LogTruncation:
    def __init__(self) -> None:
        self._pauses: dict[int, tuple[int, float]] = {}  # by group: the bytes written before its pause, and its start

    def look(self, replicas: Iterable[LocalReplica], now: float) -> None:
        """Tell the stores of idle replicas that they may truncate their logs. Called every few seconds; the stores' own
        threads do the work."""
        for replica in replicas:
            with suppress(PhantomError):  # its store is being replaced
                last, written = replica.log.last, replica.log.written + replica.store.unflushed_value_bytes()
                before, since = self._pauses.get(replica.group, (written, now))
                if written - before > TRICKLE_BYTES:
                    before, since = written, now
                self._pauses[replica.group] = min(before, written), since  # a flush or a new replica lowers the count
                if now - since >= REST_S and replica.visible == last and replica.raft.is_quiet(now):
                    replica.store.rests_at = last
