"""The UUIDs of PostgreSQL 18: version 7, which begins with the time, and the parts that a UUID tells."""

from __future__ import annotations

import secrets
import threading
import time
from datetime import UTC, datetime, timedelta
from uuid import RFC_4122, UUID

from phantomdb.query._ext.values import random_uuid, uuid_of
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.functions.registry import Volatility, resolve, scalar
from phantomdb.query.values import INTERVAL, SMALLINT, TIMESTAMPTZ, UUID_TYPE, Interval

_STEPS = 1 << 12  # of a millisecond, which follow it in the UUID
_EPOCH, _GREGORIAN = datetime(1970, 1, 1, tzinfo=UTC), datetime(1582, 10, 15, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)


class _AscendingClock:
    """Gives each caller a later step than the one before, even if the machine's clock is set back."""

    def __init__(self) -> None:
        self._mutex, self._last = threading.Lock(), 0

    def next(self) -> int:
        with self._mutex:
            self._last = max(time.time_ns() * _STEPS // 1_000_000, self._last + 1)
            return self._last


_clock = _AscendingClock()


def _uuid7(shift: Interval | None = None) -> UUID:
    milliseconds, step = divmod(_clock.next(), _STEPS)
    if shift is not None:
        add = resolve("+", [TIMESTAMPTZ, INTERVAL]).overload.python
        milliseconds = (add(_EPOCH + milliseconds * _MILLISECOND, shift) - _EPOCH) // _MILLISECOND
        if milliseconds < 0:
            raise DatetimeOutOfRange("timestamp out of range: a UUID of version 7 has no time before 1970")
    return uuid_of((milliseconds << 80 | 7 << 76 | step << 64 | 2 << 62 | secrets.randbits(62)).to_bytes(16, "big"))


def _version(value: UUID) -> int | None:
    return value.int >> 76 & 15 if value.variant == RFC_4122 else None


def _timestamp(value: UUID) -> datetime | None:
    if _version(value) == 1:
        return _GREGORIAN + timedelta(microseconds=value.time // 10)
    try:
        return _EPOCH + (value.int >> 80) * _MILLISECOND if _version(value) == 7 else None
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None


scalar(
    "uuidv7",
    (INTERVAL,),
    UUID_TYPE,
    _uuid7,
    None,
    "a UUID that begins with the time, or the time plus an interval; those of one process ascend",
    optional=1,
    volatility=Volatility.VOLATILE,
    is_traceless=True,
)
scalar(
    "uuidv4",
    (),
    UUID_TYPE,
    random_uuid,
    "uuid()",
    "a random UUID",
    volatility=Volatility.VOLATILE,
    is_traceless=True,
    is_linear=True,
)
scalar("uuid_extract_version", (UUID_TYPE,), SMALLINT, _version, None, "the version of a UUID")
scalar("uuid_extract_timestamp", (UUID_TYPE,), TIMESTAMPTZ, _timestamp, None, "the time in a UUID of version 1 or 7")
