"""Collections that a cluster shards over its groups: shard_key=, shardCollection and unshardCollection."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, NamespaceNotFound
from phantomdb.frontends.document.storage.documents import translated
from phantomdb.frontends.document.storage.names import check_name, create, find
from phantomdb.frontends.document.storage.tables import document_table
from phantomdb.plugin import DEFAULT_SCHEMA, FLEXIBLE_KEY, Definitions, InvalidDefinition, Kind, Table
from phantomdb.query.catalog.sharding import shard_names
from phantomdb.query.planning.routes import hash_slot_function

if TYPE_CHECKING:
    from phantomdb.plugin import QueryEngine, RowTransaction, Session

COMMANDS = ("shardCollection", "unshardCollection", "enableSharding")
_WITHOUT_EFFECT = {"numInitialChunks", "presplitHashedZones", "primaryShard", "toShard", "comment"}


def shard(session: Session, rows: RowTransaction, table: Table, key: object) -> None:
    """Partitions a collection or a table by a shard key such as {"tenant": "hashed"}. All its fields are hashed
    together: a 1 is taken as "hashed"."""
    if not isinstance(key, Mapping) or not key or any(way not in ("hashed", 1) for way in key.values()):
        raise BadValue(f'a shard key is like {{"_id": "hashed"}}, not {key!r}')
    names = list(key)
    if names == [FLEXIBLE_KEY] and not table.has_hidden_key and table.column(FLEXIBLE_KEY) is None:
        names = [table.column_by_id(number).name for number in table.primary_key]
    try:
        with translated(document_table(session.engine, table)):
            Definitions(session, rows).shard(table.id, names)
    except InvalidDefinition as error:
        raise BadValue(str(error)) from error


def shard_fields(table: object) -> list[str]:
    """Returns the paths of a collection's shard key; none for anything but a sharded collection."""
    return shard_names(table) if isinstance(table, Table) and table.is_flexible and table.spread_by else []


def hash_slot_in(document: Mapping[str, object], fields: Sequence[str]) -> int | None:
    """Returns the hash slot that a document or a filter names by these fields of a shard key, or None if it names none.
    Stored receipts are found by the result, so it must stay the same in later releases."""
    values = []
    for field in fields:
        value: object = document
        for step in [field] if field in document else field.split("."):
            value = value.get(step) if isinstance(value, dict) else None
        if isinstance(value, dict):
            value = value.get("$eq")
        if value is None or isinstance(value, dict | list):
            return None
        values.append(value)
    try:
        return hash_slot_function([int(Kind.ANY)] * len(values))(values)
    except (TypeError, ValueError, OverflowError):
        return None


def hash_slot_of(engine: QueryEngine, database: str, collection: str, document: Mapping[str, object]) -> int | None:
    """Returns hash_slot_in() for a collection of the default schema. It is a hint: this node's catalog may be behind.
    It never waits."""
    catalog = engine.tables.catalogs.local()
    found = catalog.database(database)
    schema = found and catalog.schema(found.id, DEFAULT_SCHEMA)
    fields = schema and shard_fields(catalog.find([schema.id], collection))
    return hash_slot_in(document, fields) if fields else None


def run_command(session: Session, document: Mapping[str, object]) -> dict[str, object]:
    """One of COMMANDS, for a collection of the session's database. shardCollection creates one that is not there."""
    command, target = next(iter(document.items()))
    options = {name: value for name, value in document.items() if name != command and name not in _WITHOUT_EFFECT}
    key = options.pop("key", None) if command == "shardCollection" else None
    if options.pop("unique", False) and not (isinstance(key, Mapping) and FLEXIBLE_KEY in key):  # _id is unique anyway
        raise CommandNotSupported(f"{command}: unique is not supported for this key; create a unique index on it")
    for option, value in options.items():
        if (option, value) != ("collation", {"locale": "simple"}):
            raise CommandNotSupported(f"{command}: the option {option} is not supported")
    if command == "enableSharding":
        return {"ok": 1.0}
    name = str(target).removeprefix(f"{session.name}.")
    check_name(name)

    def work(rows: RowTransaction) -> None:
        table = find(session, rows.catalog, name)
        if command == "shardCollection":
            shard(session, rows, table or create(session, rows, name), key)
        elif table is None:
            raise NamespaceNotFound(f"ns does not exist: {target}")
        else:
            Definitions(session, rows).shard(table.id, ())

    session.run_statement(work)
    return {"collectionsharded": f"{session.name}.{name}", "ok": 1.0} if command == "shardCollection" else {"ok": 1.0}
