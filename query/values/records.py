"""Rows as single values. Such a value is the text that PostgreSQL writes for it, (1,"a b",), so that every executor,
file and protocol can carry it; its Type has the names and types of the fields."""

from __future__ import annotations

from functools import lru_cache

from phantomdb.query._ext.text import record_fields
from phantomdb.query.errors import InvalidTextRepresentation


@lru_cache(maxsize=8)  # a query asks for the fields of one value in a row
def read_record(text: str) -> tuple[str | None, ...]:
    """The texts of the fields. May raise InvalidTextRepresentation."""
    if (fields := record_fields(text.strip())) is None:
        raise malformed(text)
    return fields


def malformed(text: str) -> InvalidTextRepresentation:
    return InvalidTextRepresentation(f'malformed record literal: "{text}"')
