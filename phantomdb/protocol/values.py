"""Values as bytes and back: MessagePack, with extension types for the other types of SQL and documents.

    1  decimal                its text
    2  date                   days, int32
    3  time                   microseconds, int64
    4  timestamp              microseconds, int64
    5  timestamp with zone    the same
    6  interval               months, days: int32; microseconds: int64
    7  uuid                   16 bytes
    8  JSON's null            nothing; a plain nil is NULL
    9  a larger whole number  its text
    10 ObjectId               12 bytes
    11 other BSON types       BSON of {"": value}
    12 an object of PyMongo   [class, {argument: value}]; also a set

Days and microseconds count from 1970-01-01; numbers are big-endian.
"""

from __future__ import annotations

import datetime
import struct
from collections.abc import Callable, Set
from decimal import Decimal
from typing import TYPE_CHECKING, Any
from uuid import UUID

from phantomdb.core.errors import CorruptionError
from phantomdb.protocol._ext import Codec, Extension
from phantomdb.protocol.errors import NotSendable
from phantomdb.query._ext.values import is_infinite
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.values import JSON_NULL, Interval, JsonNull
from phantomdb.query.values.infinite import infinite
from phantomdb.query.values.parameters import foreign, own_value

if TYPE_CHECKING:
    from bson import ObjectId

DECIMAL, DATE, TIME, TIMESTAMP, TIMESTAMPTZ, INTERVAL, UUID_BYTES, NULL_OF_JSON, LARGE_INT, OBJECT_ID, BSON, OBJECT = (
    range(1, 13)
)
STANDARD_TIMESTAMP = -1
_EPOCH = datetime.datetime(1970, 1, 1)
_EPOCH_UTC = _EPOCH.replace(tzinfo=datetime.UTC)
_FIRST_DAY = _EPOCH.toordinal()
_MICROSECOND = datetime.timedelta(microseconds=1)
_LAST_32, _LAST_64 = (1 << 31) - 1, (1 << 63) - 1  # infinity
_FIRST, _LAST = ((limit - _EPOCH) // _MICROSECOND for limit in (datetime.datetime.min, datetime.datetime.max))
_SET = "set"
_CHANGE = {"filter": "_filter", "collation": "_collation", "hint": "_hint"}
_UPDATE = {**_CHANGE, "update": "_doc", "upsert": "_upsert", "array_filters": "_array_filters"}
_RESULT = {"raw_result": "raw_result", "acknowledged": "acknowledged"}
# PyMongo's classes for arguments and results: each one's module, and the attribute for each constructor argument.
_OBJECTS: dict[str, tuple[str, dict[str, str]]] = {
    "InsertOneResult": ("results", {"inserted_id": "inserted_id", "acknowledged": "acknowledged"}),
    "InsertManyResult": ("results", {"inserted_ids": "inserted_ids", "acknowledged": "acknowledged"}),
    "DeleteResult": ("results", _RESULT),
    "UpdateResult": ("results", _RESULT),
    "BulkWriteResult": ("results", {"bulk_api_result": "bulk_api_result", "acknowledged": "acknowledged"}),
    "InsertOne": ("operations", {"document": "_doc"}),
    "DeleteOne": ("operations", _CHANGE),
    "DeleteMany": ("operations", _CHANGE),
    "ReplaceOne": ("operations", {**_CHANGE, "replacement": "_doc", "upsert": "_upsert", "sort": "_sort"}),
    "UpdateOne": ("operations", {**_UPDATE, "sort": "_sort"}),
    "UpdateMany": ("operations", _UPDATE),
    "IndexModel": ("operations", {"keys": "document"}),
    "SearchIndexModel": ("operations", {"model": "document"}),
}


def _extension(value: Any) -> object:
    """Converts a value that MessagePack has no type for. Raises NotSendable if we have none either."""
    if value.__class__ is int:
        return Extension(LARGE_INT, str(value).encode())
    pack = _PACKED.get(value.__class__)
    if pack is not None and not (pack is _time and value.tzinfo):
        return Extension(*pack(value))
    if isinstance(value, datetime.date) and is_infinite(value):
        return Extension(*_endless(value))
    if (name := value.__class__.__name__) in _OBJECTS and value.__class__.__module__.startswith("pymongo."):
        return Extension(
            OBJECT,
            packed(
                [
                    name,
                    {
                        argument: member
                        for argument, attribute in _OBJECTS[name][1].items()
                        if (member := getattr(value, attribute, None)) is not None or argument == "inserted_id"
                    },
                ]
            ),
        )
    own = own_value(value)
    if own.__class__ is not value.__class__:
        return own
    if value.__class__.__module__.startswith("bson.") or value.__class__.__name__ == "Pattern":
        return _bson(value)
    if isinstance(value, Set):
        return Extension(OBJECT, packed([_SET, {"items": list(value)}]))
    raise NotSendable(foreign(value))


def _bson(value: object) -> Extension:
    import bson

    if isinstance(value, bson.ObjectId):
        return Extension(OBJECT_ID, value.binary)
    return Extension(BSON, bson.encode({"": value}))


def _microseconds(value: datetime.datetime) -> tuple[int, bytes]:
    if value.tzinfo is None:
        return TIMESTAMP, struct.pack(">q", (value - _EPOCH) // _MICROSECOND)
    number = (value - _EPOCH_UTC) // _MICROSECOND
    if not _FIRST <= number <= _LAST:  # in UTC it falls outside Python's years
        raise DatetimeOutOfRange("timestamp out of range")
    return TIMESTAMPTZ, struct.pack(">q", number)


def _endless(value: datetime.date) -> tuple[int, bytes]:
    """Encodes infinity as the largest or smallest number."""
    is_last = str(value)[0] != "-"
    if not isinstance(value, datetime.datetime):
        return DATE, struct.pack(">i", _LAST_32 if is_last else -_LAST_32)
    return TIMESTAMP if value.tzinfo is None else TIMESTAMPTZ, struct.pack(">q", _LAST_64 if is_last else -_LAST_64)


def _read_date(data: bytes) -> datetime.date:
    (days,) = struct.unpack(">i", data)
    if abs(days) == _LAST_32:
        date: datetime.date = infinite(False, False, 1 if days > 0 else -1)
        return date
    return datetime.date.fromordinal(days + _FIRST_DAY)


def _read_timestamp(data: bytes, epoch: datetime.datetime) -> datetime.datetime:
    (number,) = struct.unpack(">q", data)
    if abs(number) == _LAST_64:
        infinity: datetime.datetime = infinite(True, epoch.tzinfo is not None, 1 if number > 0 else -1)
        return infinity
    timestamp: datetime.datetime = epoch + number * _MICROSECOND
    return timestamp


def _time(value: datetime.time) -> tuple[int, bytes]:
    return TIME, struct.pack(
        ">q", ((value.hour * 60 + value.minute) * 60 + value.second) * 1_000_000 + value.microsecond
    )


def _interval(value: datetime.timedelta) -> tuple[int, bytes]:
    return INTERVAL, struct.pack(">iiq", 0, value.days, value.seconds * 1_000_000 + value.microseconds)


_PACKED: dict[type, Callable[[Any], tuple[int, bytes]]] = {
    Decimal: lambda value: (DECIMAL, str(value).encode()),
    datetime.date: lambda value: (DATE, struct.pack(">i", value.toordinal() - _FIRST_DAY)),
    datetime.time: _time,
    datetime.datetime: _microseconds,
    datetime.timedelta: _interval,
    Interval: lambda value: (INTERVAL, struct.pack(">iiq", *value)),
    UUID: lambda value: (UUID_BYTES, value.bytes),
    JsonNull: lambda _: (NULL_OF_JSON, b""),
}


def _value(code: int, data: bytes) -> object:
    """Decodes an extension type. Raises CorruptionError."""
    read = _READ.get(code)
    if read is None:
        raise CorruptionError(f"a message has a value of unknown type {code}")
    try:
        return read(data)
    except Exception as error:  # noqa: BLE001 - PyMongo raises many kinds of errors
        raise CorruptionError(f"a message has a damaged value of type {code}: {error}") from None


def _read_standard_timestamp(data: bytes) -> datetime.datetime:
    """MessagePack's own type, which the libraries of many languages send for a timestamp."""
    if len(data) == 12:
        nanoseconds, seconds = struct.unpack(">Iq", data)
    else:
        nanoseconds, seconds = divmod(struct.unpack(">I" if len(data) == 4 else ">Q", data)[0], 1 << 34)
    if nanoseconds >= 10**9:
        raise ValueError("its nanoseconds make a second or more")
    return _EPOCH_UTC + datetime.timedelta(seconds=seconds, microseconds=nanoseconds // 1000)


def _read_bson(data: bytes) -> object:
    import bson

    return bson.decode(data)[""]


def _read_object_id(data: bytes) -> ObjectId:
    from bson import ObjectId

    return ObjectId(data)


def _read_object(data: bytes) -> object:
    from importlib import import_module

    name, arguments = _of_object.unpack(data)
    if name == _SET:
        return set(arguments["items"])
    class_ = getattr(import_module(f"pymongo.{_OBJECTS[name][0]}"), name)
    if name == "IndexModel":
        document = arguments["keys"]
        return class_(document.pop("key"), **document)
    return class_(**arguments["model"] if name == "SearchIndexModel" else arguments)


_READ: dict[int, Callable[[bytes], object]] = {
    DECIMAL: lambda data: Decimal(data.decode("ascii")),
    DATE: _read_date,
    TIME: lambda data: (_EPOCH + struct.unpack(">q", data)[0] * _MICROSECOND).time(),
    TIMESTAMP: lambda data: _read_timestamp(data, _EPOCH),
    TIMESTAMPTZ: lambda data: _read_timestamp(data, _EPOCH_UTC),
    INTERVAL: lambda data: Interval(*struct.unpack(">iiq", data)),
    UUID_BYTES: lambda data: UUID(bytes=data),
    NULL_OF_JSON: lambda _: JSON_NULL,
    LARGE_INT: lambda data: int(data.decode("ascii")),
    OBJECT_ID: _read_object_id,
    BSON: _read_bson,
    OBJECT: _read_object,
    STANDARD_TIMESTAMP: _read_standard_timestamp,
}


def _value_of_object(code: int, data: bytes) -> object:
    """Objects must not nest: each would restart the count of a message's depth, until the stack overflows."""
    if code == OBJECT:
        raise CorruptionError("a message has nested PyMongo objects")
    return _value(code, data)


codec = Codec(_extension, _value)
packed = codec.pack
_of_object = Codec(_extension, _value_of_object)


def unpacked(data: bytes | memoryview) -> Any:
    """Raises CorruptionError if the data is not a message."""
    try:
        return codec.unpack(data)
    except RecursionError as error:
        raise CorruptionError(f"a message cannot be read: {error}") from None
