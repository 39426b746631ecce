"""What the row executor must know of a window function to plan it, and _ext/rows/windows.pyx to compute it.

Pure window functions come from functions/windows.py; an aggregate adds the rows of its frame by its definition.
"""

from __future__ import annotations

from phantomdb.query._ext.values import RowExpression
from phantomdb.query.errors import QueryError
from phantomdb.query.executors.rows.parts import Assembly, NotForRows
from phantomdb.query.executors.rows.sorted_aggregates import inputs_of, sorted_aggregate, state_maker, takes_stored
from phantomdb.query.functions.frames import require_offset, shift_of
from phantomdb.query.functions.properties import RANKINGS, Operation
from phantomdb.query.functions.registry import FunctionKind, resolve
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import as_stored
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.plan import BoundKind, FrameUnit
from phantomdb.query.values.ordering import Key, sort_key


class WindowFunction:
    """One window function. `expressions` are the values it needs from each row: arguments, FILTER, partition, order and
    the bounds of the frame. A row's value is known once the rows that equal it in `awaited_keys` have come, or, if that
    is None, the next `awaited_rows`. `follows_order`: the function `before` leaves the rows in its order."""

    require_offset = staticmethod(require_offset)

    def __init__(self, expression: plan.Expression, before: WindowFunction | None) -> None:
        assert isinstance(expression, plan.WindowCall)
        call, frame = expression.call, expression.frame
        if expression.ignore_nulls:
            raise NotForRows
        try:
            overload = resolve(call.name, [argument.type for argument in call.arguments]).overload
        except QueryError:
            raise NotForRows from None
        self.removes = (
            frame is not None
            and frame.start is not BoundKind.UNBOUNDED_PRECEDING
            and not any(
                facts(part).traits & (VOLATILE | SUBQUERY) for part in (*call.arguments, call.condition) if part
            )
        )
        self.python = state_maker(overload, call, is_moving=self.removes)
        self.is_pure = overload.kind is FunctionKind.WINDOW
        self.can_continue = overload.can_continue
        if call.is_distinct or call.order_by:
            self.python, self.can_continue = sorted_aggregate(self.python, call, is_distinct=call.is_distinct), False
        arguments = inputs_of(call)
        self._takes_stored = takes_stored(call)
        self.unit = FrameUnit.RANGE if frame is None else frame.unit
        self.is_by_rows = self.unit is FrameUnit.ROWS
        self.start = BoundKind.UNBOUNDED_PRECEDING if frame is None else frame.start
        self.stop = BoundKind.CURRENT_ROW if frame is None else frame.stop
        offsets = (
            []
            if frame is None
            else [offset for offset in (frame.start_offset, frame.stop_offset) if offset is not None]
        )
        self.exclude = "" if frame is None else frame.exclude
        self.shift = (
            shift_of(expression.order_by[0].expression.type) if offsets and self.unit is FrameUnit.RANGE else None
        )
        self.count = len(arguments)
        self.has_condition = call.condition is not None
        keys = [*[plan.SortKey(part) for part in expression.partition_by], *expression.order_by]
        self.sort_keys = keys
        is_steady = not any(facts(key.expression).traits & (ROUTINE | SUBQUERY | VOLATILE) for key in keys)
        self.follows_order = before is not None and is_steady and before.sort_keys == keys
        self.partition_count = len(expression.partition_by)
        self.keys: list[tuple[Key, bool, bool]] = [
            (sort_key(key.expression.type), key.is_descending, key.nulls_first) for key in keys
        ]
        self.expressions = [
            *arguments,
            *([call.condition] if call.condition is not None else []),
            *[key.expression for key in keys],
            *offsets,
        ]
        self.is_moved = not self.is_pure and bool(
            self.start is not BoundKind.UNBOUNDED_PRECEDING or self.exclude or not self.can_continue
        )
        self.awaited_keys: list[plan.SortKey] | None = keys[: self.partition_count]
        self.awaited_rows = 0
        has_frame = not self.is_pure or call.operation is Operation.FRAME_VALUE
        self.needs_frames = has_frame or bool(offsets)  # which may be refused
        ends_early = self.stop in (BoundKind.PRECEDING, BoundKind.CURRENT_ROW)
        distance: int | None = None
        if call.operation in RANKINGS:
            distance = 0
        elif call.operation is Operation.NEIGHBOUR:
            distance = _distance(call.arguments[1]) if len(call.arguments) > 1 else 1
        elif has_frame and frame is not None and self.unit is FrameUnit.ROWS:
            distance = 0 if ends_early else _distance(frame.stop_offset)
        elif has_frame and ends_early:
            self.awaited_keys = keys
        if distance is not None:
            self.awaited_keys, self.awaited_rows = None, distance

    def compiled(self, assembly: Assembly) -> list[RowExpression]:
        inputs = assembly.expressions(self.expressions)
        return [as_stored(one) if self._takes_stored and at < self.count else one for at, one in enumerate(inputs)]


def _distance(offset: plan.Expression | None) -> int | None:
    """How many rows away an offset leads, in either direction; None: it is no constant."""
    number = offset.argument if isinstance(offset, plan.Cast) else offset
    return abs(number.value) if isinstance(number, plan.Literal) and isinstance(number.value, int) else None
