"""Our types and casts in DuckDB's SQL.

`native_cast` returns DuckDB's own CAST where that gives the same values and errors as values/casts.py. Otherwise it
returns None, and the vector executor calls the Python cast (functions.py). A numeric without a declared precision is
whichever DECIMAL its expression has in DuckDB, and DECIMAL(38,16) where a type must be named. A uuid is its text, which
sorts like its bytes. A JSON value, or a field of a flexible table, is a document (_ext/codec/document).

The text may contain marks of functions/duckdb_sql.py: for the session's time zone, and for the Python cast, which
handles the values that DuckDB converts differently.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.duckdb_sql import IS_UTC, LOCAL, PYTHON, fast, local, once, timestamptz_of
from phantomdb.query.values import JSON_TEXT, TEXT, Kind, Type, decimal
from phantomdb.query.values.casts import caster, keeps_values
from phantomdb.query.values.json_text import START

DECIMAL_DIGITS_MAX = 38
FREE_SCALE = 16  # digits after the point of a numeric without a declared scale
ROUNDED_SCALE = 24  # ... of a quotient, an average or a root: all digits of a quotient from 1e-8 to 1e14
PRODUCT_SCALE = 22  # ... of a product whose scale is not known: an amount of money times a quotient below 1

_NAMES = {
    Kind.NULL: "VARCHAR",
    Kind.BOOL: "BOOLEAN",
    Kind.TEXT: "VARCHAR",
    Kind.BYTES: "BLOB",
    Kind.DATE: "DATE",
    Kind.TIME: "TIME",
    Kind.TIMESTAMP: "TIMESTAMP",
    Kind.TIMESTAMPTZ: "TIMESTAMPTZ",
    Kind.INTERVAL: "INTERVAL",
    Kind.UUID: "VARCHAR",
    Kind.JSON: "BLOB",
    Kind.ANY: "BLOB",
    Kind.OBJECT_ID: "BLOB",
}


def duckdb_type(type_: Type) -> str:
    """Returns DuckDB's name for a type. Raises FeatureNotSupported if DuckDB has no such type, though the row executor
    has."""
    match type_.kind:
        case Kind.INT:
            return {16: "SMALLINT", 32: "INTEGER", 64: "BIGINT"}[type_.bits]
        case Kind.FLOAT:
            return {32: "FLOAT", 64: "DOUBLE"}[type_.bits]
        case Kind.DECIMAL:
            scale = FREE_SCALE if type_.precision is None else type_.scale or 0
            if not 0 <= scale <= DECIMAL_DIGITS_MAX:
                raise FeatureNotSupported(f"{type_} is beyond the {DECIMAL_DIGITS_MAX} digits of the vector executor")
            precision = type_.precision or DECIMAL_DIGITS_MAX
            return f"DECIMAL({min(max(precision, scale), DECIMAL_DIGITS_MAX)},{scale})"
        case Kind.ARRAY:
            assert type_.element is not None
            return f"{duckdb_type(type_.element)}[]"
    return _NAMES[type_.kind]


_EXACT = (Kind.INT, Kind.DECIMAL)
# Casts that DuckDB does as we do, whatever the parameters of the types.
_NATIVE = {
    (Kind.BOOL, Kind.INT),
    (Kind.INT, Kind.BOOL),
    (Kind.INT, Kind.INT),
    (Kind.INT, Kind.FLOAT),
    (Kind.FLOAT, Kind.INT),
    (Kind.DECIMAL, Kind.INT),
    (Kind.DATE, Kind.TIMESTAMP),
    (Kind.TIMESTAMP, Kind.DATE),
    (Kind.TIMESTAMP, Kind.TIME),
}
_TEXT_ALIKE = (Kind.BOOL, Kind.INT, Kind.UUID, Kind.DATE, Kind.TIME, Kind.TIMESTAMP)
# Texts that DuckDB parses as we do, unless it returns NULL. All others, such as the year 0, go to Python.
_DATE = r"(?:[1-9]\d{3}|0[1-9]\d\d|00[1-9]\d|000[1-9])-\d\d-\d\d"
_TIME = r"[ T](?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,6})?"
_PLAIN_TEXTS = {
    Kind.INTERVAL: r"-?\d{1,8} (?:year|month|week|day|hour|minute|second)s?",
    Kind.BOOL: "true|false",
    Kind.DATE: _DATE,
    Kind.TIMESTAMP: _DATE + _TIME,
    Kind.TIMESTAMPTZ: rf"[12]\d{{3}}-\d\d-\d\d{_TIME}(?:Z|[+-](?:0\d|1[0-4])(?::[0-5]\d)?)",
}
_PLAIN_DIGITS = {16: 4, 32: 9, 64: 18}  # that an integer of so many bits always holds


def native_cast(sql: str, source: Type, target: Type, is_explicit: bool) -> str | None:
    """SQL text that converts, None where DuckDB's conversion is not ours."""
    if source == target:
        return sql
    if source.kind is Kind.NULL:
        return f"CAST({sql} AS {duckdb_type(target)})"
    if (source, target) == (JSON_TEXT, TEXT):  # only a text with marks changes
        return fast(f"NOT contains({{0}}, chr({ord(START)}))", "{0}")([sql], (source,), target)
    if not (source.is_primitive and target.is_primitive):
        is_stored_alike = source.kind is target.kind and keeps_values(caster(source, target, is_explicit))
        return sql if is_stored_alike else None
    if source.kind is Kind.JSON and target.kind is Kind.ANY:
        return sql
    if target.precision is not None and target.kind is not Kind.DECIMAL:
        return None  # fractional seconds must be rounded
    if source.kind in (Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL) and source.kind is target.kind:
        return sql
    if source.kind is Kind.TEXT and target.kind is Kind.TEXT:
        return _text_cast(sql, source, target, is_explicit)
    if target.kind is Kind.TEXT and (target.length is not None or target.is_padded):
        is_alike = is_explicit and source.kind in _TEXT_ALIKE
        return _text_cast(f"CAST({sql} AS VARCHAR)", TEXT, target, is_explicit) if is_alike else None
    if (source.kind, target.kind) in _NATIVE:
        return f"CAST({sql} AS {duckdb_type(target)})"
    if source.kind is Kind.TEXT and not source.is_padded and (plain := _plain_text(target)) is not None:
        return _read(sql, target, plain)
    if Kind.TIMESTAMPTZ in (source.kind, target.kind):
        return _zone_cast(sql, source, target)
    if source.kind in _EXACT and target.kind is Kind.DECIMAL:
        return _decimal_cast(sql, source, target)
    if source.kind is Kind.FLOAT and target.kind is Kind.FLOAT and target.bits >= source.bits:
        return f"CAST({sql} AS {duckdb_type(target)})"
    if source.kind is Kind.DECIMAL and target.kind is Kind.FLOAT and target.bits == 64:
        return f"CAST({sql} AS DOUBLE)"
    if target.kind is Kind.TEXT:
        if source.kind in _TEXT_ALIKE:
            return f"CAST({sql} AS VARCHAR)"
        scale = source.scale or 0
        if source.kind is Kind.DECIMAL and source.precision is not None and 0 <= scale < DECIMAL_DIGITS_MAX:
            wide = decimal(max(source.precision, scale + 1), scale)  # or DuckDB writes no zero before the point
            return f"CAST(CAST({sql} AS {duckdb_type(wide)}) AS VARCHAR)"
    return None


def _zone_cast(sql: str, source: Type, target: Type) -> str | None:
    """Casts to and from timestamp with time zone, in the session's zone."""
    match source.kind, target.kind:
        case Kind.TIMESTAMPTZ, Kind.TIMESTAMP:
            return local(sql)
        case Kind.TIMESTAMPTZ, (Kind.DATE | Kind.TIME):
            return f"CAST({local(sql)} AS {duckdb_type(target)})"
        case Kind.TIMESTAMP, Kind.TIMESTAMPTZ:
            return timestamptz_of(sql)
        case Kind.DATE, Kind.TIMESTAMPTZ:
            return timestamptz_of(f"CAST({sql} AS TIMESTAMP)")
        case Kind.TIMESTAMPTZ, Kind.TEXT:
            return once(
                [sql],
                lambda names: (
                    f"CASE WHEN {IS_UTC} THEN CAST({local(names[0])} AS VARCHAR) || '+00' "
                    f"ELSE {_with_offset(names[0])} END"
                ),
            )
    return None


def _with_offset(sql: str) -> str:
    def body(names: Sequence[str]) -> str:
        clock, offset = names
        parts = (
            f"lpad(CAST(abs({offset}) // 3600 AS VARCHAR), 2, '0')",
            *(
                f"CASE WHEN abs({offset}) % {unit} = 0 THEN '' "
                f"ELSE ':' || lpad(CAST(abs({offset}) // {part} % 60 AS VARCHAR), 2, '0') END"
                for unit, part in ((3600, 60), (60, 1))
            ),
        )
        sign = f"CASE WHEN {offset} < 0 THEN '-' ELSE '+' END"
        return " || ".join((f"CAST({clock} AS VARCHAR)", f"({sign})", *(f"({part})" for part in parts)))

    return once([local(sql), f"({LOCAL}{sql}) - epoch_us({sql})) // 1000000"], body)


def _plain_text(target: Type) -> str | None:
    """A pattern of the texts that DuckDB reads as we do. Those of a numeric need no rounding."""
    if target.kind is Kind.INT:
        return rf"-?\d{{1,{_PLAIN_DIGITS[target.bits]}}}"
    if target.kind is Kind.FLOAT and target.bits == 64:
        return r"-?\d{1,20}(?:\.\d{1,20})?"
    if target.kind is Kind.DECIMAL:
        precision = target.precision or DECIMAL_DIGITS_MAX
        scale = FREE_SCALE if target.precision is None else target.scale or 0
        if 0 <= scale < precision <= DECIMAL_DIGITS_MAX:
            return rf"-?\d{{1,{precision - scale}}}" + (rf"(?:\.\d{{1,{scale}}})?" if scale else "")
    return _PLAIN_TEXTS.get(target.kind)


def _read(sql: str, target: Type, plain: str) -> str:
    def body(names: Sequence[str]) -> str:
        name = duckdb_type(target)
        return (
            f"CASE WHEN {names[0]} IS NULL THEN NULL WHEN regexp_full_match({names[0]}, '{plain}') AND "
            f"TRY_CAST({names[0]} AS {name}) IS NOT NULL THEN TRY_CAST({names[0]} AS {name}) "
            f"ELSE {PYTHON}({names[0]}) END"
        )

    return once([sql], body)


def scalar_cast(sql: str, target: Type, text_of: str) -> str | None:
    """SQL text that converts a jsonb to a number or a boolean; None for other types. `text_of` names the function that
    gives the text of such a scalar, and NULL for all others."""
    is_scalar = target.is_primitive and (target.is_number or target.kind is Kind.BOOL)
    if not is_scalar or (plain := _plain_text(target)) is None:
        return None

    def body(names: Sequence[str]) -> str:
        read = f"TRY_CAST(regexp_extract({text_of}({names[0]}), '^(?:{plain})$') AS {duckdb_type(target)})"
        return f"CASE WHEN {names[0]} IS NOT NULL THEN coalesce({read}, {PYTHON}({names[0]})) END"

    return once([sql], body)


def _decimal_cast(sql: str, source: Type, target: Type) -> str | None:
    if target.precision is None:
        return sql if source.kind is Kind.DECIMAL else f"CAST({sql} AS DECIMAL({DECIMAL_DIGITS_MAX},0))"
    if target.precision > DECIMAL_DIGITS_MAX or not 0 <= (target.scale or 0) <= target.precision:
        return None
    return f"CAST({sql} AS {duckdb_type(target)})"


def has_any_blanks(type_: Type) -> bool:
    """Whether equal values may differ in their blanks. Those of one character(n) all have its length."""
    return type_.innermost.is_padded and type_.innermost.length is None


def without_blanks(sql: str, type_: Type) -> str:
    """SQL text of a character(n), or of an array of them, as it is compared."""
    if type_.element is None:
        return f"rtrim({sql}, ' ')"
    return f"list_transform({sql}, lambda padded: {without_blanks('padded', type_.element)})"


def _text_cast(sql: str, source: Type, target: Type, is_explicit: bool) -> str | None:
    if target.is_padded:
        return sql if target.length is None else None
    if target.length is None:
        return f"rtrim({sql}, ' ')" if source.is_padded else sql
    if is_explicit and not source.is_padded:
        return f"left({sql}, {target.length})"
    return None
