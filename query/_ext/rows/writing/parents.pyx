"""The read by which a foreign key finds its parent. It stands for FOR KEY SHARE: others may change the parent's other
columns, but a delete or FOR UPDATE conflicts with it (storage/transactions/intents.pxd)."""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.storage cimport key_hash, prefix_of_hash
from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE
from phantomdb.core._ext.support cimport raise_status
from phantomdb.core._ext.storage.concurrency cimport READ_EXISTS, READ_VALUE, read_set_flag_key, write_set_get
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.rows cimport read_committed


cdef bint has_parent(TransactionCore core, const char *key, size_t key_size) except -1:
    """Whether the internal key exists. The answer is validated at every isolation level."""
    cdef VersionRef version
    cdef uint64_t hash_value = key_hash(key, key_size)
    cdef bint exists
    cdef int status = write_set_get(core.writes, key, key_size, hash_value, &version)
    if status < 0:
        raise_status(status)
    if status == 1:
        return version.kind != KIND_DELETE
    core.has_read = True
    exists = read_committed(core.engine, key, key_size, hash_value, core.snapshot_ts, NULL)
    status = read_set_flag_key(core.reads, key, key_size, hash_value,
                               prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES)),
                               READ_EXISTS if exists else READ_VALUE)
    if status < 0:
        raise_status(status)
    return exists


def refer_to(TransactionCore core not None, bytes key not None):
    core.require_open()
    return has_parent(core, key, len(key))
