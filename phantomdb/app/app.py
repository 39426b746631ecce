"""The App, and its life in a database.

    install(engine)      functions, fields and limits     in each process that runs statements, workers included
    prepare(database)    migrations, then consumers       before the first request, in each process that has running()
    running(database)    the handlers and jobs            in a program's open(), and in a server or node itself

A node reopens its database when it joins a cluster or gets a copy, and then does all three again.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Literal, TypeVar, cast, overload

from graphql import GraphQLError
from msgspec.structs import replace

from phantomdb.app.delivery import Handler
from phantomdb.app.fields.signatures import resolver, role_names
from phantomdb.app.jobs import lifecycle
from phantomdb.app.jobs.definition import Job
from phantomdb.app.jobs.schedule import Schedule
from phantomdb.app.migration_files import Migration, read_folder
from phantomdb.app.migrations import migrate, pending
from phantomdb.core.errors import InvalidArgument, MigrationFailed
from phantomdb.embedded.database import Database
from phantomdb.frontends.graphql.cache import GraphqlCache
from phantomdb.frontends.graphql.fields.resolvers import Resolver
from phantomdb.frontends.graphql.limits import Limits
from phantomdb.frontends.graphql.python.types import Enumerated, Record, parts_of, require_distinct_names
from phantomdb.frontends.graphql.stored import StoredOperations
from phantomdb.query.errors import InvalidDefinition
from phantomdb.query.python_functions.registered import PythonFunction, described_function
from phantomdb.query.python_functions.registration import set_functions
from phantomdb.query.python_functions.validated import Validated
from phantomdb.query.python_functions.validation import Validator
from phantomdb.query.python_functions.versions import version_of
from phantomdb.server.options import ServerOptions
from phantomdb.server.users.identity import LoginHook

if TYPE_CHECKING:
    from collections.abc import Mapping
    from contextlib import AbstractContextManager

    from starlette.types import ASGIApp

    from phantomdb.client.awaited.database import AsyncDatabase
    from phantomdb.embedded.context import Context
    from phantomdb.interface import AnyDatabase
    from phantomdb.query.consumers.batches import RunsSql
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.roles import AnyRole
    from phantomdb.server.apps import CatchUp

F = TypeVar("F", bound=Callable[..., object])
R = TypeVar("R")


class App:
    """A program's functions, queries, mutations and login, which run inside the database (docs/guides/app.md). Give it
    to open(app=) or `phantomdb serve --app`.

    `migrations` is a folder of numbered .sql and .py files, relative to the calling module: what is pending is applied
    before the App starts (docs/guides/migrations.md). `limits` hold for each GraphQL request. `version` is what nodes
    compare; by default a digest of the code. A decorator raises InvalidDefinition or InvalidArgument for what it cannot
    honour, and returns its function as it is.

    `routes` is an ASGI application that servers offer beside their own routes (docs/guides/routes.md).
    """

    def __init__(
        self,
        *,
        migrations: str | os.PathLike[str] | None = None,
        routes: ASGIApp | None = None,
        limits: Limits | None = None,
        version: str | None = None,
    ) -> None:
        untyped: object = migrations  # programs need not be typed
        if not isinstance(untyped, str | os.PathLike | None) or untyped == "":
            raise InvalidArgument(f"migrations must be the path of a folder, not {migrations!r}")
        if routes is not None and (isinstance(routes, type) or not callable(cast("object", routes))):
            raise InvalidArgument(f"routes must be an ASGI application, such as FastAPI(), not {routes!r}")
        if not isinstance(limits, Limits | None):
            raise InvalidArgument(f"limits must be a phantomdb.Limits, not {limits!r}")
        if version is not None and not _is_line(version):
            raise InvalidArgument(f"version must be a line of text, not {version!r}")
        self._limits, self._version = limits, version
        caller = sys._getframe(1).f_globals.get("__file__", "")  # servers and tests start in other folders
        self._folder = None if migrations is None else (Path(caller).parent / migrations).absolute()
        self._functions: dict[str, PythonFunction] = {}
        self._resolvers: dict[tuple[str, str, str], Resolver] = {}
        self._operations: list[str] = []
        self._handlers: dict[str, Handler] = {}
        self._jobs: dict[Callable[..., object], Job] = {}
        self._code: list[object] = []  # all that the version covers
        self._is_in_use = False
        self.login: LoginHook | None = None
        self.routes = routes

    # ---------------------------------------------------------------- registration

    @overload
    def function(self, function: F, /) -> F: ...
    @overload
    def function(
        self,
        /,
        *,
        volatility: Literal["volatile", "stable", "immutable"] = "volatile",
        roles: Iterable[AnyRole] = (),
        version: str | None = None,
    ) -> Callable[[F], F]: ...

    def function(
        self,
        function: F | None = None,
        /,
        *,
        volatility: Literal["volatile", "stable", "immutable"] = "volatile",
        roles: Iterable[AnyRole] = (),
        version: str | None = None,
    ) -> F | Callable[[F], F]:
        """Decorator: a function that SQL can call, as by Database.create_function(). GraphQL gets it only by query()
        or mutation()."""

        def register(function: F) -> F:
            name = getattr(function, "__name__", "")
            new = described_function(
                name, function, volatility=volatility, roles=roles, version=version, validates_json=True
            )
            self._require_new(new.declaration.name in self._functions, name)
            self._note(function, new.declaration.call_name, new.signature, new.roles, version)
            self._note(*_rules_of(new.target.validators if isinstance(new.target, Validated) else ()))
            self._functions[new.declaration.name] = replace(new, is_field=False)
            return function

        return register if function is None else register(function)

    @overload
    def query(self, function: F, /) -> F: ...
    @overload
    def query(self, /, *, roles: Iterable[AnyRole] = ()) -> Callable[[F], F]: ...

    def query(self, function: F | None = None, /, *, roles: Iterable[AnyRole] = ()) -> F | Callable[[F], F]:
        """Decorator: a field of Query, for the admin and `roles`. It reads the request's snapshot, and cannot write."""
        register = self._registrar("Query", "", roles)
        return register if function is None else register(function)

    @overload
    def mutation(self, function: F, /) -> F: ...
    @overload
    def mutation(self, /, *, roles: Iterable[AnyRole] = ()) -> Callable[[F], F]: ...

    def mutation(self, function: F | None = None, /, *, roles: Iterable[AnyRole] = ()) -> F | Callable[[F], F]:
        """Decorator: a field of Mutation, for the admin and `roles`. It runs again after a conflict, so its side
        effects belong in Context.after_commit()."""
        register = self._registrar("Mutation", "", roles)
        return register if function is None else register(function)

    def field(self, table: str, *, roles: Iterable[AnyRole] | None = None) -> Callable[[F], F]:
        """Decorator: a field of the rows of "table" or "schema.table". Its parameters are columns, and behind `*`
        arguments. Without `roles`, it is for all who may read these columns."""
        if not _is_line(table):
            raise InvalidArgument('field() takes the name of a table: @app.field("issue")')
        return self._registrar("", table, roles)

    def authenticate(self, function: F) -> F:
        """Decorator: the login hook, which tells who has sent an HTTP request without a key or token of the server's.
        It takes Starlette's HTTPConnection, and a Context if it reads the database, and returns an Identity or None."""
        hook = LoginHook.of(function)
        self._require_new(self.login is not None, "a login hook")
        self._note(function)
        self.login = hook
        return function

    def on_change(
        self, *tables: str, retries: int = 8, pause_s: float = 1.0, name: str | None = None, database: str | None = None
    ) -> Callable[[F], F]:
        """Decorator: calls `function(context, change)` for each changed row of the tables, after its commit: at least
        once, in order for each row, and in one process (docs/guides/consumers.md). `retries`, `pause_s` and `database`
        are as for job(). `name` is that of its consumer, by default the function's."""
        if not tables or not all(type(table) is str and table for table in tables):
            raise InvalidArgument('on_change() takes the names of tables: @app.on_change("issue")')

        def register(function: F) -> F:
            handler = Handler(
                name=name or getattr(function, "__name__", ""),
                retries=retries,
                pause_s=pause_s,
                database=database,
                function=function,
                tables=tables,
            )
            self._require_new(any(one.name == handler.name for one in self._queues), handler.name)
            self._note(function, handler.name, tables, retries, pause_s, database)
            self._handlers[handler.name] = handler
            return function

        return register

    @overload
    def job(self, function: F, /) -> F: ...
    @overload
    def job(
        self,
        /,
        *,
        retries: int = 8,
        pause_s: float = 1.0,
        concurrency: int = 10,
        cron: str | None = None,
        timezone: str = "UTC",
        name: str | None = None,
        database: str | None = None,
    ) -> Callable[[F], F]: ...

    def job(
        self,
        function: F | None = None,
        /,
        *,
        retries: int = 8,
        pause_s: float = 1.0,
        concurrency: int = 10,
        cron: str | None = None,
        timezone: str = "UTC",
        name: str | None = None,
        database: str | None = None,
    ) -> F | Callable[[F], F]:
        """Decorator: a blocking or async `function(db, **arguments)` that runs at least once after each enqueue(), and
        at each tick of `cron` in `timezone` (docs/guides/jobs.md). At most `concurrency` run at a time in a cluster. If
        it raises, it is called `retries` times again, after pauses that begin at `pause_s` and double; then it stays in
        job.queue as failed. `name` is that of its rows, by default the function's. `database` is one of CREATE
        DATABASE; by default that of open(), and in a server main."""
        if function is not None and not callable(function):
            raise InvalidArgument(f"job() takes its options by name, such as name= or cron=, not {function!r}")
        schedule = None if cron is None else Schedule(cron, timezone)

        def register(function: F) -> F:
            job = Job(
                name=name or getattr(function, "__name__", ""),
                retries=retries,
                pause_s=pause_s,
                database=database,
                function=function,
                concurrency=concurrency,
                schedule=schedule,
            )
            self._require_new(function in self._jobs or any(one.name == job.name for one in self._queues), job.name)
            self._note(function, job.name, retries, pause_s, concurrency, cron, timezone, database)
            self._jobs[function] = job
            return function

        return register if function is None else register(function)

    def enqueue(
        self,
        database: RunsSql[R],
        job: Callable[..., object],
        /,
        *,
        delay: timedelta | None = None,
        **arguments: object,
    ) -> R:
        """Context.enqueue() for the admin's database, session or transaction, also one of connect(). Returns the result
        of an INSERT with the job's id; in asyncio, await it. Raises InvalidArgument."""
        if job not in self._jobs:
            raise InvalidArgument(f"enqueue() takes a function whose top decorator is this App's job(), not {job!r}")
        return self._jobs[job].enqueue(database, arguments, delay)

    @property
    def _queues(self) -> list[Handler | Job]:
        return [*self._handlers.values(), *self._jobs.values()]

    def persist(self, text: str) -> str:
        """Stores a GraphQL document, and returns the SHA-256 that requests may send in its place. With
        Limits(persisted_only=True), no others run."""
        try:
            digest = StoredOperations().add(text)
        except GraphQLError as error:
            raise InvalidDefinition(f"this is no GraphQL document: {error.message}") from None
        self._note(text)
        self._operations.append(text)
        return digest

    def _registrar(self, owner: str, table: str, roles: Iterable[AnyRole] | None) -> Callable[[F], F]:
        names = None if roles is None else role_names(roles)

        def register(function: F) -> F:
            new = resolver(owner, function, names, table)
            self._require_new(new.key in self._resolvers, new.name)
            require_distinct_names(type_ for one in (*self._resolvers.values(), new) for type_ in one.used_types)
            self._note(function, new.key, names, *_definitions_of(new))
            self._resolvers[new.key] = new
            return function

        return register

    def _require_new(self, is_taken: bool, name: str) -> None:
        if is_taken:
            raise InvalidDefinition(f"the App has {name} already; remove or rename one of the two")

    def _note(self, *code: object) -> None:
        if self._is_in_use:
            raise InvalidDefinition("this App is in use; register all its functions before you give it to a database")
        self._code += code

    # ---------------------------------------------------------------- in a database

    @cached_property
    def _migrations(self) -> list[Migration]:
        """Read once, like the code: a release may replace the files under a running server."""
        return [] if self._folder is None else read_folder(self._folder)

    @cached_property
    def version(self) -> str:
        """What nodes compare. From its first use on, nothing more can be registered."""
        self._is_in_use = True
        digests = [migration.digest for migration in self._migrations]
        return self._version or version_of(repr(self._limits), *self._code, *digests)

    def install(self, engine: QueryEngine) -> None:
        """Gives a database the functions, fields and limits. Raises InvalidArgument if it has another App."""
        _ = self.version
        with engine.parts_lock:
            if engine.app is self:
                return
            if engine.app is not None:
                raise InvalidArgument("this process has the database open with another App; a database has only one")
            engine.app = self
        for name, function in self._functions.items():
            set_functions(engine, name, lambda _before, function=function: [function])  # type: ignore[misc]
        graphql = engine.shared(GraphqlCache, engine)
        graphql.add_resolvers(self._resolvers.values())
        graphql.limits = self._limits or graphql.limits
        for text in self._operations:
            graphql.stored.add(text)

    def prepare(self, database: Database) -> None:
        """Installs the App, applies its pending migrations, and creates what its handlers and jobs need. Raises
        MigrationFailed."""
        self.install(database.queries)
        if database.options.read_only:
            if self._migrations and (left := pending(database, self._migrations)):
                raise MigrationFailed(f"{left[0].name} is pending, and the database is opened read-only")
            return
        since = database.timestamp  # other nodes go on writing, and a backfill has not seen what comes after it
        if self._migrations:
            list(self._migrate(database, self._migrations))
        lifecycle.prepare(self._queues, database, since if self._migrations else 0)

    def _migrate(self, database: AnyDatabase, files: Sequence[Migration]) -> Iterator[Migration]:
        """Applies what is pending. The jobs are defined first, so that a file can enqueue them in any database."""
        with database.session() as session:
            for job in self._jobs.values():
                if job.database is None or job.database == session.sql("SELECT current_database()").scalar():
                    job.define(session, is_handler=False)
        return migrate(database, files)

    @contextmanager
    def running(self, database: Database, catch_up: CatchUp | None = None) -> Iterator[None]:
        """Runs the handlers and jobs of a prepared App for the time of the block. A node gives `catch_up`."""
        with lifecycle.running(self._queues, database, catch_up):
            yield

    def start(self, database: Database) -> None:
        """prepare(), and then running() until the database is closed."""
        self.prepare(database)
        if self._queues:  # else nothing is to keep a forgotten database from the garbage collector
            stack = ExitStack()
            stack.enter_context(self.running(database))
            database.at_close(stack.close)

    def wait_until_idle(self, database: Database, timeout_s: float = 10.0, *, skip: timedelta | None = None) -> None:
        """For tests: returns once the handlers are done with all changes, and no job is due, runs or waits for a retry.
        `skip` lets that time pass for the delayed jobs, and leaves out the pauses of retries. Raises TimeoutError."""
        lifecycle.wait_until_idle(self._queues, database, timeout_s, skip)

    def context(
        self, database: Database, *, role: AnyRole = "admin", claims: Mapping[str, object] | None = None
    ) -> AbstractContextManager[Context]:
        """For tests and scripts: a block with the Context that a mutation of `role` would get, to call functions
        directly. It commits at its end, or rolls back after an exception; a conflict raises RetryableConflict. The
        database gets the App if it lacks it. Raises TypeError for one whose statements run in another process."""
        from phantomdb.app.contexts import context_in

        given: object = database  # programs need not be typed
        if not isinstance(given, Database):
            raise TypeError(
                "a Context runs where the statements run: give context() a database from open(), copy() or "
                f"connect(folder, attach=True), not a {type(given).__name__}"
            )
        if database.queries.app is not self:
            self.start(database)
        return context_in(database, role, claims)

    def asgi(self, database: AnyDatabase | AsyncDatabase, options: ServerOptions | None = None) -> ASGIApp:
        """The GraphQL endpoint, with subscriptions and the login hook, to mount in FastAPI, Django or the like. An open
        or attached database gets the App here. With one of connect(), its server must run the App. Raises
        InvalidArgument if it does not, and FeatureNotSupported for an option that needs the engine."""
        from phantomdb.app.asgi import Endpoint
        from phantomdb.app.remote import RemoteService
        from phantomdb.client.api import DatabaseMethods
        from phantomdb.client.awaited.opened import OpenedDatabase
        from phantomdb.server.admission.admission import Admission
        from phantomdb.server.service import Service

        given = database.embedded if isinstance(database, OpenedDatabase) else database
        options = options or ServerOptions()
        if isinstance(given, DatabaseMethods):
            has_code = bool(self._functions or self._resolvers or self._queues or self._migrations)
            return Endpoint(RemoteService(self, given, options, has_code=has_code))
        if not isinstance(given, Database):
            raise TypeError(f"asgi() takes a database from open() or connect(), not a {type(given).__name__}")
        if given.queries.app is not self:
            self.start(given)
        return Endpoint(Service(given, Admission.of_folder(given.path, options)))


def _is_line(text: object) -> bool:
    return isinstance(text, str) and text.isprintable() and bool(text)


def opened_with(app: object, open_database: Callable[[], Database]) -> Database:
    """Opens a database, and starts the app on it. Raises TypeError if that is no App."""
    if not isinstance(app, App):
        raise TypeError(f"app must be a phantomdb.App, not {app!r}")
    database = open_database()
    try:
        app.start(database)
    except BaseException:
        database.close()
        raise
    return database


def _definitions_of(new: Resolver) -> Iterator[object]:
    """What a field's place in the schema depends on, besides the code of its function."""
    yield _annotations_of(new.function)
    yield from _rules_of([new.result.validator, *(column.validator for column in new.columns)])
    yield from _rules_of(argument.validator for argument in new.arguments.values())
    for part in parts_of(new.used_types):
        if isinstance(part, Record):
            yield part.name, _annotations_of(part.class_), vars(part.class_).get("__post_init__")
        elif isinstance(part, Enumerated):
            yield part.name, repr(list(part.members.values()))


def _rules_of(validators: Iterable[Validator | None]) -> list[object]:
    return [(one.constraints, one.code) for one in validators if one is not None]


def _annotations_of(target: object) -> tuple[tuple[str, str], ...]:
    """Without addresses and the names of modules, which may differ between processes."""
    hints = getattr(target, "__annotations__", {})
    return tuple([(name, re.sub(r"\w+\.| at 0x\w+", "", repr(hint))) for name, hint in hints.items()])
