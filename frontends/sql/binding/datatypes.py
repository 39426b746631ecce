"""Finds the type that a name in SQL means."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax import hints
from phantomdb.frontends.sql.syntax.parse import names_of, nodes_in
from phantomdb.query import values as v
from phantomdb.query.catalog.objects import Domain, Table
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidDefinition,
    InvalidParameterValue,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
)
from phantomdb.query.plans import members
from phantomdb.query.types import DataType
from phantomdb.query.types.index import RESERVED as RESERVED_TYPES
from phantomdb.query.types.index import WITH_MODIFIERS
from phantomdb.query.types.registry import named as data_type_named
from phantomdb.query.types.registry import names as data_type_names
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.plans import plan

# Other words for types: PostgreSQL's serials, then names from other databases. Their modifiers have no effect.
_SPELLINGS: dict[str, Type] = {
    "smallserial": v.SMALLINT,
    "serial2": v.SMALLINT,
    "serial": v.INT,
    "serial4": v.INT,
    "bigserial": v.BIGINT,
    "serial8": v.BIGINT,
    "string": v.TEXT,
    "nvarchar": v.TEXT,
    "double": v.DOUBLE,
    "datetime": v.TIMESTAMP,
    "blob": v.BYTES,
    "binary": v.BYTES,
    "varbinary": v.BYTES,
    "tinyint": v.SMALLINT,
    "mediumint": v.INT,
}
_SERIALS = {"smallserial", "serial2", "serial", "serial4", "bigserial", "serial8"}
_KNOWN_TO_POSTGRESQL = frozenset(
    """
    aclitem box char circle float line lseg path
    polygon xml sparsevec""".split()
)
# By name: the base type, and its modifiers. Tools copy PostgreSQL's views, which cast to these.
STANDARD_DOMAINS = {
    "information_schema.sql_identifier": ("name", []),
    "information_schema.character_data": ("varchar", []),
    "information_schema.yes_or_no": ("varchar", [3]),
    "information_schema.cardinal_number": ("int4", []),
    "information_schema.time_stamp": ("timestamptz", [2]),
}


def name_of_type(type_name: pg.TypeName) -> str:
    """Returns the name without pg_catalog, which may qualify PostgreSQL's own types."""
    return ".".join(names_of(type_name["names"])).removeprefix("pg_catalog.")


def type_named(name: str) -> Type | None:
    """Returns the type to which the function of the same name converts: date(x)."""
    if name in _SPELLINGS:
        return None if name in _SERIALS else _SPELLINGS[name]
    definition = data_type_named(name)
    return definition.declare() if definition is not None and definition.is_declarable else None


def is_built_in(type_name: pg.TypeName) -> bool:
    name = name_of_type(type_name)
    return name in RESERVED_TYPES or name in _SPELLINGS


def means_any_record(type_name: pg.TypeName, names: Names) -> bool:
    """Returns whether it is the pseudo-type record, or its array. A user's type or table of that name comes first."""
    if name_of_type(type_name) != "record":
        return False
    path = names_of(type_name["names"])
    return not any(find(path) for find in (names.enumeration, names.domain, names.composite, names.range_type))


def is_serial(type_name: pg.TypeName) -> bool:
    return name_of_type(type_name) in _SERIALS


def type_of(type_name: pg.TypeName, names: Names | None = None, *, tests_elements: bool = False) -> Type:
    """Returns the type that a TypeName means; `names`: where enumerations are looked up. `tests_elements`: the caller
    sees to element_domain_of(). Raises UndefinedObject if no type has the name."""
    if type_name.get("setof"):
        raise FeatureNotSupported("SETOF", position=type_name.get("location"))
    type_ = _element(type_name, names)
    if names is not None and not tests_elements and (domain := element_domain_of(type_name, names)) and domain.checks:
        raise FeatureNotSupported(
            f"an array of domain {domain.name} is supported as a column, field or variable and in a cast, but not here",
            position=type_name.get("location"),
        )
    for _ in type_name.get("arrayBounds", ()):  # lengths of arrays have no effect, as in PostgreSQL
        type_ = v.array(type_)
    return type_


def _names_array(type_name: pg.TypeName) -> bool:
    """Returns whether it is the catalog's name of an array type, as drivers write it: pg_catalog._int4."""
    *schema, name = names_of(type_name["names"])
    return schema == ["pg_catalog"] and name[:1] == "_" and type_named(name[1:]) is not None


def _element(type_name: pg.TypeName, names: Names | None) -> Type:
    name, position = name_of_type(type_name), type_name.get("location")
    if name[:1] == "_" and _names_array(type_name):
        return v.array(type_named(name[1:]) or v.TEXT)
    if name in STANDARD_DOMAINS:
        raise FeatureNotSupported(f"domain {name} is supported only in the cast of a single value", position=position)
    modifiers = modifiers_of(type_name)
    if name == "nvarchar" and modifiers:
        name = "varchar"
    if name in _SPELLINGS:
        return _SPELLINGS[name]
    if name in RESERVED_TYPES and (definition := data_type_named(name)) is not None:
        return _declared(definition, modifiers, position)
    if names is not None and (enumeration := names.enumeration(names_of(type_name["names"]), position)) is not None:
        return v.enumerated(enumeration)
    if names is not None and (domain := names.domain(names_of(type_name["names"]), position)) is not None:
        return domain.type
    if names is not None and (composite := names.composite(names_of(type_name["names"]), position)) is not None:
        return composite.type
    if names is not None and (of_range := names.range_type(names_of(type_name["names"]), position)) is not None:
        return of_range
    *schema, last = names_of(type_name["names"])
    if last == "earth" and names is not None and names.finds_in_extension("earthdistance", ".".join(schema)):
        return type_named("cube") or v.TEXT  # in PostgreSQL a domain over it
    definition = data_type_named(last)  # after the catalog's types, which may have had the name first
    if definition is not None and definition.extension:
        if names is not None and names.finds_in_extension(definition.extension, ".".join(schema)):
            return _declared(definition, modifiers, position)
        hint = "" if names is None else names.hint_at_extension(definition.extension)
        raise UndefinedObject(f'type "{name}" does not exist{hint}', position=position)
    if definition is not None and definition.is_declarable and schema in ([], ["pg_catalog"]):
        return _declared(definition, modifiers, position)
    if name in v.VECTORS and not modifiers:
        from phantomdb.frontends.sql.system.types import COLUMN_TYPES

        return COLUMN_TYPES[name]
    if name[:1] == "_" and (element := type_named(name[1:])) is not None:
        return v.array(element)
    if name.removeprefix("public.") in _KNOWN_TO_POSTGRESQL:
        raise FeatureNotSupported(f"type {name} is not supported", position=position)
    if definition is not None and definition.typtype == "p":
        raise UndefinedObject(f'"{name}" is a pseudo-type, which no column or value has', position=position)
    here, known = hints.TYPES.get(name), [*_SPELLINGS, *data_type_names(), "integer", "bigint", "smallint", "boolean"]
    hint = f"; PostgreSQL's SQL has {here}" if here else hints.meant(name, known)
    raise UndefinedObject(f'type "{name}" does not exist{hint}', position=position)


def _declared(definition: type[DataType], modifiers: list[int], position: int | None) -> Type:
    try:
        return definition.declare(modifiers)
    except InvalidParameterValue as error:
        error.position = position
        raise


def stored_type(type_name: pg.TypeName, names: Names, *, tests_elements: bool = False) -> Type:
    """Returns type_of() for a column of a table. Raises FeatureNotSupported for a composite type that columns cannot
    have."""
    type_ = inner = type_of(type_name, names, tests_elements=tests_elements)
    while inner.element is not None:
        if inner.name in v.VECTORS:
            raise FeatureNotSupported(
                f"columns of the type {inner.name} are not supported; use an array", position=type_name.get("location")
            )
        inner = inner.element
    if inner.name == "cstring":
        raise InvalidDefinition("no column or domain has the pseudo-type cstring", position=type_name.get("location"))
    if inner.composite is not None:
        from phantomdb.query.catalog.types.composites import obstacle_to_storing

        if (reason := obstacle_to_storing(names.catalog, inner.composite)) is not None:
            raise FeatureNotSupported(
                f"columns of the composite type {inner} are not supported, since {reason}; use a "
                "column for each field, or jsonb",
                position=type_name.get("location"),
            )
    if inner.names_object:  # a name would be out of date after a RENAME
        return members.column_type(inner) if inner is type_ else v.array(v.OID)
    return type_


def variable_type(type_name: pg.TypeName, names: Names) -> tuple[Type, int | None]:
    """Returns the type of a routine's variable, and its domain or that of its elements."""
    of_elements = element_domain_of(type_name, names)
    if of_elements is None or of_elements.type.element is not None:  # a variable's dimensions would not tell which
        return parameter_type(type_name, names)
    return type_of(type_name, names, tests_elements=True), of_elements.id


def parameter_type(type_name: pg.TypeName, names: Names) -> tuple[Type, int | None]:
    """Returns the type of a routine's parameter or result, and its domain."""
    domain = domain_of(type_name, names)
    return type_of(type_name, names), None if domain is None else domain.id


def within_domains_of(type_name: pg.TypeName, names: Names, value: plan.Expression) -> plan.Expression:
    """Returns a value of the type, tested against the domains of its elements and fields."""
    domain = element_domain_of(type_name, names)
    if domain is None and value.type.innermost.composite is None:
        return value
    from phantomdb.query.catalog.types.domain_values import within_domains

    return within_domains(names.catalog, value, None if domain is None else domain.id)


def column_type(names: Names, path: list[str], *, tests_elements: bool = False) -> tuple[Type, int | None]:
    """Returns the type of table.column%TYPE, and its domain; with `tests_elements`, as variable_type() does. May raise
    UndefinedTable or UndefinedColumn."""
    *table, name = path
    row = names.composite(table) if table else None
    if row is None:
        raise UndefinedTable(f'relation "{".".join(table)}" does not exist')
    if name not in row.names:
        raise UndefinedColumn(f'column "{name}" of relation "{row.name}" does not exist', column=name)
    position, owner = row.names.index(name), names.catalog.get(row.id)
    if not isinstance(owner, Table):
        return row.types[position], None
    domain, of_elements = owner.columns[position].domain, owner.columns[position].element_domain
    if tests_elements and of_elements is not None and names.catalog.domain(of_elements).type.element is None:
        domain = of_elements
    return row.types[position], domain


def domain_of(type_name: pg.TypeName, names: Names) -> Domain | None:
    """Returns the domain that a TypeName means, or None for another type or an array."""
    return None if "arrayBounds" in type_name else _domain_named(type_name, names)


def element_domain_of(type_name: pg.TypeName, names: Names) -> Domain | None:
    """Returns the domain of which a TypeName means an array."""
    return _domain_named(type_name, names) if "arrayBounds" in type_name else None


def _domain_named(type_name: pg.TypeName, names: Names) -> Domain | None:
    if is_built_in(type_name) or _names_array(type_name):
        return None
    return names.domain(names_of(type_name["names"]), type_name.get("location"))


def may_change_modifiers(statement: pg.Node) -> bool:
    """Returns whether an output may have a cast that declares or lifts modifiers. Only a plan that was bound with
    `makes_table` shows every such cast."""
    targets = [node for node in nodes_in(statement) if "ResTarget" in node]
    casts = (node["TypeCast"] for node in nodes_in(targets) if "TypeCast" in node)
    return any(name_of_type(cast["typeName"]) in WITH_MODIFIERS for cast in casts)


def modifiers_of(type_name: pg.TypeName) -> list[int]:
    """Returns the numbers in parentheses after a type; for an interval, the sum of its fields comes first."""
    return [_whole_number(item, type_name.get("location")) for item in type_name.get("typmods", ())]


def _whole_number(node: pg.Node, position: int | None) -> int:
    constant = node.get("A_Const", {})
    if "ival" not in constant:
        raise InvalidParameterValue("a type takes whole numbers", position=position)
    return constant["ival"].get("ival", 0)
