"""The way from a route of an App to the data. FastAPI reads the annotations here, so they are not postponed."""

import asyncio
import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Concatenate, NamedTuple, ParamSpec, Self, TypeVar

import msgspec
from starlette.requests import HTTPConnection

from phantomdb.core.errors import InvalidArgument, NotLeader, PhantomError
from phantomdb.embedded.context import Context, Parameters, Row, call_with_context
from phantomdb.query.python_functions.results import require_finished
from phantomdb.query.result import Result
from phantomdb.query.roles import Role
from phantomdb.query.sessions.implicit import run_until_committed
from phantomdb.query.sessions.session import Session
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.cluster.succession import term_of
from phantomdb.server.relay import PAUSE_S, SEARCH_S
from phantomdb.server.requests.execution import MAX_STALENESS_S, TERM
from phantomdb.server.requests.idempotency import RECEIPT

if TYPE_CHECKING:
    from phantomdb.server.service import Service

P = ParamSpec("P")
T = TypeVar("T")
SCOPE_KEY = "phantomdb"


class Admitted(NamedTuple):
    """A request to a route. `caller`: or why there is none. `sender`: whose limits count."""

    service: "Service"
    caller: Caller | PhantomError
    sender: Caller


def _admitted(request: HTTPConnection) -> Admitted:
    if not isinstance(admitted := request.scope.get(SCOPE_KEY), Admitted):
        raise InvalidArgument(
            "this request has not come through PhantomDB: give the application to App(routes=), and serve that by "
            "`phantomdb serve --app` or phantomdb.server.application(db)"
        )
    return admitted


class RouteSession:
    """The database for a route of an App, with the rights and limits of the request's caller: a key, a token, a login
    or a visitor (docs/guides/routes.md). Raises Unauthorized if the request has none, which answers it with 401."""

    def __init__(self, request: HTTPConnection) -> None:
        self._service, caller, _ = _admitted(request)
        if isinstance(caller, PhantomError):
            raise caller
        self._caller = caller

    @classmethod
    def admin(cls, request: HTTPConnection) -> Self:
        """A session that no grant or policy limits, for any request. Its route must check the sender itself."""
        session = cls.__new__(cls)
        session._service, _, sender = _admitted(request)
        session._caller = sender._replace(role=Role.ADMIN)
        return session

    @property
    def role(self) -> str:
        """The name of the role that statements have."""
        return str(self._caller.role)

    @property
    def claims(self) -> Row:
        """The claims of the caller's token or identity; empty if there are none."""
        user = self._caller.user
        return msgspec.json.decode((self._caller.claims if user is None else user.claims) or "{}", type=dict)

    async def run(self, function: Callable[Concatenate[Context, P], T], /, *arguments: P.args, **named: P.kwargs) -> T:
        """Calls `function(context, ...)` in a thread and in one transaction, like a mutation, and returns its result.
        It is called again after a conflict, and after a failover that has left it without effect."""

        def call(context: Context) -> T:
            result = function(context, *arguments, **named)
            require_finished(result, getattr(function, "__name__", "the function"))
            return result

        def work(session: Session) -> T:
            attempt = partial(call_with_context, session, call, may_write=True)
            return run_until_committed(session, partial(session.run_routine, attempt), function)

        host, deadline = self._service.host, None
        MAX_STALENESS_S.set(None)  # a request may inherit the context of the one before it
        RECEIPT.set(None)
        while True:
            TERM.set(None if host is None or host.member is None else await term_of(host.member))
            try:
                return await self._service.run_for(self._caller, work)
            except NotLeader:
                deadline = deadline or time.monotonic() + SEARCH_S
                if time.monotonic() > deadline:
                    raise
            await asyncio.sleep(PAUSE_S)

    async def sql(self, text: str, parameters: Parameters = ()) -> Result:
        """Context.sql() in a transaction of its own."""
        return await self.run(Context.sql, text, parameters)

    async def row(self, text: str, parameters: Parameters = ()) -> Row | None:
        """Context.row() in a transaction of its own."""
        return await self.run(Context.row, text, parameters)
