"""The functions that write or read a value by a template: to_char(), to_date(), to_timestamp() and to_number()."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.core.support.clock import utc_now
from phantomdb.query.functions.duckdb_sql import local, text_of
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.library.functions.templates import formats, formatting, parsing
from phantomdb.query.values import (
    BIGINT,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    NUMERIC,
    REAL,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    Kind,
    Type,
)

IMMUTABLE, STABLE = Volatility.IMMUTABLE, Volatility.STABLE

_SPECIFIERS = {"YYYY": "%Y", "MM": "%m", "DD": "%d", "HH24": "%H", "MI": "%M", "SS": "%S", "US": "%f"}
_SPECIFIERS |= {separator: separator for separator in "-/:. "}


def _written(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    """to_char() of a template that has only numbers of fixed width and separators; None for any other."""
    template = text_of(arguments[1])
    known = [part.text for part in formatting.parts_of(template or "") if part.text in _SPECIFIERS]
    if not template or "".join(known) != template:
        return None
    pieces = "".join(_SPECIFIERS[piece] for piece in known)
    value = local(arguments[0]) if types[0].kind is Kind.TIMESTAMPTZ else arguments[0]
    return f"strftime({value}, '{pieces}')"


def _time_of_day() -> str:
    template = "Dy Mon DD HH24:MI:SS.US YYYY TZ"
    return formatting.formatted(utc_now(), template) or ""


def _format_real(value: float, template: str) -> str | None:
    return formats.format_float(value, template, REAL.bits)


_python: Callable[..., object]
for _type, _python, _volatility in (
    (TIMESTAMP, formatting.formatted, IMMUTABLE),
    (TIMESTAMPTZ, formatting.formatted, STABLE),
    (INTERVAL, formatting.formatted, IMMUTABLE),
    (TIME, formatting.formatted, IMMUTABLE),
    (INT, formats.format_int, IMMUTABLE),
    (BIGINT, formats.format_int, IMMUTABLE),
    (NUMERIC, formats.format_numeric, IMMUTABLE),
    (REAL, _format_real, IMMUTABLE),
    (DOUBLE, formats.format_float, IMMUTABLE),
):
    scalar(
        "to_char",
        (_type, TEXT),
        TEXT,
        _python,
        _written if _type in (TIMESTAMP, TIMESTAMPTZ) else None,
        volatility=_volatility,
        depends_on=Source.TIME_ZONE if _volatility is STABLE else None,
        summary="the value written by a template",
        operation=Operation.TO_CHAR,
        is_stable_in_postgresql=True,
        limits_itself=True,
    )
scalar(
    "to_date",
    (TEXT, TEXT),
    DATE,
    parsing.parse_date,
    operation=Operation.PARSE_DATE,
    summary="the value read by a template",
    is_stable_in_postgresql=True,
    limits_itself=True,
)
scalar(
    "to_timestamp",
    (TEXT, TEXT),
    TIMESTAMPTZ,
    parsing.parse_timestamp,
    volatility=STABLE,
    depends_on=Source.TIME_ZONE,
    summary="the value read by a template",
    is_stable_in_postgresql=True,
    limits_itself=True,
)
scalar(
    "to_number",
    (TEXT, TEXT),
    NUMERIC,
    formats.parse_number,
    summary="the value read by a template",
    is_stable_in_postgresql=True,
)
scalar(
    "timeofday",
    (),
    TEXT,
    _time_of_day,
    volatility=Volatility.VOLATILE,
    summary="clock_timestamp as text",
    is_traceless=True,
    depends_on=Source.CLOCK,
)
