"""Rows as single values. Such a value is the text that PostgreSQL writes for it, (1,"a b",), so that every executor,
file and protocol can carry it; its Type has the names and types of the fields."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

from phantomdb.core.errors.statements import InvalidTextRepresentation
from phantomdb.core.support.pattern import pattern

_PLAIN = pattern(r'[^\s"\\(),]+')
_FIELD = pattern(r'(?s)((?:[^,)"\\]++|\\.|"(?:[^"\\]++|\\.|"")*+")*+)([,)])')
_QUOTED = pattern(r'(?s)\\(.)|"((?:[^"\\]++|\\.|"")*+)"')
_ESCAPED = pattern(r'(?s)\\(.)|"(")')


def write_record(fields: Iterable[str | None]) -> str:
    """NULL is empty, and ambiguous values are quoted."""
    return (
        "("
        + ",".join(
            [
                ""
                if field is None
                else field
                if _PLAIN.fullmatch(field)
                else '"' + field.replace("\\", "\\\\").replace('"', '""') + '"'
                for field in fields
            ]
        )
        + ")"
    )


@lru_cache(maxsize=8)  # a query asks for the fields of one value in a row
def read_record(text: str) -> tuple[str | None, ...]:
    """The texts of the fields. May raise InvalidTextRepresentation."""
    inner, at, fields = text.strip(), 1, list[str | None]()
    while inner.startswith("(") and (match := _FIELD.match(inner, at)) is not None:
        written, at = match[1], match.end()
        fields.append(_QUOTED.sub(lambda part: part[1] or _ESCAPED.sub(r"\1\2", part[2]), written) if written else None)
        if match[2] == ")":
            if at == len(inner):
                return tuple(fields)
            break
    raise malformed(text)


def malformed(text: str) -> InvalidTextRepresentation:
    return InvalidTextRepresentation(f'malformed record literal: "{text}"')
