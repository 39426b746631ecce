"""Looks elements of long arrays up in an index instead of comparing them one by one.

A statement asks about the same array for each row, so each thread caches the indexes of its last arrays. Elements are
indexed by their sort key (`key`, see values/ordering.py), NULL by None.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from threading import local
from typing import Any, TypeVar

from phantomdb.core._ext.rows.row_expressions import same
from phantomdb.core.support.bounded import Bounded
from phantomdb.core.values.ordering import Key

T = TypeVar("T")

LONG_ARRAY = 20  # arrays of this length or more get an index
_CACHED_MAX = 4  # arrays per thread


class _Cache(local):
    def __init__(self) -> None:
        self.by_array: Bounded[tuple[int, object], tuple[Sequence[object], Key, object]] = Bounded(_CACHED_MAX)


_cache = _Cache()
_ABSENT = object()


def _cached(items: Sequence[object], key: Key, make: Callable[[Sequence[object], Key], object]) -> Any:
    """The index that `make` built of this very list; _ABSENT: there is none yet."""
    array, by, index = _cache.by_array.get((id(items), make), (None, None, _ABSENT))
    return index if array is items and by is key else _ABSENT


def _store(items: Sequence[object], key: Key, make: Callable[[Sequence[object], Key], object], index: T) -> T:
    _cache.by_array.put((id(items), make), (items, key, index))
    return index


def _elements(items: Sequence[object], key: Key) -> Collection[object]:
    keys = [None if item is None else key(item) for item in items]
    try:
        return frozenset(keys)
    except TypeError:  # keys of objects cannot be hashed
        return keys


def _positions(items: Sequence[object], key: Key) -> dict[object, list[int]] | None:
    positions: dict[object, list[int]] = {}
    try:
        for position, item in enumerate(items, 1):
            positions.setdefault(None if item is None else key(item), []).append(position)
    except TypeError:
        return None
    return positions


def elements(items: Sequence[object], key: Key) -> Collection[object]:
    """The sort keys of the elements, for `in`; a set if the array is long."""
    if len(items) < LONG_ARRAY:
        return items if key is same else [None if item is None else key(item) for item in items]
    keys: Collection[object] = _cached(items, key, _elements)
    return _store(items, key, _elements, _elements(items, key)) if keys is _ABSENT else keys


def has_all(items: Sequence[object], wanted: Sequence[object], key: Key, *, is_null_equal: bool = False) -> bool:
    sought = elements(wanted, key)
    if None in sought and not is_null_equal:
        return False
    there = elements(items, key)
    if isinstance(sought, frozenset) and len(sought) > len(there):
        return False
    if isinstance(there, list) and len(there) >= LONG_ARRAY:
        return all(item in there for item in sought)  # unlike map(), this can be interrupted
    return all(map(there.__contains__, sought))


def has_any(items: Sequence[object], wanted: Sequence[object], key: Key, *, is_null_equal: bool = False) -> bool:
    some, others = (items, wanted) if len(items) <= len(wanted) else (wanted, items)
    there = elements(others, key)
    for item in elements(some, key):  # noqa: SIM110 (a generator takes twice as long)
        if item in there and (is_null_equal or item is not None):
            return True
    return False


def positions_of(items: Sequence[object], wanted: object, key: Key) -> Sequence[int] | None:
    """The positions of an element, from 1, in order. None: the array is short, or this is its first lookup, for which
    an index does not pay."""
    if len(items) < LONG_ARRAY:
        return None
    positions = _cached(items, key, _positions)
    if positions is _ABSENT:
        _store(items, key, _positions, ...)
        return None
    if positions is ...:
        positions = _store(items, key, _positions, _positions(items, key))
    return None if positions is None else positions.get(None if wanted is None else key(wanted), ())
