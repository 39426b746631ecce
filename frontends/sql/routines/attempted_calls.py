"""The calls that one statement makes of one function, such as is_member(org) for each row, without the session.

A call in the session takes the function's rights and settings, runs the body, and takes them back. That costs several
times as much as a short body. So after the first calls an Attempt (fast/attempts.py) takes them once, and the bodies of
further calls run in it. It only reads. When a body needs more, that call starts again in the session.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, cast

from phantomdb.core import context
from phantomdb.core.query.fast.attempts import Attempt, NeedsSession
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS
from phantomdb.frontends.sql.routines.run import entered, prepared_call

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Function
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.roles import AnyRole
    from phantomdb.core.tables.rows import RowTransaction
    from phantomdb.core.values import Type
    from phantomdb.frontends.sql.base_session import BaseSqlSession

MOST_PASSED = 1023  # calls that go to the session after an attempt has given up


class CallAttempt(Attempt):
    """The session as it is inside a function. It must be made while the session has that function's rights and
    settings. It is also its own `configuration`."""

    __slots__ = ("_identity", "_settings", "is_like_caller")

    def __init__(self, session: Session, rows: RowTransaction, *, is_like_caller: bool) -> None:
        super().__init__(session, rows.catalog, rows.transaction.core, rows)
        self.is_of_call, self.is_like_caller = True, is_like_caller
        self._identity, self._settings = (session.identity.user, session.identity.role), dict(session.settings.values)

    @property
    def user(self) -> str:
        return self._identity[0]

    @property
    def role(self) -> AnyRole:
        return self._identity[1]

    @property
    def configuration(self) -> context.Configuration:
        return self  # type: ignore[return-value]

    def check(self) -> None:
        if self.caller.cancellation is not None:
            self.caller.cancellation.check()

    def show(self, name: str) -> str | None:
        """Returns a setting whose name has a dot. The others may follow from the role or the transaction."""
        if "." not in name:
            raise NeedsSession
        if name in self._settings:
            return self._settings[name]
        if name in self.caller.settings.values or self.caller.configuration is None:
            raise NeedsSession
        return self.caller.configuration.show(name)


class AttemptedCalls:
    """Makes the calls of one function for one statement."""

    __slots__ = ("_attempt", "_call", "_function", "_outside", "_passed", "_rows", "_session", "_sql", "_to_pass")

    def __init__(self, sql: BaseSqlSession, function: Function, rows: RowTransaction) -> None:
        self._sql, self._session, self._rows, self._function = sql, sql.session, rows, function
        self._outside: tuple[object, ...] = None, None, None  # what the attempt was made from
        self._passed = self._to_pass = 0

    def call(self, arguments: Sequence[object], may_write: bool, columns: Sequence[Type] | None) -> object:
        """Returns the function's value or rows; or this object, if the session has to make the call. Each time that an
        attempt gives up, twice as many of the next calls are not tried."""
        session, rows = self._session, self._rows
        if self._to_pass:
            self._to_pass -= 1
            return self
        call_stack = session.call_stack
        if (
            call_stack.earlier_view is not None
            or ((start := call_stack.statement_start) and start.has_writes_to_hide(rows))
            or (may_write and not call_stack.is_enclosed and (rows.awaits_snapshot or rows.transaction.is_pessimistic))
        ):  # the body does not see the rows that the statement's transaction has now
            return self
        if session.cancellation is not None:
            session.cancellation.check()
        try:
            scope, policy_values, catalog = self._outside  # each change of a setting makes new `policy_values`
            if (
                session.identity.policy_values is not policy_values
                or session.scope is not scope
                or rows.catalog is not catalog
            ):
                self._begin()
            token = context.enter(self._attempt)
            try:
                return self._call(arguments, columns)
            finally:
                context.leave(token)
        except FALLBACK_ERRORS:
            session.engine.shortcuts.missed("function_gave_up")
            self._to_pass, self._passed = self._passed, min(2 * self._passed + 1, MOST_PASSED)
            return self

    def _begin(self) -> None:
        session, rows, function = self._session, self._rows, self._function
        policy_values = session.identity.policy_values
        if self._outside[0] is not None:  # a statement that changes settings is likely to do so for each row
            self._outside = None, None, None
            raise NeedsSession

        def inside() -> CallAttempt:
            with entered(session, function, function.owned_by):
                if session.settings.only_executor is not None:
                    raise NeedsSession
                return CallAttempt(session, rows, is_like_caller=session.identity.policy_values is policy_values)

        attempt = session.nested(rows, inside, is_enclosed=True)
        self._attempt = cast("context.StatementContext", attempt)
        self._call = prepared_call(self._sql, function, attempt)
        self._outside = session.scope, session.identity.policy_values, rows.catalog


def attempted_calls(sql: BaseSqlSession, function: Function) -> AttemptedCalls | None:
    """Returns None if all calls of the function need the session."""
    session, rows = sql.session, sql.session.transaction_state.rows
    assert rows is not None
    if function.is_generic or function.aggregate is not None or session.call_stack.read_relations is not None:
        return None
    return AttemptedCalls(sql, function, rows) if session.engine.shortcuts.are_on else None
