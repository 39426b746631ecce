"""The time zones that AT TIME ZONE names.

    local 2024-03-10 02:30, America/New_York   skipped by the clock: read with the offset before the change, 07:30 UTC
    local 2024-11-03 01:30, America/New_York   shown twice: the second time, 06:30 UTC

A zone is an IANA name, a common abbreviation, or a POSIX offset, whose sign counts west of Greenwich ('+02' is
two hours behind UTC), as in PostgreSQL.
"""

from __future__ import annotations

from datetime import timedelta, timezone, tzinfo
from functools import lru_cache

from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.support.time_zones import abbreviated, abbreviations, zone_named
from phantomdb.query.values import Interval


@lru_cache(maxsize=256)
def zone_of(name: str) -> tzinfo:
    """The zone that AT TIME ZONE names. Raises InvalidParameterValue if there is no such zone."""
    return abbreviated(name.upper()) if name.upper() in abbreviations() else zone_named(name)


def zone_of_interval(offset: Interval) -> tzinfo:
    """The zone at an offset from UTC. Raises InvalidParameterValue if the interval has months or days, or is too
    long."""
    if offset.months or offset.days:
        raise InvalidParameterValue(f'interval time zone "{offset}" must not include months or days')
    span = timedelta(microseconds=offset.microseconds - offset.microseconds % 1_000_000)
    if not timedelta(hours=-24) < span < timedelta(hours=24):
        raise InvalidParameterValue(f'interval time zone "{offset}" is out of range')
    return timezone(span)
