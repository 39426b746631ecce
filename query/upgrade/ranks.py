"""The functions by which earlier releases compared rows and arrays of labels. Their stored views and conditions call
them."""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.functions.registry import Like, scalar
from phantomdb.query.values import BYTES, INET, TEXT, Type, array
from phantomdb.query.values.casts import cast, to_text
from phantomdb.query.values.keys import part_key

_SIZE_BYTES = 4


def _sort_key(types: Sequence[Type], value: object) -> bytes:
    return part_key(types[0])(value)


def _sort_keys(types: Sequence[Type], items: list[object]) -> list[bytes | None]:
    assert types[0].element is not None
    key = part_key(types[0].element)
    return [None if item is None else key(item) for item in items]


def _key_and_text(types: Sequence[Type], value: object) -> bytes:
    text = to_text(value, types[0]).encode()
    return _sort_key(types, value) + text + len(text).to_bytes(_SIZE_BYTES, "big")


def _value_of_key(types: Sequence[Type], data: bytes | None, _null: None) -> object:
    if data is None:
        return None
    size = int.from_bytes(data[-_SIZE_BYTES:], "big")
    return cast(data[-_SIZE_BYTES - size : -_SIZE_BYTES].decode(), TEXT, types[1])


scalar(
    "value rank",
    (Like.ANY,),
    BYTES,
    _sort_key,
    None,
    "the sort key of a row or an array",
    takes_types=True,
    is_internal=True,
)
scalar(
    "element ranks",
    (Like.ANY,),
    array(BYTES),
    _sort_keys,
    None,
    "the sort keys of an array's elements",
    takes_types=True,
    is_internal=True,
)
scalar(
    "rank and text",
    (Like.ANY,),
    BYTES,
    _key_and_text,
    None,
    "a sort key from which the value can be read back",
    takes_types=True,
    is_internal=True,
)
scalar(
    "ranked value",
    (BYTES, Like.ELEMENT),
    Like.ELEMENT,
    _value_of_key,
    None,
    "the value in such a sort key, of the second argument's type",
    is_strict=False,
    takes_types=True,
    is_internal=True,
)
scalar(
    "address rank",
    (INET,),
    TEXT,
    lambda text: f"{part_key(INET)(text).hex()} {text}",
    None,
    "the sort key of an address",
    is_internal=True,
)
scalar(
    "ranked address",
    (TEXT,),
    INET,
    lambda key: key.partition(" ")[2],
    None,
    "the address of a sort key",
    is_internal=True,
)
