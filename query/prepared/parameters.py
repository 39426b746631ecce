"""Tests whether the parameters of a run have the types with which a statement was bound.

Most values tell their type by their class, with the size of an integer and the zone of a timestamp. A list tells it by
its items, and a dict or a timedelta needs a check or a conversion: these call Python, for that value alone.
"""

from __future__ import annotations

import datetime
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from typing import Any

from phantomdb.core._ext.codec import classes_of, encode
from phantomdb.query._ext.values import ParameterTypes
from phantomdb.query.functions.properties import COMPARISONS
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import type_of_value
from phantomdb.query.plans.facts import ELSEWHERE, PARAMETER, traits_of
from phantomdb.query.plans.rewrite import parts_among, walk
from phantomdb.query.prepared.fallbacks import FALLBACK_ERRORS
from phantomdb.query.values import BIGINT, DOUBLE, INT, TEXT, Kind, Type, array, class_of
from phantomdb.query.values.parameters import bound_value, own_value

Taker = Callable[[object], object]  # a parameter -> its value in the plan; None: it has another type
Rule = tuple[type | None, bool, int, bool | None, Taker | None]  # see ParameterTypes

_TOLD_BY_CLASS = frozenset(
    {
        Kind.NULL,
        Kind.BOOL,
        Kind.INT,
        Kind.FLOAT,
        Kind.DECIMAL,
        Kind.TEXT,
        Kind.BYTES,
        Kind.DATE,
        Kind.TIME,
        Kind.TIMESTAMP,
        Kind.TIMESTAMPTZ,
        Kind.INTERVAL,
        Kind.UUID,
    }
)
_PARAMETERS = frozenset({plan.Parameter})
_WITH_FREE_PLACES: frozenset[type[plan.Part]] = frozenset({plan.Project, plan.Cast, plan.Call})
_CONVERTED = frozenset({list, tuple, dict, datetime.timedelta, bytearray, memoryview, Decimal})


def parameter_count(tree: plan.Statement | plan.Node) -> int:
    return 1 + max((part.index for part in walk(tree) if isinstance(part, plan.Parameter)), default=-1)


def exactly(types: Iterable[Type]) -> ParameterTypes:
    """The test that lets pass only values of these very types, as the vector executor needs them."""
    return ParameterTypes([_rule(type_, False, False) for type_ in types])


def fitting(
    tree: plan.Node | tuple[tuple[plan.Part, ...], ...], values: Iterable[Iterable[plan.Part]] = ()
) -> ParameterTypes | None:
    """The test for the parameters of a query, or of the parts of a change. None: one has a type that no value tells.
    `values`: the rows of an INSERT's VALUES among the parts, if nothing else gets to see the parameters."""
    signs = PARAMETER | ELSEWHERE if isinstance(tree, tuple) else PARAMETER  # facts do not tell one behind AS OF
    if not traits_of(tree) & signs:
        return ParameterTypes(())
    parameters = parts_among(tree, _PARAMETERS)
    types = {parameter.index: parameter.type for parameter in parameters}
    uses = Counter([parameter.index for parameter in parameters])
    # where a parameter may be NULL, an integer of another size or an empty list without changing the plan
    places: list[plan.Part] = [cell for row in tree for cell in row] if isinstance(tree, tuple) else []
    for part in parts_among(tree, _WITH_FREE_PLACES):
        places += _free_places(part)
    free = Counter([place.index for place in places if isinstance(place, plan.Parameter)])
    for index in () if isinstance(tree, tuple) else _showing_their_types(tree):
        free[index] = 0
    if any(type_.kind not in (*_TOLD_BY_CLASS, Kind.JSON, Kind.ARRAY) for type_ in types.values()):
        return None
    as_arrays = Counter([_float_array_in(cell) for row in values for cell in row])
    return ParameterTypes(
        [
            _rule(types[index], uses[index] == free[index], uses[index] == as_arrays[index])
            if index in types
            else (None, True, 0, None, None)
            for index in range(max(types, default=-1) + 1)
        ]
    )


def _free_places(part: object) -> list[plan.Expression]:
    """Returns the operands of a node at which a parameter may be NULL, or an integer of another size, without changing
    the plan."""
    match part:
        case plan.Project():
            return [item.expression for item in part.items]
        case plan.Cast() if not _relies_on_size(part):
            return [part.argument]
        case plan.Call() if part.operation in COMPARISONS:  # which work alike on NULL and integers of any size
            return list(part.arguments)
    return []


def _relies_on_size(cast: plan.Cast) -> bool:
    """Whether the cast of an integer does not test its value, though it would refuse some bigint."""
    target = cast.type
    is_narrow = target.kind is Kind.DECIMAL and not target.scale and 10 <= (target.precision or 0) < 19
    return cast.argument.type == INT and (is_narrow or target.kind is Kind.BOOL)


def _float_array_in(cell: plan.Part) -> int | None:
    """The parameter of a cell that only casts it to a type such as vector. A NumPy array can stay as it is there: to
    make an object of each element would cost several times as much as to store the row."""
    match cell:
        case plan.Cast(argument=plan.Parameter() as parameter) if parameter.type == _DOUBLES:
            if cell.type.list_type is not None and cell.type.data_type.takes_float_arrays:
                return parameter.index
    return None


def _is_float_array(value: Any) -> bool:
    kind = type(value)
    if kind.__name__ != "ndarray" or kind.__module__ != "numpy":
        return False
    return bool(value.ndim == 1 and value.dtype.char in "fd" and value.dtype.isnative)


def _showing_their_types(query: plan.Node) -> Iterator[int]:
    """The parameters whose types may decide that of a column: one that is a column itself, and integers in a numeric,
    whose precision follows their width."""
    for item in [item for part in parts_among(query, {plan.Project}) for item in part.items]:
        if isinstance(value := item.expression, plan.Parameter):
            yield value.index
        elif value.type.kind is Kind.DECIMAL:
            yield from (
                part.index for part in walk(value) if isinstance(part, plan.Parameter) and part.type.kind is Kind.INT
            )


def _rule(type_: Type, is_free: bool, keeps_arrays: bool) -> Rule:
    if type_.kind not in _TOLD_BY_CLASS:
        take = _taker(type_, is_free)
        if keeps_arrays:
            return _Nothing, is_free, 0, None, lambda value: value if _is_float_array(value) else take(value)
        return _Nothing, is_free, 0, None, take
    has_zone = {Kind.TIME: False, Kind.TIMESTAMP: False, Kind.TIMESTAMPTZ: True}.get(type_.kind)
    return (
        class_of(type_.kind) or type(None),
        is_free,
        32 if type_.bits == 32 else 64,
        has_zone,
        _taker(type_, is_free) if type_.kind in (Kind.INTERVAL, Kind.BYTES, Kind.DECIMAL) else None,
    )


class _Nothing:
    """The class of no parameter."""


def _taker(type_: Type, is_free: bool) -> Taker:
    def take(value: object) -> object:
        if value.__class__ not in _CONVERTED:
            return None
        try:
            value = own_value(value)
            return bound_value(value) if type_of_value(value) == type_ else None
        except (*FALLBACK_ERRORS, RecursionError):  # the general path words the error
            return None

    def take_document(value: object) -> object:
        if not isinstance(value, dict) or value.__class__ is not dict:
            return take(value)
        try:
            encode(value)
            return own_value(value)
        except (*FALLBACK_ERRORS, TypeError):  # encode() raises that until the module for documents is loaded
            return None

    def take_list(value: object) -> object:
        if value.__class__.__module__ == "numpy":
            value = own_value(value)
        if not isinstance(value, list):
            return take(value)
        classes = classes_of(value)
        if classes == {float}:
            return value if type_ == _DOUBLES else None
        if classes == {int} and min(value) >= -1 << 31 and max(value) < 1 << 31:
            return value if type_ == _INTEGERS or (is_free and type_ == _BIG_INTEGERS) else None
        if (classes == {str} and type_ == _TEXTS) or (is_free and not value):
            return value
        return take(value)

    return {Kind.JSON: take_document, Kind.ARRAY: take_list}.get(type_.kind, take)


_INTEGERS, _BIG_INTEGERS, _DOUBLES, _TEXTS = array(INT), array(BIGINT), array(DOUBLE), array(TEXT)
