"""Finds the table behind the name of a collection, or the view, and creates a new collection."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pymongo.errors import InvalidName

from phantomdb.frontends.document.errors import CommandNotSupportedOnView
from phantomdb.frontends.document.indexes.names import stored_name
from phantomdb.frontends.document.values import Document, decode_value
from phantomdb.plugin import TEMPORARY_SCHEMA, Definitions, PipelineView, Role, Table, UndefinedSchema, WrongObjectType

if TYPE_CHECKING:
    from phantomdb.plugin import Catalog, RowTransaction, Session


def schemas(session: Session, catalog: Catalog) -> list[int]:
    """The schemas that are searched. That of temporary tables is not, since all sessions share a collection. A database
    that does not exist has no collections."""
    database = catalog.database(session.name)
    if database is None:
        return []
    exposed, found = session.identity.exposed_schemas, []
    for name in session.search_path:
        is_searched = name != TEMPORARY_SCHEMA and (exposed is None or name in exposed)
        if is_searched and (schema := catalog.schema(database.id, name)) is not None:
            found.append(schema.id)
    return found


def find_source(session: Session, catalog: Catalog, name: str) -> Table | PipelineView | None:
    """The table behind a collection, or the view of this name. Raises WrongObjectType if the name is that of a SQL view
    or a sequence."""
    path = schemas(session, catalog)
    table = catalog.find(path, name)
    if table is None:
        return catalog.find_object((PipelineView,), path, name)
    if not isinstance(table, Table):
        raise WrongObjectType(f'"{name}" is not a table or collection', table=name)
    return table


def find(session: Session, catalog: Catalog, name: str) -> Table | None:
    """find_source() for a call that cannot read views: raises CommandNotSupportedOnView for one."""
    source = find_source(session, catalog, name)
    if isinstance(source, PipelineView):
        raise CommandNotSupportedOnView(f"Namespace {session.name}.{name} is a view, not a collection")
    return source


def find_view(session: Session, catalog: Catalog, name: str) -> PipelineView | None:
    """The view of this name, unless another schema has a table of that name."""
    path = schemas(session, catalog)
    return catalog.find_object((PipelineView,), path, name) if catalog.find(path, name) is None else None


def pipeline_of(view: PipelineView) -> list[Document]:
    pipeline: list[Document] = decode_value(view.pipeline)
    return pipeline


def schema_to_create_in(session: Session, catalog: Catalog) -> int:
    if not (path := schemas(session, catalog)):
        raise UndefinedSchema("no schema has been selected to create in")
    return path[0]


def table_in(session: Session, rows: RowTransaction, name: str) -> Table | None:
    """find() in a transaction. A missing collection counts as read, like an empty one."""
    table = find(session, rows.catalog, name)
    if table is None:
        rows.read_catalog_version()
    return table


def create(
    session: Session, rows: RowTransaction, name: str, validator: str = "", *, least: Role = Role.ADMIN
) -> Table:
    """A new collection, in the transaction of `rows`. Raises InsufficientPrivilege if the session's role is below
    `least`."""
    schema = schema_to_create_in(session, rows.catalog)
    return Definitions(session, rows, least=least).create_collection(schema, name, validator)


def check_name(name: str) -> None:
    """Checks a name by PyMongo's rules. Raises InvalidName."""
    if not isinstance(name, str):
        raise TypeError(f"name must be an instance of str, not {type(name).__name__}")
    if not name or ".." in name:
        raise InvalidName("collection names cannot be empty")
    if "$" in name or "\0" in name or name[0] == "." or name[-1] == ".":
        raise InvalidName(f"collection names must not contain '$' or character 0, nor begin or end with '.': {name!r}")


def rename_table(session: Session, rows: RowTransaction, table: Table, name: str) -> None:
    """Renames a collection and its indexes, whose names begin with the collection's."""
    own = [index.name for index in table.indexes if index.name.startswith(f"{table.name}.")]
    indexes = {old: stored_name(name, old.removeprefix(f"{table.name}."), []) for old in own}
    Definitions(session, rows).rename(table.id, name, indexes)


def is_listed(session: Session, catalog: Catalog, table: Table) -> bool:
    """Whether the session is told of a table's name, indexes and validator. Anonymous visitors may ask for them."""
    rights = session.identity.limited_rights(catalog)
    return rights is None or (
        rights.may_use(table)
        and any(rights.may_any(privilege, table) for privilege in ("select", "insert", "update", "delete"))
    )
