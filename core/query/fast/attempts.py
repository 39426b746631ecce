"""What a fast statement has in place of its session: enough for now(), current_user, and triggers that only compute,
and read or write few rows.

An Attempt stands for the statement's context (context.py), and for the session in which a trigger's function runs. It
has the attributes of both that can be read without an effect. Asking for another of theirs, as a notice or a
statement that is not bound yet does, raises NeedsSession. The change is then undone, and runs in the session.
"""

from __future__ import annotations

import datetime
from collections.abc import Sequence
from typing import TYPE_CHECKING, NoReturn, cast

from phantomdb.core._ext.sessions.session_fields import AttemptFields
from phantomdb.core._ext.values.giving_up import GiveUp
from phantomdb.core.context import StatementContext
from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import Volatility
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import ELSEWHERE, ROUTINE, VOLATILE, facts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.sessions.routines import SessionRoutines, function_called
from phantomdb.core.values.time_zones import zone_named

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.catalog.objects import Table, Trigger
    from phantomdb.core.context import Configuration
    from phantomdb.core.indexes.keys import Row
    from phantomdb.core.query.sessions.routines import CallingSession
    from phantomdb.core.query.sessions.state import SessionState
    from phantomdb.core.roles import AnyRole
    from phantomdb.core.values import Type
    from phantomdb.core.values.styles import Styles

MAX_DEPTH = 8  # of triggers, or of functions; the session counts deeper ones against its own limit
_OF_SESSIONS: set[tuple[type, str]] = set()  # the attributes that attempts have lacked; looking for one takes long


class NeedsSession(GiveUp):
    """The statement asks for more than an Attempt has."""


def needs_session(part: plan.Part, *, tries_functions: bool = False) -> bool:
    """Whether computing the part may have an effect, wait, or read more than rows of tables. With `tries_functions`,
    calls of user-defined functions do not count, nor do those that only take their arguments apart, as unnest()."""
    traits = facts(part).traits
    if not tries_functions and traits & (ROUTINE | ELSEWHERE):
        return True
    return bool(traits & ELSEWHERE and any(map(_reads_elsewhere, walk(part)))) or (
        bool(traits & VOLATILE)
        and any(
            isinstance(call, plan.Call)
            and not call.overload.is_traceless
            and call.operation is not Operation.ROUTINE
            and call.overload.volatility is Volatility.VOLATILE
            for call in walk(part)
        )
    )


def _reads_elsewhere(part: plan.Part) -> bool:
    if isinstance(part, plan.TableFunction):
        return not part.overload.is_linear
    return isinstance(part, plan.Scan | plan.VirtualTable) and bool(facts(part).traits & ELSEWHERE)


class Attempt(AttemptFields):
    """One run of a fast change. `open_rows`: those of the explicit transaction, if there is one."""

    __slots__ = ()
    cancellation = statement_started = volatile_steps = None
    is_replica = False  # under that session_replication_role no fast change runs
    is_like_caller = True  # it has the user, the role and the settings that its session has now

    if not TYPE_CHECKING:  # a type checker would accept any name

        def __getattr__(self, name: str) -> NoReturn:
            """Raises NeedsSession for an attribute of the objects that an Attempt stands for. Any other name is a
            fault."""
            if (type(self), name) in _OF_SESSIONS:
                raise NeedsSession(name)
            from inspect import getattr_static

            from phantomdb.core.tables.rows import RowTransaction

            others = StatementContext, RowTransaction, SessionRoutines, self.caller, self.caller._interpreter
            if not hasattr(type(self), name) and any(getattr_static(item, name, self) is not self for item in others):
                _OF_SESSIONS.add((type(self), name))
                raise NeedsSession(name)
            raise AttributeError(f"{type(self).__name__} has no attribute {name!r}, nor has what it stands for")

    # ---------------------------------------------------------------- as a context

    @property
    def search_path(self) -> tuple[str, ...]:
        return self.scope.search_path

    @property
    def styles(self) -> Styles | None:
        return self.scope.styles

    @property
    def zone(self) -> datetime.tzinfo:
        return zone_named(self.scope.timezone)

    @property
    def user(self) -> str:
        return self.caller.identity.user

    @property
    def session_user(self) -> str:
        return self.caller.identity.session_user

    @property
    def role(self) -> AnyRole:
        return self.caller.identity.role

    @property
    def database(self) -> str:
        return self.caller.name

    @property
    def configuration(self) -> Configuration | None:
        return self.caller.configuration

    @property
    def routines(self) -> Attempt:
        return self

    def check(self) -> None:
        """Does nothing, since a fast statement is too short to be cancelled."""

    # ---------------------------------------------------------------- for triggers

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """See row_triggers.Routines."""
        if self.trigger_depth >= MAX_DEPTH:
            raise NeedsSession
        self.trigger_depth += 1
        caller: CallingSession = self.caller  # type: ignore[assignment]
        returned: Row | None = caller.interpreter().fire(table, trigger, operation, new, old, self)
        self.trigger_depth -= 1
        return returned


class QueryAttempt(Attempt):
    """One run of a fast query. It may call those functions of users that only compute, and so needs no transaction."""

    __slots__ = ("_depth",)

    def __init__(self, caller: SessionState, catalog: Catalog) -> None:
        super().__init__(caller, catalog, cast("TransactionCore", None), caller.transaction_state.rows)
        self._depth = 0

    def call(
        self,
        function: int,
        arguments: Sequence[object],
        _may_write: bool,
        columns: Sequence[Type] | None = None,
        types: Sequence[Type] = (),
    ) -> object:
        """See context.Routines."""
        if self._depth >= MAX_DEPTH:
            raise NeedsSession
        self._depth += 1
        try:
            called = function_called(self.catalog, function, types)
            return cast("CallingSession", self.caller).interpreter().call(called, arguments, columns, self)
        finally:
            self._depth -= 1

    def use(self, relations: frozenset[int], fences: tuple[bytes, ...], written: int | None = None) -> None:
        raise NeedsSession
