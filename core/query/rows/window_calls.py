"""Computes one window function over buffered rows, one partition after another.

Pure window functions come from functions/windows.py; an aggregate adds the rows of its frame by its definition.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

from phantomdb.core import context
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.functions.frames import Shift, require_offset, shift_of
from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import FunctionKind, resolve
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import SUBQUERY, VOLATILE, facts
from phantomdb.core.plans.plan import BoundKind, FrameUnit
from phantomdb.core.query.rows.parts import NotForRows
from phantomdb.core.query.rows.sorted_aggregates import StateMaker, sorted_aggregate, state_maker
from phantomdb.core.values.ordering import Key, sort_key

CHECKED_ROWS = 100_000  # of frames, between two checks for cancellation

Positions = TypeVar("Positions", bound=Sequence[int])  # of the rows in a frame
Rows = list[tuple[Any, ...]]
_UNBOUNDED = (BoundKind.UNBOUNDED_PRECEDING, BoundKind.UNBOUNDED_FOLLOWING)


class WindowFunction:
    """One window function. `expressions` are the values it needs from each row: arguments, FILTER, partition, order and
    the bounds of the frame. A row's value is known once the rows that equal it in `awaited_keys` have come, or, if that
    is None, the next `awaited_rows`."""

    def __init__(self, expression: plan.Expression) -> None:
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
        arguments = [*call.arguments, *[key.expression for key in call.order_by]]
        self.unit = FrameUnit.RANGE if frame is None else frame.unit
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
        ends_early = self.stop in (BoundKind.PRECEDING, BoundKind.CURRENT_ROW)
        distance: int | None = None
        if call.operation is Operation.RANK:
            distance = 0
        elif call.operation is Operation.NEIGHBOUR:
            distance = _distance(call.arguments[1]) if len(call.arguments) > 1 else 1
        elif has_frame and frame is not None and self.unit is FrameUnit.ROWS:
            distance = 0 if ends_early else _distance(frame.stop_offset)
        elif has_frame and ends_early:
            self.awaited_keys = keys
        if distance is not None:
            self.awaited_keys, self.awaited_rows = None, distance

    def known_count(self, rows: Rows) -> int:
        """How many of the first rows in the window's order have values that no further row changes."""
        if self.awaited_keys is None:
            return max(0, len(rows) - self.awaited_rows)
        keys, count = self._key_values(rows)[: len(self.awaited_keys)], len(rows) - 1
        while count and all(values[count - 1] == values[-1] for values in keys):
            count -= 1
        return count

    def _key_values(self, rows: Rows) -> list[list[object]]:
        first = self.count + self.has_condition
        return [
            [None if row[position] is None else key(row[position]) for row in rows]
            for position, (key, _, _) in enumerate(self.keys, first)
        ]

    def _order(self, keys: list[list[object]], count: int) -> list[int]:
        order = list(range(count))
        for values, (_, is_descending, nulls_first) in zip(reversed(keys), reversed(self.keys), strict=True):
            present = [number for number in order if values[number] is not None]
            value_of: Callable[[int], Any] = values.__getitem__
            present.sort(key=value_of, reverse=is_descending)
            nulls = [number for number in order if values[number] is None]
            order = nulls + present if nulls_first else present + nulls
        return order

    def of(self, rows: Rows, *, is_sorted: bool) -> tuple[list[int], list[object]]:
        """(numbers of the rows in the order of the window, the value of each row by number)"""
        keys = self._key_values(rows)
        order = list(range(len(rows))) if is_sorted else self._order(keys, len(rows))
        results: list[object] = [None] * len(rows)
        begin = 0
        partition = keys[: self.partition_count]
        for position in range(1, len(order) + 1):
            if position == len(order) or any(values[order[position]] != values[order[begin]] for values in partition):
                self._partition(rows, order[begin:position], keys[self.partition_count :], results)
                begin = position
        return order, results

    def _partition(self, rows: Rows, order: list[int], keys: Sequence[list[object]], results: list[object]) -> None:
        groups, group = [], 0  # the number of each row's group of peers
        for position, number in enumerate(order):
            if position and any(values[number] != values[order[position - 1]] for values in keys):
                group += 1
            groups.append(group)
        frames = self._frames(rows, order, groups, keys)
        arguments = [rows[number][: self.count] for number in order]
        if self.is_pure:
            values = self.python(arguments, groups, frames)
        else:
            is_included = [not self.has_condition or rows[number][self.count] is True for number in order]
            values = (
                _folded(self.python, arguments, is_included, frames, self.removes)
                if self.can_continue and not self.exclude
                else _each_folded(self.python, arguments, is_included, frames)
            )
        for number, value in zip(order, values, strict=True):
            results[number] = value

    def _frames(
        self, rows: Rows, order: list[int], groups: list[int], keys: Sequence[list[object]]
    ) -> Sequence[Sequence[int]]:
        """The positions in the frame of each row of a partition."""
        frames = (
            self._whole_frames(rows, order, groups)
            if self.shift is None
            else self._ranges(self.shift, rows, order, groups, keys[0])
        )
        if not self.exclude:
            return frames
        left_out = _EXCLUDED[self.exclude]
        return [
            [other for other in frame if not left_out(other == position, groups[other] == groups[position])]
            for position, frame in enumerate(_checked(frames))
        ]

    def _ranges(self, shift: Shift, rows: Rows, order: list[int], groups: list[int], keys: list[object]) -> list[range]:
        """Frames of RANGE with an offset, whose bounds are the row's value minus or plus the offset."""
        is_descending = self.keys[-1][1]
        present = [position for position, number in enumerate(order) if keys[number] is not None]
        first, stop = (present[0], present[-1] + 1) if present else (0, 0)
        size, sign = len(order), -1 if is_descending else 1
        at = self.count + self.has_condition
        column = at + self.partition_count
        compared = [shift.key(rows[number][column]) for number in order[first:stop]]
        if is_descending:
            compared.reverse()  # bisect needs ascending order
        frames = []
        for position, number in enumerate(order):
            offsets, bounds = list(rows[number][at + len(self.keys) :]), []
            for bound, is_stop in ((self.start, False), (self.stop, True)):
                if bound in _UNBOUNDED:
                    bounds.append(size if bound is BoundKind.UNBOUNDED_FOLLOWING else 0)
                    continue
                moved = None if bound is BoundKind.CURRENT_ROW else offsets.pop(0)
                if bound is not BoundKind.CURRENT_ROW:
                    require_offset(moved)
                if moved is None or keys[number] is None:  # the frame ends with the peers
                    bounds.append(
                        bisect_right(groups, groups[position]) if is_stop else bisect_left(groups, groups[position])
                    )
                    continue
                direction = sign if bound is BoundKind.FOLLOWING else -sign
                limit = shift.limit(rows[number][column], moved, direction, is_stop != is_descending)
                if is_descending:
                    bounds.append(stop - (bisect_left if is_stop else bisect_right)(compared, limit))
                else:
                    bounds.append(first + (bisect_right if is_stop else bisect_left)(compared, limit))
            frames.append(range(bounds[0], max(bounds)))
        return frames

    def _whole_frames(self, rows: Rows, order: list[int], groups: list[int]) -> list[range]:
        size, starts = len(order), [0]  # the first position of each group
        starts += [position for position in range(1, size) if groups[position] != groups[position - 1]]
        starts.append(size)
        is_by_rows = self.unit is FrameUnit.ROWS
        frames = []
        for position, number in enumerate(order):
            offsets = list(rows[number][self.count + self.has_condition + len(self.keys) :])
            bounds = []
            for bound, is_stop in ((self.start, False), (self.stop, True)):
                if bound in _UNBOUNDED:
                    bounds.append(size if bound is BoundKind.UNBOUNDED_FOLLOWING else 0)
                    continue
                moved = 0
                if bound is not BoundKind.CURRENT_ROW:
                    moved = int(require_offset(offsets.pop(0))) * (1 if bound is BoundKind.FOLLOWING else -1)
                at = (position if is_by_rows else groups[position]) + moved + is_stop
                bounds.append(max(0, min(at, size)) if is_by_rows else starts[max(0, min(at, len(starts) - 1))])
            frames.append(range(bounds[0], max(bounds)))
        return frames


_EXCLUDED: dict[str, Callable[[bool, bool], bool]] = {  # (is it the row itself, is it a peer) -> is it excluded
    "current row": lambda is_same, _: is_same,
    "group": lambda _, is_peer: is_peer,
    "ties": lambda is_same, is_peer: is_peer and not is_same,
}


def _distance(offset: plan.Expression | None) -> int | None:
    """How many rows away an offset leads, in either direction; None: it is no constant."""
    number = offset.argument if isinstance(offset, plan.Cast) else offset
    return abs(number.value) if isinstance(number, plan.Literal) and isinstance(number.value, int) else None


def _checked(frames: Sequence[Positions]) -> Iterator[Positions]:
    """The frames, with checks for cancellation: together they may have as many rows as the square of the partition."""
    check, count = context.current().check, 0
    for frame in frames:
        count += len(frame)
        if count > CHECKED_ROWS:
            check()
            count = 0
        yield frame


def _each_folded(
    make: StateMaker, arguments: Rows, is_included: Sequence[bool], frames: Sequence[Sequence[int]]
) -> list[object]:
    """An aggregate over the frame of each row, computed from scratch unless the row before has the same frame."""
    results: list[object] = []
    for number, frame in enumerate(_checked(frames)):
        if number and frame == frames[number - 1]:
            results.append(results[-1])
            continue
        state = make()
        for position in frame:
            if is_included[position]:
                state.add(*arguments[position])
        results.append(state.result())
    return results


def _folded(
    make: Callable[[], Any], arguments: Rows, is_included: Sequence[bool], frames: Sequence[Any], removes: bool
) -> list[object]:
    """An aggregate over the frame of each row. It continues as long as the frame only grows. `removes`: the state may
    be able to give up the rows that leave the frame."""
    results: list[object] = []
    state, done, value = make(), range(0), None
    removes = removes and hasattr(state, "remove")
    for number, frame in enumerate(_checked(frames)):
        if number and frame == done:
            results.append(value)
            continue
        if removes and done.start < frame.start < done.stop <= frame.stop:
            leaving = filter(is_included.__getitem__, range(done.start, frame.start))
            if all(state.remove(*arguments[position]) for position in leaving):
                done = range(frame.start, done.stop)
        if frame.start != done.start or frame.stop < done.stop:
            state, done = make(), range(frame.start, frame.start)
        for position in range(done.stop, frame.stop):
            if is_included[position]:
                state.add(*arguments[position])
        value, done = state.result(), frame
        results.append(value)
    return results
