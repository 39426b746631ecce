"""The time of day: the machine's, or in the process of a node the time of its cluster.

A node counts the cluster's time on the monotonic clock, from an *epoch*: the time of day at which the monotonic clock
showed zero. So setting the machine's clock changes nothing until the nodes agree (cluster/control/cluster_time.py).
"""

from __future__ import annotations

import time
from datetime import UTC, datetime

_epoch_ns: int | None = None  # None: the machine's clock counts


def follow(epoch_ns: int | None) -> None:
    """From now on the process has the time of this epoch; with None, the machine's time again."""
    global _epoch_ns  # noqa: PLW0603    a process has one time of day
    _epoch_ns = epoch_ns


def follows_cluster() -> bool:
    return _epoch_ns is not None


def unix_ns() -> int:
    epoch_ns = _epoch_ns
    return time.time_ns() if epoch_ns is None else time.monotonic_ns() + epoch_ns


def unix_s() -> float:
    return time.time() if _epoch_ns is None else unix_ns() / 1e9


def utc_now() -> datetime:
    return datetime.now(UTC) if _epoch_ns is None else datetime.fromtimestamp(unix_s(), UTC)


_started = utc_now()


def started() -> datetime:
    """When this process first needed a database; in a server's worker, when the server did."""
    return _started


def adopt_start(time_of_start: datetime) -> None:
    global _started  # noqa: PLW0603    a process belongs to one server
    _started = time_of_start
