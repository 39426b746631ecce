"""The methods that the blocking and the awaited API have in common. Their Source decides whether they wait."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NoReturn

from phantomdb.client import loading, statements, upkeep
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Api, method
from phantomdb.client.transactions import Transaction
from phantomdb.client.upkeep import EmbeddedOnly
from phantomdb.core.storage.transactions import Isolation
from phantomdb.core.support.hints import DATABASE, missing
from phantomdb.core.support.resource import Resource

# What a client lacks, and what to use instead.
INSTEAD = {
    "options": "the options are set by the server's arguments; stats() has its figures",
    "queries": "sql(), graphql() and collection() ask the server's engine",
    "trace": "statements run in the server, which makes spans with `phantomdb serve --traces`",
    **dict.fromkeys(
        ("create_function", "create_aggregate", "remove_function"),
        "code is never sent to a server; put it into a phantomdb.App, for `phantomdb serve --app`",
    ),
    **dict.fromkeys(("register", "unregister"), "a frame goes as a parameter: sql('SELECT * FROM ? AS a', [frame])"),
    "ingest": "load() adds rows, and kv.write() keys",
}


class QueryMethods(Api, Resource):
    """The methods that a database and a transaction share."""

    _pool: Pool
    __iter__ = None  # or Python would iterate by db[0], db[1], ...

    sql, graphql = method(statements.sql), method(statements.graphql)
    executemany = method(statements.executemany)

    def frontend(self, name: str) -> Any:
        """The frontend `name` that is installed at the server, with the methods that it offers to clients."""
        from phantomdb.client.frontends import RemoteFrontend

        return RemoteFrontend(self._source, name)

    if not TYPE_CHECKING:  # else a type checker would accept any name

        def __getattr__(self, name: str) -> NoReturn:
            if name in INSTEAD:
                raise EmbeddedOnly(f"{name} is for the process that has the database open; here, {INSTEAD[name]}")
            missing(self, name, DATABASE, f"collection({name!r}), if it is one")


class TransactionMethods(QueryMethods):
    """An atomic, isolated unit of work."""

    _source: Transaction
    isolation: Isolation

    @property
    def is_open(self) -> bool:
        return self._source.connection is not None

    @property
    def snapshot_timestamp(self) -> int:
        return self._source.snapshot_timestamp

    @property
    def commit_timestamp(self) -> int | None:
        """The timestamp of the commit; None before the commit."""
        return self._source.commit_timestamp


class DatabaseMethods(QueryMethods):
    load, outcome, stats = method(loading.load), method(upkeep.outcome), method(upkeep.stats)
    sync, flush, compact = method(upkeep.sync), method(upkeep.flush), method(upkeep.compact)
    verify, checkpoint = method(upkeep.verify), method(upkeep.checkpoint)

    @property
    def path(self) -> str:
        """The folder, or the servers' URL without its key."""
        return self._pool.target.name

    @property
    def name(self) -> str:
        """The database of CREATE DATABASE in which its calls run."""
        return self._pool.target.database
