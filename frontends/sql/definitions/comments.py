"""COMMENT ON; NULL removes the comment."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.alterations import find_index
from phantomdb.frontends.sql.definitions.domains import find_domain
from phantomdb.frontends.sql.definitions.extensions import FOR_DIAGNOSIS, is_only_noted
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, column_of, only
from phantomdb.frontends.sql.definitions.objects import classes_of, find_object
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import names_of, text_of
from phantomdb.query.access.roles import require_role
from phantomdb.query.catalog.alteration import set_comment
from phantomdb.query.catalog.objects import CatalogObject, Check, ForeignKey, Index, Table, Trigger, View
from phantomdb.query.catalog.sharding import clause_in_comment, set_shard_columns
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import UndefinedColumn, UndefinedObject, WrongObjectType
from phantomdb.query.roles import BUILT_IN

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

Part = TypeVar("Part", Index, Check, ForeignKey, Trigger)


def bind_comment(ddl: DdlContext, node: pg.CommentStmt) -> None:
    """Binds COMMENT ON."""
    only(ddl, node, "objtype", "object", "comment")
    ddl.definition.tag = "COMMENT"
    kind, text = node["objtype"], node.get("comment", "")
    if kind == "OBJECT_COLUMN":
        _on_column(ddl, names_of(node["object"]["List"]["items"]), text)
    elif kind in ("OBJECT_INDEX", "OBJECT_TABCONSTRAINT", "OBJECT_TRIGGER"):
        _on_part(ddl, kind, names_of(node["object"]["List"]["items"]), text)
    elif (item := _object(ddl, kind, node["object"])) is not None:
        if isinstance(item, Table):
            text = _without_clause(ddl, item, text)
        _change(ddl, item, lambda now: replace(now, comment=text))
    else:
        _require_existence(ddl, kind, node["object"])
        ddl.notice(f"COMMENT ON {kind.removeprefix('OBJECT_')} has no effect here")


def _without_clause(ddl: DdlContext, table: Table, text: str) -> str:
    """Applies the PARTITION BY HASH that a dump has in the comment of a table, and returns the comment itself."""
    comment, names = clause_in_comment(text)
    if not table.is_flexible and (missing := [name for name in names if table.column(name) is None]):
        # the dump of a collection has only the fields that SQL knows
        ddl.notice(f'table "{table.name}" is not partitioned as its comment says: it has no column "{missing[0]}"')
        return text
    if names:
        ddl.add(partial(set_shard_columns, table=table.id, columns=names))
    return comment


def _require_existence(ddl: DdlContext, kind: str, node: pg.Node) -> None:
    """Raises UndefinedObject if an object of a kind that keeps no comment does not exist."""
    if kind == "OBJECT_ROLE":
        require_role(ddl.names.catalog, text_of(node))
    elif kind == "OBJECT_POLICY":
        *path, name = names_of(node["List"]["items"])
        owner = QualifiedName.joined(ddl.names, path)
        if all(policy.name != name for policy in ddl.names.table(owner.name, owner.schema).policies):
            raise UndefinedObject(f'policy "{name}" for table "{owner.name}" does not exist')
    elif kind == "OBJECT_DOMCONSTRAINT":
        type_, name = node["List"]["items"][0], text_of(node["List"]["items"][1])
        domain = find_domain(ddl, names_of(type_["TypeName"]["names"]))
        if all(check.name != name for check in domain.checks):
            raise UndefinedObject(f'constraint "{name}" for domain {domain.name} does not exist')


def _change(ddl: DdlContext, item: CatalogObject, change: Callable[..., CatalogObject]) -> None:
    ddl.add(lambda catalog: Change(catalog.with_object(change(catalog.objects[item.id]))))


def _object(ddl: DdlContext, kind: str, node: pg.Node) -> CatalogObject | None:
    """Returns the object that is named, or None if objects of this kind keep no comment."""
    if kind == "OBJECT_TABLE":
        name = QualifiedName.joined(ddl.names, names_of(node["List"]["items"]))
        return ddl.names.table(name.name, name.schema)
    if kind == "OBJECT_ROLE":
        return None if text_of(node) in BUILT_IN else ddl.names.catalog.role(text_of(node))
    is_noted = kind == "OBJECT_EXTENSION" and (is_only_noted(ddl, text_of(node)) or text_of(node) in FOR_DIAGNOSIS)
    return None if is_noted or not classes_of(kind) else find_object(ddl, kind, node)


def _on_column(ddl: DdlContext, path: list[str], text: str) -> None:
    column = path.pop()
    if not path:
        raise WrongObjectType("a comment is on table.column")
    name = QualifiedName.joined(ddl.names, path)
    relation = ddl.names.relation(name.name, name.schema)
    if not isinstance(relation, View):
        column_of(relation, column)
        ddl.add(lambda catalog: Change(set_comment(catalog, relation.id, text, column)))
        return
    if column not in relation.column_names:
        raise UndefinedColumn(f'column "{column}" of relation "{relation.name}" does not exist', column=column)
    comments = dict(relation.column_comments) | {relation.column_names.index(column) + 1: text}
    _change(ddl, relation, lambda now: replace(now, column_comments=tuple(comments.items())))


def _on_part(ddl: DdlContext, kind: str, path: list[str], text: str) -> None:
    name = path[-1]
    owner = QualifiedName.joined(ddl.names, path if kind == "OBJECT_INDEX" else path[:-1])
    view = ddl.names.find(owner.name, owner.schema) if kind == "OBJECT_TRIGGER" else None
    if isinstance(view, View) and any(trigger.name == name for trigger in view.triggers):
        triggers = tuple([replace(item, comment=text) if item.name == name else item for item in view.triggers])
        _change(ddl, view, lambda now: replace(now, triggers=triggers))
        return
    table = find_index(ddl, owner, False) if kind == "OBJECT_INDEX" else ddl.names.table(owner.name, owner.schema)
    assert table is not None

    def commented(items: tuple[Part, ...]) -> tuple[Part, ...]:
        return tuple([replace(item, comment=text) if item.name == name else item for item in items])

    def change(now: Table) -> Table:
        if kind == "OBJECT_TRIGGER":
            return replace(now, triggers=commented(now.triggers))
        now = replace(now, indexes=commented(now.indexes))
        return (
            now
            if kind == "OBJECT_INDEX"
            else replace(now, checks=commented(now.checks), foreign_keys=commented(now.foreign_keys))
        )

    parts: tuple[Index | Check | ForeignKey | Trigger, ...]
    parts = table.triggers if kind == "OBJECT_TRIGGER" else (*table.indexes, *table.checks, *table.foreign_keys)
    if any(item.name == name for item in parts):
        _change(ddl, table, change)
    elif name in (table.primary_key_name, *(item.name for item in table.references)):
        ddl.notice("COMMENT ON a primary key or a foreign key NOT ENFORCED has no effect here")
    else:
        word = "trigger" if kind == "OBJECT_TRIGGER" else "constraint"
        raise UndefinedObject(f'{word} "{name}" for table "{table.name}" does not exist', table=table.name)
