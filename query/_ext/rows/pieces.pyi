"""The cache of packed index entries."""

from collections.abc import Callable
from typing import Protocol, TypeVar, final

from .index_search import EntryReader

class _Piece(Protocol):
    @property
    def nbytes(self) -> int: ...

_P = TypeVar("_P", bound=_Piece)

class EntryBatch:
    """From 1 to 1,279 entries of a list, in the order of their keys."""

    @property
    def count(self) -> int: ...
    def keys(self) -> list[bytes]:
        """Their keys, without the prefix of the list."""
    def values(self) -> list[bytes]: ...

@final
class PieceCache:
    """The packed lists of one engine."""

    @property
    def used_bytes(self) -> int: ...
    @property
    def packed_count(self) -> int:
        """The number of pieces that have been packed for it."""

def pieces_of(
    reader: EntryReader, prefix: bytes, pack: Callable[[EntryBatch], _P], is_validated: bool = True
) -> tuple[_P, ...]:
    """The entries whose keys begin with `prefix` as the reader sees them, packed, in the order of their keys.

    `pack` names the form in the cache together with the prefix, so it must be equal from call to call, and its result
    may depend on the batch alone. All threads share a piece: it must not change, and `nbytes` is its size in memory.
    `is_validated`: a serializable transaction has read the whole list."""
