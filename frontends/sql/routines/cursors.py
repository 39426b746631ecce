"""Cursors in PL/pgSQL. A variable of type refcursor holds the name of a cursor of the session (utility/cursors.py),
so a function may return it, and the caller may FETCH from it until the transaction ends.

    DECLARE rich CURSOR (least int) FOR SELECT * FROM account WHERE balance > least;     bound to a query
            other refcursor;                                                             OPEN other FOR ...
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import NamedTuple

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.sql._ext import RowDestination
from phantomdb.frontends.sql.routines.embedded import EmbeddedStatement, embedded
from phantomdb.frontends.sql.routines.frame import Frame, Namespace, Target, Variable
from phantomdb.frontends.sql.syntax.parse import Statement, change_in
from phantomdb.frontends.sql.utility import cursors
from phantomdb.frontends.sql.utility.cursors import Cursor
from phantomdb.query.basic_types.refcursor import REFCURSOR
from phantomdb.query.errors import (
    ConstantAssigned,
    DuplicateCursor,
    InvalidCursorDefinition,
    NullValueNotAllowed,
    QueryError,
)
from phantomdb.query.executors.rows.paused import LazyRows
from phantomdb.query.result import Result, Row
from phantomdb.query.values import BYTES, Type

DIRECTIONS = ("FETCH_FORWARD", "FETCH_BACKWARD", "FETCH_ABSOLUTE", "FETCH_RELATIVE")  # as the parser numbers them
CURRENT_ROW = "current row"  # the name of the variable with the key for WHERE CURRENT OF
_unnamed = count(1)


class Opened(NamedTuple):
    """The rows of a cursor. `row`: their declared type. `table`: as Cursor has it."""

    rows: LazyRows | Result
    row: Type
    table: int
    text: str


class Query:
    """The query of a cursor. If its rows are those of one table, it gives their keys too, for WHERE CURRENT OF."""

    def __init__(self, text: str, namespace: Namespace) -> None:
        self._plain = embedded(text, namespace)
        keyed = cursors.with_row_keys(self._plain.statement)
        self._keyed = None if keyed is None else EmbeddedStatement(keyed, namespace)
        self._unkeyed_in = -1  # the version of the catalog in which `_keyed` could not be planned

    def run(self, frame: Frame) -> Opened:
        """Raises InvalidCursorDefinition if the statement gives no rows."""
        statement = self._plain.statement
        prepared = statement.kind == "ExecuteStmt" and frame.sql.prepared.get(statement.node["ExecuteStmt"]["name"])
        meant = prepared.statement if prepared else statement
        is_query = meant.kind in ("SelectStmt", "ExplainStmt", "VariableShowStmt") and not meant.is_select_into
        if not is_query and "returningList" not in (change_in(meant.node) or ()):
            raise InvalidCursorDefinition(f"cannot open {statement.word} query as cursor")
        if self._keyed is not None and self._unkeyed_in != frame.rows.catalog.version:
            try:
                table = cursors.table_read_by(frame.sql, statement)
                self._keyed.prepare(frame)
                if cursors.orders_by_position(statement):
                    self._plain.prepare(frame)
            except QueryError:  # a view, an aggregate
                self._unkeyed_in = frame.rows.catalog.version
            else:
                return Opened(*self._keyed.open(frame), table, statement.text)
        return Opened(*self._plain.open(frame), 0, statement.text)


class BoundCursor(NamedTuple):
    """name CURSOR (arguments) FOR query"""

    query: Query
    arguments: tuple[Variable, ...]
    is_scrollable: bool

    def opener(self, arguments: EmbeddedStatement | None) -> Callable[[Frame], Opened]:
        """Returns a function that assigns the cursor's arguments and runs its query. `arguments`: a query for their
        values."""
        destination = RowDestination(map(Target, self.arguments))

        def run(frame: Frame) -> Opened:
            if arguments is not None:
                result, row = arguments.run(frame)
                destination.assign(frame, result.fetchall()[0], row)
            return self.query.run(frame)

        return run


def open_cursor(frame: Frame, variable: Variable, query: Callable[[Frame], Opened], *, is_scrollable: bool) -> Cursor:
    """Runs OPEN. The cursor gets the name that the variable holds; if that is NULL, the variable gets a new name.
    Raises DuplicateCursor, and the errors of the query."""
    require_thread()
    session, name = frame.session, frame.values[variable.slot]
    if name in session.cursors:
        raise DuplicateCursor(f'cursor "{name}" already in use')
    rows, row, table, text = query(frame)
    cursor = Cursor(
        rows,
        session.engine.workspace,
        is_held=False,
        is_scrollable=is_scrollable,
        table=table,
        rows=session.transaction_state.rows,
    )
    cursor.text, cursor.declared = text, lambda: row.composite
    if name is None and variable.is_constant:
        raise ConstantAssigned(f'variable "{variable.name}" is declared CONSTANT')
    if name is None:
        name = f"<unnamed portal {next(_unnamed)}>"
        frame.assign(Target(variable), name, REFCURSOR)
    session.cursors[name] = cursor
    return cursor


def cursor_in(frame: Frame, variable: Variable) -> Cursor:
    """Raises NullValueNotAllowed or UndefinedCursor unless the variable names an open cursor."""
    return cursors.find(frame.sql, _name_in(frame, variable))


def close_cursor(frame: Frame, variable: Variable) -> None:
    cursors.close(frame.sql, _name_in(frame, variable))


def next_row(cursor: Cursor, direction: str = DIRECTIONS[0], how_many: int = 1) -> Row | None:
    """Returns the row that FETCH moves to, if there is one."""
    rows = cursor.fetch(cursor.move(direction, how_many))
    return rows[0] if rows else None


def _name_in(frame: Frame, variable: Variable) -> str:
    require_thread()  # a cursor may compute its rows as they are fetched
    name: str | None = frame.values[variable.slot]
    if name is None:
        raise NullValueNotAllowed(f'cursor variable "{variable.name}" is null')
    return name


class ChangeAtCursor(EmbeddedStatement):
    """UPDATE or DELETE ... WHERE CURRENT OF. `key`: a variable named CURRENT_ROW, for the key of the cursor's row."""

    def __init__(self, statement: Statement, namespace: Namespace, key: Variable) -> None:
        self._name, self._table = cursors.cursor_and_table(statement)
        self._key, self._cursor = key, namespace.find([self._name])
        keyed = cursors.at_row(statement, {"ColumnRef": {"fields": [{"String": {"sval": key.name}}]}})
        super().__init__(keyed, namespace.inner("", key))

    def run(self, frame: Frame) -> tuple[Result, Type]:
        name = self._name if self._cursor is None else _name_in(frame, self._cursor.variable)
        frame.values[self._key.slot] = cursors.current_key(frame.sql, name, self._table)
        frame.types[self._key.slot] = BYTES
        result, row_type = super().run(frame)
        return cursors.settled(frame.sql, name, self.statement, result), row_type
