"""Reads and writes as batches (batches.pxd)."""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp, memcpy, memset

from phantomdb.core._ext.storage cimport (AREA_BYTES, key_hash, operation_get, operation_put, operation_size,
                                          prefix_of_hash)
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE, heap_free,
                                                  heap_reserve)
from phantomdb.core._ext.storage.cursors cimport Cursor, compare_keys
from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.replicas cimport ENTRY_HEADER_BYTES, entry_pack
from phantomdb.core._ext.codec cimport MAX_KEY_BYTES, PREFIX_BYTES
from phantomdb.core._ext.storage.concurrency cimport (READ_VALUE, READ_WRITTEN, own_rows_cursor, read_set_key,
                                                      read_set_key_count, read_set_range, read_set_range_count,
                                                      write_set_is_spilled)
from phantomdb.core._ext.storage.transactions cimport TransactionCore, bit_of, intents_of, marks_of
from phantomdb.core._ext.support cimport CORRUPTION, INVALID, NO_OFFSET, fail, raise_status
from phantomdb.core._ext.storage.value_log cimport ValuePointer


cdef inline uint32_t plain_hash_prefix(const char *key, size_t key_size) noexcept nogil:
    return prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES))


cdef int add_operation(HeapBuffer *out, int kind, uint32_t hash_prefix, const char *key, size_t key_size,
                       const char *value, size_t value_size) noexcept nogil:
    cdef int status = heap_reserve(out, operation_size(key_size, value_size))
    if status == 0:
        out.size = operation_put(out.data + out.size, kind, hash_prefix, key, key_size, value, value_size) - out.data
    return status


cdef int add_key(HeapBuffer *out, uint32_t hash_prefix, const char *key, size_t key_size, uint32_t flags,
                 uint32_t modes) noexcept nogil:
    cdef char value[2]
    value[0], value[1] = <char> flags, <char> modes
    return add_operation(out, KIND_PUT, hash_prefix, key, key_size, value, 2)


cdef int add_locks(HeapBuffer *out, const ReadSet *locked) noexcept nogil:
    cdef const char *key
    cdef size_t key_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef int status = 0
    for i in range(read_set_key_count(locked)):
        read_set_key(locked, i, &key, &key_size, &hash_value, &hash_prefix)
        if locked.keys[i].flags:
            status = status or add_key(out, hash_prefix, key, key_size, 0, locked.keys[i].flags)
    return status or add_reads(out, locked, False)


cdef int add_reads(HeapBuffer *out, const ReadSet *reads, bint with_keys) noexcept nogil:
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef int status = 0
    for i in range(read_set_key_count(reads) if with_keys else 0):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        status = status or (add_operation(out, KIND_DELETE, hash_prefix, key, key_size, NULL, 0)
                            if reads.keys[i].flags == READ_VALUE
                            else add_key(out, hash_prefix, key, key_size, reads.keys[i].flags, 0))
    for i in range(read_set_range_count(reads)):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        if stop == NULL:
            stop, stop_size = "\xff", 1
        if compare_keys(key, key_size, stop, stop_size) < 0:
            status = status or add_operation(out, KIND_RANGE_DELETE, 0, key, key_size, stop, stop_size)
    return status


cdef const char *next_operation(const char *p, const char *end, Operation *out) except NULL:
    p = operation_get(p, end, out)
    if (p == NULL or out.kind == KIND_POINTER or not PREFIX_BYTES <= out.key_size <= PREFIX_BYTES + MAX_KEY_BYTES + 1
            or (out.kind == KIND_DELETE and out.value_size)):
        raise_status(fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET))
    return p


cdef bytes take_bytes(HeapBuffer *buffer, int status):
    try:
        if status < 0:
            raise_status(status)
        return PyBytes_FromStringAndSize(buffer.data, buffer.size)
    finally:
        heap_free(buffer)


cdef bytes with_values(Engine engine, const char *batch, size_t size):
    """The batch with its large values in place of their pointers."""
    cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
    cdef int status = 0
    if size <= engine.value_threshold and not has_pointers(batch, size):
        return batch[:size]
    with nogil:
        status = entry_pack(engine, 0, batch, size, &out)
    if status == 1:
        status = fail(CORRUPTION, "a large value of the transaction is gone", NULL, <uint64_t> NO_OFFSET)
    return take_bytes(&out, status)[ENTRY_HEADER_BYTES:]


cdef bint has_pointers(const char *p, size_t size) noexcept nogil:
    cdef const char *end = p + size
    cdef Operation operation
    while p != end:
        p = operation_get(p, end, &operation)
        if p == NULL or operation.kind == KIND_POINTER:
            return True
    return False


cdef bytes without_values(const char *p, size_t size):
    cdef const char *end = p + size
    cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
    cdef Operation operation
    cdef int status = 0
    while p != end and status == 0:
        p = operation_get(p, end, &operation)
        if operation.kind != KIND_RANGE_DELETE:
            operation.kind, operation.value_size = KIND_DELETE if operation.kind == KIND_DELETE else KIND_PUT, 0
        status = add_operation(&out, operation.kind, operation.hash_prefix, operation.key, operation.key_size,
                               operation.value, operation.value_size)
    return take_bytes(&out, status)


def reads_of(TransactionCore core not None):
    """What the transaction's commit, or the end of its statement, must validate."""
    cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
    return take_bytes(&out, add_reads(&out, core.reads, True))


def encode_locks(locks):
    """A batch that reads and locks each (key, RowMode)."""
    cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
    cdef bytes key
    cdef int status = 0
    try:
        for key, row_mode in locks:
            status = status or add_key(&out, plain_hash_prefix(key, len(key)), key, len(key), READ_VALUE,
                                       bit_of(row_mode))
        return take_bytes(&out, status)
    finally:
        heap_free(&out)


def begin_locking(TransactionCore core not None, uint64_t number):
    """Gives an optimistic transaction the number under which it holds locks in other engines."""
    intents_of(core, number)


def marks_here(TransactionCore core not None):
    """What row_locks.give_back() needs to return to the intents that the transaction has in this engine now."""
    return marks_of(core.intents) if core.intents != NULL else None


def writes_of(TransactionCore core not None):
    """The transaction's writes in their order; None if some have spilled to disk."""
    return None if core.writes.runs != NULL else with_values(core.engine, core.writes.payload, core.writes.payload_size)


def unvalidated_keys_of(TransactionCore core not None):
    """The writes that the transaction has not locked, without their values; None if some have spilled to disk."""
    if write_set_is_spilled(core.writes, core.validated_mark):
        return None
    cdef size_t start = 0 if core.writes.runs != NULL else core.validated_bytes
    return without_values(core.writes.payload + start, core.writes.payload_size - start)


def state_of(TransactionCore core not None):
    """(its number if it takes intents, else 0; whether it has some in this engine; whether it locks all its reads;
    whether it is optimistic but has locks; whether its writes are validated; whether it began while this engine took
    commits)"""
    cdef bint has_intents = core.intents != NULL
    return (core.intents.number if has_intents else 0, has_intents and core.intents.is_listed,
            has_intents and core.intents.locks_reads, has_intents and core.intents.only_locks,
            not core.tracks_reads or core.reads.joined_flags & READ_WRITTEN != 0,
            core.engine.quorum == NULL or core.term != 0)


def loaded(Engine engine not None, bytes batch not None):
    """A batch of this engine with its large values in place of their pointers."""
    return with_values(engine, batch, len(batch))


@cython.final
cdef class SortedWrites:
    """A transaction's last write of each key, in key order and in pieces. Range deletes are not among them."""
    cdef TransactionCore core
    cdef Cursor *source
    cdef int moved
    cdef bytes start, stop

    def __cinit__(self, TransactionCore core not None, bytes start not None=b"", bytes stop not None=b"\xff"):
        cdef const char *low = start
        cdef const char *high = stop
        cdef size_t low_size = len(start), high_size = len(stop)
        self.core, self.start, self.stop = core, start, stop
        with nogil:
            self.moved = own_rows_cursor(core.writes, low, low_size, high, high_size, 0, &self.source)
            if self.moved == 0 and self.source != NULL:
                self.moved = self.source.seek(self.source, low, low_size)

    def __dealloc__(self):
        if self.source != NULL:
            self.source.free(self.source)

    def take(self, size_t bytes_max, bint has_values):
        """The next piece, which takes about `bytes_max` in a memtable; empty at the end."""
        cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
        cdef Cursor *source = self.source
        cdef ValuePointer pointer
        cdef const char *stop = self.stop
        cdef size_t more = 0, stop_size = len(self.stop)
        cdef int status = 0
        cdef bytes piece
        with nogil:
            while self.moved == 1 and status == 0 and out.size + more < bytes_max:
                if compare_keys(source.key, source.key_size, stop, stop_size) >= 0:
                    break
                more += MEMTABLE_ENTRY_BYTES
                if source.kind == KIND_POINTER and has_values:
                    memcpy(&pointer, source.value, sizeof(ValuePointer))
                    more += pointer.value_size
                status = add_operation(&out, source.kind, plain_hash_prefix(source.key, source.key_size), source.key,
                                       source.key_size, source.value, source.value_size)
                self.moved = source.next(source)
        piece = take_bytes(&out, min(status, self.moved))
        return with_values(self.core.engine, piece, len(piece)) if has_values else without_values(piece, len(piece))


def encode(operations, int hash_prefix=-1):
    """A batch of (key, value or None for a delete), all with this hash prefix; by default each has that of its whole
    key."""
    cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
    cdef bytes key, value
    cdef int status = 0
    try:
        for key, value in operations:
            if not key:
                raise ValueError("an internal key begins with its keyspace")
            status = status or add_operation(
                &out, KIND_DELETE if value is None else KIND_PUT,
                plain_hash_prefix(key, len(key)) if hash_prefix < 0 else hash_prefix, key,
                len(key), <const char *> value if value else NULL, len(value) if value else 0)
        return take_bytes(&out, status)
    finally:
        heap_free(&out)


def encode_range(bytes start not None, bytes stop not None, uint32_t hash_prefix=0):
    """A batch of one range delete."""
    cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
    return take_bytes(&out, add_operation(&out, KIND_RANGE_DELETE, hash_prefix, start, len(start), stop, len(stop)))


def decode(bytes batch not None):
    """[(key, value or None for a delete, None)], or (start, None, stop) for a range delete."""
    cdef const char *p = batch
    cdef const char *end = p + len(batch)
    cdef Operation operation
    cdef list operations = []
    while p != end:
        p = next_operation(p, end, &operation)
        value = operation.value[:operation.value_size]
        operations.append((operation.key[:operation.key_size], value if operation.kind == KIND_PUT else None,
                           value if operation.kind == KIND_RANGE_DELETE else None))
    return operations


def select(bytes batch not None, bytes prefixes not None):
    """(the operations in the keyspaces with these prefixes, the others)"""
    cdef const char *p = batch
    cdef const char *end = p + len(batch)
    cdef Operation operation
    cdef HeapBuffer out[2]
    cdef bint is_other[256]
    cdef unsigned char prefix
    cdef int status = 0
    memset(out, 0, sizeof(out))
    is_other = [True] * 256
    for prefix in prefixes:
        is_other[prefix] = False
    try:
        while p != end and status == 0:
            p = next_operation(p, end, &operation)
            status = add_operation(&out[is_other[<unsigned char> operation.key[0]]], operation.kind,
                                   operation.hash_prefix,
                                   operation.key, operation.key_size, operation.value, operation.value_size)
        return take_bytes(&out[0], status), take_bytes(&out[1], status)
    finally:
        heap_free(&out[0])
        heap_free(&out[1])


def spans(bytes batch not None):
    """[(start, stop)] that cover a batch in key order: one for each table or index, and one for each range delete."""
    cdef const char *p = batch
    cdef const char *end = p + len(batch)
    cdef Operation operation, first, last
    cdef list found = []
    first.key = NULL
    while p != end:
        p = next_operation(p, end, &operation)
        if operation.kind == KIND_RANGE_DELETE:
            found.append((operation.key[:operation.key_size], operation.value[:operation.value_size]))
            continue
        if first.key != NULL and memcmp(first.key, operation.key,
                                        min(first.key_size, operation.key_size, <uint32_t> AREA_BYTES)):
            found.append((first.key[:first.key_size], last.key[:last.key_size] + b"\0"))
            first.key = NULL
        if first.key == NULL:
            first = operation
        last = operation
    if first.key != NULL:
        found.append((first.key[:first.key_size], last.key[:last.key_size] + b"\0"))
    return found
