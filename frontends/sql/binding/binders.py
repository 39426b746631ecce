"""The state and the entry points of the two binders that call each other: a query contains expressions, and an
expression may contain a query.

The modules for clauses and kinds of expressions (from_clause.py, calls.py, rows.py, ...) recurse through these base
classes. `QueryBinder` (queries.py) and `ExpressionBinder` (expressions.py) implement them, and dispatch to those
modules.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, NamedTuple, Self

from msgspec.structs import replace

from phantomdb.frontends.sql._ext import are_alike
from phantomdb.frontends.sql.binding.clauses import Clause
from phantomdb.frontends.sql.binding.scope import Scope, Variables
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.query.errors import FeatureNotSupported, StatementTooComplex, UndefinedFunction
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, is_untyped
from phantomdb.query.plans.members import with_names_shown
from phantomdb.query.support.long_calls import check_call
from phantomdb.query.values import BOOL, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.resolving.meanings import Meanings
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.objects import Function, SchemaObject
    from phantomdb.query.context import Configuration
    from phantomdb.query.sessions.session import Session

CommonTable = tuple[int, tuple[str, ...], tuple[Type, ...]]  # number, names and types of the columns
# The operators of text_pattern_ops compare texts whatever their collation. They are bound as the ordinary comparisons,
# which an index serves.
BY_BYTES = {"~<~": "<", "~<=~": "<=", "~>=~": ">=", "~>~": ">"}
MAX_COPIES = 1024  # see repeating()


class Running(NamedTuple):
    """The run for which a statement is bound. `values`: of $1, $2, ...; empty if it is only described."""

    session: Session
    values: Sequence[object] = ()


class BaseQueryBinder(ABC):
    """The state that all queries of one statement share. `as_of`: its timestamps, by the locations of the tables'
    names."""

    def __init__(
        self, builder: Builder, names: Names, as_of: dict[int, pg.Node] | None = None, *, may_have_effects: bool = False
    ) -> None:
        self.builder, self.names = builder, names
        builder.extensions, builder.find_configuration = frozenset(names.extensions), names.search_configuration
        builder.set_default_collation(names.database.collation)
        self.may_have_effects = may_have_effects  # lock and change rows; False for plans that the catalog stores
        self.as_of = dict(as_of or {})
        self.past: dict[int, Names] = {}  # by the locations of AS OF: names at that timestamp
        self.common: list[dict[str, CommonTable]] = []  # WITH, innermost last
        self.without_returning: set[int] = set()  # the numbers of changes in WITH that cannot be read
        self.untyped: dict[int, plan.Literal | plan.Parameter] = {}  # output columns that were quoted literals
        self.asks_system_columns = False  # the text names ctid or xmax
        self.makes_table = False  # its outputs declare the columns of a new table or view, or the fields of a record
        self.meanings: Meanings | None = None  # see noting()
        self.variables: Variables | None = None  # of the routine that the statement belongs to
        self.calls_routines = False  # it may call a user's function
        self.inlined_functions: list[Function] = []
        self.configuration: Configuration | None = None  # the session's settings, for definitions
        self.running: Running | None = None  # None: the plan will be stored
        self.opened_frames: list[object] = []  # the files and data frames that the plan reads (frames.py)
        self._last_table = 0
        self._copies: list[int] = []  # of the operands that are being bound, innermost last

    @contextmanager
    def noting(self) -> Iterator[Meanings]:
        """Surrounds the binding of a definition, and gives what its names and constants turn out to mean."""
        from phantomdb.frontends.sql.resolving.meanings import Meanings

        self.meanings = meanings = Meanings()
        self.builder.on_typed = meanings.typed.__setitem__
        try:
            yield meanings
        finally:
            self.meanings = self.builder.on_typed = None

    def note_object(self, node: object, item: SchemaObject | None) -> None:
        if self.meanings is not None and item is not None:
            self.meanings.objects[node] = item

    @contextmanager
    def repeating(self, copies: int) -> Iterator[None]:
        """Surrounds the binding of an operand that the plan will hold `copies` times, as that of BETWEEN. Nested ones
        multiply, so a short text could make a plan of any size: that raises StatementTooComplex. The largest factor is
        not counted, so that one list may have any length."""
        check_call()
        self._copies.append(copies)
        try:
            if math.prod(self._copies) > MAX_COPIES * max(self._copies):
                raise StatementTooComplex(
                    "BETWEEN, CASE or comparisons of rows are nested too deeply in each other's operands; "
                    "compute the inner value in a query of WITH"
                )
            yield
        finally:
            self._copies.pop()

    @abstractmethod
    def bind(self, node: pg.Node, outer: Scope | None = None) -> plan.Query:
        """Binds SELECT, VALUES, TABLE, or a set operation such as UNION."""

    @abstractmethod
    def change(self, node: pg.Node) -> plan.Change:
        """Binds an INSERT, UPDATE, DELETE or MERGE inside a query."""

    @abstractmethod
    def common_tables(self, clause: pg.WithClause | None, outer: Scope | None) -> tuple[list[plan.CommonTable], int]:
        """Returns (queries of WITH, number of queries around it). Their names are known until the caller cuts `common`
        back to that number."""

    def common_table(self, name: str) -> CommonTable | None:
        for tables in reversed(self.common):
            if name in tables:
                return tables[name]
        return None

    def new_table(self) -> int:
        self._last_table += 1
        return self._last_table

    def statement(self, node: pg.Node) -> plan.Query | plan.Change:
        """Binds a whole query, or a change of rows."""
        return with_names_shown(self.resolve_types(self.bind(node)) if "SelectStmt" in node else self.change(node))

    def subquery(self, node: pg.Node, binder: BaseExpressionBinder) -> plan.Query:
        """Binds a query inside an expression; it may name columns of the scope that the expression stands in."""
        scope = binder.scope
        before, scope.clause = scope.clause, binder.clause
        try:
            return self.bind(node, scope)
        finally:
            scope.clause = before

    def require_as_of_used(self) -> None:
        """Raises FeatureNotSupported if, at the end of a statement, an AS OF has not found its table."""
        for location in self.as_of:
            raise FeatureNotSupported(
                "AS OF SYSTEM TIME here; it stands behind the name of a table that is read", position=location
            )

    def converted(self, query: plan.Query, types: Sequence[Type]) -> tuple[plan.Node, tuple[plan.Column, ...]]:
        """Returns the query's plan with its columns as `types`."""
        items, columns = list[plan.Item](), list[plan.Column]()
        changed = False
        for column, type_ in zip(query.columns, types, strict=True):
            value = self.builder.cast(self.untyped.get(column.id, column), type_, is_explicit=False)
            if value is column and column not in columns:
                items.append(plan.Item(column, column))
                columns.append(column)
            else:
                output = self.builder.column(type_, column.name)
                items.append(plan.Item(output, value))
                columns.append(output)
                changed = True
        return (plan.Project(query.plan, tuple(items)) if changed else query.plan), tuple(columns)

    def resolve_types(self, query: plan.Query) -> plan.Query:
        """Returns the query in which the outputs that are quoted literals have become text."""
        if not self.untyped or not any(column.id in self.untyped for column in query.columns):
            return query
        types = [self.builder.resolve_type(self.untyped.get(column.id, column)).type for column in query.columns]
        node, columns = self.converted(query, types)
        return replace(query, plan=node, columns=columns)


class BaseExpressionBinder(ABC):
    """The scope and the clause in which expressions are bound. `windows`: WINDOW name AS (...)."""

    def __init__(
        self, queries: BaseQueryBinder, scope: Scope, clause: Clause, windows: dict[str, pg.WindowDef] | None = None
    ) -> None:
        self.queries, self.scope, self.clause = queries, scope, clause
        self.builder: Builder = queries.builder
        self.windows = windows or {}

    @abstractmethod
    def bind(self, node: pg.Node) -> plan.Expression:
        """Binds an expression. A literal may still be untyped."""

    def within(self, clause: Clause) -> Self:
        return self.__class__(self.queries, self.scope, clause, self.windows)

    def bind_typed(self, node: pg.Node) -> plan.Expression:
        return self.builder.resolve_type(self.bind(node))

    def condition(self, node: pg.Node, where: str = "") -> plan.Expression:
        """Binds a boolean expression. `where`: the keyword that errors name, if it is not that of the clause."""
        value = self.bind(node)
        if value.type is BOOL:  # a location takes a walk over the whole node
            return value
        return self.builder.condition(value, where or self.clause.name, location_of(node))

    def bind_all(self, nodes: Sequence[pg.Node]) -> list[plan.Expression]:
        return [self.bind(node) for node in nodes]

    def by_bytes(self, operator: str, operand: plan.Expression, position: int | None) -> plan.Expression:
        """Returns an operand of one of BY_BYTES under COLLATE "C". Raises UndefinedFunction if it is no text."""
        if not (is_untyped(operand) or operand.type.is_text or operand.type.name == "citext"):
            raise UndefinedFunction(f"operator does not exist: {operator} for {operand.type}", position=position)
        collation = self.queries.names.collation([{"String": {"sval": "C"}}])
        if is_untyped(operand):  # it must still take the type of the other side
            collation = replace(collation, overrides_default=False)
        return self.builder.collate(operand, collation, position)

    def sort_key(self, node: pg.Node, expression: plan.Expression | None = None) -> plan.SortKey:
        """Binds an item of ORDER BY; `expression`: its value, if that is bound already."""
        body = node["SortBy"]
        if expression is None:
            expression = self.bind_typed(body["node"])
        is_descending = body["sortby_dir"] == "SORTBY_DESC"
        if body["sortby_dir"] == "SORTBY_USING":
            operator = names_of(body["useOp"])[-1]
            if operator in ("~<~", "~>~"):
                operator, expression = BY_BYTES[operator], self.by_bytes(operator, expression, body.get("location"))
            if operator not in ("<", ">"):
                raise FeatureNotSupported(f"ORDER BY ... USING {operator}", position=body.get("location"))
            is_descending = operator == ">"
        nulls = body["sortby_nulls"]
        return plan.SortKey(
            expression,
            is_descending,
            is_descending if nulls == "SORTBY_NULLS_DEFAULT" else nulls == "SORTBY_NULLS_FIRST",
        )


class ValuesColumn:
    """Binds the cells of one column of VALUES, from top to bottom, by `bind`.

    Mappers write thousands of rows in which a cell is the one above it again, or that with another parameter. Such a
    cell is made from the one above, which costs a fraction of binding it."""

    def __init__(self, queries: BaseQueryBinder, bind: Callable[[pg.Node], plan.Expression]) -> None:
        self._builder, self._bind = queries.builder, bind
        self._has_plain_parameters = queries.variables is None and not queries.builder.same_parameters
        self._is_noted = queries.meanings is not None
        self._above: tuple[pg.Node, plan.Expression] | None = None
        self._asked: Type | None = None  # the type that the cell above has asked of its parameter

    def bind(self, node: pg.Node) -> plan.Expression:
        if self._above is not None and (cell := self._from_above(node, *self._above)) is not None:
            return cell
        asked = self._builder.asked_types
        asked_count, cell = len(asked), self._bind(node)
        if isinstance(leaf := _without_casts(cell), plan.Parameter):
            self._asked = asked.get(leaf.index)
            is_model = self._has_plain_parameters and (self._asked is None or len(asked) > asked_count)
        else:
            is_model = isinstance(leaf, plan.Literal | plan.Default)
        self._above = (node, cell) if is_model and not self._is_noted else None
        return cell

    def _from_above(self, node: pg.Node, above: pg.Node, cell: plan.Expression) -> plan.Expression | None:
        while "TypeCast" in node and "TypeCast" in above:
            if not are_alike(node["TypeCast"]["typeName"], above["TypeCast"]["typeName"]):
                return None
            node, above = node["TypeCast"]["arg"], above["TypeCast"]["arg"]
        if "ParamRef" in node and "ParamRef" in above:
            return self._builder.with_other_parameter(cell, node["ParamRef"].get("number", 0) - 1, self._asked)
        if "A_Const" in node and "A_Const" in above:
            return cell if are_alike(node["A_Const"], above["A_Const"]) else None
        return cell if "SetToDefault" in node and "SetToDefault" in above else None


def _without_casts(expression: plan.Expression) -> plan.Expression:
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    return expression
