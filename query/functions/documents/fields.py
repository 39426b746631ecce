"""Documents of collections in expressions: whole documents, and changes to single fields.

Frontends put these functions into plans. Their names contain a blank, so no statement can call them.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable
from decimal import Decimal
from typing import Any, TypeVar, cast

from phantomdb.query._ext.rows import has_all, has_any
from phantomdb.query.errors import DatatypeMismatch, NullValueNotAllowed, NumericValueOutOfRange
from phantomdb.query.functions import long_arrays
from phantomdb.query.functions.duckdb_sql import fast
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, Volatility, scalar
from phantomdb.query.values import ANY, BOOL, DOUBLE, JSON, JSON_NULL, TEXT, TIMESTAMP, TIMESTAMPTZ
from phantomdb.query.values.dynamic_types import is_small_long
from phantomdb.query.values.field_values import MAX_FLOAT_INT, short_float
from phantomdb.query.values.json import read_json
from phantomdb.query.values.object_ids import new_object_id
from phantomdb.query.values.ordering import any_key

T = TypeVar("T")

ID = "_id"


def _whole(identity: object, fields: dict[str, object]) -> dict[str, object]:
    return {ID: None if identity is JSON_NULL else identity, **fields}


def _set_fields(document: dict[str, Any] | None, *pairs: Any) -> dict[str, object]:
    """The document with each path of `pairs` set to the value that follows it. NULL, the absence of a value, removes
    the field; JSON null is a value."""
    changed = dict(document or {})
    for path, value in zip(pairs[::2], pairs[1::2], strict=True):
        node = changed
        for depth, name in enumerate(path[:-1]):
            inner = node.get(name)
            if inner is None and value is None:
                break
            if inner is not None and not isinstance(inner, dict):
                raise DatatypeMismatch(
                    f'"{".".join(path[: depth + 1])}" has a value without fields: "{".".join(path)}" cannot be set',
                    column=".".join(path),
                )
            node[name] = node = dict(inner or {})
        else:
            if value is None:
                node.pop(path[-1], None)
            elif type(value) is int and is_small_long(old := node.get(path[-1])):  # SQL has one kind of integer
                node[path[-1]] = cast("type[int]", type(old))(value)
            else:
                node[path[-1]] = None if value is JSON_NULL else value
    return changed


def _identity(document: object) -> object:
    fields = _require_object(document)
    if ID not in fields:
        return new_object_id()
    return JSON_NULL if fields[ID] is None else fields[ID]


def _require_object(document: object) -> dict[str, object]:
    if not isinstance(document, dict):
        raise DatatypeMismatch("a document is a JSON object", column="_doc")
    return document


def floats(value: object) -> Any:
    """The numbers of a JSON text as documents keep them: a number with a fraction is a float if that shows the same
    digits."""
    if isinstance(value, dict):
        return {name: floats(item) for name, item in value.items()}
    if isinstance(value, list):
        return [floats(item) for item in value]
    return _short(value)


def _short(value: object) -> object:
    """A Decimal as a float, if the float shows the same digits; else `value`."""
    number = short_float(value) if isinstance(value, Decimal) else None
    return value if number is None else number


def _int_of_ints(value: float | None, *operands: object) -> object:
    """The result of arithmetic on floats as an int, if its operands are stored as ints."""
    are_ints = all(isinstance(operand, int | None) for operand in operands)
    return int(value) if are_ints and value is not None and abs(value) <= MAX_FLOAT_INT else value


def _must_be_there(value: T | None) -> T:
    if value is None:
        raise NullValueNotAllowed("a field is null or missing")
    return value


def _exact_int(value: float | None, is_int: bool | None) -> float | None:
    if value is not None and is_int and abs(value) >= MAX_FLOAT_INT:
        raise NumericValueOutOfRange("an int is too large for a double")
    return value


def _element_key(value: object) -> object:
    return None if value is JSON_NULL else any_key(value)


def _has_elements(test: Callable[..., bool]) -> Callable[[object, list[object]], bool]:
    """A test of an array in a document; any other value has no elements."""
    return lambda value, wanted: (
        isinstance(value, list) and test(long_arrays.indexed, _element_key, True, value, wanted)
    )


scalar(
    "has all elements",
    (ANY, Like.ARRAY),
    BOOL,
    _has_elements(has_all),
    summary="whether an array of a document has all elements",
    operation=Operation.HAS_ALL_ELEMENTS,
    is_internal=True,
    shown_as="({0} @> {1})",
)
scalar(
    "has any element",
    (ANY, Like.ARRAY),
    BOOL,
    _has_elements(has_any),
    summary="whether an array of a document has at least one of the elements",
    operation=Operation.HAS_ANY_ELEMENT,
    is_internal=True,
    shown_as="({0} && {1})",
)
scalar(
    "whole document",
    (ANY, JSON),
    JSON,
    _whole,
    summary="a document of a collection with its _id",
    operation=Operation.DOCUMENT,
    is_internal=True,
    shown_as="{1}",
)
scalar(
    "set fields",
    (JSON, Like.ANY),
    JSON,
    _set_fields,
    is_variadic=True,
    is_strict=False,
    summary="a document with new values at some paths",
    is_internal=True,
    shown_as="jsonb_set({0}, {rest})",
)
scalar(
    "document id",
    (JSON,),
    ANY,
    _identity,
    summary="the document's _id, or a new one",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_internal=True,
    shown_as="{0}._id",
)
scalar(
    "document fields",
    (JSON,),
    JSON,
    _require_object,
    summary="the document's fields; an error if it is not an object",
    is_internal=True,
)
scalar(
    "read document",
    (TEXT,),
    JSON,
    lambda text: floats(read_json(text)),
    summary="JSON text as a document",
    is_internal=True,
)
scalar("short float", (ANY,), ANY, _short, summary="a numeric as a float that shows the same digits", is_internal=True)
scalar(
    "int of ints",
    (DOUBLE, ANY),
    ANY,
    _int_of_ints,
    is_variadic=True,
    is_strict=False,
    summary="the first argument, as an int if the others are ints",
    is_internal=True,
)
scalar(
    "must be there",
    (Like.ELEMENT,),
    Like.ELEMENT,
    _must_be_there,
    fast("{0} IS NOT NULL", "{0}"),
    is_strict=False,
    summary="the value; an error for a null or missing field",
    is_not_longer=True,
    is_internal=True,
)
scalar(
    "exact int",
    (DOUBLE, BOOL),
    DOUBLE,
    _exact_int,
    fast(f"NOT {{1}} OR abs({{0}}) < {MAX_FLOAT_INT}", "{0}"),
    is_strict=False,
    summary="the number; an error for an int that a double may not hold exactly",
    is_internal=True,
)
scalar(
    "clock in utc",
    (TIMESTAMPTZ,),
    TIMESTAMP,
    lambda timestamp: timestamp.astimezone(datetime.UTC).replace(tzinfo=None),
    "make_timestamp(epoch_us({0}))",
    summary="what a clock in UTC shows",
    is_internal=True,
)
scalar(
    "moment in utc",
    (TIMESTAMP,),
    TIMESTAMPTZ,
    lambda clock: clock.replace(tzinfo=datetime.UTC),
    "make_timestamptz(epoch_us({0}))",
    summary="the timestamptz that a timestamp means in UTC",
    is_internal=True,
)
