"""Changes of a jsonb document at a path, which return a new document. _ext/kernels/documents.pyx has the operators
that read and merge.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, TypeGuard

from phantomdb.core._ext.kernels.documents import index_of, inner
from phantomdb.core._ext.text.json_text import keys_in_order
from phantomdb.core.errors.statements import InvalidParameterValue, InvalidTextRepresentation, NullValueNotAllowed
from phantomdb.core.values.json import write_json

_CONTAINERS = (dict, list)
_INDENT = "    "
# "set" adds or replaces a value; "replace" only replaces; "before" and "after" insert without replacing
Change = Literal["set", "replace", "before", "after", "delete"]


def _is_container(value: object) -> TypeGuard[dict[str, object] | list[object]]:
    return isinstance(value, _CONTAINERS)


# ---- changes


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
