"""Operators that buffer rows: sort, hash join, grouping, DISTINCT, appending and merging. See row_operators.pyx.

A buffered row is a tuple of the columns that are still needed. A value that Python compares differently from SQL goes
through a key function first (values/ordering.py), so that a dictionary and list.sort do what GROUP BY and ORDER BY
mean. All of them keep their rows in the collections of spilling/, and so give the same rows in the same order however
little memory there is.
"""
cimport cython
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE

from itertools import islice

from phantomdb.query._ext.values cimport RowExpression, computed
from phantomdb.query._ext.rows.spilling cimport (DiskTable, Holding, KeyCounts, KeyedSpool, Sorter, Spool, new_spool,
                                                 precedes, size_of)
from phantomdb.core._ext.support cimport admitted

# What an aggregate does with the values of a group.
COUNT_ROWS, COUNT, ADD, LEAST, GREATEST, GATHER, CALL, KEEP = range(8)

cdef enum Fold:
    FOLD_COUNT_ROWS = 0              # how many rows
    FOLD_COUNT = 1                   # how many values
    FOLD_ADD = 2                     # finish(count, sum) of whole numbers
    FOLD_LEAST = 3                   # of values that Python compares as SQL does
    FOLD_GREATEST = 4
    FOLD_GATHER = 5                  # finish(count, list of values); finish.shortened(list) may replace a long list
    FOLD_CALL = 6                    # state = make(); state.add(*values) for each row; state.result()
    FOLD_KEEP = 7                    # likewise, and the state keeps the values


cdef class Collector(Operator):
    """Buffers all its rows before it returns the first, each as a tuple of the values at the positions `saved`."""

    cdef Operator source
    cdef tuple saved
    cdef object pending              # an iterator over the rows; None: not collected yet
    cdef Holding holding             # that counts them

    cdef int start(self, Execution execution) except -1:
        self.pending = self.holding = None
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        if self.pending is None:
            self.pending = iter(self.collected(execution))
        if (row := next(self.pending, None)) is None:
            self.holding = None
            return 0
        restore(execution.frame, self.saved, <tuple> row)
        return 1

    cdef int finish(self) except -1:
        self.pending = self.holding = None
        return self.source.finish()

    cdef object collected(self, Execution execution):
        raise NotImplementedError


# -------------------------------------------------------------------- order

cdef enum:
    MOST_FIRST_ROWS = 10_000         # of a LIMIT and OFFSET for which a sort drops rows early
    SPARE_ROWS = 32                  # that it collects beyond twice as many before it first does so


@cython.final
cdef class SortRows(Collector):
    """Rows in the order of `keys`: (expression, sort key function or None, is_descending, nulls_first)."""

    cdef tuple expressions
    cdef tuple functions
    cdef list directions             # (is_descending, nulls_first)
    cdef RowExpression count, offset

    def __init__(self, Operator source not None, keys, saved):
        items = list(keys)
        self.source, self.saved = source, tuple(saved)
        self.expressions = tuple([item[0] for item in items])
        self.functions = tuple([item[1] for item in items])
        self.directions = [(item[2], item[3]) for item in items]

    def keep_first(self, RowExpression count not None, RowExpression offset):
        self.count, self.offset = count, offset

    cdef Py_ssize_t needed_rows(self, list frame) except -1:
        """0: all are kept."""
        if self.count is None or not self.expressions or (count := self.count.value(frame)) is None:
            return 0
        count += 0 if self.offset is None else self.offset.value(frame) or 0
        return count if 0 < count <= MOST_FIRST_ROWS else 0

    cdef object collected(self, Execution execution):
        """If only the first rows are needed, it drops the others from time to time. The first key of the last row that
        it has kept then rejects most of the later rows."""
        cdef Sorter sorter = Sorter(self.directions, "sort")
        cdef list frame = execution.frame, key = [None] * len(self.expressions)
        cdef object value, function, last = None
        cdef Py_ssize_t count = len(key), needed = self.needed_rows(frame), most = 2 * needed + SPARE_ROWS, i
        cdef bint is_descending = count and self.directions[0][0]
        self.holding = sorter
        while pull(self.source, execution):
            for i in range(count):
                value = (<RowExpression> PyTuple_GET_ITEM(self.expressions, i)).value(frame)
                function = <object> PyTuple_GET_ITEM(self.functions, i)
                key[i] = value if value is None or function is None else function(value)
            if last is not None and key[0] is not None and (key[0] < last if is_descending else last < key[0]):
                continue
            sorter.add(key, pick(frame, self.saved))
            if needed and len(sorter.rows) == most:
                last = sorter.keep_first(needed)
                most = min(2 * most, 4 * MOST_FIRST_ROWS)   # rows that keep coming are sorted ever more seldom
        return sorter.finished()


# -------------------------------------------------------------------- windows

@cython.final
cdef class WindowRows(Operator):
    """Rows with window function values. compute(rows, is_all) gets (its number, values of `expressions`, saved values,
    ()) for each row, and yields these with the values for `positions` in the last place. The first row that fails one
    of `tests` ends them.

    With `first_count` it reads only that many rows at first, and twice as many each time that more are needed. Unless
    these are all, `compute` leaves out the last rows, whose values later ones may change."""

    cdef Operator source
    cdef tuple expressions
    cdef object compute
    cdef tuple saved                 # positions of what the rows have already
    cdef tuple positions
    cdef Py_ssize_t first_count      # 0: all
    cdef tuple tests
    cdef Spool buffered
    cdef object results              # an iterator
    cdef Py_ssize_t given_count
    cdef bint is_all

    def __init__(self, Operator source not None, expressions, compute, saved, positions, first_count, tests):
        self.source, self.expressions, self.compute = source, tuple(expressions), compute
        self.saved, self.positions = tuple(saved), tuple(positions)
        self.first_count, self.tests = first_count, tuple(tests)

    cdef int start(self, Execution execution) except -1:
        self.buffered, self.results, self.given_count, self.is_all = new_spool("window"), iter(()), 0, False
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        while (result := next(self.results, None)) is None:
            if self.is_all:
                return 0
            self.read_more(execution)
        _, _, saved, values = result
        restore(execution.frame, self.saved, saved)
        restore(execution.frame, self.positions, values)
        if not passes(self.tests, execution.frame):
            self.results, self.is_all = iter(()), True
            return 0
        self.given_count += 1
        return 1

    cdef int read_more(self, Execution execution) except -1:
        cdef list frame = execution.frame
        cdef Py_ssize_t count = self.buffered.count(), most = 2 * count or self.first_count
        if count:                    # a join goes on with the outer row that it has left in the frame
            restore(frame, self.saved, self.buffered.at(count - 1)[2])
        while most == 0 or self.buffered.count() < most:
            if not pull(self.source, execution):
                self.is_all = True
                break
            inputs = admitted(computed(self.expressions, frame))
            self.buffered.append((self.buffered.count(), inputs, pick(frame, self.saved), ()))
        self.results = islice(self.compute(self.buffered.contents(), self.is_all), self.given_count, None)
        if self.is_all:
            self.buffered = None
        return 0

    cdef int finish(self) except -1:
        self.buffered = self.results = None
        return self.source.finish()


# -------------------------------------------------------------------- groups

cdef enum:
    GROUP_BYTES = 256                # without its keys and accumulators
    ACCUMULATOR_BYTES = 96
    STATE_BYTES = 400                # of an aggregate in Python
    KEPT_BYTES = 24                  # for a state to hold one more value
    GATHERED_VALUES = 256            # from which a list is shortened

cdef object SKIPPED = object()


cdef class Accumulator:
    """The state of one aggregate for one group."""

    cdef Py_ssize_t count
    cdef object total


@cython.final
cdef class Folding:
    """One aggregate: see AggregateRows."""

    cdef int kind
    cdef RowExpression argument      # the first, or None
    cdef tuple others
    cdef RowExpression condition
    cdef object distinct
    cdef object finish               # for FOLD_CALL: creates the state
    cdef KeyCounts seen              # DISTINCT: the values of all groups, while they are collected

    def __init__(self, int kind, arguments, RowExpression condition, distinct, finish):
        arguments = tuple(arguments)
        self.kind, self.condition = kind, condition
        self.argument, self.others = arguments[0] if arguments else None, arguments[1:]
        self.distinct, self.finish = distinct, finish

    cdef Accumulator accumulator(self):
        cdef Accumulator state = Accumulator.__new__(Accumulator)
        if self.kind == FOLD_ADD:
            state.total = 0
        elif self.kind == FOLD_GATHER:
            state.total = []
        elif self.kind >= FOLD_CALL:
            state.total = self.finish()
        return state

    cdef object input(self, list frame, tuple group_key):
        """What add() takes of a row, or SKIPPED."""
        cdef object value, seen
        if self.condition is not None and self.condition.value(frame) is not True:
            return SKIPPED
        if self.kind == FOLD_COUNT_ROWS:
            return True
        value = self.argument.value(frame)
        if self.distinct is not None and value is not None:
            seen = value if self.distinct is True else as_key(self.distinct(value))
            if self.seen.add((group_key, seen) if group_key else seen):
                return SKIPPED
        if self.kind < FOLD_CALL:
            return value
        if not self.others:
            return admitted(value)
        return admitted((value,) + computed(self.others, frame))

    cdef Py_ssize_t add(self, object value, Accumulator to) except -1:
        """Returns the bytes by which the state has grown."""
        if self.kind >= FOLD_CALL:
            if self.others:
                to.total.add(*<tuple> value)
            else:
                to.total.add(value)
            return KEPT_BYTES + size_of(value) if self.kind == FOLD_KEEP else 0
        if value is None:
            return 0
        to.count += 1
        if self.kind == FOLD_ADD:
            to.total = to.total + value
        elif self.kind == FOLD_LEAST:
            if to.count == 1 or value < to.total:
                to.total = value
        elif self.kind == FOLD_GREATEST:
            if to.count == 1 or value > to.total:
                to.total = value
        elif self.kind == FOLD_GATHER:
            (<list> to.total).append(value)
            if to.count < GATHERED_VALUES:
                return size_of(value)
            if len(<list> to.total) >= GATHERED_VALUES:
                to.total = self.finish.shortened(to.total)
        return 0

    cdef object result(self, Accumulator of):
        if self.kind == FOLD_COUNT_ROWS or self.kind == FOLD_COUNT:
            return of.count
        if self.kind == FOLD_ADD:
            return self.finish(of.count, of.total)
        if self.kind == FOLD_GATHER:
            return self.finish(of.count, admitted(of.total))
        return admitted(of.total.result()) if self.kind >= FOLD_CALL else of.total


@cython.final
cdef class AggregateRows(Collector):
    """A row for each group. `keys`: (expression, key function or None). `folds`: (one of the constants above,
    arguments, condition or None, key function for DISTINCT (True: none is needed) or None, make or finish or None).
    Without keys there is one group, even of no rows. `saved`: positions of the keys, then of the folds.

    Once the memory is used up, the rows of new groups wait in files, and so do those of all groups if states keep their
    values. These groups are then computed one at a time."""

    cdef tuple keys
    cdef tuple functions             # of the keys; None: all are compared by themselves
    cdef tuple folds
    cdef Py_ssize_t group_bytes
    cdef bint keeps_values

    def __init__(self, Operator source not None, keys, folds, saved):
        items = list(keys)
        self.source, self.saved = source, tuple(saved)
        self.keys = tuple([expression for expression, _ in items])
        self.functions = tuple([function for _, function in items])
        if not any([function is not None for function in self.functions]):
            self.functions = None
        self.folds = tuple([Folding(*fold) for fold in folds])
        kinds = [(<Folding> fold).kind for fold in self.folds]
        self.group_bytes = GROUP_BYTES + sum([ACCUMULATOR_BYTES + STATE_BYTES * (kind >= CALL) for kind in kinds])
        self.keeps_values = KEEP in kinds

    cdef object collected(self, Execution execution):
        cdef Folding fold
        cdef list group
        self.holding = Holding("groups")
        for fold in self.folds:
            fold.seen = None if fold.distinct is None else KeyCounts("distinct")
        try:
            if self.keys:
                return self.grouped(execution)
            group = self.new_group(())
            while pull(self.source, execution):
                self.holding.require(self.add(execution.frame, group, ()))
            return [self.results(group)]
        finally:
            for fold in self.folds:
                fold.seen = None

    cdef object grouped(self, Execution execution):
        cdef dict groups = {}
        cdef DiskTable later = None
        cdef list frame = execution.frame, group
        cdef tuple values, key
        cdef Py_ssize_t size
        while pull(self.source, execution):
            values = computed(self.keys, frame)
            key = self.compared(values)
            group, size = groups.get(key), 0
            if later is not None and (group is None or self.keeps_values):
                later.add(key, (values, self.inputs(frame, key)))
                continue
            if group is None:
                group = groups[key] = self.new_group(values)
                size = self.group_bytes + size_of(values) + (0 if key is values else size_of(key))
            size += self.add(frame, group, key)
            if later is None and not self.holding.take(size):
                later = DiskTable(self.holding.claim)
        if later is None:
            return [<tuple> group[0] + self.results(group) for group in groups.values()]
        return self._one_by_one(groups, later)

    def _one_by_one(self, dict groups, DiskTable later):
        for key, group in groups.items():
            groups[key] = None
            yield self.completed(group, later.rows_of(key) if self.keeps_values else ())
        for key, rows in later.items():
            if key not in groups:
                yield self.completed(None, rows)

    cdef tuple completed(self, list group, rows):
        """The result of a group after the rows that have waited. `group` None: it has had no others."""
        cdef Holding holding = Holding("one group")
        cdef Py_ssize_t i
        for values, inputs in rows:
            if group is None:
                group = self.new_group(values)
            for i, value in inputs:
                holding.require((<Folding> self.folds[i]).add(value, group[i + 1]))
        return <tuple> group[0] + self.results(group)

    cdef Py_ssize_t add(self, list frame, list group, tuple key) except -1:
        """Returns the bytes by which the group has grown."""
        cdef Py_ssize_t i, size = 0
        for i in range(PyTuple_GET_SIZE(self.folds)):
            value = (<Folding> PyTuple_GET_ITEM(self.folds, i)).input(frame, key)
            if value is not SKIPPED:
                size += (<Folding> PyTuple_GET_ITEM(self.folds, i)).add(value, <Accumulator> group[i + 1])
        return size

    cdef list inputs(self, list frame, tuple key):
        """(number of a fold, its input) for those that take the row."""
        cdef list inputs = []
        cdef Py_ssize_t i
        for i in range(PyTuple_GET_SIZE(self.folds)):
            value = (<Folding> PyTuple_GET_ITEM(self.folds, i)).input(frame, key)
            if value is not SKIPPED:
                inputs.append((i, value))
        return inputs

    cdef tuple compared(self, tuple values):
        if self.functions is None:
            return values
        cdef list key = list(values)
        cdef Py_ssize_t i
        for i in range(len(key)):
            if (function := self.functions[i]) is not None and key[i] is not None:
                key[i] = as_key(function(key[i]))
        return tuple(key)

    cdef list new_group(self, tuple values):
        """The values of the keys as they are, then an accumulator for each fold."""
        cdef list group = [values]
        cdef Folding fold
        for fold in self.folds:
            group.append(fold.accumulator())
        return group

    cdef tuple results(self, list group):
        cdef list values = []
        cdef Py_ssize_t i
        for i in range(PyTuple_GET_SIZE(self.folds)):
            values.append((<Folding> PyTuple_GET_ITEM(self.folds, i)).result(<Accumulator> group[i + 1]))
        return tuple(values)


@cython.final
cdef class DistinctRows(Operator):
    """The first of the rows that are equal in all `keys`: (expression, key function or None)."""

    cdef Operator source
    cdef list keys
    cdef KeyCounts seen

    def __init__(self, Operator source not None, keys):
        self.source, self.keys = source, list(keys)

    cdef int start(self, Execution execution) except -1:
        self.seen = KeyCounts("distinct")
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        cdef list values
        cdef object value, key
        while pull(self.source, execution):
            values = []
            for expression, function in self.keys:
                value = (<RowExpression> expression).value(execution.frame)
                values.append(value if value is None or function is None else as_key(function(value)))
            key = values[0] if len(values) == 1 else tuple(values)
            if not self.seen.add(key):
                return 1
        return 0

    cdef int finish(self) except -1:
        self.seen = None
        return self.source.finish()


@cython.final
cdef class GroupRows(Operator):
    """The next rows of `source` that are equal in `key`; each start() begins a group. `function`: the key function, or
    None. The row that ends a group waits here, with the values at the positions `saved`. See EachGroup."""

    cdef Operator source
    cdef RowExpression key
    cdef object function
    cdef tuple saved
    cdef object value                # of the group, or of the waiting row
    cdef tuple waiting
    cdef bint has_begun              # this group has given a row

    def __init__(self, Operator source not None, RowExpression key not None, function, saved):
        self.source, self.key, self.function, self.saved = source, key, function, tuple(saved)

    cdef int start(self, Execution execution) except -1:
        self.has_begun = False
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef object value
        if self.waiting is not None:
            if self.has_begun:
                return 0
            restore(execution.frame, self.saved, self.waiting)
            self.waiting, self.has_begun = None, True
            return 1
        if not pull(self.source, execution):
            return 0
        value = self.key.value(execution.frame)
        if value is not None and self.function is not None:
            value = self.function(value)
        if self.has_begun and value is not self.value and value != self.value:
            self.waiting = pick(execution.frame, self.saved)
        self.value, self.has_begun = value, True
        return self.waiting is None

    cdef int finish(self) except -1:
        self.waiting = self.value = None
        return self.source.finish()


@cython.final
cdef class EachGroup(Operator):
    """The rows of `collector`, which reads `groups`, for one group after the other."""

    cdef Operator collector
    cdef GroupRows groups

    def __init__(self, Operator collector not None, GroupRows groups not None):
        self.collector, self.groups = collector, groups

    cdef int start(self, Execution execution) except -1:
        self.groups.waiting = None
        start(self.groups.source, execution)
        return start(self.collector, execution)

    cdef int next(self, Execution execution) except -1:
        while not pull(self.collector, execution):
            if self.groups.waiting is None:
                return 0
            start(self.collector, execution)
        return 1

    cdef int finish(self) except -1:
        return self.collector.finish()


# -------------------------------------------------------------------- rows by a key

cdef object hash_key(tuple expressions, tuple functions, list frame):
    """The dictionary key of a row; None if a value is NULL, since such rows match nothing."""
    cdef tuple values = values_of(expressions, frame)
    if values is None:
        return None
    if functions is not None:
        values = tuple([value if function is None else as_key(function(value))
                        for function, value in zip(functions, values)])
    return values[0] if len(values) == 1 else values


@cython.final
cdef class KeyedRows(Operator):
    """The rows of `source` whose `key` equals `probe`, which depends on the outer rows. `source` does not, so it is
    read once per run, however often this is started. `functions`: as for HashJoin; `saved`: positions of the
    columns."""

    cdef Operator source
    cdef tuple key
    cdef tuple probe
    cdef tuple functions
    cdef tuple saved
    cdef KeyedSpool table            # None: not built yet
    cdef object matches              # an iterator, or None

    def __init__(self, Operator source not None, key, probe, functions, saved):
        self.source, self.key, self.probe, self.saved = source, tuple(key), tuple(probe), tuple(saved)
        self.functions = tuple(functions)
        if not any([function is not None for function in self.functions]):
            self.functions = None

    cdef int start(self, Execution execution) except -1:
        cdef object probe = hash_key(self.probe, self.functions, execution.frame), key
        self.matches = None
        if probe is None:
            return 0
        if self.table is None:
            self.table = KeyedSpool("hash join")
            start(self.source, execution)
            while pull(self.source, execution):
                key = hash_key(self.key, self.functions, execution.frame)
                if key is not None:
                    self.table.add(key, pick(execution.frame, self.saved))
        self.matches = self.table.rows_of(probe)
        return 0

    cdef int next(self, Execution execution) except -1:
        if self.matches is None or (row := next(self.matches, None)) is None:
            return 0
        restore(execution.frame, self.saved, <tuple> row)
        return 1

    cdef int finish(self) except -1:
        self.table = self.matches = None
        return self.source.finish()


# -------------------------------------------------------------------- two inputs

@cython.final
cdef class HashJoin(Operator):
    """Joins the rows of `left` with those of `right` that have the same key and pass all tests. `functions`: a key
    function or None for each value of the key. `saved`: positions of the right columns. The modes are those of
    NestedLoop."""

    cdef Operator left
    cdef Operator right
    cdef tuple left_key
    cdef tuple right_key
    cdef tuple functions             # None: all values are compared by themselves
    cdef int mode
    cdef tuple tests
    cdef tuple saved
    cdef KeyedSpool table            # None: not built yet
    cdef object partners             # an iterator over those of the left row in the frame
    cdef bint is_matched

    def __init__(self, Operator left not None, Operator right not None, left_key, right_key, functions, int mode, tests,
                 saved):
        self.left, self.right, self.mode = left, right, mode
        self.left_key, self.right_key = tuple(left_key), tuple(right_key)
        self.functions = tuple(functions)
        if not any([function is not None for function in self.functions]):
            self.functions = None
        self.tests, self.saved = tuple(tests), tuple(saved)

    cdef int start(self, Execution execution) except -1:
        self.table = self.partners = None
        return start(self.left, execution)

    cdef int build(self, Execution execution) except -1:
        """The right side has its own positions in the frame, so the left row is preserved."""
        cdef object key
        self.table = KeyedSpool("hash join")
        start(self.right, execution)
        while pull(self.right, execution):
            key = hash_key(self.right_key, self.functions, execution.frame)
            if key is not None:
                self.table.add(key, pick(execution.frame, self.saved))
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef object key
        while True:
            if self.partners is None:
                if pull(self.left, execution) == 0:
                    return 0
                if self.table is None:                      # built only when there is a row to join
                    self.build(execution)
                key = hash_key(self.left_key, self.functions, execution.frame)
                self.partners, self.is_matched = iter(()) if key is None else self.table.rows_of(key), False
            while (partner := next(self.partners, None)) is not None:
                execution.count_row()                       # a join can run long without reading
                restore(execution.frame, self.saved, <tuple> partner)
                if not passes(self.tests, execution.frame):
                    continue
                self.is_matched = True
                if self.mode == MODE_INNER or self.mode == MODE_LEFT:
                    return 1
                break
            self.partners = None
            if self.mode == MODE_SEMI and self.is_matched:
                return 1
            if not self.is_matched and (self.mode == MODE_LEFT or self.mode == MODE_ANTI):
                for position in self.saved:
                    execution.frame[<Py_ssize_t> position] = None
                return 1

    cdef int finish(self) except -1:
        self.table = self.partners = None
        try:
            self.left.finish()
        finally:
            self.right.finish()
        return 0


cdef class AppendRows(Operator):
    """The rows of each source, one source after the other. `sources`: for each the positions that are copied to
    `targets`."""

    cdef list inputs
    cdef list sources
    cdef tuple targets
    cdef Py_ssize_t at

    def __init__(self, inputs, sources, targets):
        self.inputs, self.sources, self.targets = list(inputs), [tuple(item) for item in sources], tuple(targets)

    cdef int start(self, Execution execution) except -1:
        self.at = 0
        return start(<Operator> self.inputs[0], execution)

    cdef int next(self, Execution execution) except -1:
        while True:
            if pull(<Operator> self.inputs[self.at], execution):
                restore(execution.frame, self.targets, pick(execution.frame, <tuple> self.sources[self.at]))
                return 1
            if self.at + 1 == len(self.inputs):
                return 0
            self.at += 1
            start(<Operator> self.inputs[self.at], execution)

    cdef int finish(self) except -1:
        cdef Operator item
        for item in self.inputs:
            item.finish()
        return 0


@cython.final
cdef class MergeRows(AppendRows):
    """The rows of sources that are each in the order of `keys`, in that order. A key is (index among the copied values,
    sort key function or None, is_descending, nulls_first). Of equal rows, that of the earlier source comes first."""

    cdef list keys, directions
    cdef list heads                  # (compared values, row) of each source, or None at its end; None before the first

    def __init__(self, inputs, sources, targets, keys):
        AppendRows.__init__(self, inputs, sources, targets)
        self.keys = list(keys)
        self.directions = [(is_descending, nulls_first) for _, _, is_descending, nulls_first in self.keys]

    cdef int start(self, Execution execution) except -1:
        self.heads = None
        for item in self.inputs:
            start(<Operator> item, execution)
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef tuple head, first = None
        cdef Py_ssize_t i
        if self.heads is None:
            self.heads, self.at = [self.next_of(i, execution) for i in range(len(self.inputs))], 0
        elif self.heads[self.at] is not None:                # only now: the row before may have been the last wanted
            self.heads[self.at] = self.next_of(self.at, execution)
        for i, head in enumerate(self.heads):
            if head is not None and (first is None or precedes(head[0], first[0], self.directions)):
                first, self.at = head, i
        if first is None:
            return 0
        restore(execution.frame, self.targets, first[1])
        return 1

    cdef tuple next_of(self, Py_ssize_t number, Execution execution):
        if not pull(<Operator> self.inputs[number], execution):
            return None
        cdef tuple row = pick(execution.frame, <tuple> self.sources[number])
        return [row[at] if key is None or row[at] is None else key(row[at]) for at, key, _, _ in self.keys], row

    cdef int finish(self) except -1:
        self.heads = None
        return AppendRows.finish(self)
