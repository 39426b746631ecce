"""Tests single rows against the conditions of policies (plan.PolicyCheck), for changes and for query/access.

A subquery or a function costs far more than a comparison, and the rows of a statement mostly have the same
few tenants or owners. So a statement keeps the verdict for each combination of the values that a condition reads.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.rows import exact_key
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.planning.function_inputs import named_by_functions
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import transform, walk
from phantomdb.query.values import BOOL

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table

Row = Sequence[Any]
RunQuery = Callable[[plan.Query, Row], Sequence[Row]]  # (query, parameters) -> its rows
Verdicts = dict[tuple[object, ...], bool]  # of one statement, by condition and values
VERDICTS_MAX = 10_000


class RowCondition:
    """A condition over stored columns, which stand in a row at `positions`, and parameters. Any thread may use it. One
    with a subquery runs as a query that has the row's values as further parameters. `keeps_verdicts`: see holds()."""

    def __init__(self, condition: plan.Expression, positions: Mapping[int, int], *, keeps_verdicts: bool) -> None:
        width, own = len(positions), facts(condition).columns
        self._inputs = [positions[column] for column in own] if keeps_verdicts else None
        self.query: plan.Query | None = None
        has_subquery = bool(facts(condition).traits & SUBQUERY)
        value_at: Callable[..., plan.Expression] = plan.Parameter if has_subquery else plan.Column
        used: dict[int, int] = {}

        def placed(part: object) -> object:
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

    def holds(self, row: Row, parameters: Row, run: RunQuery | None, verdicts: Verdicts | None) -> bool:
        """Whether the condition is true for the row. The answer comes from `verdicts` if an earlier row had the same
        values, and is else added there."""
        if verdicts is None or self._inputs is None:
            return self._computed(row, parameters, run)
        if (values := exact_key([row[position] for position in self._inputs])) is None:
            return self._computed(row, parameters, run)
        key = (self, *values)
        verdict = verdicts.get(key)
        if verdict is None:
            verdict = self._computed(row, parameters, run)
            if len(verdicts) < VERDICTS_MAX:
                verdicts[key] = verdict
        return verdict

    def _computed(self, row: Row, parameters: Row, run: RunQuery | None) -> bool:
        if self.query is None:
            return self._evaluate((*row, *parameters)) is True
        assert run is not None
        return run(self.query, (*row, *parameters))[0][0] is True


def _keeps_verdicts(condition: plan.Expression, table: Table, catalog: Catalog) -> bool:
    """Whether the condition is costly, and stays the same while rows of the table change. A quota does not."""
    traits = facts(condition).traits
    if traits & VOLATILE or not traits & (SUBQUERY | ROUTINE):
        return False
    scanned = {part.table for part in walk(condition) if isinstance(part, plan.Scan | plan.RowsByKey)}
    _, read_by_functions = named_by_functions(catalog, condition)
    return table.id not in scanned | read_by_functions


class RowChecks:
    """The checks of one change, compiled."""

    def __init__(
        self, table: Table, catalog: Catalog, checks: Sequence[plan.PolicyCheck], positions: Mapping[int, int]
    ) -> None:
        def compiled(condition: plan.Expression) -> RowCondition:
            return RowCondition(condition, positions, keeps_verdicts=_keeps_verdicts(condition, table, catalog))

        self._table = table.name
        self._checks = [
            (check.command, check.is_of_new_row, compiled(check.condition), check.message) for check in checks
        ]
        self.has_queries = any(condition.query is not None for _, _, condition, _ in self._checks)

    def failed(
        self,
        parameters: Row,
        run: RunQuery | None,
        command: str,
        is_new: bool,
        row: Row,
        verdicts: Verdicts | None = None,
    ) -> str | None:
        """The message of the first check that the row fails."""
        for own_command, is_of_new_row, condition, message in self._checks:
            applies = own_command == command and is_of_new_row is is_new
            if applies and not condition.holds(row, parameters, run, verdicts):
                return message
        return None

    def require(
        self,
        parameters: Row,
        run: RunQuery | None,
        command: str,
        is_new: bool,
        row: Row,
        verdicts: Verdicts | None = None,
    ) -> None:
        """Raises InsufficientPrivilege if the row fails a check. The row writer calls this, with the first two
        arguments bound."""
        if (message := self.failed(parameters, run, command, is_new, row, verdicts)) is not None:
            raise InsufficientPrivilege(message, table=self._table)
