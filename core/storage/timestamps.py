"""Commit timestamps, and the times of day that they represent.

unix milliseconds | microseconds (10 bits) | counter (8 bits)
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from phantomdb.core._ext.storage.engine import TIMESTAMP_LOGICAL_BITS
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.support.clock import utc_now

LOGICAL_BITS = TIMESTAMP_LOGICAL_BITS  # below the milliseconds
COUNTER_BITS = 8  # below the microseconds
EPOCH = datetime.fromtimestamp(0, UTC)

AsOf = int | datetime | timedelta | None


def timestamp_of(as_of: AsOf) -> int:
    """A commit timestamp from a timestamp (int), a time (datetime; naive ones are UTC), or an age (timedelta)."""
    if as_of is None:
        return 0
    if isinstance(as_of, timedelta):
        as_of = utc_now() - abs(as_of)
    if isinstance(as_of, datetime):
        moment = as_of if as_of.tzinfo else as_of.replace(tzinfo=UTC)
        milliseconds, microseconds = divmod((moment - EPOCH) // timedelta(microseconds=1), 1000)
        # include the whole microsecond: a commit in it may precede that time
        as_of = milliseconds << LOGICAL_BITS | microseconds << COUNTER_BITS | (1 << COUNTER_BITS) - 2
    if isinstance(as_of, bool) or not isinstance(as_of, int):
        raise TypeError(f"as_of must be a timestamp, datetime or timedelta, not {type(as_of).__name__}")
    if as_of <= 0:
        raise InvalidArgument("as_of must be a positive timestamp, or a time after 1970")
    return as_of


def clock_ts() -> int:
    """The timestamp of this microsecond by the machine's clock, or in a node by the cluster's."""
    return timestamp_of(utc_now())


def moment_of(timestamp: int) -> datetime:
    """Returns the time at which a commit timestamp was assigned, in UTC."""
    microseconds = timestamp >> COUNTER_BITS & (1 << LOGICAL_BITS - COUNTER_BITS) - 1
    return EPOCH + timedelta(milliseconds=timestamp >> LOGICAL_BITS, microseconds=min(microseconds, 999))
