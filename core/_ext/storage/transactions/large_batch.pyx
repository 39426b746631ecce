"""A blind batch that exceeds the memtables. It runs as a transaction, which can spill to files."""
from libc.stdint cimport uint8_t

from phantomdb.core._ext.storage cimport Operation, operation_get
from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.support cimport raise_status
from phantomdb.core._ext.storage.concurrency cimport write_set_add


def write_all(Engine engine not None, uint8_t prefix, bytes operations not None, pairs):
    """Commits encoded operations, then the pairs, as one batch too large for the memtables. It never conflicts."""
    cdef TransactionCore core = TransactionCore(engine, True, 0, engine.memtable_bytes * 5 // 2)
    cdef const char *p = operations
    cdef const char *end = p + len(operations)
    cdef Operation operation
    cdef int status
    try:
        while p != end:
            p = operation_get(p, end, &operation)
            status = write_set_add(core.writes, operation.kind, operation.hash_prefix, operation.key,
                                   operation.key_size, operation.value, operation.value_size)
            if status < 0:
                raise_status(status)
        for key, value in pairs:
            core.add_write(prefix, key, value)
        core.commit()
    finally:
        core.rollback()
