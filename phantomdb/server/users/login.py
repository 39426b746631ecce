"""Asks an App's login hook who has sent a request that has no key and no token of the server's.

A browser adds cookies to the requests of any page, and WebSockets know no CORS. So the hook is not asked about a
request with cookies that comes from a page of another origin, unless the server allows that origin.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from typing import TYPE_CHECKING

from starlette.requests import HTTPConnection

from phantomdb.core.errors import PhantomError
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.query.activity.backends import code_of
from phantomdb.query.activity.history import Statement
from phantomdb.query.activity.mistakes import report_mistake
from phantomdb.query.python_functions.results import require_finished
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.users.identity import Identity, LoginHook, user_of

if TYPE_CHECKING:
    from starlette.types import Scope

    from phantomdb.embedded.context import Context

LANGUAGE = "python"  # of the hook, as a statement
THREADS = 16  # of their own, so that requests which nobody has admitted yet take none from the others
WithContext = Callable[[Callable[["Context"], object]], object]  # calls a function in a transaction that only reads
log = logging.getLogger("phantomdb.server")


class Login:
    """The hook of one server. `with_context` counts its call as a statement. A hook without a context has no session,
    so `note` gets its statement."""

    def __init__(
        self, hook: LoginHook, with_context: WithContext, note: Callable[[Statement], None], timeout_s: float
    ) -> None:
        self.hook, self._with_context, self._note, self._timeout_s = hook, with_context, note, timeout_s
        self._pool = ThreadPoolExecutor(THREADS, "phantomdb-login")
        self.is_of_app: Callable[[Scope], bool] = lambda _scope: False  # whether a request is for the App's routes

    async def caller(self, scope: Scope, address: str) -> Caller | PhantomError | None:
        """None: the hook knows no such user, or users do not get this route."""
        if not (scope["state"]["traits"].admits_users or self.is_of_app(scope)):
            return None
        try:
            async with asyncio.timeout(self._timeout_s):
                identity = await (self._ask if self.hook.context else self._ask_counted)(HTTPConnection(scope))
            if identity is None:
                return None
            if not isinstance(identity, Identity):
                raise TypeError(f"the login hook has returned a {type(identity).__name__}, not an Identity or None")
            user = user_of(identity, address)
        except TimeoutError:
            return Overloaded("the login hook has not answered in time")
        except Exception as error:  # noqa: BLE001 - whatever the program's code raises
            if isinstance(error, Unauthorized) or (isinstance(error, PhantomError) and error.retry):
                return error
            return PhantomError(f"internal error; the log has it as {report_mistake(log, 'the login hook', error)}")
        if user.refusal is not None:
            return Unauthorized("the login has expired")
        return Caller(identity.role, identity.role, None, user)

    async def _ask_counted(self, request: HTTPConnection) -> object:
        statement = Statement(LANGUAGE, self.hook.text, Cancellation(), None)
        try:
            return await self._ask(request)
        except BaseException as error:
            statement.error = code_of(error)
            raise
        finally:
            statement.duration_s = time.perf_counter() - statement.clock_s
            self._note(statement)

    async def _ask(self, request: HTTPConnection) -> object:
        function, request_name, context_name = self.hook
        call = partial(function, **{request_name: request})
        if inspect.iscoroutinefunction(function):
            return await call()  # type: ignore[misc]

        def blocking() -> object:
            if context_name is None:
                return call()
            returned = self._with_context(lambda context: call(**{context_name: context}))
            require_finished(returned, "the login hook")
            return returned

        answer = await asyncio.get_running_loop().run_in_executor(self._pool, copy_context().run, blocking)
        return await answer if inspect.iscoroutine(answer) else answer  # an `async def` under a decorator

    def close(self) -> None:
        self._pool.shutdown(wait=False)
