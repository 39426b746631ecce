"""The keys that a transaction has written or deleted: the rows in which its view differs from its snapshot."""
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, compare_keys
from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.storage.concurrency cimport own_rows_cursor
from phantomdb.core._ext.support cimport raise_status
from phantomdb.core._ext.storage.transactions cimport TransactionCore


def own_keys(TransactionCore core not None, bytes start not None, bytes stop not None, size_t most):
    cdef bytes low = bytes((ROWS_PREFIX,)) + start, high = bytes((ROWS_PREFIX,)) + stop
    cdef Cursor *cursor = NULL
    cdef list keys = []
    cdef int moved
    core.require_open()
    if any([first < high and low < last for first, last in core.range_deletes()]):
        return None
    moved = own_rows_cursor(core.writes, low, len(low), high, len(high), 0, &cursor)
    try:
        if moved == 0 and cursor != NULL:
            moved = cursor.seek(cursor, low, len(low))
        while moved == 1 and compare_keys(cursor.key, cursor.key_size, high, len(high)) < 0:
            if <size_t> len(keys) == most:
                return None
            keys.append(cursor.key[PREFIX_BYTES:cursor.key_size])
            moved = cursor.next(cursor)
    finally:
        if cursor != NULL:
            cursor.free(cursor)
    if moved < 0:
        raise_status(moved)
    return keys
