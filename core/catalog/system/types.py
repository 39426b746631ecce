"""Types as PostgreSQL's clients see them: object ids, modifiers, names. Built-in types have PostgreSQL's ids."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from phantomdb.core import values as v
from phantomdb.core.catalog.objects import Domain, Table, View
from phantomdb.core.catalog.system.oids import ARRAY, FIRST, TYPE, oid
from phantomdb.core.types import registry
from phantomdb.core.values import MINUTE_TO_SECOND, Composite, Enumeration, Kind, Type

UserType = Enumeration | Composite | Domain | Table | View


class TypeRow(NamedTuple):
    """A row of pg_type. `length`: -1 if it varies; `array`: the type of arrays of it, or 0."""

    oid: int
    name: str
    array: int
    length: int
    category: str
    shown: str  # as format_type returns it
    element: int = 0


def _row(oid: str, name: str, array: str, length: str, category: str, *shown: str) -> TypeRow:
    return TypeRow(int(oid), name, int(array), int(length), category, " ".join(shown) or name)


_BASE = [
    _row(*line.split())
    for line in """
    16 bool 1000 1 B boolean, 17 bytea 1001 -1 U, 18 char 1002 1 Z "char", 19 name 1003 64 S, 20 int8 1016 8 N bigint,
    21 int2 1005 2 N smallint, 22 int2vector 1006 -1 A, 23 int4 1007 4 N integer, 24 regproc 1008 4 N,
    25 text 1009 -1 S, 26 oid 1028 4 N, 28 xid 1011 4 U, 30 oidvector 1013 -1 A, 114 json 199 -1 U,
    700 float4 1021 4 N real, 701 float8 1022 8 N double precision, 705 unknown 0 -2 X,
    1033 aclitem 1034 12 U, 1042 bpchar 1014 -1 S character,
    1043 varchar 1015 -1 S character varying, 1082 date 1182 4 D, 1083 time 1183 8 D time without time zone,
    1114 timestamp 1115 8 D timestamp without time zone, 1184 timestamptz 1185 8 D timestamp with time zone,
    1186 interval 1187 16 T, 1266 timetz 1270 12 D time with time zone, 1560 bit 1561 -1 V,
    1562 varbit 1563 -1 V bit varying, 1700 numeric 1231 -1 N, 2202 regprocedure 2207 4 N, 2205 regclass 2210 4 N,
    2206 regtype 2211 4 N, 2249 record 2287 -1 P, 2276 any 0 4 P "any", 2278 void 0 4 P, 2279 trigger 0 4 P,
    2950 uuid 2951 16 U, 3802 jsonb 3807 -1 U, 4089 regnamespace 4090 4 N, 4096 regrole 4097 4 N""".split(",")
]
_ROWS = {row.oid: row for row in _BASE}
_ROWS |= {
    row.array: TypeRow(row.array, f"_{row.name}", 0, -1, "A", f"{row.shown}[]", row.oid) for row in _BASE if row.array
}


def _row_of(definition: registry.Definition) -> TypeRow:
    shown = definition.sql_name or definition.name
    return TypeRow(definition.oid, definition.name, definition.array_oid, definition.size, definition.category, shown)


class _Types(Mapping[int, TypeRow]):
    """The rows of all types that are not in the catalog, and of their arrays, by oid."""

    def __getitem__(self, number: int) -> TypeRow:
        if number not in _ROWS:
            definition = registry.with_oid(number) if 0 < number < FIRST else None
            if definition is None:
                raise KeyError(number)
            row = _row_of(definition)
            _ROWS[number] = row if number == row.oid else array_row(row)
        return _ROWS[number]

    def __iter__(self) -> Iterator[int]:
        registered = {number for each in registry.all_types() for number in (each.oid, each.array_oid) if number}
        return iter(sorted({*_ROWS, *registered}))

    def __len__(self) -> int:
        return sum(1 for _ in self)


TYPES = _Types()
_OWN_NAMES = {row.name: row.oid for row in _ROWS.values()}
_BY_NAME = (
    _OWN_NAMES
    | {row.shown: row.oid for row in _ROWS.values()}
    | {"int": 23, "decimal": 1700, "char": 1042, "float": 701, "time": 1083, "timestamp": 1114}
)

_OIDS = {
    Kind.NULL: 705,
    Kind.BOOL: 16,
    Kind.DECIMAL: 1700,
    Kind.BYTES: 17,
    Kind.DATE: 1082,
    Kind.TIME: 1083,
    Kind.TIMESTAMP: 1114,
    Kind.TIMESTAMPTZ: 1184,
    Kind.INTERVAL: 1186,
    Kind.UUID: 2950,
    Kind.JSON: 3802,
    Kind.ROW: 2249,
}
_MOMENTS = {1083: Kind.TIME, 1114: Kind.TIMESTAMP, 1184: Kind.TIMESTAMPTZ}
_SIZED_FORMS = (1266, 1560, 1562)
_MODIFIER_HEADER = 4  # PostgreSQL includes the value's length word
_MINUTE_TO_SECOND_MODIFIER = 0x1800FFFF  # the bits of these two fields, and any precision
ANY_OID, RECORD_OID, VOID_OID, TRIGGER_OID = 2276, 2249, 2278, 2279


def type_oid(type_: Type) -> int:
    return type_row(type_).oid


def type_row(type_: Type) -> TypeRow:
    if type_.alias in _OWN_NAMES:
        return TYPES[_OWN_NAMES[type_.alias]]
    if type_.element is not None:
        element = type_row(type_.element)
        if element.element:  # the number of dimensions is not part of the type
            return element
        return TYPES.get(element.array or ANY_OID) or array_row(element)
    if (named := type_.enumeration or type_.composite) is not None and named.id:
        return user_type_row(named)
    if type_.form:
        return TYPES[type_.data_type.oid if type_.data_type.name else _OWN_NAMES.get(type_.form, 25)]
    if type_.kind is Kind.INT:
        return TYPES[{16: 21, 32: 23, 64: 20}[type_.bits]]
    if type_.kind is Kind.FLOAT:
        return TYPES[{32: 700, 64: 701}[type_.bits]]
    if type_.kind is Kind.TEXT:
        return TYPES[1042 if type_.is_padded else 25 if type_.length is None else 1043]
    return TYPES[_OIDS.get(type_.kind, ANY_OID)]


def user_type_row(item: UserType) -> TypeRow:
    """A table or view stands for the type of its rows."""
    length, category = (4, "E") if isinstance(item, Enumeration) else (-1, "C")
    if isinstance(item, Domain):
        base = type_row(item.type)
        length, category = base.length, base.category
    return TypeRow(oid(item.id, TYPE), item.name, oid(item.id, ARRAY), length, category, item.name)


def array_row(element: TypeRow) -> TypeRow:
    return TypeRow(element.array, f"_{element.name}", 0, -1, "A", f"{element.shown}[]", element.oid)


def type_modifier(type_: Type) -> int:
    """atttypmod: length, or precision and scale, or digits of seconds; -1 for none."""
    if type_.element is not None:
        return type_modifier(type_.element)
    if type_.form and type_.data_type.name:
        return type_.data_type.typmod
    if type_.kind is Kind.TEXT and type_.length is not None:
        return -1 if type_.alias in ("name", "char") else type_.length + (0 if type_.form else _MODIFIER_HEADER)
    if type_.kind is Kind.DECIMAL and type_.precision is not None:
        return ((type_.precision << 16) | (type_.scale or 0)) + _MODIFIER_HEADER
    if type_.alias == MINUTE_TO_SECOND.alias:
        return _MINUTE_TO_SECOND_MODIFIER
    return -1 if type_.precision is None else type_.precision


def format_type(oid: int | None, modifier: int | None) -> str | None:
    """The SQL name of a built-in type: character varying(20)."""
    if oid is None:
        return None
    row = TYPES.get(oid)
    if row is None:
        return "-" if oid == 0 else "???"
    if row.element:
        return f"{format_type(row.element, modifier)}[]"
    if row.name not in _OWN_NAMES and (definition := registry.with_oid(oid)) is not None:
        return definition.spell(-1 if modifier is None else modifier)
    if oid in _MOMENTS and modifier is not None and modifier >= 0:
        return str(Type(_MOMENTS[oid], precision=modifier))
    if oid in _SIZED_FORMS and modifier is not None and modifier >= 0:
        return str(Type(Kind.TEXT, precision=modifier, length=modifier, form=row.name))
    if modifier is None:
        return row.shown
    if (row.name, modifier) == ("interval", _MINUTE_TO_SECOND_MODIFIER):
        return MINUTE_TO_SECOND.alias
    if modifier < _MODIFIER_HEADER:  # `character` and `bit` alone would mean a length of 1
        return {1042: "bpchar", 1560: '"bit"'}.get(oid, row.shown)
    if oid in (1042, 1043):
        return f"{row.shown}({modifier - _MODIFIER_HEADER})"
    if oid == 1700:
        bits = modifier - _MODIFIER_HEADER
        return f"numeric({bits >> 16},{bits & 0xFFFF})"
    return row.shown


def oid_of_name(name: str) -> int | None:
    """Accepts both names of a built-in type, with [] for an array."""
    before, _, rest = name.strip().lower().removeprefix("pg_catalog.").partition("(")
    text = " ".join((before + rest.partition(")")[2]).split())
    if text.endswith("[]"):
        element = oid_of_name(text[:-2])
        return (element if TYPES[element].element else TYPES[element].array or None) if element else None
    if (definition := registry.named(text.strip('"'))) is not None:
        return definition.oid
    if text.startswith("_") and (definition := registry.named(text[1:])) is not None:
        return definition.array_oid or None
    return _BY_NAME.get(text) or _OWN_NAMES.get(text.strip('"'))


def conversion_function(row: TypeRow, direction: str) -> str:
    """The name of the function that reads or writes values of a type in PostgreSQL; drivers tell kinds of types by
    it. `direction`: "in", "out", "recv" or "send"."""
    if row.element or row.oid not in TYPES:
        return f"{'array' if row.element else 'enum' if row.category == 'E' else 'record'}_{direction}"
    is_joined = row.oid < 100 or row.name.startswith(("reg", "float", "acl", "unknown", "bpchar", "varchar"))
    return f"{row.name}{'' if is_joined else '_'}{direction}"


# The types of the columns of system tables, by the names in their definitions.
COLUMN_TYPES: dict[str, Type] = {
    "oid": v.OID,
    "name": v.NAME,
    "text": v.TEXT,
    "char": Type(Kind.TEXT, alias="char"),
    "bool": v.BOOL,
    "int": v.INT,
    "smallint": v.SMALLINT,
    "bigint": v.BIGINT,
    "real": v.REAL,
    "double": v.DOUBLE,
    "timestamptz": v.TIMESTAMPTZ,
    "interval": v.INTERVAL,
    "regproc": v.REGPROC,
    "regtype": v.REGTYPE,
    "bytea": v.BYTES,
}
COLUMN_TYPES |= {f"{name}[]": v.array(type_) for name, type_ in COLUMN_TYPES.items()}
# Arrays that count from 0, and whose text is "1 2 3": frontends/sql/binding/catalog_types.py.
COLUMN_TYPES |= {
    "int2vector": Type(Kind.ARRAY, element=v.SMALLINT, alias="int2vector"),
    "oidvector": Type(Kind.ARRAY, element=v.OID, alias="oidvector"),
}
