"""Finds the type that a name in SQL means."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.intervals import interval_type
from phantomdb.frontends.sql.syntax import hints
from phantomdb.frontends.sql.syntax.parse import Node, names_of
from phantomdb.plugin import values as v
from phantomdb.plugin.catalog import Domain, Table
from phantomdb.plugin.errors import (
    FeatureNotSupported,
    InvalidParameterValue,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
)
from phantomdb.plugin.values import Kind, Type, data_type_named, data_type_names

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names

# PostgreSQL's own names, to which its parser maps those of the standard; then names from other databases.
_BY_NAME: dict[str, Type] = {
    "bool": v.BOOL,
    "int2": v.SMALLINT,
    "int4": v.INT,
    "int8": v.BIGINT,
    "float4": v.REAL,
    "float8": v.DOUBLE,
    "numeric": v.NUMERIC,
    "text": v.TEXT,
    "varchar": Type(Kind.TEXT, alias="varchar"),
    "bpchar": Type(Kind.TEXT, is_padded=True),
    "name": replace(v.NAME, length=63),
    "char": Type(Kind.TEXT, length=1, alias="char"),
    "bytea": v.BYTES,
    "date": v.DATE,
    "time": v.TIME,
    "timestamp": v.TIMESTAMP,
    "timestamptz": v.TIMESTAMPTZ,
    "interval": v.INTERVAL,
    "uuid": v.UUID_TYPE,
    "jsonb": v.JSON,
    "json": replace(v.JSON, alias="json"),
    "timetz": v.TIMETZ,
    "bit": v.BIT,
    "varbit": v.VARBIT,
    "inet": v.INET,
    "cidr": v.CIDR,
    "macaddr": v.MACADDR,
    "oid": v.OID,
    **{form: Type(Kind.TEXT, form=form) for form in v.OBJECT_NAMES},
    "money": v.decimal(19, 2),
    "smallserial": v.SMALLINT,
    "serial2": v.SMALLINT,
    "serial": v.INT,
    "serial4": v.INT,
    "bigserial": v.BIGINT,
    "serial8": v.BIGINT,
    "jsonpath": v.TEXT,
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
_MOMENTS = {"time", "timetz", "timestamp", "timestamptz"}
_BITS = {"bit", "varbit"}
_TEXTS = {"text", "varchar", "nvarchar", "bpchar"}
_KNOWN_TO_POSTGRESQL = frozenset(
    """
    aclitem box char circle cstring float int4range int8range line lseg macaddr8 numrange path
    pg_lsn point polygon tsquery tsrange tstzrange daterange tsvector xid xml regconfig regdictionary vector halfvec
    sparsevec""".split()
)


def name_of_type(type_name: Node) -> str:
    """The name without pg_catalog, which may qualify PostgreSQL's own types."""
    return ".".join(names_of(type_name["names"])).removeprefix("pg_catalog.")


def type_named(name: str) -> Type | None:
    """The type to which the function of the same name converts: date(x)."""
    if name in _BY_NAME:
        return None if name in _SERIALS else _BY_NAME[name]
    definition = data_type_named(name)
    return None if definition is None else definition.declare()


def is_built_in(type_name: Node) -> bool:
    return name_of_type(type_name) in _BY_NAME


def require_collation(name: list[Node]) -> None:
    """FeatureNotSupported: COLLATE names an order other than that of code points."""
    if name and names_of(name)[-1] not in ("C", "POSIX", "default", "ucs_basic"):
        raise FeatureNotSupported('collations other than "C" are not supported: text is ordered by code point')


def is_serial(type_name: Node) -> bool:
    return name_of_type(type_name) in _SERIALS


def type_of(type_name: Node, names: Names | None = None) -> Type:
    """The type that a TypeName means; `names`: where enumerations are looked up. UndefinedObject: no type has the
    name."""
    if type_name.get("setof"):
        raise FeatureNotSupported("SETOF", position=type_name.get("location"))
    type_ = _element(type_name, names)
    for _ in type_name.get("arrayBounds", ()):  # lengths of arrays have no effect, as in PostgreSQL
        type_ = v.array(type_)
    return type_


def _names_array(type_name: Node) -> bool:
    """Whether it is the catalog's name of an array type, as drivers write it: pg_catalog._int4."""
    *schema, name = names_of(type_name["names"])
    return schema == ["pg_catalog"] and name[:1] == "_" and type_named(name[1:]) is not None


def _element(type_name: Node, names: Names | None) -> Type:
    name, position = name_of_type(type_name), type_name.get("location")
    if "typmods" not in type_name and name in _BY_NAME and name != "bit":
        return _BY_NAME[name]
    if _names_array(type_name):
        return v.array(type_named(name[1:]) or v.TEXT)
    modifiers = modifiers_of(type_name)
    if name == "interval":
        return interval_type(modifiers, position)
    if name in _MOMENTS and modifiers and modifiers[-1] < 6:  # six digits are the default
        return replace(_BY_NAME[name], precision=modifiers[-1])
    if name in _BITS and (modifiers or name == "bit"):
        length = modifiers[0] if modifiers else 1
        if not 1 <= length <= v.MAX_TEXT_LENGTH:
            raise InvalidParameterValue(
                f"length of a bit string must be from 1 to {v.MAX_TEXT_LENGTH}", position=position
            )
        return replace(_BY_NAME[name], length=length)
    if name == "numeric" and modifiers:
        precision, scale = modifiers[0], modifiers[1] if len(modifiers) > 1 else 0
        if not 1 <= precision <= v.MAX_DECIMAL_PRECISION or not 0 <= scale <= precision:
            raise InvalidParameterValue(
                f"numeric({precision},{scale}): precision must be from 1 to "
                f"{v.MAX_DECIMAL_PRECISION}, scale from 0 to precision",
                position=position,
            )
        return v.decimal(precision, scale)
    if name in _TEXTS and modifiers:
        if not 1 <= modifiers[0] <= v.MAX_TEXT_LENGTH:
            raise InvalidParameterValue(
                f"length of a text type must be from 1 to {v.MAX_TEXT_LENGTH}", position=position
            )
        return v.char(modifiers[0]) if name == "bpchar" else v.varchar(modifiers[0])
    if name in _BY_NAME:
        return _BY_NAME[name]
    if names is not None and (enumeration := names.enumeration(names_of(type_name["names"]), position)) is not None:
        return v.enumerated(enumeration)
    if names is not None and (domain := names.domain(names_of(type_name["names"]), position)) is not None:
        if "arrayBounds" in type_name and domain.checks:
            raise FeatureNotSupported(
                f"arrays of domain {name} are not supported: its conditions would not be tested", position=position
            )
        return domain.type
    if names is not None and (composite := names.composite(names_of(type_name["names"]), position)) is not None:
        return v.composed(composite)
    *schema, last = names_of(type_name["names"])
    definition = data_type_named(last)  # after the catalog's types, which may have had the name first
    if definition is not None and definition.extension:
        if names is not None and names.finds_in_extension(definition.extension, ".".join(schema)):
            return definition.declare(modifiers)
        hint = "" if names is None else names.hint_at_extension(definition.extension)
        raise UndefinedObject(f'type "{name}" does not exist{hint}', position=position)
    if definition is not None and schema in ([], ["pg_catalog"]):
        return definition.declare(modifiers)
    if name.removeprefix("public.") in _KNOWN_TO_POSTGRESQL:
        raise FeatureNotSupported(f"type {name} is not supported", position=position)
    here, known = hints.TYPES.get(name), [*_BY_NAME, *data_type_names(), "integer", "bigint", "smallint", "boolean"]
    hint = f"; PostgreSQL's SQL has {here}" if here else hints.meant(name, known)
    raise UndefinedObject(f'type "{name}" does not exist{hint}', position=position)


def stored_type(type_name: Node, names: Names) -> Type:
    """type_of() for the columns of tables. FeatureNotSupported: a composite type that they cannot have."""
    type_ = inner = type_of(type_name, names)
    while inner.element is not None:
        inner = inner.element
    if inner.composite is not None:
        from phantomdb.plugin.catalog import obstacle_to_storing

        if (reason := obstacle_to_storing(names.catalog, inner.composite)) is not None:
            raise FeatureNotSupported(
                f"columns of the composite type {inner} are not supported, since {reason}; use a "
                "column for each field, or jsonb",
                position=type_name.get("location"),
            )
    if inner.form in v.OBJECT_NAMES:  # a name would be out of date after a RENAME
        return v.OID if inner is type_ else v.array(v.OID)
    return type_


def variable_type(type_name: Node, names: Names) -> tuple[Type, int | None]:
    """The type of a routine's parameter or variable, and its domain."""
    domain = domain_of(type_name, names)
    return type_of(type_name, names), None if domain is None else domain.id


def column_type(names: Names, path: list[str]) -> tuple[Type, int | None]:
    """table.column%TYPE, and its domain. May raise UndefinedTable or UndefinedColumn."""
    *table, name = path
    row = names.composite(table) if table else None
    if row is None:
        raise UndefinedTable(f'relation "{".".join(table)}" does not exist')
    if name not in row.names:
        raise UndefinedColumn(f'column "{name}" of relation "{row.name}" does not exist', column=name)
    position, owner = row.names.index(name), names.catalog.get(row.id)
    return row.types[position], owner.columns[position].domain if isinstance(owner, Table) else None


def domain_of(type_name: Node, names: Names) -> Domain | None:
    """The domain that a TypeName means; None: another type, or an array."""
    if "arrayBounds" in type_name or name_of_type(type_name) in _BY_NAME or _names_array(type_name):
        return None
    return names.domain(names_of(type_name["names"]), type_name.get("location"))


def modifiers_of(type_name: Node) -> list[int]:
    """The numbers in parentheses after a type; for an interval, the sum of its fields comes first."""
    return [_whole_number(item, type_name.get("location")) for item in type_name.get("typmods", ())]


def _whole_number(node: Node, position: int | None) -> int:
    constant = node.get("A_Const", {})
    if "ival" not in constant:
        raise InvalidParameterValue("a type takes whole numbers", position=position)
    number: int = constant["ival"].get("ival", 0)
    return number
