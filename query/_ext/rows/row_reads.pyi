"""Operators that read tables: a row by its key, a row by a unique index, the rows of a range."""

from collections.abc import Iterable
from typing import Any

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import RowExpression

from .row_operators import Operator
from .row_reader import RowReader

class PointRead(Operator):
    """The row of a table whose key has the values of `key`, at `base` of the frame, if all `tests` are true.

    As the inner side of a join it is often asked for the same few rows, so rows with a plain key are cached for the
    run, as long as that pays off."""

    def __init__(
        self, reader: RowReader, key: Iterable[RowExpression], tests: Iterable[RowExpression], base: int
    ) -> None: ...

class UniqueRead(Operator):
    """PointRead by the key of a unique index, all of whose entries have the unique form where no value is NULL.
    `prefix` and `index`: of its keys."""

    def __init__(
        self,
        reader: RowReader,
        prefix: bytes,
        index: KeyCodec,
        key: Iterable[RowExpression],
        tests: Iterable[RowExpression],
        base: int,
    ) -> None: ...

class KeyedRead(Operator):
    """The rows of a table at the row keys that `keys` gives as a list, in that order, if all `tests` are true."""

    def __init__(self, reader: RowReader, keys: RowExpression, tests: Iterable[RowExpression], base: int) -> None: ...

class RangeRead(Operator):
    """The rows of a table between two keys of its own or of an index, in key order or backwards, if all `tests` are
    true.

    `index`: None, or the codec of the index's keys. `equal`: the leading values of the keys. `bounds`: None if that is
    all; else (is `low` inclusive, is `high` inclusive) for the next value, which is not NULL; () for NULL.
    `first_rows`: the size of the first fetch, if few rows will be needed; 0: the default. `array_mark`: for an index of
    a field whose order is relied on; FieldMismatch with `label` if a document has an array there.

    `skipped`: the position of a key column that `equal` leaves out; there is a range for each of its values (a skip
    scan). `tested`: for each test the positions of the outputs that it reads; a value is then decoded only if the
    tests before have passed."""

    def __init__(
        self,
        reader: RowReader,
        prefix: bytes,
        codec: KeyCodec,
        index: KeyCodec | None,
        equal: Iterable[RowExpression],
        low: RowExpression | None,
        high: RowExpression | None,
        bounds: tuple[bool, bool] | tuple[()] | None,
        tests: Iterable[RowExpression],
        base: int,
        is_reverse: bool,
        first_rows: int = 0,
        array_mark: bytes | None = None,
        label: object = None,
        skipped: int | None = None,
        tested: Iterable[Iterable[int]] | None = None,
    ) -> None: ...
    @property
    def is_one_scan(self) -> bool:
        """Whether it looks up no rows by their keys, and so sees no writes that follow its start."""

def sample_rows(
    reader: RowReader,
    core: TransactionCore | None,
    start: bytes,
    stop: bytes,
    most: int,
    sample_size: int,
    sample_bytes: int = ...,
) -> tuple[int, int, bytes, list[tuple[Any, ...]]]:
    """Scans at most `most` rows with start <= key < stop, as the transaction sees them (None: as of now). Returns
    (their number, their bytes, the last key, a deterministic reservoir sample of `sample_size` rows). The sample has
    fewer rows if they would take more than `sample_bytes`."""

def spaced_keys(reader: RowReader, start: bytes, stop: bytes, most: int) -> tuple[int, list[bytes], int]: ...
