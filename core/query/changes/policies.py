"""Tests single rows against the conditions of policies (plan.PolicyCheck), for changes and for core/access."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.errors.statements import InsufficientPrivilege
from phantomdb.core.plans import plan
from phantomdb.core.plans.evaluate import compile_expression
from phantomdb.core.plans.facts import SUBQUERY, facts
from phantomdb.core.plans.rewrite import transform
from phantomdb.core.values import BOOL

Row = Sequence[Any]
RunQuery = Callable[[plan.Query, Row], Sequence[Row]]  # (query, parameters) -> its rows


class RowCondition:
    """A condition over stored columns, which stand in a row at `positions`, and parameters. Any thread may use it. One
    with a subquery runs as a query that has the row's values as further parameters."""

    def __init__(self, condition: plan.Expression, positions: Mapping[int, int]) -> None:
        width, own = len(positions), facts(condition).columns
        self.query: plan.Query | None = None
        has_subquery = bool(facts(condition).traits & SUBQUERY)
        value_at: Callable[..., plan.Expression] = plan.Parameter if has_subquery else plan.Column
        used: dict[int, int] = {}

        def placed(part: Any) -> Any:
            if isinstance(part, plan.Parameter):
                at = width + part.index
            elif isinstance(part, plan.Column) and part.id in own:
                at = positions[part.id]
            else:
                return part
            used[at] = at
            return value_at(part.type, at)

        condition = transform(condition, placed)
        if has_subquery:
            result = plan.extra_column(BOOL)
            self.query = plan.Query(
                plan.Project(plan.Values((), ((),)), (plan.Item(result, condition),)), ("",), (result,)
            )
        else:
            self._evaluate = compile_expression(condition, used, EvaluationContext())

    def holds(self, row: Row, parameters: Row, run: RunQuery | None) -> bool:
        if self.query is None:
            return self._evaluate((*row, *parameters)) is True
        assert run is not None
        return run(self.query, (*row, *parameters))[0][0] is True


class RowChecks:
    """The checks of one change, compiled."""

    def __init__(self, table: str, checks: Sequence[plan.PolicyCheck], positions: Mapping[int, int]) -> None:
        self._table = table
        self._checks = [
            (check.command, check.is_of_new_row, RowCondition(check.condition, positions), check.message)
            for check in checks
        ]
        self.has_queries = any(condition.query is not None for _, _, condition, _ in self._checks)

    def failed(self, parameters: Row, run: RunQuery | None, command: str, is_new: bool, row: Row) -> str | None:
        """The message of the first check that the row fails."""
        for own_command, is_of_new_row, condition, message in self._checks:
            if own_command == command and is_of_new_row is is_new and not condition.holds(row, parameters, run):
                return message
        return None

    def require(self, parameters: Row, run: RunQuery | None, command: str, is_new: bool, row: Row) -> None:
        """With its first two arguments bound, this is what the row writer calls. May raise InsufficientPrivilege."""
        if (message := self.failed(parameters, run, command, is_new, row)) is not None:
            raise InsufficientPrivilege(message, table=self._table)
