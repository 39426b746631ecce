"""Documents: JSON and more, encoded so that a field or path can be read without the rest."""

from typing import Final

from typing_extensions import Buffer

MISSING: Final[object]
"""What get() returns where the path leads nowhere; None is a value."""

MAX_DEPTH: Final[int]
"""How deeply containers may be nested."""

def encode(value: object, is_bson: bool = False) -> bytes:
    """A value as a document: None, bool, int, float, Decimal, str, bytes, date, time, datetime, Interval, UUID, list or
    tuple, dict with str keys, and the registered classes of PyMongo. Raises TypeError for anything else. Raises
    LimitExceeded if the value is nested too deeply. `is_bson` follows PyMongo: datetimes are cut to milliseconds and
    naive ones are UTC; an int over 64 bits is an OverflowError, and a name with a NUL character a ValueError."""

def decode(data: Buffer, is_bson: bool = False) -> object:
    """The value. Raises CorruptionError if the data is not a document. `is_bson` follows PyMongo: decimals are
    Decimal128, and datetimes are naive."""

def decode_members(data: Buffer, names: tuple[str, ...] | None) -> object:
    """decode(), but of an object it may leave out the members that are not among the `names`; None: all."""

def get(data: Buffer, path: tuple[str | int, ...]) -> object:
    """The value at a path of names and positions (negative: from the end), or MISSING."""

def to_json_text(data: Buffer) -> bytes:
    """JSON in UTF-8 without blanks. What JSON lacks becomes a string: dates of ISO 8601, bytes in hexadecimal after
    \\x, intervals, "NaN"."""
