"""Prepares a change (statements.py): its program (changes/programs.py), and if possible a direct run of that.

A direct run finds its rows by the row executor, and only if these are few, since others must see a long statement.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.row_changes import RowChange
from phantomdb.core._ext.rows.row_expressions import ColumnValue, FunctionValue, RowExpression
from phantomdb.core._ext.rows.runs.changes import KeyChange, KeyQuery, ScanChange, ValuesChange
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import CONTEXT, PARAMETER, SUBQUERY, facts
from phantomdb.core.query.changes.as_query import is_plain
from phantomdb.core.query.changes.programs import ChangeProgram, over_row
from phantomdb.core.query.fast.needs import needs_session
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.parts import ISO_PARSERS, NotFast, Preparer, expressions_of, iso_parser, simple_scan_of
from phantomdb.core.query.fast.statements import Prepared, direct_run
from phantomdb.core.query.result import Result
from phantomdb.core.query.rows.executor import MOST_COST
from phantomdb.core.tables.rules import takes_values
from phantomdb.core.values import Kind

if TYPE_CHECKING:
    from phantomdb.core.query.fast.prepared import PreparedQueries
    from phantomdb.core.values import Type


def prepare_change(result: Prepared, statement: plan.Change, queries: PreparedQueries) -> None:
    if not is_plain(statement):
        return
    program = result.program = queries.change(statement, result.catalog)
    query = None if program.query is None else queries.of(program.query, result.catalog)
    if query is not None:
        with suppress(NotFast):
            result.key_query = _read_by_key(query.query, Preparer(queries.engine, result.catalog))
    if not isinstance(change := program.change, RowChange) or _has_work_for_session(program):
        return
    # Subqueries and the checks of policies would pass the parameters on to other executors.
    only_cells = program.values if program.takes_many and program.row_checks is None else ()
    query_plans = () if query is None else (query.query.plan,)
    fits = fitting((*program.values, program.expressions, query_plans), only_cells)
    cells = [cell for row in program.values for cell in row if _iso_conversion(cell) is None]
    computed = [*cells, *program.expressions, *program.reach.expressions, *query_plans]
    if fits is None or any(map(needs_session, computed)):
        return

    empty = Result(program.names, program.types, tag=program.tag) if program.names else Result(tag=program.tag)
    direct = result.direct = direct_run(result.catalog, empty, (program.table, *program.reach.fences))
    shaped = None if program.key is None and program.late is None else program.shaped
    if query is None:
        raw = _raw_cells(program, change)
        values = direct.apply = ValuesChange(change, fits, _cells(program) if raw is None else (raw,), raw is not None)
        direct.apply_many = values.apply_many if program.takes_many else None
    elif result.key_query is not None:
        direct.apply = KeyChange(change, fits, result.key_query, shaped)
    else:
        direct.apply, direct.query = ScanChange(change, fits, query, MOST_COST, shaped, program.is_streamed), query
    direct.table, direct.fits, direct.takes_numbers = program.table, fits, change.takes_numbers
    result.needs_context = any(facts(part).traits & CONTEXT for part in computed)


def _has_work_for_session(program: ChangeProgram) -> bool:
    """Whether the change fires triggers, meets rows that expire, has the checks of a view, or runs queries between its
    rows."""
    reach, has_policy_queries = program.reach, program.row_checks is not None and program.row_checks.has_queries
    return bool(reach.has_triggers or reach.expires or program.view_checks or program.subqueries or has_policy_queries)


# -------------------------------------------------------------------- VALUES


def _cells(program: ChangeProgram) -> list[list[RowExpression]]:
    return [
        [_iso_conversion(value) or cell for value, cell in zip(*row, strict=True)]
        for row in zip(program.values, program.cells, strict=True)
    ]


def _raw_cells(program: ChangeProgram, change: RowChange) -> tuple[RowExpression, ...] | None:
    """The cells of one row, if its parameters go to columns without conversion. Then the writer checks the classes and
    bounds of the values, so that parameters may be of any class."""
    if len(program.values) != 1 or any(facts(expression).traits & PARAMETER for expression in program.expressions):
        return None
    compiled, columns = [], change.operation.rules.table.columns
    for position, cell in zip(change.operation.positions, program.values[0], strict=True):
        type_ = columns[position].type
        if isinstance(cell, plan.Default) or (
            isinstance(cell, plan.Literal) and (cell.value is None or takes_values(type_))
        ):
            compiled.append(over_row(cell))
            continue
        argument = _without_checked_cast(cell, type_)
        takes_parameter = takes_values(type_) and type_.kind is not Kind.INTERVAL
        if not (takes_parameter and isinstance(argument, plan.Parameter)):
            return None
        if argument.type.kind not in (type_.kind, Kind.NULL):
            return None
        compiled.append(ColumnValue(argument.index))
    return tuple(compiled)


def _without_checked_cast(cell: plan.Expression, column_type: Type) -> plan.Expression:
    """Returns the cell without a cast to its column's type, if the writer's own checks do all that the cast does."""
    if not isinstance(cell, plan.Cast) or cell.type != column_type:
        return cell
    source = cell.argument.type  # a char(n) loses its blanks, and an inet gains its mask
    only_checks_size = column_type.kind in (Kind.INT, Kind.TEXT) and source.is_primitive and not source.is_padded
    return cell.argument if only_checks_size or source.kind is Kind.NULL else cell


def _iso_conversion(cell: plan.Expression) -> RowExpression | None:
    """Returns the conversion of a text parameter to a date or timestamp, or None if the cell is something else. The
    conversion accepts only the ISO format, since any other depends on settings."""
    if (
        isinstance(cell, plan.Cast)
        and isinstance(cell.argument, plan.Parameter)
        and (cell.argument.type.kind is Kind.TEXT and cell.type.kind in ISO_PARSERS and cell.type.is_primitive)
    ):
        return FunctionValue(iso_parser(cell.type), [ColumnValue(cell.argument.index)], True)
    return None


# -------------------------------------------------------------------- queries


def _read_by_key(query: plan.Query, preparer: Preparer) -> KeyQuery:
    """Returns what runs a query for one row by key with one call of the row reader, without operators. Raises NotFast
    for any other query."""
    if not isinstance(query.plan, plan.Project) or facts(query.plan).traits & SUBQUERY:
        raise NotFast
    simple = simple_scan_of(query.plan.input)
    if simple.limit is not None:
        raise NotFast
    key = expressions_of(preparer.key_operands(simple))
    items = {item.column.id: item.expression for item in query.plan.items}
    used = frozenset[int]().union(*[facts(expression).columns for expression in items.values()])
    sources = {item.column.id: item.source for item in simple.scan.columns if item.column.id in used}
    if len(sources) < len(used):  # the query uses columns of an inner projection
        raise NotFast
    reader = preparer.layout(simple.scan.table).reader(preparer.engine, list(sources.values()))
    positions = {number: position for position, number in enumerate(sources)}
    expressions = tuple([over_row(items[column.id], positions, len(positions)) for column in query.columns])
    return KeyQuery(reader, key, expressions)
