"""Fast statements (statements.py) for changes: they run a program (changes/programs.py) without binding it again.

    FastChange       needs only a TransactionCore, and an Attempt (attempts.py) for triggers and functions like now()
    SessionChange    runs as any statement does: it meets rows that expire, or calls functions that have effects

A FastChange finds its rows by the row executor, and only if these are few, since long statements must stay cancellable.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.row_changes import RowChange
from phantomdb.core._ext.rows.row_expressions import ColumnValue, FunctionValue, ParameterTypes, RowExpression
from phantomdb.core._ext.rows.runs.changes import KeyChange, KeyQuery, ScanChange, ValuesChange
from phantomdb.core._ext.rows.work_limit import limited
from phantomdb.core._ext.values.field_path import FieldMismatch
from phantomdb.core.errors.statements import CharacterNotInRepertoire, StatementTooComplex
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import CONTEXT, PARAMETER, SUBQUERY, facts
from phantomdb.core.query.changes.as_query import is_plain
from phantomdb.core.query.changes.programs import ChangeProgram, over_row
from phantomdb.core.query.fast.attempts import Attempt, needs_session
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.parts import ISO_PARSERS, NotFast, Preparer, iso_parser, simple_scan_of
from phantomdb.core.query.fast.prepared import MOST_PASSED
from phantomdb.core.query.fast.statements import FastChange, FastStatement, Parameters, expressions_of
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
    from phantomdb.core.values import Type


def prepare(statement: plan.Change, prepared: PreparedQueries, catalog: Catalog) -> FastStatement | None:
    """The change as a fast statement, or None if its parameters do not tell their types, or it is not plain."""
    if not is_plain(statement):
        return None
    program = prepared.change(statement, catalog)
    query = None if program.query is None else prepared.of(program.query, catalog)
    # Subqueries and the checks of policies would pass the parameters on to other executors.
    only_cells = program.values if program.takes_many and program.row_checks is None else ()
    query_plans = () if query is None else (query.query.plan,)
    fits = fitting((*program.values, program.expressions, query_plans), only_cells)
    if fits is None:
        return None
    read = None
    if query is not None:
        with suppress(NotFast):
            read = _read_by_key(query.query, Preparer(prepared.engine, catalog, program.tag))
    cells = [cell for row in program.values for cell in row if _iso_conversion(cell) is None]
    computed = [*cells, *program.expressions, *program.reach.expressions, *query_plans]
    change = program.change
    if not isinstance(change, RowChange) or has_work_for_session(program) or any(map(needs_session, computed)):
        return SessionChange(catalog, program, fits, read, None)

    if query is None:
        fast = _of_values(program, change, fits, catalog)
    else:
        fast = _of_query(program, change, fits, read, query, catalog)
        if read is None:
            fast.has_many_rows = query.has_many_rows
    has_triggers = program.reach.has_triggers
    fast.add_relations(program.reach.fences)
    fast.fits = fits
    fast.takes_numbers = change.takes_numbers or has_triggers
    fast.needs_attempt = has_triggers or any(facts(part).traits & CONTEXT for part in computed)
    if program.names:
        fast.names, fast.types = program.names, program.types
    return SessionChange(catalog, program, fits, read, fast) if has_triggers else fast


def has_work_for_session(program: ChangeProgram) -> bool:
    """Whether the change meets rows that expire, has the checks of a view, or runs queries between its rows."""
    has_policy_queries = program.row_checks is not None and program.row_checks.has_queries
    return bool(program.reach.expires or program.view_checks or program.subqueries or has_policy_queries)


class SessionChange(FastStatement):
    """A change that runs in its session. Unlike other fast statements, it raises the errors of its change.

    `fast` is the same change without a session. It is tried first, since only a run tells whether triggers need a
    session. After each failure it is skipped for twice as many runs."""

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
        """Whether the change is known to need its session before it has run."""
        return self._fast is None

    def add_relations(self, relations: Iterable[int]) -> None:
        super().add_relations(relations)
        if self._fast is not None:
            self._fast.add_relations(self.used)

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        return None if self._fast is None else self._fast.run_in(attempt, parameters)

    def brief(self) -> FastStatement | None:
        """Only the change of a single row is brief, since its triggers run for each row."""
        is_single = self._read is not None or len(self._program.values) == 1
        return _BriefChange(self) if is_single and self._fast is not None else None

    def run_without_session(self, session: SessionState, parameters: Parameters) -> Result | None:
        """Runs the change unless its triggers have lately needed a session."""
        return None if self._to_pass or self._fast is None else self._fast.run(session, parameters)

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
        """Runs the change as a statement that other sessions can see, since it may wait, fail or take long."""

        def work(rows: RowTransaction) -> Result:
            if rows.catalog is not self.catalog and not self.is_for(rows.catalog):
                raise StalePlan
            source = None if self._read is None else self._read.read(rows.transaction.core, values)
            result = session.executor.change(self._program, rows, values, source)
            if not self.used <= rows.fenced:
                rows.fence_all(self.used, writes=True)
            return result

        try:
            return session.run(work, target=self._program.table)
        except (StalePlan, FieldMismatch):
            return None
        except RecursionError:
            raise StatementTooComplex from None
        except UnicodeEncodeError as error:
            raise CharacterNotInRepertoire(f"half a surrogate pair is not a character: {error.reason}") from None


class _BriefChange(FastStatement):
    """A SessionChange that gives up where that would go on in the session."""

    __slots__ = ("_change",)

    def __init__(self, change: SessionChange) -> None:
        super().__init__(change.catalog, change.tag, True)
        self._change, self.text = change, change.text

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        return limited(self._change.run_without_session, session, parameters)


# -------------------------------------------------------------------- VALUES


def _of_values(program: ChangeProgram, change: RowChange, fits: ParameterTypes, catalog: Catalog) -> FastChange:
    raw = _raw_cells(program, change)
    cells = (
        (raw,)
        if raw is not None
        else tuple(
            [
                tuple([_iso_conversion(value) or cell for value, cell in zip(*row, strict=True)])
                for row in zip(program.values, program.cells, strict=True)
            ]
        )
    )
    values = ValuesChange(change, fits, cells, raw is not None)
    return FastChange(
        catalog, program.tag, True, program.table, values, values.apply_many if program.takes_many else None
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
        KeyChange(change, fits, read, shaped)
        if read is not None
        else ScanChange(change, fits, query, MOST_COST, shaped, program.is_streamed)
    )
    return FastChange(catalog, program.tag, True, program.table, rows)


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
