"""Sort keys: bytes that compare as values do. They are the order and the equality of a type, in plans and in indexes.

    key_of(type)        value -> key; None if the stored values compare rightly as they are
    key_format(type)    names the format of these keys, for an index to record
    part_key(type)      value -> key for every type, such that no key is the beginning of another

The key of a row, an array or a range is the part keys of its parts, one after the other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from decimal import Decimal
from functools import lru_cache
from itertools import repeat
from typing import Any

from phantomdb.core._ext.codec import KeyCodec, unchanged
from phantomdb.query._ext.values import interval_key
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.order_bytes import order_bytes

Key = Callable[[Any], bytes]


def key_of(type_: Type) -> Key | None:
    """Returns the function from a value that is not NULL to its key, or None if the type needs no keys."""
    return type_.data_type.key if type_.has_key else None


def key_format(type_: Type) -> str:
    """Returns a text that changes whenever key_of() would give another key for some value; "" if it gives none."""
    return f"{type_.data_type.name} {type_.data_type.key_version}" if type_.has_key else ""


@lru_cache(maxsize=256)
def part_key(type_: Type) -> Key:
    """Returns the function from a value that is not NULL to a key after which more may follow."""
    kind, convert = _as_stored_key(type_)
    encode = KeyCodec([(int(kind), False, False)]).encode
    if convert is unchanged:
        return lambda value: encode((value,))
    return lambda value: encode((convert(value),))


def joined(values: Iterable[object], keys: Iterable[Key]) -> bytes:
    """Returns the key of a sequence of values, given the part keys for them. NULL sorts after all values."""
    parts = [b"\2" if value is None else b"\1" + key(value) for value, key in zip(values, keys, strict=False)]
    return b"".join(parts) + b"\0"


def _as_stored_key(type_: Type) -> tuple[Kind, Callable[[Any], Any]]:
    """A kind that the keys of the store can hold, and a conversion to it that keeps order and equality."""
    if (key := key_of(type_)) is not None:
        return Kind.BYTES, key
    if type_.element is not None:
        of_element = part_key(type_.element)
        return Kind.BYTES, lambda items: joined(items, repeat(of_element))
    if type_.is_padded:
        return Kind.TEXT, lambda text: text.rstrip(" ")
    if type_.kind is Kind.INTERVAL:
        return Kind.DECIMAL, lambda value: Decimal(interval_key(value))
    if (of_document := order_bytes(type_)) is not None:
        return Kind.BYTES, of_document
    return Kind.TEXT if type_.kind is Kind.NULL else type_.kind, unchanged
