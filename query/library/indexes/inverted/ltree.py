"""The operator class for ltree, and for arrays of it.

    Top.Art     below    Top, Top.Art     for <@, and for patterns with a fixed start
                whole    Top.Art          for @> and =
                labels   Top, Art         for the words of patterns and searches

Only the first LEVELS labels count for the first two, so that a long path does not have long terms by the thousand.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from phantomdb.query.indexes.inverted import Query, TermClass, all_of, any_of
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.values import Type

LEVELS = 64
_BELOW, _WHOLE, _LABEL = b"b", b"w", b"l"  # what a term begins with


class Paths(TermClass):
    name, extension = "gist_ltree_ops", "ltree"
    operators = frozenset({"@>", "<@", "=", "~", "@"})

    def takes(self, type_: Type) -> bool:
        return type_.name == "ltree"

    def takes_argument(self, operator: str, argument: Type, type_: Type) -> bool:
        return argument.element is None

    def terms(self, value: Any, type_: Type) -> list[bytes]:
        labels = _labels(value)
        return [_term(_WHOLE, labels), *_starts(_BELOW, labels)[1:], *[_term(_LABEL, [label]) for label in labels]]

    def query(self, operator: str, values: Sequence[str], type_: Type) -> Query | None:
        from phantomdb.query.library.types.ltree import (  # they register functions, which few processes need
            patterns,
            searches,
        )

        if operator == "@":
            return all_of([_term(_LABEL, [label]) for label in searches.needed_labels(values[0])])
        if operator == "~":
            start, others = patterns.needed_labels(values[0])
            return all_of([_term(_BELOW, start)] * bool(start) + [_term(_LABEL, [label]) for label in others])
        labels = _labels(values[0])
        if operator == "@>":
            return any_of(_starts(_WHOLE, labels))
        return all_of([_term(_WHOLE, labels)] if operator == "=" else [_term(_BELOW, labels)] * bool(labels))


class ArraysOfPaths(Paths):
    name = "gist__ltree_ops"
    is_default = False  # gin has the class of all arrays, for other operators

    def takes(self, type_: Type) -> bool:
        return type_.element is not None and super().takes(type_.element)

    def terms(self, value: Any, type_: Type) -> list[bytes]:
        return [term for path in value if path is not None for term in Paths.terms(self, path, type_)]


def _labels(path: str) -> list[str]:
    return path.split(".") if path else []


def _term(kind: bytes, labels: Sequence[str]) -> bytes:
    return kind + ".".join(labels[:LEVELS]).encode()


def _starts(kind: bytes, labels: Sequence[str]) -> list[bytes]:
    """A term for each start of a path, from the empty one to the whole."""
    return [_term(kind, labels[:count]) for count in range(min(len(labels), LEVELS) + 1)]


register_operator_class(Paths())
register_operator_class(ArraysOfPaths())
