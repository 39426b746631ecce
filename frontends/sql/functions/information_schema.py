"""The functions of which PostgreSQL builds information_schema. Tools copy its queries, and so call them, too.

Most take the oid of a type and a modifier, as pg_attribute has them.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from phantomdb.frontends.sql.functions.object_names import define
from phantomdb.frontends.sql.system import lookup
from phantomdb.frontends.sql.system.types import TYPES
from phantomdb.query.errors import UndefinedFunction
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, register, scalar
from phantomdb.query.types import TYPMOD_HEADER
from phantomdb.query.values import INT, OID, TEXT, Type
from phantomdb.query.values.records import read_record

_BYTES_PER_CHARACTER = 4  # of UTF-8, at most
_MAX_TEXT_BYTES = 1 << 30
_BINARY_DIGITS = {"int2": 16, "int4": 32, "int8": 64, "float4": 24, "float8": 53}
_MICROSECONDS = 6  # digits
_LOW_BITS = 0xFFFF  # of a modifier: the scale of a numeric, the precision of an interval


def _name(number: int) -> str:
    return TYPES[number].name if number in TYPES else ""


def _max_length(number: int, modifier: int) -> int | None:
    if modifier == -1:
        return None
    return {
        "bpchar": modifier - TYPMOD_HEADER,
        "varchar": modifier - TYPMOD_HEADER,
        "bit": modifier,
        "varbit": modifier,
    }.get(_name(number))


def _octet_length(number: int, modifier: int) -> int | None:
    if _name(number) not in ("text", "bpchar", "varchar"):
        return None
    return (
        _MAX_TEXT_BYTES
        if modifier == -1
        else (length := _max_length(number, modifier)) and length * _BYTES_PER_CHARACTER
    )


def _precision(number: int, modifier: int) -> int | None:
    if _name(number) == "numeric" and modifier != -1:
        return (modifier - TYPMOD_HEADER) >> 16 & _LOW_BITS
    return _BINARY_DIGITS.get(_name(number))


def _radix(number: int, _modifier: int) -> int | None:
    return 2 if _name(number) in _BINARY_DIGITS else 10 if _name(number) == "numeric" else None


def _scale(number: int, modifier: int) -> int | None:
    if _name(number) == "numeric" and modifier != -1:
        return (modifier - TYPMOD_HEADER) & _LOW_BITS
    return 0 if _name(number) in ("int2", "int4", "int8") else None


def _datetime_precision(number: int, modifier: int) -> int | None:
    if _name(number) in ("time", "timetz", "timestamp", "timestamptz", "interval"):
        return _MICROSECONDS if modifier < 0 or modifier & _LOW_BITS == _LOW_BITS else modifier & _LOW_BITS
    return 0 if _name(number) == "date" else None


def _interval_type(number: int, modifier: int) -> str | None:
    if _name(number) != "interval":
        return None
    return lookup.local_type_name(number, modifier).partition(" ")[2].upper() or None


for _function, _python, _result, _column in (
    ("char_max_length", _max_length, INT, "character_maximum_length"),
    ("char_octet_length", _octet_length, INT, "character_octet_length"),
    ("numeric_precision", _precision, INT, "numeric_precision"),
    ("numeric_precision_radix", _radix, INT, "numeric_precision_radix"),
    ("numeric_scale", _scale, INT, "numeric_scale"),
    ("datetime_precision", _datetime_precision, INT, "datetime_precision"),
    ("interval_type", _interval_type, TEXT, "interval_type"),
):
    define(f"_pg_{_function}", (OID, INT), _result, _python, f"the {_column} of a type; in information_schema")


def _field(type_: Type, name: str) -> int:
    if type_.composite is None or name not in type_.composite.names:
        raise UndefinedFunction("this function of information_schema takes a row of pg_attribute and one of pg_type")
    return type_.composite.names.index(name)


def _below_domain(of_column: str, of_domain: str, types: tuple[Type, ...]) -> Callable[[str, str], int | None]:
    own, kind, base = _field(types[0], of_column), _field(types[1], "typtype"), _field(types[1], of_domain)

    def choose(column: str, type_: str) -> int | None:
        fields = read_record(type_)
        text = fields[base] if fields[kind] == "d" else read_record(column)[own]
        return None if text is None else int(text)

    return choose


for _function, _result, _fields, _what in (
    ("truetypid", OID, ("atttypid", "typbasetype"), "type"),
    ("truetypmod", INT, ("atttypmod", "typtypmod"), "modifier"),
):
    scalar(
        f"_pg_{_function}",
        (Like.ANY, Like.ANY),
        _result,
        partial(_below_domain, *_fields),
        None,
        f"the {_what} of a column, or of its domain, from rows of pg_attribute and pg_type; in information_schema",
        is_made_for_types=True,
    )


def _index_position(number: int, column: int) -> int | None:
    entry = lookup.directory().index(number)
    columns = [*(part.column for part in entry.index.columns), *entry.index.included] if entry else []
    return columns.index(column) + 1 if column in columns else None


define(
    "_pg_index_position", (OID, INT), INT, _index_position, "the place of a column in an index; in information_schema"
)
register(
    Overload(
        "_pg_expandarray",
        FunctionKind.TABLE,
        (Like.ARRAY,),
        TEXT,
        lambda items: [(item, place) for place, item in enumerate(items, 1)],
        summary="a row for each element, with its position; in information_schema",
        columns_of=lambda types: (("x", types[0].element or TEXT), ("n", INT)),
    )
)
