"""Looks elements of long arrays up in an index instead of comparing them one by one.

A statement asks about the same array for each row, so each thread caches the indexes of its last arrays. Elements are
indexed by their sort key (`key`, see values/ordering.py), NULL by None.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from threading import local
from typing import Any, TypeVar

from phantomdb.query._ext.rows import LONG_ARRAY
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values.ordering import Key

T = TypeVar("T")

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


def indexed(items: Sequence[object], key: Key) -> Collection[object]:
    """The sort keys of the elements of a long array, for `in`."""
    keys: Collection[object] = _cached(items, key, _elements)
    return _store(items, key, _elements, _elements(items, key)) if keys is _ABSENT else keys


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
