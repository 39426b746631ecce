"""Prepares a change (statements.py): its program (changes/programs.py), and if possible a direct run of that.

A direct run finds its rows by the row executor, and only if these are few, since others must see a long statement.
"""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core._ext.support import GiveUp, WouldBlock, is_inline, revocably
from phantomdb.query._ext.prepared import ScanChange, ValuesChange
from phantomdb.query._ext.rows.writing import RowChange
from phantomdb.query._ext.values import ColumnValue, FunctionValue, RowExpression
from phantomdb.query.changes.as_query import as_query, is_plain
from phantomdb.query.changes.compile import compile_change
from phantomdb.query.changes.programs import ChangeProgram, over_row
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import CONTEXT, LOCKS, PARAMETER, facts, traits_of
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.prepared.needs import needs_session
from phantomdb.query.prepared.parameters import fitting
from phantomdb.query.prepared.statements import Parameters, Prepared, direct_run
from phantomdb.query.result import Result, Row
from phantomdb.query.support.pattern import pattern
from phantomdb.query.tables.rules import takes_values
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.values import ParameterTypes
    from phantomdb.query.catalog.sequences import SequenceStore
    from phantomdb.query.execution.plan_cache import PreparedQueries, PreparedQuery
    from phantomdb.query.tables.rows import RowTransaction


def prepare_change(result: Prepared, statement: plan.Statement, queries: PreparedQueries) -> None:
    if isinstance(statement, plan.Query) or not is_plain(statement):
        whole = statement if isinstance(statement, plan.Query) else queries.derived(statement, as_query)
        _prepare_plan(result, whole, queries)
        return
    program = result.program = queries.change(statement, result.catalog)
    query = None if program.query is None else queries.of(program.query, result.catalog)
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
    else:
        from phantomdb.query.executors.rows.executor import MOST_COST

        direct.apply, direct.query = ScanChange(change, fits, query, MOST_COST, shaped, program.is_streamed), query
    direct.table, direct.fits, direct.takes_numbers = program.table, fits, change.takes_numbers
    result.needs_context = any(facts(part).traits & CONTEXT for part in computed)


def _prepare_plan(result: Prepared, query: plan.Query, queries: PreparedQueries) -> None:
    """Prepares a plan that has its changes as nodes, as INSERT in WITH."""
    from phantomdb.query.executors.rows.executor import MOST_COST

    if facts(query.plan).traits & LOCKS or needs_session(query.plan):
        return
    engine, catalog, prepared = queries.engine, result.catalog, queries.of(query, result.catalog)
    root = prepared.query.plan
    changes = [part.change for part in walk(root) if isinstance(part, plan.Modify)]
    programs = [compile_change(change, engine.tables, catalog, reads_records=True) for change in changes]
    writers = [program.change for program in programs if isinstance(program.change, RowChange)]
    stored = [expression for program in programs for expression in program.reach.expressions]
    if len(writers) < len(programs) or any(map(_has_work_for_session, programs)) or any(map(needs_session, stored)):
        return
    if (fits := fitting(root)) is None:
        return
    counts = not query.columns and not isinstance(result.statement, plan.Query)
    empty = Result(tag=result.tag) if counts else Result(prepared.names, prepared.types, tag=result.tag)
    fences = [table for program in programs for table in (program.table, *program.reach.fences)]
    direct = result.direct = direct_run(catalog, empty, fences)
    direct.apply = partial(_run_plan, prepared, fits, MOST_COST, engine.tables.sequences, counts)
    direct.query, direct.fits, direct.written = prepared, fits, tuple({program.table for program in programs})
    direct.takes_numbers = any(writer.takes_numbers for writer in writers)
    result.needs_context = bool(traits_of((root, *stored)) & CONTEXT)


def _run_plan(
    query: PreparedQuery,
    fits: ParameterTypes,
    most_cost: float,
    sequences: SequenceStore,
    counts: bool,
    core: TransactionCore,
    parameters: Parameters,
    rows: RowTransaction | None = None,
) -> int | list[Row] | None:
    """The plan would not give up by itself, however many rows it reads. So it has the limits of an inline run."""
    if (values := fits(parameters)) is None:
        return None
    try:
        found: list[Row] = revocably(sequences, query.few_rows, core, values, most_cost, None, rows)
    except WouldBlock:
        if not is_inline():
            query.row_plan(core)  # for the next run, since one with these limits cannot make or renew it
        raise
    return len(found) if counts else found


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
    """Returns the cast of a text parameter to a date or timestamp for a run without a context, or None if the cell is
    something else. It gives up at any text but one in ISO format, which means the same at all times and in all
    sessions."""
    if not (isinstance(cell, plan.Cast) and isinstance(cell.argument, plan.Parameter) and cell.type.is_primitive):
        return None
    if cell.argument.type.kind is not Kind.TEXT or (form := _ISO_FORMS.get(cell.type.kind)) is None:
        return None
    cast = caster(cell.argument.type, cell.type)

    def convert(text: str) -> object:
        if not form.fullmatch(text):
            raise GiveUp
        return cast(text)

    return FunctionValue(convert, [ColumnValue(cell.argument.index)], True)


_DATE = r"\d{4}-\d\d-\d\d"
_TIMESTAMP = _DATE + r"[ T]\d\d:\d\d(?::\d\d(?:\.\d{1,6})?)?"
_ISO_FORMS = {
    Kind.DATE: pattern(_DATE, re.ASCII),
    Kind.TIMESTAMP: pattern(_TIMESTAMP, re.ASCII),
    Kind.TIMESTAMPTZ: pattern(_TIMESTAMP + r"(?:Z|[+-]\d\d(?::\d\d)?)", re.ASCII),
}
