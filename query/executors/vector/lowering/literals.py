"""Values as SQL text for DuckDB: exact, and with explicit types, so that it infers nothing.

    Decimal("1.50"), numeric(5,2)   ->   CAST('1.50' AS DECIMAL(5,2))

Text is quoted, so no value can end the literal it stands in. Parameters travel beside the text instead
(`parameter_value`): plain ones as they are, all others as text that DuckDB reads back exactly.
"""

from __future__ import annotations

import datetime
from decimal import Decimal
from typing import Any

from phantomdb.query._ext.values import is_infinite
from phantomdb.query.arrow.values import digits_of, exact_decimal, write_document, write_object_id
from phantomdb.query.errors import NumericTooWide
from phantomdb.query.functions.duckdb_casts import FREE_SCALE, duckdb_type
from phantomdb.query.values import NUMERIC, Interval, Kind, Type


def literal(value: Any, type_: Type) -> str:
    """`value` of `type_` as SQL text. Raises NumericTooWide for NaN, infinity, or more than 38 digits."""
    if type_.kind is Kind.NULL and value is None:
        return "NULL"
    if value is None:
        return f"CAST(NULL AS {duckdb_type(type_)})"
    match type_.kind:
        case Kind.BOOL:
            return "TRUE" if value else "FALSE"
        case Kind.INT:
            return f"CAST({value} AS {duckdb_type(type_)})"
        case Kind.TEXT | Kind.NULL:
            return quoted(str(value))
        case Kind.BYTES:
            return f"from_hex('{bytes(value).hex()}')"
        case Kind.OBJECT_ID:
            return f"from_hex('{write_object_id(value).hex()}')"
        case Kind.INTERVAL:
            _require_nanoseconds(value)
            return f"(to_months({value.months}) + to_days({value.days}) + to_microseconds({value.microseconds}))"
        case Kind.JSON | Kind.ANY:
            return f"from_hex('{write_document(value).hex()}')"
        case Kind.ARRAY:
            assert type_.element is not None
            element = type_.element
            if element == NUMERIC:  # the list has a fixed scale
                value = [None if item is None else _without_rounding(item) for item in value]
            items = ", ".join(literal(item, element) for item in value)
            return f"CAST([{items}] AS {duckdb_type(type_)})"
        case Kind.DECIMAL:
            return f"CAST('{_digits(value)}' AS {_decimal_name(value, type_)})"
    return f"CAST('{_text(value, type_)}' AS {duckdb_type(type_)})"


def parameter_value(value: Any, type_: Type) -> object:
    """`value` in a form that DuckDB accepts as a parameter and that CAST restores exactly."""
    if value is None or type_.kind in (Kind.BOOL, Kind.INT, Kind.TEXT, Kind.BYTES, Kind.NULL):
        return value
    match type_.kind:
        case Kind.FLOAT:
            return float(value)
        case Kind.DECIMAL:
            return _digits(value)
        case Kind.JSON | Kind.ANY:
            return write_document(value)
        case Kind.INTERVAL:
            _require_nanoseconds(value)
            return f"{value.months} months {value.days} days {value.microseconds} microseconds"
    return _text(value, type_)


def parameter_type_name(value: Any, type_: Type) -> str:
    """The type a parameter is cast to: `type_`, or for a numeric without a precision one that fits its digits."""
    if type_.kind is Kind.DECIMAL and value is not None:
        return _decimal_name(value, type_)
    return duckdb_type(type_)


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def _require_nanoseconds(value: Interval) -> None:
    """Raises NumericTooWide if the interval's time does not fit Arrow's 64 bits of nanoseconds, since DuckDB would let
    it wrap."""
    if (value.microseconds * 1000).bit_length() > 63:
        raise NumericTooWide(f"the interval {value} is not supported by this query: it has too many hours")


def _without_rounding(value: Decimal) -> Decimal:
    """Returns the value. Raises NumericTooWide if an element of an array cannot hold it exactly."""
    digits_of(value)
    exact_decimal(FREE_SCALE)(value)
    return value


def _decimal_name(value: Decimal | int, type_: Type) -> str:
    if type_.precision is not None:
        return duckdb_type(type_)
    precision, scale = digits_of(Decimal(value))
    return f"DECIMAL({precision},{scale})"


def _digits(value: Decimal | int) -> str:
    number = Decimal(value)
    digits_of(number)
    return format(number, "f")


def _text(value: Any, type_: Type) -> str:
    if type_.kind is Kind.FLOAT:
        return repr(float(value))  # also inf and nan, as DuckDB spells them
    if isinstance(value, datetime.date) and is_infinite(value):
        raise NumericTooWide(f"{value} is not supported by this query: dates and timestamps must be finite")
    if isinstance(value, datetime.datetime):
        if value.tzinfo is not None:
            value = value.astimezone(datetime.UTC)
        return str(value.isoformat(" "))
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    assert not isinstance(value, Interval)
    return str(value)
