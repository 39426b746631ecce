"""Fast statements (statements.py) for changes: they run a program (changes/programs.py) without binding it again.

    FastChange       needs only a TransactionCore, and an Attempt (attempts.py) for triggers and functions like now()
    SessionChange    runs as any statement does: it meets rows that expire, or calls functions that have effects

A FastChange finds its rows by the row executor, and only if these are few, since long statements must stay cancellable.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.row_changes import RowChange
from phantomdb.core._ext.rows.row_expressions import ColumnValue, FunctionValue, ParameterTypes, RowExpression
from phantomdb.core._ext.rows.statement_runs import KeyChange, KeyQuery, ScanChange, ValuesChange
from phantomdb.core._ext.values.field_path import FieldMismatch
from phantomdb.core.errors.statements import CharacterNotInRepertoire, StatementTooComplex
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import CONTEXT, PARAMETER, SUBQUERY, facts
from phantomdb.core.query.changes.as_query import is_plain
from phantomdb.core.query.changes.programs import ChangeProgram, over_row
from phantomdb.core.query.fast.attempts import Attempt, needs_session
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.parts import PLAIN_MOMENTS, NotFast, Preparer, simple_scan_of
from phantomdb.core.query.fast.prepared import MOST_PASSED
from phantomdb.core.query.fast.statements import FastChange, FastStatement, Parameters, values_of
from phantomdb.core.query.rows.executor import MOST_COST
from phantomdb.core.query.sessions.session import Session, StalePlan
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.tables.rules import takes_values
from phantomdb.core.values import Kind

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.fast.prepared import PreparedQueries, PreparedQuery
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.state import SessionState


def prepare(statement: plan.Change, prepared: PreparedQueries, catalog: Catalog) -> FastStatement | None:
    """The change as a fast statement, or None if its parameters do not tell their types, or it is not plain."""
    if not is_plain(statement):
        return None
    program = prepared.change(statement, catalog)
    query = None if program.query is None else prepared.of(program.query, catalog)
    # Subqueries and the checks of policies would pass the parameters on to other executors.
    only_cells = program.values if program.takes_many and program.row_checks is None else ()
    fits = fitting((*program.values, program.expressions, () if query is None else (query.query.plan,)), only_cells)
    if fits is None:
        return None
    try:
        read = None if query is None else _read_by_key(query.query, Preparer(prepared.engine, catalog, program.tag))
    except NotFast:
        read = None
    change = program.change
    parts = [
        *(cell for row in program.values for cell in row if _moment(cell) is None),
        *program.expressions,
        *program.reach.expressions,
        *(() if query is None else (query.query.plan,)),
    ]
    if (
        not isinstance(change, RowChange)
        or program.reach.expires
        or program.subqueries
        or program.view_checks
        or (program.row_checks is not None and program.row_checks.has_queries)
        or any(map(needs_session, parts))
    ):
        return SessionChange(catalog, program, fits, read, None)
    fast = (
        _of_values(program, change, fits, catalog)
        if query is None
        else _of_query(program, change, fits, read, query, catalog)
    )
    fast.add_relations(program.reach.fences)
    fast.fits = fits
    if query is not None and read is None:
        fast.has_many_rows = query.has_many_rows
    fast.takes_numbers = change.takes_numbers or program.reach.has_triggers
    fast.needs_attempt = program.reach.has_triggers or any(facts(part).traits & CONTEXT for part in parts)
    if program.names:
        fast.names, fast.types = program.names, program.types
    return SessionChange(catalog, program, fits, read, fast) if program.reach.has_triggers else fast


class SessionChange(FastStatement):
    """Unlike other fast statements, it raises the errors of its change.

    `fast`: the same without a session, which is tried first, since only a run tells whether triggers need one. After
    each failure it is passed over for twice as many runs."""

    __slots__ = ("_fast", "_fits", "_passed", "_program", "_read", "_to_pass")

    def __init__(
        self,
        catalog: Catalog,
        program: ChangeProgram,
        fits: ParameterTypes,
        read: KeyQuery | None,
        fast: FastChange | None,
    ) -> None:
        super().__init__(catalog, program.tag, True)
        self._program, self._fits, self._read, self._fast = program, fits, read, fast
        self.fits = fits
        self._passed = self._to_pass = 1  # the first run binds the statements of the triggers

    @property
    def needs_session(self) -> bool:
        """Whether it is known before a run."""
        return self._fast is None

    def add_relations(self, relations: Iterable[int]) -> None:
        super().add_relations(relations)
        if self._fast is not None:
            self._fast.add_relations(self.used)

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        return None if self._fast is None else self._fast.run_in(attempt, parameters)

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if self._to_pass > 0:
            self._to_pass -= 1
        elif self._fast is not None and not session.call_stack.depth:
            if (result := self._fast.run(session, parameters)) is not None:
                self._passed = 0
                return result
            self._to_pass = self._passed = min(2 * self._passed + 1, MOST_PASSED)
        if session.transaction_state.is_failed or (values := self._fits(parameters)) is None:
            return None
        assert isinstance(session, Session)
        session.engine.shortcuts.missed("sql_change_in_session")
        return session.backend.run(session, "sql", self.text, self._run_in_session, session, values)

    def _run_in_session(self, session: Session, values: Parameters) -> Result | None:
        """It may wait, fail or take long, so other sessions must see it."""

        def work(rows: RowTransaction) -> Result:
            if rows.catalog is not self.catalog and not self.is_for(rows.catalog):
                raise StalePlan
            source = None if self._read is None else self._read.read(rows.transaction.core, values)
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
    raw = _raw_cells(program, change)
    cells = (
        (raw,)
        if raw is not None
        else tuple(
            [
                tuple([_moment(value) or cell for value, cell in zip(*row, strict=True)])
                for row in zip(program.values, program.cells, strict=True)
            ]
        )
    )
    values = ValuesChange(change.attempt, fits, cells, raw is not None)
    return FastChange(
        catalog, program.tag, True, program.table, values.apply, values.apply_many if program.takes_many else None
    )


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
        argument = (
            cell.argument
            if isinstance(cell, plan.Cast)
            and cell.type == type_
            and (type_.kind in (Kind.INT, Kind.TEXT) or cell.argument.type.kind is Kind.NULL)
            else cell
        )
        if (
            not isinstance(argument, plan.Parameter)
            or not takes_values(type_)
            or (argument.type.kind not in (type_.kind, Kind.NULL))
            or type_.kind is Kind.INTERVAL
        ):
            return None
        compiled.append(ColumnValue(argument.index))
    return tuple(compiled)


def _moment(cell: plan.Expression) -> RowExpression | None:
    """The conversion of a text parameter to a date or a moment, which accepts ISO form only, since any other depends on
    settings."""
    if (
        isinstance(cell, plan.Cast)
        and isinstance(cell.argument, plan.Parameter)
        and (cell.argument.type.kind is Kind.TEXT and cell.type.kind in PLAIN_MOMENTS)
    ):
        return FunctionValue(PLAIN_MOMENTS[cell.type.kind], [ColumnValue(cell.argument.index)], True)
    return None


# -------------------------------------------------------------------- queries


def _of_query(
    program: ChangeProgram,
    change: RowChange,
    fits: ParameterTypes,
    read: KeyQuery | None,
    query: PreparedQuery,
    catalog: Catalog,
) -> FastChange:
    shaped = None if program.key is None and program.late is None else program.shaped
    rows = (
        KeyChange(change.attempt, fits, read, shaped)
        if read is not None
        else ScanChange(change.attempt, fits, query, MOST_COST, shaped, program.is_streamed)
    )
    return FastChange(catalog, program.tag, True, program.table, rows.apply)


def _read_by_key(query: plan.Query, preparer: Preparer) -> KeyQuery:
    """Runs a query for one row by key with a call of the row reader, without operators."""
    if not isinstance(query.plan, plan.Project) or facts(query.plan).traits & SUBQUERY:
        raise NotFast
    simple = simple_scan_of(query.plan.input)
    if simple.limit is not None:
        raise NotFast
    key_of = values_of(preparer.key_operands(simple))
    items = {item.column.id: item.expression for item in query.plan.items}
    used = frozenset[int]().union(*[facts(expression).columns for expression in items.values()])
    sources = {item.column.id: item.source for item in simple.scan.columns if item.column.id in used}
    if len(sources) < len(used):  # the query uses columns of an inner projection
        raise NotFast
    reader = preparer.layout(simple.scan.table).reader(preparer.engine, list(sources.values()))
    positions = {number: position for position, number in enumerate(sources)}
    expressions = tuple([over_row(items[column.id], positions, len(positions)) for column in query.columns])
    return KeyQuery(reader, key_of, expressions)
