"""Computes one window function over buffered rows, one partition after another.

Pure window functions come from functions/windows.py; an aggregate adds the rows of its frame by its definition. All
that is as long as a partition is spooled, so a partition may be larger than memory.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate, chain, groupby, pairwise, repeat
from typing import Any, TypeVar

from phantomdb.core import context
from phantomdb.core._ext.rows.spilling.sorter import Sorter
from phantomdb.core._ext.rows.spilling.spool import spooled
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
T = TypeVar("T")
Row = tuple[Any, ...]
Rows = Sequence[Row]
Item = tuple[int, Row, Row, Row]  # a row's number in the input, its inputs for all functions, columns, results so far
Keyed = tuple[list[object], Item]  # with its keys for one function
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
        self._needs_frames = has_frame or bool(offsets)  # which may be refused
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

    def known_count(self, rows: Sequence[tuple[Row, Row]], first: int) -> int:
        """How many of the first rows in the window's order have values that no further row changes. Each row begins
        with its inputs, among which those of this function are at `first`."""
        if self.awaited_keys is None:
            return max(0, len(rows) - self.awaited_rows)
        width, count = len(self.awaited_keys), len(rows) - 1
        last = self._keys_of(rows[count][0], first)[:width]
        while count and self._keys_of(rows[count - 1][0], first)[:width] == last:
            count -= 1
        return count

    def _keys_of(self, inputs: Row, first: int) -> list[object]:
        return [
            None if inputs[position] is None else key(inputs[position])
            for position, (key, _, _) in enumerate(self.keys, first + self.count + self.has_condition)
        ]

    def of(self, items: Iterable[Item], first: int, *, is_sorted: bool) -> Iterator[Item]:
        """The items in the order of the window, each with one more result. `first`: see known_count()."""
        keyed: Iterable[Keyed] = ((self._keys_of(item[1], first), item) for item in items)
        if not is_sorted:
            keyed = self._in_order(keyed)
        stop, width = first + len(self.expressions), self.partition_count
        for _, equal in groupby(keyed, lambda one: one[0][:width]):
            partition = _kept(equal)
            rows = _kept(item[1][first:stop] for _, item in partition)
            # the number of each row's group of peers
            groups = _kept(accumulate((one[0] != other[0] for one, other in pairwise(partition)), initial=0))
            for (_, (number, inputs, saved, results)), value in zip(partition, self._values(rows, groups), strict=True):
                yield number, inputs, saved, (*results, value)

    def _in_order(self, keyed: Iterable[Keyed]) -> Iterable[Keyed]:
        """Peers keep the order of the input, whatever other functions have done to it."""
        sorter: Sorter[Keyed] = Sorter([*[(down, first) for _, down, first in self.keys], (False, False)], "window")
        for one in keyed:
            sorter.add([*one[0], one[1][0]], one)
        return sorter

    def _values(self, rows: Rows, groups: Sequence[int]) -> Iterable[object]:
        """The results for one partition."""
        frames = self._frames(rows, groups) if self._needs_frames else ()
        arguments = _kept(row[: self.count] for row in rows)
        if self.is_pure:
            values: Iterable[object] = self.python(arguments, groups, frames)
            return values
        is_included = _kept(
            (row[self.count] is True for row in rows) if self.has_condition else repeat(True, len(rows))
        )
        if self.can_continue and not self.exclude:
            return _folded(self.python, arguments, is_included, frames, self.removes)
        return _each_folded(self.python, arguments, is_included, frames)

    def _frames(self, rows: Rows, groups: Sequence[int]) -> Sequence[Sequence[int]]:
        """The positions in the frame of each row of a partition."""
        frames = self._whole_frames(rows, groups) if self.shift is None else self._ranges(self.shift, rows, groups)
        if not self.exclude:
            return _kept(frames)
        left_out = _EXCLUDED[self.exclude]
        return _kept(
            [other for other in frame if not left_out(other == position, groups[other] == groups[position])]
            for position, frame in enumerate(_checked(frames))
        )

    def _ranges(self, shift: Shift, rows: Rows, groups: Sequence[int]) -> Iterator[range]:
        """Frames of RANGE with an offset, whose bounds are the row's value minus or plus the offset."""
        _, is_descending, nulls_first = self.keys[-1]
        size, sign = len(rows), -1 if is_descending else 1
        at = self.count + self.has_condition
        column = at + self.partition_count
        null_count = sum(row[column] is None for row in rows)
        first, stop = (null_count, size) if nulls_first else (0, size - null_count)
        present = range(first, stop)[::sign]  # bisect needs ascending order
        compared = _kept(shift.key(rows[position][column]) for position in present)
        for position, row in enumerate(rows):
            offsets, bounds = list(row[at + len(self.keys) :]), []
            for bound, is_stop in ((self.start, False), (self.stop, True)):
                if bound in _UNBOUNDED:
                    bounds.append(size if bound is BoundKind.UNBOUNDED_FOLLOWING else 0)
                    continue
                moved = None if bound is BoundKind.CURRENT_ROW else offsets.pop(0)
                if bound is not BoundKind.CURRENT_ROW:
                    require_offset(moved)
                if moved is None or row[column] is None:  # the frame ends with the peers
                    bounds.append(
                        bisect_right(groups, groups[position]) if is_stop else bisect_left(groups, groups[position])
                    )
                    continue
                direction = sign if bound is BoundKind.FOLLOWING else -sign
                limit = shift.limit(row[column], moved, direction, is_stop != is_descending)
                if is_descending:
                    bounds.append(stop - (bisect_left if is_stop else bisect_right)(compared, limit))
                else:
                    bounds.append(first + (bisect_right if is_stop else bisect_left)(compared, limit))
            yield range(bounds[0], max(bounds))

    def _whole_frames(self, rows: Rows, groups: Sequence[int]) -> Iterator[range]:
        size, is_by_rows = len(rows), self.unit is FrameUnit.ROWS
        later = (position for position, (one, other) in enumerate(pairwise(groups), 1) if one != other)
        starts = () if is_by_rows else _kept(chain((0,), later, (size,)))  # the first position of each group
        for position, row in enumerate(rows):
            offsets = list(row[self.count + self.has_condition + len(self.keys) :])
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
            yield range(bounds[0], max(bounds))


_EXCLUDED: dict[str, Callable[[bool, bool], bool]] = {  # (is it the row itself, is it a peer) -> is it excluded
    "current row": lambda is_same, _: is_same,
    "group": lambda _, is_peer: is_peer,
    "ties": lambda is_same, is_peer: is_peer and not is_same,
}


def _kept(values: Iterable[T]) -> Sequence[T]:
    return spooled(values, "window")


def _distance(offset: plan.Expression | None) -> int | None:
    """How many rows away an offset leads, in either direction; None: it is no constant."""
    number = offset.argument if isinstance(offset, plan.Cast) else offset
    return abs(number.value) if isinstance(number, plan.Literal) and isinstance(number.value, int) else None


def _checked(frames: Iterable[Positions]) -> Iterator[Positions]:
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
) -> Iterator[object]:
    """An aggregate over the frame of each row, computed from scratch unless the row before has the same frame."""
    before, value = None, None
    for frame in _checked(frames):
        if frame != before:
            state = make()
            for position in frame:
                if is_included[position]:
                    state.add(*arguments[position])
            before, value = frame, state.result()
        yield value


def _folded(
    make: Callable[[], Any], arguments: Rows, is_included: Sequence[bool], frames: Sequence[Any], removes: bool
) -> Iterator[object]:
    """An aggregate over the frame of each row. It continues as long as the frame only grows. `removes`: the state may
    be able to give up the rows that leave the frame."""
    state, done, value = make(), range(0), None
    removes = removes and hasattr(state, "remove")
    for number, frame in enumerate(_checked(frames)):
        if number and frame == done:
            yield value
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
        yield value
