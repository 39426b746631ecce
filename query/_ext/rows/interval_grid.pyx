"""Intervals of integers as ordered entries, such that those which overlap an interval lie in one window of each level.

Level k cuts the line into cells of 8**k points. An interval belongs to the highest level whose cells are shorter than
itself, so it touches two to nine cells there (a single point touches one). It has an entry in each of them:

    cells         |       |       |       |       |
    interval           [=====================]
    entries           BEGINS  COVERS  COVERS  ENDS

Within a cell the entries are ordered: ENDS by the last point, then COVERS, then BEGINS by the first point. The
intervals that overlap [a, b] are then exactly those with an entry from (the cell of a, ENDS, a) to (the cell of b,
BEGINS, b). A window has no entry of an interval that merely lies nearby, which a tree of bounding boxes cannot promise.
So a transaction that has read the windows conflicts only with the writers of overlapping intervals.

An entry's tuple is any values in front, the level, and the position in it (query/indexes/intervals/).
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint8_t, uint64_t

cdef extern from *:
    ctypedef unsigned long long Point "unsigned __int128"

cdef enum:
    LEVEL_BITS = 3                   # fewer would mean more windows for each search; more, more entries for each row
    KIND_BITS = 2
    MAX_BITS = 124                   # of a point
    ENDS = 0
    COVERS = 1
    BEGINS = 2
    STEPS_BEFORE_SEEK = 20           # they cost less than a new scan


cdef inline Point position_of(Point point, int kind, int shift) noexcept nogil:
    cdef Point cell = point >> shift
    return ((cell << KIND_BITS | kind) << shift) + point - (cell << shift)


cdef bytes after(bytes prefix):
    cdef bytes head = prefix.rstrip(b"\xff")
    cdef Py_ssize_t last = len(head) - 1
    if last < 0:
        raise ValueError("no key follows the prefix")
    return head[:last] + bytes((head[last] + 1,))


@cython.final
cdef class Grid:
    """The entries for points of one size. An extent is the first and the last point of an interval."""

    cdef int bits
    cdef int width                   # of a position, in bytes
    cdef int level_count

    def __cinit__(self, int bits, bint has_only_points=False):
        if not 0 < bits <= MAX_BITS:
            raise ValueError(f"points have 1 to {MAX_BITS} bits, not {bits}")
        self.bits, self.width = bits, (bits + KIND_BITS + 7) // 8
        self.level_count = 1 if has_only_points else (bits - 1) // LEVEL_BITS + 1

    cdef int read_extent(self, tuple extent, Point *first, Point *last) except -1:
        low, high = extent
        if not 0 <= low <= high or high >> self.bits:
            raise ValueError(f"{extent} is no interval of points with {self.bits} bits")
        first[0] = <Point> <uint64_t> (low >> 64) << 64 | <uint64_t> (low & 0xFFFFFFFFFFFFFFFF)
        last[0] = <Point> <uint64_t> (high >> 64) << 64 | <uint64_t> (high & 0xFFFFFFFFFFFFFFFF)
        return 0

    cdef tuple entry(self, tuple front, int level, Point position):
        cdef bytes data = PyBytes_FromStringAndSize(NULL, self.width)
        cdef int i
        for i in range(self.width):
            PyBytes_AS_STRING(data)[self.width - 1 - i] = <uint8_t> (position >> 8 * i)
        return front + (level, data)

    cdef tuple window(self, keys, tuple front, int level, Point first, Point last):
        cdef int shift = level * LEVEL_BITS
        if not 0 <= level < self.level_count:
            raise ValueError(f"the index has no level {level}")
        prefix, encode = keys.prefix, keys.encode
        return (prefix + encode(self.entry(front, level, position_of(first, ENDS, shift))),
                prefix + encode(self.entry(front, level, position_of(last, BEGINS, shift) + 1)))

    def entries(self, tuple front not None, extents):
        cdef Point first, last, cell
        cdef int level, shift
        cdef list entries = []
        for extent in extents:
            self.read_extent(extent, &first, &last)
            if first == last:
                entries.append(self.entry(front, 0, position_of(first, COVERS, 0)))
                continue
            level = 0
            while (last - first) >> (level + 1) * LEVEL_BITS:
                level += 1
            shift = level * LEVEL_BITS
            entries.append(self.entry(front, level, position_of(first, BEGINS, shift)))
            cell = (first >> shift) + 1
            while cell < last >> shift:
                entries.append(self.entry(front, level, position_of(cell << shift, COVERS, shift)))
                cell += 1
            entries.append(self.entry(front, level, position_of(last, ENDS, shift)))
        return entries

    def windows(self, keys, tuple front not None, extents):
        cdef Point first, last
        cdef list windows = []
        cdef int level
        for extent in extents:
            self.read_extent(extent, &first, &last)
            for level in range(self.level_count):
                windows.append(self.window(keys, front, level, first, last))
        return windows

    def row_keys(self, read, keys, tuple front not None, extents):
        cdef Py_ssize_t skipped = len(keys.prefix)
        cdef set seen = set()
        cdef bytes key
        skip = keys.codec.skip
        walk = self._in_levels if len(front) == len(keys.types) - 2 else self._in_groups
        for extent in extents:
            for key in walk(read, keys, front, extent):
                if (row_key := key[skip(key, skipped):]) not in seen:
                    seen.add(row_key)
                    yield row_key

    def _in_levels(self, read, keys, tuple front, tuple extent):
        """The entries in the windows of all levels. The first key after a window tells the next level that has any."""
        cdef bytes stop = after(keys.prefix_of(front) if front else keys.prefix), low, high, key
        cdef int level = 0
        cdef Point first, last
        self.read_extent(extent, &first, &last)
        while level < self.level_count:
            low, high = self.window(keys, front, level, first, last)
            for key in read(low, stop):
                if key >= high:
                    level = max(level + 1, keys.codec.decode(key, len(keys.prefix))[len(front)])
                    break
                yield key
            else:
                return

    def _in_groups(self, read, keys, tuple front, tuple extent):
        """The same if `front` lacks its last values. A group is one level under the same values in front. Groups may be
        small and many, so a few keys are stepped over before a seek."""
        cdef bytes start = keys.prefix_of(front), stop = after(start), group_end = start, low, high, key
        cdef Py_ssize_t skipped = len(keys.prefix), front_count = len(keys.types) - 2
        cdef Point first, last
        cdef tuple values
        cdef int steps
        self.read_extent(extent, &first, &last)
        while True:
            steps = 0
            for key in read(start, stop):
                if key >= group_end:
                    values, steps = keys.codec.decode(key, skipped), 0
                    low, high = self.window(keys, values[:front_count], values[front_count], first, last)
                    group_end = after(key[:keys.codec.skip(key, skipped, front_count + 1)])
                if low <= key < high:
                    yield key
                elif steps < STEPS_BEFORE_SEEK:
                    steps += 1
                else:
                    start = low if key < low else group_end
                    break
            else:
                return
