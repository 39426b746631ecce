"""An immutable map: a changed copy shares all but a small part with the original.

    256 small dicts, by hash of the key        changed(): copies the dicts it changes, and the list of dicts

So changing a catalog with ten thousand tables takes microseconds, and the differences between two maps are found by
looking only into the dicts that they do not share.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, ValuesView
from itertools import chain, compress
from operator import is_not
from typing import Any, TypeVar, overload

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")
D = TypeVar("D")

BUCKET_COUNT = 256  # a power of two


class PersistentMap(Mapping[K, V]):
    """Reads like any mapping; the order is arbitrary."""

    __slots__ = ("_buckets",)

    def __init__(self, items: Iterable[tuple[K, V]] = ()) -> None:
        empty: dict[K, V] = {}
        self._buckets = [empty] * BUCKET_COUNT
        self._buckets = self.changed((), items)._buckets

    def __getitem__(self, key: K) -> V:
        return self._buckets[hash(key) % BUCKET_COUNT][key]

    @overload
    def get(self, key: K, /) -> V | None: ...
    @overload
    def get(self, key: K, default: D, /) -> V | D: ...

    def get(self, key: K, default: D | None = None, /) -> V | D | None:
        return self._buckets[hash(key) % BUCKET_COUNT].get(key, default)

    def __contains__(self, key: object) -> bool:
        return key in self._buckets[hash(key) % BUCKET_COUNT]

    def __iter__(self) -> Iterator[K]:
        return chain.from_iterable(self._buckets)

    def values(self) -> ValuesView[V]:
        return _Values(self)

    def __len__(self) -> int:
        return sum(map(len, self._buckets))

    def changed(self, removed: Iterable[K], added: Iterable[tuple[K, V]]) -> PersistentMap[K, V]:
        """A copy without the keys of `removed` (they must be there) and then with the pairs of `added`."""
        after: PersistentMap[K, V] = PersistentMap.__new__(PersistentMap)
        after._buckets = buckets = list(self._buckets)
        for key in removed:
            bucket = hash(key) % BUCKET_COUNT
            if buckets[bucket] is self._buckets[bucket]:
                buckets[bucket] = dict(buckets[bucket])
            del buckets[bucket][key]
        for key, value in added:
            bucket = hash(key) % BUCKET_COUNT
            if buckets[bucket] is self._buckets[bucket]:
                buckets[bucket] = dict(buckets[bucket])
            buckets[bucket][key] = value
        return after

    def distance(self, other: PersistentMap[K, V]) -> int:
        """A measure of how much two maps differ: 0 for a map and itself, BUCKET_COUNT if they share nothing."""
        return sum(map(is_not, self._buckets, other._buckets))

    def differences(self, before: PersistentMap[K, V]) -> list[K]:
        """The keys under which the two maps do not hold the same object."""
        pairs = compress(zip(self._buckets, before._buckets, strict=True), map(is_not, self._buckets, before._buckets))
        return [
            key for ours, theirs in pairs for key in ours.keys() | theirs.keys() if ours.get(key) is not theirs.get(key)
        ]


class _Values(ValuesView[V]):
    """Does not look up each key again, as ValuesView does."""

    _mapping: PersistentMap[Any, V]

    def __iter__(self) -> Iterator[V]:
        return chain.from_iterable(map(dict.values, self._mapping._buckets))
