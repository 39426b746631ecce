"""Single writes of a transaction at internal keys, the test whether a key is free, and autocommit changes."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.ref cimport Py_REFCNT
from libc.stdint cimport uint8_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage cimport key_hash, prefix_of_hash
from phantomdb.core._ext.codec cimport MAX_KEY_BYTES, PREFIX_BYTES, key_too_long
from phantomdb.core._ext.support cimport raise_status
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.storage.concurrency cimport write_set_add

cdef enum:
    FIRST_SLOT_COUNT = 64            # a power of two


cdef bint is_fenced(TransactionCore core, bytes version, bytes fence) except -1:
    """Whether the catalog has this `version`. If so, adds the table definition at `fence` to the read set."""
    if not is_current(core.engine, core.snapshot_ts, version):
        return False
    remember(core, PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence),
             key_hash(PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence)))
    return True


def begin(Engine engine not None, bint serializable, size_t limit_bytes, bytes version not None,
          bytes fence not None):
    """A new transaction whose commit fails if the table definition at the internal key `fence` has changed. None: the
    catalog's version differs from `version`."""
    cdef TransactionCore core = TransactionCore(engine, serializable, 0, limit_bytes)
    if not is_fenced(core, version, fence):
        core.rollback()
        return None
    return core


cdef class LoneChanges:
    """Runs the autocommit changes of one session, one after the other."""

    cdef Engine engine
    cdef size_t limit_bytes
    cdef TransactionCore previous    # the next transaction reuses its memory

    def __init__(self, Engine engine not None, size_t limit_bytes):
        self.engine, self.limit_bytes = engine, limit_bytes

    cdef TransactionCore begin(self, bint serializable):
        cdef TransactionCore core = self.previous
        self.previous = None
        if core is not None and Py_REFCNT(core) == 1 and core.start_again(serializable):
            return core
        return TransactionCore(self.engine, serializable, 0, self.limit_bytes)

    def run(self, bint serializable, bytes version not None, tuple fences not None, apply, argument,
            tuple refusals not None, commits, served=None):
        cdef TransactionCore core = None
        cdef object result = None
        cdef bytes fence
        try:
            core = self.begin(serializable)
            if served is not None and served.pipeline is not None:
                served.pipeline.begin(core)
            if is_fenced(core, version, <bytes> fences[0]):
                for fence in fences[1:]:
                    remember(core, PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence),
                             key_hash(PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence)))
                result = apply(core, argument)
        except refusals:
            pass
        finally:
            if result is None and core is not None:
                core.rollback()
        if result is None:
            return None
        if commits is None or not commits.take(core, is_all=True):
            if not (core.commit_now() if served is None else served.commit_direct(core)):
                return None
        self.previous = core                                # it may still be open if `commits` has taken it over
        return result


cdef inline size_t find_slot(const WrittenKeys *written, uint64_t hash_value) noexcept nogil:
    """The slot that has the hash, or the free slot where it belongs."""
    cdef size_t slot = hash_value & (written.size - 1)
    while written.slots[slot] and written.slots[slot] != hash_value:
        slot = (slot + 1) & (written.size - 1)
    return slot


cdef int written_keys_add(WrittenKeys *written, uint64_t hash_value) except -1:
    cdef WrittenKeys larger
    cdef size_t i
    hash_value |= 1                  # 0 marks a free slot
    if 2 * written.count >= written.size:
        larger.size = 2 * written.size if written.size else <size_t> FIRST_SLOT_COUNT
        larger.count = written.count
        larger.slots = <uint64_t *> calloc(larger.size, sizeof(uint64_t))
        if larger.slots == NULL:
            raise MemoryError()
        for i in range(written.size):
            if written.slots[i]:
                larger.slots[find_slot(&larger, written.slots[i])] = written.slots[i]
        free(written.slots)
        written[0] = larger
    i = find_slot(written, hash_value)
    written.count += written.slots[i] == 0
    written.slots[i] = hash_value
    return 0


cdef bint is_taken(TransactionCore core, const char *key, size_t key_size, WrittenKeys *written) except -1:
    """Whether a key that is about to be written exists. The commit validates the answer."""
    cdef uint64_t hash_value
    if written == NULL:
        return read_own(core, key, key_size, True, NULL)
    hash_value = key_hash(key, key_size)
    if written.size and written.slots[find_slot(written, hash_value | 1)]:
        return read_own(core, key, key_size, True, NULL)
    remember(core, key, key_size, hash_value)
    if read_committed(core.engine, key, key_size, hash_value, core.snapshot_ts, NULL):
        return True
    written_keys_add(written, hash_value)
    return False


cdef int add(TransactionCore core, int kind, const char *key, size_t key_size, const char *value,
             size_t value_size) except -1:
    """One write; a large value goes to the value log."""
    cdef int status
    if key_size > MAX_KEY_BYTES + PREFIX_BYTES:
        return key_too_long()
    if value_size > core.engine.value_threshold:
        return core.add_write(<uint8_t> key[0],
                              PyBytes_FromStringAndSize(key + PREFIX_BYTES, key_size - PREFIX_BYTES),
                              PyBytes_FromStringAndSize(value, value_size))
    status = write_set_add(core.writes, kind, prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES)),
                           key, key_size, value, value_size)
    return raise_status(status) if status < 0 else 0
