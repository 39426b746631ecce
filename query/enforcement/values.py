"""The parts of a guarded plan that are computed before it runs, and become its first parameters.

    owner = current_setting('request.jwt.claims')::jsonb ->> 'sub'      owner = $1      once for a session's settings
    day > ?::date - 7                                                   day > $2        once for each run

The first kind lets the users of a role share a plan, with an index over `owner`. The second kind lets a comparison pass
a barrier (planning/barriers.py): left in the plan, it would fail only if a row reached it, and so tell of that row.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from phantomdb.query import context
from phantomdb.query.changes.programs import over_row
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.planning.barriers import compares_only, is_safe_operand
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjunction, conjuncts
from phantomdb.query.plans.facts import CONTEXT, ROUTINE, SUBQUERY, VOLATILE, facts, is_immutable_cast
from phantomdb.query.plans.rewrite import substitute, transform, walk

if TYPE_CHECKING:
    from phantomdb.query.execution.session_state import SessionState

T = TypeVar("T")
Row = tuple[object, ...]
_NO_TABLE = plan.Values((), ((),))


class Lifter:
    """Lifts expressions out of a plan. Each leaves a parameter with a negative index, until numbered() gives them the
    first indexes."""

    def __init__(self) -> None:
        self.expressions: list[plan.Expression] = []

    def _lifted(self, expression: plan.Expression) -> plan.Parameter:
        if expression not in self.expressions:
            self.expressions.append(expression)
        return plan.Parameter(expression.type, -1 - self.expressions.index(expression))

    def without_settings(self, condition: plan.Expression) -> plan.Expression:
        """Lifts the parts of a condition that depend only on the user and on the program's own settings. Nothing is
        lifted out of a CASE that stays, since the CASE may protect its branches from errors."""

        def lifted(part: plan.Expression, _is_inside: bool) -> plan.Expression | None:
            if facts(part).traits & CONTEXT and all(map(_is_of_session, walk(part))):
                return self._lifted(part)
            return part if isinstance(part, plan.Case) else None

        return substitute(transform(condition, _without_select), lifted)

    def without_operands(self, tree: T) -> T:
        """Lifts the operands that keep conditions from being leakproof, if they are the same for all rows."""

        def is_fixed(part: plan.Expression) -> bool:
            return not facts(part).columns and not facts(part).traits & (SUBQUERY | VOLATILE | ROUTINE)

        def lifted(part: plan.Expression, _is_inside: bool) -> plan.Expression | None:
            return part if is_safe_operand(part) else self._lifted(part) if is_fixed(part) else None

        def changed(node: object) -> object:
            if not isinstance(node, plan.Filter | plan.Join) or node.condition is None:
                return node
            before = conjuncts(node.condition)
            after = [
                substitute(part, lifted)
                if compares_only(part, lambda operand: is_safe_operand(operand) or is_fixed(operand))
                else part
                for part in before
            ]
            return node if after == before else replace(node, condition=conjunction(after) or plan.TRUE)

        return transform(tree, changed)

    def numbered(self, tree: T) -> T:
        """`tree` with the lifted expressions as its first parameters, and its own after them."""
        count = len(self.expressions)
        if not count:
            return tree
        return transform(
            tree,
            lambda part: (
                part
                if not isinstance(part, plan.Parameter)
                else replace(part, index=part.index + count if part.index >= 0 else -1 - part.index)
            ),
        )


def _without_select(part: object) -> object:
    """Returns the value of a subquery such as (SELECT auth.uid()), which reads no table and depends on the session
    alone, and any other part unchanged. PostgreSQL's users write such subqueries to have a value computed once."""
    if not isinstance(part, plan.Subquery) or part.kind is not plan.SubqueryKind.SCALAR:
        return part
    select = part.plan
    if not isinstance(select, plan.Project) or select.input != _NO_TABLE or len(select.items) != 1:
        return part
    value = select.items[0].expression
    depends_on_session_alone = all(map(_is_of_session, walk(value)))
    return value if depends_on_session_alone and value.type == part.type else part


def _is_of_session(part: object) -> bool:
    """Whether the node itself, its arguments aside, has one value for a session's user and settings."""
    match part:
        case plan.Call(operation=Operation.SETTING, arguments=(plan.Literal(value=str() as name), *_)):
            return "." in name  # others may follow the transaction
        case plan.Call():
            return part.overload.depends_on is Source.USER or part.overload.volatility is Volatility.IMMUTABLE
        case plan.Cast():
            return is_immutable_cast(part.argument.type, part.type)
    return isinstance(part, plan.Literal | plan.Case | plan.Field)


def run_values(expressions: Sequence[plan.Expression]) -> Callable[[SessionState, Row], Row]:
    """The function that puts the values of `expressions` before the parameters that they are computed from."""
    compiled = [over_row(expression) for expression in expressions]

    def computed(_session: SessionState, parameters: Row) -> Row:
        return (*[evaluate(parameters) for evaluate in compiled], *parameters)

    def in_context(session: SessionState, parameters: Row) -> Row:
        if session.cancellation is not None:  # a statement is running, and has its context
            return computed(session, parameters)
        with context.use(session.context_without_rows()):
            return computed(session, parameters)

    return in_context if any(facts(expression).traits & CONTEXT for expression in expressions) else computed
