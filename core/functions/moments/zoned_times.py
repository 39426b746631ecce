"""Functions on times with a zone, which are texts like 08:30:00+02 (core/values/forms.py)."""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal
from typing import Any

from phantomdb.core import context
from phantomdb.core.functions.moments import fields
from phantomdb.core.functions.properties import Source
from phantomdb.core.functions.registry import Volatility, scalar
from phantomdb.core.values import (
    BIGINT,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    NUMERIC,
    TEXT,
    TIMESTAMPTZ,
    TIMETZ,
    Interval,
    forms,
)
from phantomdb.core.values.time_zones import zone_named

STABLE = Volatility.STABLE


def _field(name: str, text: str) -> Any:
    clock, offset = forms.split_clock(text)
    readers: dict[str, Callable[[], Any]] = {
        "timezone": lambda: offset,
        "timezone_hour": lambda: int(offset / 3600),
        "timezone_minute": lambda: int(offset / 60) % 60 if offset >= 0 else -(-offset // 60 % 60),
        "epoch": lambda: Decimal(clock - offset * 1_000_000).scaleb(-6),
        "hour": lambda: clock // 3_600_000_000,
        "minute": lambda: clock // 60_000_000 % 60,
        "second": lambda: Decimal(clock % 60_000_000).scaleb(-6),
        "millisecond": lambda: Decimal(clock % 60_000_000).scaleb(-3),
        "microsecond": lambda: clock % 60_000_000,
    }
    unit = fields.UNITS.get(name.lower(), "")
    if unit not in readers:
        raise fields.missing_unit(name, TIMETZ)
    return Decimal(readers[unit]())


def _now(digits: int | None = None) -> str:
    from phantomdb.core.values import Kind, Type
    from phantomdb.core.values.casts import cast

    return str(cast(context.current().now, TIMESTAMPTZ, Type(Kind.TEXT, precision=digits, form=TIMETZ.form)))


scalar("clock rank", (TIMETZ,), BIGINT, forms.clock_key, None, "the sort key of a time with a zone", is_internal=True)
scalar("ranked clock", (BIGINT,), TIMETZ, forms.clock_of_key, None, "the time of a sort key", is_internal=True)
scalar("extract", (TEXT, TIMETZ), NUMERIC, _field, None, "a field of a time with a zone")
scalar(
    "date_part",
    (TEXT, TIMETZ),
    DOUBLE,
    lambda name, text: float(_field(name, text)),
    None,
    "a field of a time with a zone",
)
scalar(
    "+",
    (TIMETZ, INTERVAL),
    TIMETZ,
    lambda text, span: forms.moved(text, span.microseconds),
    None,
    "the time that much later",
)
scalar(
    "+",
    (INTERVAL, TIMETZ),
    TIMETZ,
    lambda span, text: forms.moved(text, span.microseconds),
    None,
    "the time that much later",
)
scalar(
    "-",
    (TIMETZ, INTERVAL),
    TIMETZ,
    lambda text, span: forms.moved(text, -span.microseconds),
    None,
    "the time that much earlier",
)
scalar("+", (DATE, TIMETZ), TIMESTAMPTZ, forms.moment_on, None, "the moment at that time on that day")
scalar(
    "+",
    (TIMETZ, DATE),
    TIMESTAMPTZ,
    lambda text, day: forms.moment_on(day, text),
    None,
    "the moment at that time on that day",
)
scalar(
    "at time zone",
    (TIMETZ, TEXT),
    TIMETZ,
    lambda text, name: forms.in_zone(text, forms.offset_in(zone_named(name))),
    None,
    "the time in another time zone",
    volatility=STABLE,
)


def _at_offset(text: str, span: Interval) -> str:
    return forms.in_zone(text, span.microseconds // 1_000_000)


scalar("at time zone", (TIMETZ, INTERVAL), TIMETZ, _at_offset, None, "the time at another offset from UTC")
scalar(
    "current_time",
    (INT,),
    TIMETZ,
    _now,
    None,
    "the time of day in the session's zone",
    volatility=STABLE,
    optional=1,
    depends_on=Source.CLOCK,
)
