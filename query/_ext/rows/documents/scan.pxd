# The documents of some ranges that match a filter.
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport KeyCodec
from phantomdb.query._ext.rows cimport _RowKeys, _Rows

cdef class DocumentScan:
    cdef DocumentRows table
    cdef TransactionCore core
    cdef Matcher matcher             # or None
    cdef KeyCodec index              # None: the ranges are of the collection's own keys
    cdef list ranges
    cdef Py_ssize_t range_next
    cdef bint is_reverse
    cdef set seen                    # row keys, where documents may come more than once; else None
    cdef tuple projection
    cdef _Rows rows                  # of the range that is being read, or None
    cdef uint64_t opened_ts          # the transaction's snapshot when that range was opened
    cdef bint had_writes             # ... and whether it had written
    cdef _RowKeys keys
    cdef uint32_t key_next
    cdef bint is_running
    cdef uint64_t examined
    cdef size_t returned_bytes       # by the running fetch()
    cdef Grouping grouping
    cdef object check                # called every so often; may raise
    cdef bint open_range(self) except -1
    cdef bint may_be_outdated(self) noexcept
    cdef int read_direct(self, Py_ssize_t most, int form, list results) except -1
    cdef int read_indexed(self, Py_ssize_t most, int form, list results) except -1
    cdef int emit(self, int form, const char *row_key, size_t row_key_size, const char *fields, size_t size,
                  int64_t position, list results) except -1
