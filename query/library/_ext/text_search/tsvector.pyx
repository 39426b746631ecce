"""The stored form of a tsvector. Numbers are little-endian.

    uint32     the number of lexemes
    uint32     for each lexeme: the end of its entry << 11 | its size
    entries    the lexeme in UTF-8, then a uint16 for each of its positions: weight << 14 | position

Lexemes are sorted by their bytes and positions ascend, so equal values have equal bytes. The weights D to A are 0 to 3.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.string cimport memcpy

cdef enum:
    ENTRIES_BYTES_MAX = (1 << 20) - 1
    POSITIONS_MAX = 256              # of a lexeme


cdef int open_vector(Vector *vector, bytes stored) except -1:
    cdef Py_ssize_t size = len(stored)
    cdef const uint8_t *start = <const uint8_t *> PyBytes_AS_STRING(stored)
    if size < 4 or word_at(start, 0) > (size - 4) // 4:
        raise ValueError("a damaged tsvector")
    vector.count = word_at(start, 0)
    vector.directory = start + 4
    vector.data = vector.directory + 4 * vector.count
    vector.data_size = start + size - vector.data
    return 0


cdef inline void put_word(uint8_t *target, uint32_t word) noexcept nogil:
    target[0], target[1], target[2], target[3] = word & 255, word >> 8 & 255, word >> 16 & 255, word >> 24


cdef bytes vector_of(const Entry *entries, Py_ssize_t count):
    cdef Py_ssize_t index, size = 0, counted = 0
    cdef const Entry *entry
    for index in range(count):
        entry = entries + index
        if entry.size > LEXEME_BYTES_MAX:
            raise OverflowError(f"word is too long ({entry.size} bytes, max {<int> LEXEME_BYTES_MAX} bytes)")
        size += entry.size + 2 * entry.count
        counted += entry.size        # as PostgreSQL lays it out, so that what fits here also fits there
        if entry.count:
            counted += (counted & 1) + 2 + 2 * entry.count
    if counted > ENTRIES_BYTES_MAX:
        raise OverflowError(f"string is too long for tsvector ({counted} bytes, max {<int> ENTRIES_BYTES_MAX} bytes)")
    cdef bytes stored = PyBytes_FromStringAndSize(NULL, 4 + 4 * count + size)
    cdef uint8_t *start = <uint8_t *> PyBytes_AS_STRING(stored)
    cdef uint8_t *data = start + 4 + 4 * count
    put_word(start, count)
    size = 0
    for index in range(count):
        entry = entries + index
        memcpy(data + size, entry.lexeme, entry.size)
        memcpy(data + size + entry.size, entry.positions, 2 * entry.count)
        size += entry.size + 2 * entry.count
        put_word(start + 4 + 4 * index, size << SIZE_BITS | entry.size)
    return stored


cdef Py_ssize_t find(const Vector *vector, const uint8_t *lexeme, Py_ssize_t size, bint is_prefix,
                     Py_ssize_t *end) noexcept nogil:
    cdef Py_ssize_t low = 0, high = vector.count, middle
    cdef Entry entry
    while low < high:
        middle = (low + high) >> 1
        entry = entry_at(vector, middle)
        if compare_lexemes(entry.lexeme, entry.size, lexeme, size) < 0:
            low = middle + 1
        else:
            high = middle
    while high < vector.count:
        entry = entry_at(vector, high)
        if compare_lexemes(entry.lexeme, min(entry.size, size) if is_prefix else entry.size, lexeme, size):
            break
        high += 1
    end[0] = high
    return low


cdef Py_ssize_t length_of(const Vector *vector) noexcept nogil:
    cdef Py_ssize_t index, length = 0
    for index in range(vector.count):
        length += entry_at(vector, index).count or 1
    return length


def entries(bytes stored not None):
    """Each lexeme with its positions, as they are stored."""
    cdef Vector vector
    cdef Entry entry
    cdef Py_ssize_t index
    cdef list found = []
    open_vector(&vector, stored)
    for index in range(vector.count):
        entry = entry_at(&vector, index)
        found.append((entry.lexeme[:entry.size], entry.positions[:2 * entry.count]))
    return found


def from_entries(list pairs not None):
    """The inverse of entries(). The lexemes are sorted and distinct."""
    cdef tuple held = tuple(pairs)
    cdef Entry *listed = <Entry *> PyMem_Malloc((len(held) + 1) * sizeof(Entry))
    cdef bytes lexeme, positions
    cdef Py_ssize_t index
    if listed == NULL:
        raise MemoryError
    try:
        for index in range(len(held)):
            lexeme, positions = <tuple?> held[index]
            listed[index] = Entry(<const uint8_t *> lexeme, len(lexeme), <const uint8_t *> positions,
                                  len(positions) >> 1)
        return vector_of(listed, len(held))
    finally:
        PyMem_Free(listed)


def lexeme_count(bytes stored not None):
    cdef Vector vector
    open_vector(&vector, stored)
    return vector.count


def position_count(bytes stored not None):
    """The positions of all lexemes. One without positions counts as one."""
    cdef Vector vector
    open_vector(&vector, stored)
    return length_of(&vector)


def with_weight(bytes stored not None, int weight):
    """Gives all positions one weight."""
    cdef bytes result = PyBytes_FromStringAndSize(stored, len(stored))
    cdef Vector vector
    cdef Entry entry
    cdef uint8_t *positions
    cdef Py_ssize_t index, at
    open_vector(&vector, result)
    for index in range(vector.count):
        entry = entry_at(&vector, index)
        positions = <uint8_t *> entry.positions
        for at in range(entry.count):
            positions[2 * at + 1] = (position_at(&entry, at) & POSITION_MAX | weight << WEIGHT_SHIFT) >> 8
    return result


cdef int last_position(const Vector *vector) noexcept nogil:
    cdef Py_ssize_t index
    cdef Entry entry
    cdef int last = 0
    for index in range(vector.count):
        entry = entry_at(vector, index)
        if entry.count:
            last = max(last, position_at(&entry, entry.count - 1) & POSITION_MAX)
    return last


cdef void append_positions(Entry *target, const Entry *source, int shift) noexcept nogil:
    """`target` has room behind its positions."""
    cdef uint8_t *positions = <uint8_t *> target.positions
    cdef Py_ssize_t at
    cdef int position
    for at in range(min(source.count, POSITIONS_MAX - target.count)):
        if target.count and position_at(target, target.count - 1) & POSITION_MAX == POSITION_MAX:
            break
        position = position_at(source, at)
        position = position & ~POSITION_MAX | min((position & POSITION_MAX) + shift, <int> POSITION_MAX)
        positions[2 * target.count], positions[2 * target.count + 1] = position & 255, position >> 8
        target.count += 1


def concatenated(bytes first not None, bytes second not None):
    """The lexemes of both. The positions of the second continue behind the last one of the first."""
    cdef Vector left, right
    open_vector(&left, first)
    open_vector(&right, second)
    cdef Py_ssize_t on_left = 0, on_right = 0, count = 0, most = left.count + right.count
    cdef Entry *merged = <Entry *> PyMem_Malloc(most * sizeof(Entry) + 2 * (length_of(&left) + length_of(&right)) + 1)
    if merged == NULL:
        raise MemoryError
    cdef const uint8_t *positions = <uint8_t *> (merged + most)
    cdef int shift = last_position(&left), order
    cdef Entry one, other
    while on_left < left.count or on_right < right.count:
        order = 1 if on_left == left.count else -1 if on_right == right.count else 0
        if order <= 0:
            one = entry_at(&left, on_left)
        if order >= 0:
            other = entry_at(&right, on_right)
        order = order or compare_lexemes(one.lexeme, one.size, other.lexeme, other.size)
        merged[count] = one if order <= 0 else other
        merged[count].positions, merged[count].count = positions, 0
        if order <= 0:
            append_positions(merged + count, &one, 0)
            on_left += 1
        if order >= 0:
            append_positions(merged + count, &other, shift)
            on_right += 1
        positions += 2 * merged[count].count
        count += 1
    try:
        return vector_of(merged, count)
    finally:
        PyMem_Free(merged)
