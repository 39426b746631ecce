"""Order marks: tombstones that record what the versions of a commit do not tell its consumers.

All versions of a commit have one timestamp, and a key keeps only its last write. So a write to a table that a consumer
follows also deletes a key that never existed, and that key is the message (docs/formats.md has its bytes):

    row key | sequence                  the row is first written here, or written again after its deletion
    row key | piece | sequence          a piece of a row that the transaction has written, and now deletes

A tombstone goes wherever its commit goes: through savepoints and spills, to the row's group, into the log, the tables
and backups. No scan sees it, and compactions drop it once no consumer needs it. Rows get no marks for as long as a
transaction writes them in the order of their keys. query/tables/write_order.py orders a batch by its marks.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.storage cimport TABLES_PREFIX, id_of, key_hash
from phantomdb.core._ext.codec cimport PREFIX_BYTES, Buffer, buffer_append, buffer_free, buffer_init
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE
from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.storage.concurrency cimport WriteSet, write_set_ends_before, write_set_get, write_set_mark
from phantomdb.query._ext.rows cimport LargeValues, add

cdef enum:
    APART = 0x80                     # in the first byte of an id: that of the table's large values, which has the marks
    PIECE_BYTES = 4096
    STACK_BYTES = 256
    SEQUENCE_BYTES = 8
    TRAILER_BYTES = 12               # the sequence, the size of the row's whole key, and FF FF


cdef bint continues_key_order(const WriteSet *writes, RowRules rules, const char *key, size_t key_size) except -1:
    """Whether the transaction has no marks, and has written no row of a followed table at or after the key."""
    cdef uint32_t number, i
    if not write_set_ends_before(writes, key, key_size):
        return False
    for i in range(writes.area_count):
        number = <uint32_t> writes.areas[i]
        if writes.areas[i] >> 32 == TABLES_PREFIX and number > id_of(key) and (
                number >> 24 & APART or rules.is_followed(number)):
            return False
    return True


cdef bint has_put(TransactionCore core, const char *key, size_t key_size) except -1:
    """Whether the transaction has written a row at the key, and not deleted it since."""
    cdef VersionRef own
    return checked(write_set_get(core.writes, key, key_size, key_hash(key, key_size), &own)) and own.kind != KIND_DELETE


cdef int add_mark(TransactionCore core, const char *key, size_t key_size, const char *piece, size_t size) except -1:
    cdef char storage[STACK_BYTES]
    cdef uint8_t trailer[TRAILER_BYTES]
    cdef uint64_t sequence = write_set_mark(core.writes) + 1
    cdef Buffer mark
    cdef int i
    for i in range(SEQUENCE_BYTES):
        trailer[i] = <uint8_t> (sequence >> 8 * (SEQUENCE_BYTES - 1 - i))
    trailer[8], trailer[9] = <uint8_t> ((key_size - PREFIX_BYTES) >> 8), <uint8_t> (key_size - PREFIX_BYTES)
    trailer[10] = trailer[11] = 0xFF
    buffer_init(&mark, storage, STACK_BYTES)
    try:
        checked(buffer_append(&mark, key, key_size))
        checked(buffer_append(&mark, piece, size))
        checked(buffer_append(&mark, <const char *> trailer, TRAILER_BYTES))
        mark.data[PREFIX_BYTES] |= <char> APART
        return add(core, KIND_DELETE, mark.data, mark.size, NULL, 0)
    finally:
        buffer_free(&mark)


cdef int mark_write(TransactionCore core, RowRules rules, const char *key, size_t key_size) except -1:
    if continues_key_order(core.writes, rules, key, key_size) or has_put(core, key, key_size):
        return 0
    return add_mark(core, key, key_size, key, 0)


cdef int mark_delete(TransactionCore core, RowRules rules, const char *key, size_t key_size, const char *stored,
                     size_t stored_size) except -1:
    if not has_put(core, key, key_size):
        return mark_write(core, rules, key, key_size)
    cdef bytes record = LargeValues(core).record(key[PREFIX_BYTES:key_size], stored[:stored_size])
    cdef size_t start = 0, size = PyBytes_GET_SIZE(record)
    while start < size:
        add_mark(core, key, key_size, PyBytes_AS_STRING(record) + start, min(size - start, <size_t> PIECE_BYTES))
        start += PIECE_BYTES
    return 0


def read_marks(writes):
    """The marks among the (key, value, stop) of a commit, as (sequence, piece) by the whole key of their row."""
    cdef dict marks = {}
    cdef const uint8_t *p
    cdef Py_ssize_t end, row_size
    cdef bytes key
    for key, value, stop in writes:
        p, end = <const uint8_t *> PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key) - TRAILER_BYTES
        if value is None and stop is None and end > 0 and p[0] & APART and p[end + 10] == p[end + 11] == 0xFF:
            row_size = min(p[end + 8] << 8 | p[end + 9], end)
            marks.setdefault(bytes((p[0] ^ APART,)) + key[1:row_size], []).append(
                (int.from_bytes(key[end:end + SEQUENCE_BYTES], "big"), key[row_size:end]))
    return marks
