"""The operators of relational algebra, for a frontend that puts a plan together. Builder adds typed expressions.

An operator that would change nothing is left out, so a caller passes on what a request may or may not have.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

from phantomdb.query._ext.values import EXACT, LONG, NUMBER
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import outputs
from phantomdb.query.values import BIGINT, BOOL, DOUBLE, Type, array, row

Rows = tuple[plan.Node, tuple[plan.Column, ...]]  # a node, and those of its outputs that count


class NodeBuilder:
    """Builds the nodes of one statement, and numbers its columns."""

    _last_column = 0

    def column(self, type_: Type, name: str = "") -> plan.Column:
        """A new column."""
        self._last_column += 1
        return plan.Column(type_, self._last_column, name)

    def columns(self, types: Sequence[Type], names: Sequence[str]) -> list[plan.Column]:
        """A new column for each type and name."""
        first, self._last_column = self._last_column + 1, self._last_column + len(types)
        return list(map(plan.Column, types, range(first, first + len(types)), names))

    @cached_property
    def _sizes(self) -> dict[int, tuple[plan.Expression, int]]:
        """By id, with the expression itself, which keeps the id taken."""
        return {}

    def size(self, expression: plan.Expression | None) -> int:
        """The number of terms when written out. Several places may share a part as one object, which counts each
        time."""
        if expression is None:
            return 0
        cached = self._sizes.get(id(expression))
        if cached is None:
            match expression:
                case plan.Call(arguments=parts):
                    pass
                case plan.Cast(argument=part):
                    parts = (part,)
                case plan.Case(branches=branches, default=default):
                    parts = *(part for branch in branches for part in branch), default
                case _:
                    parts = ()
            cached = self._sizes[id(expression)] = expression, 1 + sum(map(self.size, parts))
        return cached[1]

    @staticmethod
    def row_type(columns: Sequence[plan.Column]) -> Type:
        """The type of a row of these columns as one value."""
        return row(tuple([column.type for column in columns]))

    @staticmethod
    def both(*conditions: plan.Expression | None) -> plan.Expression | None:
        """The AND of the conditions that are not None."""
        present = [condition for condition in conditions if condition is not None]
        if len(present) < 2:
            return present[0] if present else None
        return plan.Call(BOOL, "and", tuple(present))

    @staticmethod
    def all_of(*conditions: plan.Expression) -> plan.Expression:
        """The AND of the conditions; true if there are none."""
        if len(conditions) < 2:
            return conditions[0] if conditions else plan.TRUE
        return plan.Call(BOOL, "and", conditions)

    @staticmethod
    def either(*conditions: plan.Expression) -> plan.Expression:
        """The OR of the conditions; false if there are none."""
        if len(conditions) < 2:
            return conditions[0] if conditions else plan.FALSE
        return plan.Call(BOOL, "or", conditions)

    @staticmethod
    def negate(condition: plan.Expression) -> plan.Call:
        return plan.Call(BOOL, "not", (condition,))

    # ---------------------------------------------------------------- fields of documents

    @staticmethod
    def exact_field(document: plan.Expression, path: tuple[str, ...], type_: Type) -> plan.Expression:
        """The field at a path. Reading a value of any other kind, even an equal number, raises FieldMismatch."""
        return plan.Field(type_, document, path, EXACT)

    @staticmethod
    def integer_field(document: plan.Expression, path: tuple[str, ...]) -> tuple[plan.Expression, plan.Expression]:
        """A field of integers of either stored width: its value, and whether it is stored as a long."""
        return plan.Field(BIGINT, document, path, LONG), plan.Field(BOOL, document, path, LONG)

    @staticmethod
    def number_field(document: plan.Expression, path: tuple[str, ...]) -> tuple[plan.Expression, plan.Expression]:
        """A field of integers and doubles: its value as a double, and whether it is an integer."""
        return plan.Field(DOUBLE, document, path, NUMBER), plan.Field(BOOL, document, path, NUMBER)

    # ---------------------------------------------------------------- sources

    @staticmethod
    def one_row() -> plan.Node:
        """The single empty row of a query without tables."""
        return plan.Values((), ((),))

    @staticmethod
    def scan(table: int, columns: Mapping[int, plan.Column], as_of: plan.Expression | None = None) -> plan.Node:
        """All rows of a table. `columns`: the outputs, by the ids of stored columns and ROW_KEY."""
        return plan.Scan(table, tuple(map(plan.ScanColumn, columns.values(), columns)), as_of)

    @staticmethod
    def look_up(table: int, columns: Mapping[int, plan.Column], keys: plan.Expression) -> plan.Node:
        """scan() for the rows at an array of ROW_KEYs, in its order."""
        return plan.RowsByKey(table, tuple(map(plan.ScanColumn, columns.values(), columns)), keys)

    # ---------------------------------------------------------------- operators

    @staticmethod
    def filter(node: plan.Node, condition: plan.Expression | None) -> plan.Node:
        return node if condition is None else plan.Filter(node, condition)

    @staticmethod
    def limit(node: plan.Node, count: plan.Expression | None, offset: plan.Expression | None = None) -> plan.Node:
        return node if count is None and offset is None else plan.Limit(node, count, offset)

    @staticmethod
    def project(node: plan.Node, items: Iterable[plan.Item]) -> plan.Node:
        """The items, and none of the node's own outputs."""
        return plan.Project(node, tuple(items))

    @staticmethod
    def group(node: plan.Node, keys: Iterable[plan.Item], aggregates: Iterable[plan.Item]) -> plan.Node:
        """A row for each group of equal keys. Without keys there is one row, also for no input."""
        return plan.Aggregate(node, tuple(keys), tuple(aggregates))

    @staticmethod
    def extend(node: plan.Node, items: Sequence[plan.Item]) -> plan.Node:
        """The outputs of the node, and then the items."""
        return plan.Project(node, (*[plan.Item(kept, kept) for kept in outputs(node)], *items)) if items else node

    @staticmethod
    def join(left: plan.Node, right: plan.Node, condition: plan.Expression, *, keeps_left: bool = False) -> plan.Node:
        """An inner join, or with `keeps_left` a left outer one."""
        return plan.Join(plan.JoinKind.LEFT if keeps_left else plan.JoinKind.INNER, left, right, condition)

    @staticmethod
    def unnest(left: plan.Node, elements: plan.Expression, element: plan.Column) -> plan.Node:
        """Each row once for each of the `elements` of an array that it has."""
        return plan.Join(plan.JoinKind.CROSS, left, plan.TableFunction("unnest", (elements,), (element,)), None, True)

    @staticmethod
    def distinct_on(node: plan.Node, on: Sequence[plan.Expression], order: Sequence[plan.SortKey]) -> plan.Node:
        """Of the rows with equal values in `on`, the first in the order."""
        return plan.Distinct(node, outputs(node), tuple(on), tuple(order))

    @staticmethod
    def number_rows(node: plan.Node, number: plan.Column, order: Sequence[plan.SortKey] = ()) -> plan.Node:
        """Adds the column `number`: each row's position in the order, from 1."""
        call = plan.WindowCall(BIGINT, plan.AggregateCall(BIGINT, "row_number", ()), (), tuple(order))
        return plan.Window(node, (plan.Item(number, call),))

    def union_all(self, left: Rows, right: Rows) -> Rows:
        """The rows of both, whose columns have equal types by position."""
        (first, own), (second, other) = left, right
        columns = tuple([self.column(column.type, column.name) for column in own])
        return plan.SetOperation(plan.SetKind.UNION, True, first, second, columns, own, other), columns

    # ---------------------------------------------------------------- subqueries

    @staticmethod
    def exists(node: plan.Node) -> plan.Expression:
        return plan.Subquery(BOOL, plan.SubqueryKind.EXISTS, node, ())

    @staticmethod
    def scalar(node: plan.Node, column: plan.Column) -> plan.Expression:
        """The column's value in the node's only row; NULL if it has none."""
        return plan.Subquery(column.type, plan.SubqueryKind.SCALAR, node, (column,))

    def nest(self, node: plan.Node, columns: Sequence[plan.Column]) -> plan.Expression:
        """All rows of the node as one value: a list of tuples, in their order."""
        return plan.Subquery(array(self.row_type(columns)), plan.SubqueryKind.ROWS, node, tuple(columns))
