"""A statement with the checks and policies of a role, as enforcement/guard.py makes it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from msgspec import Struct

from phantomdb.query import context
from phantomdb.query.changes.programs import over_row
from phantomdb.query.planning.brevity import is_brief, is_brief_setting

if TYPE_CHECKING:
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.plans import plan
    from phantomdb.query.result import Row

T = TypeVar("T")


class SessionValues:
    """Values that are computed once for a session's settings, and kept there."""

    def __init__(self, expressions: Sequence[plan.Expression]) -> None:
        self.expressions = tuple(expressions)
        self._compiled = [over_row(expression) for expression in expressions]

    def of(self, session: SessionState) -> Row:
        values = session.identity.policy_values.get(self)
        if values is None:
            with context.use(session.context_without_rows()):
                values = session.identity.policy_values[self] = tuple([evaluate(()) for evaluate in self._compiled])
        return values


class Guarded(Struct, Generic[T], frozen=True, dict=True):
    """A statement as it runs for one role. `used`: the relations and roles on whose definitions the result of the guard
    depends. `lifted`: the expressions that `run_values` computes. `of_policies`: the relations that its policies
    read."""

    statement: T
    used: frozenset[int]
    session_values: SessionValues | None
    run_values: Callable[[SessionState, Row], Row] | None
    lifted: tuple[plan.Expression, ...]
    of_policies: tuple[int, ...]

    def parameters(self, session: SessionState, parameters: Sequence[object]) -> Sequence[Any]:
        """Returns the parameters of the guarded statement, given those of the original one."""
        if self.session_values is not None:
            parameters = (*self.session_values.of(session), *parameters)
        return parameters if self.run_values is None else self.run_values(session, tuple(parameters))

    @cached_property
    def has_brief_values(self) -> bool:
        """Whether parameters() takes so little time that a server's loop may call it."""
        settings = () if self.session_values is None else self.session_values.expressions
        return all(map(is_brief_setting, (*settings, *self.lifted))) and all(map(is_brief, self.lifted))
