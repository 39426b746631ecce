"""Writes many entries of an index in the order of their keys, so that each insertion is near the previous one."""
cimport cython
from libc.stdlib cimport free, malloc, qsort
from libc.string cimport memcmp, memcpy, memset

from phantomdb.core._ext.storage.cursors cimport compare_keys
from phantomdb.core._ext.codec cimport PREFIX_BYTES, buffer_append, buffer_byte, buffer_free, buffer_init
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_PUT

cdef enum:
    ENTRY_STACK_BYTES = 512
    RADIX_ENTRIES_MIN = 256


cdef Entry last_entry(const Buffer *bytes, size_t start, size_t skipped) noexcept nogil:
    cdef uint64_t order = key_order(bytes.data + start + skipped, bytes.size - start - skipped)
    return Entry(order, NULL, <uint32_t> (bytes.size - start), 0)


cdef int compare_entries(const void *one, const void *other) noexcept nogil:
    cdef const Entry *a = <const Entry *> one
    cdef const Entry *b = <const Entry *> other
    if a.order != b.order:
        return -1 if a.order < b.order else 1
    return compare_keys(a.key, a.key_size, b.key, b.key_size)


cdef bint radix_sort(Entry *entries, size_t count) noexcept nogil:
    """A stable sort by `order`, a byte at a time. False: there is no memory for it."""
    cdef Entry *spare = <Entry *> malloc(count * sizeof(Entry))
    cdef Entry *source = entries
    cdef Entry *target = spare
    cdef size_t places[256]
    cdef size_t i, total, digit
    cdef uint64_t varying = 0
    cdef int shift
    if spare == NULL:
        return False
    for i in range(count):
        varying |= entries[i].order ^ entries[0].order
    for shift in range(0, 64, 8):
        if varying >> shift & 255:
            memset(places, 0, sizeof(places))
            for i in range(count):
                places[source[i].order >> shift & 255] += 1
            total = 0
            for digit in range(256):
                places[digit], total = total, total + places[digit]
            for i in range(count):
                digit = source[i].order >> shift & 255
                target[places[digit]] = source[i]
                places[digit] += 1
            source, target = target, source
    if source != entries:
        memcpy(entries, source, count * sizeof(Entry))
    free(spare)
    return True


cdef void sort_entries(const Buffer *bytes, Buffer *entries) noexcept nogil:
    cdef size_t count = entries.size // sizeof(Entry), first = 0, i
    cdef const char *p = bytes.data
    cdef Entry *entry = <Entry *> entries.data
    cdef bint is_sorted = True
    for i in range(count):
        entry[i].key = p
        p += entry[i].key_size + entry[i].value_size
    if count < RADIX_ENTRIES_MIN or not radix_sort(entry, count):
        if count:
            qsort(entry, count, sizeof(Entry), compare_entries)
        return
    for i in range(1, count + 1):    # entries of one value came in the order of their rows, and need no more sorting
        if i < count and entry[i].order == entry[first].order:
            is_sorted = is_sorted and compare_entries(entry + i - 1, entry + i) <= 0
            continue
        if not is_sorted:
            qsort(entry + first, i - first, sizeof(Entry), compare_entries)
        first, is_sorted = i, True


cdef int delete_sorted(TransactionCore core, const Buffer *bytes, Buffer *entries) except -1:
    cdef Entry *entry = <Entry *> entries.data
    cdef size_t i
    sort_entries(bytes, entries)
    for i in range(entries.size // sizeof(Entry)):
        add(core, KIND_DELETE, entry[i].key, entry[i].key_size, NULL, 0)
    return 0


cdef bint put_sorted(TransactionCore core, const Buffer *bytes, Buffer *entries, bint is_unique) except -1:
    cdef char storage[ENTRY_STACK_BYTES]
    cdef size_t count = entries.size // sizeof(Entry), i
    cdef const char *p
    cdef Entry *entry = <Entry *> entries.data
    cdef WrittenKeys written
    cdef Buffer owner
    with nogil:
        sort_entries(bytes, entries)
    written.slots, written.size, written.count = NULL, 0, 0
    buffer_init(&owner, storage, ENTRY_STACK_BYTES)
    try:
        for i in range(count):
            p = entry[i].key + entry[i].key_size
            if is_unique and entry[i].value_size and is_taken(core, entry[i].key, entry[i].key_size, &written):
                owner.size = 0
                read_own(core, entry[i].key, entry[i].key_size, True, &owner)
                if owner.size != entry[i].value_size or memcmp(owner.data, p, owner.size) != 0:
                    return False
                continue                                    # a concurrent writer of the row has added it
            add(core, KIND_PUT, entry[i].key, entry[i].key_size, p, entry[i].value_size)
        return True
    finally:
        free(written.slots)
        buffer_free(&owner)


@cython.final
cdef class SortedEntries:
    cdef Buffer data, entries
    cdef size_t skipped

    def __cinit__(self, size_t prefix_size):
        buffer_init(&self.data, NULL, 0)
        buffer_init(&self.entries, NULL, 0)
        self.skipped = PREFIX_BYTES + prefix_size

    def __dealloc__(self):
        buffer_free(&self.data)
        buffer_free(&self.entries)

    @property
    def is_full(self):
        return self.data.size >= ENTRIES_BYTES

    def add(self, dict entries not None):
        cdef bytes key, value
        cdef Entry entry
        cdef size_t start
        for key, value in entries.items():
            start = self.data.size
            if buffer_byte(&self.data, ROWS_PREFIX) < 0 or buffer_append(&self.data, key, len(key)) < 0:
                raise MemoryError()
            entry = last_entry(&self.data, start, self.skipped)
            entry.value_size = len(value)
            if buffer_append(&self.data, value, len(value)) < 0 or buffer_append(
                    &self.entries, <const char *> &entry, sizeof(Entry)) < 0:
                raise MemoryError()

    def write(self, TransactionCore core not None):
        core.require_open()
        put_sorted(core, &self.data, &self.entries, False)
