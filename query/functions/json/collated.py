"""The order of jsonb in a database with a locale, by which PostgreSQL compares the strings inside."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from phantomdb.query.functions.registry import scalar
from phantomdb.query.values import JSON, TEXT, Type


def _with_keys(key: Callable[[str], bytes], value: object) -> object:
    """The document with the sort key of each string in its place."""
    if isinstance(value, dict):
        return {name: _with_keys(key, item) for name, item in value.items()}
    if isinstance(value, list):
        return list(map(partial(_with_keys, key), value))
    return key(value).hex() if isinstance(value, str) else value


def _collated(types: Sequence[Type], document: object, _model: str) -> object:
    return _with_keys(types[1].data_type.key, document)


scalar(
    "collated jsonb",
    (JSON, TEXT),
    JSON,
    _collated,
    None,
    "a document that sorts as this one does under the text's collation",
    takes_types=True,
    is_internal=True,
    shown_as="{0}",
)
