"""Window functions by generators over whole partitions."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate, chain, groupby, islice, pairwise, repeat
from typing import Any, TypeVar

from phantomdb.query import context
from phantomdb.query._ext.rows.spilling import Sorter, spooled
from phantomdb.query.executors.rows.sorted_aggregates import StateMaker
from phantomdb.query.executors.rows.window_calls import WindowFunction
from phantomdb.query.functions.frames import Shift, require_offset
from phantomdb.query.functions.windows import Frames, _peers
from phantomdb.query.plans.plan import BoundKind, FrameUnit

CHECKED_ROWS = 100_000  # of frames, between two checks for cancellation
Positions = TypeVar("Positions", bound=Sequence[int])  # of the rows in a frame
T = TypeVar("T")
Row = tuple[Any, ...]
Rows = Sequence[Row]
Item = tuple[int, Row, Row, Row]  # a row's number in the input, its inputs for all functions, columns, results so far
Keyed = tuple[list[object], Item]  # with its keys for one function
_UNBOUNDED = (BoundKind.UNBOUNDED_PRECEDING, BoundKind.UNBOUNDED_FOLLOWING)


def windowed(
    functions: Sequence[WindowFunction], sorted_count: int, rows: Sequence[Item], is_all: bool
) -> Iterator[Item]:
    items: Iterable[Item] = rows
    first, known = 0, len(rows)
    for function in map(_Plain, functions):
        items = function.of(items, first, is_sorted=sorted_count == len(functions))
        known = known if is_all else min(known, function.known_count(rows, first))
        first += len(function.expressions)
    return islice(items, known)


class _Plain:
    def __init__(self, function: WindowFunction) -> None:
        vars(self).update(vars(function))

    def known_count(self, rows: Sequence[Item], first: int) -> int:
        """How many of the first rows in the window's order have values that no further row changes. The inputs of
        this function are at `first`."""
        if self.awaited_keys is None:
            return max(0, len(rows) - self.awaited_rows)
        width, count = len(self.awaited_keys), len(rows) - 1
        last = self._keys_of(rows[count][1], first)[:width]
        while count and self._keys_of(rows[count - 1][1], first)[:width] == last:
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
        frames = self._frames(rows, groups) if self.needs_frames else ()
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


def rank(_rows: Rows, groups: Sequence[int], _frames: Frames) -> Iterator[int]:
    for before, count in _peers(groups):
        yield from repeat(before + 1, count)


def dense_rank(_rows: Rows, groups: Sequence[int], _frames: Frames) -> Iterator[int]:
    return (group + 1 for group in groups)


def shifted(sign: int) -> Callable[[Rows, Sequence[int], Frames], Iterator[object]]:
    def compute(rows: Rows, _groups: Sequence[int], _frames: Frames) -> Iterator[object]:
        for index, (_, *more) in enumerate(rows):
            offset = more[0] if more else 1
            other = None if offset is None else index + sign * offset
            if other is None:
                yield None
            elif 0 <= other < len(rows):
                yield rows[other][0]
            else:
                yield more[1] if len(more) > 1 else None

    return compute


def first_value(rows: Rows, _groups: Sequence[int], frames: Frames) -> Iterator[object]:
    return (rows[frame[0]][0] if frame else None for frame in frames)


def last_value(rows: Rows, _groups: Sequence[int], frames: Frames) -> Iterator[object]:
    return (rows[frame[-1]][0] if frame else None for frame in frames)
