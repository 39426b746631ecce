"""Changes to parts of a value, for UPDATE ... SET tags[2] = 'x', doc['a']['b'] = '1'.

with element({a,b}, 4, x)             {a,b,NULL,x}           an array grows as needed
with slice({a,b,c}, 2, 3, {x,y})      {a,x,y}
with member({"a": 1}, {b,0}, 2)       {"a": 1, "b": [2]}     a number creates an array, any other key an object
"""

from __future__ import annotations

from phantomdb.query._ext.values.kernels import inner
from phantomdb.query.errors import (
    ArraySubscriptError,
    FeatureNotSupported,
    InvalidParameterValue,
    NullValueNotAllowed,
)
from phantomdb.query.functions.arrays import MAX_ITEMS, TEXTS
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, scalar
from phantomdb.query.values import INT, JSON
from phantomdb.query.values.numbers import capped_int


def _with_element(items: list[object] | None, index: int | None, item: object) -> list[object]:
    return _with_slice(items, index, index, [item])


def _with_slice(
    items: list[object] | None, low: int | None, high: int | None, part: list[object] | None
) -> list[object]:
    if low is None or high is None:
        raise NullValueNotAllowed("array subscript in assignment must not be null")
    if part is None:  # as in PostgreSQL, this assigns nothing
        return items or []
    if low < 1 or (not items and low > 1):  # PostgreSQL's array would begin at that subscript
        raise FeatureNotSupported(
            f"an array that begins at subscript {low} is not supported; assign from 1 on, or start with array_fill()"
        )
    if low > high + 1 or high > MAX_ITEMS:
        raise ArraySubscriptError("array subscript out of range")
    if len(part) < high - low + 1:
        raise ArraySubscriptError("source array too small")
    result = list(items or ())
    result += [None] * (high - len(result))
    result[low - 1 : high] = part[: high - low + 1]
    return result


def _with_member(document: object, path: list[str | None], value: object) -> object:
    if any(key is None for key in path):
        raise NullValueNotAllowed("jsonb subscript in assignment must not be null")
    return _set(inner(document), [key or "" for key in path], inner(value))


def _set(document: object, path: list[str], value: object) -> object:
    if not path:
        return value
    key, *rest = path
    is_number = key.removeprefix("-").isdecimal()
    if document is None:
        document = [] if is_number else {}
    if isinstance(document, dict):
        return {**document, key: _set(document.get(key), rest, value)}
    if not isinstance(document, list):
        raise InvalidParameterValue("cannot replace existing key; a scalar of a document has no members")
    if not is_number:
        raise InvalidParameterValue(f'path element "{key}" is not an integer')
    index = capped_int(key)
    index += len(document) if index < 0 else 0
    if not 0 <= index < MAX_ITEMS:
        raise InvalidParameterValue(f'path element "{key}" is out of range')
    items = document + [None] * (index + 1 - len(document))
    items[index] = _set(document[index] if index < len(document) else None, rest, value)
    return items


scalar(
    "with element",
    (Like.ARRAY, INT, Like.ELEMENT),
    Like.ARRAY,
    _with_element,
    None,
    "array[n] = value",
    keeps_bounds=True,
    operation=Operation.SET_ELEMENT,
    is_strict=False,
    is_internal=True,
    shown_as="array_set({0}, {rest})",
)
scalar(
    "with slice",
    (Like.ARRAY, INT, INT, Like.ARRAY),
    Like.ARRAY,
    _with_slice,
    None,
    "array[m:n] = array",
    keeps_bounds=True,
    is_strict=False,
    is_internal=True,
    shown_as="array_set({0}, {rest})",
)
scalar(
    "with member",
    (JSON, TEXTS, JSON),
    JSON,
    _with_member,
    None,
    "document[key][key] = value",
    is_strict=False,
    is_internal=True,
    shown_as="jsonb_set({0}, {rest})",
)
