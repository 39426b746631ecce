"""The values of a SQLite table for columns that exist already. SQLite has no types for moments and durations, so
applications store them as numbers."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from phantomdb.query.errors import DatetimeOutOfRange, InvalidParameterValue
from phantomdb.query.loading.values import Batch, RowInErrors
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Kind, Type

_MOMENT = pattern(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?")
_MOMENTS = (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_JULIAN_DAYS = range(1_721_425, 5_373_485)  # of the years 1 to 9999


class Conversion:
    """Converts the batches of one table. `notes` tells the first value of each column that is guessed."""

    def __init__(self, table: str, names: Sequence[str], types: Sequence[Type]) -> None:
        self._table, self._names, self._types = table, names, types
        self.notes: dict[tuple[str, str], str] = {}

    def of(self, read: Batch) -> Batch:
        """May raise InvalidParameterValue or DatetimeOutOfRange."""
        batch = Batch(self._names, read.columns, read.row_count, lambda row: f"{self._table}, {read.locate(row)}")
        batch.columns = [self._column(batch, *one) for one in zip(self._names, self._types, read.columns, strict=True)]
        return batch

    def _note(self, name: str, what: str, first: str) -> None:
        self.notes.setdefault((name, what), f'{first}: in column "{name}", {what}')

    def _column(self, batch: Batch, name: str, type_: Type, values: Any) -> Any:
        if type_.kind is Kind.INTERVAL:
            values = list(map(_duration, values))
        elif type_.kind in _MOMENTS:
            with RowInErrors(batch) as at:
                for at.row, value in enumerate(values):
                    if isinstance(value, int | Decimal):
                        values[at.row] = _moment(value)
                        self._note(name, "numbers are taken as seconds since 1970", batch.locate(at.row))
        return values


def _duration(value: object) -> object:
    """SQLite has no intervals. Django stores microseconds, and SQLAlchemy the moment that is so long after 1970."""
    if isinstance(value, int):
        length = timedelta(microseconds=value)
    elif isinstance(value, str) and _MOMENT.fullmatch(value):
        length = datetime.fromisoformat(value) - _EPOCH.replace(tzinfo=None)
    else:
        return value
    return f"{length.days} days {length.seconds}.{length.microseconds:06} seconds"


def _moment(seconds: int | Decimal) -> str:
    """The text of a Unix time. Milliseconds of any year after 1978 are out of range."""
    if isinstance(seconds, Decimal) and int(seconds) in _JULIAN_DAYS:
        raise InvalidParameterValue(f"{seconds} may be a Julian day; convert it in SQLite, by datetime()")
    with suppress(OverflowError):
        return (_EPOCH + timedelta(microseconds=round(seconds * 1_000_000))).isoformat(" ")
    raise DatetimeOutOfRange(f"{seconds} is out of range as seconds since 1970")
