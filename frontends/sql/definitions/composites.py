"""CREATE TYPE ... AS (fields), and ALTER TYPE ... ADD, DROP, ALTER and RENAME ATTRIBUTE."""

from __future__ import annotations

from functools import partial
from itertools import repeat
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.datatypes import domain_of, element_domain_of, type_of
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.query.catalog.dependencies import parts as parts_of
from phantomdb.query.catalog.kinds.renaming import replace_object
from phantomdb.query.catalog.names import checked as checked_name
from phantomdb.query.catalog.types.composites import columns_with, convert_column, obstacle_to_storing
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    DuplicateColumn,
    FeatureNotSupported,
    InvalidDefinition,
    UndefinedColumn,
    UndefinedObject,
)
from phantomdb.query.values import Composite, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


class _Field(NamedTuple):
    type: Type
    domain: int | None


def find_composite(ddl: DdlContext, path: list[str]) -> Composite | None:
    """Returns a type of CREATE TYPE, not that of a table's rows."""
    composite = ddl.names.composite(path)
    return composite if composite is not None and ddl.names.catalog.get(composite.id) is composite else None


def _existing(ddl: DdlContext, relation: pg.RangeVar) -> Composite:
    name = QualifiedName.of(ddl.names, relation)
    if (composite := find_composite(ddl, [name.schema, name.name] if name.schema else [name.name])) is None:
        raise UndefinedObject(f'composite type "{name.name}" does not exist', position=name.position)
    return composite


def _field(ddl: DdlContext, column: pg.ColumnDef) -> _Field:
    only(ddl, column, "colname", "typeName", "collClause", "is_local")
    written = column["typeName"]
    domain = domain_of(written, ddl.names) or element_domain_of(written, ddl.names)
    type_ = ddl.names.collated(type_of(written, ddl.names, tests_elements=True), column)
    return _Field(type_, None if domain is None else domain.id)


def _with_fields(composite: Composite, fields: dict[str, _Field]) -> Composite:
    domains = tuple([field.domain for field in fields.values()])
    types = tuple([field.type for field in fields.values()])
    return replace(composite, names=tuple(fields), types=types, domains=domains if any(domains) else ())


def _new_name(name: str, fields: dict[str, _Field] | tuple[str, ...]) -> str:
    if name in fields:
        raise DuplicateColumn(f'column "{name}" specified more than once', column=name)
    return name


def _missing(name: str, composite: Composite) -> UndefinedColumn:
    return UndefinedColumn(f'column "{name}" of type {composite.name} does not exist', column=name)


def bind_create_composite(ddl: DdlContext, node: pg.CompositeTypeStmt) -> None:
    """Binds CREATE TYPE ... AS (fields)."""
    name, fields = QualifiedName.of(ddl.names, node["typevar"]), dict[str, _Field]()
    for column in (item["ColumnDef"] for item in node.get("coldeflist", ())):
        fields[_new_name(column["colname"], fields)] = _field(ddl, column)
    schema = ddl.names.creation_schema(name.schema).id
    ddl.add(
        lambda catalog: Change(
            catalog.with_object(
                _with_fields(Composite(catalog.new_id(), schema, checked_name(name.name), (), ()), fields)
            )
        )
    )


def alter_attributes(ddl: DdlContext, node: pg.AlterTableStmt) -> None:
    """Binds ALTER TYPE ... ADD, DROP and ALTER ATTRIBUTE."""
    composite = _existing(ddl, node["relation"])
    columns = columns_with(ddl.names.catalog, composite)
    for command in (item["AlterTableCmd"] for item in node["cmds"]):
        declared = map(_Field, composite.types, composite.domains or repeat(None))
        fields = dict(zip(composite.names, declared, strict=True))
        if command["subtype"] == "AT_AddColumn":
            column = command["def"]["ColumnDef"]
            fields[_new_name(column["colname"], fields)] = _field(ddl, column)
        elif command["name"] not in fields:
            if "missing_ok" not in command:
                raise _missing(command["name"], composite)
            ddl.notice(f"{_missing(command['name'], composite)}, skipping")
            continue
        elif command["subtype"] == "AT_DropColumn":
            del fields[command["name"]]
        else:
            fields[command["name"]] = _field(ddl, command["def"]["ColumnDef"])
        composite = _with_fields(composite, fields)
        if any(isinstance(part, Composite) and part.id == composite.id for part in parts_of(composite.types)):
            raise InvalidDefinition(f"composite type {composite.name} cannot be made a member of itself")
        if columns and (reason := obstacle_to_storing(ddl.names.catalog, composite)) is not None:
            raise FeatureNotSupported(f"a column has the type {composite.name}, which is not supported if {reason}")
        for table, number in columns:
            ddl.add(partial(convert_column, table=table, column=number, composite=composite))
    ddl.add(lambda catalog: replace_object(catalog, composite))


def rename_attribute(ddl: DdlContext, relation: pg.RangeVar, old: str, new: str) -> None:
    composite = _existing(ddl, relation)
    columns_with(ddl.names.catalog, composite)  # the texts of views and expressions have the old name
    if old not in composite.names:
        raise _missing(old, composite)
    names = tuple([_new_name(new, composite.names) if name == old else name for name in composite.names])
    ddl.add(lambda catalog: replace_object(catalog, replace(composite, names=names)))
