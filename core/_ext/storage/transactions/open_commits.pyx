"""The commit of a transaction that must stay open if it cannot commit at once, in two halves around the wait for the
disk. Its intents last until the second, so that whoever waits for them finds the commit visible."""
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.concurrency cimport read_set_key_count, read_set_range_count
from phantomdb.core._ext.support cimport error_detail

cdef enum:                           # a larger transaction takes too long for a thread that serves many clients
    PAYLOAD_BYTES_MAX = 65536
    READS_MAX = 256


def log_commit(TransactionCore core not None):
    cdef uint64_t end_lsn = 0
    cdef int status
    core.require_open()
    if (core.writes.runs != NULL or core.writes.payload_size > PAYLOAD_BYTES_MAX or core.writes.has_range_deletes
            or read_set_key_count(core.reads) + read_set_range_count(core.reads) > READS_MAX or core.is_routed()):
        return None
    if is_pessimistic(core) and (core.validated_bytes != core.writes.payload_size or read_set_key_count(core.reads)
                          or read_set_range_count(core.reads)):
        return None
    with nogil:
        status = core.log_writes(False, &end_lsn)
    if status == 0:
        return core.committed_ts, end_lsn
    error_detail().status = 0        # commit() meets the error again
    return None


def end_commit(TransactionCore core not None, bint is_committed):
    if core.state == TRANSACTION_OPEN:
        core.finish(TRANSACTION_COMMITTED if is_committed else TRANSACTION_ROLLED_BACK)
