"""A search of an index whose entries lie in several groups.

GroupSearch is the statement's side. Group is what a method sees of the whole index while it searches the entries of
one group: `EntryReader.group`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from msgspec import msgpack

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.indexes.keys import OrderedKeys
    from phantomdb.query.indexes.method import Part, Ranking, Search

T = TypeVar("T")
Counts = dict[bytes, tuple[int, ...]]  # by names that the method chooses


class GroupSearch(Protocol):
    """scan() and ranked() of a method, for an index that may be sharded at the reader's snapshot. All calls must have
    the same conditions, with any values.

    If it is made with `row_keys`, the last search of each call is none of the method. It has the first values of the
    keys of all rows that the caller wants, and the groups without such rows are only asked to count."""

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None: ...

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking: ...

    def counts(self, reader: EntryReader, keys: OrderedKeys, order: Search) -> Counts | None:
        """The sums of what the method's count() notes in the groups; None: the caller has to count by itself."""


class CommonEntries:
    """Some of the entries at IndexMethod.common_prefix(), with the methods of an EntryBatch."""

    def __init__(self, data: bytes) -> None:
        self._keys, self._values = msgpack.decode(data, type=tuple[list[bytes], list[bytes]])
        self._pieces: dict[object, Any] = {}

    def keys(self) -> list[bytes]:
        return self._keys

    def values(self) -> list[bytes]:
        return self._values

    def packed(self, pack: Callable[[Any], T]) -> T:
        if pack not in self._pieces:
            self._pieces[pack] = pack(self)
        piece: T = self._pieces[pack]
        return piece


class Group:
    """`hash_slots`: a bit for each that it has. `sums`: None while the groups count."""

    def __init__(
        self, hash_slots: int, settings: Mapping[str, str | None], common: Sequence[CommonEntries], sums: Counts | None
    ) -> None:
        self.hash_slots, self._settings, self._common, self._sums = hash_slots, settings, common, sums
        self.counts: Counts = {}

    def show(self, name: str) -> str | None:
        """The value that one of IndexMethod.settings has in the statement's session."""
        return self._settings.get(name)

    def common_pieces(self, pack: Callable[[Any], T]) -> tuple[T, ...]:
        """In place of pieces_of() for IndexMethod.common_prefix()."""
        return tuple([entries.packed(pack) for entries in self._common])

    def summed(self, name: bytes, counts: tuple[int, ...]) -> tuple[int, ...]:
        """The sums of these counts over all groups. In IndexMethod.count() it only notes them."""
        if self._sums is not None:
            return self._sums[name]
        self.counts[name] = counts
        return counts
