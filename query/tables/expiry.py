"""Expiry of rows: indexes with a time to live.

    index on `seen` with ttl_s = 3600        a row expires an hour after the timestamp in its column `seen`

From then on the row is invisible; the sweeper (sweep.py) removes it later. It finds expired rows by the same
indexes, whose entries are ordered by the timestamps.
"""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.core._ext.codec import encode
from phantomdb.query.catalog.objects import FLEXIBLE_KEY, IndexState
from phantomdb.query.indexes.documents import tree_in
from phantomdb.query.values import Kind, Value

if TYPE_CHECKING:
    from phantomdb.query.indexes.keys import ByteRange
    from phantomdb.query.indexes.layout import IndexLayout

_FIRST = datetime.datetime.min


class Expiry:
    """The expiry rules of one table. A row expires at the earliest timestamp that any rule gives."""

    __slots__ = ("rules",)

    def __init__(self, rules: Sequence[tuple[IndexLayout, datetime.timedelta]]) -> None:
        self.rules = tuple(rules)

    @classmethod
    def of(cls, indexes: Iterable[IndexLayout]) -> Expiry | None:
        """None if rows of the table do not expire."""
        rules = [
            (layout, datetime.timedelta(seconds=layout.index.ttl_s))
            for layout in indexes
            if layout.index.ttl_s is not None and layout.index.state is IndexState.PUBLIC
        ]
        return cls(rules) if rules else None

    def sources(self, columns: Iterable[int]) -> tuple[int | None, ...]:
        """The ids of the table's columns, with None for each that is_alive() does not read."""
        inputs = {position for layout, _ in self.rules for position in layout.inputs}
        return tuple([number if position in inputs else None for position, number in enumerate(columns)])

    def is_alive(self, row: Sequence[Value], now: datetime.datetime) -> bool:
        """Whether the row is still alive at `now` (a datetime with a time zone). A row without a timestamp never
        expires; an array of timestamps counts by its earliest."""
        for layout, span in self.rules:
            value = layout.first_value(row)
            timestamps = [_timestamp_of(item) for item in value] if isinstance(value, list) else [_timestamp_of(value)]
            present = [timestamp for timestamp in timestamps if timestamp is not None]
            if present and _has_passed(min(present), span, now) and layout.covers(row):
                return False
        return True

    def alive_tree(self, now: datetime.datetime) -> tuple[object, ...] | None:
        """is_alive() for the documents of a collection, as a filter that a Matcher takes; None: all are alive."""
        rules: list[tuple[object, ...]] = []
        for index, span in self.rules:
            part = index.index.columns[0]
            path = tuple(map(str, part.path)) or (FLEXIBLE_KEY,)
            try:
                last = now - span
            except OverflowError:  # no date is that old
                continue
            gone: tuple[object, ...] = ("lte", path, encode(last))
            predicate = None if index.index.predicate is None else tree_in(index.index.predicate)
            rules.append(gone if predicate is None else ("and", predicate, gone))
        return ("nor", *rules) if rules else None

    def expired(self, now: datetime.datetime) -> Iterator[tuple[IndexLayout, ByteRange]]:
        """The index ranges that contain the entries of all rows expired at `now`. They may contain entries of other
        rows, too."""
        for layout, span in self.rules:
            try:
                last = now.astimezone(datetime.UTC) - span
            except OverflowError:  # the limit is before all dates: nothing has expired
                continue
            plain, day = last.replace(tzinfo=None), last.date()
            match layout.keys.types[0].kind:
                case Kind.DATE:
                    bounds: list[tuple[Value, Value]] = [(None, day)]
                case Kind.TIMESTAMP:
                    bounds = [(None, plain)]
                case Kind.TIMESTAMPTZ:
                    bounds = [(None, last)]
                case _:  # the field's type is known only from its value
                    bounds = [(_FIRST.date(), day), (_FIRST, plain), (_FIRST.replace(tzinfo=datetime.UTC), last)]
            for low, high in bounds:
                yield layout, layout.keys.range(low=low, high=high)


def _has_passed(timestamp: datetime.datetime, span: datetime.timedelta, now: datetime.datetime) -> bool:
    """An infinite timestamp can be compared, but not subtracted."""
    try:
        return timestamp <= now.astimezone(datetime.UTC) - span
    except OverflowError:  # as in Expiry.expired
        return False


def _timestamp_of(value: object) -> datetime.datetime | None:
    """Dates begin at midnight, and timestamps without a time zone are in UTC; other values are not timestamps."""
    if isinstance(value, datetime.datetime):
        return value if value.tzinfo is not None else value.replace(tzinfo=datetime.UTC)
    if isinstance(value, datetime.date):
        return datetime.datetime(value.year, value.month, value.day, tzinfo=datetime.UTC)
    return None
