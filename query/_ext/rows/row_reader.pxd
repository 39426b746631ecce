# Rows read one at a time, from bytes to a tuple of values without an object in between.
cimport cython
from cpython.object cimport PyObject
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.engine cimport Engine, Row, Scan
from phantomdb.core._ext.storage.transactions cimport TransactionCore, TransactionScan
from phantomdb.query._ext.values cimport FieldPath
from phantomdb.core._ext.codec cimport Buffer, KeyCodec, RecordCodec

cdef enum:
    ROWS_PREFIX = 0x74               # query/tables/layout.py has the same
    ROW_STACK_BYTES = 1024
    GROUP_ROWS = 16
    NUMBER_COLUMNS = 8

cdef enum ValueSource:                 # where a value of a row is taken from
    ROW_FROM_KEY = 0
    ROW_FROM_RECORD = 1
    ROW_FROM_ROW_KEY = 2             # the encoded primary key itself
    ROW_FROM_NOTHING = 3             # None: the value is not needed
    ROW_FROM_WHOLE_RECORD = 4        # the record itself, with its tags
    ROW_FROM_ELSEWHERE = 5           # its place is left as it is: see RowReader.only()

cdef struct RowOutput:
    int source
    uint32_t position                # in key or record

# The value of an internal key as of `snapshot`, appended to `out` (NULL: only whether it is there): 1, or 0.
cdef int read_committed(Engine engine, const char *key, size_t key_size, uint64_t hash_value, uint64_t snapshot,
                        Buffer *out) except -1
# The same as an open transaction sees it. The commit validates it if reads are tracked or `is_validated`.
cdef int read_own(TransactionCore core, const char *key, size_t key_size, bint is_validated, Buffer *out) except -1

# Adds an internal key to the read set, so that the commit validates it.
cdef int remember(TransactionCore core, const char *key, size_t key_size, uint64_t hash_value) except -1
# Whether the catalog of the snapshot has this version row.
cdef bint is_current(Engine engine, uint64_t snapshot, bytes version) except -1

# The item array of a tuple, or of a list that is not resized.
cdef extern from "Python.h":
    PyObject **items_of "PySequence_Fast_ITEMS" (object sequence) noexcept

@cython.final
cdef class RowReader:
    # constant after construction
    cdef Engine engine
    cdef bytes prefix                # of all keys of the table: ROWS_PREFIX and its id
    cdef KeyCodec keys
    cdef RecordCodec records
    cdef uint32_t count
    cdef RowOutput *outputs          # [count]
    cdef uint32_t key_depth          # key columns to decode: up to the last that is an output
    cdef uint32_t number_depth       # so many leading key columns are integers, each for one output at most
    cdef uint32_t number_outputs[NUMBER_COLUMNS]             # that output, or `count`
    cdef bint reads_record
    cdef bint has_bytes              # an output is the row key or the whole record
    cdef tuple defaults              # [count]: for fields that the record was written without
    cdef tuple restores              # [count]: a function from the key's form to the value, a FieldPath, or None
    # A reader whose decode_values() writes the outputs at these positions, and leaves the places of all others alone.
    cdef RowReader only(self, object positions)
    cdef int open(self, TransactionCore core, bytes version, uint64_t *snapshot) except -1
    cdef int close(self, TransactionCore core, uint64_t snapshot) except -1
    cdef int read(self, TransactionCore core, uint64_t snapshot, const char *key, size_t size, Buffer *out) except -1
    # The row whose key has these values, or None.
    cdef tuple point(self, TransactionCore core, uint64_t snapshot, tuple values)
    cdef tuple point_at(self, TransactionCore core, uint64_t snapshot, const char *key, size_t size)
    # Like read(), for a key that an index has given. CorruptionError: the row is not there.
    cdef int read_indexed(self, TransactionCore core, uint64_t snapshot, const char *key, size_t size,
                          Buffer *out) except -1
    # `source` has given the row, and gives its large values: a Scan, a transaction, or None for the `snapshot`.
    cdef tuple decode(self, object source, uint64_t snapshot, const char *row_key, size_t row_key_size,
                      const char *record, size_t record_size)
    # decode() in two steps, so that row key and whole record are copied only for rows that pass a filter.
    cdef int decode_values(self, object source, uint64_t snapshot, const char *row_key, size_t row_key_size,
                           const char *record, size_t record_size, PyObject **out) except -1
    cdef int add_bytes(self, const char *row_key, size_t row_key_size, const char *record, size_t record_size,
                       PyObject **out) except -1
    cdef object value(self, uint32_t output, int kind, const char *p, size_t size)
    cdef object field(self, FieldPath path, const char *p, size_t size)
    cdef int decode_key(self, const char *p, size_t size, PyObject **out) except -1
    cdef int decode_key_from(self, uint32_t first, const char *p, const char *end, PyObject **out) except -1

@cython.final
cdef class _Rows:                    # iterates over the rows of a range
    cdef Scan scan
    cdef TransactionScan tracked     # None outside of a transaction
    cdef bytes last                  # key of the last row of a batch, if reads are tracked
    cdef int begin(self, Engine engine, TransactionCore core, uint64_t snapshot, object start, object stop,
                   object limit, bint reverse) except -1
    # The next row, borrowed until the next call; NULL at the end.
    cdef Row *next(self) except? NULL
    # Skips up to `count` rows before the first call of next(), and returns how many.
    cdef int64_t skip(self, uint64_t count) except -1
    # These add the consumed range to the read set: end() after the last row, leave() when the caller stops early.
    cdef int end(self) except -1
    cdef int leave(self) except -1
    cdef int pause(self, bint is_last) except -1

@cython.final
cdef class _RowKeys:                 # whole keys of rows, taken from entries of an index, a group at a time
    cdef Buffer bytes
    cdef size_t ends[GROUP_ROWS + 1] # key i lies between ends[i] and ends[i + 1]
    cdef uint32_t count
    cdef Buffer scratch
    cdef Buffer spare
    cdef uint32_t gather(self, _Rows rows, bytes prefix, KeyCodec index) except? 0
    # Prefetches the memory for the whole group before the first lookup.
    cdef void prefetch(self, Engine engine) noexcept
