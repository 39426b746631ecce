"""Arrays as text: {1,2,NULL,"a b"}, read and written as PostgreSQL does."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from phantomdb.core._ext.text.containers import read_elements, skip_blanks
from phantomdb.core.errors.statements import FeatureNotSupported, InvalidTextRepresentation
from phantomdb.core.support.pattern import pattern
from phantomdb.core.values import Kind, Type

_BLANKS = " \t\n\r\f\v"
_NUMBERS = (Kind.INT, Kind.FLOAT, Kind.DECIMAL)
_MUST_QUOTE = pattern(r'[\s{},"\\]|^$|^null$', re.IGNORECASE | re.ASCII)


def read_array(text: str, target: Type, reader: Callable[[Type], Callable[[str], object]]) -> list[object]:
    def bad() -> InvalidTextRepresentation:
        return InvalidTextRepresentation(f'malformed array literal: "{text}"')

    body = text.strip(_BLANKS)
    if body.startswith("["):
        raise FeatureNotSupported("arrays whose subscripts do not begin at 1 are not supported")
    value, end = _read(body, 0, target, reader, bad)
    if body[end:].strip(_BLANKS):
        raise bad()
    return value


def _read(
    text: str,
    position: int,
    target: Type,
    reader: Callable[[Type], Callable[[str], object]],
    bad: Callable[[], Exception],
) -> tuple[list[object], int]:
    """One {...} from `position`: its elements, and where it ends."""
    if text[position : position + 1] != "{":
        raise bad()
    assert target.element is not None
    element = target.element
    items: list[object] = []
    position = skip_blanks(text, position + 1)
    if text[position : position + 1] == "}":
        return items, position + 1
    if element.element is None:
        position = read_elements(text, position, reader(element), items)
        if position == len(text):
            raise bad()
        if text[position] == "{":
            raise FeatureNotSupported(f"an array of arrays is not of type {target}, but of {target}[]")
        return items, position + 1
    while True:
        inner, position = _read(text, skip_blanks(text, position), element, reader, bad)
        items.append(inner)
        position = skip_blanks(text, position)
        if text[position : position + 1] == "}":
            return items, position + 1
        if text[position : position + 1] != ",":
            raise bad()
        position += 1


def write_array(value: list[Any], source: Type, writer: Callable[[Type], Callable[[Any], str]]) -> str:
    assert source.element is not None
    kind = source.element.kind
    may_quote = kind is not Kind.ARRAY and not (kind in _NUMBERS and source.element.is_primitive)
    write = writer(source.element)
    # a boolean inside of an array is t or f
    if kind is Kind.BOOL:
        write = lambda item: "t" if item else "f"
    pieces = []
    for item in value:
        if item is None:
            pieces.append("NULL")
            continue
        text = write(item)
        if may_quote and _MUST_QUOTE.search(text):
            text = '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
        pieces.append(text)
    return "{" + ",".join(pieces) + "}"
