"""Whether a query depends on digits of numerics that only the row executor has.

A numeric without a declared scale has its own number of digits in each row. The vector executor has one number for a
column, so zeros at the end may differ. A report can bear that. These cannot:

    INSERT ... SELECT n, m / 3      the digits are stored
    n::text, scale(n)               each row's zeros at the end become visible
    avg(n) || ' kg'                 so do a group's, in a text; in JSON it stays a number, as in the report itself
"""

from __future__ import annotations

from collections.abc import Mapping

from phantomdb.core.functions.duckdb_casts import FREE_SCALE
from phantomdb.core.functions.properties import Digits, Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.values import Kind, Type

VARYING = 1  # the value's number of digits may differ from row to row
OF_ROWS = 2  # it depends on a table's row
OF_GROUPS = 4  # it depends on a group of rows
_SHOWING = (Kind.TEXT, Kind.BYTES, Kind.JSON, Kind.ANY)  # kinds in which a numeric shows its digits
_ADDING_DIGITS = (Operation.ADD, Operation.SUBTRACT, Operation.MULTIPLY)  # the operands' scales give the result's

Conversion = plan.Call | plan.AggregateCall | plan.Cast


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


def shows_digits(part: Conversion) -> bool:
    """Whether its value tells the zeros at the end of a numeric that it gets."""
    operation = Operation.OTHER if isinstance(part, plan.Cast) else part.operation
    return operation is Operation.SCALE or (part.type.innermost.kind in _SHOWING and operation is not Operation.TO_CHAR)


def needs_own_digits(query: plan.Query, *, is_stored: bool) -> bool:
    """Whether the query shows or stores digits that the vector executor would change. `is_stored`: its rows are written
    to a table."""
    try:
        definitions = column_definitions(query.plan)
        if is_stored and not all(_is_exact(column, definitions) for column in query.columns):
            return True
        origins = _Origins(definitions)
        return any(origins.shows_varying(part) for part in walk(query.plan) if isinstance(part, Conversion))
    except RecursionError:
        return False


def _is_exact(value: plan.Expression, definitions: dict[int, plan.Expression]) -> bool:
    """Whether both executors give the value the same digits."""
    while isinstance(value, plan.Column) and value.id in definitions:
        value = definitions[value.id]
    return (
        not is_free(value.type)
        or rounded_digits(value, definitions) is not None
        or (
            isinstance(value, plan.AggregateCall)
            and value.operation is Operation.SUM
            and value.arguments[0].type.kind is Kind.INT
        )
    )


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
            from phantomdb.core.functions.datetimes.fields import digits_of_field  # the call has loaded it

            return digits_of_field(field, source.type)
        case plan.Call() if is_free(value.type) and value.overload.digits is Digits.NONE:
            return 0
    return None


class _Origins:
    """Where the values of expressions come from, as the flags above."""

    def __init__(self, definitions: dict[int, plan.Expression]) -> None:
        self._definitions = definitions
        self._cached: dict[int, int] = {}  # by the id of the expression

    def shows_varying(self, part: Conversion) -> bool:
        arguments = (part.argument,) if isinstance(part, plan.Cast) else part.arguments
        flags = [self._of(argument) for argument in arguments if is_free(argument.type)]
        if not flags or not shows_digits(part):
            return False
        result = part.type.innermost
        holds_numbers = result.is_json or result.kind is Kind.ANY or result.composite is not None
        return any(one & VARYING and (one & OF_ROWS or not holds_numbers) for one in flags)

    def _of(self, value: plan.Expression) -> int:
        if id(value) not in self._cached:
            self._cached[id(value)] = self._find(value)
        return self._cached[id(value)]

    def _find(self, value: plan.Expression) -> int:
        match value:
            case plan.Column() if value.id in self._definitions:
                return self._of(self._definitions[value.id])
            case plan.Column():
                return OF_ROWS | VARYING * is_free(value.type)
            case plan.Call() | plan.AggregateCall():
                parts = value.arguments
            case plan.WindowCall():
                parts = value.call.arguments
            case plan.Subquery():
                parts = value.outputs
            case plan.Cast():
                parts = (value.argument,)
            case plan.Case():
                parts = (*[result for _, result in value.branches], value.default)
            case _:
                return 0
        flags = 0
        for part in parts:
            flags |= self._of(part)
        if isinstance(value, plan.AggregateCall) and value.operation is not Operation.ARRAY_AGGREGATE:
            flags &= ~OF_ROWS
        if isinstance(value, plan.AggregateCall | plan.WindowCall | plan.Subquery):
            flags |= OF_GROUPS
        if not is_free(value.type) or rounded_digits(value, self._definitions) is not None:
            return flags & ~VARYING
        return flags | VARYING if flags and not _has_scale_of_parts(value) else flags


def _has_scale_of_parts(value: plan.Expression) -> bool:
    """Whether the vector executor knows the scale of a numeric, if each of its parts has one scale in all rows."""
    match value:
        case _ if value.type.element is not None:
            return False
        case plan.Cast():
            return value.argument.type.kind in (Kind.INT, Kind.DECIMAL)
        case plan.WindowCall():
            return len(value.call.arguments) == 1 and _has_scale_of_parts(value.call)
        case plan.Call() | plan.AggregateCall() if not value.overload.unites_arguments:
            return value.operation in _ADDING_DIGITS or value.overload.digits is Digits.OF_FIRST
    return False
