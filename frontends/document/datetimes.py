"""How documents compare the dates and timestamps that SQL writes.

BSON has one type, in whole milliseconds and UTC; SQL has three, and microseconds. All three count as BSON's. A time in
whole milliseconds may have been cut, by a driver or when it was stored, so it equals every time in its millisecond.
Thus a value that was read matches its document, however it travelled. query/_ext/values/document_order.pyx does the
same for encoded values.
"""

from __future__ import annotations

import datetime
from collections.abc import Iterator

from phantomdb.plugin import Kind

KINDS = (Kind.TIMESTAMPTZ, Kind.TIMESTAMP, Kind.DATE)  # the first is the one that documents write
MICROSECOND = datetime.timedelta(microseconds=1)
_REST_OF_MILLISECOND = 999 * MICROSECOND


def in_utc(value: datetime.date) -> datetime.datetime:
    """The value as a datetime without a zone, in UTC."""
    if not isinstance(value, datetime.datetime):
        return datetime.datetime(value.year, value.month, value.day)
    return value if value.tzinfo is None else value.astimezone(datetime.UTC).replace(tzinfo=None)


def has_microseconds(value: object) -> bool:
    """Whether the value is a datetime that BSON cannot hold."""
    return isinstance(value, datetime.datetime) and value.microsecond % 1000 != 0


def first_of(value: datetime.date) -> datetime.datetime:
    """The first time in the value's millisecond."""
    exact = in_utc(value)
    return exact - MICROSECOND * rest if (rest := exact.microsecond % 1000) else exact


def last_of(value: datetime.date) -> datetime.datetime:
    """The last time in the value's millisecond."""
    return first_of(value) + _REST_OF_MILLISECOND


def are_equal(one: datetime.date, other: datetime.date) -> bool:
    """Whether two values are the same time, as exactly as the less exact one tells it."""
    is_exact = has_microseconds(one) and has_microseconds(other)
    return in_utc(one) == in_utc(other) if is_exact else first_of(one) == first_of(other)


def as_kind(value: datetime.datetime, kind: Kind) -> datetime.date:
    """A result of in_utc() as a value of one of KINDS."""
    if kind is Kind.TIMESTAMPTZ:
        return datetime.datetime.combine(value, value.time(), datetime.UTC)  # faster than replace()
    return value if kind is Kind.TIMESTAMP else value.date()


def near_times(value: datetime.date, own: Kind) -> Iterator[tuple[datetime.date, datetime.date]]:
    """The first and last of each range of values that equal this one, though documents would not write them. `own`: the
    kind of the column."""
    first = first_of(value)
    last = first + _REST_OF_MILLISECOND
    written = KINDS[0] if own is Kind.ANY else own
    yield as_kind(first + MICROSECOND, written), as_kind(last, written)
    if own is Kind.ANY:
        yield first, last
        if first.time() == datetime.time.min:
            yield first.date(), first.date()
