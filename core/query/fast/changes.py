"""Fast statements (statements.py) for changes: programs (changes/programs.py) that need no session.

    VALUES            parameters -> cells -> the row writer, for one row of parameters or many at once
    UPDATE, DELETE    the row executor finds the rows, if these are few; long statements must stay cancellable

Such a change depends on its parameters and rows alone, and not on the time or a setting.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.row_expressions import ColumnValue, FunctionValue, RowExpression, computed_rows
from phantomdb.core.query import plan
from phantomdb.core.query.changes.programs import ChangeProgram, compiled_cell, rows_of_cells
from phantomdb.core.query.fast.parts import PLAIN_MOMENTS, NotFast, Preparer, simple_scan_of
from phantomdb.core.query.fast.queries import fitting
from phantomdb.core.query.fast.statements import FastChange, Parameters, Row, values_of
from phantomdb.core.query.planning.facts import CONTEXT, facts
from phantomdb.core.query.rows.executor import MOST_COST
from phantomdb.core.tables.layout import takes_values
from phantomdb.core.values import Kind

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transaction import TransactionCore
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.catalog.objects import Table
    from phantomdb.core.query.engine import QueryEngine
    from phantomdb.core.query.fast.prepared import PreparedQueries, PreparedQuery


def prepare(statement: plan.Insert | plan.Update | plan.Delete, prepared: PreparedQueries, catalog: Catalog, tag: str
            ) -> FastChange | None:
    """The change as a fast statement, or None if it cannot be one."""
    program = prepared.change(statement, catalog)
    if program is None or not program.is_immutable:
        return None
    change = _of_values(program, statement, catalog.table(program.table), catalog, tag) if program.query is None else \
        _of_query(program, prepared.of(program.query, catalog), prepared.engine, catalog, tag)
    if change is None:
        return None
    change.add_relations(program.fences)
    change.takes_numbers = isinstance(statement, plan.Insert) and any(
        column.sequence is not None for column in catalog.table(program.table).columns)
    if statement.returning is not None:
        change.names = statement.returning.names
        change.types = tuple([item.column.type for item in statement.returning.items])
    return change


def _of_values(program: ChangeProgram, statement: Any, table: Table, catalog: Catalog, tag: str) -> FastChange | None:
    run = program.run
    # each row of parameters is a separate statement, so a later one may change what an earlier one wrote
    is_alone = statement.on_conflict is not None and bool(statement.on_conflict.assignments)
    plain = _plain_cells(program, table)
    if plain is not None:
        write, width = program.write, len(plain)

        def take(core: TransactionCore, parameters: Parameters) -> Any:
            return run(core, computed_rows((parameters,), plain), True)

        def take_itself(core: TransactionCore, parameters: Parameters) -> Any:
            return write(core, [tuple(parameters)], True) if len(parameters) == width else None

        if program.returning is None and _are_parameters_in_order(program.cells[0]):
            take = take_itself

        def take_many(core: TransactionCore, rows: Sequence[Parameters]) -> int | None:
            return _count(run(core, computed_rows(rows, plain), True))

        return FastChange(catalog, tag, True, program.table, take, None if is_alone else take_many)
    fits = fitting(program.cells)
    if fits is None or any(facts(cell).traits & CONTEXT and _moment(cell) is None for row in program.cells
                           for cell in row):
        return None
    cells = tuple([tuple([_moment(cell) or compiled_cell(cell) for cell in row]) for row in program.cells])
    fit_all = fits.all

    def apply(core: TransactionCore, parameters: Parameters) -> Any:
        return run(core, rows_of_cells(cells, (parameters,))) if fits(parameters) else None

    def apply_many(core: TransactionCore, rows: Sequence[Parameters]) -> int | None:
        return _count(run(core, rows_of_cells(cells, rows))) if fit_all(rows) else None

    return FastChange(catalog, tag, True, program.table, apply, None if is_alone else apply_many)


def _count(changed: int | list[Any] | None) -> int | None:
    return len(changed) if isinstance(changed, list) else changed


def _plain_cells(program: ChangeProgram, table: Table) -> tuple[RowExpression, ...] | None:
    """The cells of one row, if its parameters go to columns without conversion. Then the writer checks the classes and
    bounds of the values, so that parameters may be of any class."""
    if len(program.cells) != 1:
        return None
    compiled = []
    for position, cell in enumerate(program.cells[0]):
        type_ = table.columns[position].type if position < len(table.columns) else None
        if isinstance(cell, plan.Literal) and (cell.value is None or type_ is None or takes_values(type_)):
            compiled.append(compiled_cell(cell))
            continue
        argument = cell.argument if isinstance(cell, plan.Cast) and cell.type == type_ and (
            type_.kind in (Kind.INT, Kind.TEXT) or cell.argument.type.kind is Kind.NULL) else cell
        if type_ is None or not isinstance(argument, plan.Parameter) or not takes_values(type_) or (
                argument.type.kind not in (type_.kind, Kind.NULL)):
            return None
        compiled.append(ColumnValue(argument.index))
    return tuple(compiled)


def _are_parameters_in_order(cells: tuple[plan.Expression, ...]) -> bool:
    """Whether the parameters, in order, are the row."""
    arguments = [cell.argument if isinstance(cell, plan.Cast) else cell for cell in cells]
    return [cell.index if isinstance(cell, plan.Parameter) else None for cell in arguments] == list(range(len(cells)))


def _moment(cell: plan.Expression) -> RowExpression | None:
    """The conversion of a text parameter to a date or a moment, which accepts ISO form only, since any other depends on
    settings."""
    if isinstance(cell, plan.Cast) and isinstance(cell.argument, plan.Parameter) and (
            cell.argument.type.kind is Kind.TEXT and cell.type.kind in PLAIN_MOMENTS):
        return FunctionValue(PLAIN_MOMENTS[cell.type.kind], [ColumnValue(cell.argument.index)], True)
    return None


def _of_query(program: ChangeProgram, prepared: PreparedQuery, engine: QueryEngine, catalog: Catalog, tag: str
              ) -> FastChange | None:
    fits = fitting(prepared.query)
    if fits is None:
        return None
    run = program.run
    try:
        read = _read_by_key(prepared.query, Preparer(engine, catalog, tag))
    except NotFast:
        def read(core: TransactionCore, parameters: Parameters) -> Any:
            row_plan = prepared.row_plan()
            return None if row_plan is None or row_plan.cost > MOST_COST else prepared.rows(core, parameters)

    def apply(core: TransactionCore, parameters: Parameters) -> Any:
        rows = read(core, parameters) if fits(parameters) else None
        return None if rows is None else run(core, rows)

    return FastChange(catalog, tag, True, program.table, apply)


def _read_by_key(query: plan.Query, preparer: Preparer) -> Callable[[TransactionCore, Parameters], list[Row]]:
    """A function that runs a query for one row by key with a call of the row reader, without operators."""
    if not isinstance(query.plan, plan.Project):
        raise NotFast
    simple = simple_scan_of(query.plan.input)
    keys = preparer.key_operands(simple)
    items = {item.column.id: item.expression for item in query.plan.items}
    used = frozenset[int]().union(*[facts(expression).columns for expression in items.values()])
    sources = {item.column.id: item.source for item in simple.scan.columns if item.column.id in used}
    if len(sources) < len(used):                             # the query uses columns of an inner projection
        raise NotFast
    get = preparer.layout(simple.scan.table).reader(preparer.engine, list(sources.values())).get
    positions = {number: position for position, number in enumerate(sources)}
    expressions = tuple([compiled_cell(items[column.id], positions) for column in query.columns])
    if len(keys) == 1 and keys[0].convert is None and (index := keys[0].index) is not None:          # the usual case
        def read(core: TransactionCore, parameters: Parameters) -> list[Row]:
            rows: list[Row] = get(core, (parameters[index],))
            return computed_rows([(*rows[0], *parameters)], expressions) if rows else rows
        return read
    values = values_of(keys)

    def read_many(core: TransactionCore, parameters: Parameters) -> list[Row]:
        rows: list[Row] = get(core, values(parameters))
        return computed_rows([(*rows[0], *parameters)], expressions) if rows else rows
    return read_many
