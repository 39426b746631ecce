"""Cron: the moments of an expression in a time zone, by cronsim, which treats changes of the clock as Debian's cron."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import takewhile
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from phantomdb.core.errors import InvalidArgument

# Each tick that is missed by less is made up. Older ones become one, or a week's pause would end in a flood.
CATCH_UP = timedelta(minutes=10)
NEVER = datetime.max.replace(tzinfo=UTC)


class Schedule:
    """Raises InvalidArgument. All moments are in UTC, since those of one zone compare by their wall clocks."""

    def __init__(self, cron: str, timezone: str) -> None:
        try:
            self._zone = ZoneInfo(timezone)
        except (ZoneInfoNotFoundError, ValueError, TypeError, OSError):
            raise InvalidArgument(f'timezone must be a name such as "Europe/Berlin", not {timezone!r}') from None
        self._cron, self.text = str(cron), f"{cron} {timezone}"
        try:
            self.after(datetime.now(UTC))
        except CronSimError as error:
            raise InvalidArgument(f'cron must be an expression such as "0 6 * * *", not {cron!r}: {error}') from None

    def after(self, moment: datetime) -> datetime:
        """The next tick."""
        return next(self._ticks_after(moment), NEVER)

    def between(self, last: datetime, now: datetime) -> list[datetime]:
        """The ticks to enqueue at `now`, if those up to `last` are."""
        start = max(last, now - CATCH_UP)
        ticks = list(takewhile(now.__ge__, self._ticks_after(start)))
        if start > last:
            earlier = CronSim(self._cron, (start + timedelta(seconds=1)).astimezone(self._zone), reverse=True)
            newest = next((tick for tick in map(_in_utc, earlier) if tick <= start), last)
            ticks[:0] = [newest] if newest > last else []
        return ticks

    def local(self, tick: datetime) -> datetime:
        return tick.astimezone(self._zone)

    def _ticks_after(self, moment: datetime) -> Iterator[datetime]:
        """In an hour that the clock repeats, cronsim may begin with a tick of its first pass."""
        return filter(moment.__lt__, map(_in_utc, CronSim(self._cron, self.local(moment))))


def _in_utc(moment: datetime) -> datetime:
    return moment.astimezone(UTC)
