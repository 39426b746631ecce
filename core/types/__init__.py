"""Data types. Each is one module of this package, with its identity, forms, order, casts, functions and operators.

    Type(Kind.TEXT, form="bit", length=4)      a value that plans and the catalog hold: a name and its parameters
        .data_type                             Bit(that Type), an instance of the class that the registry has for "bit"
            .parse("0101"), .key(value), ...   all behaviour

Storage, the executors and the Cython core know only the closed set of kinds. A data type stores its
values as one of these kinds, most often as its canonical text, and "value" below always means that stored form. No
method is called with NULL. docs/types.md shows how to add a type; registry.py finds them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import IntEnum
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from msgspec import Struct
from msgspec.structs import astuple, replace

from phantomdb.core.errors.statements import InvalidParameterValue
from phantomdb.core.support.encodings import decoded, encoded
from phantomdb.core.support.structs import IgnoresLastField, PublicStruct

if TYPE_CHECKING:
    import pyarrow as pa


class Kind(IntEnum):
    """On disk: never renumber."""

    NULL = 0  # of a bare NULL: fits wherever a value fits
    BOOL = 1
    INT = 2
    FLOAT = 3
    DECIMAL = 4
    TEXT = 5
    BYTES = 6
    DATE = 7
    TIME = 8
    TIMESTAMP = 9
    TIMESTAMPTZ = 10
    INTERVAL = 11
    UUID = 12
    JSON = 13
    ARRAY = 14
    ANY = 15  # a stored field of a flexible table: the value tells its own type
    # Inside documents only; their classes are the document frontend's.
    OBJECT_ID = 16
    REGEX = 17
    MIN_KEY = 18
    MAX_KEY = 19
    BSON_TIMESTAMP = 20
    BINARY = 21  # bytes with a subtype other than 0
    CODE = 22
    ROW = 23  # a row as one value: in queries only, never on disk


class Enumeration(IgnoresLastField, PublicStruct, frozen=True):
    """CREATE TYPE name AS ENUM (labels): a catalog object, and part of the type of its values. The values are texts;
    the plan builder makes them sort in the order of the labels (core/functions/enumerations.py)."""

    id: int
    schema: int
    name: str
    labels: tuple[str, ...] = ()
    comment: str = ""


class Composite(IgnoresLastField, PublicStruct, frozen=True):
    """The fields of a row that is one value (core/values/records.py). CREATE TYPE name AS (fields) makes a
    catalog object of it. The rows of a table or view have its id and name, and other rows the id 0."""

    id: int
    schema: int
    name: str
    names: tuple[str, ...]
    types: tuple[Type, ...]
    comment: str = ""


_hash_of_fields = Struct.__hash__


@cache
def type_registry() -> ModuleType:
    """The module core/types/registry.py. It is imported by name, because the data types stand on this module."""
    return import_module("phantomdb.core.types.registry")


class _DataTypeOf:
    """Type.data_type, which is looked up once for each instance."""

    def __get__(self, type_: Type, _owner: object) -> DataType:
        if type_ is None:  # asked of the class
            return self  # type: ignore[unreachable]
        found: DataType = type_registry().data_type_of(type_)
        type_.__dict__["data_type"] = found
        return found


class Type(PublicStruct, frozen=True, cache_hash=True, dict=True):
    """A kind and its parameters. Use the constants and functions below."""

    kind: Kind
    bits: int = 0  # int: 16, 32, 64; float: 32, 64
    precision: int | None = None  # decimal: total digits; time, timestamps: fractional digits; None: any
    scale: int | None = None  # decimal: digits after the point
    length: int | None = None  # text: characters at most
    is_padded: bool = False  # text: character(n), blanks at the end do not count
    element: Type | None = None  # array
    parts: tuple[Type, ...] = ()  # row
    enumeration: Enumeration | None = None  # text: one of its labels
    form: str = ""  # text: "bit", "timetz", "inet", ...; core/values/forms.py
    composite: Composite | None = None  # text of the form "record": its fields
    # The name of a type of PostgreSQL that has the same values and operations here: "json", "oid", "varchar" without a
    # length, ... Only clients see it (core/catalog/system/types.py).
    alias: str = ""

    data_type = _DataTypeOf()  # its behaviour: core/types

    # As IgnoresLastField, but quicker: planning compares and hashes types all the time.
    def __eq__(self, other: object) -> bool:
        if self is other:
            return True
        if not isinstance(other, Type):
            return NotImplemented
        return self.kind == other.kind and self.bits == other.bits and astuple(self)[:-1] == astuple(other)[:-1]

    __ne__ = object.__ne__

    def __hash__(self) -> int:
        return _hash_of_fields(replace(self, alias="") if self.alias else self)

    @property
    def aliases(self) -> str:
        """What tells equal types apart, for the keys of caches."""
        return self.alias if self.element is None else f"{self.alias}[{self.element.aliases}]"

    @property
    def innermost(self) -> Type:
        """The type of the elements of an array of any dimensions; the type itself if it is no array."""
        return self if self.element is None else self.element.innermost

    @property
    def is_text(self) -> bool:
        """Whether it is text, varchar or char, rather than another type that is stored as text."""
        return self.kind is Kind.TEXT and not self.form and self.enumeration is None

    @property
    def is_number(self) -> bool:
        return self.kind in (Kind.INT, Kind.FLOAT, Kind.DECIMAL)

    @property
    def is_moment(self) -> bool:
        return self.kind in (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)

    def __str__(self) -> str:
        """As PostgreSQL spells it."""
        if self.enumeration is not None:
            return self.enumeration.name
        if self.composite is not None:
            return self.composite.name
        if self.form and self.data_type.name:
            return str(self.data_type)
        if self.form:
            return self._shown_form()
        match self.kind:
            case Kind.ARRAY:
                return f"{self.element}[]"
            case Kind.INT:
                return {16: "smallint", 32: "integer", 64: "bigint"}[self.bits]
            case Kind.FLOAT:
                return {32: "real", 64: "double precision"}[self.bits]
            case Kind.DECIMAL:
                return "numeric" if self.precision is None else f"numeric({self.precision},{self.scale})"
            case Kind.TEXT if self.is_padded:
                return f"character({self.length})"
            case Kind.TEXT if self.length is not None:
                return f"character varying({self.length})"
        if self.precision is None:
            return _NAMES[self.kind]
        word, *rest = _NAMES[self.kind].split(" ", 1)  # timestamp(3) with time zone
        return " ".join([f"{word}({self.precision})", *rest])

    def _shown_form(self) -> str:
        if self.form == "timetz":
            return f"time{'' if self.precision is None else f'({self.precision})'} with time zone"
        return {"varbit": "bit varying"}.get(self.form, self.form) + f"({self.length})" * (self.length is not None)


_NAMES = {
    Kind.NULL: "unknown",
    Kind.BOOL: "boolean",
    Kind.TEXT: "text",
    Kind.BYTES: "bytea",
    Kind.DATE: "date",
    Kind.TIME: "time without time zone",
    Kind.TIMESTAMP: "timestamp without time zone",
    Kind.TIMESTAMPTZ: "timestamp with time zone",
    Kind.INTERVAL: "interval",
    Kind.UUID: "uuid",
    Kind.JSON: "jsonb",
    Kind.ANY: "any",
    Kind.OBJECT_ID: "objectid",
    Kind.REGEX: "regex",
    Kind.MIN_KEY: "minkey",
    Kind.MAX_KEY: "maxkey",
    Kind.BSON_TIMESTAMP: "bsontimestamp",
    Kind.BINARY: "binary",
    Kind.CODE: "javascript",
    Kind.ROW: "record",
}


class Context(IntEnum):
    """Where a conversion stands; a larger one allows more."""

    IMPLICIT = 0
    ASSIGNMENT = 1
    EXPLICIT = 2


def unchanged(value: Any) -> Any:
    """The conversion between types that store a value alike."""
    return value


class Cast(NamedTuple):
    """A conversion between two types, and the least context that allows it. The modifiers of the target, such as a
    length, are applied to the result of `convert` afterwards."""

    context: Context
    convert: Callable[[Any], Any]
    is_immutable: bool = True  # False: the result depends on the time zone, the clock or the catalog


class DataType:
    """The behaviour of a type. A subclass describes the type; an instance serves one `Type`, with its parameters.

    The defaults suit a type that is stored as its canonical text and ordered like that text. Such a type needs only
    `name`, `oid`, `array_oid` and `parse`.
    """

    # ---------------------------------------------------------------- identity

    name: ClassVar[str]  # as in pg_type. Catalogs store it, so it never changes.
    sql_name: ClassVar[str] = ""  # as format_type() writes it, if that is not `name`
    other_names: ClassVar[tuple[str, ...]] = ()  # that SQL accepts too
    oid: ClassVar[int]  # PostgreSQL's. It has none for the types of extensions: ours take 8000 to 8999.
    array_oid: ClassVar[int] = 0
    category: ClassVar[str] = "U"  # pg_type.typcategory. Only types of one category other than U have a common type.
    is_preferred: ClassVar[bool] = False  # within the category, when overloads fit equally well
    typtype: ClassVar[str] = "b"  # pg_type.typtype: base, range, multirange or pseudo
    size: ClassVar[int] = -1  # pg_type.typlen
    extension: ClassVar[str] = ""  # that brings the type in PostgreSQL
    storage: ClassVar[Kind] = Kind.TEXT

    def __init__(self, type_: Type) -> None:
        self.type = type_

    # ---------------------------------------------------------------- modifiers

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        """Returns the type that `name(modifiers)` means. Raises InvalidParameterValue if it takes no such modifiers."""
        if modifiers:
            raise InvalidParameterValue(f'type modifier is not allowed for type "{cls.name}"')
        return Type(cls.storage, bits=64 if cls.storage in (Kind.INT, Kind.FLOAT) else 0, form=cls.name)

    @property
    def typmod(self) -> int:
        """The modifiers as one number, for pg_attribute and the protocol; -1 if there are none."""
        return next((number for number in (self.type.length, self.type.precision) if number is not None), -1)

    @classmethod
    def spell(cls, typmod: int = -1) -> str:
        """Returns the name in SQL of the type with that `typmod`."""
        name = cls.sql_name or cls.name
        return name if typmod < 0 else f"{name}({typmod})"

    def __str__(self) -> str:
        return self.spell(self.typmod)

    def fit(self, value: Any, is_explicit: bool) -> Any:
        """Applies the modifiers to a value: rounds it, cuts it or refuses it. Only called if the type has some."""
        return value

    # ---------------------------------------------------------------- text and binary forms

    def parse(self, text: str) -> Any:
        """Returns the value that a text means. Raises InvalidTextRepresentation if it means none."""
        raise NotImplementedError

    def format(self, value: Any) -> str:
        """Returns the text that clients get, which `parse` reads back."""
        text: str = value
        return text

    def send(self, value: Any, encoding: str) -> bytes:
        """Returns the value in PostgreSQL's binary format. `encoding` is the client's, for the texts in it."""
        return encoded(self.format(value), encoding)

    def receive(self, data: bytes, encoding: str) -> Any:
        """The inverse of `send`. For malformed data it may raise ValueError, IndexError or struct.error."""
        return self.parse(decoded(data, encoding))

    # ---------------------------------------------------------------- order and equality

    is_comparable: bool = True  # False: the type has neither order nor equality
    is_canonical: bool = True  # False: equal values may be stored differently, so only `key` tells equality
    key_version: str = "1"  # Indexes store keys, and are rebuilt when this changes.

    def key(self, value: Any) -> bytes:
        """Returns bytes that compare as the values do, byte by byte and the shorter first. A type whose stored values
        compare rightly as they are does not define it. keys.py has the keys of other types to build on."""
        raise NotImplementedError

    @property
    def has_key(self) -> bool:
        return type(self).key is not DataType.key

    # ---------------------------------------------------------------- casts

    # Unless these say otherwise, text converts to the type explicitly by `parse`, and back in assignments by `format`.

    def cast_from(self, source: Type) -> Cast | None:
        """Returns the conversion from another type, if this type knows one."""
        return None

    def cast_to(self, target: Type) -> Cast | None:
        """Returns the conversion to another type, if this type knows one."""
        return None

    def find_cast(self, source: Type) -> Cast | None:
        """Returns the cast to this type that either type declares, else the one through the text form, else None."""
        if source.form == self.type.form:
            return Cast(Context.IMPLICIT, unchanged)
        declared = self.cast_from(source) or source.data_type.cast_to(self.type)
        if declared is not None:
            return declared
        if self.type.is_text:
            return Cast(Context.ASSIGNMENT, source.data_type.format)
        return Cast(Context.EXPLICIT, self.parse) if source.is_text else None

    # ---------------------------------------------------------------- Python, Arrow and GraphQL

    # The classes whose instances a program may pass as parameters, by name, so that no library is loaded for them.
    python_classes: ClassVar[tuple[str, ...]] = ()
    graphql_scalar: ClassVar[str] = "String"  # carries the text form

    @classmethod
    def from_python(cls, instance: Any) -> str:
        """Returns the text for an instance of `python_classes`. Like a quoted literal, it gets its type from the
        statement."""
        return str(instance)

    def to_python(self, value: Any) -> Any:
        """Returns what a Python program gets in a row."""
        return value

    def to_arrow(self, column: pa.Array) -> pa.Array:
        """Returns what a program gets in an Arrow table for a column of stored values."""
        return column
