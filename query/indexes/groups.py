"""What an index method sees of the whole index while it searches the entries of one group: `EntryReader.group`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from msgspec import msgpack

T = TypeVar("T")
Counts = dict[bytes, tuple[int, ...]]  # by names that the method chooses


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
