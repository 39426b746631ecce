"""CREATE TYPE ... AS ENUM, ADD VALUE and RENAME VALUE; RENAME TO and DROP TYPE, also of composite types."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.composites import find_composite
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only
from phantomdb.frontends.sql.definitions.steps import Work
from phantomdb.frontends.sql.syntax.parse import Node, names_of
from phantomdb.plugin.catalog import Catalog, checked_name
from phantomdb.plugin.ddl import (
    Change,
    add_label,
    create_enumeration,
    drop_composite,
    drop_enumeration,
    rename_label,
    replace_type,
)
from phantomdb.plugin.errors import InvalidParameterValue, UndefinedObject, WrongObjectType
from phantomdb.plugin.values import Composite, Enumeration


def bind_create_type(work: Work, node: Node) -> None:
    """CreateEnumStmt."""
    only(work, node, "typeName", "vals")
    name = QualifiedName.joined(names_of(node["typeName"]))
    schema, labels = work.names.creation_schema(name.schema).id, tuple(names_of(node.get("vals", [])))
    work.add(lambda catalog: create_enumeration(catalog, schema, name.name, labels))


def bind_add_value(work: Work, node: Node) -> None:
    """AlterEnumStmt."""
    only(work, node, "typeName", "newVal", "newValNeighbor", "newValIsAfter", "skipIfNewValExists", "oldVal")
    label, neighbour = node["newVal"], node.get("newValNeighbor")
    enumeration = find_type(work, names_of(node["typeName"]))
    if "oldVal" in node:
        work.add(lambda catalog: rename_label(catalog, enumeration, node["oldVal"], label))
        return
    if label in enumeration.labels and "skipIfNewValExists" in node:
        work.notice(f'enum label "{label}" already exists, skipping')
        return
    if neighbour not in (None, *enumeration.labels):
        raise InvalidParameterValue(f'"{neighbour}" is not an existing enum label')
    index = len(enumeration.labels)
    if neighbour is not None:
        index = enumeration.labels.index(neighbour) + node.get("newValIsAfter", False)
    work.add(lambda catalog: add_label(catalog, enumeration, label, index))


def rename_type(work: Work, path: list[str], name: str) -> None:
    renamed = replace(find_any_type(work, path), name=checked_name(name))
    work.add(lambda catalog: replace_type(catalog, renamed))


def drop_types(work: Work, paths: list[list[str]], if_exists: bool, cascade: bool) -> None:
    for path in paths:
        if work.names.has_schema(path) and (composite := find_composite(work, path)) is not None:
            work.add(partial(drop_composite, composite=composite, cascade=cascade))
            continue
        if if_exists and not (work.names.has_schema(path) and work.names.enumeration(path)):
            work.notice(f'type "{".".join(path)}" does not exist, skipping')
            continue
        enumeration = find_type(work, path)

        def apply(catalog: Catalog, enumeration: Enumeration = enumeration) -> Change:
            return drop_enumeration(catalog, enumeration, cascade)

        work.add(apply)


def find_type(work: Work, path: list[str]) -> Enumeration:
    """Raises UndefinedSchema or UndefinedObject if the path names none."""
    enumeration = work.names.enumeration(path)
    if enumeration is None:
        if find_composite(work, path) is not None:
            raise WrongObjectType(f"{path[-1]} is not an enum")
        raise UndefinedObject(f'type "{".".join(path)}" does not exist')
    return enumeration


def find_any_type(work: Work, path: list[str]) -> Enumeration | Composite:
    return find_composite(work, path) or find_type(work, path)
