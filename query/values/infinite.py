"""infinity and -infinity as dates and timestamps, which are later and earlier than all others.

    infinite(False, False, 1)       the date 'infinity'

They are Python's last and first date and datetime, so programs can read them; but no other value equals them, and
adding a span leaves them as they are. Storage has the day, or the microsecond, after the last one and before the first.
"""

from __future__ import annotations

import datetime
from typing import Any, Literal, Self, overload

from phantomdb.query.errors import DatetimeOutOfRange


class Infinite:
    """What infinite dates and timestamps share. `infinity` is the sign: 1 or -1."""

    infinity = 0

    def _sign_of(self, other: object) -> int | None:
        """The number to compare with `infinity`; None: `other` is neither a date nor a timestamp."""
        if isinstance(other, Infinite):
            return other.infinity
        return 0 if isinstance(other, datetime.date) else None

    def __eq__(self, other: object) -> bool:
        return self._sign_of(other) == self.infinity and isinstance(other, datetime.datetime) is isinstance(
            self, datetime.datetime
        )

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash((Infinite, self.infinity))

    def __lt__(self, other: object) -> bool:
        sign = self._sign_of(other)
        return NotImplemented if sign is None else self.infinity < sign

    def __gt__(self, other: object) -> bool:
        sign = self._sign_of(other)
        return NotImplemented if sign is None else self.infinity > sign

    def __le__(self, other: object) -> bool:
        sign = self._sign_of(other)
        return NotImplemented if sign is None else self.infinity <= sign

    def __ge__(self, other: object) -> bool:
        sign = self._sign_of(other)
        return NotImplemented if sign is None else self.infinity >= sign

    def __add__(self, _span: datetime.timedelta) -> Self:
        return self

    __radd__ = __add__

    def __sub__(self, other: object) -> Any:
        if isinstance(other, datetime.timedelta):
            return self
        raise DatetimeOutOfRange("cannot subtract infinite timestamps")

    __rsub__ = __sub__

    def __str__(self) -> str:
        return "infinity" if self.infinity > 0 else "-infinity"

    def isoformat(self, *_format: str) -> str:
        return str(self)

    __repr__ = __str__

    def __format__(self, _format: str) -> str:
        return str(self)

    def __reduce__(self) -> tuple[object, ...]:
        return infinite, (isinstance(self, datetime.datetime), getattr(self, "tzinfo", None) is not None, self.infinity)

    def __reduce_ex__(self, _version: object) -> tuple[object, ...]:
        return self.__reduce__()


class InfiniteDate(Infinite, datetime.date):
    """The date infinity or -infinity."""

    def at_midnight(self) -> InfiniteTimestamp:
        return infinite(True, False, self.infinity)


class InfiniteTimestamp(Infinite, datetime.datetime):
    """The timestamp infinity or -infinity, with or without time zone."""

    def date(self) -> InfiniteDate:
        return infinite(False, False, self.infinity)

    def astimezone(self, _zone: datetime.tzinfo | None = None) -> InfiniteTimestamp:
        return infinite(True, True, self.infinity)

    def replace(self, **parts: object) -> InfiniteTimestamp:  # type: ignore[override]
        """Only the zone can change."""
        return infinite(True, parts.get("tzinfo", self.tzinfo) is not None, self.infinity)


_SINGLETONS: dict[tuple[bool, bool, int], InfiniteDate | InfiniteTimestamp] = {}


@overload
def infinite(has_clock: Literal[True], has_zone: bool, sign: int) -> InfiniteTimestamp: ...
@overload
def infinite(has_clock: Literal[False], has_zone: bool, sign: int) -> InfiniteDate: ...
@overload
def infinite(has_clock: bool, has_zone: bool, sign: int) -> InfiniteDate | InfiniteTimestamp: ...
def infinite(has_clock: bool, has_zone: bool, sign: int) -> InfiniteDate | InfiniteTimestamp:
    """The infinite date or timestamp; the same object each time."""
    key = has_clock, has_zone, sign
    value = _SINGLETONS.get(key)
    if value is None:
        edge = datetime.datetime.max if sign > 0 else datetime.datetime.min
        value = (
            InfiniteTimestamp(*edge.timetuple()[:6], edge.microsecond, datetime.UTC if has_zone else None)
            if has_clock
            else InfiniteDate(*edge.timetuple()[:3])
        )
        value.infinity = sign
        value = _SINGLETONS.setdefault(key, value)
    return value
