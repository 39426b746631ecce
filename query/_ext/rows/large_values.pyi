"""The large values of rows. Each has a key of its own, and its row has a tag for it before the record."""

from collections.abc import Container
from typing import Self, TypeAlias, final

from phantomdb.core._ext.storage.engine import Engine, Reader, Scan
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace, TransactionScan

LargeValueSource: TypeAlias = TransactionCore | TransactionKeySpace | TransactionScan | Scan | Reader

def tag_count(stored: bytes) -> int:
    """How many large values a stored row has."""

def stored_size(stored: bytes) -> int:
    """The bytes of a stored row together with its large values."""

@final
class LargeValues:
    """Reads the large values of the rows that `source` has given. `snapshot`: at which an Engine has given them."""

    def __new__(cls, source: LargeValueSource | Engine, snapshot: int = 0) -> Self: ...
    def record(self, key: bytes, stored: bytes, fields: Container[int] | None = None) -> bytes:
        """The record of the stored row at a whole key, with the large values of `fields` (None: of all), and NULL for
        the others. CorruptionError: a value is missing or damaged."""
