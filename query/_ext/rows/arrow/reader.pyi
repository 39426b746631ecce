"""Rows of a scan as Arrow record batches, through the Arrow PyCapsule interface."""

from collections.abc import Iterator, Sequence
from typing import Final, Self

from phantomdb.core._ext.codec import KeyCodec, RecordCodec
from phantomdb.core._ext.storage.engine import Scan
from phantomdb.core._ext.storage.transactions import TransactionScan
from phantomdb.query._ext.values import FieldPath

FROM_KEY: Final[int]
FROM_RECORD: Final[int]
FROM_ROW_KEY: Final[int]
FROM_IDENTITY: Final[int]

class ArrowColumn:
    """An output column. `source`: FROM_KEY or FROM_RECORD, at `position` of that codec, or FROM_ROW_KEY, the key after
    its prefix as binary, or FROM_IDENTITY, the high (`position` 0) or low half of a number that stands for that key.
    `kind`: query/values Kind, with `bits` for int (16, 32, 64) and float (32, 64), `precision`
    (1 to 38) and `scale` for decimal, `element` for array. With the precision 0 it has the scales of the decimals, as
    integers of 32 bits. `default`: the value of rows that were written without the column. `path`: the column is this
    field of the document at `position`. InvalidArgument: there is no such column."""

    def __new__(
        cls,
        name: str,
        source: int,
        position: int,
        kind: int,
        bits: int = 64,
        precision: int = 38,
        scale: int = 0,
        element: ArrowColumn | None = None,
        default: object = None,
        path: FieldPath | None = None,
    ) -> Self: ...
    @property
    def name(self) -> str:
        """Name of the column."""
    @property
    def needed_scale(self) -> int:
        """After InvalidArgument: the scale that a decimal of this column, or in its arrays, needs; else 0."""

class ArrowBatch:
    """Rows as a struct array: pyarrow.record_batch(batch) and its like take it, without a copy."""

    def __len__(self) -> int: ...
    def __arrow_c_array__(self, requested_schema: object = None) -> tuple[object, object]: ...
    def __arrow_c_schema__(self) -> object: ...

class ArrowReader(Iterator[ArrowBatch]):
    """Batches of at most `batch_rows` rows, or fewer when they take `most_bytes`. Keys begin with `prefix_length`
    bytes that are skipped. In a transaction the whole range of the scan counts as read. The reader takes ownership of
    the scan. CorruptionError: a row is damaged; InvalidArgument: a value does not fit its column; FieldMismatch: a
    field does not. After an error the reader is exhausted. `scan` may be a list of (key, record without tags);
    `secret`: 16 bytes on which the identities of long keys depend."""

    def __new__(
        cls,
        scan: Scan | TransactionScan | list[tuple[bytes, bytes]],
        prefix_length: int,
        key: KeyCodec | None,
        record: RecordCodec | None,
        columns: Sequence[ArrowColumn],
        batch_rows: int = 65536,
        secret: bytes = ...,
        most_bytes: int = ...,
    ) -> Self: ...
    @property
    def failed_column(self) -> int:
        """After InvalidArgument or FieldMismatch: the position of the column that a value did not fit."""
    def __next__(self) -> ArrowBatch: ...
    def __arrow_c_schema__(self) -> object: ...
    def close(self) -> None:
        """Releases the scan's resources."""

def live_batch_count() -> int:
    """The number of batches that are not yet freed. For tests."""
