"""The work of jsonb's operators on a document: containment, and changes at a path, which return a new document.

Arguments and results are whole values, whose JSON null is JSON_NULL; `inner` and `outer` convert between that and the
None that stands for null inside a document.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from decimal import Decimal
from functools import partial
from typing import Literal, TypeGuard, TypeVar

from phantomdb.core._ext.text.json_text import keys_in_order
from phantomdb.core._ext.values import json_operators
from phantomdb.core.errors.statements import InvalidParameterValue, InvalidTextRepresentation, NullValueNotAllowed
from phantomdb.core.support.pattern import pattern
from phantomdb.core.values import JSON_NULL, JsonNull
from phantomdb.core.values.json import write_json
from phantomdb.core.values.order_bytes import json_bytes

T = TypeVar("T")

_INDEX = pattern(r"[ \t\n\r\f\v]*[+-]?[0-9]+", re.ASCII)
_CONTAINERS, _NUMBERS = (dict, list), (int, float, Decimal)
_FEW_ELEMENTS = 8
_INDENT = "    "
_KEEPS_QUOTES = ContextVar("keeps_quotes", default=False)
# "set" adds or replaces a value; "replace" only replaces; "before" and "after" insert without replacing
Change = Literal["set", "replace", "before", "after", "delete"]


def inner(value: T | JsonNull) -> T | None:
    return None if isinstance(value, JsonNull) else value


def outer(value: T | None) -> T | JsonNull:
    return JSON_NULL if value is None else value


def _text_of(value: object) -> str | None:
    """The result of ->>: a string without quotes; None for JSON null."""
    if isinstance(value, str):
        return value
    if value is None or isinstance(value, JsonNull):
        return None
    text = write_json(value)
    return json.loads(text) if text.startswith('"') and not _KEEPS_QUOTES.get() else text


def with_quotes(compute: Callable[[Sequence[T]], object], *row: T) -> object:
    """The result of `compute` for a row, while text_of() keeps the quotes of a value that JSON lacks, as in 0.3.0."""
    token = _KEEPS_QUOTES.set(True)
    try:
        return compute(row)
    finally:
        _KEEPS_QUOTES.reset(token)


text_of: Callable[[object], str | None] = partial(json_operators.text_of, _text_of)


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


def _is_container(value: object) -> TypeGuard[dict[str, object] | list[object]]:
    return isinstance(value, _CONTAINERS)


def _contains_whole(document: object, part: object) -> bool:
    """Whether `document` contains `part`. An array contains a scalar among its elements, but only at the top level."""
    if isinstance(document, list) and not _is_container(part):
        return _has_element(document, inner(part))
    return _contains(inner(document), inner(part))


contains: Callable[[object, object], bool] = partial(json_operators.contains, _contains_whole)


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


# ---- changes


def concatenate(a: object, b: object) -> dict[str, object] | list[object]:
    if isinstance(a, dict) and isinstance(b, dict):
        return a | b
    return [*(a if isinstance(a, list) else [inner(a)]), *(b if isinstance(b, list) else [inner(b)])]


def without_key(document: object, key: str) -> object:
    return without_keys(document, [key])


def without_keys(document: object, keys: Sequence[str | None]) -> object:
    if not _is_container(document):
        raise InvalidParameterValue("cannot delete from scalar")
    gone = {key for key in keys if key is not None}
    if isinstance(document, list):
        return [item for item in document if not (isinstance(item, str) and item in gone)]
    return {key: value for key, value in document.items() if key not in gone}


def without_element(document: object, index: int) -> list[object]:
    if isinstance(document, dict):
        raise InvalidParameterValue("cannot delete from object using integer index")
    if not isinstance(document, list):
        raise InvalidParameterValue("cannot delete from scalar")
    return (
        document
        if not -len(document) <= index < len(document)
        else [item for position, item in enumerate(document) if position != index % len(document)]
    )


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


def pretty(document: object, indent: str = "") -> str:
    if not _is_container(document):
        return write_json(document)
    deeper = indent + _INDENT
    if isinstance(document, dict):
        lines = [f"{deeper}{write_json(key)}: {pretty(document[key], deeper)}" for key in keys_in_order(document)]
    else:
        lines = [deeper + pretty(item, deeper) for item in document]
    opening, closing = ("{", "}") if isinstance(document, dict) else ("[", "]")
    return "\n".join([opening, ",\n".join(lines), indent + closing] if lines else [opening, indent + closing])
