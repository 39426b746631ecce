"""One run of a PL/pgSQL block: its variables, and the execution of its SQL."""
from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from phantomdb.core.catalog.objects import Table, View
from phantomdb.core.query.builder import type_of_value
from phantomdb.core.query.cancellation import Cancellation
from phantomdb.core.query.errors import (
    NoDataFound, ProgramLimitExceeded, QueryError, SyntaxFailure, TooManyRows, UndefinedColumn,
    UndefinedObject,
)
from phantomdb.core.query.result import Result
from phantomdb.core.query.values.casts import cast
from phantomdb.core.values import Type
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.block_texts import Record, SqlText, Variables
from phantomdb.frontends.sql.datatypes import type_of
from phantomdb.frontends.sql.parse import Node, Statement

MAX_TURNS = 1_000_000                    # iterations of all loops in a run
Run = Callable[["Runner"], None]


class Flow(Exception):
    """A jump: EXIT, CONTINUE or RETURN. `label` names the target loop; "": the innermost."""

    def __init__(self, label: str = "") -> None:
        super().__init__(label)
        self.label = label


class Exit(Flow):
    """EXIT."""


class Continue(Flow):
    """CONTINUE."""


class Return(Flow):
    """RETURN."""


class Runner:
    """`returned`: the value of RETURN; `rows`: the rows of RETURN NEXT and RETURN QUERY."""

    def __init__(self, sql: BaseSqlSession) -> None:
        self.sql = sql
        self.variables = Variables()
        self.variables.is_column = partial(_is_column, sql)
        self.returned: Any = None
        self.rows: list[tuple[Any, ...]] = []
        self.outputs: tuple[str, ...] = ()                   # variables that are the result: OUT, INOUT, TABLE
        self.row_count = 0                                   # of the last statement
        self.errors: list[QueryError] = []                   # those that are being handled
        self.depth = 0
        self._turns = 0
        self._cancellation = Cancellation(sql.session.statement_timeout_s, sql.session.within)

    def close(self) -> None:
        self._cancellation.left()

    # ---------------------------------------------------------------- SQL

    def execute(self, text: SqlText) -> Result:
        """Runs a statement; FOUND says whether it gave or changed any rows."""
        statement, values = text.bound(self.variables)
        return self.sql.step(statement, values)

    def noted(self, result: Result) -> Result:
        """Sets FOUND and ROW_COUNT from `result`, and returns it."""
        self.row_count = len(result) if result.has_rows else max(0, result.row_count)
        self.variables["found"] = self.row_count > 0
        return result

    def value(self, text: SqlText) -> Any:
        """The value of a SELECT with one expression."""
        return self.execute(text).scalar()

    def value_or_record(self, text: SqlText) -> Any:
        """value() of an expression that may choose a whole record, such as COALESCE(NEW, OLD)."""
        choices: list[Record] = []
        value = self.sql.step(*text.bound(self.variables, choices)).scalar()
        return choices[value] if choices and value is not None else value

    def turn(self, more: int = 0) -> None:
        """Called before each iteration of a loop; `more` iterations are known to follow. StatementCancelled,
        StatementTimeout, ProgramLimitExceeded."""
        self._turns += 1
        if self._turns + more > MAX_TURNS:
            raise ProgramLimitExceeded(f"the loops of a block have at most {MAX_TURNS:,} turns")
        if self._turns % 256 == 0:
            self._cancellation.check()

    # ---------------------------------------------------------------- variables

    def declare(self, name: str, type_: str) -> None:
        """UndefinedObject: there is no such type."""
        self.variables[name], self.variables.types[name] = None, self._type(type_)
        if self.variables.types[name] is None:               # of a table's row type: its fields exist from the start
            *schema, table = [part.strip(' "') for part in type_.lower().partition("%")[0].split(".")]
            if isinstance(relation := self.sql.names().find(table, ".".join(schema)), Table):
                self.variables[name] = Record(tuple([column.name for column in relation.columns]),
                                              (None,) * len(relation.columns),
                                              tuple([column.type for column in relation.columns]))

    def _type(self, text: str) -> Type | None:
        """The type that a declaration names; None: a record."""
        path, _, mark = text.lower().partition("%")
        if text.lower() == "record" or mark == "rowtype":
            return None
        if mark == "type":
            *schema, owner, column = [part.strip(' "') for part in path.split(".")] if "." in path else ["", path]
            if owner:
                relation = self.sql.names().table(owner, ".".join(schema))
                if (definition := relation.column(column)) is None:
                    raise UndefinedColumn(f'column "{column}" does not exist', column=column)
                return definition.type
            return self.variables.types.get(column)
        node = Statement(f"SELECT CAST(NULL AS {text})").node["SelectStmt"]["targetList"][0]["ResTarget"]["val"]
        names = self.sql.names()
        try:
            return type_of(node["TypeCast"]["typeName"], names)
        except UndefinedObject:
            if names.find(path.strip('" ')) is not None:     # a table's name is the type of its rows
                return None
            raise

    def assign(self, target: Sequence[str], value: Any, type_: Type | None = None) -> None:
        """Assigns to a variable, or to a field of a record."""
        name, *fields = target
        if name not in self.variables:
            raise SyntaxFailure(f'"{name}" is not a known variable')
        if fields:
            record = self.variables[name]
            if not isinstance(record, Record) or fields[0] not in record:
                raise UndefinedColumn(f'record "{name}" has no field "{fields[0]}"', column=fields[0])
            record[fields[0]] = _converted(value, type_, record.types.get(fields[0]))
        else:
            self.variables[name] = _converted(value, type_, self.variables.types.get(name))

    def assign_row(self, targets: Sequence[Sequence[str]], result: Result, is_strict: bool) -> None:
        """INTO: the first row, or NULLs. NoDataFound, TooManyRows."""
        rows = result.fetchall()
        self.row_count = min(1, len(rows))
        self.variables["found"] = bool(rows)
        if is_strict and len(rows) != 1:
            raise TooManyRows if rows else NoDataFound
        row = rows[0] if rows else (None,) * len(result.names)
        if len(targets) == 1 and len(targets[0]) == 1 and self.is_record(targets[0][0]):
            self.variables[targets[0][0]] = Record(tuple(result.names), row, tuple(result.types))
            return
        for position, target in enumerate(targets):
            has_value = position < len(row)
            self.assign(target, row[position] if has_value else None, result.types[position] if has_value else None)

    def is_record(self, name: str) -> bool:
        return isinstance(self.variables.get(name), Record) or (
            name in self.variables and self.variables.types.get(name, self) is None)


def _is_column(sql: BaseSqlSession, relation: Node, name: str) -> bool:
    found = sql.names().find(relation["relname"], relation.get("schemaname", "")) if relation.get("schemaname") not in (
        "pg_catalog", "information_schema") else None
    return found.column(name) is not None if isinstance(found, Table) else (
        isinstance(found, View) and name in found.column_names)


def _converted(value: Any, source: Type | None, target: Type | None) -> Any:
    if value is None or target is None or source == target:
        return value
    return cast(value, type_of_value(value) if source is None else source, target)
