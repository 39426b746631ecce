"""Atlas's commands that create, update and drop search indexes. Each returns when its indexes are built."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.frontends.document.calls.runner import without_receipt
from phantomdb.frontends.document.commands.arguments import collection_name, options_of
from phantomdb.frontends.document.errors import (
    CommandNotSupported,
    IndexAlreadyExists,
    IndexNotFound,
    InvalidOptions,
    NamespaceNotFound,
)
from phantomdb.frontends.document.indexes.labels import SEARCH, TEXT, Label
from phantomdb.frontends.document.search.arguments import members, one_or_more
from phantomdb.frontends.document.search.indexes import described, labelled
from phantomdb.frontends.document.storage.names import create, table_in
from phantomdb.plugin import Definitions

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import RowTransaction, Session, Table

T = TypeVar("T")


def run_create(session: Session, command: Mapping[str, object]) -> Document:
    given = options_of("createSearchIndexes", command, ["indexes"]).get("indexes")
    models = [members("a search index", model, ["definition"], ("name", "type")) for model in one_or_more(given)]

    def work(rows: RowTransaction, table: Table) -> Document:
        created = []
        for model in models:
            index = {"name": "default", "type": SEARCH, **model}
            for other in described(table):
                is_same = (other["type"], other["latestDefinition"]) == (index["type"], index["definition"])
                if other["name"] == index["name"] and not is_same:
                    raise IndexAlreadyExists(f"the search index {other['name']!r} has another definition; update it")
            if all(other["name"] != index["name"] for other in described(table)):
                _add(session, rows, table, index, index["definition"])
                table = rows.catalog.table(table.id)
            created.append({"id": _named(table, index)["id"], "name": index["name"]})
        return {"indexesCreated": created}

    return _define(session, command["createSearchIndexes"], work, creates=True)


def run_update(session: Session, command: Mapping[str, object]) -> Document:
    """Runs updateSearchIndex. This takes two transactions, so that the old definition serves searches while the new one
    is built."""
    name, options = command["updateSearchIndex"], options_of("updateSearchIndex", command, ("name", "id", "definition"))

    def add(rows: RowTransaction, table: Table) -> Label:
        return _add(session, rows, table, _named(table, options), options.get("definition"))

    with without_receipt(session):
        new = _define(session, name, add)
    return _define(session, name, partial(_drop, session, options, new))


def run_drop(session: Session, command: Mapping[str, object]) -> Document:
    options = options_of("dropSearchIndex", command, ("name", "id"))
    return _define(session, command["dropSearchIndex"], partial(_drop, session, options, None))


def _define(session: Session, given: object, work: Callable[[RowTransaction, Table], T], *, creates: bool = False) -> T:
    name = collection_name(given)

    def run(rows: RowTransaction) -> T:
        table = table_in(session, rows, name)
        if table is None and not creates:
            raise NamespaceNotFound(f"ns not found {session.name}.{name}")
        if table is not None and not table.is_flexible:
            raise CommandNotSupported(
                f"{name} is a SQL table: CREATE INDEX ... USING bm25 or USING hnsw makes its search indexes, and "
                "DROP INDEX removes them"
            )
        return work(rows, table or create(session, rows, name))

    return session.backend.run(session, "documents", f"{name}.define", session.run_statement, run)


def _named(table: Table, options: Mapping[str, object]) -> Document:
    if ("name" in options) == ("id" in options):
        raise InvalidOptions("give either the name or the id of a search index")
    key = "name" if "name" in options else "id"
    for index in described(table):
        if index[key] == options[key]:
            return index
    raise IndexNotFound(f"{table.name} has no search index with the {key} {options[key]!r}")


def _add(session: Session, rows: RowTransaction, table: Table, index: Document, definition: object) -> Label:
    from phantomdb.frontends.document.search.definitions import definitions  # few programs search

    label, new = definitions(table, index["type"], index["name"], definition)
    for one in () if label in labelled(table) else new:
        Definitions(session, rows).create_index(table.id, one)
    return label


def _drop(session: Session, options: Document, kept: Label | None, rows: RowTransaction, table: Table) -> Document:
    """Drops all definitions of an index but one. If another update has dropped that one, the other update counts."""
    name, found = _named(table, options)["name"], labelled(table)
    for label, indexes in found.items() if kept is None or kept in found else ():
        if label.type != TEXT and label.name == name and label != kept:
            for index in indexes:
                Definitions(session, rows).drop_index(table.id, index.name)
    return {}


COMMANDS = {"createSearchIndexes": run_create, "updateSearchIndex": run_update, "dropSearchIndex": run_drop}
