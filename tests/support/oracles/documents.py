"""The operators of jsonb on plain Python values."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from decimal import Decimal
from typing import Literal, TypeVar

from phantomdb.query._ext.values import scale_of
from phantomdb.query.errors import InvalidParameterValue, InvalidTextRepresentation, NullValueNotAllowed
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import JSON_NULL, JsonNull
from phantomdb.query.values.casts import Caster
from phantomdb.query.values.json import write_json
from phantomdb.query.values.order_bytes import json_bytes

T = TypeVar("T")
_NUMBERS = (int, float, Decimal)


def _is_container(value: object) -> bool:
    return isinstance(value, dict | list)


_INDEX = pattern(r"[ \t\n\r\f\v]*[+-]?[0-9]+", re.ASCII)


_FEW_ELEMENTS = 8


_KEEPS_QUOTES = ContextVar("keeps_quotes", default=False)


def inner(value: T | JsonNull) -> T | None:
    return None if isinstance(value, JsonNull) else value


def outer(value: T | None) -> T | JsonNull:
    return JSON_NULL if value is None else value


def text_of(value: object) -> str | None:
    """The result of ->>: a string without quotes; None for JSON null."""
    if isinstance(value, str):
        return value
    if value is None or isinstance(value, JsonNull):
        return None
    text = write_json(value)
    return json.loads(text) if text.startswith('"') and not _KEEPS_QUOTES.get() else text


def kind_of(value: object) -> str:
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, _NUMBERS):
        return "number"
    return {dict: "object", list: "array", JsonNull: "null", type(None): "null"}.get(type(value), "string")


def index_of(step: str) -> int | None:
    """A step of a path as an array index; None: the step is not a number."""
    if not _INDEX.fullmatch(step) or len(step) > 20:
        return None
    index = int(step)
    return index if -(1 << 31) <= index < 1 << 31 else None


def contains(document: object, part: object) -> bool:
    """Whether `document` contains `part`. An array contains a scalar among its elements, but only at the top level."""
    if isinstance(document, list) and not _is_container(part):
        return _has_element(document, inner(part))
    return _contains(inner(document), inner(part))


def _contains(document: object, part: object) -> bool:
    if isinstance(part, dict):
        if not isinstance(document, dict):
            return False
        for key, value in part.items():  # noqa: SIM110 (a generator takes twice as long)
            if key not in document or not _contains(document[key], value):
                return False
        return True
    if isinstance(part, list):
        if isinstance(document, list) and len(part) > _FEW_ELEMENTS:  # only those without an equal need a search
            there = {json_bytes(item) for item in document}
            part = [wanted for wanted in part if json_bytes(wanted) not in there]
        return isinstance(document, list) and all(
            any(_is_container(item) and _contains(item, wanted) for item in document)
            if _is_container(wanted)
            else _has_element(document, wanted)
            for wanted in part
        )
    if type(document) is type(part) and type(part) in (str, int, bool):
        return document == part
    return not _is_container(document) and bool(json_bytes(document) == json_bytes(part))


def _has_element(items: list[object], scalar: object) -> bool:
    if type(scalar) is str and set(map(type, items)) == {str}:
        return scalar in items
    key = json_bytes(scalar)
    return any(not _is_container(item) and json_bytes(item) == key for item in items)


def concatenate_documents(a: object, b: object) -> dict[str, object] | list[object]:
    if isinstance(a, dict) and isinstance(b, dict):
        return a | b
    return [*(a if isinstance(a, list) else [inner(a)]), *(b if isinstance(b, list) else [inner(b)])]


def without_keys(document: object, keys: Sequence[str | None]) -> object:
    if not _is_container(document):
        raise InvalidParameterValue("cannot delete from scalar")
    gone = {key for key in keys if key is not None}
    if isinstance(document, list):
        return [item for item in document if not (isinstance(item, str) and item in gone)]
    return {key: value for key, value in document.items() if key not in gone}


def field(document: object, key: str) -> object:
    return outer(document[key]) if isinstance(document, dict) and key in document else None


def element(document: object, index: int) -> object:
    # as in PostgreSQL, a scalar is its own element 0
    items = document if isinstance(document, list) else [] if isinstance(document, dict) else [inner(document)]
    return outer(items[index]) if -len(items) <= index < len(items) else None


def at_path(document: object, path: Sequence[str | None]) -> object:
    node: object = document
    for step in path:
        if step is None:
            return None
        if isinstance(node, list):
            index = index_of(step)
            node = None if index is None else element(node, index)
        else:
            node = field(node, step)
        if node is None:
            return None
    return node


def has_key(document: object, key: str) -> bool:
    if isinstance(document, dict):
        return key in document
    return key in document if isinstance(document, list) else document == key


def elements(document: object) -> list[object]:
    if not isinstance(document, list):
        what = "an object" if isinstance(document, dict) else "a scalar"
        raise InvalidParameterValue(f"cannot extract elements from {what}")
    return [outer(item) for item in document]


_INT_DIGITS_MAX = 4300  # Python takes long to make a longer int, and refuses to write it


def converter_of_numbers(write: Callable[[object], str]) -> Caster:
    def convert(value: object) -> int | Decimal | str:
        text = write(value)
        number = Decimal(text)
        if (scale_of(number) if "e" in text else "." in text) or len(text) > _INT_DIGITS_MAX:
            return number
        return int(number) if number.is_finite() else text

    return convert


# "set" adds or replaces a value; "replace" only replaces; "before" and "after" insert without replacing
Change = Literal["set", "replace", "before", "after", "delete"]


def without_path(document: object, path: Sequence[str | None]) -> object:
    if not _is_container(document):
        raise InvalidParameterValue("cannot delete path in scalar")
    return _changed(document, path, 0, None, "delete") if path and document else document


def with_path(document: object, path: Sequence[str | None], value: object, change: Change) -> object:
    """Returns the document with a value set or inserted at a path. Raises InvalidParameterValue if the document is a
    scalar, or an insertion meets an existing key. Raises InvalidTextRepresentation if a step into an array is not a
    number."""
    if not _is_container(document):
        raise InvalidParameterValue("cannot set path in scalar")
    if not path or (not document and change == "replace"):
        return document
    return _changed(document, path, 0, inner(value), change)


def _changed(node: object, path: Sequence[str | None], level: int, value: object, change: Change) -> object:
    step, is_last = path[level], level == len(path) - 1
    if not _is_container(node):
        return node
    if step is None:
        raise NullValueNotAllowed(f"path element at position {level + 1} is null")
    if isinstance(node, dict):
        return _changed_object(node, step, is_last, path, level, value, change)
    return _changed_array(node, step, is_last, path, level, value, change)


def _changed_object(
    node: dict[str, object],
    step: str,
    is_last: bool,
    path: Sequence[str | None],
    level: int,
    value: object,
    change: Change,
) -> dict[str, object]:
    if not is_last:
        return {**node, step: _changed(node[step], path, level + 1, value, change)} if step in node else node
    if change == "delete":
        return {key: item for key, item in node.items() if key != step}
    if step in node:
        if change in ("before", "after"):
            raise InvalidParameterValue("cannot replace existing key")
        return {**node, step: value}
    return node if change == "replace" else {**node, step: value}


def _changed_array(
    node: list[object], step: str, is_last: bool, path: Sequence[str | None], level: int, value: object, change: Change
) -> list[object]:
    index = index_of(step)
    if index is None:
        raise InvalidTextRepresentation(f'path element at position {level + 1} is not an integer: "{step}"')
    position = index + len(node) if index < 0 else index
    is_there = 0 <= position < len(node)
    if not is_last:
        return (
            [*node[:position], _changed(node[position], path, level + 1, value, change), *node[position + 1 :]]
            if (is_there)
            else node
        )
    if not is_there:
        if change in ("delete", "replace"):
            return node
        return [value, *node] if position < 0 else [*node, value]
    match change:
        case "before":
            return [*node[:position], value, *node[position:]]
        case "after":
            return [*node[: position + 1], value, *node[position + 1 :]]
        case "delete":
            return [*node[:position], *node[position + 1 :]]
    return [*node[:position], value, *node[position + 1 :]]


def without_nulls(document: object) -> object:
    if isinstance(document, dict):
        return {key: without_nulls(value) for key, value in document.items() if value is not None}
    return [without_nulls(item) for item in document] if isinstance(document, list) else document
