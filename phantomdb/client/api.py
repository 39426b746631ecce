"""The methods that the blocking and the awaited API have in common. Their Source decides whether they wait.

Each pairs its definition, which has the signature and the docstring, with the operation or the feed that travels.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NoReturn, ParamSpec, Self, TypeVar, cast

from phantomdb.client import loading, maintenance, statements
from phantomdb.client.maintenance import EmbeddedOnly
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Api, Method, method
from phantomdb.client.streams import (
    Feed,
    GraphqlFeed,
    KeyFeed,
    LiveFeed,
    NotificationFeed,
    RemoteSubscription,
    changes_feed,
)
from phantomdb.client.transactions import Transaction
from phantomdb.core.storage.transactions import Isolation
from phantomdb.core.support.resource import Resource
from phantomdb.embedded.database import Database
from phantomdb.protocol.servers import Target
from phantomdb.query.roles import AnyRole
from phantomdb.query.support.hints import DATABASE, missing
from phantomdb.query.support.signatures import Unbound, like, take_defaults

if TYPE_CHECKING:
    from phantomdb.client.awaited.streams import AsyncSubscription

P = ParamSpec("P")
T = TypeVar("T")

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

    sql, graphql = method(Database.sql, statements.sql), method(Database.graphql, statements.graphql)
    executemany = method(Database.executemany, statements.executemany)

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


def _feed(
    definition: Unbound[P, object], begin: Callable[..., Feed[T]]
) -> Method[P, RemoteSubscription[T], AsyncSubscription[T]]:
    """method(), for a subscription. `begin` is a class of feeds, or a function that makes one."""

    def call(self: DatabaseMethods, /, *arguments: object, **named: object) -> object:
        return self._subscription(begin(*arguments, **named).of(self))

    function = vars(begin).get("__init__", begin)
    function.__qualname__ = definition.__name__  # for the TypeError of a wrong argument
    take_defaults(function, definition)
    return cast("Method[P, RemoteSubscription[T], AsyncSubscription[T]]", like(definition)(call))


class DatabaseMethods(QueryMethods):
    load, checkpoint = method(Database.load, loading.load), method(Database.checkpoint, maintenance.checkpoint)
    sync, flush = method(Database.sync, maintenance.sync), method(Database.flush, maintenance.flush)
    compact, verify = method(Database.compact, maintenance.compact), method(Database.verify, maintenance.verify)
    stats, outcome = method(Database.stats, maintenance.stats), method(maintenance.outcome, maintenance.outcome)
    live, subscribe = _feed(Database.live, LiveFeed), _feed(Database.subscribe, GraphqlFeed)
    listen, watch = _feed(Database.listen, NotificationFeed), _feed(Database.watch, KeyFeed)
    if not TYPE_CHECKING:  # type checkers take the overloads from ChangeMethods
        changes = _feed(Database.changes, changes_feed)

    def _subscription(self, feed: Feed[T]) -> object:
        raise NotImplementedError

    def _of(self, target: Target) -> Self:
        """Another client of the same API."""
        raise NotImplementedError

    def session(
        self, name: str | None = None, *, role: AnyRole | None = None, claims: Mapping[str, object] | str | None = None
    ) -> Self:
        """A session on the database `name` with the rights of `role` and these claims, like Database.session(); close
        it. The key must be the admin's, or that of a member of the role."""
        return self._of(self._pool.target.on(name).acting(role, claims))

    def _copy(self, /, *arguments: object, **named: object) -> Any:
        from phantomdb.client.copying import copy

        return self._source.run(copy, self.name, *arguments, **named)

    @property
    def path(self) -> str:
        """The folder, or the servers' URL without its key."""
        return self._pool.target.name

    @property
    def name(self) -> str:
        """The database of CREATE DATABASE in which its calls run."""
        return self._pool.target.database
