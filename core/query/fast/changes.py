"""Fast statements (statements.py) for changes: they run a program (changes/programs.py) without binding it again.

    FastChange       depends on its parameters and rows alone, so it needs only a TransactionCore
    SessionChange    has triggers, rows that expire, or functions of the time or the session: it runs as any statement

A FastChange finds its rows by the row executor, and only if these are few, since long statements must stay cancellable.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.row_changes import RowChange
from phantomdb.core._ext.rows.row_expressions import (
    ColumnValue, FunctionValue, ParameterTypes, RowExpression, computed_rows,
)
from phantomdb.core._ext.values.field_path import FieldMismatch
from phantomdb.core.query import plan
from phantomdb.core.query.changes.programs import ChangeProgram, over_row, rows_of_cells
from phantomdb.core.query.errors import CharacterNotInRepertoire, StatementTooComplex
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.parts import PLAIN_MOMENTS, NotFast, Preparer, simple_scan_of
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS, FastChange, FastStatement, Parameters, Row, values_of
from phantomdb.core.query.planning.facts import CONTEXT, ELSEWHERE, PARAMETER, SUBQUERY, facts
from phantomdb.core.query.rows.executor import MOST_COST
from phantomdb.core.query.session import Session, StalePlan
from phantomdb.core.tables.rules import takes_values
from phantomdb.core.values import Kind

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transaction import TransactionCore
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.fast.prepared import PreparedQueries, PreparedQuery
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.session_state import SessionState
    from phantomdb.core.tables.rows import RowTransaction

# (transaction, parameters) -> the result of a change's query; None: an executor must run it.
Read = Callable[["TransactionCore", Parameters], list[Row] | None]


def prepare(statement: plan.Change, prepared: PreparedQueries, catalog: Catalog) -> FastStatement | None:
    """The change as a fast statement, or None if its parameters do not tell their types."""
    program = prepared.change(statement, catalog)
    query = None if program.query is None else prepared.of(program.query, catalog)
    fits = fitting((*program.values, program.expressions, () if query is None else (query.query.plan,)))
    if fits is None:
        return None
    try:
        read = None if query is None else _read_by_key(query.query, Preparer(prepared.engine, catalog, program.tag))
    except NotFast:
        read = None
    change = program.change
    if not isinstance(change, RowChange) or _needs_session(program, query):
        return SessionChange(catalog, program, fits, read)
    fast = _of_values(program, change, fits, catalog) if query is None else _of_query(
        program, change, fits, read or _read_few(query), catalog)
    fast.add_relations(program.reach.fences)
    fast.takes_numbers = change.takes_numbers
    if program.names:
        fast.names, fast.types = program.names, program.types
    return fast


def _needs_session(program: ChangeProgram, query: PreparedQuery | None) -> bool:
    parts = [*(cell for row in program.values for cell in row if _moment(cell) is None), *program.expressions,
             *(() if query is None else (query.query.plan,))]
    return program.reach.needs_session or bool(program.subqueries or program.view_checks) or any(
        facts(part).traits & (CONTEXT | ELSEWHERE) for part in parts)


class SessionChange(FastStatement):
    """Unlike other fast statements, it raises the errors of its change."""

    __slots__ = ("_fits", "_program", "_read")

    def __init__(self, catalog: Catalog, program: ChangeProgram, fits: ParameterTypes, read: Read | None) -> None:
        super().__init__(catalog, program.tag, True)
        self._program, self._fits, self._read = program, fits, read

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if session.is_failed or (values := self._fits(parameters)) is None:
            return None
        assert isinstance(session, Session)

        def work(rows: RowTransaction) -> Result:
            if rows.catalog is not self.catalog and not self.is_for(rows.catalog):
                raise StalePlan
            source = None if self._read is None else self._read(rows.transaction.core, values)
            result = session.executor.change(self._program, rows, values, source)
            if not self.used <= rows.fenced:
                rows.fence_all(self.used, writes=True)
            return result

        try:
            return session.run(work)
        except (StalePlan, FieldMismatch):
            return None
        except RecursionError:
            raise StatementTooComplex from None
        except UnicodeEncodeError as error:
            raise CharacterNotInRepertoire(f"half a surrogate pair is not a character: {error.reason}") from None


# -------------------------------------------------------------------- VALUES

def _of_values(program: ChangeProgram, change: RowChange, fits: ParameterTypes, catalog: Catalog) -> FastChange:
    attempt, raw = change.attempt, _raw_cells(program, change)
    if raw is not None:
        count = len(fits)

        def apply(core: TransactionCore, parameters: Parameters, rows: RowTransaction | None = None) -> object:
            return None if len(parameters) != count else attempt(
                core, rows, computed_rows((parameters,), raw), (), True)

        def apply_many(core: TransactionCore, many: Sequence[Parameters], rows: RowTransaction | None = None) -> object:
            return _count(attempt(core, rows, computed_rows(many, raw), (), True)) if (
                set(map(len, many)) == {count}) else None
    else:
        cells = tuple([tuple([_moment(value) or cell for value, cell in zip(*row, strict=True)])
                       for row in zip(program.values, program.cells, strict=True)])

        def apply(core: TransactionCore, parameters: Parameters, rows: RowTransaction | None = None) -> object:
            values = fits(parameters)
            return None if values is None else attempt(core, rows, rows_of_cells(cells, (values,)), values)

        def apply_many(core: TransactionCore, many: Sequence[Parameters], rows: RowTransaction | None = None) -> object:
            values = fits.all(many)
            return None if values is None else _count(attempt(core, rows, rows_of_cells(cells, values), ()))

    return FastChange(catalog, program.tag, True, program.table, apply, apply_many if program.takes_many else None)


def _count(changed: int | list[Row]) -> int:
    return changed if isinstance(changed, int) else len(changed)


def _raw_cells(program: ChangeProgram, change: RowChange) -> tuple[RowExpression, ...] | None:
    """The cells of one row, if its parameters go to columns without conversion. Then the writer checks the classes and
    bounds of the values, so that parameters may be of any class."""
    if len(program.values) != 1 or any(facts(expression).traits & PARAMETER for expression in program.expressions):
        return None
    compiled, columns = [], change.operation.rules.table.columns
    for position, cell in zip(change.operation.positions, program.values[0], strict=True):
        type_ = columns[position].type
        if isinstance(cell, plan.Default) or (isinstance(cell, plan.Literal) and (
                cell.value is None or takes_values(type_))):
            compiled.append(over_row(cell))
            continue
        argument = cell.argument if isinstance(cell, plan.Cast) and cell.type == type_ and (
            type_.kind in (Kind.INT, Kind.TEXT) or cell.argument.type.kind is Kind.NULL) else cell
        if not isinstance(argument, plan.Parameter) or not takes_values(type_) or (
                argument.type.kind not in (type_.kind, Kind.NULL)) or type_.kind is Kind.INTERVAL:
            return None
        compiled.append(ColumnValue(argument.index))
    return tuple(compiled)


def _moment(cell: plan.Expression) -> RowExpression | None:
    """The conversion of a text parameter to a date or a moment, which accepts ISO form only, since any other depends on
    settings."""
    if isinstance(cell, plan.Cast) and isinstance(cell.argument, plan.Parameter) and (
            cell.argument.type.kind is Kind.TEXT and cell.type.kind in PLAIN_MOMENTS):
        return FunctionValue(PLAIN_MOMENTS[cell.type.kind], [ColumnValue(cell.argument.index)], True)
    return None


# -------------------------------------------------------------------- queries

def _of_query(program: ChangeProgram, change: RowChange, fits: ParameterTypes, read: Read, catalog: Catalog
              ) -> FastChange:
    attempt, is_shaped = change.attempt, program.key is None and program.late is None

    def apply(core: TransactionCore, parameters: Parameters, rows: RowTransaction | None = None) -> object:
        if (values := fits(parameters)) is None or (source := read(core, values)) is None:
            return None
        return attempt(core, rows, source if is_shaped else list(program.shaped(source, tuple(values))), values)

    return FastChange(catalog, program.tag, True, program.table, apply)


def _read_few(query: PreparedQuery) -> Read:
    def read(core: TransactionCore, parameters: Parameters) -> Any:
        row_plan = query.row_plan(core)
        return None if row_plan is None or row_plan.cost > MOST_COST else query.rows(core, parameters)
    return read


def _read_by_key(query: plan.Query, preparer: Preparer) -> Read:
    """A function that runs a query for one row by key with a call of the row reader, without operators."""
    if not isinstance(query.plan, plan.Project) or facts(query.plan).traits & SUBQUERY:
        raise NotFast
    simple = simple_scan_of(query.plan.input)
    if simple.limit is not None:
        raise NotFast
    key_of = values_of(preparer.key_operands(simple))
    items = {item.column.id: item.expression for item in query.plan.items}
    used = frozenset[int]().union(*[facts(expression).columns for expression in items.values()])
    sources = {item.column.id: item.source for item in simple.scan.columns if item.column.id in used}
    if len(sources) < len(used):                             # the query uses columns of an inner projection
        raise NotFast
    get = preparer.layout(simple.scan.table).reader(preparer.engine, list(sources.values())).get
    positions = {number: position for position, number in enumerate(sources)}
    expressions = tuple([over_row(items[column.id], positions, len(positions)) for column in query.columns])

    def read(core: TransactionCore, parameters: Parameters) -> list[Row] | None:
        try:
            rows: list[Row] = get(core, key_of(parameters))
        except FALLBACK_ERRORS:                              # the key needs a conversion
            return None
        return computed_rows([(*rows[0], *parameters)], expressions) if rows else rows
    return read
