"""Reads values as PostgreSQL's clients send them, in text or binary: the parameters of Bind, and the rows of COPY."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeAlias

from phantomdb.query.loading.formats import FileFormat

_Function: TypeAlias = Callable[[Any], object]
_Buffers: TypeAlias = tuple[bytes, bytes, bytes]  # of an Arrow column of texts or bytes: validity, offsets, data

# The functions of these codes take bytes.
READ_CALL: int
READ_UTF8: int
READ_BINARY_INTEGER: int
READ_BINARY_FLOAT: int
READ_BINARY_BOOLEAN: int
READ_BINARY_DATE: int
READ_BINARY_TIMESTAMP: int
READ_BINARY_NUMERIC: int
READ_BINARY_UUID: int
READ_BINARY_BYTES: int
READ_BINARY_JSONB: int
READ_BINARY_ARRAY: int
# Those of these take a text, which has been sent in UTF-8.
READ_INTEGER: int
READ_NUMERIC: int
READ_JSONB: int
READ_ARRAY: int
READ_PARSED: int

class FieldReader:
    """How values of a Kind are read. `size`: the bytes of an integer or float; the scale of a numeric, or -1; the oid
    of the elements of a binary array. `limit`: the most characters of a text, or digits before the point; -1 for any.
    An array has one dimension, and scalars as elements."""

    code: int
    def __init__(
        self,
        code: int,
        kind: int,
        function: _Function,
        size: int = 0,
        limit: int = -1,
        element: FieldReader | None = None,
    ) -> None: ...
    def with_function(self, wrap: Callable[[_Function], _Function]) -> FieldReader:
        """The same with the function that `wrap` makes of its own."""
    def stored(self, ends: memoryview, texts: bytes | memoryview, present: bytes | memoryview) -> _Buffers:
        """The values of an Arrow column of texts, as records hold them. `present` has a byte for each row, which is 0
        for NULL. Raises the errors of the function."""

class ValueReader:
    """Reads the parameters of a statement."""

    def __init__(self, fields: Iterable[FieldReader]) -> None: ...
    def read(self, raw: list[bytes | None]) -> list[object]:
        """Raises the errors of the functions."""
    def read_bound(self, values: bytes) -> list[object]:
        """read() for the values as they stand in Bind, each after its size."""

def binary_rows(block: bytes, fields: Iterable[FieldReader], first: int, most: int) -> tuple[list[_Buffers], int, int]:
    """Reads up to `most` whole rows of the binary format of COPY, and stops at its trailer. Returns their values as
    records hold them, their number, and their bytes in `block`. `first`: the number of the first row, for messages.
    Raises BadFileFormat, and the errors of the functions."""

def text_rows(block: bytes, form: FileFormat, names: Sequence[str], first: int) -> tuple[list[_Buffers], int, bool]:
    """Reads whole lines of the text format of COPY. Returns their texts, their number, and whether a line has marked
    the end of the data. Raises BadFileFormat, CharacterNotInRepertoire or InvalidParameterValue."""
