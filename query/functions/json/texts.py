"""The operators and functions that read a json value. They work on its text, so a part keeps its blanks, the spelling
of its numbers, and the order and repetitions of its keys. Whatever json lacks here it gets from jsonb, by a cast."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from json.decoder import scanstring  # type: ignore[attr-defined]
from json.encoder import encode_basestring
from typing import Any

from phantomdb.query._ext.text import member, parts
from phantomdb.query._ext.values.kernels import index_of
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Overload, register, scalar
from phantomdb.query.values import INT, JSON_TEXT, TEXT, Type, array
from phantomdb.query.values.json_text import START, unmarked

_BLANKS = " \t\r\n"
_KINDS = {"{": "object", "[": "array", '"': "string", "t": "boolean", "f": "boolean", "n": "null"}


def _kind_of(value: str) -> str:
    return _KINDS.get(value.lstrip(_BLANKS + START)[0], "number")


def _text_of(part: str | None) -> str | None:
    """The result of ->> for a part: a string without its quotes and escapes, and NULL for JSON's null."""
    if part is None or part == "null":
        return None
    if START in part:
        part = unmarked(part)
    if part[0] != '"':
        return part
    if "\\" not in part:
        return part[1:-1]
    text: str = scanstring(part, 1)[0]
    return text


def _element(value: str, index: int) -> str | None:
    items = parts(value) if _kind_of(value) == "array" else []
    return items[index] if -len(items) <= index < len(items) else None


def _at_path(value: str, path: Sequence[str | None]) -> str | None:
    part: str | None = value.strip(_BLANKS)
    for step in path:
        if part is None or step is None:
            return None
        if part[0] == "[":
            index = index_of(step)
            part = None if index is None else _element(part, index)
        else:
            part = member(part, step)
    return part


def _at_steps(value: str, *path: str) -> str | None:
    return _at_path(value, path)


def _as_text(find: Callable[..., str | None]) -> Callable[..., str | None]:
    return lambda *arguments: _text_of(find(*arguments))


for _name, _text_name, _second, _find, _summary in (
    ("->", "->>", TEXT, member, "a field of an object, as it is written"),
    ("->", "->>", INT, _element, "an element of an array, as it is written"),
    ("#>", "#>>", array(TEXT), _at_path, "the value at a path, as it is written"),
    ("json_extract_path", "json_extract_path_text", TEXT, _at_steps, "the value at a path, as it is written"),
):
    _define = partial(scalar, is_not_longer=True, is_variadic=_find is _at_steps)
    _part, _text = (Operation.FIELD, Operation.FIELD_AS_TEXT) if _name == "->" else (Operation.PATH,) * 2
    _define(_name, (JSON_TEXT, _second), JSON_TEXT, _find, None, _summary, operation=_part)
    _define(_text_name, (JSON_TEXT, _second), TEXT, _as_text(_find), None, "... as text", operation=_text)


def _elements(function: str, value: str) -> list[str]:
    if (kind := _kind_of(value)) != "array":
        raise InvalidParameterValue(f"cannot call {function} on a {'non-array' if kind == 'object' else 'scalar'}")
    return parts(value)


def _fields(function: str, value: str) -> Iterator[tuple[Any, str]]:
    """The keys, each with the text of its value."""
    if (kind := _kind_of(value)) != "object":
        raise InvalidParameterValue(f"cannot call {function} on {'an array' if kind == 'array' else 'a scalar'}")
    found = parts(value)
    return zip(map(_text_of, found[::2]), found[1::2], strict=True)


def _without_nulls(value: str) -> str:
    """The text without the fields that are null. As in PostgreSQL it loses its blanks and needless escapes."""
    pieces: list[str] = []
    waiting = [value.strip(_BLANKS)]  # parts and punctuation, the next one last
    while waiting:
        part = waiting.pop()
        kept: list[tuple[str, ...]]
        if part[0] == "{":
            found = parts(part)
            kept = [(",", key, ":", item) for key, item in zip(found[::2], found[1::2], strict=True) if item != "null"]
        elif part[0] == "[":
            kept = [(",", item) for item in parts(part)]
        else:
            pieces.append(encode_basestring(_text_of(part) or "") if part[0] == '"' else part)
            continue
        pieces.append(part[0])
        waiting += [part[-1], *reversed([piece for group in kept for piece in group][1:])]
    return "".join(pieces)


scalar(
    "json_typeof", (JSON_TEXT,), TEXT, _kind_of, None, "object, array, string, number, boolean or null", is_linear=True
)
scalar(
    "json_array_length",
    (JSON_TEXT,),
    INT,
    lambda value: len(_elements("json_array_length", value)),
    None,
    "the number of elements",
    is_linear=True,
)
scalar("json_strip_nulls", (JSON_TEXT,), JSON_TEXT, _without_nulls, None, "the value without fields that are null")


def _table(
    name: str, rows: Callable[[str, str], Sequence[object]], result: Type, summary: str, has_key: bool = False
) -> None:
    columns = (("key", TEXT), ("value", result)) if has_key else ()
    register(
        Overload(
            name,
            FunctionKind.TABLE,
            (JSON_TEXT,),
            result,
            partial(rows, name),
            summary=summary,
            columns=columns,
            is_linear=True,
        )
    )


def _field_texts(function: str, value: str) -> list[tuple[str, str | None]]:
    return [(key, _text_of(item)) for key, item in _fields(function, value)]


_table("json_array_elements", _elements, JSON_TEXT, "a row for each element")
_table("json_array_elements_text", lambda *call: list(map(_text_of, _elements(*call))), TEXT, "... as text")
_table("json_object_keys", lambda *call: [key for key, _ in _fields(*call)], TEXT, "a row for each key, in order")
_table("json_each", lambda *call: list(_fields(*call)), JSON_TEXT, "a row for each field, in order", has_key=True)
_table("json_each_text", _field_texts, TEXT, "... as text", has_key=True)
