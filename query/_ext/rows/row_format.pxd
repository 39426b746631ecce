# A row as the bytes of its values, and what the store keeps of it: key, record, index entries.
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.engine cimport Row, Scan
from phantomdb.core._ext.codec cimport Buffer, KeyCodec, RecordCodec, ValueBytes

cdef enum:
    FEW_VALUES = 32
    VALUES_STACK_BYTES = 1024

# The values of a row, in the order of the table's columns. Some point into `bytes`, others into their source.
cdef struct RowValues:
    ValueBytes *items
    Buffer bytes
    ValueBytes few[FEW_VALUES]
    char storage[VALUES_STACK_BYTES]

cdef int row_values_init(RowValues *values, uint32_t count) except -1
cdef void row_values_free(RowValues *values) noexcept nogil

cdef class RowFormat:
    # constant after construction
    cdef bytes prefix                # of all keys of the table: ROWS_PREFIX and its id
    cdef const char *start           # its bytes
    cdef size_t start_size
    cdef KeyCodec keys
    cdef RecordCodec records
    cdef uint32_t count              # columns
    cdef uint8_t *kinds              # [count]
    cdef bint has_hidden_key         # the last part of the key is the row's number
    cdef uint32_t key_width          # the other parts
    cdef uint32_t *key_positions     # [key_width] in the row
    cdef bint *is_in_record          # [key_width]: the record has the column too, and the key may have less of it
    cdef int64_t *record_positions   # [records.count] in the row; -1: of a dropped column
    cdef RowValues missing           # of fields that a record was written without, in the order of the record
    cdef tuple restores              # [count]: a function from the key's form of a value to the value, or None
    # Reads the values of a row without tags; those in its key only if `with_key`. Returns a status.
    cdef int read(self, const char *row_key, size_t row_key_size, const char *record, size_t record_size, bint with_key,
                  RowValues *out) noexcept nogil
    # read() for any row of a scan. Of its large values it reads those at `positions`; `out` points into the result.
    cdef bytes read_scanned(self, Scan scan, const Row *row, object positions, bint with_key, RowValues *out)
    # Append the whole key, and the record after the tags of unread values. `row_id` is for a hidden key. A status.
    cdef int put_key(self, const RowValues *values, int64_t row_id, Buffer *out) noexcept nogil
    cdef int put_record(self, const RowValues *values, Buffer *out) noexcept nogil
    # A row with Python's values at `positions` (None: at all), and None elsewhere.
    cdef list decode(self, const RowValues *values, tuple positions)

cdef class ColumnIndex:              # an index over columns that has one entry for each row
    cdef bytes prefix                # of all its keys: ROWS_PREFIX and its id
    cdef const char *start           # its bytes
    cdef size_t start_size
    cdef KeyCodec codec
    cdef uint32_t *positions         # [codec.count] in the row
    cdef bint is_unique
    cdef bint nulls_distinct
    # Appends the key of a row's entry. Returns 1 if it is unique, 0 if the row key follows the values, or a status.
    cdef int put_entry(self, const RowValues *values, const char *row_key, size_t row_key_size,
                       Buffer *out) noexcept nogil
    # The same, appended to `bytes` together with its value; `entries` gets a descriptor.
    cdef int append_entry(self, const RowValues *values, const char *row_key, size_t row_key_size, Buffer *bytes,
                          Buffer *entries) noexcept nogil
    cdef bint has_null(self, const RowValues *values) noexcept nogil
    cdef bint has_any(self, const uint32_t *positions, uint32_t count) noexcept nogil

# Whether two rows have different bytes at one of the positions.
cdef bint differ(tuple positions, const RowValues *one, const RowValues *other) except -1

cdef uint32_t *position_array(object positions, size_t expected, size_t row_size) except NULL
