"""The text of ranges and multiranges, whatever their bounds mean.

    [1,5)     ("a b",]     empty     {[1,2),[7,)}

A missing bound is infinite. In a bound, double quotes or a backslash protect commas and brackets, and blanks count.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from phantomdb.query.errors import InvalidTextRepresentation

EMPTY = "empty"
_BLANKS = " \t\n\r\f\v"
_BOUND = r'(?:[^,)\]"\\]++|\\.|"(?:[^"\\]++|\\.|"")*+")*+'
_RANGE = re.compile(rf"\s*+(?:(?i:empty)|([\[(])({_BOUND}),({_BOUND})([\])]))\s*+", re.DOTALL | re.ASCII)
_PROTECTED = re.compile(r'\\(.)|"((?:[^"\\]++|\\.|"")*+)"', re.DOTALL)
_ESCAPED = re.compile(r'\\(.)|"(")', re.DOTALL)
_NEEDS_QUOTES = re.compile(r'["\\()\[\],\s]|^\Z', re.ASCII)


class Written(NamedTuple):
    """A range that is not written as `empty`. None: the bound is infinite."""

    lower: str | None
    upper: str | None
    bounds: str  # "[)", "[]", "(]" or "()"

    def __str__(self) -> str:
        return f"{self.bounds[0]}{_quoted(self.lower)},{_quoted(self.upper)}{self.bounds[1]}"


def read_range(text: str) -> list[Written]:
    """Returns the range, or nothing if it is `empty`. Raises InvalidTextRepresentation."""
    found = _RANGE.fullmatch(text)
    if found is None:
        raise InvalidTextRepresentation(
            f'malformed range literal: "{text}"', detail="A range is written as [1,5), (1,5], [1,) or empty."
        )
    return [_written(found)] if found[1] else []


def read_multirange(text: str) -> list[Written]:
    """Returns the ranges that are not `empty`. Raises InvalidTextRepresentation."""
    body = text.strip(_BLANKS)
    ranges: list[Written] = []
    if body.startswith("{") and body.endswith("}"):
        if not body[1:-1].strip(_BLANKS):
            return ranges
        at, end = 1, len(body) - 1
        while found := _RANGE.match(body, at, end):
            if found[1]:
                ranges.append(_written(found))
            if found.end() == end:
                return ranges
            if body[found.end()] != ",":
                break
            at = found.end() + 1
    raise InvalidTextRepresentation(
        f'malformed multirange literal: "{text}"', detail="A multirange is written as {[1,5), [7,9)} or {}."
    )


def write_range(ranges: Iterable[str]) -> str:
    return "".join(ranges) or EMPTY


def write_multirange(ranges: Iterable[str]) -> str:
    return "{" + ",".join(ranges) + "}"


def _written(found: re.Match[str]) -> Written:
    opening, lower, upper, closing = found.groups()
    return Written(_unquoted(lower), _unquoted(upper), opening + closing)


def _unquoted(bound: str) -> str | None:
    if "\\" not in bound:
        if '"' not in bound:
            return bound or None
        if bound[0] == bound[-1] == '"' and bound.count('"') == 2:  # as in every timestamp
            return bound[1:-1]
    return _PROTECTED.sub(lambda found: found[1] or _ESCAPED.sub(r"\1\2", found[2]), bound)


def _quoted(bound: str | None) -> str:
    if bound is None or not _NEEDS_QUOTES.search(bound):
        return bound or ""
    return '"' + bound.replace("\\", "\\\\").replace('"', '""') + '"'
