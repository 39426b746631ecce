"""Types as PostgreSQL's clients see them: object ids, modifiers, names. Built-in types have PostgreSQL's ids."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache, wraps
from typing import NamedTuple, ParamSpec, TypeVar

from phantomdb.query import values as v
from phantomdb.query.catalog.objects import Domain, Table, View
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import UserRange, registry
from phantomdb.query.types.index import WITH_MODIFIERS
from phantomdb.query.types.user_oids import ARRAY, FIRST, TYPE, oid
from phantomdb.query.values import Composite, Enumeration, Kind, Type

P = ParamSpec("P")
T = TypeVar("T")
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


def _named_alone() -> Iterator[TypeRow]:
    for line in """tid 27 1010 6 U, cid 29 1012 4 U, xml 142 143 -1 U, pg_node_tree 194 0 -1 Z,
        lseg 601 1018 32 G, path 602 1019 -1 G, box 603 1020 32 G, polygon 604 1027 -1 G, line 628 629 24 G,
        circle 718 719 24 G, internal 2281 0 8 P,
        event_trigger 3838 0 4 P, language_handler 2280 0 4 P, fdw_handler 3115 0 4 P, index_am_handler 325 0 4 P,
        table_am_handler 269 0 4 P, tsm_handler 3310 0 4 P""".split(","):
        name, number, array, length, category = line.split()
        yield (row := TypeRow(int(number), name, int(array), int(length), category, name))
        if row.array:
            yield array_row(row)


# The words of the standard, which PostgreSQL's parser maps to its own names.
_CHARACTERS = ("char", "nchar", "national char", "national character")
_REAL = pattern(r"^float\s*\(\s*(1?[0-9]|2[0-4])\s*\)")
_SPELLINGS = {
    "int": "int4",
    "float": "float8",
    **dict.fromkeys(("decimal", "dec"), "numeric"),
    **dict.fromkeys(_CHARACTERS, "bpchar"),
    **{f"{name} varying": "varchar" for name in _CHARACTERS},
}
_INTERVAL_FIELDS = pattern(
    "interval (year|(year to )?month|day|(day to )?hour|((day|hour) to )?minute|((day|hour|minute) to )?second)"
)
ANY_OID, BOOL_OID, RECORD_OID, VOID_OID, TRIGGER_OID = 2276, 16, 2249, 2278, 2279


def per_registered_types(make: Callable[P, T]) -> Callable[P, T]:
    """Caches what follows from the registries, until another package registers a type."""

    @lru_cache(maxsize=4)
    def cached(_count: int, /, *arguments: P.args, **keywords: P.kwargs) -> T:
        return make(*arguments, **keywords)

    @wraps(make)
    def current(*arguments: P.args, **keywords: P.kwargs) -> T:
        return cached(registry.count_from_outside(), *arguments, **keywords)  # type: ignore[arg-type]

    return current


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


# Types of PostgreSQL that no value has here. Tools name them in their queries, and functions in pg_proc take some.
NAMED_ALONE = {row.oid: row for row in _named_alone()}
LISTED_TYPES: Mapping[int, TypeRow] = ChainMap(NAMED_ALONE, TYPES)  # type: ignore[arg-type]


def type_modifier(type_: Type) -> int:
    """atttypmod: length, or precision and scale, or digits of seconds; -1 for none."""
    return type_.data_type.typmod


def format_type(oid: int | None, modifier: int | None) -> str | None:
    """The SQL name of a built-in type: character varying(20)."""
    if oid is None:
        return None
    row = LISTED_TYPES.get(oid)
    if row is None:
        return "-" if oid == 0 else "???"
    if row.element:
        return f"{format_type(row.element, modifier)}[]"
    definition = registry.named(row.name)
    return row.shown if definition is None else definition.spell(modifier)


def oid_of_name(name: str) -> int | None:
    """Accepts both names of a built-in type, quoted or not, with [] for an array."""
    before, _, rest = _REAL.sub("real", name.strip().lower()).partition("(")
    text = " ".join((before + rest.partition(")")[2]).split())
    if text.endswith("[]"):
        element = oid_of_name(text[:-2])
        return (element if LISTED_TYPES[element].element else LISTED_TYPES[element].array or None) if element else None
    text = text.removeprefix("pg_catalog.").removeprefix('"pg_catalog".')
    if _INTERVAL_FIELDS.fullmatch(text):
        text = "interval"
    own_name = _SPELLINGS.get(text, text.strip('"'))
    if (definition := registry.named(own_name)) is not None:
        return definition.oid
    if own_name.startswith("_") and (definition := registry.named(own_name[1:])) is not None:
        return definition.array_oid or None
    spelled = next((each.oid for each in registry.all_types() if each.sql_name == text), None)
    return spelled or next((row.oid for row in NAMED_ALONE.values() if row.name == own_name), None)


_STEMS = {"money": "cash_", "polygon": "poly_", "refcursor": "text"}
_WITHOUT_BINARY_FORMAT = ("aclitem", "any", "trigger", "event_trigger", "internal")


def conversion_functions(row: TypeRow, typtype: str = "") -> tuple[str, ...]:
    """The names of PostgreSQL's functions that read and write the text of a type, its binary format and its modifiers;
    empty for none. Drivers tell kinds of types by them. `typtype`: of a user's type."""
    definition = None if typtype else registry.named(row.name)
    kinds = {"e": "enum_", "c": "record_", "r": "range_", "m": "multirange_"}
    stem = "array_" if row.element else kinds.get(definition.typtype if definition else typtype)
    is_joined = row.oid < 100 or row.name.startswith(
        ("reg", "float", "acl", "unknown", "bpchar", "varchar", "tsv", "tsq")
    )
    stem = stem or _STEMS.get(row.name) or row.name + "_" * (not is_joined)
    is_pseudo = row.category == "P" and row.name.startswith("any") and not row.name.endswith(("anyarray", "blearray"))
    has_binary_format = row.oid >= FIRST or not (
        is_pseudo or row.name in _WITHOUT_BINARY_FORMAT or row.name.endswith("_handler")
    )
    sized = row.name.removeprefix("_") if row.oid < FIRST else ""
    return (
        f"{stem}in",
        f"{stem}out",
        *(f"{stem}{direction}" * has_binary_format for direction in ("recv", "send")),
        *(f"{sized}typmod{direction}" * (sized in WITH_MODIFIERS) for direction in ("in", "out")),
    )


# The types of the columns of system tables, by the names in their definitions.
COLUMN_TYPES: dict[str, Type] = {
    "oid": v.OID,
    "name": v.NAME,
    "text": v.TEXT,
    "varchar": Type(Kind.TEXT, name="varchar"),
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
    "inet": Type(Kind.TEXT, name="inet"),
    "pg_lsn": Type(Kind.TEXT, name="pg_lsn"),
}
COLUMN_TYPES |= {f"{name}[]": v.array(type_) for name, type_ in COLUMN_TYPES.items()}
# Arrays that count from 0, and whose text is "1 2 3": frontends/sql/binding/catalog_types.py.
COLUMN_TYPES |= {
    "int2vector": Type(Kind.ARRAY, element=v.SMALLINT, name="int2vector"),
    "oidvector": Type(Kind.ARRAY, element=v.OID, name="oidvector"),
}
