"""Arrays as text: {1,2,NULL,"a b"}, read and written as PostgreSQL does."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from phantomdb.query._ext.text import read_elements, skip_blanks, write_elements
from phantomdb.query.errors import FeatureNotSupported, InvalidTextRepresentation
from phantomdb.query.values import Kind, Type

_BLANKS = " \t\n\r\f\v"
_NUMBERS = (Kind.INT, Kind.FLOAT, Kind.DECIMAL)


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


def array_writer(source: Type, writer: Callable[[Type], Callable[[Any], str]]) -> Callable[[list[object]], str]:
    """The function that writes the arrays of a type. `writer` gives that of their elements."""
    assert source.element is not None
    kind = source.element.kind
    may_quote = kind is not Kind.ARRAY and not (kind in _NUMBERS and source.element.is_primitive)
    # a boolean inside of an array is t or f
    write = (lambda item: "t" if item else "f") if kind is Kind.BOOL else writer(source.element)
    return partial(write_elements, write, may_quote)
