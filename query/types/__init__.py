"""Data types: what a type is, and the registry that finds its behaviour. The room imports only errors and support.

    Type(Kind.TEXT, name="bit", length=4)      a value that plans and the catalog hold: a name and its parameters
        .data_type                             Bit(that Type), an instance of the class that the registry has for "bit"
            .parse("0101"), .key(value), ...   all behaviour

Storage, the executors and the Cython core know only the closed set of kinds. A data type stores its
values as one of these kinds, most often as its canonical text, and "value" below always means that stored form. No
method is called with NULL. Each data type is one module of query/basic_types/ or query/library/types/, and
docs/internals/adding-a-type.md shows how to add one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from enum import IntEnum
from functools import cache, cached_property
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from msgspec import StructMeta
from msgspec.structs import astuple

from phantomdb.core._ext.codec import unchanged
from phantomdb.query.errors import InvalidParameterValue, UndefinedFunction
from phantomdb.query.support.encodings import decoded, encoded
from phantomdb.query.support.structs import IgnoresCommentAndOwner, PublicStruct
from phantomdb.query.types.index import FAMILIES, OF_ALIAS

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.types.styles import Styles


TYPMOD_HEADER = 4  # PostgreSQL adds the size of a length word to the modifiers of texts and numerics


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


class Enumeration(PublicStruct, frozen=True):
    """CREATE TYPE name AS ENUM (labels): a catalog object, and a parameter of the type of its values."""

    id: int
    schema: int
    name: str
    labels: tuple[str, ...] = ()
    comment: str = ""
    # The numbers by which the labels sort, if they are not 1, 2, 3, ... A label that is added between two others gets a
    # fraction, so that the keys in indexes stay as they are.
    positions: tuple[Decimal, ...] = ()
    owned_by: str = ""

    def __eq__(self, other: object) -> bool:
        return self is other or (isinstance(other, Enumeration) and self._identity == other._identity)

    __ne__ = object.__ne__  # the negation of __eq__; Struct's own would compare all fields

    def __hash__(self) -> int:
        return hash((self.id, self.name, self.labels))

    @property
    def _identity(self) -> tuple[object, ...]:
        return self.id, self.schema, self.name, self.labels, self.positions

    @property
    def places(self) -> Sequence[Decimal | int]:
        return self.positions or range(1, len(self.labels) + 1)


class Composite(IgnoresCommentAndOwner, PublicStruct, frozen=True):
    """The fields of a row that is one value (query/values/records.py). CREATE TYPE name AS (fields) makes a
    catalog object of it. The rows of a table or view have its id and name, and other rows the id 0."""

    id: int
    schema: int
    name: str
    names: tuple[str, ...]
    types: tuple[Type, ...]
    comment: str = ""
    owned_by: str = ""
    # For each field the id of its domain, or of that of its elements; empty if none has one. Only the catalog's own
    # object tells them: the copies in types may be older.
    domains: tuple[int | None, ...] = ()

    _COMPARED = slice(-3)

    @property
    def type(self) -> Type:
        return Type(Kind.TEXT, name="record", composite=self)


class Collation(IgnoresCommentAndOwner, PublicStruct, frozen=True):
    """An order of texts, and part of the type of those that have it. CREATE COLLATION makes a catalog object of it; a
    built-in one has the id 0. Texts that a deterministic one takes for equal are still told apart by code point."""

    id: int
    schema: int
    name: str
    locale: str  # of ICU (values/collators.py); "": by code point
    is_deterministic: bool = True
    comment: str = ""
    owned_by: str = ""
    overrides_default: bool = False  # a built-in one by code point, in a database whose default is another order

    _COMPARED = slice(-3)

    @property
    def is_default(self) -> bool:
        """Whether it is that of the database, which yields to any other."""
        return not self.id and self.name == "default"

    @property
    def is_of_libc(self) -> bool:
        """Whether it is the default of a database with that provider, which changes case letter by letter. Its locale
        is spelled "en_US", and that of the provider ICU "en-US"."""
        return self.is_default and "_" in self.locale


class UserRange(IgnoresCommentAndOwner, PublicStruct, frozen=True):
    """CREATE TYPE name AS RANGE makes two of these catalog objects, a range type and its multirange type. Both are
    parameters of the types of their values (query/library/types/ranges/user_types.py)."""

    id: int
    schema: int
    name: str
    subtype: Type
    partner: int  # the id of the other one
    is_multirange: bool = False
    comment: str = ""
    owned_by: str = ""


@cache
def type_registry() -> ModuleType:
    """The module query/types/registry.py. It is imported by name, because the data types stand on this module."""
    return import_module("phantomdb.query.types.registry")


class _DataTypeOf:
    """Type.data_type, which is looked up once for each instance."""

    def __get__(self, type_: Type, _owner: object) -> DataType:
        if type_ is None:  # asked of the class
            return self  # type: ignore[unreachable]
        found: DataType = type_registry().data_type_of(type_)
        type_.__dict__["data_type"] = found
        return found


_OF_KIND = {
    Kind.NULL: "unknown",
    Kind.BOOL: "bool",
    Kind.DECIMAL: "numeric",
    Kind.TEXT: "text",
    Kind.BYTES: "bytea",
    Kind.DATE: "date",
    Kind.TIME: "time",
    Kind.TIMESTAMP: "timestamp",
    Kind.TIMESTAMPTZ: "timestamptz",
    Kind.INTERVAL: "interval",
    Kind.UUID: "uuid",
    Kind.JSON: "jsonb",
    Kind.ARRAY: "array",
    Kind.ROW: "row",
}
_OF_BITS = {Kind.INT: {16: "int2", 32: "int4", 64: "int8"}, Kind.FLOAT: {32: "float4", 64: "float8"}}
_PRIMITIVES = frozenset({*_OF_KIND.values(), "int2", "int4", "int8", "float4", "float8", "bpchar", "any"})
_ALIASES = {name: alias for alias, name in OF_ALIAS.items()}


class _Released(StructMeta):
    """The constructor of Type. It also takes the arguments with which earlier releases told the data type, and in
    which catalogs and the clients' protocol still tell it: `form` for one that is not primitive, `alias` for a member
    of a family, `is_padded` for bpchar, and the other fields for the rest. Type has attributes for the way back."""

    __signature__ = None  # type: ignore[assignment]  # so that it is read from __call__, not from the fields

    def __call__(
        self,
        kind: Kind,
        bits: int = 0,
        precision: int | None = None,
        scale: int | None = None,
        length: int | None = None,
        is_padded: bool = False,
        element: Type | None = None,
        parts: tuple[Type, ...] = (),
        enumeration: Enumeration | None = None,
        form: str = "",
        composite: Composite | None = None,
        alias: str = "",
        collation: Collation | None = None,
        user_ranges: tuple[UserRange, ...] = (),
        name: str = "",
    ) -> Any:
        if form or alias or is_padded:
            name = form or ("bpchar" if is_padded else OF_ALIAS.get(alias, alias))
        elif enumeration is not None:
            name = "enum"
        elif not name or (name in _PRIMITIVES and name != "bpchar"):
            name = _OF_BITS[kind].get(bits, "any") if kind in _OF_BITS else _OF_KIND.get(kind, "any")
            name = "varchar" if name == "text" and length is not None else name
        fields = kind, bits, precision, scale, length, element, parts, enumeration, composite, collation, user_ranges
        return super().__call__(*fields, name)


class Type(PublicStruct, metaclass=_Released, frozen=True, dict=True):
    """The name of a data type, its kind of storage and its parameters. query/values has constants and functions that
    make them."""

    kind: Kind
    bits: int = 0  # int: 16, 32, 64; float: 32, 64
    precision: int | None = None  # decimal: total digits; time, timestamps: fractional digits; None: any
    scale: int | None = None  # decimal: digits after the point
    length: int | None = None  # text: characters at most
    element: Type | None = None  # array
    parts: tuple[Type, ...] = ()  # row
    enumeration: Enumeration | None = None  # the labels of an enumerated type
    composite: Composite | None = None  # the fields of a record
    collation: Collation | None = None  # text: the order of its values; None: by code point
    user_ranges: tuple[UserRange, ...] = ()  # of CREATE TYPE ... AS RANGE: the range and the multirange
    name: str = ""  # of the data type: "int4", "varchar", "array", "inet". If not given, the other fields decide it.

    data_type = _DataTypeOf()  # its behaviour

    @cached_property
    def family(self) -> str:
        """The name of the data type whose values and operations this one has: its own, but "text" for varchar."""
        return FAMILIES.get(self.name, self.name)

    def __eq__(self, other: object) -> bool:
        """Types of one family with the same parameters are equal, since one can stand for the other in a plan."""
        if self is other:
            return True
        if not isinstance(other, Type):
            return NotImplemented
        return (
            self.kind == other.kind
            and self.bits == other.bits
            and (self.name == other.name or self.family == other.family)
            and self.length == other.length
            and self.precision == other.precision
            and self.scale == other.scale
            and self.element == other.element
            and self.collation == other.collation
            and self.enumeration == other.enumeration
            and self.composite == other.composite
            and self.parts == other.parts
            and self.user_ranges == other.user_ranges
        )

    __ne__ = object.__ne__

    @cached_property
    def _hash(self) -> int:
        return hash((*astuple(self)[:-1], self.family))

    def __hash__(self) -> int:
        return self._hash

    @cached_property
    def full_name(self) -> str:
        """The name with those of the elements or fields, which tells equal types apart in the keys of caches."""
        if self.composite is not None:
            return f"{self.name} of ({', '.join([field.full_name for field in self.composite.types])})"
        return self.name if self.element is None else f"{self.name} of {self.element.full_name}"

    @property
    def innermost(self) -> Type:
        """The type of the elements of an array of any dimensions; the type itself if it is no array."""
        return self if self.element is None else self.element.innermost

    @property
    def user_type(self) -> Enumeration | Composite | UserRange | None:
        """The object of the catalog that defines the type. That of a row without a named type has the id 0."""
        if self.user_ranges:
            return self.user_ranges[self.name == "multirange"]
        return self.enumeration or self.composite

    @cached_property
    def is_primitive(self) -> bool:
        """Whether the kind of storage tells how the values convert, so that no data type needs to be asked."""
        return self.family in _PRIMITIVES

    @cached_property
    def is_padded(self) -> bool:
        """Whether the type is character(n), whose blanks at the end do not count."""
        return self.name == "bpchar"

    @property
    def names_object(self) -> bool:
        """Whether the type is regclass, regtype or another one whose values name objects of the catalog."""
        return not self.is_primitive and self.data_type.names_object

    @property
    def list_type(self) -> Type | None:
        """The array type that stands for this one where values are plain lists, as for a vector."""
        return None if self.is_primitive else self.data_type.list_type

    @property
    def has_modifiers(self) -> bool:
        return self.length is not None or self.precision is not None

    @property
    def needs_format(self) -> bool:
        """Whether JSON and other texts must not show a value as its kind of storage, but as its data type writes it."""
        inner = self.innermost
        if inner.is_primitive:
            return False
        return not inner.data_type.stores_text or type(inner.data_type).to_json is not DataType.to_json

    @cached_property
    def has_key(self) -> bool:
        """Whether stored values do not compare rightly as they are, so that the data type's `key` orders them."""
        inner = self.innermost
        return (not inner.is_primitive or inner.collation is not None) and inner.data_type.has_key

    @property
    def is_canonical(self) -> bool:
        """Whether values are equal exactly if their kind of storage takes them for equal."""
        return not self.has_key or (self.data_type.is_canonical and self.data_type.is_comparable)

    @property
    def for_equality(self) -> Type:
        """The type as which values are equated, grouped and joined: their kind of storage if that will do,
        since no keys need to be made for it."""
        if not self.has_key or not self.is_canonical:
            return self
        return Type(self.kind, self.bits, element=None if self.element is None else self.element.for_equality)

    @cached_property
    def is_text(self) -> bool:
        """Whether the type is text, varchar or char, rather than another type that is stored as text."""
        return self.kind is Kind.TEXT and self.is_primitive

    @property
    def is_json(self) -> bool:
        """Whether the type is json or jsonb."""
        return self.kind is Kind.JSON or self.name == "json"

    @property
    def is_void(self) -> bool:
        """Whether it is the result of a function that returns nothing."""
        return self.name == "void"

    @property
    def is_number(self) -> bool:
        return self.kind in (Kind.INT, Kind.FLOAT, Kind.DECIMAL)

    @property
    def is_datetime(self) -> bool:
        """Whether the type is date, timestamp or timestamptz."""
        return self.kind in (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)

    def __str__(self) -> str:
        """The type as PostgreSQL spells it."""
        if not self.is_primitive or (self.kind is Kind.INTERVAL and self.has_modifiers):
            return str(self.data_type)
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
                return str(self.data_type)
            case Kind.TEXT if self.length is not None:
                return f"character varying({self.length})"
        if self.precision is None:
            return _NAMES[self.kind]
        word, *rest = _NAMES[self.kind].split(" ", 1)  # timestamp(3) with time zone
        return " ".join([f"{word}({self.precision})", *rest])

    # ---------------------------------------------------------------- as stored and as sent: see _Released

    @property
    def form(self) -> str:
        return "" if self.is_primitive or self.enumeration is not None else self.name

    @property
    def alias(self) -> str:
        is_told = self.name not in FAMILIES or (self.name == "varchar" and self.length is not None)
        return "" if is_told else _ALIASES.get(self.name, self.name)

    def __reduce__(self) -> tuple[object, ...]:
        return _of_fields, astuple(self)


def _of_fields(*fields: object) -> Type:
    made: Type = StructMeta.__call__(Type, *fields)
    return made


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


class Cast(NamedTuple):
    """A conversion between two types, and the least context that allows it. The modifiers of the target, such as a
    length, are applied to the result of `convert` afterwards."""

    context: Context
    convert: Callable[[Any], Any]
    is_immutable: bool = True  # False: the result depends on the time zone, the clock or the catalog
    explicitly: Callable[[Any], Any] | None = None  # takes the place of `convert` in a CAST


class DataType:
    """The behaviour of a type. A subclass describes the type; an instance serves one `Type`, with its parameters.

    The defaults suit a type that is stored as its canonical text and ordered like that text. Such a type needs only
    `name`, `oid`, `array_oid` and `parse`.
    """

    # ---------------------------------------------------------------- identity

    name: ClassVar[str]  # as in pg_type. Catalogs store it, so it never changes.
    sql_name: ClassVar[str] = ""  # as format_type() writes it, if that is not `name`
    other_names: ClassVar[tuple[str, ...]] = ()  # that SQL accepts too
    # PostgreSQL's. The types of extensions take 14000 to 14999, since drivers look up only oids from 10000 on.
    oid: ClassVar[int]
    array_oid: ClassVar[int] = 0
    category: ClassVar[str] = "U"  # pg_type.typcategory. Only types of one category other than U have a common type.
    is_preferred: ClassVar[bool] = False  # within the category, when overloads fit equally well
    is_guessed_like_text: ClassVar[bool] = False  # False: a quoted literal is taken for it only if nothing else fits
    is_guessed_last: ClassVar[bool] = False  # ... not even another such type, which had the operator first
    typtype: ClassVar[str] = "b"  # pg_type.typtype: base, range, multirange or pseudo
    size: ClassVar[int] = -1  # pg_type.typlen
    extension: ClassVar[str] = ""  # that brings the type in PostgreSQL
    is_declarable: ClassVar[bool] = True  # False: SQL cannot name it as the type of a column or in a cast
    storage: ClassVar[Kind] = Kind.TEXT
    names_object: ClassVar[bool] = False  # a value names an object of the catalog, and converts to and from its oid
    first_subscript: ClassVar[int] = 1  # if its values take subscripts

    def __init__(self, type_: Type) -> None:
        self.type = type_

    @property
    def oids(self) -> tuple[int, int]:
        """The oids of the type and of its arrays. Those of a type in the catalog come from its id there."""
        return self.oid, self.array_oid

    # ---------------------------------------------------------------- modifiers

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        """Returns the type that `name(modifiers)` means. Raises InvalidParameterValue if it takes no such modifiers."""
        if modifiers:
            raise InvalidParameterValue(f'type modifier is not allowed for type "{cls.name}"')
        return Type(cls.storage, bits=64 if cls.storage in (Kind.INT, Kind.FLOAT) else 0, name=cls.name)

    @property
    def typmod(self) -> int:
        """The modifiers as one number, for pg_attribute and the protocol; -1 if there are none."""
        return next((number for number in (self.type.length, self.type.precision) if number is not None), -1)

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        """Returns the name in SQL of the type with that `typmod`."""
        name = cls.sql_name or cls.name
        return name if typmod is None or typmod < 0 else f"{name}({typmod})"

    def __str__(self) -> str:
        return self.spell(None if self.typmod < 0 else self.typmod)

    is_cut_silently: ClassVar[bool] = False  # an assignment treats a value that is too long as a CAST does

    def fit(self, value: Any, is_explicit: bool) -> Any:
        """Applies the modifiers to a value: rounds it, cuts it or refuses it. Only called if the type has some."""
        return value

    def narrow(self, value: Any, source: Type) -> Any:
        """For a built-in member of a family, such as oid: makes one of its values of a text or an integer. Casts cannot
        do that, since the whole family shares them."""
        raise NotImplementedError

    # ---------------------------------------------------------------- text and binary formats

    def parse(self, text: str) -> Any:
        """Returns the value that a text means. Raises InvalidTextRepresentation if it means none."""
        raise NotImplementedError

    def format(self, value: Any) -> str:
        """Returns the text that clients get, which `parse` reads back."""
        text: str = value
        return text

    def styled_format(self, styles: Styles) -> Callable[[Any], str] | None:
        """Returns what replaces `format` in a session with these settings; None if they do not concern the type."""
        return None

    @property
    def stores_text(self) -> bool:
        """Whether the stored value is the text that clients get."""
        return type(self).format is DataType.format

    def send(self, value: Any, encoding: str) -> bytes:
        """Returns the value in PostgreSQL's binary format. `encoding` is the client's, for the texts in it."""
        return encoded(self.format(value), encoding)

    def receive(self, data: bytes, encoding: str) -> Any:
        """The inverse of `send`. For malformed data it may raise ValueError; IndexError or struct.error if that ends
        too early."""
        return self.parse(decoded(data, encoding))

    # ---------------------------------------------------------------- order and equality

    is_comparable: bool = True  # False: the type has neither order nor equality
    is_canonical: bool = True  # False: equal values may be stored differently, so only `key` tells equality
    key_version: str = "1"  # Indexes store keys, and are rebuilt when this changes.

    def key(self, value: Any) -> bytes:
        """Returns bytes that compare as the values do, byte by byte and the shorter first. A type whose stored values
        compare rightly as they are does not define it. values/keys.py has those of other types."""
        raise UndefinedFunction(f"could not identify an equality or ordering operator for type {self}")

    @property
    def has_key(self) -> bool:
        return type(self).key is not DataType.key or not self.is_comparable

    def duckdb_key(self, sql: str) -> str | None:
        """Returns an expression of DuckDB that orders the values of the expression `sql` as `key` does. Without one the
        vector executor calls `key`."""
        return None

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
        if source.name == self.type.name and not source.is_primitive:
            return Cast(Context.IMPLICIT, unchanged)
        declared = None if self.type.is_primitive else self.cast_from(source)
        if declared is None and not source.is_primitive:
            declared = source.data_type.cast_to(self.type)
        if declared is not None:
            return declared
        if self.type.is_text:
            return Cast(Context.ASSIGNMENT, unchanged if source.data_type.stores_text else source.data_type.format)
        return Cast(Context.EXPLICIT, self.parse) if source.is_text else None

    # ---------------------------------------------------------------- Python, Arrow and GraphQL

    # The classes whose instances a program may pass as parameters, by name, so that no library is loaded for them.
    python_classes: ClassVar[tuple[str, ...]] = ()
    # The array type that stands for this one in documents and GraphQL, if `to_python` gives lists.
    list_type: ClassVar[Type | None] = None
    # The primitive type of what `to_python` gives, if there is one. Documents then show that, not the stored value.
    document_type: ClassVar[Type | None] = None
    takes_float_arrays: ClassVar[bool] = False  # its cast from `list_type` also takes a NumPy array of floats
    graphql_scalar: str = "String"  # "String" carries the text form, any other scalar the stored value
    graphql_form: ClassVar[str] = ""  # "record", "range" or "multirange": a column also has a field with an object
    graphql_operators: ClassVar[tuple[tuple[str, str], ...]] = ()  # (condition, SQL's operator) for two such values

    @classmethod
    def from_python(cls, instance: Any) -> str:
        """Returns the text for an instance of `python_classes`. Like a quoted literal, it gets its type from the
        statement."""
        return str(instance)

    def to_python(self, value: Any) -> Any:
        """Returns what a Python program gets, by every way out: query/values/outputs.py."""
        return value

    @property
    def has_python_class(self) -> bool:
        return type(self).to_python is not DataType.to_python

    def to_json(self, value: Any) -> object:
        """Returns the value in JSON, a string unless the type knows better: query/values/json_outputs.py."""
        return self.format(value)

    def to_arrow(self, column: pa.Array) -> pa.Array:
        """Returns what a program gets in an Arrow table for a column of stored values."""
        return column

    @property
    def has_arrow_type(self) -> bool:
        return type(self).to_arrow is not DataType.to_arrow


class Primitive(DataType):
    """A data type that is a kind of storage and nothing more. The Cython core and DuckDB compare and compute with its
    values, and the casts between such types are in query/values."""

    plain: ClassVar[Type]  # the type without modifiers

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        return cls.plain  # other databases have modifiers without effect: int(11)

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        return cls.sql_name or cls.name
