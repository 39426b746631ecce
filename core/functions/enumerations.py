"""Enumerated types: their labels and the order of the labels.

A value is stored and compared for equality as text. Where order counts, the plan builder wraps it in "enum rank". All
functions here read the labels from the type, so stored expressions stay right after ALTER TYPE adds one.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.core.errors.statements import UndefinedFunction
from phantomdb.core.functions.registry import Like, scalar
from phantomdb.core.values import INT, Type


def _labels(types: Sequence[Type]) -> tuple[str, ...]:
    enumeration = types[0].enumeration
    if enumeration is None:
        raise UndefinedFunction(f"type {types[0]} is not an enumeration; write NULL::type")
    return enumeration.labels


def _sql(label: str) -> str:
    return "'" + label.replace("'", "''") + "'"


def _rank(types: Sequence[Type], label: str) -> int:
    return _labels(types).index(label) + 1


def _rank_form(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if types[0].enumeration is None:
        return None
    branches = " ".join(f"WHEN {_sql(label)} THEN {rank}" for rank, label in enumerate(_labels(types), 1))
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
    _rank,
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
