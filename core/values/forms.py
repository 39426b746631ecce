"""Texts with a form of their own (Type.form): bit strings and times with a zone.

    bit(4), bit varying     "0101"            ordered as texts are
    time with time zone     "08:30:00+02"     ordered by the moment, then from east to west: see clock_key()

They are stored as the text that PostgreSQL writes, so equal values have equal texts.
"""

from __future__ import annotations

import datetime
import operator
from collections.abc import Callable
from typing import Any

from phantomdb.core import context
from phantomdb.core.errors.statements import (
    BitStringLengthMismatch,
    CannotCoerce,
    DatetimeOutOfRange,
    InvalidTextRepresentation,
    NumericValueOutOfRange,
    StringTooLong,
)
from phantomdb.core.values import BIGINT, BIT, OBJECT_NAMES, TEXT, VARBIT, Kind, Type, moments
from phantomdb.core.values.infinite import Infinite, infinite

_BITS = (BIT.form, VARBIT.form)
_EARLIEST = 1 << 37  # microseconds, more than the offset of any zone
_ZONE_BITS = 18
_EASTMOST = 1 << _ZONE_BITS - 1  # seconds


def form_caster(source: Type, target: Type, is_explicit: bool) -> Callable[[Any], Any]:
    """The conversion where `source` or `target` has a form; the value is not None. CannotCoerce: there is none."""
    if source.form in OBJECT_NAMES or target.form in OBJECT_NAMES:
        return _name_caster(source, target)
    if target.form in _BITS:
        if source.kind is Kind.INT:
            return lambda number: _bits_of_number(number, target.length or 1)
        if source.kind is Kind.TEXT and source.form in ("", *_BITS):
            return lambda text: _fitted(text if source.form else _read_bits(text), target, is_explicit)
    elif target.form:
        to_clock = _TO_CLOCK.get(source.kind if not source.form else None)
        if to_clock is not None:
            return lambda value: _rounded(to_clock(value), target.precision)
        if source.form == target.form:
            return lambda text: _rounded(text, target.precision)
    elif source.form in _BITS and target.kind is Kind.INT:
        return lambda bits: _number_of_bits(bits, target.bits)
    elif target.kind is Kind.TIME:
        return _without_zone
    raise CannotCoerce(f"cannot cast type {source} to {target}")


def _name_caster(source: Type, target: Type) -> Callable[[Any], Any]:
    """Between the names and the oids of objects, which the functions of the catalog look up."""
    from phantomdb.core.functions.registry import resolve

    oid_of = int if source.kind is Kind.INT else resolve(source.form or target.form, [TEXT]).overload.python
    if not target.form:
        return oid_of
    name_of = resolve(target.form, [BIGINT]).overload.python
    return lambda value: name_of(oid_of(value))


# -------------------------------------------------------------------- bit strings


def _read_bits(text: str) -> str:
    """Reads b101, x1f or 101."""
    if text[:1] in ("x", "X"):
        try:
            return "".join(f"{int(digit, 16):04b}" for digit in text[1:])
        except ValueError:
            raise InvalidTextRepresentation(f'"{text}" is not a valid hexadecimal number') from None
    digits = text[1:] if text[:1] in ("b", "B") else text
    if wrong := digits.strip("01"):
        raise InvalidTextRepresentation(f'"{wrong[0]}" is not a valid binary digit')
    return digits


def _fitted(bits: str, target: Type, is_explicit: bool) -> str:
    length = target.length
    if length is None or len(bits) == length:
        return bits
    if target.form == BIT.form:
        if not is_explicit:
            raise BitStringLengthMismatch(f"bit string length {len(bits)} does not match type {target}")
        return bits[:length].ljust(length, "0")
    if len(bits) > length and not is_explicit:
        raise StringTooLong(f"bit string too long for type {target}")
    return bits[:length]


def _bits_of_number(number: int, length: int) -> str:
    """The last `length` bits in two's complement, so a negative number is filled with ones."""
    return f"{number % (1 << length):0{length}b}"


def _number_of_bits(bits: str, size: int) -> int:
    if len(bits) > size:
        raise NumericValueOutOfRange("integer out of range" if size == 32 else "bigint out of range")
    number = int(bits or "0", 2)
    return number - (1 << size) if len(bits) == size and bits[0] == "1" else number


def combined_bits(word: str) -> Callable[[str, str], str]:
    """The function that computes "and", "or" or "xor" of two bit strings. It raises BitStringLengthMismatch."""
    combine = {"and": operator.and_, "or": operator.or_, "xor": operator.xor}[word]

    def compute(a: str, b: str) -> str:
        if len(a) != len(b):
            raise BitStringLengthMismatch(f"cannot {word.upper()} bit strings of different sizes")
        return f"{combine(int(a, 2), int(b, 2)):0{len(a)}b}" if a else a

    return compute


# -------------------------------------------------------------------- times with a zone


def _read_clock(text: str) -> str:
    reading = moments.read_clock(text)
    if reading is None:
        return _of_moment(context.current().now)
    clock, offset = reading
    return write_clock(clock, _offset_now() if offset is None else offset)


def _offset_now() -> int:
    return _offset_of(context.current().now.astimezone(context.current().zone))


def _offset_of(local: datetime.datetime) -> int:
    return round((local.utcoffset() or datetime.timedelta()).total_seconds())


def _of_moment(moment: datetime.datetime, zone: datetime.tzinfo | None = None) -> str:
    local = moment.astimezone(zone or context.current().zone)
    return write_clock(moments.clock_of(local.time()), _offset_of(local))


_TO_CLOCK: dict[Kind | None, Callable[[Any], str]] = {
    Kind.TEXT: _read_clock,
    Kind.TIMESTAMPTZ: _of_moment,
    Kind.TIME: lambda time: write_clock(moments.clock_of(time), _offset_now()),
}


def write_clock(clock: int, offset: int) -> str:
    """`clock` in microseconds since midnight, `offset` in seconds east of Greenwich."""
    is_end = clock == moments.MICROSECONDS_PER_DAY
    return ("24:00:00" if is_end else moments.write_time(moments.time_of(clock))) + moments.write_offset(offset)


def split_clock(text: str) -> tuple[int, int]:
    """The arguments of write_clock() that gave `text`."""
    sign_at = max(text.find("+"), text.find("-"))
    hours, minutes, seconds = text[:sign_at].split(":")
    whole, _, fraction = seconds.partition(".")
    clock = (int(hours) * 3600 + int(minutes) * 60 + int(whole)) * 1_000_000 + int(fraction.ljust(6, "0"))
    offset = sum(int(part) * unit for part, unit in zip(text[sign_at + 1 :].split(":"), (3600, 60, 1), strict=False))
    return clock, -offset if text[sign_at] == "-" else offset


def _without_zone(text: str) -> datetime.time:
    clock, _ = split_clock(text)
    if clock == moments.MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange(f'the time 24:00:00 is not supported: "{text}"')
    return moments.time_of(clock)


def _rounded(text: str, digits: int | None) -> str:
    if digits is None:
        return text
    clock, offset = split_clock(text)
    step: int = 10 ** (6 - digits)
    return write_clock((clock + step // 2) // step * step, offset)


def clock_key(text: str) -> int:
    """A number that orders times with a zone."""
    clock, offset = split_clock(text)
    return (clock - offset * 1_000_000 + _EARLIEST) << _ZONE_BITS | _EASTMOST - offset


def clock_of_key(key: int) -> str:
    offset = _EASTMOST - (key & (1 << _ZONE_BITS) - 1)
    return write_clock((key >> _ZONE_BITS) - _EARLIEST + offset * 1_000_000, offset)


def moved(text: str, microseconds: int) -> str:
    """The time `microseconds` later, in the same zone."""
    clock, offset = split_clock(text)
    return write_clock((clock + microseconds) % moments.MICROSECONDS_PER_DAY, offset)


def in_zone(text: str, offset: int) -> str:
    """The same moment at another offset."""
    clock, old = split_clock(text)
    return write_clock((clock + (offset - old) * 1_000_000) % moments.MICROSECONDS_PER_DAY, offset)


def offset_in(zone: datetime.tzinfo) -> int:
    """The zone's offset at the start of the transaction, in seconds."""
    return _offset_of(context.current().now.astimezone(zone))


def moment_on(day: datetime.date, text: str) -> datetime.datetime:
    """The moment at which a time with a zone comes on a day. May raise DatetimeOutOfRange."""
    if isinstance(day, Infinite):
        moment: datetime.datetime = infinite(True, True, day.infinity)
        return moment
    clock, offset = split_clock(text)
    try:
        return datetime.datetime(day.year, day.month, day.day, tzinfo=datetime.UTC) + datetime.timedelta(
            microseconds=clock - offset * 1_000_000
        )
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None
