# The writer's side of large values. `key` is the internal key of a row, and `stored` what the store has there.
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport Buffer
from phantomdb.query._ext.rows cimport RowValues

cdef enum:
    LARGE_BYTES = 8192               # a value is large if it has more

# RowFormat.read() for a row that has tags. `out` then points into `stored` and `loaded`, and may have unread values.
cdef int read_tagged(TransactionCore core, RowRules rules, bytes row_key, const char *stored, size_t stored_size,
                     bint with_key, RowValues *out, Buffer *loaded) except -1
# Writes what RowFormat.put_record() has made in place of `stored`, whose size is 0 for a new row.
cdef int put_row(TransactionCore core, RowRules rules, const char *key, size_t key_size, const char *record,
                 size_t record_size, const char *stored, size_t stored_size) except -1
# Deletes a row. `moved`: NULL, or the record for its new key, which gets the values in place of its tags.
cdef int drop_row(TransactionCore core, RowRules rules, const char *key, size_t key_size, const char *stored,
                  size_t stored_size, Buffer *moved) except -1
