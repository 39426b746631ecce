"""The writes of a statement at "read committed" that has not been validated and locked yet."""
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport Operation, operation_get
from phantomdb.core._ext.storage.sstable cimport KIND_RANGE_DELETE
from phantomdb.core._ext.storage.concurrency cimport write_set_is_spilled, write_set_payload


def unvalidated_keys(TransactionCore core not None, Py_ssize_t limit):
    """The first internal keys written since the last validate_and_lock(); none if these writes are on disk."""
    cdef const char *p
    cdef const char *end
    cdef size_t size
    cdef Operation operation
    cdef list keys = []
    core.require_open()
    write_set_payload(core.writes, &p, &size)
    if size > core.validated_bytes and not write_set_is_spilled(core.writes, core.validated_mark):
        p, end = p + core.validated_bytes, p + size
        while len(keys) < limit and (p := operation_get(p, end, &operation)) != NULL:
            if operation.kind != KIND_RANGE_DELETE:
                keys.append(operation.key[:operation.key_size])
    return keys
