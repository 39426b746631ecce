"""What a program's own code gets while it runs in a transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, ParamSpec, TypeAlias, TypeVar, cast

import msgspec

from phantomdb.core.errors import InvalidArgument, TransactionClosed
from phantomdb.embedded.methods import QueryMethods
from phantomdb.embedded.session_transactions import ContextKeyValue
from phantomdb.query.activity.places import calling_place
from phantomdb.query.errors import NoDataFound, QueryError, ReadOnlyTransaction, TooManyRows
from phantomdb.query.python_functions.results import is_lazy, require_finished
from phantomdb.query.result.objects import require_distinct
from phantomdb.query.roles import CLAIMS
from phantomdb.query.support.savepoints import SavepointGuard

if TYPE_CHECKING:
    from datetime import timedelta

    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")
P = ParamSpec("P")
Row: TypeAlias = Mapping[str, Any]  # values by the names of their columns
Parameters: TypeAlias = Sequence[object] | Mapping[str, object]


class Context(QueryMethods):
    """The transaction and the caller of a function of an App (docs/guides/app.md). Statements have the caller's
    rights. One that fails is undone, and the transaction goes on. The context ends when the function returns."""

    def __init__(self, session: Session) -> None:
        self.session, self._is_open, self._unread = session, True, []
        self._guards: list[SavepointGuard] = []

    @property
    def role(self) -> str:
        """The name of the role that statements have."""
        return str(self.session.identity.role)

    @cached_property
    def claims(self) -> Row:
        """The claims of the caller's token, identity or session; empty if there are none."""
        return msgspec.json.decode(self.session.settings.values.get(CLAIMS) or "{}", type=dict)

    @property
    def kv(self) -> ContextKeyValue:
        """Keys and values in this transaction. A role of CREATE ROLE has them in as_admin()."""
        return ContextKeyValue(self._open)

    def frontend(self, name: str) -> Any:
        """The frontend `name` in this transaction."""
        self._open().has_escaped = True
        return self._language(name)

    def _language(self, name: str) -> Any:
        return (self.session if self._is_open else self._open()).frontend(name)  # which checks the savepoints

    def row(self, text: str, parameters: Parameters = ()) -> Row | None:
        """The first row of a statement, by the names of its columns; None if there is none. Raises DuplicateColumn if
        columns share a name."""
        result = self.sql(text, parameters)
        if len(set(result.names)) < len(result.names):
            require_distinct(result.names)
        first = result.fetchone()
        return None if first is None else dict(zip(result.names, first, strict=True))

    def all(self, cls: type[T], text: str, parameters: Parameters = ()) -> list[T]:
        """The rows of a statement as instances of a class, by Result.into()."""
        return self.sql(text, parameters).into(cls)

    def one_or_none(self, cls: type[T], text: str, parameters: Parameters = ()) -> T | None:
        """The only row of a statement, as all() gives it; None if there is none. Raises TooManyRows."""
        result = self.sql(text, parameters)
        if len(result) > 1:
            raise TooManyRows(f"the statement has returned {len(result)} rows where one is expected")
        return next(iter(result.into(cls)), None)

    def one(self, cls: type[T], text: str, parameters: Parameters = ()) -> T:
        """The only row of a statement, as all() gives it. Raises NoDataFound and TooManyRows."""
        if (found := self.one_or_none(cls, text, parameters)) is None:
            raise NoDataFound(f"there is no such {cls.__name__}")
        return found

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """If the block raises, its changes and its after_commit() are undone, and the transaction goes on."""
        savepoint = self._open().mark()
        try:
            with SavepointGuard(self._guards):
                yield
        except BaseException:
            if self._is_open and self.session.transaction_state.current()[0].is_open:
                self.session.return_to(savepoint)
            raise

    def as_admin(self) -> AbstractContextManager[None]:
        """A block whose statements no grant or policy limits, like those of a function with SECURITY DEFINER."""
        return self._open().identity.as_definer()

    def after_commit(self, function: Callable[P, object], /, *arguments: P.args, **named: P.kwargs) -> None:
        """Calls a function once the transaction has committed, and never if it does not. An exception in it is logged.
        Raises ReadOnlyTransaction outside a mutation, and InvalidArgument for an async function or a generator, also
        under a decorator: whether that runs it would show only when the commit stands."""
        state = self._open().transaction_state
        untyped: object = function  # programs need not be typed
        if not callable(untyped) or is_lazy(function):
            raise InvalidArgument(
                f"after_commit() takes a plain function and then its arguments, not {function!r}; for a coroutine, "
                "pass a function that calls asyncio.run()"
            )
        if state.is_read_only:
            raise ReadOnlyTransaction("after_commit() is for mutations: this function only reads")
        state.after_commit.append(partial(_call_after_commit, partial(function, *arguments, **named)))

    def enqueue(self, job: Callable[..., object], /, *, delay: timedelta | None = None, **arguments: object) -> int:
        """Has a function of `@app.job` called with the arguments, `delay` from now, if this transaction commits
        (docs/guides/jobs.md). The caller needs no grant. Returns the job's id. Raises InvalidArgument."""
        if (app := self.session.engine.app) is None:
            raise InvalidArgument("enqueue() needs a database with an App")
        with self.as_admin():
            return int(cast("Result", app.enqueue(self, job, delay=delay, **arguments)).scalar())

    def _open(self) -> Session:
        if not self._is_open:
            raise TransactionClosed("a context ends when its function returns; after that, use the database itself")
        return self.session.for_call()


def _call_after_commit(call: partial[object]) -> None:
    require_finished(call(), getattr(call.func, "__name__", "the function"))


def call_with_context(session: Session, function: Callable[[Context], T], *, may_write: bool) -> T:
    """Calls a function with a context of the session's open transaction."""
    state, plans = session.transaction_state, session.program_plans
    context = Context(session) if plans is None else _ExplainingContext(plans, session)
    was_read_only, state.is_read_only = state.is_read_only, state.is_read_only or not may_write
    outer_guards, session.savepoint_guards = session.savepoint_guards, context._guards
    backend = session.backend
    outer_depth, backend.program_depth = backend.program_depth, session.call_stack.depth
    try:
        result = function(context)
        session.for_call()  # no savepoint may be left halfway
        context._require_all_read()
        return result
    finally:
        state.is_read_only, context._is_open, session.savepoint_guards = was_read_only, False, outer_guards
        backend.program_depth = outer_depth


class _ExplainingContext(Context):
    """Adds the plan of each statement to `plans` before its first run, with that run's parameters and role."""

    def __init__(self, plans: dict[tuple[str, str], dict[str, object]], session: Session) -> None:
        super().__init__(session)
        self._plans = plans

    def sql(self, text: str, parameters: Parameters = ()) -> Result:
        from phantomdb.frontends.sql import _ext as sql_text

        session, line = self._open(), calling_place()
        if (line, text) not in self._plans and len(sql_text.statements(text)) == 1:  # else the others would run twice
            before = session.explaining_depth, session.backend.program_depth
            session.explaining_depth, session.backend.program_depth = session.call_stack.depth, -1
            try:
                with suppress(QueryError):  # it has no plan, or its run will say what is wrong
                    plan = [row for (row,) in super().sql(f"EXPLAIN (FORMAT TEXT) {text}", parameters)]
                    self._plans[line, text] = {"line": line, "query": text, "plan": plan}
            finally:
                session.explaining_depth, session.backend.program_depth = before
        return super().sql(text, parameters)
