"""The entries of text indexes: how they are written, and how the cache packs them. `field` is the beginning of the keys
for one text of a row."""

from collections.abc import Mapping
from typing import final

from phantomdb.query._ext.rows import EntryBatch

def add_vector(
    entries: dict[bytes, bytes],
    field: bytes,
    stored: bytes,
    row_key: bytes,
    is_ranked: bool,
    counts: Mapping[bytes, int] | None = None,
) -> None:
    """Adds the entries of a tsvector. `is_ranked`: with the length of the text. `counts`: of all its lexemes, if it may
    lack positions."""

def add_counts(entries: dict[bytes, bytes], field: bytes, counts: Mapping[bytes, int], row_key: bytes) -> None:
    """Adds the entries of a text that has each lexeme so often. They have no positions."""

def may_lack_positions(stored: bytes) -> bool:
    """Whether a result of to_tsvector() has reached one of the limits on positions."""

def list_prefix(field: bytes, lexeme: bytes) -> bytes:
    """The beginning of the keys of a lexeme; without its last byte, of all lexemes that begin so."""

@final
class Postings:
    """A piece of a list."""

    @property
    def nbytes(self) -> int: ...

def pack_list(batch: EntryBatch) -> Postings:
    """Packs the entries of the list of one lexeme."""

def pack_lists(batch: EntryBatch) -> Postings:
    """Packs the entries of the lists of all lexemes that begin alike."""

@final
class Totals:
    """The number of some texts, and the sum of their lengths."""

    @property
    def nbytes(self) -> int: ...

def pack_totals(batch: EntryBatch) -> Totals:
    """Packs the entries of the list of the empty lexeme."""

def sum_of(pieces: tuple[Totals, ...]) -> tuple[int, int]:
    """(number of texts, sum of their lengths)"""
