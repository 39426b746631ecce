"""Windows: OVER, named windows, and frames (ROWS, RANGE or GROUPS BETWEEN two bounds), with PostgreSQL's rules of what
fits together."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.computed import ComputedColumns, repetitions
from phantomdb.frontends.sql.binding.select_list import Outputs
from phantomdb.frontends.sql.binding.set_returning import SetCalls
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidPrecedingOrFollowingSize,
    UndefinedObject,
    WindowingError,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, is_untyped
from phantomdb.query.plans.facts import WINDOW, traits_of
from phantomdb.query.values import BIGINT, DOUBLE, INTERVAL, Kind
from phantomdb.query.values.coercion import without_parameters

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_SPANNED = (Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL)
_NUMBERS = (Kind.INT, Kind.FLOAT, Kind.DECIMAL)
# Bits of PostgreSQL's frameOptions (its parsenodes.h).
_IS_SPELLED_OUT = 0x1
_UNITS = {0x2: plan.FrameUnit.RANGE, 0x4: plan.FrameUnit.ROWS, 0x8: plan.FrameUnit.GROUPS}
_STARTS = {
    0x20: plan.BoundKind.UNBOUNDED_PRECEDING,
    0x200: plan.BoundKind.CURRENT_ROW,
    0x800: plan.BoundKind.PRECEDING,
    0x2000: plan.BoundKind.FOLLOWING,
}
_STOPS = {
    0x100: plan.BoundKind.UNBOUNDED_FOLLOWING,
    0x400: plan.BoundKind.CURRENT_ROW,
    0x1000: plan.BoundKind.PRECEDING,
    0x4000: plan.BoundKind.FOLLOWING,
}
_EXCLUDED = {0x8000: "current row", 0x10000: "group", 0x20000: "ties"}


def named_windows(clause: list[pg.Node]) -> dict[str, pg.WindowDef]:
    """Returns the windows of WINDOW name AS (...) by their names. Raises WindowingError if a name occurs twice."""
    windows: dict[str, pg.WindowDef] = {}
    for window in (item["WindowDef"] for item in clause):
        if windows.setdefault(window["name"], window) is not window:
            raise WindowingError(f'window "{window["name"]}" is already defined', position=window.get("location"))
    return windows


def bind_over(binder: BaseExpressionBinder, call: plan.AggregateCall, window: pg.WindowDef) -> plan.WindowCall:
    """Returns the window that an OVER names or spells out."""
    if "name" in window:
        window = _window(binder, window["name"], window)
    partition, order = _partition_and_order(binder, window)
    inner = binder.within(c.WINDOW)
    keys = binder.builder.ordered([inner.sort_key(item) for item in order])
    frame = _frame(binder.within(c.WINDOW_ARGUMENT), window, keys) if window["frameOptions"] & _IS_SPELLED_OUT else None
    partition_by = tuple(inner.bind_typed(item) for item in partition)
    binder.builder.require_comparable(partition_by)
    return plan.WindowCall(call.type, call, partition_by, keys, frame)


def _window(binder: BaseExpressionBinder, name: str, user: pg.WindowDef) -> pg.WindowDef:
    if name not in binder.windows:
        raise UndefinedObject(f'window "{name}" does not exist', position=user.get("location"))
    return binder.windows[name]


def _partition_and_order(binder: BaseExpressionBinder, window: pg.WindowDef) -> tuple[list[pg.Node], list[pg.Node]]:
    """Returns PARTITION BY and ORDER BY of a window; one that begins with the name of another inherits them."""
    partition, order = window.get("partitionClause", []), window.get("orderClause", [])
    name, position = window.get("refname"), window.get("location")
    if name is None:
        return partition, order
    base = _window(binder, name, window)
    if partition:
        raise WindowingError(f'cannot override PARTITION BY clause of window "{name}"', position=position)
    if base["frameOptions"] & _IS_SPELLED_OUT:
        raise WindowingError(f'cannot copy window "{name}" because it has a frame clause', position=position)
    partition, inherited = _partition_and_order(binder, base)
    if order and inherited:
        raise WindowingError(f'cannot override ORDER BY clause of window "{name}"', position=position)
    return partition, order or inherited


def _frame(binder: BaseExpressionBinder, window: pg.WindowDef, keys: Sequence[plan.SortKey]) -> plan.Frame:
    """Binds the frame of a window. `keys`: of the window's ORDER BY. Raises WindowingError,
    InvalidPrecedingOrFollowingSize or FeatureNotSupported."""
    builder, bits, position = binder.builder, window["frameOptions"], window.get("location")
    unit = next(value for bit, value in _UNITS.items() if bits & bit)
    start, stop = (next(value for bit, value in known.items() if bits & bit) for known in (_STARTS, _STOPS))
    offsets = [binder.bind(window[name]) if name in window else None for name in ("startOffset", "endOffset")]
    if unit is plan.FrameUnit.GROUPS and not keys:
        raise WindowingError("GROUPS mode requires an ORDER BY clause", position=position)
    if unit is plan.FrameUnit.RANGE and len(keys) != 1 and offsets != [None, None]:
        raise WindowingError(
            "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column", position=position
        )

    def offset(expression: plan.Expression | None) -> plan.Expression | None:
        if expression is None:
            return None
        if unit is not plan.FrameUnit.RANGE:
            expression = builder.cast(expression, BIGINT)
        else:
            type_ = keys[0].expression.type
            if type_.kind in _SPANNED:
                expression = builder.cast(expression, INTERVAL)
            elif type_.kind is Kind.FLOAT and (is_untyped(expression) or expression.type.kind in _NUMBERS):
                expression = builder.cast(expression, DOUBLE)  # also for a real
            elif type_.kind is Kind.INT and (is_untyped(expression) or expression.type.kind is Kind.INT):
                if is_untyped(expression):  # a parameter is described with the column's type
                    expression = builder.cast(expression, type_)
                expression = builder.cast(expression, BIGINT)  # the bound may be beyond the column's type
            elif type_.kind in _NUMBERS and is_untyped(expression):
                expression = builder.cast(expression, without_parameters(type_))
            elif type_.kind not in _NUMBERS or expression.type.kind not in _NUMBERS:
                raise FeatureNotSupported(
                    "RANGE with offset PRECEDING/FOLLOWING is not supported for column type "
                    f"{type_} and offset type {expression.type}",
                    position=position,
                )
        if isinstance(expression, plan.Literal) and isinstance(expression.value, int) and expression.value < 0:
            raise InvalidPrecedingOrFollowingSize("frame offset must not be negative", position=position)
        return expression

    return plan.Frame(
        unit,
        start,
        offset(offsets[0]),
        stop,
        offset(offsets[1]),
        next((word for bit, word in _EXCLUDED.items() if bits & bit), ""),
    )


def extract_windows(builder: Builder, tree: plan.Node, parts: Outputs) -> tuple[plan.Node, Outputs]:
    """Replaces the window calls by columns of one Window node."""
    if not traits_of(tuple(parts)) & WINDOW:
        return tree, parts
    calls: dict[tuple[plan.WindowCall, int], plan.Column] = {}
    numbers = repetitions(parts.values)

    def extract(part: plan.Expression, inside: bool) -> plan.Column | None:
        if isinstance(part, plan.WindowCall) and not inside:
            if (written := (part, numbers.get(id(part), 0))) not in calls:
                calls[written] = builder.column(part.type, part.call.name)
            return calls[written]
        return None

    parts = parts.substituted(extract)
    if not calls:
        return tree, parts
    set_calls = SetCalls(builder)
    computed = ComputedColumns(builder)  # partitions and sort keys, each computed once
    items = tuple(
        [
            plan.Item(
                column,
                replace(
                    call,
                    partition_by=tuple(map(computed.column, call.partition_by)),
                    order_by=tuple([replace(key, expression=computed.column(key.expression)) for key in call.order_by]),
                ),
            )
            for call, column in zip(set_calls.replaced(tuple([call for call, _ in calls])), calls.values(), strict=True)
        ]
    )
    tree = plan.Window(computed.below(set_calls.above(tree)), items)
    return tree, Outputs(*set_calls.with_existing_columns((parts.values, parts.order, parts.distinct_on)))
