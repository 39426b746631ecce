"""GraphQL's scalars for core's types: how a value is read from a request and written into a response.

    boolean             Boolean         true
    smallint, integer   Int             42
    bigint              BigInt          "9007199254740993"       a string: JavaScript's numbers have 53 bits
    real, double        Float           1.5                      NaN and infinity are errors of the field
    numeric             Decimal         "19.90"                  exact, with its digits
    text, varchar       String          "text"
    bytea               Bytes           "AAEC"                   base64
    date                Date            "2013-01-31"
    time                LocalTime       "05:15:00"
    timestamp           LocalDateTime   "2013-01-31T05:15:00"
    timestamptz         DateTime        "2013-01-31T10:15:00+00:00"
    interval            Duration        "P1Y2M3DT4H5M6S"
    uuid                UUID            "6ba7b810-9dad-11d1-80b4-00c04fd430c8"
    jsonb, any          JSON            any value                NaN and infinity are strings
    an ObjectId         ObjectId        "507f1f77bcf86cd799439011"
    an array            a list

Where a response has a string, a request may also have a number, and a Python program may pass the Python value.
"""

from __future__ import annotations

import base64
import datetime
from collections.abc import Callable
from decimal import Decimal
from typing import Any
from uuid import UUID

from graphql import (
    FloatValueNode,
    GraphQLBoolean,
    GraphQLError,
    GraphQLFloat,
    GraphQLInt,
    GraphQLList,
    GraphQLNonNull,
    GraphQLScalarType,
    GraphQLString,
    IntValueNode,
    ListValueNode,
    ObjectValueNode,
    StringValueNode,
    ValueNode,
    value_from_ast_untyped,
)
from msgspec import Struct

from phantomdb.plugin import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    JSON_NULL,
    JSON_TEXT,
    NUMERIC,
    REAL,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Interval,
    Kind,
    Multirange,
    PhantomError,
    Range,
    Type,
    array,
    caster,
    document_text,
    read_fraction,
)

from .. import _ext as json_writer
from .._ext import ConvertedShape, JsonShape, ListShape, ValueShape
from ..errors import OTHER_TYPE
from ..library import scalar_type


class Scalar(Struct, frozen=True):
    """A scalar of the schema. `type` is the type that a request's value has in the plan."""

    graphql: GraphQLScalarType
    type: Type
    shape: JsonShape


def _scalar(
    name: str,
    type_: Type,
    description: str,
    classes: tuple[type, ...],
    url: str | None = None,
    from_number: bool = False,
) -> GraphQLScalarType:
    """A scalar whose text core reads. `classes`: Python classes whose values are used as they are."""
    read = caster(TEXT, type_)

    def from_text(text: str) -> object:
        try:
            return read(text)
        except PhantomError as error:
            raise GraphQLError(f"{name} cannot represent it: {error}") from None

    def from_value(value: object) -> object:
        if isinstance(value, str):
            return from_text(value)
        if isinstance(value, classes) and not isinstance(value, bool) and _fits(value, type_):
            return value
        if from_number and isinstance(value, int | float | Decimal) and not isinstance(value, bool):
            return from_text(str(value))
        raise GraphQLError(f"{name} cannot represent a {type(value).__name__}")

    def from_literal(node: ValueNode, _variables: object) -> object:
        if isinstance(node, StringValueNode) or (from_number and isinstance(node, IntValueNode | FloatValueNode)):
            return from_text(node.value)
        raise GraphQLError(f"{name} cannot represent a {node.kind.removesuffix('_value')} here", node)

    return scalar_type(name, from_value, from_literal, description, url)


def _fits(value: object, type_: Type) -> bool:
    """Python's ints have no limit, and its datetimes are dates."""
    if isinstance(value, int):
        return -1 << 63 <= value < 1 << 63
    return type_ is not DATE or not isinstance(value, datetime.datetime)


def _read_base64(value: Any) -> bytes:
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    try:
        return base64.b64decode(value, validate=True)
    except (TypeError, ValueError):
        raise GraphQLError("Bytes are a string in base64") from None


def _duration(value: Interval) -> str:
    """The interval in ISO 8601, with a sign for each part."""
    years, months = divmod(abs(value.months), 12)
    sign = "-" if value.months < 0 else ""
    date = "".join(f"{sign}{count}{unit}" for count, unit in ((years, "Y"), (months, "M")) if count)
    date += f"{value.days}D" if value.days else ""
    seconds, fraction = divmod(abs(value.microseconds), 1_000_000)
    sign = "-" if value.microseconds < 0 else ""
    clock = "".join(
        f"{sign}{count}{unit}" for count, unit in ((seconds // 3600, "H"), (seconds // 60 % 60, "M")) if count
    )
    if seconds % 60 or fraction or not (date or clock):
        clock += f"{sign}{seconds % 60}{f'.{fraction:06}'.rstrip('0') if fraction else ''}S"
    return f"P{date}{'T' if clock else ''}{clock}"


def _json_value(value: Any) -> Any:
    return JSON_NULL if value is None else value


def _json_literal(node: ValueNode, variables: dict[str, object] | None) -> object:
    """value_from_ast_untyped(), but a number keeps its digits."""
    if isinstance(node, ObjectValueNode):
        return {field.name.value: _json_literal(field.value, variables) for field in node.fields}
    if isinstance(node, ListValueNode):
        return [_json_literal(item, variables) for item in node.values]
    try:
        return (
            read_fraction(node.value) if isinstance(node, FloatValueNode) else value_from_ast_untyped(node, variables)
        )
    except ValueError as error:
        raise GraphQLError(f"JSON cannot represent it: {error}", node) from None


_BIG_INT = _scalar("BigInt", BIGINT, "A whole number of 64 bits, written as a string.", (int,), from_number=True)
_DECIMAL = _scalar("Decimal", NUMERIC, "An exact decimal number, written as a string.", (Decimal,), from_number=True)
_BYTES = scalar_type(
    "Bytes", _read_base64, lambda node, _: _read_base64(getattr(node, "value", None)), "Bytes, in base64."
)
_DATE = _scalar("Date", DATE, "A day: 2013-01-31.", (datetime.date,))
_TIME = _scalar("LocalTime", TIME, "A time of day: 05:15:00.", (datetime.time,))
_TIMESTAMP = _scalar(
    "LocalDateTime", TIMESTAMP, "A day and time without a zone: 2013-01-31T05:15:00.", (datetime.datetime,)
)
_DATE_TIME = _scalar(
    "DateTime",
    TIMESTAMPTZ,
    "A timestamp with a time zone: 2013-01-31T10:15:00+00:00.",
    (datetime.datetime,),
    "https://scalars.graphql.org/andimarek/date-time.html",
)
_DURATION = _scalar("Duration", INTERVAL, "A span of time as ISO 8601 writes it: P1Y2M3DT4H5M6S.", (Interval,))
_UUID = _scalar("UUID", UUID_TYPE, "A UUID.", (UUID,), "https://tools.ietf.org/html/rfc4122")
JSON_SCALAR = scalar_type(
    "JSON", _json_value, lambda node, variables: _json_value(_json_literal(node, variables)), "Any JSON value."
)


def _read_object_id(value: Any) -> object:
    from bson import ObjectId
    from bson.errors import InvalidId

    try:
        return ObjectId(value)
    except (InvalidId, TypeError):
        raise GraphQLError("an ObjectId is 24 hexadecimal digits") from None


_OBJECT_ID = scalar_type(
    "ObjectId",
    _read_object_id,
    lambda node, _: _read_object_id(getattr(node, "value", None)),
    "An ObjectId of a document.",
)


def _quoted(function: Callable[[Any], str]) -> JsonShape:
    return ValueShape(json_writer.QUOTED, function)


_JSON_SHAPE = ValueShape(json_writer.WRITTEN, document_text)
_ISO = _quoted(lambda value: value.isoformat())

# By the names that data types give as their `graphql_scalar`.
_SCALARS: dict[str, Scalar] = {
    "Boolean": Scalar(GraphQLBoolean, BOOL, ValueShape(json_writer.BOOLEAN)),
    "Int": Scalar(GraphQLInt, INT, ValueShape(json_writer.INTEGER)),
    "Float": Scalar(GraphQLFloat, DOUBLE, ValueShape(json_writer.FLOAT)),
    "Decimal": Scalar(_DECIMAL, NUMERIC, _quoted(lambda value: f"{value:f}")),
    "String": Scalar(GraphQLString, TEXT, ValueShape(json_writer.TEXT)),
    "Bytes": Scalar(_BYTES, BYTES, _quoted(lambda value: base64.b64encode(value).decode())),
    "Date": Scalar(_DATE, DATE, _ISO),
    "LocalTime": Scalar(_TIME, TIME, _ISO),
    "LocalDateTime": Scalar(_TIMESTAMP, TIMESTAMP, _ISO),
    "DateTime": Scalar(_DATE_TIME, TIMESTAMPTZ, _ISO),
    "Duration": Scalar(_DURATION, INTERVAL, _quoted(_duration)),
    "UUID": Scalar(_UUID, UUID_TYPE, _quoted(str)),
    "JSON": Scalar(JSON_SCALAR, JSON, _JSON_SHAPE),
    "ObjectId": Scalar(_OBJECT_ID, Type(Kind.OBJECT_ID), _quoted(str)),
    "BigInt": Scalar(_BIG_INT, BIGINT, ValueShape(json_writer.QUOTED_INTEGER)),
}
ALL_SCALARS = tuple(_SCALARS.values())


def scalar_of(type_: Type) -> Scalar:
    """The scalar of a type; for an array, that of its elements."""
    inner = type_.innermost
    scalar = _SCALARS[inner.data_type.graphql_scalar]
    if (listed := inner.list_type) is not None:
        shape = ConvertedShape(inner.data_type.to_python, shape_of(listed), True)
        return Scalar(scalar_of(listed).graphql, listed, shape)
    if inner == REAL:
        to_json: Callable[[float], Any] = inner.data_type.to_json  # its string for NaN becomes an error of the field
        return Scalar(scalar.graphql, DOUBLE, ConvertedShape(lambda value: float(to_json(value)), scalar.shape, True))
    if inner == JSON_TEXT:
        return Scalar(scalar.graphql, JSON, ConvertedShape(inner.data_type.to_python, scalar.shape, True))
    if inner.needs_format and scalar.type == TEXT:
        return Scalar(scalar.graphql, TEXT, ConvertedShape(inner.data_type.format, scalar.shape, True))
    return scalar


def output_type(type_: Type) -> Any:
    """The nullable GraphQL type."""
    if type_.list_type is not None:
        return GraphQLList(GraphQLNonNull(scalar_of(type_).graphql))
    return scalar_of(type_).graphql if type_.element is None else GraphQLList(output_type(type_.element))


def input_type(type_: Type) -> Type:
    """The type of a request's value for a column or parameter of this type."""
    return scalar_of(type_).type if type_.element is None else array(input_type(type_.element))


def shape_of(type_: Type) -> JsonShape:
    """How a value of the type is written."""
    return scalar_of(type_).shape if type_.element is None else ListShape(shape_of(type_.element), True)


def shape_in_json(type_: Type) -> JsonShape:
    """How a value of the type is written inside the scalar JSON, where NaN and infinity are strings, not errors."""
    if type_.element is not None:
        return ListShape(shape_in_json(type_.element), True)
    return ConvertedShape(type_.data_type.to_json, _JSON_SHAPE, True) if type_.kind is Kind.FLOAT else shape_of(type_)


def as_generated(document: object) -> object:
    """A document of a program, with its intervals and ranges as generated fields write them. JSON's encoder would show
    their insides."""
    if isinstance(document, Interval):
        return _duration(document)
    if isinstance(document, dict):
        return {name: as_generated(item) for name, item in document.items()}
    if isinstance(document, list | tuple):
        return list(map(as_generated, document))
    return str(document) if isinstance(document, Range | Multirange) else document


def loose_shape_of(type_: Type) -> JsonShape:
    """How a document's value is written in a field of this type. A value of another type is converted if nothing is
    lost; otherwise it is an error of its field."""
    if type_.element is not None:
        return ConvertedShape(_list_or_error, ListShape(loose_shape_of(type_.element), True), True)
    scalar = scalar_of(type_)
    if type_.kind in (Kind.JSON, Kind.ANY):
        return scalar.shape
    return ConvertedShape(_coercer(scalar), scalar.shape, True)


def identity_shape_of(type_: Type) -> JsonShape:
    """How an _id is written if most of them have this type. An _id cannot be null, so an error in one of another type
    would discard all rows: it is written as a text if the others are texts, too."""
    function = _TEXTS.get(type_.kind)
    if function is None:
        return loose_shape_of(type_)
    classes = _CLASSES.get(type_.kind, ())
    return _quoted(
        lambda value: (
            function(value)
            if isinstance(value, classes)
            else value
            if isinstance(value, str)
            else document_text(value).strip('"')
        )
    )


def _list_or_error(value: object) -> list[object] | None:
    if value is JSON_NULL:
        return None
    if not isinstance(value, list):
        raise GraphQLError(f"a {type(value).__name__} where a list is expected", extensions={"code": OTHER_TYPE})
    return value


def _coercer(scalar: Scalar) -> Callable[[object], object]:
    """Result coercion, as the specification allows it."""
    kind = scalar.type.kind
    classes = _CLASSES.get(kind, ())

    def coerce(value: object) -> object:
        if type(value) in classes:
            return value
        if value is None or value is JSON_NULL:
            return None
        if kind is Kind.OBJECT_ID and type(value).__name__ == "ObjectId":
            return value
        if isinstance(value, classes) and (kind is Kind.BOOL or not isinstance(value, bool)):
            return value
        if kind is Kind.TEXT and isinstance(value, bool):
            return "true" if value else "false"
        if kind is Kind.TEXT and not isinstance(value, dict | list):
            return str(value)
        if isinstance(value, int | float | Decimal) and not isinstance(value, bool):
            if kind is Kind.FLOAT and not (isinstance(value, int) and float(value) != value):
                return float(value)
            if kind is Kind.DECIMAL:
                return Decimal(str(value))
            if kind is Kind.INT and value == int(value):
                return int(value)
        raise GraphQLError(
            f"{scalar.graphql.name} cannot represent a {type(value).__name__}", extensions={"code": OTHER_TYPE}
        )

    return coerce


# Types of an _id whose values are texts in JSON.
_TEXTS: dict[Kind, Callable[[Any], str]] = {
    Kind.INT: str,
    Kind.TEXT: str,
    Kind.OBJECT_ID: str,
    Kind.UUID: str,
    Kind.DECIMAL: lambda value: f"{value:f}",
    Kind.TIMESTAMPTZ: lambda value: value.isoformat(),
}

_CLASSES: dict[Kind, tuple[type, ...]] = {
    Kind.BOOL: (bool,),
    Kind.INT: (int,),
    Kind.FLOAT: (float,),
    Kind.DECIMAL: (Decimal,),
    Kind.TEXT: (str,),
    Kind.BYTES: (bytes,),
    Kind.DATE: (datetime.date,),
    Kind.TIME: (datetime.time,),
    Kind.UUID: (UUID,),
    Kind.TIMESTAMP: (datetime.datetime,),
    Kind.TIMESTAMPTZ: (datetime.datetime,),
    Kind.INTERVAL: (Interval,),
}
