"""Tells the queries whose time grows only with the rows that they read.

A server's loop may run such a query itself, and give up after a few rows. Any other could hold up all clients with a
single row: by a pattern that backtracks, or a text that doubles at each step. Only a run tells how long the values
are, so it has a limit for those too (core/_ext/support/work_limit.pyx).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from phantomdb.query.functions.properties import ARITHMETIC, COMPARISONS, Operation, Source
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.planning.access import choose
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.facts import ROUTINE, facts
from phantomdb.query.plans.rewrite import parts_among, walk
from phantomdb.query.values import JSON_TEXT, Kind, Type

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_PARTS = {  # that are always cheap
    plan.Scan,
    plan.Values,
    plan.Filter,
    plan.Project,
    plan.ProjectSet,
    plan.CommonScan,
    plan.Join,
    plan.Aggregate,
    plan.Window,
    plan.Distinct,
    plan.Sort,
    plan.Limit,
    plan.Lock,
    plan.SetOperation,
    plan.Subquery,
    plan.Literal,
    plan.Parameter,
    plan.Column,
    plan.Field,
    plan.Case,
}
# Any other expression only passes a value on.
_GROWING: set[type[plan.Expression]] = {plan.Call, plan.AggregateCall, plan.Subquery}
_DEFINING: set[type[plan.Node]] = {
    plan.Project,
    plan.Window,
    plan.Aggregate,
    plan.Values,
    plan.SetOperation,
    plan.CommonScan,
    plan.TableFunction,
}
_OPERATIONS = {
    *COMPARISONS,
    *ARITHMETIC,
    Operation.DISTINCT,
    Operation.NOT_DISTINCT,
    Operation.IN,
    Operation.BETWEEN,
    Operation.EXTREME,
    Operation.EQUAL_ANY,
    Operation.NOT_EQUAL_ALL,
    Operation.IS_NULL,
    Operation.IS_NOT_NULL,
    Operation.NULL_IF,
    Operation.IS_TRUE,
    Operation.IS_FALSE,
    Operation.AND,
    Operation.OR,
    Operation.NOT,
    Operation.COALESCE,
    Operation.CHOICE,
    Operation.ROUND,
    Operation.EXTRACT,
    Operation.CONCATENATE,
    Operation.ARRAY,
    Operation.PATH,
    Operation.HAS_KEY,
    Operation.FIELD,
    Operation.FIELD_AS_TEXT,
    Operation.TRANSACTION_TIME,
    Operation.SETTING,
    Operation.COUNT,
    Operation.SUM,
    Operation.AVERAGE,
    Operation.ARRAY_AGGREGATE,
    Operation.NEIGHBOUR,
    Operation.MINIMUM,
    Operation.MAXIMUM,
    Operation.WRITE_JSON,
}
_PICKS = (Operation.NEIGHBOUR, Operation.MINIMUM, Operation.MAXIMUM)
_OF_FIXED_SIZE = frozenset(
    {Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL, Kind.UUID}
)
_SHORT = _OF_FIXED_SIZE | {Kind.DECIMAL, Kind.NULL}

ROWS_MAX = 1000  # that may be read while others wait: under a millisecond
STEPS_MAX = 200_000  # rows times the parts of a plan, so that a long condition sees fewer rows
AGGREGATE_GROWTH, GROWTH_LIMIT = 10, 1000  # two nested aggregates, with a few objects around them


def is_brief(node: plan.Node | plan.Expression, catalog: Catalog | None = None, *, is_in_session: bool = False) -> bool:
    """With a `catalog`, it may search by the methods of indexes, which give up by themselves. `is_in_session`: it may
    call users' functions, whose bodies do so too."""
    if facts(node).traits & ROUTINE and not is_in_session:
        return False
    if costly := [part for part in _costly_parts(node) if not _limits_itself(part)]:
        searched = [] if catalog is None else list(_searched(node, catalog))
        if not all(part in searched for part in costly):
            return False
    return _grows_little(node)


def brief_rows(node: plan.Node, plan_count: int = 1) -> int:
    """Returns how many rows an inline run may read, if its request has `plan_count` plans like this one."""
    return max(1, min(ROWS_MAX // plan_count, STEPS_MAX // sum(1 for _ in walk(node))))


def _searched(node: plan.Node | plan.Expression, catalog: Catalog) -> Iterator[plan.Part]:
    """The conditions that the method of an index serves, with the casts of their given values."""
    for part in parts_among(node, {plan.Filter}):
        if isinstance(scan := part.input, plan.Scan) and scan.as_of is None:
            if all(index.is_ordered for index in catalog.table(scan.table).indexes):
                continue
            for condition in choose(catalog.table(scan.table), scan, conjuncts(part.condition)).searched:
                yield condition.whole
                yield from (value for value in condition.arguments if isinstance(value, plan.Cast))


def _limits_itself(part: plan.Part) -> bool:
    if not isinstance(part, plan.Call | plan.TableFunction):
        return False
    return part.overload.operation is Operation.ROUTINE or part.overload.is_undoable or part.overload.limits_itself


def is_brief_setting(expression: plan.Expression) -> bool:
    """Whether a value that a policy takes from the user and the settings costs no more than their length."""
    if facts(expression).traits & ROUTINE:
        return False
    return all(map(_parses_json, _costly_parts(expression))) and _grows_little(expression)


def _costly_parts(node: plan.Node | plan.Expression) -> list[plan.Part]:
    return [part for part in walk(node) if type(part) not in _PARTS and not _is_cheap(part)]


def _grows_little(node: plan.Node | plan.Expression) -> bool:
    if not (growing := [part for part in parts_among(node, _GROWING) if part.type.kind not in _OF_FIXED_SIZE]):
        return True
    growth = _Growth(node)
    try:
        return all(growth.of(part) < GROWTH_LIMIT for part in growing)
    except RecursionError:
        return False


def _parses_json(part: plan.Part) -> bool:
    return isinstance(part, plan.Cast) and (part.type.kind is Kind.JSON or part.type == JSON_TEXT)


def _is_cheap(part: plan.Part) -> bool:
    """Whether the time of a part that is not among _PARTS, for one row, grows only as the length of its values."""
    match part:
        case plan.Call() | plan.AggregateCall():
            return part.operation in _OPERATIONS or _is_cheap_call(part)
        case plan.TableFunction():
            return part.overload.is_linear
        case plan.Cast():
            return _is_cheap_cast(part.argument.type, part.type)
        case plan.WindowCall():  # else each row may aggregate, or hold, all others
            return part.frame is None and (part.type.kind in _SHORT or part.call.operation in _PICKS)
        case plan.With():
            return all(table.recursive is None for table in part.tables)
    return False


def _is_cheap_call(call: plan.Call | plan.AggregateCall) -> bool:
    overload = call.overload
    if overload.is_linear or overload.depends_on is Source.USER:
        return True
    long_count = sum(argument.type.kind not in _OF_FIXED_SIZE for argument in call.arguments)
    if overload.is_long or long_count > 1:  # it may compare each part of one with each part of the other
        return False
    only_computes = overload.volatility is Volatility.IMMUTABLE or overload.depends_on in (
        Source.CLOCK,
        Source.TIME_ZONE,
    )
    return overload.is_not_longer or (only_computes and not long_count and call.type.kind in _OF_FIXED_SIZE)


def _is_cheap_cast(source: Type, target: Type) -> bool:
    if source.element is not None and (target.element is not None or target.is_text):
        return _is_cheap_cast(source.element, target.element or target)
    is_plain = source.kind in _SHORT or source.kind in (Kind.TEXT, Kind.JSON)
    if target.kind is Kind.TEXT:
        return is_plain and not (target.is_padded or source.names_object)
    return target.kind in _OF_FIXED_SIZE or (is_plain and target.kind in (Kind.DECIMAL, Kind.BYTES))


class _Growth:
    """Tells how many times an expression of a plan may hold the values that its innermost calls have computed.

    `a || a` doubles `a`, and nested subqueries can repeat that. So the growth follows the columns to their origins."""

    def __init__(self, node: plan.Node | plan.Expression) -> None:
        self._origins: dict[int, list[plan.Expression]] = {}  # by the id of a column
        self._known: dict[int, int] = {}  # by the identity of an expression
        common = {table.id: table.outputs for part in parts_among(node, {plan.With}) for table in part.tables}
        for part in parts_among(node, _DEFINING):
            for column, origin in _definitions(part, common):
                if not (isinstance(origin, plan.Column) and origin.id == column.id):
                    self._origins.setdefault(column.id, []).append(origin)

    def of(self, expression: plan.Expression) -> int:
        """Returns 0 for a value that is stored, given, or of a fixed size."""
        if expression.type.kind in _OF_FIXED_SIZE:
            return 0
        if id(expression) not in self._known:
            self._known[id(expression)] = self._computed(expression)
        return self._known[id(expression)]

    def _computed(self, expression: plan.Expression) -> int:
        match expression:
            case plan.Column():
                return self._largest(self._origins.get(expression.id, ()))
            case plan.Cast(argument=inner) | plan.Field(document=inner) | plan.WindowCall(call=inner):
                return self.of(inner)
            case plan.Case():
                return self._largest([expression.default, *[value for _, value in expression.branches]])
            case plan.Subquery(kind=plan.SubqueryKind.SCALAR):
                return self._largest(expression.outputs)
            case plan.Subquery():
                return AGGREGATE_GROWTH * max(1, self._largest(expression.outputs))
            case plan.Call() | plan.AggregateCall():
                return self._of_call(expression)
        return 0

    def _of_call(self, call: plan.Call | plan.AggregateCall) -> int:
        is_aggregate = isinstance(call, plan.AggregateCall)
        if call.overload.is_not_longer or (is_aggregate and call.type.kind is Kind.DECIMAL):
            return self._largest(call.arguments)
        # A value that is written into one of another type may double, as the backslashes of a text do in json.
        growth = sum(self.of(argument) * (1 if argument.type == call.type else 2) for argument in call.arguments)
        return max(1, growth) * (AGGREGATE_GROWTH if is_aggregate else 1)

    def _largest(self, expressions: Iterable[plan.Expression]) -> int:
        return max(map(self.of, expressions), default=0)


def _definitions(
    part: plan.Part, common: dict[int, tuple[plan.Column, ...]]
) -> Iterable[tuple[plan.Column, plan.Expression]]:
    """The columns that a part makes, each with all expressions that it takes values from. `common`: the outputs of the
    queries of WITH."""
    match part:
        case plan.Project() | plan.Window():
            return [(item.column, item.expression) for item in part.items]
        case plan.Aggregate():
            return [(item.column, item.expression) for item in part.keys + part.aggregates]
        case plan.Values():
            return [pair for row in part.rows for pair in zip(part.columns, row, strict=True)]
        case plan.SetOperation():
            return zip(part.columns * 2, part.left_columns + part.right_columns, strict=True)
        case plan.CommonScan():
            return zip(part.columns, common.get(part.table, ()), strict=False)
        case plan.TableFunction():
            return [(column, argument) for column in part.columns for argument in part.arguments]
    return ()
