# Operators of the row executor: each puts rows into one shared frame.
cimport cython
from libc.stdint cimport int64_t, uint64_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.values cimport EvaluationContext

@cython.final
cdef class Execution:                # one run of a RowProgram
    cdef Engine engine
    cdef TransactionCore core        # None: `snapshot` is the run's own
    cdef uint64_t snapshot
    cdef list frame
    cdef uint64_t read_count         # rows read from tables
    cdef uint64_t read_limit
    cdef uint64_t next_check         # the read_count at which to test `read_limit` and call `check`
    cdef object check                # called periodically; raises to cancel the statement
    cdef bint is_profiled
    cdef set scanning                # in a run that pauses: the operators that may have open scans; else None
    cdef int count_row(self) except -1

cdef class Operator:
    cdef readonly uint64_t loops     # how often it was started; this and the next two only in a profiled run
    cdef readonly uint64_t rows
    cdef readonly double seconds
    # Starts or restarts the operator, with the outer rows that are in the frame.
    cdef int start(self, Execution execution) except -1
    # 1: the next row is in the frame; 0: there is none.
    cdef int next(self, Execution execution) except -1
    # Skips up to `count` rows before the first next(), and returns how many. 0: it cannot skip, or there are none.
    cdef int64_t skip(self, Execution execution, uint64_t count) except -1
    # Releases the run's state, and adds what was read to the read set.
    cdef int finish(self) except -1
    # Of an operator in Execution.scanning: adds what its open scans have given to the read set. `is_last`: no more
    # will be added, not even by finish().
    cdef int record_reads(self, bint is_last) except -1

@cython.final
cdef class RowProgram:
    cdef readonly Operator root
    cdef Engine engine
    cdef Py_ssize_t width
    cdef tuple outputs
    cdef tuple subqueries
    cdef EvaluationContext context
    cdef bint ignores_later_writes
    cdef readonly uint64_t read_count
    cdef Execution paused            # between begin() and end()
    cpdef run(self, TransactionCore core, parameters, bytes version=*, read_limit=*, check=*, bint is_profiled=*,
              consume=*)
    cdef Execution execution(self, TransactionCore core)
    cdef int start(self, Execution execution, parameters) except -1
    cdef int finish(self, Execution execution) except -1

# A tuple of the values at some positions of the frame, and the reverse. `fill` copies a whole row, starting at `base`.
cdef tuple pick(list frame, tuple positions)
cdef int restore(list frame, tuple positions, tuple row) except -1
cdef int fill(list frame, Py_ssize_t base, tuple row) except -1
# Whether all tests are true.
cdef bint passes(tuple tests, list frame) except -1
# The values of expressions; None when one is NULL.
cdef tuple values_of(tuple expressions, list frame)
# A hashable form of a result of ordering.sort_key: lists become tuples.
cdef object as_key(object value)
# Operator.next() and start(), measured in a profiled run. Operators call their inputs through these.
cdef int pull(Operator operator, Execution execution) except -1
cdef int start(Operator operator, Execution execution) except -1
