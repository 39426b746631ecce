"""A transaction reads its own writes: the last one of each key, laid over the committed rows.

Committed timestamps are even and a transaction reads at (snapshot | 1), a timestamp only its own rows
carry, so the ordinary rule of visibility puts them on top.

    index of the write set    a@7 a@2 b@9 b@4 c@5 ...        keys ascending, sequence numbers descending
    own rows since 8          a@7     b@4     c@5            one for each key; later writes are not seen

As in PostgreSQL, a scan sees the state at its start, even if the program writes while it reads. That needs no copy,
since an index only grows: the scan skips later writes and those that had been rolled back. So finding the first row
costs the same however much the transaction has written.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport OWN_ROWS, OwnedBytes, count_birth, count_death, owned_equals, owned_set
from phantomdb.core._ext.storage.cursors cimport Cursor, compare_keys
from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, fail

cdef struct OwnRows:
    Cursor cursor                    # first: a pointer to it is a pointer to the whole
    Cursor *source
    uint64_t last_sequence           # the newest write that the cursor sees
    Undone *undone
    size_t undone_count
    OwnedBytes from_key              # the key that a backward move starts from


cdef inline int _expose_row(OwnRows *self) noexcept nogil:
    self.cursor.key, self.cursor.key_size = self.source.key, self.source.key_size
    self.cursor.value, self.cursor.value_size = self.source.value, self.source.value_size
    self.cursor.kind = self.source.kind
    return 1


cdef inline bint _is_visible(const OwnRows *self) noexcept nogil:
    return self.source.ts <= self.last_sequence and (
        self.undone_count == 0 or undone_interval(self.undone, self.undone_count, self.source.ts) == 0)


cdef int _settle(OwnRows *self, int moved) noexcept nogil:
    """Moves forward to the first visible write."""
    while moved == 1 and not _is_visible(self):
        moved = self.source.next(self.source)
    return _expose_row(self) if moved == 1 else moved


cdef int _settle_before(OwnRows *self, int moved) noexcept nogil:
    """Moves backwards to a key with a visible write, and to the newest such write."""
    while moved == 1:
        if owned_set(&self.from_key, self.source.key, self.source.key_size) < 0:
            return NO_MEMORY
        moved = self.source.seek(self.source, self.from_key.data, self.from_key.size)
        while moved == 1 and owned_equals(&self.from_key, self.source.key, self.source.key_size):
            if _is_visible(self):
                return _expose_row(self)
            moved = self.source.next(self.source)
        if moved >= 0:
            moved = self.source.seek_before(self.source, self.from_key.data, self.from_key.size)
    return moved


cdef int _seek_first(Cursor *cursor) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    return _settle(self, self.source.seek_first(self.source))


cdef int _seek_last(Cursor *cursor) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    return _settle_before(self, self.source.seek_last(self.source))


cdef int _seek(Cursor *cursor, const char *key, size_t key_size) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    return _settle(self, self.source.seek(self.source, key, key_size))


cdef int _seek_before(Cursor *cursor, const char *key, size_t key_size) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    return _settle_before(self, self.source.seek_before(self.source, key, key_size))


cdef int _next(Cursor *cursor) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    return _settle(self, self.source.next_key(self.source))


cdef int _previous(Cursor *cursor) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    if owned_set(&self.from_key, self.source.key, self.source.key_size) < 0:
        return NO_MEMORY
    return _settle_before(self, self.source.seek_before(self.source, self.from_key.data, self.from_key.size))


cdef void _free(Cursor *cursor) noexcept nogil:
    cdef OwnRows *self = <OwnRows *> cursor
    self.source.free(self.source)
    free(self.undone)
    free(self.from_key.data)
    free(self)
    count_death(OWN_ROWS)


cdef int own_rows_cursor(WriteSet *writes, const char *start, size_t start_size, const char *stop, size_t stop_size,
                         uint64_t ts, Cursor **out) noexcept nogil:
    cdef OwnRows *self
    cdef Cursor *source
    cdef int status
    out[0] = NULL
    if write_set_count(writes) == 0 or not write_set_may_have(writes, start, start_size, stop, stop_size):
        return 0
    status = write_set_cursor(writes, &source)
    if status < 0:
        return status
    status = source.seek(source, start, start_size)
    if status <= 0 or (stop != NULL and compare_keys(source.key, source.key_size, stop, stop_size) >= 0):
        source.free(source)
        return status if status < 0 else 0
    self = <OwnRows *> calloc(1, sizeof(OwnRows))
    if self != NULL and writes.undone_count:
        self.undone = <Undone *> malloc(writes.undone_count * sizeof(Undone))
        if self.undone == NULL:
            free(self)
            self = NULL
    if self == NULL:
        source.free(source)
        return fail(NO_MEMORY, "own writes", NULL, <uint64_t> NO_OFFSET)
    count_birth(OWN_ROWS)
    if writes.undone_count:
        memcpy(self.undone, writes.undone, writes.undone_count * sizeof(Undone))
        self.undone_count = writes.undone_count
    self.source, self.last_sequence = source, writes.last_sequence
    self.cursor.ts = ts
    self.cursor.seek_first = _seek_first
    self.cursor.seek_last = _seek_last
    self.cursor.seek = _seek
    self.cursor.seek_before = _seek_before
    self.cursor.next = self.cursor.next_key = _next         # each key occurs once
    self.cursor.previous = _previous
    self.cursor.free = _free
    out[0] = &self.cursor
    return 0


cdef bytes copy_tombstones(const RangeTombstone *tombstones, size_t count, uint64_t ts):
    cdef bytes memory
    cdef size_t needed = count * sizeof(RangeTombstone), i
    cdef RangeTombstone *copies
    cdef char *p
    for i in range(count):
        needed += tombstones[i].start_size + tombstones[i].stop_size
    memory = PyBytes_FromStringAndSize(NULL, needed)
    copies = <RangeTombstone *> PyBytes_AS_STRING(memory)
    p = <char *> (copies + count)
    for i in range(count):
        copies[i] = tombstones[i]
        copies[i].ts = ts
        copies[i].start = p
        memcpy(p, tombstones[i].start, tombstones[i].start_size)
        p += tombstones[i].start_size
        copies[i].stop = p
        memcpy(p, tombstones[i].stop, tombstones[i].stop_size)
        p += tombstones[i].stop_size
    return memory
