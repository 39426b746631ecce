"""Variants of a query for the values of some parameters, where one plan cannot suit all values.

    WHERE status = $1       an index WHERE status = 'pending' serves only some values, as does the index of a partition
    WHERE status = $1       an index on status pays for 'failed', but not for 'done', which nearly all rows have
    status LIKE $1          likewise
    to_tsvector($1, body)   an index on to_tsvector('english', body) serves only that language
    (words @@ $2) = $1      an index serves if the parameter is true
    $1 IS NULL OR id = $1   an index serves if the parameter has a value, whichever that is (guards.py)

In a variant these parameters are constants, so it is planned like a statement that has them in its text. For the last
form only the test is replaced.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from phantomdb.query._ext.values import Constant, EvaluationContext
from phantomdb.query.catalog.objects import Table
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.access import Statistics
from phantomdb.query.indexes.conditions import compared_test
from phantomdb.query.indexes.implication import Premises, is_told_by_equality
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.indexes.terms import Choice, is_stored, stored_expression, terms
from phantomdb.query.planning.guards import Guard, decided, guards_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import branches
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import PARAMETER, facts
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import Kind

Deciding = int | Guard  # the index of a parameter whose value matters, or a test of parameters
FEW_VALUES = 20  # of a column; with more, each is assumed to be rare
EVEN_FACTOR = 1.5  # up to which the most common value may exceed its equal share, for one estimate to suit all values


def deciding_parameters(
    table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression], statistics: Statistics
) -> set[Deciding]:
    """The parameters that decide how the table is best read."""
    if not any(facts(condition).traits & PARAMETER for condition in conditions):
        return set()
    compared = _compared_tests(table, conditions)
    by_value = _by_value(table, scan, conditions, statistics)
    by_value |= _in_indexed_expressions(table, scan, [*conditions, *(test for test, _ in compared)])
    by_value |= {index for _, value in compared for index in _parameters(value)}
    return {*by_value, *[guard for condition in conditions for guard in guards_of(condition)]}


def _compared_tests(table: Table, conditions: Sequence[plan.Expression]) -> list[tuple[plan.Call, plan.Expression]]:
    """The parts of the form `test = value`, if the table has an index that may search for a test."""
    if all(index.is_ordered for index in table.indexes):
        return []
    return [sides for condition in conditions for branch in branches(condition) if (sides := compared_test(branch))]


def _by_value(table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression], statistics: Statistics) -> set[int]:
    sources = {item.column.id: item.source for item in scan.columns}
    given: dict[int, set[int]] = {}
    for term in terms(conditions, sources):
        if not isinstance(term.side, plan.Column) or term.path or term.is_element:
            continue
        if term.operator == "=" and is_told_by_equality(term.side.type):
            given.setdefault(term.side.id, set()).update(_parameters(term.value))
        elif _patterns(term.condition) and _is_indexed(table, term.side.id) and _is_uneven(statistics, term.side.id):
            given.setdefault(term.side.id, set()).update(_patterns(term.condition))
    if not any(given.values()):
        return set()
    deciding = {
        column for column in given if given[column] and _is_indexed(table, column) and _is_uneven(statistics, column)
    }
    for columns in map(Premises(conditions, sources).open_columns, table.indexes):
        if columns <= given.keys():
            deciding |= columns
    return {index for column in deciding for index in given[column]}


def _patterns(condition: plan.Expression) -> list[int]:
    """The parameter in `column LIKE $1`."""
    if isinstance(condition, plan.Call) and condition.operation is Operation.LIKE:
        return _parameters(condition.arguments[1])
    return []


def _in_indexed_expressions(table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> set[int]:
    """The parameters that stand where an indexed expression has constants. Query builders pass every constant so."""
    sides = [
        side
        for condition in conditions
        for branch in branches(condition)
        if isinstance(branch, plan.Call)
        for side in branch.arguments
        if isinstance(side, plan.Call | plan.Cast) and facts(side).traits & PARAMETER and facts(side).columns
    ]
    if not sides:
        return set()
    sources = {item.column.id: item.source for item in scan.columns}
    stored_sides = [stored_expression(side, sources) for side in sides if is_stored(side, sources)]
    parts = [part for index in table.indexes for part in method_of(index, table).parts(index, table)]
    return {index for side in stored_sides for part in parts for index in _for_constants(side, part.expression) or ()}


def _for_constants(written: plan.Expression, indexed: plan.Expression) -> list[int] | None:
    """The parameters whose values may make the two expressions equal. None: they differ in more."""
    if written == indexed:
        return []
    if isinstance(indexed, plan.Literal):
        return _parameters(written) or None
    if isinstance(written, plan.Cast) and isinstance(indexed, plan.Cast):
        return _for_constants(written.argument, indexed.argument)
    if not (isinstance(written, plan.Call) and isinstance(indexed, plan.Call) and written.name == indexed.name):
        return None
    found = list(map(_for_constants, written.arguments, indexed.arguments))
    return None if None in found else [index for own in found for index in own or ()]


def _parameters(value: plan.Expression) -> list[int]:
    if isinstance(value, Choice):
        return [index for item in value.items for index in _parameters(item)] if len(value.items) <= FEW_VALUES else []
    while isinstance(value, plan.Cast):
        value = value.argument
    return [value.index] if isinstance(value, plan.Parameter) and is_told_by_equality(value.type) else []


def _is_indexed(table: Table, column: int) -> bool:
    return column in table.key_columns or any(part.column == column for one in table.indexes for part in one.columns)


def _is_uneven(statistics: Statistics, column: int) -> bool:
    """Whether the column has few values, of which some are much rarer than others. If the statistics have seen a single
    value, every other value is rare."""
    of_column = statistics.column(column)
    if of_column is None or of_column.distinct_count > FEW_VALUES or not of_column.most_common:
        return False
    shares = [share for _, share in of_column.most_common]
    return of_column.distinct_count <= 1 or max(shares) * of_column.distinct_count > EVEN_FACTOR * (
        1 - of_column.null_fraction
    )


def with_values(query: plan.Query, values: Mapping[Deciding, Any]) -> plan.Query:
    """The query with constants for the parameters of these indexes, for their conversions, and for these guards."""
    outcomes = {repr(key): value for key, value in values.items() if isinstance(key, Guard) and value is not ...}
    constants: list[plan.Literal] = []

    def fixed(part: Any) -> Any:
        if isinstance(part, plan.Parameter) and part.index in values:
            value = values[part.index]
            if part.is_untyped:  # a field's value decides how it is read
                return part
        elif isinstance(part, plan.Cast) and any(part.argument is constant for constant in constants):
            if part.type.innermost.kind is Kind.ANY:  # such a literal would count as a quoted text
                return part
            if not isinstance(converted := compile_expression(part, {}, EvaluationContext()), Constant):
                return part  # it fails, or depends on the session
            value = converted.constant
        else:
            return decided(part, outcomes) if isinstance(part, plan.Expression) else part
        constants.append(plan.Literal(part.type, value))
        return constants[-1]

    return transform(query, fixed)
