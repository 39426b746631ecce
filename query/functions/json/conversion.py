"""SQL values as parts of a document, for to_jsonb() and its kin. A value without a JSON form becomes its text."""

from __future__ import annotations

from functools import lru_cache, partial
from operator import call

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.values import Strict, write_timestamp
from phantomdb.query._ext.values.kernels import inner, number_of, write_timestamptz
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import Caster, fields_reader, writer
from phantomdb.query.values.dynamic_types import type_of


def document_of(value: object, type_: Type) -> object:
    """Converts one value."""
    return converter(type_)(value)


def converter(type_: Type) -> Caster:
    """Returns the function that converts the values of a type. NULL and JSON's null become None."""
    return _named_converter(type_, type_.full_name)


@lru_cache(maxsize=1024)
def _named_converter(type_: Type, _full_name: str) -> Caster:
    convert = _converter_of_values(type_)
    return convert if convert in (unchanged, inner) else Strict(convert)


def _converter_of_values(type_: Type) -> Caster:
    if (row := type_.composite) is not None:
        read, converters = fields_reader(row), list(map(converter, row.types))
        return lambda text: dict(zip(row.names, map(call, converters, read(text)), strict=True))
    if not type_.is_primitive:
        is_text_in_sql = type_.name == "money" or type_.list_type is not None  # as in PostgreSQL
        return writer(type_) if is_text_in_sql else type_.data_type.to_json
    if type_.element is not None:
        convert = converter(type_.element)
        return list if convert is unchanged else lambda items: list(map(convert, items))
    match type_.kind:
        case Kind.ANY:
            return lambda value: None if inner(value) is None else document_of(value, type_of(value))
        case Kind.FLOAT | Kind.DECIMAL:
            return partial(number_of, writer(type_))
        case Kind.TIMESTAMP:
            return partial(write_timestamp, is_for_json=True)
        case Kind.TIMESTAMPTZ:
            return partial(write_timestamptz, is_for_json=True)
        case Kind.INT if type_.name == "oid":  # it is no number to PostgreSQL
            return str
        case Kind.JSON:
            return inner
        case Kind.BOOL | Kind.INT | Kind.TEXT:
            return unchanged
    return writer(type_)
