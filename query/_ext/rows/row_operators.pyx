"""The row executor's operators: a query as a tree of iterators that pass rows to each other in one frame.

    frame   [ c.id | c.name | o.id | o.total | i.product ]         a slot for each column of the whole statement

    Sort                              an operator's row is in the frame when its next() returns 1;
      NestedLoop                      nothing is copied from operator to operator
        PointRead  customer           c.id, c.name
        NestedLoop
          RangeRead  orders           o.id, o.total        its key is computed from c.id, which is in the frame
          RangeRead  items            i.product

So a join is a loop in which the inner side is restarted for each row of the outer one and finds its key in the
frame, and a correlated subquery is the same inside of an expression. Only operators that keep rows (Sort, HashJoin)
copy them, as tuples of the columns that are still needed.

query/executors/rows/executor.py builds the tree. An operator has the state of one run, so a tree is for one run at a
time. Operators that read tables are in row_reads.pyx, those that keep rows in row_collectors.pyx.
"""
cimport cython
from cpython.list cimport PyList_SetItem
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF, Py_REFCNT, Py_XDECREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE, PyTuple_New, PyTuple_SET_ITEM
from libc.stdint cimport int64_t, uint64_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.support cimport checked, monotonic_ns, require_thread
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.values cimport EvaluationContext, RowExpression
from phantomdb.query._ext.rows.spilling cimport Spool, new_spool


cdef enum:
    CHECK_ROWS = 1024                # rows between two calls of Execution.check


class TooManyRows(Exception):
    """A run has exceeded its read limit; another executor must take over."""


cdef enum:
    UNMEASURED_ROWS = 8              # a result with fewer does not count in the budget of memory


def as_they_are(rows):
    return rows


cdef object _as_they_are = as_they_are


# -------------------------------------------------------------------- rows in the frame

cdef extern from "Python.h":
    bint PyObject_IS_GC(object value) noexcept
    void PyObject_GC_UnTrack(void *value) noexcept


cdef tuple pick(list frame, tuple positions):
    cdef Py_ssize_t i, count = PyTuple_GET_SIZE(positions)
    cdef tuple row = PyTuple_New(count)
    cdef object value
    cdef bint has_containers = count == 0
    for i in range(count):
        value = frame[<Py_ssize_t> <object> PyTuple_GET_ITEM(positions, i)]
        has_containers |= PyObject_IS_GC(value)
        Py_INCREF(value)
        PyTuple_SET_ITEM(row, i, value)
    if not has_containers:           # it can be in no cycle, and the garbage collector need not find that out
        PyObject_GC_UnTrack(<void *> row)
    return row


cdef int fill(list frame, Py_ssize_t base, tuple row) except -1:
    """Copies a row's values into the frame, starting at `base`."""
    cdef Py_ssize_t i
    cdef object value
    for i in range(PyTuple_GET_SIZE(row)):
        value = <object> PyTuple_GET_ITEM(row, i)
        Py_INCREF(value)
        PyList_SetItem(frame, base + i, value)
    return 0


cdef int restore(list frame, tuple positions, tuple row) except -1:
    """The reverse of pick()."""
    cdef Py_ssize_t i
    for i in range(PyTuple_GET_SIZE(positions)):
        frame[<Py_ssize_t> <object> PyTuple_GET_ITEM(positions, i)] = <object> PyTuple_GET_ITEM(row, i)
    return 0


cdef bint passes(tuple tests, list frame) except -1:
    """Whether all tests are true."""
    cdef Py_ssize_t i
    for i in range(PyTuple_GET_SIZE(tests)):
        if (<RowExpression> PyTuple_GET_ITEM(tests, i)).value(frame) is not True:
            return False
    return True


cdef tuple values_of(tuple expressions, list frame):
    """The values of the expressions; None if one is NULL."""
    cdef tuple values = PyTuple_New(PyTuple_GET_SIZE(expressions))
    cdef Py_ssize_t i
    for i in range(PyTuple_GET_SIZE(expressions)):
        if (value := (<RowExpression> PyTuple_GET_ITEM(expressions, i)).value(frame)) is None:
            return None
        Py_INCREF(value)
        PyTuple_SET_ITEM(values, i, value)
    return values


cdef object as_key(object value):
    """A hashable form of a sort key: lists become tuples."""
    if type(value) is list or type(value) is tuple:
        return tuple([as_key(item) for item in value])
    return value


cdef int pull(Operator operator, Execution execution) except -1:
    """operator.next(), measured in a profiled run."""
    cdef uint64_t start_ns
    cdef int has_row
    if not execution.is_profiled:
        return operator.next(execution)
    start_ns = monotonic_ns()
    has_row = operator.next(execution)
    operator.seconds += (monotonic_ns() - start_ns) * 1e-9
    operator.rows += has_row
    return has_row


cdef int start(Operator operator, Execution execution) except -1:
    cdef uint64_t start_ns
    if not execution.is_profiled:
        return operator.start(execution)
    start_ns = monotonic_ns()
    operator.start(execution)
    operator.seconds += (monotonic_ns() - start_ns) * 1e-9
    operator.loops += 1
    return 0


# -------------------------------------------------------------------- a run

@cython.final
@cython.freelist(4)
cdef class Execution:
    """What the operators of a program share while it runs."""

    def __init__(self):
        raise TypeError("an Execution is made by RowProgram.run()")

    cdef int count_row(self) except -1:
        self.read_count += 1
        if self.read_count < self.next_check:
            return 0
        if self.read_count > self.read_limit:
            raise TooManyRows
        if self.check is not None:
            self.check()
        self.next_check = min(self.read_count + CHECK_ROWS, self.read_limit + 1)
        return 0


cdef uint64_t _with_lists(uint64_t read_limit, parameters) except? 0:
    """To look up each item of a list costs less than to hand the list to the vector executor."""
    for value in parameters:
        if type(value) is list:
            read_limit += 2 * len(<list> value)
    return read_limit


@cython.final
cdef class RowSource:
    """The rows of a run, computed one at a time while it lasts."""

    cdef Operator root
    cdef Execution execution         # None: there are no more
    cdef tuple outputs
    cdef tuple older, newer          # the last two rows

    def __iter__(self):
        return self

    def __next__(self):
        if self.execution is None or not pull(self.root, self.execution):
            self.execution = None
            raise StopIteration
        cdef list frame = self.execution.frame
        cdef tuple row = self.older
        cdef PyObject **items
        cdef PyObject *before
        cdef Py_ssize_t i
        self.older = self.newer
        if row is None or Py_REFCNT(row) > 1:
            row = pick(frame, self.outputs)
        else:                        # nobody has kept the row before the last one, so its tuple serves again
            items = items_of(row)
            for i in range(PyTuple_GET_SIZE(row)):
                value = frame[<Py_ssize_t> <object> PyTuple_GET_ITEM(self.outputs, i)]
                Py_INCREF(value)
                before, items[i] = items[i], <PyObject *> value
                Py_XDECREF(before)
        self.newer = row
        return row


cdef list first_rows(RowProgram program, Execution execution, Py_ssize_t count):
    """A negative count asks for all."""
    cdef list rows = []
    while len(rows) != count and pull(program.root, execution):
        rows.append(pick(execution.frame, program.outputs))
    return rows


cdef object all_rows(RowProgram program, Execution execution):
    """A list, or a Spool if they are large. An inline run then gives up, since others wait for it."""
    cdef list first = first_rows(program, execution, UNMEASURED_ROWS)
    if len(first) < UNMEASURED_ROWS:
        return first
    cdef Spool spool = new_spool("result")
    for row in first:
        spool.append(row)
    while pull(program.root, execution):
        spool.append(pick(execution.frame, program.outputs))
        if spool.claim is not None:
            require_thread()
    return spool.contents()


@cython.final
cdef class RowProgram:
    """A query ready to run: a tree of operators, and where in a frame of `width` the columns of its result are. For
    one run at a time. `subqueries`: the SubqueryRows in its expressions."""

    def __init__(self, Engine engine not None, Operator root not None, Py_ssize_t width, outputs,
                 EvaluationContext context not None, subqueries):
        self.engine, self.root, self.width, self.context = engine, root, width, context
        self.outputs, self.subqueries = tuple(outputs), tuple(subqueries)
        for position in self.outputs:
            if not 0 <= position < width:
                raise ValueError(f"position {position} is outside a frame of width {width}")
        while type(root) is ComputeRows or type(root) is FilterRows:
            root = (<ComputeRows> root).source if type(root) is ComputeRows else (<FilterRows> root).source
        self.ignores_later_writes = not self.subqueries and getattr(root, "is_one_scan", False)

    cpdef run(self, TransactionCore core, parameters, bytes version=None, read_limit=None, check=None,
              bint is_profiled=False, consume=None):
        cdef RowSource source
        cdef Execution execution = self.execution(core)
        limit_reads(execution, read_limit, parameters)
        execution.check, execution.is_profiled = check, is_profiled
        if not open_execution(execution, version):
            return _stale
        try:
            self.start(execution, parameters)
            if self.ignores_later_writes and consume is not None and consume is not _as_they_are:
                source = RowSource.__new__(RowSource)
                source.root, source.execution, source.outputs = self.root, execution, self.outputs
                try:
                    return consume(source)
                finally:
                    source.execution = None
            rows = all_rows(self, execution) if consume is not None else first_rows(self, execution, -1)
            return rows if consume is None or consume is _as_they_are else consume(rows)
        finally:
            try:
                self.finish(execution)
            finally:
                if core is None:
                    self.engine.close_snapshot(execution.snapshot)

    def begin(self, TransactionCore core not None, parameters, read_limit, check):
        cdef Execution execution = self.execution(core)
        limit_reads(execution, read_limit, parameters)
        open_execution(execution, None)
        execution.check, execution.scanning, self.paused = check, set(), execution
        self.start(execution, parameters)

    def fetch(self, Py_ssize_t count, check):
        cdef Execution execution = self.paused
        cdef list rows = []
        if execution is None:
            raise ValueError("no run has begun")
        execution.check = check
        try:
            while len(rows) < count and pull(self.root, execution):
                rows.append(pick(execution.frame, self.outputs))
        finally:
            execution.check = None
            limit_reads(execution, None, ())
            for operator in execution.scanning:
                (<Operator> operator).record_reads(False)
        return rows

    def end(self):
        cdef Execution execution = self.paused
        self.paused = None
        if execution is not None:
            for operator in execution.scanning:
                (<Operator> operator).record_reads(True)
            self.finish(execution)

    cdef Execution execution(self, TransactionCore core):
        cdef Execution execution = Execution.__new__(Execution)
        execution.engine, execution.core, execution.frame = self.engine, core, [None] * self.width
        return execution

    cdef int start(self, Execution execution, parameters) except -1:
        cdef SubqueryRows subquery
        self.context.parameters = parameters
        for subquery in self.subqueries:
            subquery.begin(execution)
        return start(self.root, execution)

    cdef int finish(self, Execution execution) except -1:
        cdef SubqueryRows subquery
        self.read_count = execution.read_count
        self.context.end_run()
        self.root.finish()
        for subquery in self.subqueries:
            subquery.end()
        return 0


cdef int limit_reads(Execution execution, read_limit, parameters) except -1:
    execution.read_limit = <uint64_t> -2 if read_limit is None else _with_lists(read_limit, parameters)
    execution.next_check = min(execution.read_count + CHECK_ROWS, execution.read_limit + 1)
    return 0


cdef bint open_execution(Execution execution, bytes version) except -1:
    """Opens the run's snapshot. False: its catalog's version differs from `version`."""
    cdef Engine engine = execution.engine
    cdef bint is_up_to_date = True
    if execution.core is not None:
        execution.core.require_open()
        execution.snapshot = execution.core.snapshot_ts
        return True
    checked(engine.check_usable())
    checked(engine.open_snapshot(0, &execution.snapshot))
    if version is None:
        return True
    try:
        is_up_to_date = False
        is_up_to_date = is_current(engine, execution.snapshot, version)
    finally:
        if not is_up_to_date:
            engine.close_snapshot(execution.snapshot)
    return is_up_to_date


cdef class Operator:
    """Produces rows one at a time. `loops`, `rows` and `seconds` (which includes its inputs' time) add up over the
    profiled runs."""

    cdef int start(self, Execution execution) except -1:
        raise NotImplementedError

    cdef int next(self, Execution execution) except -1:
        raise NotImplementedError

    cdef int64_t skip(self, Execution execution, uint64_t count) except -1:
        return 0

    cdef int finish(self) except -1:
        return 0

    cdef int record_reads(self, bint is_last) except -1:
        return 0


# -------------------------------------------------------------------- rows that are not in tables

@cython.final
cdef class ValuesRows(Operator):
    """Rows of expressions, at `base` of the frame."""

    cdef list row_list
    cdef Py_ssize_t base
    cdef Py_ssize_t row_next

    def __init__(self, rows, Py_ssize_t base):
        self.row_list, self.base = [tuple(row) for row in rows], base

    cdef int start(self, Execution execution) except -1:
        self.row_next = 0
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef RowExpression expression
        cdef Py_ssize_t position = self.base
        if self.row_next == len(self.row_list):
            return 0
        if self.row_next % 16 == 0:  # joins of VALUES can run long without reading; such a row costs less than a read
            execution.count_row()
        for expression in self.row_list[self.row_next]:
            execution.frame[position] = expression.value(execution.frame)
            position += 1
        self.row_next += 1
        return 1


cdef object NO_MORE = object()


@cython.final
cdef class FunctionRows(Operator):
    """The rows of the iterable call(frame), at `base` of the frame, fetched lazily. `takes_core`: the run's transaction
    follows the frame."""

    cdef object call
    cdef Py_ssize_t base
    cdef object pending
    cdef bint takes_core

    def __init__(self, call, Py_ssize_t base, *, bint takes_core=False):
        self.call, self.base, self.takes_core = call, base, takes_core

    cdef int start(self, Execution execution) except -1:
        rows = self.call(execution.frame, execution.core) if self.takes_core else self.call(execution.frame)
        self.pending = iter(rows)
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef object row = next(self.pending, NO_MORE)
        if row is NO_MORE:
            return 0
        execution.count_row()
        fill(execution.frame, self.base, <tuple> row)
        return 1

    cdef int finish(self) except -1:
        self.pending = None
        return 0


@cython.final
cdef class EachValue(Operator):
    """The distinct non-NULL values of some expressions, or with `is_array` of the elements of one, each at `position`
    of the frame. `key` maps a value to what is compared; None: the value itself."""

    cdef tuple expressions
    cdef Py_ssize_t position
    cdef object key
    cdef bint is_array
    cdef list pending

    def __init__(self, expressions, Py_ssize_t position, key, bint is_array):
        self.expressions, self.position, self.key, self.is_array = tuple(expressions), position, key, is_array

    cdef int start(self, Execution execution) except -1:
        cdef RowExpression expression
        cdef dict distinct = {}
        cdef object value
        values = [expression.value(execution.frame) for expression in self.expressions]
        if self.is_array:
            values = values[0] or []
        for value in values:
            if value is not None:
                distinct.setdefault(value if self.key is None else as_key(self.key(value)), value)
        self.pending = list(distinct.values())
        self.pending.reverse()
        return 0

    cdef int next(self, Execution execution) except -1:
        if not self.pending:
            return 0
        execution.frame[self.position] = self.pending.pop()
        return 1


# -------------------------------------------------------------------- one source

@cython.final
cdef class FilterRows(Operator):
    """The rows for which all tests are true."""

    cdef Operator source
    cdef tuple tests

    def __init__(self, Operator source not None, tests):
        self.source, self.tests = source, tuple(tests)

    cdef int start(self, Execution execution) except -1:
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        while pull(self.source, execution):
            if passes(self.tests, execution.frame):
                return 1
        return 0

    cdef int finish(self) except -1:
        return self.source.finish()


@cython.final
cdef class ComputeRows(Operator):
    """Adds the values of expressions: `items` are (position in the frame, expression). `is_volatile`: they must be
    computed for skipped rows, too."""

    cdef Operator source
    cdef bint is_volatile
    cdef tuple positions
    cdef tuple expressions

    def __init__(self, Operator source not None, items, bint is_volatile=False):
        self.source, self.is_volatile = source, is_volatile
        self.positions = tuple([position for position, _ in items])
        self.expressions = tuple([expression for _, expression in items])

    cdef int start(self, Execution execution) except -1:
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        cdef list frame = execution.frame
        cdef Py_ssize_t i
        if pull(self.source, execution) == 0:
            return 0
        for i in range(PyTuple_GET_SIZE(self.expressions)):
            frame[<Py_ssize_t> <object> PyTuple_GET_ITEM(self.positions, i)] = \
                (<RowExpression> PyTuple_GET_ITEM(self.expressions, i)).value(frame)
        return 1

    cdef int64_t skip(self, Execution execution, uint64_t count) except -1:
        return 0 if self.is_volatile else self.source.skip(execution, count)

    cdef int finish(self) except -1:
        return self.source.finish()


@cython.final
cdef class LimitRows(Operator):
    """Skips `offset` rows, then produces at most `count`; either may be None. number(value, is_count) converts their
    values to an int, or to None for NULL. `ties`: it also produces the next rows for which this has the same value
    as for the last of those."""

    cdef Operator source
    cdef RowExpression count
    cdef RowExpression offset
    cdef object number
    cdef Py_ssize_t remaining        # -1: any number
    cdef Py_ssize_t skipped
    cdef RowExpression ties
    cdef object tied                 # the value of `ties` for the last counted row; None: no further row can have it

    def __init__(self, Operator source not None, RowExpression count, RowExpression offset, number,
                 RowExpression ties=None):
        self.source, self.count, self.offset, self.number, self.ties = source, count, offset, number, ties

    cdef Py_ssize_t number_of(self, RowExpression expression, Execution execution, bint is_count) except -2:
        """-1: NULL."""
        cdef object number = expression.value(execution.frame)
        if type(number) is not int or not 0 <= number <= 0xFFFFFFF:
            number = self.number(number, is_count)
        return -1 if number is None else number

    cdef int start(self, Execution execution) except -1:
        self.remaining, self.skipped, self.tied = -1, 0, None
        if self.offset is not None:
            self.skipped = max(self.number_of(self.offset, execution, False), 0)
        if self.count is not None:
            self.remaining = self.number_of(self.count, execution, True)
        if self.remaining == 0:
            return 0
        start(self.source, execution)
        if self.skipped:
            self.skipped -= self.source.skip(execution, self.skipped)
        return 0

    cdef int next(self, Execution execution) except -1:
        if self.remaining == 0:
            if self.tied is not None and pull(self.source, execution) and self.ties.value(execution.frame) == self.tied:
                return 1
            self.tied = None
            return 0
        while pull(self.source, execution):
            if self.skipped:
                self.skipped -= 1
                continue
            if self.remaining > 0:
                self.remaining -= 1
                if self.remaining == 0 and self.ties is not None:
                    self.tied = self.ties.value(execution.frame)
            return 1
        self.remaining = 0
        return 0

    cdef int finish(self) except -1:
        return self.source.finish()


# -------------------------------------------------------------------- two inputs

INNER, LEFT, SEMI, ANTI = range(4)

cdef enum JoinMode:
    MODE_INNER = 0
    MODE_LEFT = 1                    # also left rows without a partner, the right columns NULL
    MODE_SEMI = 2                    # left rows that have a partner, once
    MODE_ANTI = 3                    # left rows without one


@cython.final
cdef class NestedLoop(Operator):
    """For each row of `left` the rows of `right`, restarted, for which all tests are true. `nulls`: positions of the
    right columns."""

    cdef Operator left
    cdef Operator right
    cdef int mode
    cdef tuple tests
    cdef tuple nulls
    cdef bint has_left_row
    cdef bint is_matched

    def __init__(self, Operator left not None, Operator right not None, int mode, tests, nulls):
        self.left, self.right, self.mode, self.tests, self.nulls = left, right, mode, tuple(tests), tuple(nulls)

    cdef int start(self, Execution execution) except -1:
        self.has_left_row = False
        return start(self.left, execution)

    cdef int next(self, Execution execution) except -1:
        while True:
            if not self.has_left_row:
                if pull(self.left, execution) == 0:
                    return 0
                start(self.right, execution)
                self.has_left_row, self.is_matched = True, False
            while pull(self.right, execution):
                if not passes(self.tests, execution.frame):
                    continue
                self.is_matched = True
                if self.mode == MODE_INNER or self.mode == MODE_LEFT:
                    return 1
                break
            self.has_left_row = False
            if self.mode == MODE_SEMI and self.is_matched:
                return 1
            if not self.is_matched and (self.mode == MODE_LEFT or self.mode == MODE_ANTI):
                for position in self.nulls:
                    execution.frame[<Py_ssize_t> position] = None
                return 1

    cdef int finish(self) except -1:
        try:
            self.left.finish()
        finally:
            self.right.finish()
        return 0


# -------------------------------------------------------------------- inside expressions

cdef class SubqueryRows:
    """A callable that returns the rows of a subquery for the row in the frame, at most `limit` (0: all). The rows of an
    uncorrelated subquery are cached for the whole run."""

    cdef Operator root
    cdef tuple outputs
    cdef Py_ssize_t limit
    cdef bint is_correlated
    cdef Execution execution
    cdef object cached_rows

    def __init__(self, Operator root not None, outputs, Py_ssize_t limit, bint is_correlated):
        self.root, self.outputs, self.limit, self.is_correlated = root, tuple(outputs), limit, is_correlated

    cdef int begin(self, Execution execution) except -1:
        self.execution, self.cached_rows = execution, None
        return 0

    cdef int end(self) except -1:
        self.execution = self.cached_rows = None
        return self.root.finish()

    def __call__(self, row):
        cdef Execution execution = self.execution
        cdef Spool spool
        if self.cached_rows is not None:
            return self.cached_rows
        spool = new_spool("subquery")
        start(self.root, execution)
        while pull(self.root, execution):
            spool.append(pick(execution.frame, self.outputs))
            if spool.count() == self.limit:
                break
        rows = spool.contents()
        if not self.is_correlated:
            self.cached_rows = rows
        return rows

    def __iter__(self):
        if self.execution is None:
            raise ValueError("no run has begun")
        start(self.root, self.execution)
        while self.execution is not None and pull(self.root, self.execution):
            yield pick(self.execution.frame, self.outputs)
