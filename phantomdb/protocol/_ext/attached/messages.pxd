# What travels on a channel, a line (between.h) on which one thread of a worker asks and one of the owner answers.
#
#   request := Request | reads | data            reads: as between nodes (../sharding/batches.pxd)
#   answer  := Answer | body                     body: after a status below 0, the ErrorDetail
#
# Both sides are the same build on one machine, so numbers are in the processor's order. The owner checks all it gets.
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport Operation, key_hash, operation_get
from phantomdb.core._ext.codec cimport MAX_KEY_BYTES, PREFIX_BYTES
from phantomdb.core._ext.storage.sstable cimport KIND_RANGE_DELETE
from phantomdb.core._ext.support cimport INVALID, NO_OFFSET, fail
from phantomdb.core._ext.storage.concurrency cimport READ_VALUE, ReadSet, read_set_begin_range, read_set_flag_key

cdef enum Kind:                      # the method of Engine that the owner runs, or:
    COMMIT = 1
    FINISH_COMMIT = 2
    VALIDATE_AND_LOCK = 3
    CHECK_WRITES = 4
    ADD_INTENTS = 5
    RELEASE = 6
    HOLDER = 7
    LEARN_GAP = 8
    LOCK_KEY = 9                     # intents_lock()
    WATCH = 10                       # for a notice when a transaction's intents end
    VIEW = 11                        # views.pxd
    CALL = 12                        # for the owner's Python code

cdef enum Flag:
    VALIDATES = 1                    # there is a Validation
    WRITTEN_KEYS = 2                 # these three are fields of Validation and Intents
    LOCKS_READS = 4
    ONLY_LOCKS = 8
    MAY_WAIT = 16

cdef enum Watched:                   # the answers to WATCH
    HAS_ENDED = 0
    IS_WATCHED = 1
    NEEDS_LOCK_TABLE = 2

cdef struct Request:
    uint32_t kind
    uint32_t flags
    uint64_t handle                  # by which the worker names the transaction's intents; 0: it has none
    uint64_t number                  # of the transaction
    uint64_t argument                # the snapshot; of LOCK_KEY, the mode
    uint64_t term                    # of the Validation
    uint64_t joined_flags            # of the ReadSet
    uint64_t reads_size
    uint64_t data_size

cdef struct Answer:
    int64_t status
    uint64_t value
    uint64_t end_lsn                 # of a commit that FINISH_COMMIT must follow; else 0
    uint64_t body_size

cdef inline int malformed() noexcept nogil:
    return fail(INVALID, "a worker has sent a malformed request", NULL, <uint64_t> NO_OFFSET)

cdef inline bint is_key_size(size_t size) noexcept nogil:
    return PREFIX_BYTES <= size <= PREFIX_BYTES + MAX_KEY_BYTES + 1

# Adds what add_reads() has encoded to a set.
cdef inline int decode_reads(ReadSet *reads, const char *p, size_t size, uint64_t joined_flags) noexcept nogil:
    cdef const char *end = p + size
    cdef Operation read
    cdef size_t index
    cdef int status = 0
    while p != end and status == 0:
        p = operation_get(p, end, &read)
        if p == NULL or not is_key_size(read.key_size):
            return malformed()
        if read.kind == KIND_RANGE_DELETE:
            status = read_set_begin_range(reads, read.key, read.key_size, read.value, read.value_size, &index)
        else:
            status = read_set_flag_key(reads, read.key, read.key_size, key_hash(read.key, read.key_size),
                                       read.hash_prefix, read.value[0] if read.value_size else READ_VALUE)
    reads.joined_flags |= <uint32_t> joined_flags
    reads.flags |= <uint32_t> joined_flags
    return status
