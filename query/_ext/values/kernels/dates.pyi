"""The arithmetic of dates and timestamps, their fields, and to_char(). A zone that is None is the session's."""

from collections.abc import Callable, Iterable
from datetime import date, datetime, time, tzinfo
from typing import TypeVar

from phantomdb.query.errors import QueryError
from phantomdb.query.values import Interval, Type

_Value = TypeVar("_Value")

UNITS: dict[str, str]  # the name of a unit by each of its spellings
MONTHS: tuple[str, ...]
DAYS: tuple[str, ...]  # from Sunday on
ROMAN_MONTHS: tuple[str, ...]

def session_zone() -> tzinfo: ...
def to_local(timestamp: datetime, zone: tzinfo | None = None) -> datetime:
    """What clocks in `zone` show at `timestamp`."""

def in_utc(local: datetime, zone: tzinfo | None = None) -> datetime:
    """The timestamp at which clocks in `zone` show `local`. As in PostgreSQL, the standard offset counts in the gap of
    a change to summer time, and the later timestamp in the doubled hour."""

def at_time_zone(zone_of: Callable[[_Value], tzinfo], value: datetime, zone: _Value) -> datetime:
    """to_local() of a timestamp with a time zone, in_utc() of one without."""

def local_date(timestamp: datetime) -> date: ...
def midnight(day: date) -> datetime: ...
def midnight_in_utc(day: date) -> datetime: ...
def write_timestamptz(value: datetime, is_for_json: bool = False) -> str:
    """In the session's time zone, with its offset at that timestamp."""

def write_interval(span: Interval) -> str: ...
def add_days(day: date, days: int, sign: int = 1) -> date: ...
def subtract_days(day: date, days: int) -> date: ...
def days_between(a: date, b: date) -> int:
    """a - b."""

def add(value: date, span: Interval) -> datetime:
    """`value`: a date, or a timestamp with or without time zone."""

def subtract(value: date, span: Interval) -> datetime: ...
def difference(a: datetime, b: datetime) -> Interval:
    """a - b, in days and microseconds."""

def age(a: datetime, b: datetime) -> Interval:
    """a - b in years, months and days of the calendar. Both have a time zone, or neither."""

def date_bin(stride: Interval, timestamp: datetime, origin: datetime) -> datetime:
    """The start of the bin that `timestamp` is in; bins are `stride` long and one begins at `origin`."""

def from_epoch(seconds: float) -> datetime: ...
def interval(months: int, days: int, microseconds: int) -> Interval:
    """Raises DatetimeOutOfRange for more than 32 bits of months or days, or 64 of microseconds."""

def negate(span: Interval) -> Interval: ...
def sum_of(a: Interval, b: Interval) -> Interval: ...
def multiply(span: Interval, factor: float) -> Interval:
    """1 month * 1.5 = 1 month 15 days."""

def divide(span: Interval, divisor: float) -> Interval: ...
def missing_unit(word: str, type_: Type, *, is_span: bool = False) -> QueryError:
    """The error for a unit that a function does not take. `is_span`: it takes only spans of time, as date_trunc()."""

def extract(field: str, value: date) -> object:
    """For a NumericSource, like the next two. `value`: a date, or a timestamp with or without time zone."""

def extract_time(field: str, clock: time) -> object: ...
def extract_interval(field: str, span: Interval) -> object: ...
def truncate(field: str, value: datetime, zone: tzinfo | None = None) -> datetime:
    """date_trunc() of a timestamp with or without time zone."""

def compile_template(parts: Iterable[object]) -> tuple[object, ...]:
    """`parts`: of query/library/functions/templates/format_patterns.py."""

def to_char(
    compiled: Callable[[str], tuple[object, ...]], value: datetime | time | Interval, template: str
) -> str | None:
    """`compiled` gives the result of compile_template() for a template."""
