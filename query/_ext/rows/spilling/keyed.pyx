"""Hash tables that go on in temporary files when the budget has no more room for them.

    slots      hash of a key -> its first entry            mapped, with linear probing, at most half full
    entries    offset of a row, next entry of its key      mapped
    data       | (key, row) | row | (key, row) | ...       see codec.pyx

They answer each lookup at once, as a dictionary does. So a join or DISTINCT that spills reads its input, calls
functions and gives its rows in the same order as a small one, which partitions of the input would not.
"""
cimport cython
from libc.stdint cimport UINT32_MAX, int64_t, uint32_t, uint64_t

from libc.errno cimport EFBIG
from itertools import chain

cdef enum:
    FIRST_COUNT = 1024               # of slots and of entries; a power of two
    KEY_BYTES = 96                   # in a dictionary that has just grown
    LIST_BYTES = 96

cdef object NO_ROWS = iter(())


@cython.final
cdef class DiskTable:
    """Rows by their keys, in files."""

    def __cinit__(self, claim not None):
        self.claim, self.codec, self.data, self.entry_file = claim, SpillCodec(), SpillFile(claim), SpillFile(claim)
        self.entries, self.entry_capacity = <Entry *> self.entry_file.mapped(FIRST_COUNT * sizeof(Entry)), FIRST_COUNT
        self.resize(FIRST_COUNT)

    cdef int add(self, object key, object row) except -1:
        cdef int64_t first = self.find(key), entry
        if not first:
            entry = self.insert(key, row)
            self.entries[entry].last = entry
            return 0
        entry = self.store(row)
        self.entries[self.entries[first].last].next = entry
        self.entries[first].last = entry
        return 0

    cdef object rows_of(self, object key):
        cdef int64_t first = self.find(key)
        return self._chain(self.found_row, self.entries[first].next) if first else NO_ROWS

    def _chain(self, row, size_t entry):
        yield row
        while entry:
            yield self.load(entry)
            entry = self.entries[entry].next

    def items(self):
        """Yields (key, iterator over its rows) in the order in which the keys first came."""
        cdef size_t entry
        for entry in range(1, self.entry_count + 1):
            if self.entries[entry].last:
                key, row = self.load(entry)
                yield key, self._chain(row, self.entries[entry].next)

    cdef int64_t find(self, object key) except -1:
        """The first entry of the key, or 0."""
        cdef uint32_t mixed = (<uint64_t> <Py_ssize_t> hash(key) * 0x9E3779B97F4A7C15ULL) >> 32
        cdef size_t slot = mixed & (self.slot_count - 1)
        while self.slots[slot].first:
            if self.slots[slot].hash == mixed:
                other, self.found_row = self.load(self.slots[slot].first)
                if other == key:
                    break
            slot = (slot + 1) & (self.slot_count - 1)
        self.found, self.found_hash = &self.slots[slot], mixed
        return self.found.first

    cdef int64_t insert(self, object key, object row) except -1:
        """Adds the key that find() has just missed, and returns its entry."""
        cdef int64_t entry = self.store((key, row))
        self.found[0] = Slot(self.found_hash, entry)
        self.key_count += 1
        if 2 * self.key_count > self.slot_count:
            self.resize(2 * self.slot_count)
        return entry

    cdef int64_t store(self, object value) except -1:
        if self.entry_count + 2 == self.entry_capacity:
            if self.entry_capacity > UINT32_MAX // 2:
                raise self.claim.file_error(EFBIG)
            self.entries = <Entry *> self.entry_file.mapped(2 * self.entry_capacity * sizeof(Entry))
            self.entry_capacity *= 2
        self.entries[self.entry_count + 2].offset = self.data.append(self.codec.encode(value))
        self.entry_count += 1
        return self.entry_count

    cdef object load(self, size_t entry):
        return self.codec.decode(self.data.read(self.entries[entry].offset, self.entries[entry + 1].offset))

    cdef int resize(self, size_t slot_count) except -1:
        cdef SpillFile file = SpillFile(self.claim)
        cdef Slot *slots = <Slot *> file.mapped(slot_count * sizeof(Slot))
        cdef size_t old, slot
        with nogil:
            for old in range(self.slot_count):
                if self.slots[old].first:
                    slot = self.slots[old].hash & (slot_count - 1)
                    while slots[slot].first:
                        slot = (slot + 1) & (slot_count - 1)
                    slots[slot] = self.slots[old]
        self.slot_file, self.slots, self.slot_count = file, slots, slot_count
        return 0


@cython.final
cdef class KeyedSpool(Holding):
    """The rows of each key, as a hash join needs them."""

    def __init__(self, str purpose not None, claim=None):
        self.purpose, self.claim, self.table = purpose, claim, {}

    cdef int add(self, object key, object row) except -1:
        cdef Py_ssize_t size
        if self.later is not None:
            return self.later.add(key, row)
        size = 16 + size_of(row)
        if (rows := self.table.get(key)) is None:
            self.table[key] = [row]
            size += KEY_BYTES + LIST_BYTES + size_of(key)
        else:
            (<list> rows).append(row)
        if not self.take(size):
            self.later = DiskTable(self.claim)
        return 0

    cdef object rows_of(self, object key):
        if (rows := self.table.get(key)) is None:
            return NO_ROWS if self.later is None else self.later.rows_of(key)
        return iter(rows) if self.later is None else chain(rows, self.later.rows_of(key))

    def append(self, key, row):
        self.add(key, row)

    def __getitem__(self, key):
        return self.rows_of(key)

    def __contains__(self, key):
        return key in self.table or (self.later is not None and self.later.find(key) != 0)

    def items(self):
        for key in self.table:
            yield key, self.rows_of(key)
        if self.later is not None:
            for key, rows in self.later.items():
                if key not in self.table:
                    yield key, rows


@cython.final
cdef class KeyCounts(Holding):
    """How often each key was added. It also serves as a set."""

    def __init__(self, str purpose not None):
        self.purpose, self.counts = purpose, {}

    cpdef int64_t add(self, object key) except -1:
        cdef int64_t entry
        if (count := self.counts.get(key)) is not None:
            self.counts[key] = count + 1
            return count
        if self.later is None:
            self.counts[key] = 1
            if not self.take(KEY_BYTES + size_of(key)):
                self.later = DiskTable(self.claim)
            return 0
        entry = self.later.find(key) or self.later.insert(key, None)
        if self.later.entries[entry].last == UINT32_MAX:
            return UINT32_MAX
        self.later.entries[entry].last += 1
        return self.later.entries[entry].last - 1

    cpdef int64_t count(self, object key) except -1:
        cdef int64_t entry
        if (count := self.counts.get(key)) is not None:
            return count
        if self.later is None:
            return 0
        entry = self.later.find(key)
        return self.later.entries[entry].last if entry else 0

    def __contains__(self, key):
        return self.count(key) > 0

    def __len__(self):
        return len(self.counts) + (0 if self.later is None else self.later.key_count)

    def __iter__(self):
        yield from self.counts
        if self.later is not None:
            for key, _ in self.later.items():
                yield key
