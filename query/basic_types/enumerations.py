"""Enumerated types. A value is stored as the text of its label, and ordered by the label's position.

The labels are a parameter of the Type, so stored expressions stay right after ALTER TYPE adds one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import cached_property

from phantomdb.core._ext.codec import unchanged
from phantomdb.query.errors import InvalidTextRepresentation, UndefinedFunction
from phantomdb.query.functions.registry import Like, scalar
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.user_oids import ARRAY, TYPE, oid
from phantomdb.query.values import INT, NUMERIC, TEXT
from phantomdb.query.values.casts import caster
from phantomdb.query.values.keys import part_key


class _Keys(dict[str, bytes]):
    """The keys of labels."""

    def __missing__(self, label: str) -> bytes:
        return b"\xff" + label.encode()  # rows have an old label while it is being renamed


class Enumerated(DataType):
    name = "enum"
    category, typtype, size = "E", "e", 4

    def __init__(self, type_: Type) -> None:
        super().__init__(type_)
        assert type_.enumeration is not None
        self.enumeration = type_.enumeration

    @property
    def oids(self) -> tuple[int, int]:
        return oid(self.enumeration.id, TYPE), oid(self.enumeration.id, ARRAY)

    def __str__(self) -> str:
        return self.enumeration.name

    @cached_property
    def _keys(self) -> _Keys:
        encode, enumeration = part_key(NUMERIC), self.enumeration
        return _Keys(zip(enumeration.labels, [encode(Decimal(place)) for place in enumeration.places], strict=True))

    def parse(self, text: str) -> str:
        if text not in self._keys:
            raise InvalidTextRepresentation(f'invalid input value for enum {self}: "{text}"')
        return text

    @cached_property
    def key(self) -> Callable[[str], bytes]:
        """A method of a dict, so that a scan which compares labels calls no Python."""
        return self._keys.__getitem__

    def duckdb_key(self, sql: str) -> str | None:
        return _rank_form([sql], [self.type], INT)

    # PostgreSQL casts labels to and from text alone, and never implicitly. Here they have always been taken for texts.

    def find_cast(self, source: Type) -> Cast | None:
        if source.enumeration == self.enumeration:
            return Cast(Context.IMPLICIT, unchanged)
        as_text = unchanged if source.is_text or source.enumeration is not None else caster(source, TEXT)
        context = Context.EXPLICIT if source.is_text or source.enumeration is not None else Context.ASSIGNMENT
        return Cast(context, lambda value: self.parse(as_text(value)))

    def cast_to(self, target: Type) -> Cast | None:
        if target.is_text:
            return Cast(Context.IMPLICIT, unchanged)
        return None if target.kind is Kind.NULL else Cast(Context.EXPLICIT, caster(TEXT, target))


def _labels(types: Sequence[Type]) -> tuple[str, ...]:
    enumeration = types[0].enumeration
    if enumeration is None:
        raise UndefinedFunction(f"type {types[0]} is not an enumeration; write NULL::type")
    return enumeration.labels


def _sql(label: str) -> str:
    return "'" + label.replace("'", "''") + "'"


def _position(types: Sequence[Type], label: str) -> int:
    return _labels(types).index(label) + 1


def _rank_form(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if types[0].enumeration is None:
        return None
    branches = " ".join(f"WHEN {_sql(label)} THEN {position}" for position, label in enumerate(_labels(types), 1))
    return f"(CASE {arguments[0]} {branches} END)" if branches else "CAST(NULL AS INTEGER)"


def _range(types: Sequence[Type], first: str | None, last: str | None = None) -> list[str]:
    """All labels of the type; with two arguments, the labels between them."""
    labels = _labels(types)
    if len(types) == 1:
        return list(labels)
    start, stop = 0 if first is None else labels.index(first), len(labels) if last is None else labels.index(last) + 1
    return list(labels[start:stop])


def _range_form(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if len(arguments) > 1 or types[0].enumeration is None:
        return None
    return f"CAST([{', '.join(map(_sql, _labels(types)))}] AS VARCHAR[])"


scalar(
    "enum rank",
    (Like.ANY,),
    INT,
    _position,
    _rank_form,
    "the position of a label in its type",
    takes_types=True,
    is_internal=True,
)
scalar(
    "enum_range",
    (Like.ELEMENT, Like.ELEMENT),
    Like.ARRAY,
    _range,
    _range_form,
    "all labels of the argument's type, or those between two",
    is_strict=False,
    takes_types=True,
    optional=1,
)
scalar(
    "enum_first",
    (Like.ELEMENT,),
    Like.ELEMENT,
    lambda types, _value: next(iter(_labels(types)), None),
    None,
    "the first label of the argument's type",
    is_strict=False,
    takes_types=True,
)
scalar(
    "enum_last",
    (Like.ELEMENT,),
    Like.ELEMENT,
    lambda types, _value: next(reversed(_labels(types)), None),
    None,
    "the last label of the argument's type",
    is_strict=False,
    takes_types=True,
)
