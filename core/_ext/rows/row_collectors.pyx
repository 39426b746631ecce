"""Operators that buffer rows: sort, hash join, grouping, DISTINCT, appending and merging. See row_operators.pyx.

A buffered row is a tuple of the columns that are still needed. A value that Python compares differently from SQL goes
through a key function first (values/ordering.py), so that a dictionary and list.sort do what GROUP BY and ORDER BY
mean.
"""
cimport cython
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE

from .row_expressions cimport RowExpression
from .row_operators cimport Execution, Operator, as_key, passes, pick, pull, restore, start, values_of
from .work_limit cimport admitted

# What an aggregate does with the values of a group.
COUNT_ROWS, COUNT, ADD, LEAST, GREATEST, GATHER, CALL = range(7)

cdef enum Fold:
    FOLD_COUNT_ROWS = 0              # how many rows
    FOLD_COUNT = 1                   # how many values
    FOLD_ADD = 2                     # finish(count, sum) of whole numbers
    FOLD_LEAST = 3                   # of values that Python compares as SQL does
    FOLD_GREATEST = 4
    FOLD_GATHER = 5                  # finish(list of values)
    FOLD_CALL = 6                    # state = make(); state.add(*values) for each row; state.result()

cdef enum JoinMode:                  # row_operators.pyx has the same
    MODE_INNER = 0
    MODE_LEFT = 1
    MODE_SEMI = 2
    MODE_ANTI = 3


cdef class Collector(Operator):
    """Buffers all its rows before it returns the first, each as a tuple of the values at the positions `saved`."""

    cdef Operator source
    cdef tuple saved
    cdef list buffered               # None: not collected yet
    cdef Py_ssize_t buffered_next

    cdef int start(self, Execution execution) except -1:
        self.buffered = None
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        if self.buffered is None:
            self.buffered = self.collected(execution)
            self.buffered_next = 0
        if self.buffered_next == len(self.buffered):
            return 0
        restore(execution.frame, self.saved, <tuple> self.buffered[self.buffered_next])
        self.buffered_next += 1
        return 1

    cdef int finish(self) except -1:
        self.buffered = None
        return self.source.finish()

    cdef list collected(self, Execution execution):
        raise NotImplementedError


# -------------------------------------------------------------------- order

cdef enum:
    MOST_FIRST_ROWS = 10_000         # of a LIMIT and OFFSET for which a sort drops rows early
    SPARE_ROWS = 32                  # that it collects beyond twice as many before it first does so


cdef list items_at(list items, list positions):
    return [items[<Py_ssize_t> position] for position in positions]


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

    cdef list collected(self, Execution execution):
        """Keeps one list of values for each key: a list for each row would keep the garbage collector busy.

        If only the first rows are needed, it drops the others from time to time. The first key of the last row that it
        has kept then rejects most of the later rows."""
        cdef list rows = [], columns = [[] for _ in self.expressions], frame = execution.frame, order
        cdef list key = [None] * len(columns)
        cdef object value, function, last = None
        cdef Py_ssize_t count = len(columns), needed = self.needed_rows(frame), most = 2 * needed + SPARE_ROWS, i
        cdef bint is_descending = count and self.directions[0][0]
        while pull(self.source, execution):
            for i in range(count):
                value = (<RowExpression> PyTuple_GET_ITEM(self.expressions, i)).value(frame)
                function = <object> PyTuple_GET_ITEM(self.functions, i)
                key[i] = value if value is None or function is None else function(value)
            if last is not None and key[0] is not None and (key[0] < last if is_descending else last < key[0]):
                continue
            for i in range(count):
                (<list> columns[i]).append(key[i])
            rows.append(pick(frame, self.saved))
            if needed and len(rows) == most:
                order = self.order_of(columns, most)[:needed]
                rows, columns = items_at(rows, order), [items_at(values, order) for values in columns]
                last, most = columns[0][needed - 1], 2 * most        # rows that keep coming are sorted ever more seldom
        return rows if len(rows) < 2 else items_at(rows, self.order_of(columns, len(rows)))

    cdef list order_of(self, list columns, Py_ssize_t row_count):
        """The sorted numbers of the rows. Those with equal keys keep their order."""
        cdef Py_ssize_t count = len(columns), i
        cdef list order = [i for i in range(row_count)], values, nulls
        for i in range(count - 1, -1, -1):
            is_descending, nulls_first = self.directions[i]
            values = columns[i]
            nulls = [number for number in order if values[<Py_ssize_t> number] is None]
            if nulls:
                order = [number for number in order if values[<Py_ssize_t> number] is not None]
            order.sort(key=values.__getitem__, reverse=is_descending)
            if nulls:
                order = nulls + order if nulls_first else order + nulls
        return order


# -------------------------------------------------------------------- windows

@cython.final
cdef class WindowRows(Operator):
    """Rows with window function values. compute(inputs, is_all) gets the values of `expressions` for each row, and
    returns (row number, values for `positions`) in output order. The first row that fails one of `tests` ends them.

    With `first_count` it reads only that many rows at first, and twice as many each time that more are needed. Unless
    these are all, `compute` leaves out the last rows, whose values later ones may change."""

    cdef Operator source
    cdef tuple expressions
    cdef object compute
    cdef tuple saved                 # positions of what the rows have already
    cdef tuple positions
    cdef Py_ssize_t first_count      # 0: all
    cdef tuple tests
    cdef list buffered
    cdef list inputs
    cdef list results
    cdef Py_ssize_t result_next
    cdef bint is_all

    def __init__(self, Operator source not None, expressions, compute, saved, positions, first_count, tests):
        self.source, self.expressions, self.compute = source, tuple(expressions), compute
        self.saved, self.positions = tuple(saved), tuple(positions)
        self.first_count, self.tests = first_count, tuple(tests)

    cdef int start(self, Execution execution) except -1:
        self.buffered, self.inputs, self.results, self.result_next, self.is_all = [], [], [], 0, False
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        while self.result_next >= len(self.results):
            if self.is_all:
                return 0
            self.read_more(execution)
        number, values = self.results[self.result_next]
        restore(execution.frame, self.saved, self.buffered[number])
        restore(execution.frame, self.positions, values)
        if not passes(self.tests, execution.frame):
            return 0
        self.result_next += 1
        return 1

    cdef int read_more(self, Execution execution) except -1:
        cdef list frame = execution.frame
        cdef RowExpression expression
        cdef Py_ssize_t count = len(self.buffered), most = 2 * count or self.first_count
        if count:                    # a join goes on with the outer row that it has left in the frame
            restore(frame, self.saved, self.buffered[count - 1])
        while most == 0 or len(self.buffered) < most:
            if not pull(self.source, execution):
                self.is_all = True
                break
            self.inputs.append(tuple([expression.value(frame) for expression in self.expressions]))
            self.buffered.append(pick(frame, self.saved))
        self.results = self.compute(admitted(self.inputs), self.is_all)
        return 0

    cdef int finish(self) except -1:
        self.buffered = self.inputs = self.results = None
        return self.source.finish()


# -------------------------------------------------------------------- groups

cdef class Accumulator:
    """The state of one aggregate for one group."""

    cdef Py_ssize_t count
    cdef object total
    cdef set seen                    # DISTINCT


@cython.final
cdef class Folding:
    """One aggregate: see AggregateRows."""

    cdef int kind
    cdef tuple arguments
    cdef RowExpression argument      # the first, or None
    cdef RowExpression condition
    cdef object distinct
    cdef object finish               # for FOLD_CALL: creates the state

    def __init__(self, int kind, arguments, RowExpression condition, distinct, finish):
        self.kind, self.arguments, self.condition = kind, tuple(arguments), condition
        self.argument = self.arguments[0] if self.arguments else None
        self.distinct, self.finish = distinct, finish

    cdef Accumulator accumulator(self):
        cdef Accumulator state = Accumulator.__new__(Accumulator)
        if self.kind == FOLD_ADD:
            state.total = 0
        elif self.kind == FOLD_GATHER:
            state.total = []
        elif self.kind == FOLD_CALL:
            state.total = self.finish()
        if self.distinct is not None:
            state.seen = set()
        return state

    cdef int add(self, list frame, Accumulator to) except -1:
        cdef object value, seen
        if self.condition is not None and self.condition.value(frame) is not True:
            return 0
        if self.kind == FOLD_COUNT_ROWS:
            to.count += 1
            return 0
        value = self.argument.value(frame)
        if to.seen is not None and value is not None:
            seen = value if self.distinct is True else as_key(self.distinct(value))
            if seen in to.seen:
                return 0
            to.seen.add(seen)
        if self.kind == FOLD_CALL:
            others = [admitted((<RowExpression> other).value(frame)) for other in self.arguments[1:]]
            to.total.add(admitted(value), *others)
            return 0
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
        return 0

    cdef object result(self, Accumulator of):
        if self.kind == FOLD_COUNT_ROWS or self.kind == FOLD_COUNT:
            return of.count
        if self.kind == FOLD_ADD:
            return self.finish(of.count, of.total)
        if self.kind == FOLD_GATHER:
            return self.finish(admitted(of.total))
        return admitted(of.total.result()) if self.kind == FOLD_CALL else of.total


@cython.final
cdef class AggregateRows(Collector):
    """A row for each group. `keys`: (expression, key function or None). `folds`: (one of the constants above,
    arguments, condition or None, key function for DISTINCT (True: none is needed) or None, make or finish or None).
    Without keys there is one group, even of no rows. `saved`: positions of the keys, then of the folds."""

    cdef tuple keys
    cdef tuple functions             # of the keys; None: all are compared by themselves
    cdef tuple folds

    def __init__(self, Operator source not None, keys, folds, saved):
        items = list(keys)
        self.source, self.saved = source, tuple(saved)
        self.keys = tuple([expression for expression, _ in items])
        self.functions = tuple([function for _, function in items])
        if not any([function is not None for function in self.functions]):
            self.functions = None
        self.folds = tuple([Folding(*fold) for fold in folds])

    cdef list collected(self, Execution execution):
        cdef dict groups = {}
        cdef list group, rows = []
        cdef tuple values
        cdef object existing
        if PyTuple_GET_SIZE(self.keys) == 0:
            group = groups[()] = self.new_group(())
            while pull(self.source, execution):
                self.add(execution.frame, group)
        else:
            while pull(self.source, execution):
                values = self.key_values(execution.frame)
                existing = groups.get(self.compared(values))
                if existing is None:
                    existing = groups[self.compared(values)] = self.new_group(values)
                self.add(execution.frame, <list> existing)
        for group in groups.values():
            rows.append(<tuple> group[0] + self.results(group))
        return rows

    cdef int add(self, list frame, list group) except -1:
        cdef Py_ssize_t i
        for i in range(PyTuple_GET_SIZE(self.folds)):
            (<Folding> PyTuple_GET_ITEM(self.folds, i)).add(frame, <Accumulator> group[i + 1])
        return 0

    cdef tuple key_values(self, list frame):
        cdef list values = []
        cdef Py_ssize_t i
        for i in range(PyTuple_GET_SIZE(self.keys)):
            values.append((<RowExpression> PyTuple_GET_ITEM(self.keys, i)).value(frame))
        return tuple(values)

    cdef tuple compared(self, tuple values):
        if self.functions is None:
            return values
        return tuple([value if value is None or function is None else as_key(function(value))
                      for value, function in zip(values, self.functions)])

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
    cdef set seen

    def __init__(self, Operator source not None, keys):
        self.source, self.keys = source, list(keys)

    cdef int start(self, Execution execution) except -1:
        self.seen = set()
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
            if key not in self.seen:
                self.seen.add(key)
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
    cdef dict table                  # None: not built yet
    cdef list matches
    cdef Py_ssize_t match_next

    def __init__(self, Operator source not None, key, probe, functions, saved):
        self.source, self.key, self.probe, self.saved = source, tuple(key), tuple(probe), tuple(saved)
        self.functions = tuple(functions)
        if not any([function is not None for function in self.functions]):
            self.functions = None

    cdef int start(self, Execution execution) except -1:
        cdef object probe = hash_key(self.probe, self.functions, execution.frame), key
        self.matches, self.match_next = [], 0
        if probe is None:
            return 0
        if self.table is None:
            self.table = {}
            start(self.source, execution)
            while pull(self.source, execution):
                key = hash_key(self.key, self.functions, execution.frame)
                if key is not None:
                    self.table.setdefault(key, []).append(pick(execution.frame, self.saved))
        self.matches = self.table.get(probe, self.matches)
        return 0

    cdef int next(self, Execution execution) except -1:
        if self.match_next == len(self.matches):
            return 0
        restore(execution.frame, self.saved, <tuple> self.matches[self.match_next])
        self.match_next += 1
        return 1

    cdef int finish(self) except -1:
        self.table = None
        self.matches = []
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
    cdef dict table                  # None: not built yet
    cdef list partners               # of the left row in the frame
    cdef Py_ssize_t partner_next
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
        self.table = {}
        start(self.right, execution)
        while pull(self.right, execution):
            key = hash_key(self.right_key, self.functions, execution.frame)
            if key is not None:
                self.table.setdefault(key, []).append(pick(execution.frame, self.saved))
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
                self.partners = [] if key is None else self.table.get(key, [])
                self.partner_next, self.is_matched = 0, False
            while self.partner_next < len(self.partners):
                execution.count_row()                       # a join can run long without reading
                restore(execution.frame, self.saved, <tuple> self.partners[self.partner_next])
                self.partner_next += 1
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

    cdef list keys
    cdef list heads                  # (compared values, row) of each source, or None at its end; None before the first

    def __init__(self, inputs, sources, targets, keys):
        AppendRows.__init__(self, inputs, sources, targets)
        self.keys = list(keys)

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
            if head is not None and (first is None or self.precedes(head[0], first[0])):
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

    cdef bint precedes(self, list one, list other) except -1:
        cdef Py_ssize_t i
        for i, (_, _, is_descending, nulls_first) in enumerate(self.keys):
            if one[i] is None or other[i] is None:
                if one[i] is not other[i]:
                    return (one[i] is None) == nulls_first
            elif one[i] < other[i]:
                return not is_descending
            elif other[i] < one[i]:
                return is_descending
        return False

    cdef int finish(self) except -1:
        self.heads = None
        return AppendRows.finish(self)
