"""One write of a transaction at an internal key, and whether nobody has that key yet; changes that are transactions of
their own."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.ref cimport Py_REFCNT
from libc.stdint cimport uint8_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from ..storage.batch cimport Operation, operation_get
from ..storage.engine cimport Engine
from ..storage.hashing cimport key_hash, slot_of_hash
from ..storage.keys cimport MAX_KEY_BYTES, PREFIX_BYTES, key_too_long
from ..storage.status cimport raise_status
from ..storage.transaction cimport TransactionCore
from ..storage.write_set cimport write_set_add
from .row_reader cimport is_current, read_committed, read_own, remember

cdef enum:
    WRITTEN_FIRST = 64               # a power of two


cdef bint is_fenced(TransactionCore core, bytes version, bytes fence) except -1:
    """Whether the catalog is that of `version`; the transaction rests on the definition at `fence`."""
    if not is_current(core.engine, core.snapshot_ts, version):
        return False
    remember(core, PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence),
             key_hash(PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence)))
    return True


def begin(Engine engine not None, bint serializable, size_t limit_bytes, bytes version not None,
          bytes fence not None):
    """A new transaction, which does not commit when the row at the internal key `fence`, the definition of a table, has
    changed meanwhile; None: the catalog is not that of `version`."""
    cdef TransactionCore core = TransactionCore(engine, serializable, 0, limit_bytes)
    if not is_fenced(core, version, fence):
        core.rollback()
        return None
    return core


def write_all(Engine engine not None, uint8_t prefix, bytes operations not None, pairs):
    """Commits encoded operations and the pairs that follow them, more than memtables take, whatever others do."""
    cdef TransactionCore core = TransactionCore(engine, True, 0, engine.memtable_bytes * 5 // 2)
    cdef const char *p = operations
    cdef const char *end = p + len(operations)
    cdef Operation operation
    cdef int status
    try:
        while p != end:
            p = operation_get(p, end, &operation)
            status = write_set_add(core.writes, operation.kind, operation.slot, operation.key, operation.key_size,
                                   operation.value, operation.value_size)
            if status < 0:
                raise_status(status)
        for key, value in pairs:
            core.add_write(prefix, key, value)
        core.commit()
    finally:
        core.rollback()


cdef class LoneChanges:
    """Changes of one session that are transactions of their own, one after the other."""

    cdef Engine engine
    cdef size_t limit_bytes
    cdef TransactionCore ended       # the last one, whose memory the next one takes over

    def __init__(self, Engine engine not None, size_t limit_bytes):
        self.engine, self.limit_bytes = engine, limit_bytes

    cdef TransactionCore begin(self, bint serializable):
        cdef TransactionCore core = self.ended
        self.ended = None
        if core is not None and Py_REFCNT(core) == 1 and core.start_again(serializable):
            return core
        return TransactionCore(self.engine, serializable, 0, self.limit_bytes)

    def run(self, bint serializable, bytes version not None, tuple fences not None, apply, given,
            tuple refusals not None, commits):
        """What `apply` gives of the transaction and `given`, once that is committed, or `commits` has taken it over.
        None: nothing has happened, since that was None or one of `refusals` was raised, or other transactions or the
        catalog have changed what it rests on. `fences`: as of begin()."""
        cdef TransactionCore core = None
        cdef object result = None
        cdef bytes fence
        try:
            core = self.begin(serializable)
            if is_fenced(core, version, <bytes> fences[0]):
                for fence in fences[1:]:
                    remember(core, PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence),
                             key_hash(PyBytes_AS_STRING(fence), PyBytes_GET_SIZE(fence)))
                result = apply(core, given)
        except refusals:
            pass
        finally:
            if result is None and core is not None:
                core.rollback()
        if result is None or not ((commits is not None and commits.take(core, is_all=True)) or core.commit_now()):
            return None
        self.ended = core                                   # or it will have, if `commits` has taken it over
        return result


cdef inline size_t written_place(const WrittenKeys *written, uint64_t hash_value) noexcept nogil:
    """Where the hash is, or the free place where it belongs."""
    cdef size_t place = hash_value & (written.size - 1)
    while written.slots[place] and written.slots[place] != hash_value:
        place = (place + 1) & (written.size - 1)
    return place


cdef int written_keys_add(WrittenKeys *written, uint64_t hash_value) except -1:
    cdef WrittenKeys larger
    cdef size_t i
    hash_value |= 1                  # none is 0
    if 2 * written.count >= written.size:
        larger.size = 2 * written.size if written.size else <size_t> WRITTEN_FIRST
        larger.count = written.count
        larger.slots = <uint64_t *> calloc(larger.size, sizeof(uint64_t))
        if larger.slots == NULL:
            raise MemoryError()
        for i in range(written.size):
            if written.slots[i]:
                larger.slots[written_place(&larger, written.slots[i])] = written.slots[i]
        free(written.slots)
        written[0] = larger
    i = written_place(written, hash_value)
    written.count += written.slots[i] == 0
    written.slots[i] = hash_value
    return 0


cdef bint is_taken(TransactionCore core, const char *key, size_t key_size, WrittenKeys *written) except -1:
    """Whether there is something at a key that is to be written now. The commit validates it."""
    cdef uint64_t hash_value
    if written == NULL:
        return read_own(core, key, key_size, True, NULL)
    hash_value = key_hash(key, key_size)
    if written.size and written.slots[written_place(written, hash_value | 1)]:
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
    status = write_set_add(core.writes, kind, slot_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES)), key,
                           key_size, value, value_size)
    return raise_status(status) if status < 0 else 0
