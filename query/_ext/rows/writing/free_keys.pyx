"""New rows mostly come in key order, after the existing ones. Then one lookup shows that many keys are free.

    existing rows    ... 41 42                       90 91 ...
    new rows                   50 51 52 ... 88               the next key after 50 is 90: all of them are free

The commit still validates each key. Consecutive integers become one range of the read set; no other key fits in that
range, so it causes no extra conflicts.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport compare_keys
from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.codec cimport PREFIX_BYTES, buffer_append, buffer_byte, buffer_free, buffer_init
from phantomdb.core._ext.storage.concurrency cimport read_set_begin_range, read_set_extend_range, write_set_ends_before
from phantomdb.core._ext.storage.engine cimport Scan, open_scan, routes_key, routing_of
from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.rows cimport ROWS_PREFIX, WrittenKeys, is_taken, remember

cdef enum:
    TABLE_BYTES = 5                  # of a key: prefix and id
    ROWS_BEFORE_LOOKUP = 16          # in order, before it is worth a scan


cdef class FreeKeys:
    """For the rows that one call adds to a table."""

    def __cinit__(self):
        buffer_init(&self.last, NULL, 0)
        buffer_init(&self.next_taken, NULL, 0)

    def __dealloc__(self):
        buffer_free(&self.last)
        buffer_free(&self.next_taken)

    cdef bint is_taken(self, TransactionCore core, const char *key, size_t key_size, int64_t number, bint has_number,
                       WrittenKeys *written) except -1:
        cdef bint follows = has_number and self.last.size and number == self.last_number + 1
        cdef bint is_free = False
        if self.last.size == 0 or compare_keys(self.last.data, self.last.size, key, key_size) >= 0:
            self.in_order, self.has_looked_up = 0, False
        else:
            self.in_order += 1
        if self.in_order >= ROWS_BEFORE_LOOKUP and write_set_ends_before(core.writes, key, key_size):
            if not self.has_looked_up or (self.next_taken.size and compare_keys(key, key_size, self.next_taken.data,
                                                                                self.next_taken.size) >= 0):
                if self.has_looked_up and self.served < ROWS_BEFORE_LOOKUP:
                    self.in_order, self.has_looked_up = 0, False         # old and new rows alternate
                elif routes_key(core.engine, key, key_size) and routing_of(core.engine).is_at_hand(
                        key[:key_size], core.snapshot_ts):
                    self.in_order, self.has_looked_up = 0, False         # a scan would ask all groups
                else:
                    self.look_up(core, key, key_size)
            is_free = self.has_looked_up and (self.next_taken.size == 0 or compare_keys(
                key, key_size, self.next_taken.data, self.next_taken.size) < 0)
        if is_free:
            self.served += 1
            self.remember(core, key, key_size, follows)
            self.has_served = True
        else:
            self.is_run = False
            is_free = not is_taken(core, key, key_size, NULL if self.has_served else written)
        self.last.size, self.last_number = 0, number
        checked(buffer_append(&self.last, key, key_size))
        return not is_free

    cdef int look_up(self, TransactionCore core, const char *key, size_t key_size) except -1:
        """Finds the next key that is taken."""
        cdef bytes start = PyBytes_FromStringAndSize(key + PREFIX_BYTES, key_size - PREFIX_BYTES)
        cdef bytes table = start[:TABLE_BYTES - PREFIX_BYTES]
        cdef bytes stop = (int.from_bytes(table, "big") + 1).to_bytes(len(table) + 1, "big")
        cdef Scan scan = open_scan(core.engine, ROWS_PREFIX, start, stop[1:] if stop[0] == 0 else None, False, 1,
                                   core.snapshot_ts, NULL, NULL, 0)
        core.has_read = True
        self.next_taken.size, self.served, self.has_looked_up = 0, 0, True
        if scan.refill():
            checked(buffer_byte(&self.next_taken, ROWS_PREFIX))
            checked(buffer_append(&self.next_taken, scan.buffer + scan.rows[0].key_offset, scan.rows[0].key_size))
        scan.close()
        return 0

    cdef int remember(self, TransactionCore core, const char *key, size_t key_size, bint follows) except -1:
        """Adds the key to the read set, so that the commit validates that it is free."""
        cdef int status
        if not follows:
            self.is_run = False
            return remember(core, key, key_size, key_hash(key, key_size))
        self.last.size = 0                                  # reused for the range's end, just after the key
        checked(buffer_append(&self.last, key, key_size))
        checked(buffer_byte(&self.last, 0))
        if self.is_run and self.reads_epoch == core.reads_epoch:
            status = read_set_extend_range(core.reads, self.run_index, self.last.data, self.last.size)
        else:
            status = read_set_begin_range(core.reads, key, key_size, self.last.data, self.last.size, &self.run_index)
        self.is_run, self.reads_epoch = True, core.reads_epoch
        return checked(status)
