"""Adds to a plan the scale of each row's numeric, wherever it shows, so that DuckDB gives the row executor's digits.

    SELECT sum(amount)        ->      SELECT sum(amount), max(scale of amount)
    SELECT amount::text       ->      SELECT amount, written with its scale

Digits show in results, in texts and JSON, and in quotients and roots, whose operands' scales decide how they are
rounded. Comparisons, sorts and casts to other numbers need only the values. The scale of a column is a column of its
own, which every node between its origin and its use passes on.

Where no scale can be computed, as for the elements of an array, the row executor runs that part of the query.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import count
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.planning.averages import is_average, passed, quotient_of
from phantomdb.query.planning.digits import (
    WIDENING,
    FixedScales,
    chosen_arguments,
    is_constant,
    is_free,
    shows_digits,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import BATCHES, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, walk, with_parts
from phantomdb.query.values import BOOL, INT, Type, array, decimal

T = TypeVar("T")
MOST_STEPS = 20_000  # each level of nested quotients triples the text of a scale
_NULL = plan.Literal(INT, None)


class UnknownScale(FeatureNotSupported):
    """The row executor has to run the query, even in a session that has chosen the other."""

    def __init__(self, message: str = "the vector executor cannot give the digits of a numeric here") -> None:
        super().__init__(message)


class WithScale(plan.Expression, frozen=True):
    """A numeric with its own digits, for a Python definition, a cast to text, or a nested row."""

    value: plan.Expression
    scale: plan.Expression


class ScaleOf(plan.Expression, frozen=True):
    """The scale of what a call or a cast gives, for which its definition runs."""

    value: plan.Expression


class Scaled(Struct, frozen=True):
    """A plan with scales."""

    tree: plan.Node
    of_result: dict[int, int | plan.Column]  # by the position of each column that is a numeric without a declared one
    of_columns: dict[int, plan.Column]  # by id. A scan must give those of its columns


def with_scales(query: plan.Query, of_constant: Callable[[plan.Expression], int | None], ids: Iterator[int]) -> Scaled:
    """`of_constant` gives the scale of an expression that depends on no row, and `ids` those of new columns. Raises
    UnknownScale if a scale that shows cannot be computed."""
    if not any(isinstance(part, plan.Expression) and is_free(part.type) for part in walk(query.plan)):
        return Scaled(query.plan, {}, {})
    try:
        rewriter = _Rewriter(FixedScales(query.plan, of_constant), ids)
        of_result = {at: rewriter.of_result(column) for at, column in enumerate(query.columns) if is_free(column.type)}
        return Scaled(rewriter.node(query.plan), of_result, rewriter.wanted)
    except RecursionError:
        raise UnknownScale from None


def has_known_scales(query: plan.Query) -> bool:
    """Whether with_scales() succeeds, unless the digits of constants decide that."""
    try:
        with_scales(query, lambda _constant: 0, count(-1, -1))
    except UnknownScale:
        return False
    return True


class _Rewriter:
    """Goes from a plan's result to its scans, so that each node knows the scales that are `wanted` of it."""

    def __init__(self, fixed: FixedScales, ids: Iterator[int]) -> None:
        self.wanted: dict[int, plan.Column] = {}  # by the id of a numeric column: that of its scale
        self._fixed, self._ids, self._steps = fixed, ids, 0
        self._tables: dict[int, plan.CommonTable] = {}
        self._averages: dict[int, plan.Expression] = {}  # by the id of a column: the quotient that has its scale

    def of_result(self, column: plan.Column) -> int | plan.Column:
        scale = self._fixed.of(column)
        return self._want(column) if scale is None else max(scale, 0)

    def _new(self, type_: Type) -> plan.Column:
        return plan.Column(type_, next(self._ids))

    def _want(self, column: plan.Column) -> plan.Column:
        if column.type.element is not None:
            raise UnknownScale
        if column.id not in self.wanted:
            self.wanted[column.id] = self._new(INT)
        return self.wanted[column.id]

    def _places(self, columns: Sequence[plan.Column]) -> list[int]:
        return [position for position, column in enumerate(columns) if column.id in self.wanted]

    def _extended(self, columns: tuple[plan.Column, ...], places: Sequence[int]) -> tuple[plan.Column, ...]:
        """The columns, and then the scales of those at these places."""
        return (*columns, *[self._want(columns[position]) for position in places])

    # ---------------------------------------------------------------- nodes

    def node(self, node: plan.Node) -> plan.Node:
        match node:
            case plan.Scan() | plan.GivenRows():
                return node
            case plan.Project():
                scales = [
                    plan.Item(self.wanted[item.column.id], self.scale(item.expression))
                    for item in node.items
                    if item.column.id in self.wanted
                ]
                node = replace(node, items=(*node.items, *scales))
            case plan.Aggregate() | plan.Window():
                if (divided := self._with_quotients(node)) is not None:
                    return self.node(divided)
                node = self._with_calls(node)
            case plan.Distinct() if places := self._places(node.columns):
                node = replace(node, columns=self._extended(node.columns, places), on=node.on or node.columns)
            case plan.Values() if places := self._places(node.columns):
                rows = [(*row, *[self.scale(row[position]) for position in places]) for row in node.rows]
                node = plan.Values(self._extended(node.columns, places), tuple(rows))
            case plan.SetOperation() if places := self._places(node.columns):
                return self._united(node, places)
            case plan.With():
                return self._with_tables(node)
            case plan.CommonScan() if node.table in self._tables:
                places = self._varying(self._tables[node.table].outputs)
                return replace(node, columns=self._extended(node.columns, places))
            case plan.Join():
                condition, right = self._part(node.condition), self.node(node.right)  # they may read the left side
                return replace(node, left=self.node(node.left), right=right, condition=condition)
            case plan.ProjectSet():
                functions = self._part(node.functions)
                return replace(node, input=self.node(node.input), functions=functions)
            case plan.VirtualTable() | plan.TableFunction() | plan.CommonScan() if self._places(outputs(node)):
                raise UnknownScale
            case plan.Modify():
                return node
        if isinstance(node, plan.Values | plan.SetOperation) or not hasattr(node, "input"):
            return self._inside(node)
        own: Any = with_parts(node, lambda part: part if part is node.input else self._part(part))
        rewritten: plan.Node = replace(own, input=self.node(node.input))
        return rewritten

    def _part(self, part: Any) -> Any:
        """Rewrites a node, an expression, or whatever of a plan holds some."""
        if isinstance(part, plan.Node):
            return self.node(part)
        return self._expression(part) if isinstance(part, plan.Expression) else part and self._inside(part)

    def _inside(self, tree: T) -> T:
        rewritten: T = with_parts(tree, self._part)
        return rewritten

    def _scales_of(self, node: plan.Node, columns: tuple[plan.Column, ...], places: Sequence[int]) -> plan.Project:
        """The node with just these columns, and then the scales of those at these places."""
        scales = [plan.Item(self._new(INT), self.scale(columns[position])) for position in places]
        return plan.Project(self.node(node), (*passed(list(dict.fromkeys(columns))), *scales))

    def _united(self, node: plan.SetOperation, places: Sequence[int]) -> plan.Node:
        if node.kind is not plan.SetKind.UNION:
            raise UnknownScale
        left = self._scales_of(node.left, node.left_columns, places)
        right = self._scales_of(node.right, node.right_columns, places)
        united = plan.SetOperation(
            node.kind,
            True,
            left,
            right,
            self._extended(node.columns, places),
            (*node.left_columns, *outputs(left)[-len(places) :]),
            (*node.right_columns, *outputs(right)[-len(places) :]),
        )
        return united if node.is_all else plan.Distinct(united, united.columns, node.columns)

    def _varying(self, columns: Sequence[plan.Column]) -> list[int]:
        return [
            position
            for position, column in enumerate(columns)
            if is_free(column.type) and column.type.element is None and self._fixed.of(column) is None
        ]

    def _with_tables(self, node: plan.With) -> plan.Node:
        """A table that is not recursive gives all its scales, since each of its scans must have the same columns."""
        tables: list[plan.CommonTable] = []
        self._tables |= {table.id: table for table in node.tables if table.recursive is None}
        body = self.node(node.input)
        for table in reversed(node.tables):  # a later one may read an earlier one
            if table.recursive is not None or not (places := self._varying(table.outputs)):
                tables.append(self._inside(table))
                continue
            query = self._scales_of(table.plan, table.outputs, places)
            tables.append(replace(table, plan=query, outputs=(*table.outputs, *outputs(query)[-len(places) :])))
        return plan.With(tuple(reversed(tables)), body)

    # ---------------------------------------------------------------- aggregates

    def _with_quotients(self, node: plan.Aggregate | plan.Window) -> plan.Node | None:
        """The node below a projection that divides sums by counts, for the averages whose digits depend on these. None:
        it has no such average."""
        kept: list[plan.Item] = []
        divided: dict[plan.Column, plan.Expression] = {}
        early: list[plan.Item] = []  # volatile values, which the sum and the count must share
        for item in _calls(node):
            call = _call_of(item)
            if not is_average(call) or item.column.id in self._averages:
                kept.append(item)
            elif (is_varying := self._fixed.of(call.arguments[0]) is None) or item.column.id in self.wanted:
                if facts(value := call.arguments[0]).traits & VOLATILE:
                    early.append(plan.Item(self._new(value.type), value))
                    self._fixed.origins[early[-1].column.id] = (value,)
                    call = replace(call, arguments=(early[-1].column,))
                if facts(call).traits & VOLATILE:
                    raise UnknownScale
                parts, quotient = quotient_of(call, self._new)
                kept += [plan.Item(part.column, _in_place_of(item, part.expression)) for part in parts]
                self._fixed.origins |= {part.column.id: (part.expression,) for part in parts}
                if is_varying:
                    divided[item.column] = quotient
                else:  # a kernel computes the value faster
                    kept.append(plan.Item(average := self._new(call.type), _in_place_of(item, call)))
                    divided[item.column], self._averages[average.id] = average, quotient
            else:
                kept.append(item)
        if not divided:
            return None
        items = [plan.Item(column, divided.get(column, column)) for column in outputs(node)]
        below = plan.Project(node.input, (*passed(outputs(node.input)), *early)) if early else node.input
        return plan.Project(_with_items(replace(node, input=below), kept), tuple(items))

    def _with_calls(self, node: plan.Aggregate | plan.Window) -> plan.Node:
        """The node with a further call for each scale that is wanted of it."""
        scales = [
            plan.Item(self.wanted[item.column.id], self._of_aggregate(item))
            for item in _calls(node)
            if item.column.id in self.wanted
        ]
        for item in node.keys if isinstance(node, plan.Aggregate) else ():
            if item.column.id in self.wanted:  # any of the equal values stands for the group
                scales.append(plan.Item(self.wanted[item.column.id], _largest(self.scale(item.expression))))
        return _with_items(node, [*_calls(node), *scales])

    def _of_aggregate(self, item: plan.Item) -> plan.Expression:
        call = _call_of(item)
        if facts(call).traits & VOLATILE:
            raise UnknownScale
        if call.operation is Operation.SUM:
            return _in_place_of(item, replace(_largest(self._or_null(call.arguments[0])), condition=call.condition))
        if call.operation in (Operation.MINIMUM, Operation.MAXIMUM):
            value, scale = call.arguments[0], self.scale(call.arguments[0])
            keys = plan.SortKey(value, call.operation is Operation.MAXIMUM), plan.SortKey(scale, True)
            return _in_place_of(item, plan.AggregateCall(INT, "first value", (scale,), False, keys, call.condition))
        if positions := chosen_arguments(call):
            arguments = [self._or_null(one) if at in positions else one for at, one in enumerate(call.arguments)]
            return _in_place_of(item, replace(call, type=INT, arguments=tuple(arguments)))
        if call.overload.digits is not Digits.ROUNDED:
            raise UnknownScale
        return ScaleOf(INT, item.expression)

    # ---------------------------------------------------------------- expressions

    def _expression(self, value: plan.Expression) -> plan.Expression:
        """The expression, in which each numeric whose digits show has its own."""
        if isinstance(value, plan.Column) or is_constant(value):
            return value
        match value:
            case plan.Subquery(kind=plan.SubqueryKind.ROWS):
                value = replace(value, outputs=tuple(map(self._written, value.outputs)))
            case plan.Call(arguments=(number,)) if value.operation is Operation.SCALE and is_free(number.type):
                return self._expression(self._or_null(number))
            case plan.Cast() if is_free(value.argument.type) and shows_digits(value):
                value = replace(value, argument=self._shown(value.argument))
            case plan.Call() | plan.AggregateCall() if any(is_free(argument.type) for argument in value.arguments):
                value = self._with_shown_arguments(value)
        return self._inside(value)

    def _with_shown_arguments(self, call: plan.Call | plan.AggregateCall) -> plan.Expression:
        if plan.calls_python(call) and facts(call).traits & BATCHES:  # Arrow has one scale for a column
            return call
        if call.operation is Operation.ROUTINE or plan.calls_python(call):
            arguments = [self._written(argument) for argument in call.arguments]
        elif call.overload.digits is Digits.ROUNDED or shows_digits(call):
            arguments = [self._shown(argument) for argument in call.arguments]
        else:
            return call
        if isinstance(call, plan.AggregateCall) and call.is_distinct and WithScale in map(type, arguments):
            raise UnknownScale  # 1.5 and 1.50 are one value
        return replace(call, arguments=tuple(arguments))

    def _shown(self, value: plan.Expression) -> plan.Expression:
        """A numeric in a type with its scale if that is fixed, and else with each row's."""
        if not is_free(value.type) or isinstance(value, WithScale):
            return value
        scale = self._fixed.of(value)
        if scale is None or scale >= DECIMAL_DIGITS_MAX:
            return self._written(value)
        return plan.Cast(_like(value.type, decimal(DECIMAL_DIGITS_MAX, max(scale, 0))), value)

    def _written(self, value: plan.Expression) -> plan.Expression:
        if not is_free(value.type) or isinstance(value, WithScale):
            return value
        if value.type.element is not None:  # a constant too: its elements get one scale in DuckDB
            raise UnknownScale
        return value if is_constant(value) else WithScale(value.type, value, self.scale(value))

    def scale(self, value: plan.Expression) -> plan.Expression:
        """The scale of a numeric. Where that is NULL, it may be anything."""
        if (fixed := self._fixed.of(value)) is not None:
            return plan.Literal(INT, max(fixed, 0))
        self._steps += 1
        if self._steps > MOST_STEPS or facts(value).traits & VOLATILE or value.type.element is not None:
            raise UnknownScale
        match value:
            case plan.Column():
                return self.scale(self._averages[value.id]) if value.id in self._averages else self._want(value)
            case plan.Cast():
                return self.scale(value.argument) if is_free(value.argument.type) else ScaleOf(INT, value)
            case plan.Case():
                branches = tuple([(condition, self.scale(result)) for condition, result in value.branches])
                return plan.Case(INT, branches, self.scale(value.default))
            case plan.Subquery():
                return replace(value, type=INT, outputs=(self._want(value.outputs[0]),))
            case plan.Call() if not plan.calls_python(value):
                return self._of_call(value)
        raise UnknownScale

    def _of_call(self, call: plan.Call) -> plan.Expression:
        arguments = call.arguments
        if call.overload.digits is Digits.OF_FIRST:
            return self.scale(arguments[0])
        if call.operation is Operation.COALESCE:
            return plan.Call(INT, "coalesce", tuple(map(self._or_null, arguments)))
        if call.operation is Operation.EXTREME:
            branches = [(plan.Call(BOOL, "=", (one, call)), self.scale(one)) for one in arguments]
            return plan.Case(INT, tuple(branches), _NULL)
        if call.operation is Operation.MULTIPLY:
            return plan.Call(INT, "+", tuple(map(self.scale, arguments)))
        if call.operation in WIDENING:
            return plan.Call(INT, "greatest", tuple(map(self.scale, arguments)))
        exact = self._shown if call.operation is Operation.DIVIDE else self._written
        return ScaleOf(INT, replace(call, arguments=tuple(map(exact, arguments))))

    def _or_null(self, value: plan.Expression) -> plan.Expression:
        """The scale of a numeric, and NULL for NULL."""
        if isinstance(scale := self.scale(value), ScaleOf):
            return scale
        return plan.Case(INT, ((plan.Call(BOOL, "is null", (value,)), _NULL),), scale)


def _like(type_: Type, number: Type) -> Type:
    return number if type_.element is None else array(_like(type_.element, number))


def _largest(scale: plan.Expression) -> plan.AggregateCall:
    return plan.AggregateCall(INT, "max", (scale,))


def _calls(node: plan.Aggregate | plan.Window) -> tuple[plan.Item, ...]:
    return node.items if isinstance(node, plan.Window) else node.aggregates


def _with_items(node: plan.Aggregate | plan.Window, items: Sequence[plan.Item]) -> plan.Node:
    return replace(node, **{"items" if isinstance(node, plan.Window) else "aggregates": tuple(items)})


def _call_of(item: plan.Item) -> plan.AggregateCall:
    call = item.expression.call if isinstance(item.expression, plan.WindowCall) else item.expression
    assert isinstance(call, plan.AggregateCall)
    return call


def _in_place_of(item: plan.Item, call: plan.Expression) -> plan.Expression:
    """Another aggregate over the rows of the item's, which may be those of a window."""
    if isinstance(item.expression, plan.WindowCall):
        return replace(item.expression, type=call.type, call=call)
    return call
