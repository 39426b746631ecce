"""Runs GraphQL requests, whichever protocol they come by.

    a brief query       answered in the event loop, if it has run before         -> one result
    query, mutation     in turn with the other short ones (requests/serial.py)   -> one result
    subscription        a session that stays; reruns.py runs it again            -> results, as long as it lasts

A subscriber that does not read costs nothing meanwhile: its next result is computed once it has taken the last one, and
covers all that happened in between (feeds/hub.py).
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from phantomdb.aio_readers import items
from phantomdb.core.errors import PhantomError
from phantomdb.query.roles import Role
from phantomdb.query.tables.subscription import Subscription
from phantomdb.server.cluster.request_term import Effects
from phantomdb.server.failures import RequestError, code_of, encodable
from phantomdb.server.graphql.reruns import Reruns
from phantomdb.server.interpreter import full_collections
from phantomdb.server.requests.execution import Execution
from phantomdb.server.users.exposure import EXPOSURE
from phantomdb.server.users.tickets import open_ticket

if TYPE_CHECKING:
    from graphql import GraphQLFormattedError

    from phantomdb.frontends.graphql.frontend import GraphqlResult, GraphqlSession, GraphqlSubscription
    from phantomdb.frontends.graphql.limits import Limits
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.service import Service


class GraphqlRequest(msgspec.Struct, rename="camel"):
    """A request, in the form that all protocols share."""

    query: str | None = None
    operation_name: str | None = None
    variables: dict[str, Any] | None = None
    extensions: dict[str, Any] | None = None


class NoQuery(RequestError):
    code, status, advice = "no_query", 400, "the request has no query"


def errors_of(error: PhantomError) -> list[GraphQLFormattedError]:
    """An error of the server as `errors` of a response."""
    return [{"message": encodable(str(error)), "extensions": {"code": code_of(error)}}]


class _Outcome(msgspec.Struct):
    data: msgspec.Raw | msgspec.UnsetType = msgspec.UNSET


def was_refused(result: GraphqlResult) -> bool:
    """Whether nothing was run, or a subscription has ended: there are only errors."""
    return bool(result.errors) and msgspec.json.decode(result.json, type=_Outcome).data is msgspec.UNSET


class GraphqlRequests:
    """Runs the GraphQL requests of one application."""

    def __init__(self, service: Service) -> None:
        """Raises InvalidArgument if the stored operations cannot be read."""
        self._service, self._options = service, service.options
        self._stored = None
        if self._options.graphql_operations is not None:
            from phantomdb.server.graphql.stored import watched_operations

            self._stored = watched_operations(Path(self._options.graphql_operations))
        self._reruns = Reruns(service)
        self._limits = cache(self._limits_for)
        self._has_run = False  # until then nothing is brief, and the event loop must not wait for the frontend to load

    def _graphql(self, session: Session, caller: Caller, is_stored_only: bool) -> GraphqlSession:
        """`is_stored_only`: by this server, or by a node that has relayed the request."""
        graphql = self._service.graphql(session)
        is_admins_key = caller.key is not None and caller.role is Role.ADMIN
        graphql.restrict(self._limits(self._service.timeout_s(caller), is_stored_only and not is_admins_key))
        if self._stored is not None:
            graphql.stored = self._stored.value
        return graphql

    def _is_stored_only(self) -> bool:
        """Call it in the request's task."""
        return self._stored is not None or EXPOSURE.get().is_stored_only

    def _limits_for(self, timeout_s: float, is_stored_only: bool) -> Limits:
        from phantomdb.frontends.graphql.limits import Limits

        options = self._options
        return Limits(
            depth=options.graphql_depth,
            fields=options.graphql_fields,
            cost=options.graphql_cost,
            page_rows=options.graphql_page_rows,
            written_rows=options.graphql_written_rows,
            timeout_s=timeout_s,
            introspection=options.graphql_introspection,
            persisted_only=is_stored_only,
        )

    def hash_slot_of(self, caller: Caller, request: GraphqlRequest) -> int | None:
        """The hash slot that a mutation names, as far as the event loop can tell at once."""
        if not self._has_run or (request.query is not None and "mutation" not in request.query):
            return None
        arguments = request.query, request.variables, request.operation_name, request.extensions
        execution = Execution(self._service, caller)
        graphql = partial(self._graphql, caller=caller, is_stored_only=self._is_stored_only())
        return execution.in_loop(lambda session: graphql(session).hash_slot_of(*arguments))

    async def begin(
        self,
        run: Callable[..., Awaitable[Any]],
        caller: Caller,
        request: GraphqlRequest,
        *,
        may_change: bool = True,
    ) -> GraphqlResult | GraphqlSubscription:
        """Run a request, or begin its subscription. `run` is Service.run or run_for, bound to the caller. Raises
        NoQuery, RateLimited and the errors of `run`; all other errors are in the result."""
        if request.query is None and "persistedQuery" not in (request.extensions or {}):
            raise NoQuery
        subscriptions: list[Subscription[Any]] = []
        is_abandoned, is_stored_only = False, self._is_stored_only()
        arguments = request.query, request.variables, request.operation_name, request.extensions
        kind = hash((request.query or repr(request.extensions), request.operation_name))  # a cache keeps it
        is_mutation = request.query is not None and request.query.startswith("mutation")

        def at_once(session: Session) -> GraphqlResult | None:
            return self._graphql(session, caller, is_stored_only).answer_at_once(*arguments) if self._has_run else None

        def work(session: Session) -> object:
            graphql = self._graphql(session, caller, is_stored_only)
            self._has_run = session.engine.shortcuts.are_on
            outcome = graphql.begin(*arguments, may_change=may_change)
            if isinstance(outcome, Subscription):
                subscriptions.append(outcome)
                if is_abandoned:
                    outcome.close()
            elif isinstance(effects := session.commits, Effects) and (errors := getattr(outcome, "errors", None)):
                effects.raise_among([error.get("extensions", {}).get("code") for error in errors])
            return outcome

        try:
            outcome: GraphqlResult | GraphqlSubscription = await run(
                work, at_once=None if is_mutation else at_once, kind=kind
            )
            if isinstance(outcome, Subscription):
                self._count(caller, outcome)
        except BaseException:  # the client has left, and the thread may not know it yet
            is_abandoned = True
            for subscription in subscriptions:
                subscription.close()
            raise
        return outcome

    def _count(self, caller: Caller, subscription: GraphqlSubscription) -> None:
        """Counts a subscription until it is closed. Raises RateLimited or MemoryBudgetExceeded."""
        release = self._service.hold(caller, "subscriptions", self._options.user_subscriptions)
        self._service.subscription_count += 1
        full_collections.watch(lambda: self._service.subscription_count)
        allowance = self._service.allowance(caller)

        def closed() -> None:
            self._service.subscription_count -= 1
            release()
            if allowance is not None:
                allowance.forget(subscription)

        subscription.on_close = partial(self._reruns.readers.tell, asyncio.get_running_loop(), closed)
        if (ticket := open_ticket()) is not None:
            ticket.allowance.keep(subscription, "request", ticket.budget.used_bytes)

    async def results(
        self, begun: GraphqlResult | GraphqlSubscription, caller: Caller
    ) -> AsyncGenerator[GraphqlResult, None]:
        """Yields the single result, or a subscription's results as they come, and closes the subscription at the end.
        It also ends when the caller's key is removed, and raises Unauthorized when a user's token has expired."""
        if not isinstance(begun, Subscription):
            yield begun
            return
        callers = self._service.callers
        forget = callers.watch(caller, begun.close)
        take = partial(self._reruns.take, caller, begun)
        try:
            async with aclosing(items(begun, self._reruns.readers, take)) as results:
                async for result in results:
                    if not callers.knows(caller):
                        break
                    yield result
        finally:
            forget()
        if caller.user is not None:
            callers.require(caller)
