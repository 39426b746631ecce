"""What the store keeps of a row: its key, its record, its entries in indexes, made from the bytes of the values."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Self

from phantomdb.core._ext.codec import KeyCodec, RecordCodec
from phantomdb.core._ext.storage.transactions import TransactionCore

class RowFormat:
    """The rows of one definition of a table, which has `count` columns. `key_positions`: in the row, for each part of
    the key but a hidden row number; `record_positions`: -1 for a dropped column; `missing`: the value of each field
    that a record was written without; `restores`: for each column, what turns its value in a key into the original."""

    def __new__(
        cls,
        count: int,
        prefix: bytes,
        keys: KeyCodec,
        key_positions: Sequence[int],
        records: RecordCodec,
        record_positions: Sequence[int],
        missing: Iterable[object],
        restores: Iterable[Callable[[Any], object] | None],
    ) -> Self: ...
    def add_entries(
        self, core: TransactionCore, index: ColumnIndex, start: bytes, stop: bytes, most: int
    ) -> tuple[int, bytes | None] | None:
        """Adds the entries of at most `most` stored rows with start <= key < stop. Returns (the number of rows, the key
        to resume from or None at the end). None: a unique key is taken by another row, and only some entries are
        written."""

class ColumnIndex:
    """An index over columns that has one entry for each row. `prefix`: of its keys; `positions`: of its columns in a
    row of `row_size`."""

    def __new__(
        cls,
        prefix: bytes,
        codec: KeyCodec,
        positions: Sequence[int],
        row_size: int,
        is_unique: bool,
        nulls_distinct: bool,
    ) -> Self: ...
