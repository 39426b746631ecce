"""Writes values as PostgreSQL sends them, in text or binary: the rows of DataRow, and those of COPY."""

from collections.abc import Callable, Iterable
from datetime import tzinfo
from typing import Any

from phantomdb.query._ext.rows.arrow import ArrowInput
from phantomdb.query.loading.formats import FileFormat

# The functions of these codes give bytes.
CALL: int
INTEGER: int
UTF8: int
BOOLEAN: int
BINARY_INTEGER: int
BINARY_FLOAT: int
BINARY_BOOLEAN: int
BINARY_DATE: int
BINARY_TIMESTAMP: int
BINARY_NUMERIC: int
BINARY_UUID: int
BINARY_ARRAY: int
# Those of these give a text, which is sent in UTF-8.
BINARY_JSONB: int
FORMATTED: int
NUMERIC: int
DOUBLE: int
UUID: int
DATE: int
TIMESTAMP: int
TIMESTAMPTZ: int
JSONB: int
ARRAY: int

WATCH_BYTE: int
WATCH_ESCAPES: int

class FieldWriter:
    """How the values of a column are written. `size`: the bytes of a binary integer or float; the scale of a numeric,
    or -1; the oid of the elements of an array, which has one dimension."""

    def __init__(
        self, code: int, function: Callable[[Any], bytes | str], size: int = 0, element: FieldWriter | None = None
    ) -> None: ...

class Columns:
    """Rows, given by their columns. Those of Arrow are written without a Python object for each value."""

    def __init__(self, columns: Iterable[ArrowInput | list[object]], count: int) -> None: ...
    def __len__(self) -> int: ...
    def __getitem__(self, row: int) -> tuple[object, ...]: ...

class RowWriter:
    """`zone_now` gives the session's time zone.

    `watched` has a byte for each column. With WATCH_BYTE, `nul_found(row, column)` is called for a field with a zero
    byte; with WATCH_ESCAPES, also for one with \\u0000. The first message that it returns follows the rows."""

    def __init__(
        self,
        fields: Iterable[FieldWriter],
        zone_now: Callable[[], tzinfo],
        watched: bytes | None = None,
        nul_found: Callable[[tuple[object, ...], int], bytes] | None = None,
    ) -> None: ...
    def write(self, out: bytearray, rows: list[tuple[object, ...]] | Columns) -> None:
        """Appends a DataRow for each row. After an error `out` has the rows before the one that failed."""
    def bodies(self, rows: list[tuple[object, ...]] | Columns, form: LineFormat | None = None) -> list[bytes]:
        """Each row as COPY has it: a line with its end, or without a `form` a row of the binary format."""

class LineFormat:
    """The lines of text or CSV. `forced` has a byte for each column: whether CSV always quotes it. A cell of CSV that
    `is_formula` gets an apostrophe before it. Raises InvalidParameterValue."""

    def __init__(
        self, form: FileFormat, forced: bytes, is_formula: Callable[[bytes], object] | None = None
    ) -> None: ...
