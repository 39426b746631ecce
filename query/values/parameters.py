"""Converts parameters to the values that plans take. Those of NumPy, pandas and Arrow, addresses, and subclasses such
as enums become Python's own types first, as they do in documents, GraphQL's variables and the clients' protocol. This
loads none of the libraries, since a class names its module."""

from __future__ import annotations

import datetime
from collections import UserString
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from enum import Enum
from typing import Any

from phantomdb.core._ext.codec import classes_of, register_conversion
from phantomdb.query.errors import DatetimeOutOfRange, StatementTooComplex
from phantomdb.query.types import type_registry
from phantomdb.query.values import Interval, is_uuid, uuid_class

_OWN = frozenset({None.__class__, bool, int, float, str, bytes, Decimal, datetime.date, datetime.timedelta})
_SEQUENCES = tuple, list  # most parameters; asking whether they are a Mapping takes longer

Parameters = Sequence[Any] | Mapping[str, Any]


def own_values(parameters: Parameters) -> Parameters:
    """The parameters as Python's own types; the same object if they are already. Raises StatementTooComplex if a list
    contains itself."""
    try:
        if not isinstance(parameters, _SEQUENCES) and isinstance(parameters, Mapping):
            if _OWN.issuperset(map(type, parameters.values())):
                return parameters
            return {name: own_value(value) for name, value in parameters.items()}
        return parameters if _OWN.issuperset(map(type, parameters)) else [own_value(value) for value in parameters]
    except RecursionError:
        if any(
            isinstance(value, Mapping)
            for value in (parameters.values() if isinstance(parameters, Mapping) else parameters)
        ):
            return parameters  # documents and GraphQL have their own limits of depth
        raise StatementTooComplex("a list is nested too deep for a parameter") from None


def own_value(value: Any) -> Any:
    """`value` as one of Python's own types, at any depth; a value of an unknown class is returned unchanged."""
    kind = type(value)
    if kind in _OWN:
        return value
    if kind is list or kind is tuple:
        return value if _OWN.issuperset(classes_of(value)) else [own_value(item) for item in value]
    if kind is dict:
        if _OWN.issuperset(map(type, value.values())) and _OWN.issuperset(map(type, value)):
            return value
        return {own_value(name): own_value(item) for name, item in value.items()}
    match kind.__module__.partition(".")[0]:
        case "datetime":
            return _of_datetime(value)
        case "numpy":
            return _of_numpy(value)
        case "pandas":
            return _of_pandas(value)
        case "pyarrow":
            return own_value(value.as_py() if hasattr(value, "as_py") else value.to_pylist())
        case "phantomdb" if kind.__module__.startswith("phantomdb.query.types."):
            return _of_data_type(value)
        case "phantomdb" | "uuid":
            return value
        case "bson" if not isinstance(value, Mapping):  # documents tell these from their base classes
            return value
    return _of_subclass(value)


register_conversion(own_value)  # for what is inside documents


def _of_subclass(value: Any) -> object:
    """By the methods of the base class: str() of an enum is its name."""
    match value:
        case str():
            return str.__str__(value)
        case int():
            return int.__index__(value)
        case float():
            return float.__float__(value)
        case bytes() | bytearray() | memoryview():
            return bytes(memoryview(value))
        case Decimal():
            return Decimal(value)
        case datetime.datetime():
            return _of_datetime(datetime.datetime.combine(value.date(), value.timetz()))
        case datetime.date():
            return datetime.date(value.year, value.month, value.day)
        case datetime.time():
            return _of_datetime(datetime.time(value.hour, value.minute, value.second, value.microsecond, value.tzinfo))
        case datetime.timedelta():
            return datetime.timedelta.__pos__(value)
        case Enum():
            return own_value(value.value)
        case UserString():
            return value.data
        case Sequence():
            return own_value(list(value))
        case Mapping():
            return own_value(dict(value))
    uuids = uuid_class()
    return uuids(int=value.int) if uuids is not None and is_uuid(value) else _of_data_type(value)


def _of_data_type(value: object) -> object:
    """The text of an instance of a data type's Python class, such as an address; any other value is unchanged."""
    definition = type_registry().of_class(type(value))
    return value if definition is None else definition.from_python(value)


def bound_value(value: Any) -> Any:
    """A parameter as a value of the type that it was bound with (type_of_value)."""
    if value.__class__ is int:
        return value if -1 << 63 <= value < 1 << 63 else Decimal(value)
    convert = _CONVERSIONS.get(value.__class__)
    return value if convert is None else convert(value)


def is_wide(value: object) -> bool:
    """Whether the value is a whole number over 64 bits: it was bound as a numeric."""
    return type(value) is int and not -1 << 63 <= value < 1 << 63


def _items(items: Sequence[Any]) -> list[object]:
    classes = classes_of(items)
    if classes in ({str}, {float}) or (classes == {int} and not is_wide(min(items)) and not is_wide(max(items))):
        return list(items)  # long lists of identifiers, and vectors
    return [bound_value(item) for item in items]


_CONVERSIONS: dict[type, Callable[[Any], object]] = {
    datetime.timedelta: Interval.of,
    bytearray: bytes,
    memoryview: bytes,
    list: _items,
    tuple: _items,
}


def foreign(value: object) -> str:
    """The words of an error for a value that cannot be a parameter, with the conversion that helps."""
    from os import PathLike

    name = type(value).__name__
    instead = (
        "str() of it"
        if isinstance(value, PathLike)
        else (
            "a dict"
            if hasattr(value, "__dataclass_fields__") or hasattr(value, "model_dump")
            else "list() of it"
            if hasattr(value, "__iter__")
            else ""
        )
    )
    return f"a parameter of type {name}" + (f"; give {instead}" if instead else "")


def _of_datetime(value: object) -> object:
    """A time with a zone becomes a text, which the statement converts to the type it needs; a timestamp with one is
    given in UTC. Raises DatetimeOutOfRange if the UTC time is outside Python's years."""
    if type(value) is datetime.time:
        return value.isoformat() if value.tzinfo else value
    if type(value) is datetime.datetime and value.tzinfo is not None:
        try:
            return value.astimezone(datetime.UTC)
        except OverflowError:
            raise DatetimeOutOfRange(f'timestamp out of range: "{value}"') from None
    return value


def _of_numpy(value: Any) -> object:
    """Converts a number, a timestamp, a span or an array of them. NaT is None."""
    if not hasattr(value, "tolist"):
        return value
    if value.dtype.kind in "Mm" and value.dtype.name.endswith(("[ns]", "[ps]", "[fs]", "[as]")):
        value = value.astype(f"{value.dtype.kind}8[us]")  # Python has no unit below a microsecond
    return own_value(value.tolist()) if value.dtype.kind == "O" else value.tolist()


def _of_pandas(value: Any) -> object:
    match type(value).__name__:
        case "NaTType" | "NAType":
            return None
        case "Timestamp":
            return value.to_pydatetime(warn=False)
        case "Timedelta":
            return value.to_pytimedelta()
    return own_value(value.tolist()) if hasattr(value, "tolist") else value
