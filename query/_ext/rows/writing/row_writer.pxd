# The one writer of rows: from values to key, record and index entries in a transaction's write set.
from libc.stdint cimport int64_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport Buffer
from phantomdb.query._ext.rows.documents cimport Entries
from phantomdb.query._ext.rows cimport RowFormat, RowValues, WrittenKeys
from phantomdb.query._ext.rows.spilling cimport Spool

cdef enum:
    WORK_STACK_BYTES = 1024
    ENDS_STACK_BYTES = 128
    NO_ARBITER = -1                  # a key that is taken is an error
    ANY_ARBITER = -2                 # other arbiters are the id of an index, or of the table for its primary key

cdef struct Work:                    # buffers that one call reuses for all its rows
    RowValues now
    RowValues before                 # the old values of an updated or deleted row
    Buffer key                       # internal
    Buffer record
    Buffer old                       # the old record, if the writer has read it itself
    const char *stored               # the old record, with its tags
    size_t stored_size
    Buffer loaded                    # what `before` has for the large values
    Entries entries
    Entries replaced
    WrittenKeys hashes
    WrittenKeys *written             # `hashes` while they cover all writes of the transaction; else NULL
    uint64_t mark                    # of the write set after the last row
    bint is_disturbed                # a trigger or function has written since the call began
    bint reads_key                   # false: only records change, so `before` lacks the columns of the key
    char key_storage[WORK_STACK_BYTES]
    char record_storage[WORK_STACK_BYTES]
    char old_storage[WORK_STACK_BYTES]
    char entry_storage[WORK_STACK_BYTES]
    char end_storage[ENDS_STACK_BYTES]

cdef class Unfinished:
    cdef Spool waiting               # (rules, then the arguments of write_waiting())
    cdef Spool cascades              # of deleted parents: (reference, start, stop, the row for SET DEFAULT)
    cdef Spool departures            # (reference, Departure) of other parents that may have children
    cdef Spool excluded              # (exclusion constraint, row key) of the rows that it has yet to check
    cdef Spool orphans               # (reference, row key)
    cdef Spool changes               # (triggers AFTER each row, new row, old row)
    cdef dict announced              # (trigger FOR EACH STATEMENT, event)

cdef class RowWriter:
    cdef readonly RowRules rules
    cdef RowFormat format
    cdef readonly TransactionCore core
    cdef object rows                 # the RowTransaction, or None
    cdef object routines             # runs triggers, or None
    cdef object numbers              # the database's sequences
    cdef Unfinished unfinished       # None: nothing so far
    cdef public bint validates
    cdef tuple view_checks           # (view, condition that must be true for new rows)
    cdef list taken                  # (sequence, value) of each number, if the caller may give them back; else None
    cdef FreeKeys free_keys          # None: the call has one row
    cdef set known_parents           # ... likewise

    cdef int start(self, RowRules rules, TransactionCore core, object rows, object numbers) except -1
    # A call with any number of rows is between begin() and end(); end() is due even if begin() raises.
    cdef int begin(self, Work *work, bint has_many) except -1
    cdef void end(self, Work *work) noexcept
    cdef Unfinished later(self)
    cpdef int announce(self, Operation operation) except -1
    cdef bint is_disturbed(self, Work *work) except -1

    cdef bint are_final(self, Operation operation, tuple values, bint is_raw) except -1
    cdef object default_at(self, Py_ssize_t position)
    cdef bint complete(self, Operation operation, list row, list old, Work *work) except -1
    cdef bint propose(self, Operation operation, list row, list old) except -1
    cdef int check(self, Operation operation, list row, list old, Work *work) except -1
    cdef list failing(self, Operation operation, list row, list old, Work *work)
    cdef int encode(self, object values, tuple positions, bint is_row, list old, RowValues *out) except -1
    cdef object new_row(self, Operation operation, tuple values, bint is_raw, Work *work)

    cdef int put_key(self, Work *work, object row_id) except -1
    cdef object new_row_id(self)
    cdef int set_key(self, Work *work, bytes row_key) except -1
    cdef bytes row_key(self, Work *work)
    cdef bytes holder(self, IndexRule index, const char *key, size_t size)
    cdef bytes arbiter_of(self, Operation operation, int64_t arbiter, Work *work)
    cdef bytes exclude(self, Operation operation, int64_t arbiter, Work *work)
    cdef int claim(self, IndexRule index, const char *key, size_t size, bint waits, Work *work) except -1
    cdef int remove_entry(self, IndexRule index, const char *key, size_t size, bint is_unique, bytes row_key) except -1

    # These three write one row whose bytes are in `work`: `now` for a new row, `before` for the one at `row_key`.
    # add_row() returns None, or the row key of a row that has a key of the arbiter; then nothing was written.
    cdef bytes add_row(self, Operation operation, object row_id, int64_t arbiter, Work *work)
    cdef int replace_row(self, Operation operation, bytes row_key, bint waits, Work *work) except -1
    cdef int remove_row(self, Operation operation, bytes row_key, tuple indexes, Work *work) except -1
    cdef int exchange(self, IndexRule index, bytes row_key, bint moves, bint is_blocked, bint waits,
                      Work *work) except -1
    cdef int require_parent(self, ReferenceRule reference, Work *work) except -1
    cdef int depart(self, ReferenceRule reference, const RowValues *before, const RowValues *now) except -1
    cdef int note_change(self, Operation operation, const RowValues *now, const RowValues *before,
                         Work *work) except -1

    # These take a stored row; `record` may be None. False: the row is gone, or a trigger keeps it as it is.
    cdef bint read_row(self, bytes row_key, bytes record, Work *work) except -1
    cdef int require_same(self, bytes row_key, Work *work) except -1
    cdef bint update_row(self, Operation operation, bytes row_key, tuple values, bint waits, Work *work) except -1
    cdef bint move_row(self, object move, bytes row_key, list row, list old, bint waits, Work *work) except -1
    cdef bint delete_row(self, Operation operation, bytes row_key, bytes record, tuple indexes, bint reads,
                         Work *work) except -1
