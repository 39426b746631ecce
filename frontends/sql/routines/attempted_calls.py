"""The calls that one statement makes of one function, such as is_member(org) for each row, without the session.

A call in the session takes the function's rights and settings, runs the body, and takes them back. That costs several
times as much as a short body. So after the first calls an Attempt (fast/attempts.py) takes them once, and the bodies of
further calls run in it. It only reads. When a body needs more, that call starts again in the session.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core import context
from phantomdb.core.query.fast.attempts import Attempt, NeedsSession
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS
from phantomdb.frontends.sql._ext.function_runs import CallAttempts
from phantomdb.frontends.sql.routines.run import Programs, entered

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Function
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.roles import AnyRole
    from phantomdb.core.tables.rows import RowTransaction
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


class AttemptedCalls(CallAttempts):
    """Makes the calls of one function for one statement."""

    __slots__ = ("_function", "_passed")
    FALLBACK_ERRORS = FALLBACK_ERRORS

    def __init__(self, sql: BaseSqlSession, function: Function, rows: RowTransaction) -> None:
        super().__init__(sql, rows, context)
        self._function, self._passed = function, 0

    def _give_up(self) -> None:
        """Each time that an attempt gives up, twice as many of the next calls are not tried."""
        self._session.engine.shortcuts.missed("function_gave_up")
        self._to_pass, self._passed = self._passed, min(2 * self._passed + 1, MOST_PASSED)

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

        self._attempt = session.nested(rows, inside, is_enclosed=True)
        self._entry = session.engine.shared(Programs).of(function, rows.catalog)
        self._outside = session.scope, session.identity.policy_values, rows.catalog


def attempted_calls(sql: BaseSqlSession, function: Function) -> AttemptedCalls | None:
    """Returns None if all calls of the function need the session."""
    session, rows = sql.session, sql.session.transaction_state.rows
    assert rows is not None
    if function.is_generic or function.aggregate is not None or session.call_stack.read_relations is not None:
        return None
    return AttemptedCalls(sql, function, rows) if session.engine.shortcuts.are_on else None
