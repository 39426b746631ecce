"""The values of a SQLite table for columns that exist already. Any column of SQLite holds any value, and the cast of an
assignment would round or cut it without a word."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Context, Decimal
from typing import Any

from phantomdb.core.errors.statements import DatetimeOutOfRange, InvalidParameterValue
from phantomdb.core.files.values import Batch, RowInErrors
from phantomdb.core.support.pattern import pattern
from phantomdb.core.values import INTERVAL, NUMERIC, TIME, TIMESTAMPTZ, Kind, Type
from phantomdb.core.values.casts import caster

_MOMENT = pattern(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?")
_MOMENTS = (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_JULIAN_DAYS = range(1_721_425, 5_373_485)  # of the years 1 to 9999
_FLOAT_DIGITS = Context(prec=15)  # further ones are noise, as in 0.1 + 0.2
_WIDEST = {Kind.DECIMAL: NUMERIC, Kind.TIME: TIME, Kind.INTERVAL: INTERVAL} | dict.fromkeys(_MOMENTS, TIMESTAMPTZ)


class Conversion:
    """Converts the batches of one table. `notes` tells the first value of each column that is changed or guessed."""

    def __init__(self, table: str, names: Sequence[str], types: Sequence[Type]) -> None:
        self._table, self._names, self._types = table, names, types
        self.notes: dict[tuple[str, str], str] = {}

    def of(self, read: Batch) -> Batch:
        """Raises InvalidParameterValue for a fraction in a column of integers, and the errors of casts."""
        batch = Batch(self._names, read.columns, read.row_count, lambda row: f"{self._table}, {read.locate(row)}")
        batch.columns = [self._column(batch, *one) for one in zip(self._names, self._types, read.columns, strict=True)]
        return batch

    def _note(self, name: str, what: str, first: str) -> None:
        self.notes.setdefault((name, what), f'{first}: in column "{name}", {what}')

    def _column(self, batch: Batch, name: str, type_: Type, values: Any) -> Any:
        if type_.kind is Kind.INTERVAL:
            values = list(map(_duration, values))
        elif type_.kind in _MOMENTS or type_.kind is Kind.INT:
            with RowInErrors(batch) as at:
                for at.row, value in enumerate(values):
                    if type_.kind is Kind.INT and isinstance(value, Decimal) and value != value.to_integral_value():
                        raise InvalidParameterValue(f'column "{name}" is of type {type_}, and cannot hold {value}')
                    if type_.kind in _MOMENTS and isinstance(value, int | Decimal):
                        values[at.row] = _moment(value)
                        self._note(name, "numbers are taken as seconds since 1970", batch.locate(at.row))
        if (widest := _WIDEST.get(type_.kind, type_)) != type_:
            self._note_loss(batch, name, type_, widest, values)
        return values

    def _note_loss(self, batch: Batch, name: str, type_: Type, widest: Type, values: list[object]) -> None:
        """Compares what the column will hold with what the widest type of its kind would."""
        what = f"values are rounded or cut to fit {type_}"
        if (name, what) in self.notes:
            return
        pairs = zip(
            batch.values_of(values, widest), map(caster(type_, widest), batch.values_of(values, type_)), strict=True
        )
        for row, (whole, kept) in enumerate(pairs):
            is_float = isinstance(values[row], Decimal)
            if whole != kept and str(whole) != "NaN" and not (is_float and _FLOAT_DIGITS.plus(whole) == kept):
                self._note(name, what, batch.locate(row))
                return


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
