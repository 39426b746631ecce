"""Finds keys by equal values. One read or one prefix is enough, except for intervals: 24 hours and 1 day are equal but
have two keys, since a key also preserves how its value is written. The keys of equal intervals are adjacent, whatever
follows them in the key.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, cast

from phantomdb.core.indexes.keys import after
from phantomdb.core.tables.rows import cover_validated, get_validated
from phantomdb.core.values import Interval, Value
from phantomdb.core.values.ordering import equal_intervals

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
    from phantomdb.core.indexes.keys import OrderedKeys


def holder(space: TransactionKeySpace, keys: OrderedKeys, key: bytes) -> tuple[bytes, bytes] | None:
    """The owner's own key, and the value stored there. None: the key is free, and must still be free at commit."""
    row_key = get_validated(space, key)
    if row_key is not None:
        return key, row_key
    if keys.first_interval is None or (values := keys.decode(key))[keys.first_interval] is None:
        return None
    # a non-unique entry has no value
    return next((pair for pair in beginning_with(space, keys, values) if pair[1]), None)


def beginning_with(space: TransactionKeySpace, keys: OrderedKeys, values: Sequence[Value]) -> list[tuple[bytes, bytes]]:
    """(key, value) of the keys whose first values equal `values`. The commit validates that there are no others."""
    at = keys.first_interval
    if at is None or at >= len(values):
        start = keys.prefix_of(values)
        cover_validated(space, start, stop := after(start))
        return list(space.scan(start, stop))
    start, stop = keys.range(values[:at], *equal_intervals(cast("Interval", values[at])))
    cover_validated(space, start, stop)
    wanted = keys.prefix_of(in_one_spelling(values))
    return [
        (key, value)
        for key, value in space.scan(start, stop)
        if keys.prefix_of(in_one_spelling(keys.decode(key)[: len(values)])) == wanted
    ]


def in_one_spelling(values: Sequence[Value]) -> tuple[Value, ...]:
    """The values, with the same interval for all that are equal."""
    return tuple([equal_intervals(value)[0] if isinstance(value, Interval) else value for value in values])
