"""The stage $collStats, which begins a pipeline with one document about the collection."""

from __future__ import annotations

import socket
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.commands.arguments import integer, options_of
from phantomdb.frontends.document.commands.status import is_monitor
from phantomdb.frontends.document.errors import NamespaceNotFound, TypeMismatch
from phantomdb.frontends.document.expressions.compiler import now
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.storage.measures import storage_statistics
from phantomdb.frontends.document.storage.names import table_in
from phantomdb.frontends.document.storage.opening import documents_of

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import RowTransaction, Session


def statistics_stage(argument: object) -> Callable[[Session, RowTransaction, str], Document]:
    """The function that makes the document. Raises CommandNotSupported for latencyStats and queryExecStats, which
    nothing counts."""
    if not isinstance(argument, Mapping) or not all(isinstance(part, Mapping) for part in argument.values()):
        raise TypeMismatch("$collStats and its fields must be objects")
    options = options_of("$collStats", argument, ("storageStats", "count"))
    storage = options_of("storageStats", options.get("storageStats", {}), ("scale", "verbose"))
    scale = integer("scale", storage.get("scale", 1), 1)

    def run(session: Session, rows: RowTransaction, name: str) -> Document:
        host = {"host": socket.gethostname()} if is_monitor(session) else {}
        document: Document = {"ns": f"{session.name}.{name}", **host, "localTime": now()}
        if not options:
            return document
        if (table := table_in(session, rows, name)) is None:
            raise NamespaceNotFound(f"$collStats: Collection [{document['ns']}] not found.")
        if "storageStats" in options:
            document["storageStats"] = storage_statistics(session, rows, table, scale)
        if "count" in options:
            document["count"] = documents_of(session, rows, table).count(compile_filter(None))
        return document

    return run
