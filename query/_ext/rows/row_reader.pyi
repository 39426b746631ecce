"""Rows read one at a time: from values of a key to a tuple of values in one call."""

from collections.abc import Callable, Sequence
from typing import Any, Final, Self

from phantomdb.core._ext.codec import KeyCodec, RecordCodec
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import FieldPath

FROM_KEY: Final[int]
FROM_RECORD: Final[int]
FROM_ROW_KEY: Final[int]
FROM_NOTHING: Final[int]
FROM_WHOLE_RECORD: Final[int]
STALE: Final[object]
UNDECODED: Final[Callable[[object], object]]  # only a mark

class RowReader:
    """Reads some values of the rows of one table. `prefix`: of its keys. `outputs` has a tuple for each value:

    source     FROM_KEY or FROM_RECORD; FROM_ROW_KEY: the encoded primary key; FROM_WHOLE_RECORD; FROM_NOTHING: None
    position   in the codec of the key or record
    default    the value if the record was written without this field
    restore    None; a function from the form in the key to the value; a FieldPath, which selects a field of the
               document stored there and may raise FieldMismatch; or UNDECODED, for the bytes (undecoded.pyx)

    `core`: an open transaction, which tracks the reads. If it is None, the newest commit is read, and the result is
    STALE if `version` is set and differs from the catalog's version row. Rows that have expired are not filtered
    out. Errors of values as KeyCodec.encode; CorruptionError."""

    def __new__(
        cls,
        engine: Engine,
        prefix: bytes,
        keys: KeyCodec,
        records: RecordCodec,
        outputs: Sequence[tuple[int, int, object, Callable[[Any], object] | FieldPath | None]],
    ) -> Self: ...
    def range(
        self,
        core: TransactionCore | None,
        start: bytes,
        stop: bytes,
        limit: int | None = None,
        reverse: bool = False,
        version: bytes | None = None,
    ) -> Any:
        """The rows with start <= key < stop in key order, or backwards; at most `limit`. Or STALE."""
