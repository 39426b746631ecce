"""Runs a command by its name."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.document import sharding
from phantomdb.frontends.document.commands import options, search_indexes, statistics, status
from phantomdb.frontends.document.errors import CommandNotSupported
from phantomdb.frontends.document.values import Document

if TYPE_CHECKING:
    from phantomdb.plugin import Session

_COMMANDS: dict[str, Callable[[Session, Mapping[str, object]], Document]] = {
    "ping": lambda _session, _command: {},
    "create": options.run_create,
    "collMod": options.run_change,
    "convertToCapped": options.run_convert,
    "collStats": statistics.run_collection_statistics,
    "dbStats": statistics.run_database_statistics,
    "dataSize": statistics.run_data_size,
    "listDatabases": statistics.run_list_databases,
    "validate": statistics.run_validate,
    "serverStatus": status.run_server_status,
    **search_indexes.COMMANDS,
    **dict.fromkeys(sharding.COMMANDS, sharding.run_command),
}
ALIASES = {"collstats": "collStats", "dbstats": "dbStats", "datasize": "dataSize"}  # MongoDB knows these, too


def run(session: Session, command: Mapping[str, Any]) -> Document:
    """The answer to a command, whose first field is its name. Raises CommandNotSupported if there is no such
    command."""
    (written, value), *others = command.items()
    name = ALIASES.get(written, written)
    if name not in _COMMANDS:
        raise CommandNotSupported(f"the command {name} is not supported; there are {', '.join(_COMMANDS)}")
    return {**_COMMANDS[name](session, {name: value, **dict(others)}), "ok": 1.0}
