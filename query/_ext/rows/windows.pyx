"""Computes window functions over buffered rows, one order after another, and one partition after another.

query/executors/rows/window_calls.py says what each function needs. An *item* is a row on its way through them: its
number in the input, its inputs for all functions, its columns, and the results so far. All that is as long as a
partition is spooled, so a partition may be larger than memory.
"""
cimport cython
from cpython.object cimport Py_NE, PyObject_RichCompareBool

from phantomdb.query._ext.support cimport after_call
from phantomdb.query._ext.rows.spilling cimport Sorter, Spool, new_spool

from bisect import bisect_left, bisect_right
from itertools import chain, islice

cdef enum:                           # the bounds of a frame; those with an offset are its sign
    FROM_FIRST = -2
    BEFORE = -1
    AT_ROW = 0
    AFTER = 1
    TO_LAST = 2

cdef enum:                           # the fields of an item
    NUMBER, INPUTS, SAVED, RESULTS

cdef dict BOUNDS = {"unbounded preceding": FROM_FIRST, "preceding": BEFORE, "current row": AT_ROW, "following": AFTER,
                    "unbounded following": TO_LAST}
cdef object MISSING = object()


def windowed(functions, Py_ssize_t sorted_count, rows, bint is_all):
    cdef Py_ssize_t first = 0, known = len(rows), number
    cdef _Window window = None, before
    cdef bint is_as_given = True
    cdef list sharing = []
    items = rows
    for number, function in enumerate(functions):
        before, window = window, _Window(function, first)
        if sharing and not (function.follows_order and window.partition_count == before.partition_count):
            items, sharing = _computed(sharing, items), []
        if not (number < sorted_count or function.follows_order or (is_as_given and not window.keys)):
            items, is_as_given = in_window_order(window, items, is_as_given), False
        sharing.append(window)
        known = known if is_all else min(known, window.known_count(rows))
        first += len(function.expressions)
    return islice(_computed(sharing, items) if sharing else items, known)

cdef object in_window_order(_Window window, object items, bint is_as_given):
    """Peers keep the order of the input, whatever other functions have done to it."""
    cdef Sorter sorter = Sorter(window.directions + [(False, False)] * (not is_as_given), "window")
    cdef list keys = [None] * len(sorter.directions)
    for item in items:
        window.read_keys((<tuple> item)[<int> INPUTS], keys)
        if not is_as_given:
            keys[len(keys) - 1] = (<tuple> item)[<int> NUMBER]
        sorter.add(keys, item)
    return iter(sorter)              # which frees its rows at their end


def _computed(list windows not None, items):
    """The items, each with one more result for each of the windows, which have the same partitions and order."""
    cdef _Window window = windows[0]
    cdef _PartitionItems rows = _PartitionItems()
    cdef list keys = [None] * len(window.keys), last = keys[:], values
    cdef Py_ssize_t equal_count = 0, position
    for item in chain(items, (None,)):
        if item is not None:
            keys, last = last, keys
            window.read_keys((<tuple> item)[<int> INPUTS], keys)
            equal_count = common_length(keys, last) if rows.size else 0
        if rows.size and (item is None or equal_count < window.partition_count):
            values = [iter(_Partition(one, rows).values()) for one in windows]
            for position in range(rows.size):
                yield with_results(rows.items.at(position), values)
            rows, values = _PartitionItems(), None
        if item is not None:
            rows.append(item, equal_count < len(keys))


cdef tuple with_results(tuple item, list values):
    """`values`: an iterator for each function."""
    cdef tuple results = item[<int> RESULTS]
    for one in values:
        if (value := next(one, MISSING)) is MISSING:
            raise ValueError("a window function has not given a value for each row")
        results += (value,)
    return item[<int> NUMBER], item[<int> INPUTS], item[<int> SAVED], results


cdef Py_ssize_t common_length(list keys, list others) except -1:
    cdef Py_ssize_t at = 0
    while at < len(keys) and not PyObject_RichCompareBool(keys[at], others[at], Py_NE):
        at += 1
    return at


@cython.final
cdef class _Window:
    """A WindowFunction whose inputs begin at `first`: arguments, FILTER, partition, order, offsets."""

    cdef object function
    cdef list keys, directions
    cdef Py_ssize_t first, count, first_key, first_offset, partition_count
    cdef int start, stop
    cdef bint has_condition, is_by_rows
    cdef object shift

    def __init__(self, function, Py_ssize_t first):
        self.function, self.first, self.count = function, first, function.count
        self.keys = [key for key, _, _ in function.keys]
        self.directions = [(is_descending, nulls_first) for _, is_descending, nulls_first in function.keys]
        self.has_condition, self.partition_count = function.has_condition, function.partition_count
        self.first_key = first + self.count + self.has_condition
        self.first_offset = self.first_key + len(self.keys)
        self.start, self.stop = BOUNDS[function.start], BOUNDS[function.stop]
        self.is_by_rows, self.shift = function.is_by_rows, function.shift

    cdef list read_keys(self, tuple inputs, list keys):
        cdef Py_ssize_t at
        for at in range(len(self.keys)):
            key, value = self.keys[at], inputs[self.first_key + at]
            keys[at] = value if value is None or key is _same else key(value)
        return keys

    cdef Py_ssize_t known_count(self, rows) except -1:
        """How many of the first rows in the window's order have values that no further row changes."""
        if self.function.awaited_keys is None or not len(rows):
            return max(0, len(rows) - self.function.awaited_rows)
        cdef Py_ssize_t width = len(self.function.awaited_keys), count = len(rows) - 1
        cdef list keys = [None] * len(self.keys), last = self.read_keys(rows[count][<int> INPUTS], keys[:])
        while count and common_length(self.read_keys(rows[count - 1][<int> INPUTS], keys), last) >= width:
            count -= 1
        return count


@cython.final
cdef class _PartitionItems:
    """The items of one partition."""

    cdef Spool items
    cdef Spool groups                # the number of each row's group of peers
    cdef Spool starts                # the first position of each group
    cdef Py_ssize_t size

    def __cinit__(self):
        self.items, self.groups, self.starts = new_spool("window"), new_spool("window"), new_spool("window")

    cdef int append(self, object item, bint begins_group) except -1:
        if begins_group or not self.size:
            self.starts.append(self.size)
        self.items.append(item)
        self.groups.append(self.starts.count() - 1)
        self.size += 1
        return 0


@cython.final
cdef class _Partition:
    """Those rows as one function sees them. As a sequence, it has the arguments of each."""

    cdef _Window window
    cdef Spool items, groups, starts
    cdef Py_ssize_t size
    # Of RANGE with an offset: the keys of the values that are not NULL, ascending, and where those rows are.
    cdef Spool compared
    cdef Py_ssize_t first_value, values_end

    def __cinit__(self, _Window window not None, _PartitionItems rows not None):
        self.window, self.items, self.groups, self.starts = window, rows.items, rows.groups, rows.starts
        self.size = rows.size

    cdef inline tuple inputs(self, Py_ssize_t position):
        return <tuple> (<tuple> self.items.at(position))[<int> INPUTS]

    def __len__(self):
        return self.size

    def __getitem__(self, index):
        if type(index) is slice:
            return [self[one] for one in range(self.size)[index]]
        cdef Py_ssize_t position = index
        if not -self.size <= position < self.size:
            raise IndexError(position)
        position += self.size if position < 0 else 0
        return self.inputs(position)[self.window.first:self.window.first + self.window.count]

    cdef object values(self):
        function = self.window.function
        if function.is_pure:
            return function.python(self, self.groups.contents(), self.frames() if function.needs_frames else ())
        return self.folded() if function.can_continue and not function.exclude else self.each_folded()

    # ---- frames

    cdef int frame_of(self, Py_ssize_t position, Py_ssize_t *start, Py_ssize_t *stop) except -1:
        cdef _Window window = self.window
        cdef Py_ssize_t has_offset = window.start == BEFORE or window.start == AFTER
        start[0] = self.bound_of(position, window.start, window.first_offset, False)
        stop[0] = max(start[0], self.bound_of(position, window.stop, window.first_offset + has_offset, True))
        return 0

    cdef Py_ssize_t bound_of(self, Py_ssize_t position, int bound, Py_ssize_t offset_at, bint is_stop) except -1:
        cdef _Window window = self.window
        cdef Py_ssize_t moved = 0
        if bound == FROM_FIRST or bound == TO_LAST:
            return self.size if bound == TO_LAST else 0
        if bound != AT_ROW:
            offset = self.inputs(position)[offset_at]
            if type(offset) is not int or offset < 0:
                window.function.require_offset(offset)
            if window.shift is None:
                moved = bound * <Py_ssize_t> min(int(offset), self.size)
            elif (value := self.inputs(position)[window.first_offset - 1]) is not None:
                return self.bound_of_value(value, offset, bound, is_stop)
        if window.is_by_rows:
            return max(0, min(position + moved + is_stop, self.size))
        return self.group_start(position, moved + is_stop)

    cdef Py_ssize_t group_start(self, Py_ssize_t position, Py_ssize_t moved) except -1:
        """The first position of the group of peers that is so many after that of a row."""
        cdef Py_ssize_t at = <Py_ssize_t> self.groups.at(position) + moved
        return self.starts.at(max(at, 0)) if at < self.starts.count() else self.size

    cdef Py_ssize_t bound_of_value(self, object value, object offset, int bound, bint is_stop) except -1:
        """A bound of RANGE, which is the row's value minus or plus the offset."""
        cdef _Window window = self.window
        cdef Py_ssize_t position, column = window.first_offset - 1
        cdef bint is_descending, nulls_first
        is_descending, nulls_first = window.directions[len(window.directions) - 1]
        if self.compared is None:
            self.compared = new_spool("window")
            for position in range(self.size):
                if (one := self.inputs(self.size - 1 - position if is_descending else position)[column]) is not None:
                    self.compared.append(window.shift.key(one))
            self.first_value = self.size - self.compared.count() if nulls_first else 0
            self.values_end = self.first_value + self.compared.count()
        limit = window.shift.limit(value, offset, -bound if is_descending else bound, is_stop != is_descending)
        position = (bisect_right if is_stop != is_descending else bisect_left)(self.compared.contents(), limit)
        return self.values_end - position if is_descending else self.first_value + position

    cdef object positions_of(self, Py_ssize_t position):
        """The positions in a row's frame, without those that EXCLUDE leaves out."""
        cdef Py_ssize_t start, stop, other
        self.frame_of(position, &start, &stop)
        if not (exclude := self.window.function.exclude):
            return range(<object> start, <object> stop)
        cdef Py_ssize_t gap_start = position, gap_stop = position + 1
        cdef bint keeps_row = exclude == "ties"
        if exclude != "current row":
            gap_start, gap_stop = self.group_start(position, 0), self.group_start(position, 1)
        return after_call([other for other in range(start, stop)
                           if not gap_start <= other < gap_stop or (keeps_row and other == position)])

    cdef object frames(self):
        cdef Spool frames = new_spool("window")
        for position in range(self.size):
            frames.append(self.positions_of(position))
        return frames.contents()

    # ---- aggregates

    cdef object apply(self, object method, Py_ssize_t position):
        """Calls add() or remove() of a state for a row. True, without a call, for one that FILTER leaves out."""
        cdef _Window window = self.window
        cdef tuple inputs = self.inputs(position)
        if window.has_condition and inputs[window.first + window.count] is not True:
            return True
        if window.count == 1:
            return after_call(method(inputs[window.first]))
        return after_call(method(*inputs[window.first:window.first + window.count]))

    def each_folded(self):
        """An aggregate over the frame of each row, computed from scratch unless the row before has the same frame."""
        cdef Py_ssize_t position
        before = value = None
        for position in range(self.size):
            if (frame := self.positions_of(position)) != before:
                state = self.window.function.python()
                add = state.add
                for other in frame:
                    self.apply(add, other)
                before, value = frame, after_call(state.result())
            yield value

    def folded(self):
        """An aggregate over the frame of each row. It continues as long as the frame only grows, or the state can give
        up the rows that leave it."""
        cdef Py_ssize_t position, start, stop, done_start = 0, done_stop = 0
        make = self.window.function.python
        state = make()
        cdef bint removes = self.window.function.removes and hasattr(state, "remove")
        add, result, value = state.add, state.result, None
        for position in range(self.size):
            self.frame_of(position, &start, &stop)
            if position and (stop == start if done_stop == done_start else start == done_start and stop == done_stop):
                yield value
                continue
            if removes and done_start < start < done_stop <= stop:
                while done_start < start and self.apply(state.remove, done_start):
                    done_start += 1
            if start != done_start or stop < done_stop:
                state, done_start, done_stop = make(), start, start
                add, result = state.add, state.result
            while done_stop < stop:
                self.apply(add, done_stop)
                done_stop += 1
            value = after_call(result())
            yield value


# -------------------------------------------------------------------- functions

def rank(rows, groups, frames):
    cdef Py_ssize_t position = 0, last = -1, group
    for group in groups:
        position += 1
        if group != last:
            value, last = position, group
        yield value


def dense_rank(rows, groups, frames):
    for group in groups:
        yield group + 1


def shifted(int sign, rows, groups, frames):
    cdef Py_ssize_t position, other, size = len(rows)
    cdef tuple row
    for position in range(size):
        row = tuple(rows[position])
        if len(row) > 1 and row[1] is None:
            yield None
            continue
        other = position + sign * (<Py_ssize_t> row[1] if len(row) > 1 else 1)
        yield rows[other][0] if 0 <= other < size else row[2] if len(row) > 2 else None


def edge_value(bint is_last, rows, groups, frames):
    for frame in frames:
        yield rows[frame[len(frame) - 1 if is_last else 0]][0] if frame else None
