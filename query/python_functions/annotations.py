"""The SQL types of a Python function's parameters and result, from its annotations.

def score(words: list[str], weight: float | None = None) -> float     (text[], double precision) -> double precision
def pages(url: str) -> Iterator[Page]                                 (text) -> a table with the fields of Page
"""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import inspect
import types
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal, NamedTuple
from uuid import UUID

import msgspec

from phantomdb.core.errors import InvalidArgument
from phantomdb.query import values as v
from phantomdb.query.functions.python_declarations import TYPES
from phantomdb.query.values import Type

MISSING: Any = inspect.Parameter.empty  # no annotation, or no default
_BY_CLASS: dict[object, Type] = {
    bool: v.BOOL,
    int: v.BIGINT,
    float: v.DOUBLE,
    Decimal: v.NUMERIC,
    str: v.TEXT,
    bytes: v.BYTES,
    datetime.date: v.DATE,
    datetime.time: v.TIME,
    datetime.datetime: v.TIMESTAMP,
    datetime.timedelta: v.INTERVAL,
    v.Interval: v.INTERVAL,
    UUID: v.UUID_TYPE,
    dict: v.JSON,
    list: v.JSON,
    collections.abc.Mapping: v.JSON,
    object: v.ANY,
    Any: v.ANY,
    MISSING: v.ANY,
}
_BY_NAME = {
    **TYPES,
    "timestamp": v.TIMESTAMP,
    "timestamptz": v.TIMESTAMPTZ,
    "time": v.TIME,
    "int": v.INT,
    "int2": v.SMALLINT,
    "int4": v.INT,
    "int8": v.BIGINT,
    "float4": v.REAL,
    "float8": v.DOUBLE,
}
_BY_ARROW_CLASS = {
    "BooleanArray": v.BOOL,
    "Int16Array": v.SMALLINT,
    "Int32Array": v.INT,
    "Int64Array": v.BIGINT,
    "FloatArray": v.REAL,
    "DoubleArray": v.DOUBLE,
    "StringArray": v.TEXT,
    "BinaryArray": v.BYTES,
    "Date32Array": v.DATE,
    "Time64Array": v.TIME,
    "TimestampArray": v.TIMESTAMP,
}
_ITERATORS = (collections.abc.Iterator, collections.abc.Iterable, collections.abc.Generator)
_VALIDATING = ("pydantic", "annotated_types")  # the packages of constraints


class Hint(NamedTuple):
    """What an annotation says. `is_batch`: it names a class of Arrow's arrays."""

    type: Type
    takes_null: bool = False
    is_batch: bool = False
    is_timedelta: bool = False  # and not an Interval

    @property
    def is_any(self) -> bool:
        return self.type == v.ANY


class Parameter(NamedTuple):
    name: str
    hint: Hint
    default: object = MISSING
    annotation: object = MISSING
    has_field: bool = False  # the default in Python's signature is pydantic's Field()

    @property
    def is_required(self) -> bool:
        return self.default is MISSING


class Parameters(NamedTuple):
    """The parameters of a Python function. `rest`: the hint of *arguments."""

    named: tuple[Parameter, ...]
    rest: Hint | None = None
    rest_annotation: object = MISSING

    @property
    def annotations(self) -> list[object]:
        return [*(parameter.annotation for parameter in self.named), self.rest_annotation]

    @property
    def has_field(self) -> bool:
        return any(parameter.has_field for parameter in self.named)

    def accept(self, count: int) -> bool:
        required = sum(parameter.is_required for parameter in self.named)
        return required <= count and (self.rest is not None or count <= len(self.named))

    def hints(self, count: int) -> list[Hint]:
        """The hints for a call with `count` arguments."""
        hints = [parameter.hint for parameter in self.named[:count]]
        return hints if self.rest is None else hints + [self.rest] * (count - len(hints))


def type_named(name: str) -> Type | None:
    """The type that a text in an annotation stands for, if any."""
    return _BY_NAME.get(name.lower())


def arguments_in(annotation: object) -> Iterator[object]:
    """Yields an annotation, and all that stands in its brackets."""
    yield annotation
    inner = [annotation.__supertype__] if isinstance(annotation, typing.NewType) else typing.get_args(annotation)
    for argument in inner:
        yield from arguments_in(argument)


def parts_of(annotation: object) -> list[object]:
    """arguments_in() an annotation, and in the fields of its classes, with the defaults of those of dataclasses."""
    parts, seen = list(arguments_in(annotation)), set[object]()
    for part in parts:
        if is_record(part) and part not in seen:
            seen.add(part)
            parts += [field.default for field in getattr(part, "__dataclass_fields__", {}).values()]
            with suppress(InvalidArgument):  # whoever needs these fields reports it
                parts += [inner for field in _fields_of(part).values() for inner in arguments_in(field)]
    return parts


def is_record(annotation: object) -> bool:
    """Whether it is a dataclass, model, TypedDict or named tuple."""
    marks = "__dataclass_fields__", "model_fields", "__required_keys__", "_fields"
    return isinstance(annotation, type) and annotation not in _BY_CLASS and any(hasattr(annotation, m) for m in marks)


def is_typed_dict(annotation: object) -> bool:
    """That of `typing` or of `typing_extensions`."""
    return isinstance(annotation, type) and hasattr(annotation, "__required_keys__")


def says_more(annotation: object, *, is_row: bool = False) -> bool:
    """Whether a value of the right type of SQL may still not fit, or needs a conversion. `is_row`: the annotation is
    that of a table function's rows, whose fields are columns."""
    return any(
        typing.get_origin(part) is Literal
        or is_constraint(part)
        or (isinstance(part, type) and issubclass(part, Enum))
        or (isinstance(part, type) and dataclasses.is_dataclass(part) and not (is_row and part is annotation))
        for part in parts_of(annotation)
    )


def is_constraint(part: object) -> bool:
    is_foreign = type(part).__module__.startswith(_VALIDATING) or isinstance(part, msgspec.Meta)
    return is_foreign or hasattr(part, "__get_pydantic_core_schema__")


def hint_of(annotation: object) -> Hint:
    """Returns the SQL type that an annotation stands for. `annotation` may also be the name of a SQL type. Raises
    InvalidArgument if SQL has no type for it."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if isinstance(annotation, str) and annotation.lower() in _BY_NAME:
        return Hint(_BY_NAME[annotation.lower()])
    if origin is Annotated:
        hint = hint_of(arguments[0])
        names = [item.lower() for item in arguments[1:] if isinstance(item, str) and item.lower() in _BY_NAME]
        return hint._replace(type=_BY_NAME[names[0]]) if names else hint
    if origin in (typing.Union, types.UnionType):
        others = {hint_of(item) for item in arguments if item is not types.NoneType}
        hint = others.pop() if len(others) == 1 else Hint(v.ANY)
        return hint._replace(takes_null=types.NoneType in arguments)
    if origin is Literal:
        return _hint_of_values(arguments)
    if isinstance(annotation, type) and issubclass(annotation, Enum):
        return _hint_of_values([member.value for member in annotation])
    if origin in (list, collections.abc.Sequence) and arguments:
        element = hint_of(arguments[0])
        is_document = element.type in (v.JSON, v.ANY) or element.type.element is not None
        return Hint(v.JSON) if is_document else Hint(v.array(element.type), is_timedelta=element.is_timedelta)
    if isinstance(annotation, typing.NewType):
        return hint_of(annotation.__supertype__)
    if isinstance(annotation, type) and annotation.__module__.startswith("pyarrow") and "Array" in annotation.__name__:
        return Hint(_BY_ARROW_CLASS.get(annotation.__name__, v.ANY), takes_null=True, is_batch=True)
    if annotation is None or annotation is types.NoneType:
        return Hint(v.ANY, takes_null=True)
    if is_record(annotation) and not hasattr(annotation, "_fields"):
        return Hint(v.JSON)
    if is_constraint(annotation):
        from phantomdb.query.python_functions.special_types import plain_annotation

        if (plain := plain_annotation(annotation)) is not None:
            return hint_of(plain)
    if (type_ := next((_BY_CLASS[class_] for class_ in _BY_CLASS if class_ is (origin or annotation)), None)) is None:
        raise InvalidArgument(
            f"SQL has no type for {annotation!r}; use bool, int, float, Decimal, str, bytes, date, time, datetime, "
            "timedelta, UUID, dict, an Enum, a model, a dataclass, or a list of one of these"
        )
    return Hint(type_, takes_null=type_ == v.ANY, is_timedelta=annotation is datetime.timedelta)


def _hint_of_values(values: Sequence[object]) -> Hint:
    hints = {hint_of(type(value)) for value in values if value is not None}
    return (hints.pop() if len(hints) == 1 else Hint(v.ANY))._replace(takes_null=None in values)


def _signature(function: Callable[..., object]) -> inspect.Signature | None:
    """Returns the signature of a function, or None if the function is written in C and does not tell."""
    try:
        return inspect.signature(function, eval_str=True)
    except (ValueError, TypeError):
        return None
    except (NameError, AttributeError) as error:
        raise InvalidArgument(
            f"the annotations of the function cannot be read: {error}; give parameters= and returns="
        ) from None


def parameters_of(
    function: Callable[..., object], given: Sequence[object] | None, *, is_method: bool = False
) -> Parameters:
    """Reads the parameters of a function from its annotations. `given` replaces the annotations. `is_method`: the first
    parameter is self. May raise InvalidArgument."""
    if isinstance(given, str | type):
        raise InvalidArgument(f"parameters is a list of types: [{given!r}]")
    if given is not None:
        return Parameters(tuple([Parameter("", hint_of(annotation), MISSING, annotation) for annotation in given]))
    signature = _signature(function)
    if signature is None:
        return Parameters((), hint_of(Any))
    named, rest, rest_annotation = [], None, MISSING
    for parameter in list(signature.parameters.values())[is_method:]:
        if parameter.kind is parameter.VAR_POSITIONAL:
            rest, rest_annotation = hint_of(parameter.annotation), parameter.annotation
        elif parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD):
            hint = hint_of(parameter.annotation)
            hint = hint._replace(takes_null=hint.takes_null or parameter.default is None)
            has_field = type(parameter.default).__name__ == "FieldInfo"
            named.append(Parameter(parameter.name, hint, parameter.default, parameter.annotation, has_field))
        elif parameter.kind is parameter.KEYWORD_ONLY and parameter.default is MISSING:
            raise InvalidArgument(f"SQL cannot pass the keyword-only parameter {parameter.name}; give it a default")
    return Parameters(tuple(named), rest, rest_annotation)


def returned_by(function: Callable[..., object]) -> object:
    """The annotation of the result."""
    signature = _signature(function)
    return MISSING if signature is None else signature.return_annotation


def columns_of(annotation: object, name: str) -> dict[str, Type] | None:
    """The columns of a table function `name`; None: the annotation is that of a single value. May raise
    InvalidArgument."""
    if isinstance(annotation, Mapping):
        return {column: hint_of(item).type for column, item in annotation.items()}
    if (typing.get_origin(annotation) or annotation) not in _ITERATORS:
        return None
    row = row_of(annotation)
    if typing.get_origin(row) is tuple:
        return {f"column{number}": hint_of(item).type for number, item in enumerate(typing.get_args(row), 1)}
    if fields := _fields_of(row):
        return {column: hint_of(item).type for column, item in fields.items()}
    return {name: hint_of(row).type}


def row_of(annotation: object) -> object:
    """The annotation of a row, from that of a table function's result."""
    if isinstance(annotation, Mapping):
        columns = tuple([object if isinstance(item, str) else item for item in annotation.values()])
        return columns[0] if len(columns) == 1 else types.GenericAlias(tuple, columns)
    if (typing.get_origin(annotation) or annotation) not in _ITERATORS:
        return annotation
    return next(iter(typing.get_args(annotation)), MISSING)


def _fields_of(row: object) -> dict[str, object]:
    """The fields of a named tuple, dataclass, TypedDict or model, with their annotations."""
    if not isinstance(row, type) or row in _BY_CLASS:
        return {}
    if (model_fields := getattr(row, "model_fields", None)) is not None:  # pydantic
        return {name: field.annotation for name, field in model_fields.items()}
    if is_constraint(row):
        return {}
    try:
        hints = typing.get_type_hints(row, include_extras=True)
    except NameError as error:
        raise InvalidArgument(f"the fields of {row.__name__} cannot be read: {error}; give returns=") from None
    names = getattr(row, "_fields", hints)
    return {name: hints.get(name, Any) for name in names if typing.get_origin(hints.get(name)) is not typing.ClassVar}
