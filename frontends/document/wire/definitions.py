"""Commands about databases, collections and indexes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pymongo.operations import IndexModel

from phantomdb.frontends.document import sharding
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, NamespaceNotFound
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.indexes.names import ID_INDEX
from phantomdb.frontends.document.storage.names import schemas
from phantomdb.frontends.document.wire.command import Command
from phantomdb.frontends.document.wire.context import Context
from phantomdb.plugin import Definitions, RowTransaction

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

MAIN = "main"  # the database that always exists


def run_shared(context: Context, command: Command) -> Document:
    """A command that a database in this process has, too."""
    return context.documents.command({command.name: command.value, **command.all()})


def data_size(context: Context, command: Command) -> Document:
    """Runs dataSize, which names its database in its namespace."""
    context.session.name = command.collection.partition(".")[0]
    return run_shared(context, command)


def drop(context: Context, command: Command) -> Document:
    collection = context.collection(command)
    command.done()
    collection.drop()
    return {"ns": f"{command.database}.{command.value}", "ok": 1.0}


def drop_whole_database(context: Context, command: Command) -> Document:
    """Drops a database with everything in it."""
    command.done()
    session, name = context.session, command.database

    def work(rows: RowTransaction) -> None:
        database = rows.catalog.database(name)
        if database is None:
            return
        if name == MAIN:
            path = schemas(session, rows.catalog)
            doomed = [table.id for schema in path for table in rows.catalog.tables(schema)]
            doomed += [view.id for schema in path for view in rows.catalog.pipeline_views(schema)]
            Definitions(session, rows).drop(doomed, cascade=True)
        else:
            Definitions(session, rows).drop([database.id], cascade=True)

    session.run_statement(work)
    return {"dropped": name, "ok": 1.0}


def list_collections(context: Context, command: Command) -> Document:
    options, filter_ = command.take("cursor", {}), command.take("filter")
    names_only = command.take("nameOnly")
    command.take("authorizedCollections")
    command.done()
    wanted, entries = compile_filter(filter_), []
    for item in context.documents.list_collections():
        is_view = item["type"] == "view"
        item["info"] = {"readOnly": is_view}
        if not is_view:
            item["idIndex"] = {"v": 2, "key": {"_id": 1}, "name": ID_INDEX}
        if wanted.matches(item):
            entries.append({"name": item["name"], "type": item["type"]} if names_only else item)
    command.value = "$cmd.listCollections"
    return context.first_batch(command, iter(entries), options.get("batchSize"))


def create(context: Context, command: Command) -> Document:
    if (index := command.take("idIndex")) is not None and index.get("key") != {"_id": 1}:
        raise BadValue("idIndex: every collection has the index {_id: 1}, with the collation of the collection")
    context.make_database()
    return run_shared(context, command)


def rename(context: Context, command: Command) -> Document:
    source, target = command.collection.partition(".")[::2], str(command.take("to")).partition(".")[::2]
    drops = command.take("dropTarget", False)
    command.done()
    if source[0] != target[0]:
        raise CommandNotSupported("renameCollection cannot move a collection to another database")
    context.session.name = source[0]
    context.documents.collection(source[1]).rename(target[1], dropTarget=drops)
    return {"ok": 1.0}


def shard(context: Context, command: Command) -> Document:
    """The commands of sharding go to the database admin, and name their own."""
    if command.name != "enableSharding":
        context.session.name = command.collection.partition(".")[0]
        context.make_database()
    return run_shared(context, command)


def create_indexes(context: Context, command: Command) -> Document:
    collection, wanted = context.collection(command), command.take("indexes", [])
    command.take("ignoreUnknownIndexOptions")  # not honoured: an option may change what the index means
    command.done()
    context.make_database()
    before = len(list(collection.list_indexes()))
    models = []
    for index in wanted:
        options = {name: value for name, value in index.items() if name not in ("key", "v", "ns")}
        keys = [
            (name, int(direction) if isinstance(direction, float) and direction.is_integer() else direction)
            for name, direction in index["key"].items()
        ]  # shells send 1.0
        models.append(IndexModel(keys, **options))
    collection.create_indexes(models)
    return {
        "numIndexesBefore": before or 1,
        "numIndexesAfter": len(list(collection.list_indexes())),
        "createdCollectionAutomatically": not before,
        "ok": 1.0,
    }


def create_search_indexes(context: Context, command: Command) -> Document:
    context.make_database()
    return run_shared(context, command)


def drop_indexes(context: Context, command: Command) -> Document:
    collection, doomed = context.collection(command), command.take("index")
    command.done()
    before = len(list(collection.list_indexes()))
    for index in doomed if isinstance(doomed, list) else [doomed]:
        collection.drop_index(index)
    return {"nIndexesWas": before, "ok": 1.0}


def list_indexes(context: Context, command: Command) -> Document:
    collection, options = context.collection(command), command.take("cursor", {})
    command.done()
    indexes = list(collection.list_indexes())
    if not indexes:
        raise NamespaceNotFound(f"ns does not exist: {command.database}.{command.value}")
    # The key of a SQL table is its _id. Tools restore a dump only if that index has the usual form.
    indexes = [{**index, "key": {"_id": 1}} if index["name"] == ID_INDEX else index for index in indexes]
    return context.first_batch(command, iter(indexes), options.get("batchSize"))


COMMANDS = {
    "drop": drop,
    "dropDatabase": drop_whole_database,
    "listCollections": list_collections,
    "create": create,
    **dict.fromkeys(("collMod", "convertToCapped", "validate", "listDatabases"), run_shared),
    **dict.fromkeys(("collStats", "collstats", "dbStats", "dbstats"), run_shared),
    **dict.fromkeys(("dataSize", "datasize"), data_size),
    "renameCollection": rename,
    "createIndexes": create_indexes,
    "dropIndexes": drop_indexes,
    "deleteIndexes": drop_indexes,
    "listIndexes": list_indexes,
    "createSearchIndexes": create_search_indexes,
    **dict.fromkeys(("updateSearchIndex", "dropSearchIndex"), run_shared),
    **dict.fromkeys(sharding.COMMANDS, shard),
}
