"""CREATE SCHEMA, which may have the definitions of its first objects in the same statement."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.access.roles import current_role, name_of, role_in
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only
from phantomdb.frontends.sql.definitions.steps import DdlContext, Nested
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.access.owners import with_owner
from phantomdb.query.access.roles import ADMINS, require_role
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import create_schema
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import FeatureNotSupported, InvalidDefinition, InvalidSchemaDefinition
from phantomdb.query.roles import BUILT_IN, OWNER

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# The kinds of elements, in the order in which they run.
_ELEMENTS = ("CreateSeqStmt", "CreateStmt", "ViewStmt", "IndexStmt", "CreateTrigStmt", "GrantStmt")
_NEVER_BEFORE_AN_ELEMENT = ("GRANT", "WITH", "AS", ",", ".")  # as in GRANT USAGE, CREATE ... WITH GRANT OPTION


def bind_create_schema(ddl: DdlContext, node: pg.CreateSchemaStmt) -> None:
    """Binds CREATE SCHEMA."""
    only(ddl, node, "schemaname", "authrole", "schemaElts", "if_not_exists")
    owner = role_in(ddl, node["authrole"]) if "authrole" in node else current_role()
    require_role(ddl.names.catalog, owner)
    if owner in BUILT_IN and owner not in ADMINS and "authrole" in node:
        raise FeatureNotSupported(f'role "{owner}" can own nothing; use a role of CREATE ROLE')
    role = "" if owner in BUILT_IN or owner == OWNER else owner
    if not role and "authrole" in node:
        ddl.require_member(OWNER, f'must be member of role "{owner}"')
    name, database = node.get("schemaname") or name_of(node["authrole"]), ddl.names.database.id
    if node.get("if_not_exists") and ddl.names.catalog.schema(database, name) is not None:
        ddl.notice(f'schema "{name}" already exists, skipping')
        return

    def create(catalog: Catalog) -> Change:
        change = create_schema(catalog, database, name)
        return change._replace(catalog=with_owner(change.catalog, change.created, role)) if role else change

    ddl.add(create)
    for element in node.get("schemaElts", ()):
        _require_inside(ddl, name, element)
    for statement in sorted(_elements(ddl.statement), key=lambda element: _ELEMENTS.index(element.kind)):
        ddl.definition.steps.append(Nested(statement, (name, *ddl.names.search_path), role))


def _relation_of(element: pg.Node) -> pg.RangeVar | None:
    """Returns the relation that an element creates or belongs to, or None for GRANT."""
    if "CreateSeqStmt" in element:
        return element["CreateSeqStmt"]["sequence"]
    if "ViewStmt" in element:
        return element["ViewStmt"]["view"]
    of_table = element.get("CreateStmt") or element.get("IndexStmt") or element.get("CreateTrigStmt")
    return None if of_table is None else of_table["relation"]


def _require_inside(ddl: DdlContext, schema: str, element: pg.Node) -> None:
    if (relation := _relation_of(element)) is None:
        return
    name = QualifiedName.of(ddl.names, relation)
    if name.schema not in ("", schema):
        raise InvalidSchemaDefinition(
            f"CREATE specifies a schema ({name.schema}) different from the one being created ({schema})",
            position=name.position,
        )
    if relation["relpersistence"] == "t":
        raise InvalidDefinition("cannot create temporary relation in non-temporary schema", position=name.position)


def _elements(statement: Statement) -> list[Statement]:
    """Returns the elements as statements of their own, since views and triggers keep their text."""
    starts = [
        start
        for (before, _, _), (word, start, _) in pairwise(statement.tokens)
        if word.upper() in ("CREATE", "GRANT") and before.upper() not in _NEVER_BEFORE_AN_ELEMENT
    ]
    return [
        Statement(statement.between(start, stop), (statement.position(start) or 1) - 1)
        for start, stop in zip(starts, [*starts[1:], None], strict=False)
    ]
