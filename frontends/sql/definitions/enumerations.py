"""CREATE TYPE ... AS ENUM, ADD VALUE and RENAME VALUE."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.definitions.composites import find_composite
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.types.enumerations import add_label, create_enumeration, rename_label
from phantomdb.query.errors import InvalidParameterValue, UndefinedObject, WrongObjectType
from phantomdb.query.values import Enumeration

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_create_type(ddl: DdlContext, node: pg.CreateEnumStmt) -> None:
    """Binds CREATE TYPE ... AS ENUM."""
    only(ddl, node, "typeName", "vals")
    name = QualifiedName.joined(ddl.names, names_of(node["typeName"]))
    schema, labels = ddl.names.creation_schema(name.schema).id, tuple(names_of(node.get("vals", [])))
    ddl.add(lambda catalog: create_enumeration(catalog, schema, name.name, labels))


def bind_add_value(ddl: DdlContext, node: pg.AlterEnumStmt) -> None:
    """Binds ALTER TYPE ... ADD VALUE and RENAME VALUE."""
    only(ddl, node, "typeName", "newVal", "newValNeighbor", "newValIsAfter", "skipIfNewValExists", "oldVal")
    label, neighbour = node["newVal"], node.get("newValNeighbor")
    enumeration = find_type(ddl, names_of(node["typeName"]))
    if "oldVal" in node:
        ddl.add(lambda catalog: rename_label(catalog, enumeration, node["oldVal"], label))
        return
    if label in enumeration.labels and "skipIfNewValExists" in node:
        ddl.notice(f'enum label "{label}" already exists, skipping')
        return
    if neighbour not in (None, *enumeration.labels):
        raise InvalidParameterValue(f'"{neighbour}" is not an existing enum label')
    index = len(enumeration.labels)
    if neighbour is not None:
        index = enumeration.labels.index(neighbour) + node.get("newValIsAfter", False)
    ddl.add(lambda catalog: add_label(catalog, enumeration, label, index))


def find_type(ddl: DdlContext, path: list[str]) -> Enumeration:
    """Raises UndefinedSchema or UndefinedObject if the path names none."""
    enumeration = ddl.names.enumeration(path)
    if enumeration is None:
        if find_composite(ddl, path) is not None:
            raise WrongObjectType(f"{path[-1]} is not an enum")
        raise UndefinedObject(f'type "{".".join(path)}" does not exist')
    return enumeration
