"""Commands that measure and check: collStats, dbStats, dataSize, listDatabases and validate.

Statistics that MongoDB has and that are not known here, such as the free space inside a collection, are left out. So
are, in sums, the tables that the session's role may not read in full.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING

from bson import Int64

from phantomdb.frontends.document.calls.limits import check_of
from phantomdb.frontends.document.calls.runner import all_tables
from phantomdb.frontends.document.commands.arguments import collection_name, integer, options_of
from phantomdb.frontends.document.commands.options import listed
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, InvalidNamespace, NamespaceNotFound
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.indexes.names import ID_INDEX
from phantomdb.frontends.document.paths import get
from phantomdb.frontends.document.storage.measures import Measures, may_measure, storage_statistics, total_of
from phantomdb.frontends.document.storage.names import find
from phantomdb.frontends.document.storage.opening import documents_of
from phantomdb.frontends.document.values import MISSING, Document, OrderKey, order_key
from phantomdb.plugin import CorruptionError, IndexState, Role, Table, check_table, denied

if TYPE_CHECKING:
    from phantomdb.frontends.document.storage.documents import Documents
    from phantomdb.plugin import RowTransaction, Session


def run_collection_statistics(session: Session, command: Mapping[str, object]) -> Document:
    name, options = collection_name(command["collStats"]), options_of("collStats", command, ("scale", "verbose"))
    scale = integer("scale", options.get("scale", 1), 1)
    with all_tables(session) as rows:
        if (table := find(session, rows.catalog, name)) is not None:
            return {"ns": f"{session.name}.{name}", **storage_statistics(session, rows, table, scale)}
    zeros = ("size", "count", "numOrphanDocs", "storageSize", "totalSize", "nindexes", "totalIndexSize")
    return {"ns": f"{session.name}.{name}", **dict.fromkeys(zeros, 0), "indexSizes": {}, "scaleFactor": scale}


def run_database_statistics(session: Session, command: Mapping[str, object]) -> Document:
    options = options_of("dbStats", command, ("scale", "freeStorage"))
    scale = integer("scale", options.get("scale", 1), 1)
    if options.get("freeStorage"):
        raise CommandNotSupported("dbStats: freeStorage is not supported, since all collections share the same files")
    with all_tables(session) as rows:
        items = listed(session, rows.catalog)
        tables = [item for item in items if isinstance(item, Table)]
        each = [storage_statistics(session, rows, table, 1) for table in tables if may_measure(session, rows, table)]

    def total(name: str) -> int:
        return sum(statistics[name] for statistics in each)

    return {
        "db": session.name,
        "collections": Int64(len(tables)),
        "views": Int64(len(items) - len(tables)),
        "objects": Int64(total("count")),
        "avgObjSize": total("size") / max(total("count"), 1),
        "dataSize": total("size") / scale,
        "storageSize": total("storageSize") / scale,
        "indexes": Int64(total("nindexes")),
        "indexSize": total("totalIndexSize") / scale,
        "totalSize": total("totalSize") / scale,
        "scaleFactor": Int64(scale),
    }


def run_list_databases(session: Session, command: Mapping[str, object]) -> Document:
    """Lists the databases that have tables or views."""
    options = options_of("listDatabases", command, ("nameOnly", "filter", "authorizedDatabases"))
    wanted, databases = compile_filter(options.get("filter")), []
    with all_tables(session) as rows:
        catalog = rows.catalog
        for database in catalog.databases():
            schemas = [schema.id for schema in catalog.schemas(database.id)]
            tables = [table for schema in schemas for table in catalog.tables(schema)]
            if not tables and not any(map(catalog.pipeline_views, schemas)):
                continue
            entry: Document = {"name": database.name}
            if not options.get("nameOnly"):
                each = [Measures(session, rows, table) for table in tables if may_measure(session, rows, table)]
                size = sum(measures.stored.of_rows() + sum(measures.of_indexes().values()) for measures in each)
                entry |= {"sizeOnDisk": Int64(size), "empty": False}
            databases += [entry] if wanted.matches(entry) else []
    if options.get("nameOnly"):
        return {"databases": databases}
    total = sum(entry["sizeOnDisk"] for entry in databases)
    return {"databases": databases, "totalSize": Int64(total), "totalSizeMb": Int64(total >> 20)}


def _all_documents(session: Session, rows: RowTransaction, table: Table) -> Documents:
    """Opens all documents of a table. Raises InsufficientPrivilege if some are hidden from the session's role."""
    if not may_measure(session, rows, table):
        raise denied(table)
    documents = documents_of(session, rows, table)
    documents.check = check_of(session)
    return documents


def run_data_size(session: Session, command: Mapping[str, object]) -> Document:
    """Reads all documents, or those whose keys are from `min` on and before `max`. It never estimates."""
    began_s, options = time.monotonic(), options_of("dataSize", command, ("keyPattern", "min", "max", "estimate"))
    database, _, name = str(command["dataSize"]).partition(".")
    if database != session.name or not name:
        raise InvalidNamespace(f"dataSize takes the full name of a collection of this database: {session.name}.NAME")
    low, high = options.get("min"), options.get("max")
    if bool(low) != bool(high) or not all(isinstance(bound or {}, Mapping) for bound in (low, high)):
        raise BadValue("dataSize: min and max are objects, and are given both or not at all")
    with all_tables(session) as rows:
        table = find(session, rows.catalog, name)
        documents = None if table is None else _all_documents(session, rows, table)
        found = (match.document for match in (documents.find(compile_filter(None)) if documents else ()))
        if documents is not None and low and high:
            paths = list(options.get("keyPattern") or low)
            _require_index(documents, paths)
            first, last = ([order_key(value) for value in bound.values()] for bound in (low, high))
            found = (document for document in found if first <= _key(document, paths) < last)
        count, size = total_of(found)
    millis = int((time.monotonic() - began_s) * 1000)
    return {"size": Int64(size), "numObjects": Int64(count), "millis": Int64(millis), "estimate": False}


def _require_index(documents: Documents, paths: list[str]) -> None:
    keys = (documents.table.index_keys(index) for index in (None, *documents.table.table.indexes))
    if not any(key[: len(paths)] == [(path, 1) for path in paths] for key in keys):
        raise BadValue("dataSize: couldn't find an ascending index that begins with the key pattern")


def _key(document: Document, paths: list[str]) -> list[OrderKey]:
    found = (get(document, tuple(path.split("."))) for path in paths)
    return [order_key(None if value is MISSING else value) for value in found]


def run_validate(session: Session, command: Mapping[str, object]) -> Document:
    """Reads every row and index entry, whatever the options say, and tests the documents against the validator."""
    name = collection_name(command["validate"])
    if options_of("validate", command, ("full", "scandata", "background", "repair")).get("repair"):
        raise CommandNotSupported("validate: repair is not supported; drop a damaged index and create it again")
    session.identity.require(Role.READER, "validate collections")
    with all_tables(session) as rows:
        if (table := find(session, rows.catalog, name)) is None:
            raise NamespaceNotFound(f"Collection '{session.name}.{name}' does not exist to validate.")
        documents, errors = _all_documents(session, rows, table), []
        try:
            check_table(rows.unguarded, table)
        except CorruptionError as error:
            errors.append(str(error))
        layout, validator = documents.table.layout, documents.table.validator
        count, invalid = documents.count(compile_filter(None)), 0
        if validator is not None and table.validation_level != "off":
            invalid = count - documents.count(compile_filter(validator.specification))
        keys = {} if layout.has_hidden_key else {ID_INDEX: count}
        for index in layout.indexes:
            if index.index.state is IndexState.PUBLIC:
                entries = rows.unguarded.space.scan(index.keys.start, index.keys.stop)
                keys[documents.table.index_name(index.index)] = sum(1 for _ in entries)
    return {
        "ns": f"{session.name}.{name}",
        "nInvalidDocuments": 0,
        "nNonCompliantDocuments": invalid,
        "nrecords": count,
        "nIndexes": len(keys),
        "keysPerIndex": keys,
        "valid": not errors,
        "repaired": False,
        "warnings": ["Some documents do not match the collection's validator."] if invalid else [],
        "errors": errors,
    }
