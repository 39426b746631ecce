"""Pairs of key and value without a Python object for each: what a load gathers, sorts and writes to temporary files."""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc, qsort
from libc.string cimport memcpy

from phantomdb.core._ext.storage.cursors cimport compare_keys
from phantomdb.core._ext.codec cimport MAX_VALUE_BYTES, Buffer, buffer_append, buffer_free, buffer_init, buffer_reserve
from phantomdb.core._ext.support cimport NO_OFFSET, TOO_LARGE, fail, get_u32, put_u32, raise_status

cdef enum:
    HEAD_BYTES = 8


cdef inline size_t pair_size(const char *pair) noexcept nogil:
    return HEAD_BYTES + <size_t> get_u32(pair) + get_u32(pair + 4)


cdef int compare_pairs(const void *one, const void *other) noexcept nogil:
    cdef const char *a = (<const char **> one)[0]
    cdef const char *b = (<const char **> other)[0]
    return compare_keys(a + HEAD_BYTES, get_u32(a), b + HEAD_BYTES, get_u32(b))


cdef bytes key_of_pair(const char *pair):
    return PyBytes_FromStringAndSize(pair + HEAD_BYTES, get_u32(pair))


cdef class PackedPairs:
    """Filled, sorted, then taken once; for one thread at a time."""

    def __cinit__(self):
        buffer_init(&self.bytes, NULL, 0)
        self.is_ordered = True

    def __dealloc__(self):
        buffer_free(&self.bytes)
        free(self.order)

    @property
    def size(self):
        return self.bytes.size + self.count * sizeof(char *)

    cdef int append(self, const char *key, size_t key_size, const char *value, size_t value_size) noexcept nogil:
        cdef char *p
        cdef int status
        if key_size > MAX_VALUE_BYTES or value_size > MAX_VALUE_BYTES:
            return fail(TOO_LARGE, "a value is larger than 1 GiB (MAX_VALUE_BYTES)", NULL, <uint64_t> NO_OFFSET)
        status = buffer_reserve(&self.bytes, HEAD_BYTES + key_size + value_size)
        if status < 0:
            return status
        if self.count and self.is_ordered:
            p = self.bytes.data + self.last
            self.is_ordered = compare_keys(p + HEAD_BYTES, get_u32(p), key, key_size) <= 0
        self.last = self.bytes.size
        p = self.bytes.data + self.last
        put_u32(p, <uint32_t> key_size)
        put_u32(p + 4, <uint32_t> value_size)
        memcpy(p + HEAD_BYTES, key, key_size)
        memcpy(p + HEAD_BYTES + key_size, value, value_size)
        self.bytes.size += HEAD_BYTES + key_size + value_size
        self.count += 1
        return 0

    def add(self, pairs):
        cdef bytes key, value
        cdef int status
        if self.order != NULL:
            raise ValueError("the pairs are sorted already")
        for key, value in pairs:
            status = self.append(key, len(key), value, len(value))
            if status < 0:
                raise_status(status)

    def sort(self):
        cdef const char *p = self.bytes.data
        cdef size_t i
        if self.count == 0:
            raise ValueError("there are no pairs")
        if self.is_ordered:
            return key_of_pair(p), key_of_pair(p + self.last)
        if self.order == NULL:
            self.order = <const char **> malloc(self.count * sizeof(char *))
            if self.order == NULL:
                raise MemoryError()
            with nogil:
                for i in range(self.count):
                    self.order[i] = p
                    p += pair_size(p)
                qsort(self.order, self.count, sizeof(char *), compare_pairs)
        return key_of_pair(self.order[0]), key_of_pair(self.order[self.count - 1])

    def take(self, size_t size):
        cdef Buffer chunk
        cdef const char *pair
        cdef int status = 0
        buffer_init(&chunk, NULL, 0)
        try:
            with nogil:
                while status == 0 and self.taken < self.count and chunk.size < size:
                    if self.order == NULL:
                        pair = self.bytes.data + self.taken_bytes
                    else:
                        pair = self.order[self.taken]
                    status = buffer_append(&chunk, pair, pair_size(pair))
                    self.taken += 1
                    self.taken_bytes += pair_size(pair)
            if status < 0:
                raise_status(status)
            return PyBytes_FromStringAndSize(chunk.data, chunk.size)
        finally:
            buffer_free(&chunk)

    def clear(self):
        free(self.order)
        self.order, self.is_ordered = NULL, True
        self.bytes.size = self.count = self.taken = self.taken_bytes = 0


@cython.final
cdef class UnpackedPairs:
    """The pairs in chunks of PackedPairs.take()."""

    cdef object chunks
    cdef bytes chunk
    cdef size_t offset

    def __cinit__(self, chunks):
        self.chunks, self.chunk = iter(chunks), b""

    def __iter__(self):
        return self

    def __next__(self):
        cdef const char *pair
        cdef size_t left
        while self.offset == <size_t> len(self.chunk):
            self.chunk, self.offset = next(self.chunks), 0
        pair, left = PyBytes_AS_STRING(self.chunk) + self.offset, PyBytes_GET_SIZE(self.chunk) - self.offset
        if left < HEAD_BYTES or left < pair_size(pair):
            raise ValueError("a chunk of pairs is cut off")
        self.offset += pair_size(pair)
        return key_of_pair(pair), PyBytes_FromStringAndSize(pair + HEAD_BYTES + get_u32(pair), get_u32(pair + 4))


@cython.final
cdef class DistinctPairs:
    """The same sorted pairs; it raises `error(key)` for a key that comes twice."""

    cdef object pairs, error
    cdef bytes before

    def __cinit__(self, pairs, error):
        self.pairs, self.error = iter(pairs), error

    def __iter__(self):
        return self

    def __next__(self):
        cdef tuple pair = next(self.pairs)
        cdef bytes key = pair[0]
        if self.before is not None and compare_keys(key, len(key), self.before, len(self.before)) == 0:
            raise self.error(key)
        self.before = key
        return pair
