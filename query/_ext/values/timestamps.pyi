"""Conversion between zones, sums, and the ISO text. A result beyond the years 1 to 9999 raises OverflowError."""

from datetime import date, datetime, time, tzinfo
from typing import TypeVar

_Date = TypeVar("_Date", bound=date)

def is_infinite(value: date) -> bool:
    """Whether `value` is of query/values/infinite.py; programs pass other subclasses of Python's date, too."""

def moved(value: _Date, microseconds: int) -> _Date: ...
def microseconds_between(start: datetime, end: datetime) -> int: ...
def write_date(value: date) -> str: ...
def write_time(value: time) -> str: ...
def write_timestamp(value: datetime, zone: tzinfo | None = None, is_for_json: bool = False) -> str:
    """With a zone: its local time and offset. JSON has a T before the time, and always the minutes of the offset."""

def write_offset(seconds: int) -> str:
    """Writes an offset, given in seconds east of Greenwich."""

def instant_key(value: datetime) -> object:
    """What equal timestamps with a time zone share. Their own hash takes ten times as long."""
