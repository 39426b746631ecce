"""Cursors: DECLARE, FETCH, MOVE and CLOSE.

A cursor has the rows of the moment of DECLARE. It computes them as they are fetched if it can
(query/executors/rows/paused.py). Otherwise it writes them all to a temporary file, so that they may be more than memory
holds. WITH HOLD always does, and keeps them after the transaction.

    UPDATE ... WHERE CURRENT OF c        the row whose `ctid` the cursor keeps beside its columns
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from functools import cached_property, partial
from itertools import pairwise
from typing import TYPE_CHECKING, cast

from phantomdb.frontends.sql._ext import parameter_values
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding.datatypes import may_change_modifiers
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, with_condition
from phantomdb.query._ext.rows import is_deleted_since
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.errors import (
    CursorNotScrollable,
    DuplicateCursor,
    FeatureNotSupported,
    InvalidCursorState,
    NoActiveTransaction,
    QueryError,
    UndefinedCursor,
)
from phantomdb.query.executors.rows.paused import LazyRows
from phantomdb.query.executors.stored_rows import StoredRows
from phantomdb.query.memory.workspace import Workspace
from phantomdb.query.plans import plan
from phantomdb.query.plans.declared_types import declared_row
from phantomdb.query.result import Result, Row, RowStream, result_of
from phantomdb.query.values import Composite, Type, record
from phantomdb.query.values.coercion import undeclared

if TYPE_CHECKING:
    from phantomdb.frontends.sql.plan_cache import BoundStatement
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction

_BINARY, NO_SCROLL, _HOLD = 0x1, 0x4, 0x20  # of `options`, as in PostgreSQL's parsenodes.h


class Cursor:
    """The rows of a query, numbered from 1, and the current position."""

    def __init__(
        self,
        stream: RowStream | LazyRows,
        workspace: Workspace,
        *,
        is_held: bool,
        is_scrollable: bool,
        table: int = 0,
        rows: RowTransaction | None = None,
    ) -> None:
        """`table`: the id of the table whose rows the query gives, with their keys as the last column; or 0.
        `rows`: those of the transaction in which it opens."""
        self.table = table
        self._mark = rows.transaction.core.mark() if table and rows else 0  # its rows lack the writes after this
        self.is_binary = False  # whether a simple query of the protocol gets binary values
        self.is_in_loop = False  # of a FOR in PL/pgSQL, which goes on after a COMMIT in its body
        self.names, self.types = stream.names, stream.types
        self.declared: Callable[[], Composite | None] = lambda: None  # finds the declared types of those columns
        self._rows = stream if isinstance(stream, LazyRows) else StoredRows(stream, workspace)
        self._is_held, self._is_lasting, self._is_scrollable = is_held, False, is_scrollable
        self.text, self._created = "", datetime.now(UTC)
        self.opened_as: object = None  # _viewer() at DECLARE, unless PostgreSQL would keep the rows, too
        self.deleted: bytes | None = None  # the key of the row that DELETE ... WHERE CURRENT OF has last removed
        self.position = 0  # of the current row; 0: before the first, and one more than there are: after the last

    @cached_property
    def columns(self) -> tuple[tuple[str, ...], tuple[Type, ...]]:
        """(names, types) of the rows that fetch() gives."""
        return (self.names[:-1], self.types[:-1]) if self.table else (self.names, self.types)

    @property
    def count(self) -> int:
        """The number of its rows, all of which are computed for that."""
        self.complete()
        return self._rows.reach(sys.maxsize)

    @cached_property
    def row_type(self) -> Type:
        """The type of a record into which a row is fetched."""
        names, types = self.columns
        if (declared := self.declared()) is None:
            return undeclared(record(names, types))
        return record(names, declared.types[: len(names)])

    def fetch(self, numbers: range) -> list[Row]:
        """Returns the rows that move() has named."""
        if not numbers:
            return []
        forward = numbers[:: numbers.step]
        rows = self._rows.between(forward.start - 1, forward.stop - 1)[:: numbers.step]
        return [row[:-1] for row in rows] if self.table else rows

    def listed(self) -> dict[str, object]:
        """Its row in pg_cursors."""
        return {
            "statement": self.text,
            "is_holdable": self._is_held,
            "is_binary": self.is_binary,
            "is_scrollable": self._is_scrollable,
            "creation_time": self._created,
        }

    def complete(self) -> None:
        """Computes all rows, so that they outlast the transaction."""
        if isinstance(self._rows, LazyRows):
            self._rows.complete()

    def outlives(self, is_committed: bool) -> bool:
        """Returns whether the cursor stays open after the end of a transaction."""
        self._is_lasting = self._is_lasting or (self._is_held and is_committed)
        self._mark = 0
        stays = self._is_lasting or self.is_in_loop
        if not stays and isinstance(self._rows, LazyRows):
            self._rows.close()
        return stays

    def move(self, direction: str, how_many: int, *, is_fetch: bool = True) -> range:
        """Moves as FETCH does, and returns the numbers of the rows that FETCH gives. Without `is_fetch` nobody asks for
        them. Raises CursorNotScrollable, and the errors of the query."""
        at, reach = self.position, self._rows.reach
        if direction == "FETCH_BACKWARD":
            direction, how_many = "FETCH_FORWARD", -how_many
        is_run = direction == "FETCH_FORWARD" and how_many != 0
        if direction != "FETCH_ABSOLUTE":
            wanted = max(at + how_many, 0)
        else:
            wanted = how_many if how_many >= 0 else max(reach(sys.maxsize) + 1 + how_many, 0)
        if not self._is_scrollable and (wanted < at or wanted == at == reach(at)):
            raise CursorNotScrollable("cursor can only scan forward; declare it with SCROLL")
        last = reach(wanted, how_many if is_run and is_fetch and how_many > 0 else 1)
        self.position = target = min(wanted, last + 1)
        if not is_run:
            return range(target, target + (0 < target <= last))
        return range(at + 1, last + 1) if how_many > 0 else range(at - 1, max(target - 1, 0), -1)

    def row_key(self) -> bytes | None:
        """Returns the key of the current row, or None if the cursor is not on a row."""
        at = self.position
        return cast(bytes, self._rows.between(at - 1, at)[0][-1]) if 0 < at == self._rows.reach(at) else None

    def has_lost(self, rows: RowTransaction, row_key: bytes) -> bool:
        """Whether the transaction has deleted one of the cursor's rows, or given it another key. A row that has
        `row_key` now is then another one."""
        key = bytes([ROWS_PREFIX]) + rows.unguarded.layout(self.table).key_of(row_key)
        return is_deleted_since(rows.transaction.core, key, self._mark)


def run(sql: BaseSqlSession, statement: Statement, parameters: Parameters) -> Result:
    """Runs DECLARE, FETCH, MOVE or CLOSE."""
    node = statement.node
    if "DeclareCursorStmt" in node:
        return _declare(sql, statement, node["DeclareCursorStmt"], parameters)
    return _fetch(sql, node["FetchStmt"]) if "FetchStmt" in node else _close(sql, node["ClosePortalStmt"])


def _declare(sql: BaseSqlSession, statement: Statement, node: pg.DeclareCursorStmt, parameters: Parameters) -> Result:
    """Runs DECLARE name CURSOR FOR query. Raises DuplicateCursor, NoActiveTransaction, and errors of the query."""
    if node["options"] & _BINARY and not sql.configuration.converts_text:
        raise FeatureNotSupported("BINARY cursors outside PostgreSQL's protocol", position=location_of(node["query"]))
    # The query has a text of its own, so that cursors of other names find its plan.
    start = next(after[1] for token, after in pairwise(statement.tokens) if token[0].upper() == "FOR")
    text, opening = statement.between(start), partial(declare, sql, node["portalname"], options=node["options"])
    try:
        cursor = (None if parameters else sql.with_lifted(text, opening)) or opening(Statement(text), parameters)
    except QueryError as error:
        if error.position is not None and error.is_placed:
            error.position += cast(int, statement.position(start)) - 1
        raise
    cursor.text = statement.text
    cursor.opened_as = None if node["options"] & _HOLD else _viewer(sql.session)
    return Result(tag="DECLARE CURSOR")


def declare(sql: BaseSqlSession, name: str, query: Statement, parameters: Parameters, options: int = 0) -> Cursor:
    """Opens a cursor. Raises DuplicateCursor, NoActiveTransaction, and errors of the query."""
    session = sql.session
    if name in session.cursors:
        raise DuplicateCursor(f'cursor "{name}" already exists')
    is_held = bool(options & _HOLD)
    if not is_held and not session.in_transaction:
        raise NoActiveTransaction("DECLARE CURSOR can only be used in transaction blocks, or WITH HOLD")
    query, table = _with_keys(sql, query, parameters)
    begun = None if is_held else _paused(sql, query, parameters)
    new_cursor = partial(
        Cursor,
        workspace=session.engine.workspace,
        rows=session.transaction_state.rows,
        is_held=is_held,
        is_scrollable=not options & NO_SCROLL,
        table=table,
    )
    cursor = sql.stream(query, new_cursor, parameters) if begun is None else new_cursor(begun)
    has_modifiers = any(type_.innermost.has_modifiers for type_ in cursor.types)
    if has_modifiers and query.kind == "SelectStmt":
        cursor.declared = partial(_declared, query.node, sql.bind(query, parameters), sql.names().catalog)
    cursor.is_binary, cursor.text = bool(options & _BINARY), query.text.rstrip()
    if session.in_transaction or cursor.outlives(is_committed=True):
        session.cursors[name] = cursor
    return cursor


def _declared(query: pg.Node, bound: BoundStatement, catalog: Catalog) -> Composite | None:
    return None if may_change_modifiers(query) else declared_row(bound.statement, catalog.view_types).composite


def _paused(sql: BaseSqlSession, query: Statement, parameters: Parameters) -> LazyRows | Result | None:
    """Returns Session.paused() of a query."""

    def begin(bound: BoundStatement) -> LazyRows | Result | None:
        if not isinstance(bound.statement, plan.Query):
            return None
        values = parameter_values(bound.keys, parameters)
        return sql.session.paused(bound.statement, values, bound.used, bound.version)

    return sql.bound(query, parameters, begin) if query.kind == "SelectStmt" and not query.is_select_into else None


# Clauses that make other rows of the table's rows.
_OTHER_ROWS = frozenset("distinctClause groupClause havingClause valuesLists withClause intoClause".split())


def _relations(sources: list[pg.Node]) -> Iterator[pg.RangeVar]:
    for source in sources:
        if "RangeVar" in source:
            yield source["RangeVar"]
        elif join := source.get("JoinExpr"):
            yield from _relations([join["larg"], join["rarg"]])


def _alias(relation: pg.RangeVar) -> str:
    return relation.get("alias", {}).get("aliasname", relation["relname"])


def _ctid(relation: pg.RangeVar) -> pg.Node:
    return {"ColumnRef": {"fields": [{"String": {"sval": _alias(relation)}}, {"String": {"sval": "ctid"}}]}}


def _scanned(query: Statement) -> pg.RangeVar | None:
    """The relation on whose rows a cursor stands: the query's only one, or the only one behind FOR UPDATE OF."""
    body = query.node.get("SelectStmt", {})
    sources = body.get("fromClause", [])
    if _OTHER_ROWS & body.keys() or "larg" in body:
        return None
    if len(sources) == 1 and "RangeVar" in sources[0]:
        return sources[0]["RangeVar"]
    clauses = [clause["LockingClause"] for clause in body.get("lockingClause", [])]
    locked = {item["RangeVar"]["relname"] for clause in clauses for item in clause.get("lockedRels", [])}
    return next((relation for relation in _relations(sources) if locked == {_alias(relation)}), None)


def with_row_keys(query: Statement) -> Statement | None:
    """Returns the query with the `ctid` of each row as its last column, or None if its rows cannot be those of one
    table."""
    if (relation := _scanned(query)) is None:
        return None
    body = query.node["SelectStmt"]
    key: pg.Node = {"ResTarget": {"val": _ctid(relation)}}
    keyed = query.inner({"SelectStmt": {**body, "targetList": [*body.get("targetList", []), key]}})
    keyed.text += " "  # plans are found by text, and this one has more columns
    keyed.asks_system_columns = True
    return keyed


def orders_by_position(query: Statement) -> bool:
    """Returns whether ORDER BY has a number. It must not mean the key, so the query without that has to be valid."""
    return any("A_Const" in item["SortBy"]["node"] for item in query.node["SelectStmt"].get("sortClause", []))


def table_read_by(sql: BaseSqlSession, query: Statement) -> int:
    """Returns the id of the relation of a query that with_row_keys() accepts. Raises a QueryError if that is no
    table."""
    relation = _scanned(query)
    assert relation is not None
    return sql.names().table(relation["relname"], relation.get("schemaname", "")).id


def _with_keys(sql: BaseSqlSession, query: Statement, parameters: Parameters) -> tuple[Statement, int]:
    """Returns the query with the `ctid` of each row, and the id of its table. If its rows are not those of one table,
    it returns the query as it is, and 0."""
    if (keyed := with_row_keys(query)) is None:
        return query, 0
    try:
        table = table_read_by(sql, query)
        sql.bind(keyed, parameters)
        if orders_by_position(query):
            sql.bind(query, parameters)
    except QueryError:  # a view, an aggregate, parameters
        return query, 0
    return keyed, table


def current_key(sql: BaseSqlSession, name: str, table: pg.RangeVar) -> bytes | None:
    """Returns the key of the row that a cursor over the table is on, or None if that row has left it. May raise
    UndefinedCursor or InvalidCursorState."""
    cursor = find(sql, name)
    if cursor.table != sql.names().relation(table["relname"], table.get("schemaname", "")).id:
        raise InvalidCursorState(f'cursor "{name}" is not a simply updatable scan of table "{table["relname"]}"')
    key = cursor.row_key()
    if key is None:
        raise InvalidCursorState(f'cursor "{name}" is not positioned on a row')
    rows = sql.session.transaction_state.rows
    return None if rows is not None and cursor.has_lost(rows, key) else key


def _change(statement: Statement) -> pg.UpdateStmt | pg.DeleteStmt:
    return statement.node.get("UpdateStmt") or statement.node["DeleteStmt"]


def cursor_and_table(statement: Statement) -> tuple[str, pg.RangeVar]:
    """Returns the names of the cursor and of the table in UPDATE or DELETE ... WHERE CURRENT OF."""
    change = _change(statement)
    return change["whereClause"]["CurrentOfExpr"]["cursor_name"], change["relation"]


def at_row(statement: Statement, key: pg.Node) -> Statement:
    """Returns an UPDATE or DELETE of the row whose key is the value of an expression."""
    same: pg.Node = {
        "A_Expr": {
            "kind": "AEXPR_OP",
            "name": [{"String": {"sval": "="}}],
            "lexpr": _ctid(_change(statement)["relation"]),
            "rexpr": key,
        }
    }
    keyed = statement.inner(with_condition(statement.node, same))
    keyed.asks_system_columns = True
    return keyed


def at_current(sql: BaseSqlSession, statement: Statement, parameters: Parameters) -> tuple[Statement, Parameters]:
    """Returns UPDATE or DELETE ... WHERE CURRENT OF, by the key of the row. Raises as current_key()."""
    key = current_key(sql, *cursor_and_table(statement))
    keyed = at_row(statement, {"ParamRef": {"number": len(statement.parameters) + 1}})
    if isinstance(parameters, Mapping):
        keyed.parameters = (*statement.parameters, "")
        return keyed, {**parameters, "": key}
    keyed.parameters = (*statement.parameters, len(parameters))
    return keyed, [*parameters, key]


def settled(sql: BaseSqlSession, name: str, statement: Statement, result: Result) -> Result:
    """Returns the result of a change WHERE CURRENT OF a cursor. Raises FeatureNotSupported if the change is lost: a row
    that has left its key may have another, to which PostgreSQL would follow it."""
    cursor, rows = sql.session.cursors.get(name), sql.session.transaction_state.rows
    if not isinstance(cursor, Cursor) or (key := cursor.row_key()) is None or key == cursor.deleted:
        return result
    if result.row_count:
        cursor.deleted = key if statement.kind == "DeleteStmt" else cursor.deleted
    elif (
        rows is None
        or cursor.has_lost(rows, key)
        or rows.unguarded.get(rows.unguarded.layout(cursor.table), key) is None
    ):
        raise FeatureNotSupported(
            f'the row of cursor "{name}" is deleted, or has a new primary key to which a cursor does not follow it; '
            "name the row by its key"
        )
    return result


def _viewer(session: Session) -> object:
    """What a policy may ask of a session. PostgreSQL asks at each FETCH, but here rows are computed ahead."""
    return session.identity.user, {name: value for name, value in session.settings.values.items() if "." in name}


def _fetch(sql: BaseSqlSession, node: pg.FetchStmt) -> Result:
    """Runs FETCH and MOVE. Raises UndefinedCursor or CursorNotScrollable."""
    cursor = find(sql, node["portalname"])
    if cursor.opened_as is not None and cursor.opened_as != _viewer(sql.session):
        raise InvalidCursorState(
            f'cursor "{node["portalname"]}" has the rows of the role and settings of its DECLARE; declare it again'
        )
    numbers = cursor.move(node["direction"], node.get("howMany", 0), is_fetch="ismove" not in node)
    if "ismove" in node:
        return Result(tag="MOVE", row_count=len(numbers))
    return result_of(*cursor.columns, cursor.fetch(numbers), "FETCH")


def _close(sql: BaseSqlSession, node: pg.ClosePortalStmt) -> Result:
    """Runs CLOSE name and CLOSE ALL."""
    if "portalname" not in node:
        for name, cursor in sql.session.cursors.items():
            _require_free(name, cursor)
        sql.session.cursors.clear()
        return Result(tag="CLOSE CURSOR ALL")
    close(sql, node["portalname"])
    return Result(tag="CLOSE CURSOR")


def close(sql: BaseSqlSession, name: str) -> None:
    """May raise UndefinedCursor or InvalidCursorState."""
    _require_free(name, find(sql, name))
    del sql.session.cursors[name]


def _require_free(name: str, cursor: object) -> None:
    if isinstance(cursor, Cursor) and cursor.is_in_loop:
        raise InvalidCursorState(f'cannot close cursor "{name}" inside the FOR loop over it')


def find(sql: BaseSqlSession, name: str) -> Cursor:
    cursor = sql.session.cursors.get(name)
    if not isinstance(cursor, Cursor):
        raise UndefinedCursor(f'cursor "{name}" does not exist')
    return cursor
