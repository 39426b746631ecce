"""Changes that need no thread of their own: begun while a connection's frames are read, answered once they are on disk,
or on a majority of disks.

    [7, "kv", "put", b"a", b"1"]  ->  one commit: a -> 1, and the receipt r|session -> [7, when, ["done", nil]]
                                      |
                                      '-- begun: ((index, end), (peer, 7, the answer))  ->  changes.py

A change that would have to wait, or that fails, has no effect and is left for the general path.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free

from phantomdb.core._ext.storage.engine cimport Engine, Validation
from phantomdb.core._ext.storage.hashing cimport key_hash, prefix_of_hash
from phantomdb.core._ext.storage.keyspace cimport Payload, payload_add, read_key
from phantomdb.core._ext.storage.platform cimport load_u64
from phantomdb.core._ext.storage.transactions.read_set cimport (ReadSet, read_set_add_key, read_set_free, read_set_key,
                                                                read_set_new)
from phantomdb.core._ext.storage.sharding cimport PLACED_PREFIX, Sharding, stamp_clock
from phantomdb.core._ext.storage.status cimport BUSY, CONFLICT, checked
from phantomdb.core._ext.storage.transactions.transaction cimport TransactionCore
from phantomdb.core._ext.values.scalars cimport Buffer, buffer_append, buffer_free, buffer_init
from .messagepack cimport Codec, put_int, put_list
from .fast_answers cimport FastAnswers
from .zmtp cimport begin_message, end_message

cdef enum:
    STACK_BYTES = 1024
    KEPT_BYTES = 1 << 14             # the largest payload buffer that is kept for reuse
    VALUE_BYTES_MAX = 2048           # a large one is synced by itself
    ANSWER_BYTES_MAX = 1 << 16       # of a receipt; a longer answer is not kept

cdef bytes _DONE = b"\x92\xa4done\xc0"                      # ["done", nil]


cdef inline bytes one_byte(uint8_t value):
    return PyBytes_FromStringAndSize(<char *> &value, 1)


@cython.final
cdef class _RoutedChange:
    """A call whose commit other nodes take part in. It is called with the commit's error, or None."""
    cdef FastChanges changes
    cdef object number, statement, parameters
    cdef bytes message               # that answers it

    def __call__(self, error):
        if error is not None:
            self.changes.routed_failed([self.number, "run", self.statement, self.parameters], error)
        elif not self.changes.answers.finish(self.message):
            self.changes.peer.finish(self.message)


cdef class FastChanges:
    cdef Engine engine
    cdef FastAnswers answers
    cdef Codec codec
    cdef object peer
    cdef list begun
    cdef uint8_t keys, receipts      # prefixes of keyspaces
    cdef public bint may_write
    cdef public object commit_routed, routed_failed
    cdef bytes identity              # of the session that leaves receipts; None: there is none
    cdef dict earlier_answers
    cdef int window
    cdef bytes fence_key, fence      # in a cluster: the row that tells whether the session is still this connection's
    cdef ReadSet *fence_reads        # that key alone
    cdef Payload payload

    def __init__(self, Engine engine not None, FastAnswers answers not None, Codec codec not None, peer,
                 list begun not None, uint8_t keys, uint8_t receipts):
        self.engine, self.answers, self.codec, self.peer, self.begun = engine, answers, codec, peer, begun
        self.keys, self.receipts = keys, receipts

    def __dealloc__(self):
        free(self.payload.data)
        read_set_free(self.fence_reads)

    def leave_receipts(self, bytes identity not None, int window, dict earlier_answers not None, bytes fence_key,
                       bytes fence):
        self.identity, self.window, self.earlier_answers = identity, window, earlier_answers
        self.fence_key, self.fence = fence_key, fence
        if fence_key is None or self.fence_reads != NULL:
            return
        self.fence_reads = read_set_new(STACK_BYTES, 1)
        if self.fence_reads == NULL:
            raise MemoryError()
        cdef bytes key = bytes((self.receipts,)) + fence_key
        checked(read_set_add_key(self.fence_reads, key, len(key), key_hash(<const char *> key, len(key)),
                                 prefix_of_hash(key_hash(<const char *> fence_key, len(fence_key)))))

    cdef bint is_fenced_off(self, uint64_t snapshot) except -1:
        cdef object row = read_key(self.engine, self.receipts, self.fence_key, snapshot)
        return row is not None and row != self.fence

    def key_value(self, number, method, key, value=None):
        cdef bint is_put = method == "put"
        if method == "get" and type(key) is bytes and value is None and not self.answers.is_inside:
            return "done", read_key(self.engine, self.keys, key, 0)
        if (not self.may_write or self.answers.is_inside or type(number) is not int or type(key) is not bytes
                or (type(value) is not bytes if is_put else method != "delete" or value is not None)
                or (is_put and len(<bytes> value) > min(<size_t> VALUE_BYTES_MAX, self.engine.value_threshold))
                or (self.identity is not None and number in self.earlier_answers)):
            return None
        self.payload.size = 0
        payload_add(self.engine, &self.payload, self.keys, key, value)
        if self.identity is not None:
            payload_add(self.engine, &self.payload, self.receipts, self.receipt_key(number),
                        self.receipt(number, _DONE))
        return self.commit(number)

    cdef object commit(self, object number):
        """Commits the payload."""
        cdef Validation validation
        cdef uint64_t index = 0, end_lsn = 0
        cdef int status
        validation.since, validation.reads, validation.written_keys, validation.own = 0, NULL, False, NULL
        validation.term = load_u64(&self.engine.quorum.term) if self.engine.quorum != NULL else 0
        if self.fence_key is not None:
            validation.since, validation.reads = load_u64(&self.engine.visible_ts), self.fence_reads
            if self.is_fenced_off(0):
                return None
        with nogil:
            status = self.engine.commit(self.payload.data, self.payload.size, &validation, False, &index, &end_lsn)
        if self.payload.capacity > KEPT_BYTES:
            free(self.payload.data)
            self.payload.data, self.payload.capacity = NULL, 0
        if status == BUSY or status == CONFLICT:
            return None
        checked(status)
        self.expect((index, end_lsn), number, _DONE)
        return True

    def begin(self, number, TransactionCore transaction not None, tuple answer not None):
        cdef bytes data = self.packed(answer)
        if not self.add_receipt(number, transaction, data, -1):
            transaction.rollback()
            return None
        position = transaction.begin_commit()
        if position is None:
            return None
        self.expect(position, number, data)
        return True

    def begin_routed(self, number, statement, parameters, TransactionCore transaction not None, tuple answer not None):
        cdef _RoutedChange change = _RoutedChange.__new__(_RoutedChange)
        cdef bint is_begun = False
        cdef bytes data
        try:
            if self.commit_routed is None or (self.answers.term is not None and self.answers.term.is_over):
                return None
            data = self.packed(answer)
            if not self.add_receipt(number, transaction, data, transaction.written_hash_slot()):
                return None
            change.changes, change.message = self, self.message(number, data)
            change.number, change.statement, change.parameters = number, statement, parameters
            if not (is_begun := self.commit_routed(transaction, change)):
                return None
        finally:
            if not is_begun:
                transaction.rollback()
        self.answers.is_ready, self.answers.is_busy = False, True
        return True

    cdef bint add_receipt(self, object number, TransactionCore transaction, bytes answer, int hash_slot) except -1:
        """False: the call needs the general path."""
        cdef const char *key
        cdef size_t key_size
        cdef uint64_t hash_value
        cdef uint32_t hash_prefix
        if self.identity is None:
            return True
        if (type(number) is not int or number in self.earlier_answers
                or (self.fence_key is not None and self.is_fenced_off(transaction.snapshot_ts))):
            return False
        if self.fence_key is not None:
            read_set_key(self.fence_reads, 0, &key, &key_size, &hash_value, &hash_prefix)
            checked(read_set_add_key(transaction.reads, key, key_size, hash_value, hash_prefix))
        if hash_slot < 0:
            transaction.add_write(self.receipts, self.receipt_key(number), self.receipt(number, answer))
        else:
            transaction.add_write(PLACED_PREFIX, self.receipt_key(number) + one_byte(hash_slot),
                                  self.receipt(number, answer))
        return True

    cdef int expect(self, tuple position, object number, bytes answer) except -1:
        self.begun.append((position, (self.answers, self.peer, number, self.message(number, answer))))
        self.answers.is_ready, self.answers.is_busy = False, True
        return 0

    # ---------------------------------------------------------------- bytes

    cdef bytes receipt_key(self, object number):
        return self.identity + one_byte(number % self.window)

    cdef bytes packed(self, object value):
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        buffer_init(&out, storage, STACK_BYTES)
        try:
            self.codec.put(value, &out, 0)
            return PyBytes_FromStringAndSize(out.data, out.size)
        finally:
            buffer_free(&out)

    cdef bytes receipt(self, object number, bytes answer):
        """[number, when, answer]"""
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        buffer_init(&out, storage, STACK_BYTES)
        try:
            put_list(&out, 3)
            self.codec.put(number, &out, 1)
            put_int(&out, (stamp_clock(<Sharding *> self.engine.sharding) >> 18) // 1000)
            if len(answer) > ANSWER_BYTES_MAX:
                answer = b"\xc0"
            checked(buffer_append(&out, PyBytes_AS_STRING(answer), len(answer)))
            return PyBytes_FromStringAndSize(out.data, out.size)
        finally:
            buffer_free(&out)

    cdef bytes message(self, object number, bytes answer):
        """[number, *answer], of an answer of fewer than 15 items; a frame, unless the connection is sealed."""
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        cdef size_t body_start = 0
        buffer_init(&out, storage, STACK_BYTES)
        try:
            if not self.answers.is_sealed:
                body_start = begin_message(&out)
            put_list(&out, (<uint8_t> answer[0] & 15) + 1)
            self.codec.put(number, &out, 1)
            checked(buffer_append(&out, PyBytes_AS_STRING(answer) + 1, len(answer) - 1))
            if body_start:
                end_message(&out, body_start)
            return PyBytes_FromStringAndSize(out.data, out.size)
        finally:
            buffer_free(&out)
