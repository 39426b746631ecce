"""Values in the messages of PostgreSQL's protocol."""

from collections.abc import Callable
from datetime import tzinfo
from typing import Any, TypeAlias

# The code, the bytes of an integer, and the function for all that the code does not convert.
_Converter: TypeAlias = tuple[int, int, Callable[[Any], object]]

CALL: int
INTEGER: int
INTEGERS: int
TEXTS: int
PARSED: int
BINARY_INTEGER: int
BINARY_BOOLEAN: int
BINARY_TIMESTAMP: int
BINARY_NUMERIC: int
UTF8: int
BOOLEAN: int
DOUBLE: int
FORMATTED: int
NUMERIC: int
FREE_SCALE: int
DATE: int
TIMESTAMP: int
TIMESTAMPTZ: int
WATCH_BYTE: int
WATCH_ESCAPES: int

class _Converters:
    def __init__(self, converters: list[_Converter]) -> None: ...

class RowWriter(_Converters):
    """Has a converter for each column. `zone_now` gives the session's time zone.

    `watched` has a byte for each column. With WATCH_BYTE, `nul_found(row, column)` is called for a field with a zero
    byte; with WATCH_ESCAPES, also for one with a backslash. The first message that it returns follows the rows."""

    def __init__(
        self,
        converters: list[_Converter],
        zone_now: Callable[[], tzinfo],
        watched: bytes,
        nul_found: Callable[[tuple[object, ...], int], bytes],
    ) -> None: ...
    def write(self, out: bytearray, rows: list[tuple[object, ...]]) -> None:
        """Appends a DataRow for each row. After an error `out` has the rows before the one that failed."""

class ValueReader(_Converters):
    """Has a converter for each parameter. `decoded` raises the error for bytes that are no text in UTF-8."""

    def __init__(self, converters: list[_Converter], decoded: Callable[[bytes], str]) -> None: ...
    def read(self, raw: list[bytes | None]) -> list[object]:
        """The values of the parameters. Raises the errors of the functions."""
    def read_bound(self, values: bytes) -> list[object]:
        """read() for the values as they stand in Bind, each after its size."""

def read_bind(body: bytes) -> tuple[bytes, bytes, bytes, list[bytes | None], bytes] | None:
    """(portal, statement, formats of the parameters, their bytes, formats of the columns). None: it is malformed."""
