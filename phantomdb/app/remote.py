"""App.asgi() over a database of connect(): this process admits the requests, and the server runs them.

    request --> Guard, login hook, a user's limits, a thread --> a session with the caller's role and claims --> server

All before the last step is the code of any server. It needs a database of this process, so an empty one in memory
stands in. That has the App's login hook, limits and stored operations, and no rows.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from typing import TYPE_CHECKING, NoReturn, TypeVar, cast

import msgspec
from graphql import GraphQLError, OperationType, get_operation_ast, parse
from msgspec.structs import replace

from phantomdb.client.database import RemoteDatabase
from phantomdb.client.statements import response_of
from phantomdb.core.errors import DatabaseClosed, InvalidArgument, PhantomError
from phantomdb.embedded.context import Context, Parameters
from phantomdb.embedded.database import Database
from phantomdb.frontends.graphql.cache import SCHEMAS
from phantomdb.frontends.graphql.errors import MUTATION_REFUSED, NOT_SUBSCRIBED, RequestError
from phantomdb.frontends.graphql.frontend import GraphqlResult, GraphqlSession, GraphqlSubscription
from phantomdb.frontends.graphql.limits import LIMITS
from phantomdb.query.errors import FeatureNotSupported, GraphqlFailed, ReadOnlyTransaction
from phantomdb.query.functions.text.quoting import quote_literal
from phantomdb.query.roles import CLAIMS, Role
from phantomdb.query.tables.subscription import Subscription
from phantomdb.server.admission.admission import Admission
from phantomdb.server.graphql.requests import errors_of, was_refused
from phantomdb.server.service import Service

if TYPE_CHECKING:
    from phantomdb.client.api import DatabaseMethods
    from phantomdb.client.streams import RemoteSubscription
    from phantomdb.frontends.document.collection import Collection
    from phantomdb.query.engine import Application
    from phantomdb.query.plugins.responses import GraphqlResponse
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.options import ServerOptions

T = TypeVar("T")
_NEED_THE_ENGINE = "backup_to", "jwt_role_claim", "request_memory_bytes", "traces"
log = logging.getLogger("phantomdb.app")


class RemoteService(Service):
    """`has_code`: the App has more than a login hook and limits, so the server must run it too. Raises
    InvalidArgument, FeatureNotSupported and the errors of connect()."""

    has_rows = False

    def __init__(self, app: Application, remote: DatabaseMethods, options: ServerOptions, *, has_code: bool) -> None:
        if given := [name for name in _NEED_THE_ENGINE if getattr(options, name)]:
            raise FeatureNotSupported(f"{given[0]} needs a database from open() or connect(attach=True)")
        self._remote = remote
        with ExitStack() as stack:
            self._reader = stack.enter_context(RemoteDatabase(remote._pool.target.acting(None, None)))
            if has_code:
                _require_same(app, self._reader.sql("SELECT current_setting('phantomdb.app', true)").scalar())
            self._reader.sql("SET default_transaction_read_only = on")
            stand_in = stack.enter_context(Database(":memory:"))
            app.install(stand_in.queries)
            has_key = bool(remote._pool.target.key)  # then even this process's user must send one to get its rights
            super().__init__(stand_in, Admission.of_folder(stand_in.path, options, requires_key=has_key))
            self._opened = stack.pop_all()

    def require_open(self) -> None:
        super().require_open()
        if self._remote._pool.is_closed:
            raise DatabaseClosed

    def graphql(self, session: Session) -> GraphqlSession:
        return _ForwardingSession(session, self._reader)

    def _with_context(self, function: Callable[[Context], T]) -> T:
        return function(_ReadingContext(self._reader))

    def close(self) -> None:
        super().close()
        self._opened.close()


def _require_same(app: Application, servers_version: str | None) -> None:
    if not servers_version:
        raise InvalidArgument(
            "the server runs no App, and code never travels over a connection: start it with `phantomdb serve --app`, "
            "or run the App here by connect(folder, attach=True)"
        )
    if servers_version != app.version:
        log.warning("the server runs version %s of the App, and this process %s", servers_version, app.version)


class _ReadingContext(Context):
    """That of the login hook. Each statement is a transaction of its own, with the rights of the connection."""

    def __init__(self, database: RemoteDatabase) -> None:
        self._database, self.claims = database, {}

    @property
    def role(self) -> str:
        return str(Role.ADMIN)

    def sql(self, text: str, parameters: Parameters = ()) -> Result:
        return self._database.sql(text, parameters)

    def graphql(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> GraphqlResponse:
        return self._database.graphql(text, variables, operation_name)

    def collection(self, name: str) -> Collection:
        return self._database.collection(name)

    def savepoint(self) -> AbstractContextManager[None]:  # type: ignore[override]
        return nullcontext()

    as_admin = savepoint

    def _open(self) -> NoReturn:
        raise ReadOnlyTransaction("a login hook only reads, by sql(), row(), graphql() and collection()")


class _ForwardingSession(GraphqlSession):
    """Resolves stored operations here, and runs the request at the server within this session's limits."""

    def __init__(self, session: Session, database: RemoteDatabase) -> None:
        super().__init__(session)
        self._database = database

    def begin(
        self,
        text: str | None,
        variables: Mapping[str, object] | None = None,
        operation_name: str | None = None,
        extensions: Mapping[str, object] | None = None,
        *,
        may_change: bool = True,
    ) -> GraphqlResult | GraphqlSubscription:
        try:
            document = self._cache.text_of(text, extensions, self.limits, self.stored)
            if not may_change:
                self._refuse_mutation(document, operation_name)
        except RequestError as error:
            return _failure(error.errors)
        role = self.session.identity.role
        settings: dict[str, object] = {LIMITS: replace(self.limits, persisted_only=False)}
        if (schemas := self.session.identity.exposed_schemas) is not None:
            settings[SCHEMAS] = sorted(schemas)
        texts = {name: quote_literal(msgspec.json.encode(value).decode()) for name, value in settings.items()}
        with ExitStack() as stack:
            remote = stack.enter_context(
                self._database.session(
                    role=None if role is Role.ADMIN else role, claims=self.session.settings.values.get(CLAIMS)
                )
            )
            remote.sql("; ".join(f"SET {name} = {text}" for name, text in texts.items()))
            result = cast("GraphqlResult", remote.graphql(document, variables, operation_name))
            if not any(error["extensions"]["code"] == NOT_SUBSCRIBED for error in result.errors or ()):
                return result
            try:
                source = remote.subscribe(document, variables, operation_name)
            except GraphqlFailed as failed:
                return _failure(failed.errors)
            pushed = _Pushed(source, stack.pop_all())

        def passed_on(response: GraphqlResult) -> GraphqlResult:
            if was_refused(response):  # the last one
                subscription.close()
            return response

        subscription = GraphqlSubscription(pushed, passed_on, lambda error: _failure(errors_of(error)))
        return subscription

    def _refuse_mutation(self, text: str, operation_name: str | None) -> None:
        try:
            operation = get_operation_ast(parse(text, max_tokens=self.limits.tokens), operation_name or None)
        except GraphQLError:  # the server reports it
            return
        if operation is not None and operation.operation is OperationType.MUTATION:
            raise RequestError([GraphQLError("A mutation cannot be sent this way.")], MUTATION_REFUSED)


def _failure(errors: Sequence[object]) -> GraphqlResult:
    return cast("GraphqlResult", response_of(msgspec.json.encode({"errors": errors})))


class _Pushed(Subscription["GraphqlResponse"]):
    """A subscription at the server as one of this process. Its thread fetches a response once the last is taken."""

    def __init__(self, source: RemoteSubscription[GraphqlResponse], session: ExitStack) -> None:
        super().__init__(lambda: None)
        self._source, self._taken = source, threading.Semaphore(0)
        self._response: GraphqlResponse | None = None
        threading.Thread(target=self._fetch, args=(session,), name="phantomdb-subscription", daemon=True).start()

    def _fetch(self, session: ExitStack) -> None:
        try:
            with session, self._source:
                for response in self._source:
                    self._response = response
                    self._wake()
                    self._taken.acquire()
        except PhantomError as error:
            self._fail(error)
        else:
            self._fail(DatabaseClosed("the server has ended the subscription"))

    def _take(self) -> GraphqlResponse | None:
        self._check()
        if (response := self._response) is not None:
            self._response = None
            self._taken.release()
        return response

    def close(self) -> None:
        super().close()
        self._source.close()
        self._taken.release()
