"""EXECUTE text [USING value, ...] of PL/pgSQL, also in FOR, OPEN and RETURN QUERY.

    EXECUTE format('SELECT name FROM %I WHERE id = %L', source, id)

Each EXECUTE keeps the plans of its last texts. Texts that differ only in constants share a plan of the session's cache,
as those of a client do.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, TypeVar

from phantomdb.frontends.sql._ext import RowDestination, parameter_values
from phantomdb.frontends.sql.binding.datatypes import may_change_modifiers
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.routines import cursors
from phantomdb.frontends.sql.routines.checks import row_count_error
from phantomdb.frontends.sql.routines.embedded import EmbeddedExpression, EmbeddedStatement, embedded, paused
from phantomdb.frontends.sql.routines.frame import Frame, Namespace, Target, Variable
from phantomdb.frontends.sql.syntax.parse import Statement, change_at_cursor, split
from phantomdb.query.errors import InvalidCursorDefinition, NullValueNotAllowed
from phantomdb.query.plans.declared_types import declared_row
from phantomdb.query.plans.facts import VOLATILE, traits_of
from phantomdb.query.result import Result
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values import BOOL, TEXT, VOID, Type
from phantomdb.query.values.coercion import undeclared

if TYPE_CHECKING:
    from phantomdb.frontends.sql.plan_cache import BoundStatement
    from phantomdb.query.executors.rows.paused import LazyRows

R = TypeVar("R", bound="LazyRows | Result")
KEPT_TEXTS = 16  # of one EXECUTE


class Dynamic:
    """One EXECUTE. Its statements know the values of USING as $1, $2, ..., and no variable."""

    def __init__(self, text: EmbeddedExpression, using: Sequence[EmbeddedExpression]) -> None:
        self._text, self._using = text, using
        numbers = range(1, len(using) + 1)
        self._namespace = Namespace("", {f"${number}": Variable(f"${number}", number) for number in numbers})
        self._statements: Bounded[str, list[EmbeddedStatement]] = Bounded(KEPT_TEXTS)
        self._queries: Bounded[str, cursors.Query] = Bounded(KEPT_TEXTS)

    def run(self, frame: Frame) -> list[tuple[Result, Type]]:
        """Runs the statements of the text. Returns the result of each with the type of its rows; at least one."""
        return self._run(*self._evaluated(frame))

    def run_into(self, frame: Frame, destination: RowDestination, is_strict: bool, prints: bool | None) -> None:
        """Runs EXECUTE ... INTO. `prints`: as row_count_error() has it."""
        written, inner = self._evaluated(frame)
        result, row = self._run(written, inner)[-1]
        frame.row_count = len(result) if result.has_rows else max(0, result.row_count)
        rows = frame.first_rows(result)
        if is_strict and len(rows) != 1:
            using = ((name, inner.text_of(Target(variable))) for name, variable in self._namespace.variables.items())
            raise row_count_error(frame, len(rows), using, prints)
        destination.assign(frame, rows[0] if rows else None, row)

    def open(self, frame: Frame) -> tuple[LazyRows | Result, Type]:
        """Begins the query of a loop. May raise InvalidCursorDefinition."""
        written, inner = self._evaluated(frame)
        if not isinstance(found := self._statements_or_rows(written, inner, _lazily), list):
            return found
        if len(found) != 1:
            raise InvalidCursorDefinition("FOR needs exactly one query")
        return found[0].open(inner)

    def open_cursor(self, frame: Frame) -> cursors.Opened:
        written, inner = self._evaluated(frame)
        if (query := self._queries.get(written)) is None:
            if len(statements := split(written)) != 1:
                raise InvalidCursorDefinition("a cursor needs exactly one query")
            query = self._queries.put(written, cursors.Query(statements[0].text, self._namespace))
        return query.run(inner)

    def _run(self, written: str, inner: Frame) -> list[tuple[Result, Type]]:
        if not isinstance(found := self._statements_or_rows(written, inner, _at_once), list):
            return [found]
        return [statement.run(inner) for statement in found] or [(Result(), TEXT)]

    def _statements_or_rows(
        self, written: str, inner: Frame, run_shared: Callable[[Frame, BoundStatement, Sequence[object]], R]
    ) -> list[EmbeddedStatement] | tuple[R, Type]:
        """Returns the statements of a text, or the rows of `run_shared` and their type if a shared plan serves it."""
        if (statements := self._statements.get(written)) is not None:
            return statements
        parts = split(written)
        may_share = len(parts) == 1 and parts[0].is_about_rows and not (self._using or inner.tables)
        if may_share and (rows := _by_shared_plan(inner, parts[0].text, run_shared)) is not None:
            return rows
        return self._statements.put(written, [embedded(part.text, self._namespace) for part in parts])

    def _evaluated(self, frame: Frame) -> tuple[str, Frame]:
        """Returns the text, and the frame in which its statements run."""
        if (written := self._text.value_as(frame, TEXT)) is None:
            raise NullValueNotAllowed("query string argument of EXECUTE is null")
        using = [value.value(frame) for value in self._using]
        types = [type_ if type_.composite else undeclared(type_) for _, type_ in using]
        inner = Frame(frame.sql, [False, *[value for value, _ in using]], [BOOL, *types], VOID)
        inner.tables = frame.tables
        return written, inner


def _by_shared_plan(
    frame: Frame, text: str, run: Callable[[Frame, BoundStatement, Sequence[object]], R]
) -> tuple[R, Type] | None:
    """Runs a text by the plan of those that differ from it only in constants. Returns None if there is none."""
    sql, call_stack = frame.sql, frame.session.call_stack

    def run_general(statement: Statement, parameters: Parameters) -> tuple[R, Type] | None:
        def work(bound: BoundStatement) -> tuple[R, Type]:
            call_stack.volatile_steps += bool(traits_of(bound.statement) & VOLATILE)
            if call_stack.read_relations is not None:
                call_stack.read_relations.update(bound.used)
            row = declared_row(bound.statement, frame.rows.catalog.view_types)
            return run(frame, bound, parameter_values(bound.keys, parameters)), row

        is_planned = not statement.is_select_into and change_at_cursor(statement.node) is None
        is_planned = is_planned and not may_change_modifiers(statement.node)
        return sql.bound(statement, parameters, work) if is_planned else None

    return sql.with_lifted(text, run_general)


def _at_once(frame: Frame, bound: BoundStatement, values: Sequence[object]) -> Result:
    return frame.session.execute(bound.statement, values, bound.tag, bound.used, bound.version)


def _lazily(frame: Frame, bound: BoundStatement, values: Sequence[object]) -> LazyRows | Result:
    rows = paused(frame, bound, values)
    return _at_once(frame, bound, values) if rows is None else rows
