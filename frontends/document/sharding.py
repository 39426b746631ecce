"""Collections that a cluster shards over its groups: shard_key=, shardCollection and unshardCollection."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, NamespaceNotFound
from phantomdb.frontends.document.storage.documents import translated
from phantomdb.frontends.document.storage.names import check_name, create, find
from phantomdb.frontends.document.storage.tables import document_table
from phantomdb.plugin import FLEXIBLE_KEY, Definitions, InvalidDefinition, Table

if TYPE_CHECKING:
    from phantomdb.plugin import RowTransaction, Session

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
