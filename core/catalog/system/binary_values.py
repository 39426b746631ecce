"""PostgreSQL's binary formats of values, as its protocol and COPY (FORMAT binary) have them.

    binary_writer(type)     value -> bytes                 binary_reader(type)     bytes -> value

The format belongs to the type that clients see (catalog/system/types.py), so the tables here go by its id. Numbers are
big-endian, moments count from 2000-01-01. NULL is the caller's matter: it has no bytes, only the length -1.
"""

from __future__ import annotations

import datetime
import struct
from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal
from typing import Any
from uuid import UUID

from phantomdb.core.catalog.system.types import type_oid
from phantomdb.core.errors.statements import (
    ArraySubscriptError,
    DatatypeMismatch,
    DatetimeOutOfRange,
    FeatureNotSupported,
    InvalidBinaryRepresentation,
)
from phantomdb.core.support.encodings import decoded, encoded
from phantomdb.core.values import (
    BIGINT,
    JSON,
    TEXT,
    Composite,
    Interval,
    Kind,
    Type,
    array,
    casts,
    forms,
    moments,
    numbers,
)
from phantomdb.core.values.infinite import Infinite, infinite

Writer = Callable[[Any], bytes]
Reader = Callable[[bytes], Any]

NULL_LENGTH = b"\xff\xff\xff\xff"
MOST_DIMENSIONS = 6
_INT16, _INT32, _INT64, _UINT32 = (struct.Struct(form) for form in (">h", ">i", ">q", ">I"))
_INTERVAL, _ZONED, _NUMERIC, _ARRAY = (struct.Struct(form) for form in (">qii", ">qi", ">HhHH", ">iiI"))
_DAY = datetime.date(2000, 1, 1).toordinal()
_EPOCH, _EPOCH_UTC = datetime.datetime(2000, 1, 1), datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)
_MICROSECOND = datetime.timedelta(microseconds=1)
_NEGATIVE, _SPECIAL = 0x4000, {0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"}
_SIGNS = {text: sign for sign, text in _SPECIAL.items()}
_CHAR, _JSON, _JSONB = 18, 114, 3802
# Types whose binary form is the id of an object: oid, xid, cid and the reg* types.
_IDS = frozenset({24, 26, 28, 29, 2202, 2203, 2204, 2205, 2206, 4089, 4096})
_FIXED = {
    16: struct.Struct(">?"),
    20: _INT64,
    21: _INT16,
    23: _INT32,
    700: struct.Struct(">f"),
    701: struct.Struct(">d"),
}


def shown_oid(type_: Type) -> int:
    """The id under which values of a type travel. Those of `any` and of no type travel as text."""
    return type_oid(shown_type(type_))


def shown_type(type_: Type) -> Type:
    if type_.element is not None:
        element = shown_type(type_.element)
        return type_ if element is type_.element else array(element)
    return TEXT if type_.kind is Kind.NULL or type_.kind >= Kind.ANY else type_


def _innermost(type_: Type) -> Type:
    while type_.element is not None:
        type_ = type_.element
    return type_


def _sized(data: bytes | None) -> bytes:
    return NULL_LENGTH if data is None else _INT32.pack(len(data)) + data


# -------------------------------------------------------------------- writing


def binary_writer(type_: Type, encoding: str = "utf-8") -> Writer:
    """The function raises UntranslatableCharacter if `encoding` lacks a character."""
    if type_.kind is Kind.ARRAY and not type_.form:
        return _array_writer(type_, encoding)
    if type_.composite is not None:
        return _record_writer(type_.composite, encoding)
    if type_.data_type.name:
        send = type_.data_type.send
        return lambda value: send(value, encoding)
    oid = shown_oid(type_)
    if oid in _FIXED:
        return _FIXED[oid].pack
    if oid in _IDS:
        number = casts.caster(type_, BIGINT, True)
        return lambda value: _UINT32.pack(number(value) & 0xFFFFFFFF)
    if oid in _WRITERS:
        return _WRITERS[oid]
    text = casts.writer(type_)
    if type_.kind is Kind.DECIMAL:
        return lambda value: _numeric_bytes(text(value))
    if oid == _CHAR:
        return lambda value: value.encode()[:1] or b"\0"
    version = b"\1" if oid == _JSONB else b""
    return lambda value: version + encoded(text(value), encoding)


def _numeric_bytes(text: str) -> bytes:
    """Digits to the base 10,000, with the weight of the first, the sign, and the number of decimals."""
    if text in _SIGNS:
        return _NUMERIC.pack(0, 0, _SIGNS[text], 0)
    whole, _, fraction = text.lstrip("-").partition(".")
    whole = "0" * (-len(whole) % 4) + whole
    padded = whole + fraction + "0" * (-len(fraction) % 4)
    digits = [int(padded[at : at + 4]) for at in range(0, len(padded), 4)]
    while digits and not digits[-1]:
        digits.pop()
    first = next((at for at, digit in enumerate(digits) if digit), 0)
    weight = len(whole) // 4 - 1 - first if digits else 0
    sign = _NEGATIVE if digits and text.startswith("-") else 0
    count = len(digits) - first
    return _NUMERIC.pack(count, weight, sign, len(fraction)) + struct.pack(f">{count}H", *digits[first:])


def _edge(form: struct.Struct, sign: int) -> int:
    """The largest or the smallest number of a format, which stands for infinity."""
    return (1 << 8 * form.size - 1) * sign - (sign > 0)


def _date_bytes(value: datetime.date) -> bytes:
    return _INT32.pack(_edge(_INT32, value.infinity) if isinstance(value, Infinite) else value.toordinal() - _DAY)


def _timestamp_bytes(value: datetime.datetime) -> bytes:
    if isinstance(value, Infinite):
        return _INT64.pack(_edge(_INT64, value.infinity))
    return _INT64.pack((value - (_EPOCH if value.tzinfo is None else _EPOCH_UTC)) // _MICROSECOND)


def _zoned_bytes(text: str) -> bytes:
    clock, offset = forms.split_clock(text)
    return _ZONED.pack(clock, -offset)


def _bits_bytes(bits: str) -> bytes:
    size = (len(bits) + 7) // 8
    return _INT32.pack(len(bits)) + int(bits.ljust(8 * size, "0") or "0", 2).to_bytes(size, "big")


_WRITERS: dict[int, Writer] = {
    17: bytes,
    1082: _date_bytes,
    1083: lambda value: _INT64.pack(moments.clock_of(value)),
    1114: _timestamp_bytes,
    1184: _timestamp_bytes,
    1186: lambda value: _INTERVAL.pack(value.microseconds, value.days, value.months),
    1266: _zoned_bytes,
    1560: _bits_bytes,
    1562: _bits_bytes,
    2950: lambda value: value.bytes,
}


def _array_writer(type_: Type, encoding: str) -> Writer:
    element = _innermost(type_)
    write, oid = binary_writer(element, encoding), shown_oid(element)

    def write_array(value: list[Any]) -> bytes:
        sizes, items, inner = [len(value)], value, type_.element
        while items and inner is not None and inner.element is not None:
            if any(item is None or len(item) != len(items[0]) for item in items):
                raise ArraySubscriptError("the sub-arrays of an array must have matching dimensions to be sent")
            sizes.append(len(items[0]))
            items, inner = [one for item in items for one in item], inner.element
        if not items:
            return _ARRAY.pack(0, 0, oid)
        return b"".join(
            [
                _ARRAY.pack(len(sizes), any(item is None for item in items), oid),
                *[_INT32.pack(size) + b"\0\0\0\1" for size in sizes],
                *[_sized(None if item is None else write(item)) for item in items],
            ]
        )

    return write_array


def _record_writer(composite: Composite, encoding: str) -> Writer:
    fields = [(_UINT32.pack(shown_oid(type_)), binary_writer(type_, encoding)) for type_ in composite.types]

    def write_record(text: str) -> bytes:
        return _INT32.pack(len(fields)) + b"".join(
            [
                oid + _sized(None if value is None else write(value))
                for (oid, write), value in zip(fields, casts.fields_of(text, composite), strict=True)
            ]
        )

    return write_record


# -------------------------------------------------------------------- reading


def binary_reader(type_: Type, encoding: str = "utf-8", oid: int | None = None) -> Reader:
    """`oid`: of the type that the client has named, if that is not the one which it sees for `type_`. An array is read
    with as many dimensions as it has. The function raises InvalidBinaryRepresentation, and the errors of the type."""
    read = _reader(type_, encoding, oid or shown_oid(type_))

    def checked(data: bytes) -> Any:
        try:
            return read(data)
        except (struct.error, IndexError, ValueError):
            raise InvalidBinaryRepresentation(f"incorrect binary data format for type {type_}") from None

    return checked


def _reader(type_: Type, encoding: str, oid: int) -> Reader:
    if type_.kind is Kind.ARRAY:
        return _array_reader(_innermost(type_), encoding)
    if type_.composite is not None:
        return _record_reader(type_.composite, encoding)
    if type_.data_type.name and oid == type_.data_type.oid:
        receive = type_.data_type.receive
        return lambda data: receive(data, encoding)
    if oid in _FIXED:
        unpack = _FIXED[oid].unpack
        return lambda data: unpack(data)[0]
    if oid in _IDS:
        convert = casts.caster(BIGINT, type_, True)
        return lambda data: convert(_UINT32.unpack(data)[0])
    if oid in _READERS:
        return _READERS[oid]
    parse = casts.caster(TEXT, shown_type(type_))
    if oid == _CHAR:
        return lambda data: parse(data.rstrip(b"\0").decode("latin-1"))
    if oid in _TEXTS:
        text = _TEXTS[oid]
        return lambda data: parse(text(data))
    if oid == _JSONB:
        return lambda data: parse(decoded(_after_version(data), encoding))
    return lambda data: parse(decoded(data, encoding))


def _after_version(data: bytes) -> bytes:
    if data[0] != 1:
        raise InvalidBinaryRepresentation(f"unsupported jsonb version number {data[0]}")
    return data[1:]


def _numeric_text(data: bytes) -> str:
    count, weight, sign, scale = _NUMERIC.unpack_from(data)
    digits = struct.unpack(f">{count}H", data[_NUMERIC.size :])
    if sign in _SPECIAL:
        return _SPECIAL[sign]
    if sign not in (0, _NEGATIVE) or max(digits, default=0) > 9999 or scale > numbers.DIGITS_AFTER_POINT_MAX:
        raise ValueError
    value = Decimal(f"{'-' * bool(sign)}0{''.join([f'{digit:04}' for digit in digits])}E{4 * (weight + 1 - count)}")
    return f"{value.quantize(Decimal(f'1E-{scale}'), 'ROUND_DOWN', numbers.EXACT):f}"


def _date(data: bytes) -> datetime.date:
    (days,) = _INT32.unpack(data)
    if days == _edge(_INT32, sign := 1 if days > 0 else -1):
        value: datetime.date = infinite(False, False, sign)
        return value
    if not 0 < days + _DAY <= datetime.date.max.toordinal():
        raise DatetimeOutOfRange("date out of range: the years are 1 to 9999")
    return datetime.date.fromordinal(days + _DAY)


def _timestamp(data: bytes, epoch: datetime.datetime) -> datetime.datetime:
    (count,) = _INT64.unpack(data)
    if count == _edge(_INT64, sign := 1 if count > 0 else -1):
        value: datetime.datetime = infinite(True, epoch.tzinfo is not None, sign)
        return value
    try:
        return epoch + datetime.timedelta(microseconds=count)
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range: the years are 1 to 9999") from None


def _time(data: bytes) -> datetime.time:
    (clock,) = _INT64.unpack(data)
    if not 0 <= clock < moments.MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange("time out of range")
    return moments.time_of(clock)


def _zoned_text(data: bytes) -> str:
    clock, offset = _ZONED.unpack(data)
    if not 0 <= clock <= moments.MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange("time out of range")
    return forms.write_clock(clock, -offset)


def _bits_text(data: bytes) -> str:
    (count,), packed = _INT32.unpack_from(data), data[4:]
    if count < 0 or len(packed) != (count + 7) // 8:
        raise ValueError
    return f"{int.from_bytes(packed, 'big'):0{8 * len(packed)}b}"[:count]


_READERS: dict[int, Reader] = {
    17: bytes,
    1082: _date,
    1083: _time,
    1114: lambda data: _timestamp(data, _EPOCH),
    1184: lambda data: _timestamp(data, _EPOCH_UTC),
    1186: lambda data: Interval(*_INTERVAL.unpack(data)[::-1]),
    2950: lambda data: UUID(bytes=data),
}
# These go through their text form, whose reader checks them.
_TEXTS: dict[int, Callable[[bytes], str]] = {
    1266: _zoned_text,
    1560: _bits_text,
    1562: _bits_text,
    1700: _numeric_text,
}


def _fields(data: bytes, at: int, count: int, head: int = 0) -> Iterator[tuple[bytes, bytes | None]]:
    """(`head` bytes, value) of `count` fields, which must reach from `at` to the end. ValueError, struct.error."""
    for _ in range(count):
        before = data[at : at + head]
        (size,) = _INT32.unpack_from(data, at + head)
        at += head + 4
        if not -1 <= size <= len(data) - at:
            raise ValueError
        yield before, None if size < 0 else data[at : at + size]
        at += max(size, 0)
    if at != len(data):
        raise ValueError


def _is_alike(type_: Type, oid: int) -> bool:
    """Whether a client may name `oid` for values of the type: the texts and the two kinds of JSON share our types."""
    if type_.kind is JSON.kind:
        return oid in (_JSON, _JSONB)
    return (
        oid == shown_oid(type_)
        or (shown_type(type_).kind is Kind.TEXT and oid in (19, 25, 1042, 1043))
        or (type_.kind is Kind.INT and oid in _IDS)
    )


def _named_reader(type_: Type, encoding: str, oid: int) -> Reader:
    if not _is_alike(type_, oid):
        raise DatatypeMismatch(f"binary data has the type with the id {oid} instead of {type_}")
    return _reader(type_, encoding, oid)


def _array_reader(element: Type, encoding: str) -> Reader:
    def read_array(data: bytes) -> list[Any]:
        depth, _, oid = _ARRAY.unpack_from(data)
        if not 0 <= depth <= MOST_DIMENSIONS:
            raise ValueError
        bounds = struct.unpack_from(f">{2 * depth}i", data, _ARRAY.size)
        sizes, count = bounds[::2], int(depth > 0)
        for size in sizes:
            count *= size
        if min(sizes, default=0) < 0:
            raise ValueError
        if count and set(bounds[1::2]) != {1}:
            raise FeatureNotSupported("arrays whose subscripts do not begin at 1 are not supported")
        read = _named_reader(element, encoding, oid) if count else bytes
        items = [None if item is None else read(item) for _, item in _fields(data, _ARRAY.size + 8 * depth, count)]
        return _nested(items, sizes) if items else items

    return read_array


def _nested(items: list[Any], sizes: Sequence[int]) -> list[Any]:
    for size in reversed(sizes[1:]):
        items = [items[at : at + size] for at in range(0, len(items), size)]
    return items


def _record_reader(composite: Composite, encoding: str) -> Reader:
    def read_record(data: bytes) -> str:
        (count,) = _INT32.unpack_from(data)
        if count != len(composite.types):
            raise DatatypeMismatch(f"wrong number of columns: {count}, expected {len(composite.types)}")
        return casts.record_of(
            [
                None if value is None else _named_reader(type_, encoding, int.from_bytes(oid, "big"))(value)
                for (oid, value), type_ in zip(_fields(data, 4, count, 4), composite.types, strict=True)
            ],
            composite,
        )

    return read_record
