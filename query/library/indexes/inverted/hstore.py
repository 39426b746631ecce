"""The operator class for hstore. Its terms are each key, for ?, ?| and ?&, and each pair, for @> and =."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from phantomdb.query.indexes.inverted import Query, TermClass, all_of, any_of
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.values import Type


class HstorePairs(TermClass):
    name, extension = "gin_hstore_ops", "hstore"
    operators = frozenset({"@>", "=", "?", "?|", "?&"})

    def takes(self, type_: Type) -> bool:
        return type_.name == "hstore"

    def terms(self, value: str, type_: Type) -> list[bytes]:
        pairs = type_.data_type.to_python(value)
        return _keys(pairs) + _pairs(pairs)

    def query(self, operator: str, values: Sequence[Any], type_: Type) -> Query | None:
        if operator == "?":
            return all_of(_keys(values))
        if operator.startswith("?"):
            return any_of(_keys(values[0])) if operator == "?|" else all_of(_keys(values[0]))
        return all_of(_pairs(type_.data_type.to_python(values[0])))


def _keys(keys: Iterable[str | None]) -> list[bytes]:
    return [key.encode() for key in keys if key is not None]


def _pairs(pairs: dict[str, str | None]) -> list[bytes]:
    """No text has a zero byte, so a pair is never taken for a key."""
    return [(f"{key}\0" if value is None else f"{key}\0={value}").encode() for key, value in pairs.items()]


register_operator_class(HstorePairs())
