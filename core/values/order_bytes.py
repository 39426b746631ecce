"""Documents as bytes that sort like them: DuckDB cannot compare documents, so it sorts, groups and joins by these.

order_bytes(JSON)(value)     compares as ordering.json_key(value) does
order_bytes(ANY)(value)      ... as ordering.any_key(value): the key of an index

null 00 | text 01 UTF-8, 00 as 00 FF, 00 00 | number 02 key | bool 03 byte | array 04 count items
| object 05 count (name as a text, value)... | a value that JSON lacks 06 key | [] as the whole document: nothing
"""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal
from typing import Any

from phantomdb.core._ext.values.key_tuple import KeyCodec
from phantomdb.core.values import JsonNull, Kind, Type

_NUMBERS = KeyCodec([(int(Kind.DECIMAL), False, False)])
_VALUES = KeyCodec([(int(Kind.ANY), False, True)])  # null comes first


def json_bytes(value: object) -> bytes:
    """The bytes of a jsonb value."""
    pieces = bytearray()
    if value != []:
        _append(value, pieces)
    return bytes(pieces)


def any_bytes(value: Any) -> bytes:
    """The bytes of a field of a flexible table."""
    return _VALUES.encode((None if isinstance(value, JsonNull) else value,))


def _append(value: Any, pieces: bytearray) -> None:
    if value is None or isinstance(value, JsonNull):
        pieces.append(0)
    elif isinstance(value, str):
        pieces += b"\1" + _ended(value.encode("utf-8", "surrogatepass"))
    elif isinstance(value, bool):
        pieces += b"\3\1" if value else b"\3\0"
    elif isinstance(value, int | float | Decimal):
        number = Decimal(repr(value)) if isinstance(value, float) else Decimal(value)
        pieces += b"\2" + _NUMBERS.encode((number,))
    elif isinstance(value, list):
        pieces += b"\4" + len(value).to_bytes(4, "big")
        for item in value:
            _append(item, pieces)
    elif isinstance(value, dict):
        pieces += b"\5" + len(value).to_bytes(4, "big")
        names = sorted(
            (len(name), name, item) for name, item in [(text.encode("utf-8", "surrogatepass"), text) for text in value]
        )
        for _, name, text in names:
            pieces += _ended(name)
            _append(value[text], pieces)
    else:
        pieces += b"\6" + any_bytes(value)


def _ended(text: bytes) -> bytes:
    return text.replace(b"\0", b"\0\xff") + b"\0\0"


def order_bytes(type_: Type) -> Callable[[Any], Any] | None:
    """The function from a value that is not NULL to its bytes, from an array to a list of them; None: DuckDB orders the
    type itself."""
    if type_.element is None:
        return {Kind.JSON: json_bytes, Kind.ANY: any_bytes}.get(type_.kind)
    of_item = order_bytes(type_.element)
    return None if of_item is None else lambda items: [None if item is None else of_item(item) for item in items]
