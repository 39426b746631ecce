"""The operator classes for whole values, and for the elements of arrays."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from phantomdb.query.indexes.inverted import Query, TermClass, all_of, any_of
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.indexes.terms import have_same_keys
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.keys import part_key

_NO_ELEMENTS = b""  # the term of an array that has no elements but NULL; the key of a value is never empty


class WholeValues(TermClass):
    """Lets any column be a part of an inverted index, as PostgreSQL's extension btree_gin does."""

    name = "value_ops"
    is_fallback = True
    operators = frozenset({"="})

    def takes(self, type_: Type) -> bool:
        return True

    def takes_argument(self, operator: str, argument: Type, type_: Type) -> bool:
        return compare_alike(argument, type_)

    def terms(self, value: object, type_: Type) -> list[bytes]:
        return [part_key(type_)(value)]

    def query(self, operator: str, values: Sequence[object], type_: Type) -> Query | None:
        return all_of(self.terms(values[0], type_))


class Elements(TermClass):
    name = "array_ops"
    operators = frozenset({"@>", "<@", "&&", "=", "has element"})

    def takes(self, type_: Type) -> bool:
        """A list in an array of documents could be an element or a dimension, so such arrays count as whole values."""
        return type_.element is not None and type_.innermost.kind not in (Kind.JSON, Kind.ANY)

    def takes_argument(self, operator: str, argument: Type, type_: Type) -> bool:
        is_element = argument.element is None
        return is_element == (operator == "has element") and compare_alike(argument.innermost, type_.innermost)

    def terms(self, value: list[object], type_: Type) -> list[bytes]:
        return _element_keys(value, type_) or [_NO_ELEMENTS]

    def query(self, operator: str, values: Sequence[Any], type_: Type) -> Query | None:
        if operator == "has element":
            return all_of([part_key(type_.innermost)(values[0])])
        keys = _element_keys(values[0], type_)
        if operator == "@>":
            return all_of(keys)
        if operator == "=":
            return all_of(self.terms(values[0], type_))
        return any_of(keys if operator == "&&" else [*keys, _NO_ELEMENTS])


def compare_alike(one: Type, other: Type) -> bool:
    """Whether equal values of the two types have the same keys."""
    return one.kind is other.kind and one.is_padded == other.is_padded and have_same_keys(one, other)


def _element_keys(items: list[object], type_: Type) -> list[bytes]:
    """The keys of the elements that are not NULL, in all dimensions."""
    key = part_key(type_.innermost)
    keys, waiting = [], [items]
    while waiting:
        for item in waiting.pop():
            if isinstance(item, list):
                waiting.append(item)
            elif item is not None:
                keys.append(key(item))
    return keys


register_operator_class(WholeValues())
register_operator_class(Elements())
