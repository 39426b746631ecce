"""Types as PostgreSQL's clients see them: object ids, modifiers, names. Built-in types have PostgreSQL's ids."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from phantomdb.core import values as v
from phantomdb.core.catalog.objects import Domain, Table, View
from phantomdb.core.catalog.system.oids import ARRAY, FIRST, TYPE, oid
from phantomdb.core.types import UserRange, registry
from phantomdb.core.values import Composite, Enumeration, Kind, Type

UserType = Enumeration | Composite | UserRange | Domain | Table | View


class TypeRow(NamedTuple):
    """A row of pg_type. `length`: -1 if it varies; `array`: the type of arrays of it, or 0."""

    oid: int
    name: str
    array: int
    length: int
    category: str
    shown: str  # as format_type returns it
    element: int = 0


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
        definitions = registry.all_types()
        return iter([each.oid for each in definitions] + [each.array_oid for each in definitions if each.array_oid])

    def __len__(self) -> int:
        return sum(1 for _ in self)


_ROWS: dict[int, TypeRow] = {}
TYPES = _Types()
# The words of the standard, which PostgreSQL's parser maps to its own names.
_SPELLINGS = {"int": "int4", "decimal": "numeric", "char": "bpchar", "float": "float8"}
ANY_OID, RECORD_OID, VOID_OID, TRIGGER_OID = 2276, 2249, 2278, 2279


def type_oid(type_: Type) -> int:
    return type_row(type_).oid


def type_row(type_: Type) -> TypeRow:
    named = type_.innermost.user_type
    if named is not None and named.id:
        return user_type_row(named) if type_.element is None else array_row(user_type_row(named))
    return TYPES[type_.data_type.oids[0] or ANY_OID]


def user_type_row(item: UserType) -> TypeRow:
    """A table or view stands for the type of its rows."""
    length, category = (4, "E") if isinstance(item, Enumeration) else (-1, "R" if isinstance(item, UserRange) else "C")
    if isinstance(item, Domain):
        base = type_row(item.type)
        length, category = base.length, base.category
    return TypeRow(oid(item.id, TYPE), item.name, oid(item.id, ARRAY), length, category, item.name)


def array_row(element: TypeRow) -> TypeRow:
    return TypeRow(element.array, f"_{element.name}", 0, -1, "A", f"{element.shown}[]", element.oid)


def type_modifier(type_: Type) -> int:
    """atttypmod: length, or precision and scale, or digits of seconds; -1 for none."""
    return type_.data_type.typmod


def format_type(oid: int | None, modifier: int | None) -> str | None:
    """The SQL name of a built-in type: character varying(20)."""
    if oid is None:
        return None
    row = TYPES.get(oid)
    if row is None:
        return "-" if oid == 0 else "???"
    if row.element:
        return f"{format_type(row.element, modifier)}[]"
    definition = registry.named(row.name)
    assert definition is not None
    return definition.spell(modifier)


def oid_of_name(name: str) -> int | None:
    """Accepts both names of a registered type, quoted or not, with [] for an array."""
    before, _, rest = name.strip().lower().partition("(")
    text = " ".join((before + rest.partition(")")[2]).split())
    if text.endswith("[]"):
        element = oid_of_name(text[:-2])
        return (element if TYPES[element].element else TYPES[element].array or None) if element else None
    text = text.removeprefix("pg_catalog.").removeprefix('"pg_catalog".')
    own_name = _SPELLINGS.get(text, text.strip('"'))
    if (definition := registry.named(own_name)) is not None:
        return definition.oid
    if own_name.startswith("_") and (definition := registry.named(own_name[1:])) is not None:
        return definition.array_oid or None
    return next((each.oid for each in registry.all_types() if each.sql_name == text), None)


def conversion_function(row: TypeRow, direction: str) -> str:
    """The name of the function that reads or writes values of a type in PostgreSQL; drivers tell kinds of types by
    it. `direction`: "in", "out", "recv" or "send"."""
    if row.element or row.oid not in TYPES:
        kind = {"A": "array", "E": "enum", "R": "range"}.get(row.category, "record")
        return f"{'array' if row.element else kind}_{direction}"
    is_joined = row.oid < 100 or row.name.startswith(("reg", "float", "acl", "unknown", "bpchar", "varchar"))
    return f"{row.name}{'' if is_joined else '_'}{direction}"


# The types of the columns of system tables, by the names in their definitions.
COLUMN_TYPES: dict[str, Type] = {
    "oid": v.OID,
    "name": v.NAME,
    "text": v.TEXT,
    "char": Type(Kind.TEXT, name="char"),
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
    "int2vector": Type(Kind.ARRAY, element=v.SMALLINT, name="int2vector"),
    "oidvector": Type(Kind.ARRAY, element=v.OID, name="oidvector"),
}
