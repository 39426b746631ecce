# The rows of one INSERT, UPDATE or DELETE; see row_changes.pyx.
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.rows cimport RowValues
from phantomdb.query._ext.rows.spilling cimport Spool

cdef class RowChange:
    cdef readonly Operation operation
    cdef tuple operations            # whose triggers FOR EACH STATEMENT run even if no row changes
    cdef object numbers
    cdef tuple returning             # expressions, or None
    cdef tuple returned              # positions of the stored columns that they read
    cdef readonly bint takes_numbers
    cdef bint upserts
    cdef public object require       # RowChecks.require, for attempt(); or None
    cdef int prepare(self, tuple operations, object numbers, tuple returning, tuple returned) except -1
    cpdef attempt(self, TransactionCore core, rows, source, tail, bint is_raw)
    cdef object run_with(self, RowWriter writer, object source, object tail, bint is_raw)
    # Returns the number of changed rows, and appends those of RETURNING to `results`.
    cdef Py_ssize_t write(self, RowWriter writer, object source, object tail, bint is_raw, Spool results,
                          Work *work) except -1
    cdef int give(self, RowWriter writer, const RowValues *stored, tuple row, int is_updated, object tail,
                  Spool results) except -1
