"""The parameters of a statement: their types for binding, and their values for a run."""

from __future__ import annotations

import datetime
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from phantomdb.frontends.sql._ext import TypedValues, are_in_order, parameter_values
from phantomdb.query.errors import UndefinedParameter
from phantomdb.query.plans.builder import type_of_value
from phantomdb.query.values import BIGINT, INT, TYPES_BY_CLASS, Kind, Type, array, uuid_class
from phantomdb.query.values.parameters import is_wide

Parameters = Sequence[object] | Mapping[str, object]
FastKey = tuple[str, *tuple[type, ...]]  # a text, and the class of each of its parameters
PassedTypes = tuple[tuple[Type, ...], tuple[str, ...]]


def used_values(keys: Sequence[int | str], values: Sequence[object], types: tuple[Type, ...]) -> TypedValues:
    """Returns declared parameters without the last ones, which a statement with these `keys` does not use."""
    count = max([key + 1 for key in keys if isinstance(key, int)], default=0)
    return TypedValues(values[:count], types[:count])


def parameter_types(keys: Sequence[int | str], types: Sequence[Type], names: Sequence[str]) -> list[Type]:
    """Returns the type of $1, $2, ..."""
    if are_in_order(keys, types, names):
        return list(types)
    result = []
    for key in keys:
        if isinstance(key, str):
            if key not in names:
                raise UndefinedParameter(f'no value was given for parameter ":{key}"')
            result.append(types[names.index(key)])
        elif key >= len(types) or names:
            raise UndefinedParameter(
                f"there is no parameter ${key + 1}: {len(types)} values were given{_row_hint(types)}"
            )
        else:
            result.append(types[key])
    if not names and len(types) > (used := max([key + 1 for key in keys if isinstance(key, int)], default=0)):
        raise UndefinedParameter(f"{len(types)} values were given for {used} parameters{_row_hint(types)}")
    return result


def equal_parameters(keys: Sequence[int | str], parameters: Parameters) -> dict[int, int]:
    """Numbers of parameters -> the first one with the same value."""
    values = parameter_values(keys, parameters)
    return {
        index: first
        for index, value in enumerate(values)
        if value is not None
        and (
            first := next(i for i, other in enumerate(values) if other.__class__ is value.__class__ and other == value)
        )
        < index
    }


def _row_hint(types: Sequence[Type]) -> str:
    """Returns a hint, if each value looks like a row."""
    is_meant = len(types) > 1 and all(type_.kind in (Kind.ARRAY, Kind.JSON) for type_ in types)
    return "; for many rows there is executemany()" if is_meant else ""


def representative(rows: Sequence[Parameters]) -> Parameters | None:
    """Returns one row of values whose types are those of all rows, or None if the types differ."""
    first = rows[0]
    if isinstance(first, Mapping):
        if any(not isinstance(row, Mapping) or row.keys() != first.keys() for row in rows):
            return None
        named: list[Any] = list(rows)
        typical = {name: _typical([row[name] for row in named]) for name in first}
        return None if any(value is _MIXED for value in typical.values()) else typical
    if any(isinstance(row, Mapping) or len(row) != len(first) for row in rows):
        return None
    values = [_typical(column) for column in zip(*rows, strict=True)]
    return None if any(value is _MIXED for value in values) else values


_MIXED = object()


def _typical(values: Sequence[Any]) -> object:
    """Returns one of the values whose type fits all, or _MIXED if no type does."""
    classes = {value.__class__ for value in values} - {None.__class__}
    if not classes:
        return None
    if len(classes) > 1 or not are_among(_UNIFORM, classes):
        return _MIXED
    there = [value for value in values if value is not None]
    if classes == {list}:
        # an empty list fits any type
        types = {type_of_value(value): value for value in [value for value in there if value] or there}
        if len(types) > 1 and not types.keys() <= {array(INT), array(BIGINT)}:
            return _MIXED
        return types[max(types, key=lambda type_: type_ == array(BIGINT))]
    if classes == {datetime.datetime}:  # with a zone it has another type
        return there[0] if len({value.tzinfo is None for value in there}) == 1 else _MIXED
    if classes == {datetime.time} and any(value.tzinfo for value in there):
        return _MIXED  # own_values() turns them into texts
    if classes != {int}:
        return there[0]
    widest = max(there, key=lambda value: value if value >= 0 else ~value)
    return widest if not is_wide(widest) or all(map(is_wide, there)) else _MIXED


# Classes whose values have one type. Of whole numbers, one of 64 bits serves for smaller ones too; of lists, each has
# the type that its items give it.
_UNIFORM = {*TYPES_BY_CLASS, datetime.timedelta, dict, list}
# Classes that say enough about the type of a parameter for a fast statement that converts it.
PLAIN = {*TYPES_BY_CLASS, None.__class__}


def are_among(known: set[type], classes: Collection[type]) -> bool:
    """Adds the class of UUIDs when its module is loaded: loading it takes 2 ms, and before that there are none."""
    if known.issuperset(classes):
        return True
    uuids = uuid_class()
    if uuids is None or uuids in known:
        return False
    known.add(uuids)
    return known.issuperset(classes)


def given_values(keys: Sequence[int | str], parameters: Parameters) -> list[object]:
    """Returns the values of $1, $2, ... as the user has given them."""
    untyped: Any = parameters
    return [untyped[key] for key in keys]
