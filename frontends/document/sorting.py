"""Sorting documents as MongoDB does: by paths, up or down, in the order of all values.

If a path leads to several values, the smallest counts in ascending order and the largest in descending order. An empty
array comes before null, and a missing field counts as null."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from phantomdb.frontends.document import values
from phantomdb.frontends.document.column_order import TypedDirection, Types, with_keys
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, FailedToParse
from phantomdb.frontends.document.expressions.base import fail
from phantomdb.frontends.document.paths import get
from phantomdb.frontends.document.scores import is_meta, score_reader
from phantomdb.frontends.document.values import MISSING, Document, OrderKey, order_key
from phantomdb.plugin import Interval, size_of
from phantomdb.query.values.numbers import capped_int

SortSpecification = Mapping[str, Any] | Iterable[tuple[str, Any]]
_NULL_KEY = order_key(None)
_EMPTY_KEY = (0x0A,)  # between MinKey and null


class Descending:
    """A key in the opposite order."""

    __slots__ = ("key",)

    def __init__(self, key: Any) -> None:
        self.key = key

    def __lt__(self, other: Descending) -> bool:
        return bool(other.key < self.key)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Descending) and bool(other.key == self.key)

    __hash__ = None  # type: ignore[assignment]

    def __sizeof__(self) -> int:
        return object.__sizeof__(self) + size_of(self.key)

    def spilled_as(self) -> tuple[object, tuple[object]]:
        """For the temporary files of a sort: query/_ext/rows/spilling/codec.pyx."""
        return Descending, (self.key,)


def direction(value: object) -> int:
    """Returns the direction of a sort, 1 or -1. Raises MongoDB's errors for any other value."""
    if type(value) is int and value in (1, -1):
        return value
    if isinstance(value, Mapping):
        if "$meta" in value:
            raise CommandNotSupported("a sort by $meta is not supported here: put the score into a field first")
        raise fail(15974, "Illegal key in $sort specification")
    if values.is_number(value) and values.number_of(value) in (1, -1):
        return int(values.number_of(value))
    raise fail(15975, "$sort key ordering must be 1 (for ascending) or -1 (for descending)")


def sort_fields(specification: SortSpecification) -> list[tuple[tuple[str, ...], int]]:
    """Paths and directions of a sort, given as a mapping or as pairs."""
    pairs = list(specification.items()) if isinstance(specification, Mapping) else list(specification)
    if not pairs:
        raise fail(15976, "$sort stage must have at least one sort key")
    fields = []
    for path, value in pairs:
        if not isinstance(path, str) or not path or "" in path.split("."):
            raise BadValue(f"FieldPath field names may not be empty strings ($sort by {path!r})")
        if path.startswith("$"):
            raise fail(16410, f"FieldPath field names may not start with '$' ($sort by {path!r})")
        fields.append((tuple(path.split(".")), direction(value)))
    return fields


def compile_sort_key(specification: SortSpecification) -> Callable[[Document], Any]:
    """A function from a document to its key for sorted()."""
    pairs = list(specification.items() if isinstance(specification, Mapping) else specification)
    if any(type(order) is not int and is_meta(order) for _, order in pairs):
        keys = [_score_key(order) if is_meta(order) else compile_sort_key([(path, order)]) for path, order in pairs]
        return lambda document: [key(document) for key in keys]
    fields = sort_fields(pairs)
    if any(isinstance(order, TypedDirection) for _, order in pairs):
        keys = [
            _typed_key(*field, getattr(order, "types", {})) for field, (_, order) in zip(fields, pairs, strict=True)
        ]
        return lambda document: [key(document) for key in keys]
    if len(fields) == 1:
        ((path, sign),) = fields
        if sign > 0:
            return lambda document: value_key(document, path, 1)
        return lambda document: Descending(value_key(document, path, -1))
    return lambda document: [
        value_key(document, path, 1) if sign > 0 else Descending(value_key(document, path, -1)) for path, sign in fields
    ]


def _typed_key(path: tuple[str, ...], sign: int, types: Types) -> Callable[[Document], object]:
    def key(document: Document) -> object:
        found = [None if value is MISSING else value for value in path_values(document, path)]
        keys = [_EMPTY_KEY if value is _EMPTY else order_key(with_keys(value, types)) for value in found]
        return min(keys, default=_NULL_KEY) if sign > 0 else Descending(max(keys, default=_NULL_KEY))

    return key


def _score_key(order: Mapping[str, object]) -> Callable[[Document], float]:
    if len(order) > 1:
        raise FailedToParse("Cannot have additional keys in a $meta sort specification")
    read = score_reader(order["$meta"], 31138)
    return lambda document: -score if isinstance(score := read(document), float) else 0.0


def compile_element_sort(specification: SortSpecification) -> Callable[[list[object]], list[object]]:
    """Sorts the elements of an array, for $push and $sortArray: an array at a path is one value."""
    fields = sort_fields(specification)

    def key(element: Any) -> list[Any]:
        found = [get(element, path) if isinstance(element, dict) else None for path, _ in fields]
        keys = [order_key(None if value is MISSING else value) for value in found]
        return [key if sign > 0 else Descending(key) for key, (_, sign) in zip(keys, fields, strict=True)]

    return lambda elements: sorted(elements, key=key)


def value_key(document: object, path: tuple[str, ...], sign: int) -> OrderKey:
    if len(path) == 1 and isinstance(document, dict):
        value = document.get(path[0])
        if not isinstance(value, list):
            return order_key(value)
    keys = [
        _EMPTY_KEY if value is _EMPTY else order_key(None if value is MISSING else value)
        for value in path_values(document, path)
    ]
    if not keys:
        return _NULL_KEY
    return min(keys) if sign > 0 else max(keys)


class Empty:
    """The value of an array without elements."""


_EMPTY = Empty()


def path_values(value: object, path: tuple[str, ...], is_in_array: bool = False) -> Iterable[object]:
    """All values that a path leads to, through arrays by element or by position. MISSING: an object lacks the field. An
    array at the end gives its elements, or a mark if it has none."""
    if not path:
        if isinstance(value, list | tuple) and not (is_in_array or isinstance(value, Interval)):
            yield from value if value else (_EMPTY,)
        else:
            yield value
    elif isinstance(value, dict):
        yield from path_values(value[path[0]], path[1:]) if path[0] in value else (MISSING,)
    elif isinstance(value, list | tuple) and not is_in_array:
        if path[0].isdecimal() and capped_int(path[0]) < len(value):
            yield from path_values(value[capped_int(path[0])], path[1:])
            return
        for item in value:
            yield from path_values(item, path, True)
    else:
        yield MISSING
