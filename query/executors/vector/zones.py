"""The clocks of time zones over whole columns, for the vector executor.

    local clock of the session      (zone, timestamptz) -> microseconds since 1970 that a clock in the zone shows
    moment of the session           (zone, timestamp)   -> microseconds since 1970 at which a clock in it shows that
    local clock in a zone, moment in a zone             the same; the zone is written as in AT TIME ZONE

The rules are those of functions/datetimes/zones.py. A zone keeps one offset for months, so the offset is looked up at
both ends of each day that occurs; where the two differ, of each quarter of an hour; and for the rest row by row. (No
zone changes its offset and changes back within a day.)
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import tzinfo
from typing import TYPE_CHECKING

from phantomdb.query._ext.values import microseconds_between, moved
from phantomdb.query._ext.values.kernels import in_utc, to_local
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.functions.datetimes import zones
from phantomdb.query.functions.datetimes.arithmetic import EPOCH, EPOCH_UTC
from phantomdb.query.support.time_zones import zone_named

if TYPE_CHECKING:
    import numpy as np
    import pyarrow as pa
    from numpy.typing import NDArray

LOCAL, TO_TIMESTAMPTZ = "local clock of the session", "moment of the session"
LOCAL_IN, TO_TIMESTAMPTZ_IN = "local clock in a zone", "moment in a zone"
_STEPS = (86_400_000_000, 900_000_000)  # a day, a quarter of an hour, in microseconds
_Change = Callable[[int], int]  # from microseconds since 1970 to others


def _change(name: str, zone: tzinfo) -> _Change:
    start, end, convert = (EPOCH_UTC, EPOCH, to_local) if name in (LOCAL, LOCAL_IN) else (EPOCH, EPOCH_UTC, in_utc)
    return lambda microseconds: microseconds_between(end, convert(moved(start, microseconds), zone))


def run(name: str, zone_names: pa.ChunkedArray, timestamps: pa.ChunkedArray) -> pa.Array:
    """Computes the function `name` for whole columns. Raises InvalidParameterValue if there is no such zone, or
    DatetimeOutOfRange."""
    import numpy as np
    import pyarrow as pa
    import pyarrow.compute as pc

    find = zone_named if name in (LOCAL, TO_TIMESTAMPTZ) else zones.zone_of
    is_null = pc.or_(pc.is_null(zone_names), pc.is_null(timestamps)).to_numpy()
    values = pc.fill_null(timestamps.cast(pa.int64()), 0).to_numpy().copy()
    for zone_name in pc.unique(zone_names).to_pylist():
        if zone_name is None:
            continue
        rows = np.flatnonzero(pc.fill_null(pc.equal(zone_names, zone_name), False).to_numpy() & ~is_null)
        if len(rows):  # a zone that occurs only with NULLs is not looked up
            values[rows] = _changed(values[rows], _change(name, find(zone_name)), _STEPS)
    return pa.array(values, pa.int64(), mask=is_null)


def _changed(values: NDArray[np.int64], change: _Change, steps: tuple[int, ...]) -> NDArray[np.int64]:
    import numpy as np

    if not steps:
        try:
            return np.array([change(value) for value in values.tolist()], np.int64)
        except OverflowError:
            raise DatetimeOutOfRange("timestamp out of range") from None
    step, *smaller = steps
    numbers, periods = np.unique(values // step, return_inverse=True)
    if 2 * len(numbers) >= len(values):  # there are fewer rows than ends of periods
        return _changed(values, change, ())
    offsets, is_plain = np.zeros(len(numbers), np.int64), np.zeros(len(numbers), bool)
    for period, number in enumerate(numbers.tolist()):
        offset = _offset(number * step, change)
        if offset is not None and offset == _offset((number + 1) * step, change):
            offsets[period], is_plain[period] = offset, True
    changed: NDArray[np.int64] = values + offsets[periods]
    others = np.flatnonzero(~is_plain[periods])
    if len(others):
        changed[others] = _changed(values[others], change, tuple(smaller))
    return changed


def _offset(microseconds: int, change: _Change) -> int | None:
    """Returns by how much `change` moves a time, or None if the result is out of range."""
    try:
        return change(microseconds) - microseconds
    except (OverflowError, DatetimeOutOfRange):
        return None
