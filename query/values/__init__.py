"""The value types that all frontends share: those of columns, expressions and stored fields.

    kind         Python value                      stored order
    null         None                              before or after all others, as the key says
    bool         bool                              false, true
    int          int, 16, 32 or 64 bits            by number
    float        float, 32 or 64 bits              by number; NaN last, -0.0 equals 0.0
    decimal      decimal.Decimal                   by number
    text         str                               by code point (bytes of UTF-8)
    bytes        bytes                             byte by byte, the shorter first
    date         datetime.date                     by day
    time         datetime.time                     by microsecond
    timestamp    datetime.datetime, without zone   by microsecond
    timestamptz  datetime.datetime, UTC            by microsecond
    interval     Interval                          30 days a month, 24 hours a day
    uuid         uuid.UUID                         byte by byte
    json         dict, list, str, int, ...         by class, then value (key_tuple.pyx)
    array        list of one element type          element by element, the shorter first

Types are values that can be compared and hashed. The numbers of Kind are stored on disk and never change.

The room may import context, types, support and errors.
"""

from __future__ import annotations

import datetime
import sys
from collections.abc import Sequence
from decimal import Decimal
from importlib import import_module
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext import codec as _objects
from phantomdb.query.types import Composite as Composite
from phantomdb.query.types import Enumeration as Enumeration
from phantomdb.query.types import Kind as Kind
from phantomdb.query.types import Type as Type

MAX_DECIMAL_PRECISION = 1000  # declared; as PostgreSQL
MAX_TEXT_LENGTH = 10_485_760  # declared, in characters; as PostgreSQL


class Interval(NamedTuple):
    """A span of time in three parts that do not convert into each other exactly (as in PostgreSQL)."""

    months: int = 0
    days: int = 0
    microseconds: int = 0

    @staticmethod
    def of(span: datetime.timedelta) -> Interval:
        return Interval(0, span.days, span.seconds * 1_000_000 + span.microseconds)

    def __str__(self) -> str:
        """As PostgreSQL's intervalstyle postgres: 1 year 2 mons -3 days +04:05:06."""
        months, days, microseconds = self
        parts: list[str] = []
        is_after_negative = False
        if months or days:
            years = months // 12 if months > 0 else -(-months // 12)
            for count, unit in ((years, "year"), (months - 12 * years, "mon"), (days, "day")):
                if count:
                    parts.append(f"{'+' * (is_after_negative and count > 0)}{count} {unit}{'s' * (count != 1)}")
                    is_after_negative = count < 0
        if microseconds or not parts:
            seconds, fraction = divmod(abs(microseconds), 1_000_000)
            clock = "%02d:%02d:%02d" % (seconds // 3600, seconds // 60 % 60, seconds % 60)  # noqa: UP031 (faster)
            clock += f".{fraction:06}".rstrip("0") if fraction else ""
            parts.append(("-" if microseconds < 0 else "+" * is_after_negative) + clock)
        return " ".join(parts)


class JsonNull:
    """The JSON value null at the top, which is a value; None is the absence of one. Inside a document null is None."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "JSON_NULL"

    def __reduce__(self) -> str:
        """A singleton: a copy is the same object."""
        return "JSON_NULL"

    def __bool__(self) -> bool:
        return False

    def refusal_in_array(self) -> Exception:
        from phantomdb.query.errors import FeatureNotSupported  # rarely needed

        return FeatureNotSupported(
            "an array column cannot hold JSON's null, which would be read as NULL; store NULL, "
            "or a JSON array in a jsonb column"
        )


JSON_NULL = JsonNull()


def _infinite(has_clock: bool, has_zone: bool, sign: int) -> object:
    from phantomdb.query.values.infinite import infinite  # rarely needed

    return infinite(has_clock, has_zone, sign)


_objects.register_values(Interval, JSON_NULL, _infinite)


def _load_document_classes() -> None:
    """Imports by name, because that module imports this one."""
    import_module("phantomdb.query.values.bson_classes")


_objects.register_document_loader(_load_document_classes)

_ValueButUuid = (
    None
    | bool
    | int
    | float
    | Decimal
    | str
    | bytes
    | datetime.date
    | datetime.time
    | datetime.datetime
    | Interval
    | JsonNull
    | list[object]
    | dict[str, object]
)
if TYPE_CHECKING:
    from uuid import UUID

    Value = _ValueButUuid | UUID
else:
    Value = _ValueButUuid  # uuid takes as long to load as a statement to run: see is_uuid()


def uuid_class() -> type | None:
    """The class UUID; None if its module is not loaded, in which case no value can be one."""
    module = sys.modules.get("uuid")
    return None if module is None else module.UUID


def is_uuid(value: object) -> bool:
    """isinstance(value, UUID) without importing the module."""
    uuid_type = uuid_class()
    return uuid_type is not None and isinstance(value, uuid_type)


NULL = Type(Kind.NULL)
BOOL = Type(Kind.BOOL)
SMALLINT = Type(Kind.INT, 16)
INT = Type(Kind.INT, 32)
BIGINT = Type(Kind.INT, 64)
REAL = Type(Kind.FLOAT, 32)
DOUBLE = Type(Kind.FLOAT, 64)
NUMERIC = Type(Kind.DECIMAL)
TEXT = Type(Kind.TEXT)
VARCHAR = Type(Kind.TEXT, name="varchar")  # of any length
BYTES = Type(Kind.BYTES)
DATE = Type(Kind.DATE)
TIME = Type(Kind.TIME)
TIMESTAMP = Type(Kind.TIMESTAMP)
TIMESTAMPTZ = Type(Kind.TIMESTAMPTZ)
INTERVAL = Type(Kind.INTERVAL)
UUID_TYPE = Type(Kind.UUID)
JSON = Type(Kind.JSON)  # jsonb
JSON_TEXT = Type(Kind.TEXT, name="json")
JSON_AS_JSONB = Type(Kind.JSON, name="json as jsonb")  # what earlier releases declared as json
BIT = Type(Kind.TEXT, name="bit")  # of any length; a column declares one
VARBIT = Type(Kind.TEXT, name="varbit")
TIMETZ = Type(Kind.TEXT, name="timetz")
INET = Type(Kind.TEXT, name="inet")
CIDR = Type(Kind.TEXT, name="cidr")
MACADDR = Type(Kind.TEXT, name="macaddr")
REGCLASS = Type(Kind.TEXT, name="regclass")  # the name of a relation, which converts to and from its oid
REGTYPE = Type(Kind.TEXT, name="regtype")
REGPROC = Type(Kind.TEXT, name="regproc")
# The types that name objects of the catalog. The function of the same name converts, in the SQL frontend.
OBJECT_NAMES = tuple(
    "regclass regtype regproc regprocedure regnamespace regrole regoper regoperator regcollation".split()
)
VECTORS = ("int2vector", "oidvector")  # arrays whose text is "1 2 3"
OID = Type(Kind.INT, 64, name="oid")
NAME = Type(Kind.TEXT, name="name")
VOID = Type(Kind.TEXT, name="void")  # of a function that returns nothing: ""
RECORD = Type(Kind.TEXT, name="record")  # a row whose fields are not known
ANY = Type(Kind.ANY)

# The type that a scalar has by its class alone. An int may need a wider one, and a datetime with a zone is TIMESTAMPTZ.
TYPES_BY_CLASS: dict[type, Type] = {
    bool: BOOL,
    int: BIGINT,
    float: DOUBLE,
    Decimal: NUMERIC,
    str: TEXT,
    bytes: BYTES,
    datetime.date: DATE,
    datetime.time: TIME,
    datetime.datetime: TIMESTAMP,
    Interval: INTERVAL,
}
_CLASSES = {type_.kind: class_ for class_, type_ in TYPES_BY_CLASS.items()} | {Kind.TIMESTAMPTZ: datetime.datetime}


def class_of(kind: Kind) -> type | None:
    """The Python class of the values of a kind; None: there are several."""
    if kind is Kind.UUID:
        from uuid import UUID

        return UUID
    return _CLASSES.get(kind)


def decimal(precision: int, scale: int = 0) -> Type:
    return Type(Kind.DECIMAL, precision=precision, scale=scale)


def varchar(length: int) -> Type:
    return Type(Kind.TEXT, length=length)


def char(length: int) -> Type:
    return Type(Kind.TEXT, length=length, name="bpchar")


def enumerated(enumeration: Enumeration) -> Type:
    return Type(Kind.TEXT, enumeration=enumeration)


def record(names: Sequence[str], types: Sequence[Type]) -> Type:
    """The composite type of rows that belong to no table or type."""
    return Composite(0, 0, "record", tuple(names), tuple(types)).type


def array(element: Type) -> Type:
    return Type(Kind.ARRAY, element=element)


def dimensions_of(type_: Type) -> int:
    """0 for a type that is no array."""
    return 0 if type_.element is None else 1 + dimensions_of(type_.element)


def with_documents(type_: Type) -> Type:
    """The type with documents in place of the texts of json, also in arrays; any other type itself."""
    if type_.innermost.name != JSON_TEXT.name:
        return type_
    return JSON_AS_JSONB if type_.element is None else array(with_documents(type_.element))


def in_documents(type_: Type) -> Type:
    """The type of a value in a row that is shown as a document: json is parsed, a vector is an array, and a tsvector
    is its text. Any other type is returned itself."""
    inner = type_.innermost
    if inner.is_primitive or (shown := inner.data_type.document_type) is None:
        return type_
    return shown if type_.element is None else array(in_documents(type_.element))


def row(parts: tuple[Type, ...]) -> Type:
    """The type of a row as one value, which is a tuple."""
    return Type(Kind.ROW, parts=parts)
