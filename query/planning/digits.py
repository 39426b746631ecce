"""The digits after the point that numerics have, as far as a plan tells them.

    price numeric(10,2)      2            round(x, 3)          3          sum(price * 1.5)        3
    amount numeric           each row's   coalesce(price, 0)   2 or 0     price / 3               each row's

The row executor keeps them with each value. DuckDB has one scale for a column, so the vector executor computes those
that vary beside the values (row_scales.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from typing import NamedTuple

from phantomdb.query.functions.duckdb_casts import FREE_SCALE
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import FIELD, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Kind, Type

OF_NULL = -1  # the scale of NULL, which goes with any other
WIDENING = (Operation.ADD, Operation.SUBTRACT, Operation.REMAINDER)  # the result has the larger scale of the operands
_CHOOSING = (
    Operation.COALESCE,
    Operation.EXTREME,
    Operation.ARRAY,
    Operation.ANY_VALUE,
    Operation.ARRAY_AGGREGATE,
)


class Scales(NamedTuple):
    """The scale of each row's numeric in a column that has no declared one."""

    of: plan.Source


Source = plan.Source | Scales  # what a scan of the vector executor may read


def column_definitions(tree: plan.Node) -> dict[int, plan.Expression]:
    """The expression of each column that a node of the tree computes."""
    definitions: dict[int, plan.Expression] = {}
    try:
        for node in walk(tree):
            for name in ("items", "keys", "aggregates"):
                for item in getattr(node, name, ()):
                    if isinstance(item, plan.Item) and item.expression != item.column:
                        definitions[item.column.id] = item.expression
    except RecursionError:  # a chain of thousands of terms: the remaining columns stay unknown
        pass
    return definitions


def is_free(type_: Type) -> bool:
    """A numeric without declared digits, or an array of them."""
    return (
        is_free(type_.element)
        if type_.element is not None
        else type_.kind is Kind.DECIMAL and (type_.precision is None)
    )


def shows_digits(part: plan.Call | plan.AggregateCall | plan.Cast) -> bool:
    """Whether its value tells the zeros at the end of a numeric that it gets."""
    is_text = part.type.innermost.kind in (Kind.TEXT, Kind.BYTES, Kind.JSON, Kind.ANY)
    return is_text and (isinstance(part, plan.Cast) or part.operation is not Operation.TO_CHAR)


def rounded_digits(value: plan.Expression, definitions: Mapping[int, plan.Expression]) -> int | None:
    """The 2 of round(x, 2), the 0 of floor(x), the 6 of an epoch, also of their sums and extremes; else None."""
    match value:
        case plan.Column() if value.id in definitions:
            return rounded_digits(definitions[value.id], definitions)
        case plan.AggregateCall() if value.overload.digits is Digits.OF_FIRST:
            return rounded_digits(value.arguments[0], definitions)
        case plan.Call(operation=Operation.ROUND, arguments=(_, plan.Literal(value=int(digits)))) if (
            is_free(value.type) and digits <= FREE_SCALE
        ):
            return max(digits, 0)
        case plan.Call(operation=Operation.EXTRACT, arguments=(plan.Literal(value=str(field)), source)):
            from phantomdb.query.functions.datetimes.fields import digits_of_field  # the call has loaded it

            return digits_of_field(field, source.type)
        case plan.Call() if is_free(value.type) and value.overload.digits is Digits.NONE:
            return 0
    return None


def is_constant(expression: plan.Expression) -> bool:
    """Whether it depends on no row, and has the same value throughout the statement."""
    if not isinstance(expression, plan.Literal | plan.Parameter | plan.Call | plan.Cast | plan.Case):
        return False
    properties = facts(expression)
    return not properties.columns and not properties.traits & (VOLATILE | SUBQUERY | FIELD)


def chosen_arguments(call: plan.Call | plan.AggregateCall) -> Sequence[int]:
    """The positions of the arguments whose values the call gives as they are, or in an array. Empty for other calls."""
    if call.operation in _CHOOSING:
        return range(len(call.arguments))
    if call.operation is Operation.NEIGHBOUR:
        return range(0, len(call.arguments), 2)
    return (0,) if call.operation in (Operation.FRAME_VALUE, Operation.FIRST_VALUE) else ()


class FixedScales:
    """Finds the scale that a numeric of a plan, or the elements of an array, has in all rows. `of_constant` gives that
    of an expression that depends on no row."""

    def __init__(self, tree: plan.Node, of_constant: Callable[[plan.Expression], int | None]) -> None:
        self._of_constant = of_constant
        self._found: dict[int, tuple[int | None, plan.Expression]] = {}  # by the id of the expression, which it keeps
        self.origins: dict[int, Sequence[plan.Expression]] = {  # what a column's values come from
            number: (value,) for number, value in column_definitions(tree).items()
        }
        parts = list(walk(tree))
        tables = {part.id: part for part in parts if isinstance(part, plan.CommonTable) and part.recursive is None}
        for part in parts:
            match part:
                case plan.Values():
                    self._note(part.columns, part.rows)
                case plan.SetOperation(kind=plan.SetKind.UNION):
                    self._note(part.columns, (part.left_columns, part.right_columns))
                case plan.SetOperation():
                    self._note(part.columns, (part.left_columns,))
                case plan.CommonScan() if part.table in tables:
                    self._note(part.columns, (tables[part.table].outputs,))

    def _note(self, columns: Sequence[plan.Column], rows: Sequence[Sequence[plan.Expression]]) -> None:
        for position, column in enumerate(columns):
            self.origins[column.id] = [row[position] for row in rows if row[position] != column]

    def of(self, value: plan.Expression) -> int | None:
        """Returns None if the scale may vary, and OF_NULL if the value is always NULL."""
        if id(value) not in self._found:
            self._found[id(value)] = self._find(value), value
        return self._found[id(value)][0]

    def _find(self, value: plan.Expression) -> int | None:
        if value.type.innermost.kind is Kind.NULL or (isinstance(value, plan.Literal) and value.value is None):
            return OF_NULL
        if not is_free(value.type):
            type_ = value.type.innermost
            return max(type_.scale or 0, 0) if type_.kind in (Kind.INT, Kind.DECIMAL) else None
        if is_constant(value):
            return self._of_constant(value)
        match value:
            case plan.Column() if value.id in self.origins:
                return self._of_any(self.origins[value.id])
            case plan.Cast():
                return self.of(value.argument)
            case plan.Case():
                return self._of_any([*[result for _, result in value.branches], value.default])
            case plan.WindowCall():
                return self.of(value.call)
            case plan.Subquery():
                return self.of(value.outputs[0])
            case plan.Call() | plan.AggregateCall():
                return self._of_call(value)
        return None

    def _of_any(self, values: Iterable[plan.Expression]) -> int | None:
        scales = set(map(self.of, values)) - {OF_NULL}
        return None if len(scales) > 1 else next(iter(scales), OF_NULL)

    def _of_call(self, call: plan.Call | plan.AggregateCall) -> int | None:
        if call.overload.digits is Digits.OF_FIRST:
            return self.of(call.arguments[0])
        if positions := chosen_arguments(call):
            return self._of_any([call.arguments[position] for position in positions])
        if call.operation is Operation.ROUND and is_constant(digits := call.arguments[1]):
            return self._of_constant(plan.Call(call.type, call.name, (plan.Literal(call.type, Decimal(0)), digits)))
        if call.operation in WIDENING or call.operation is Operation.MULTIPLY:
            left, right = map(self.of, call.arguments)
            if left is None or right is None:
                return None
            return max(left, 0) + max(right, 0) if call.operation is Operation.MULTIPLY else max(left, right)
        return rounded_digits(call, {})
