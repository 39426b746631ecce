# Rows written one at a time: to key, record and index entries without a Python object in between.
from cpython.object cimport PyObject
from libc.stdint cimport int64_t, uint32_t
from libc.stddef cimport size_t

from ..storage.transaction cimport TransactionCore
from ..values.scalars cimport Buffer
from .document_index cimport Entries
from .free_keys cimport FreeKeys
from .row_format cimport RowFormat, RowValues
from .writes cimport WrittenKeys

cdef enum:
    WORK_STACK_BYTES = 1024
    ENDS_STACK_BYTES = 128

cdef struct ColumnRule:              # the values that a column accepts without a conversion
    PyObject *value_class            # exactly this class; NULL: no value but NULL
    bint is_nullable
    int64_t limit                    # the largest int, or the maximum length of a str; -1: no limit

cdef struct Work:                    # buffers that one call reuses for all its rows
    RowValues now
    RowValues before                 # the old values of an updated or deleted row
    Buffer key                       # with its prefix
    Buffer record
    Buffer old                       # the old record
    Entries entries                  # in indexes over columns; for an update, only in those that it affects
    Entries replaced
    char key_storage[WORK_STACK_BYTES]
    char record_storage[WORK_STACK_BYTES]
    char entry_storage[WORK_STACK_BYTES]
    char end_storage[ENDS_STACK_BYTES]

cdef class RowWriter:
    # constant after construction
    cdef RowFormat format
    cdef list value_classes          # keeps alive the classes that the rules point to
    cdef ColumnRule *columns         # [format.count]
    cdef tuple indexes               # ColumnIndex of each
    cdef list documents              # a DocumentIndex for each index of a collection
    cdef bint reads_key              # an index has a column of the key
    cdef bint has_number_key         # the key is one integer
    cdef int begin(self, Work *work) except -1
    cdef void end(self, Work *work) noexcept
    cdef bint is_valid(self, tuple row, bint is_raw) except -1
    cdef int check_width(self, tuple row) except -1
    cdef bint gather(self, const RowValues *values, const char *row_key, size_t row_key_size, Entries *out) except -1
    cdef bint gather_documents(self, const RowValues *values, const char *row_key, size_t row_key_size,
                               Entries *out) except -1
    cdef int put_key(self, Work *work, object row_id) except -1
    # Inserts the values in `work.now`. `keys`: None for a single row or a hidden key.
    cdef bint insert_row(self, TransactionCore core, object row_id, WrittenKeys *written, FreeKeys keys,
                         Work *work) except -1
    cdef bint is_in_key(self, uint32_t position) noexcept
    cdef bint read_row(self, TransactionCore core, bytes row_key, bytes record, bint with_key, Work *work) except -1
    cdef bint set_values(self, tuple row, const uint32_t *positions, uint32_t width, RowValues *values) except -1
    cdef bint keeps_key(self, bytes row_key, Work *work) except -1
    cdef bint replace_row(self, TransactionCore core, bytes row_key, Work *work) except -1
    cdef bint exchange_documents(self, TransactionCore core, bytes row_key, Work *work) except -1
    cdef bint remove_row(self, TransactionCore core, bytes row_key, bint with_entries, Work *work) except -1
