"""Variants of a query for the values of some parameters, where one plan cannot suit all values.

    WHERE status = $1       an index WHERE status = 'pending' serves only some values, as does the index of a partition
    WHERE status = $1       an index on status pays for 'failed', but not for 'done', which nearly all rows have

In a variant these parameters are constants, so it is planned like a statement that has them in its text.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from phantomdb.core._ext.rows.row_expressions import Constant, EvaluationContext
from phantomdb.core.catalog.objects import Table
from phantomdb.core.indexes.access import Figures
from phantomdb.core.indexes.implication import implied, is_told_by_equality
from phantomdb.core.indexes.terms import Choice, terms
from phantomdb.core.plans import plan
from phantomdb.core.plans.evaluate import compile_expression
from phantomdb.core.plans.facts import facts
from phantomdb.core.plans.rewrite import transform

FEW_VALUES = 20  # of a column; with more, each is assumed to be rare
EVEN_FACTOR = 1.5  # up to which the most common value may exceed its equal share, for one estimate to suit all values


def deciding_parameters(
    table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression], figures: Figures
) -> set[int]:
    """The indexes of the parameters whose values decide how the table is best read."""
    sources = {item.column.id: item.source for item in scan.columns}
    given: dict[int, set[int]] = {}
    for term in terms(conditions, sources):
        is_column = isinstance(term.side, plan.Column) and not term.path and not term.is_element
        if is_column and term.operator == "=" and is_told_by_equality(term.side.type):
            assert isinstance(term.side, plan.Column)
            given.setdefault(term.side.id, set()).update(_parameters(term.value))
    deciding: set[int] = set()
    for column, parameters in given.items():
        if not parameters:
            continue
        is_in_predicate = any(
            index.predicate is not None
            and column in facts(index.predicate.bound).columns
            and implied(index, conditions, sources) is None
            and implied(index, conditions, sources, given.keys()) is not None
            for index in table.indexes
        )
        if is_in_predicate or (_is_indexed(table, column) and _is_uneven(figures, column)):
            deciding |= parameters
    return deciding


def _parameters(value: plan.Expression) -> list[int]:
    if isinstance(value, Choice):
        return [index for item in value.items for index in _parameters(item)] if len(value.items) <= FEW_VALUES else []
    while isinstance(value, plan.Cast):
        value = value.argument
    return [value.index] if isinstance(value, plan.Parameter) and is_told_by_equality(value.type) else []


def _is_indexed(table: Table, column: int) -> bool:
    return column in table.primary_key or any(part.column == column for one in table.indexes for part in one.columns)


def _is_uneven(figures: Figures, column: int) -> bool:
    """Whether the column has few values, of which some are much rarer than others. With a single one, these are all
    that the statistics have not seen."""
    known = figures.column(column)
    if known is None or known.distinct_count > FEW_VALUES or not known.most_common:
        return False
    shares = [share for _, share in known.most_common]
    return known.distinct_count <= 1 or max(shares) * known.distinct_count > EVEN_FACTOR * (1 - known.null_fraction)


def with_values(query: plan.Query, values: Mapping[int, Any]) -> plan.Query:
    """The query with constants for the parameters of these indexes, and for their conversions."""
    constants: list[plan.Literal] = []

    def fixed(part: Any) -> Any:
        if isinstance(part, plan.Parameter) and part.index in values:
            value = values[part.index]
        elif isinstance(part, plan.Cast) and any(part.argument is constant for constant in constants):
            if not isinstance(converted := compile_expression(part, {}, EvaluationContext()), Constant):
                return part  # it fails, or depends on the session
            value = converted.constant
        else:
            return part
        constants.append(plan.Literal(part.type, value))
        return constants[-1]

    return transform(query, fixed)
