"""The hash of PostgreSQL's hashtext() and of its partitions: Bob Jenkins' lookup3."""
from libc.stdint cimport uint8_t, uint32_t, uint64_t

cdef enum:
    BLOCK_BYTES = 12

cdef int[6] _MIX_BITS = [4, 6, 8, 16, 19, 4]
cdef int[7] _END_BITS = [14, 11, 25, 16, 4, 14, 24]


cdef inline uint32_t _rotated(uint32_t word, int bits) noexcept nogil:
    return word << bits | word >> (32 - bits)


cdef void _mix(uint32_t *words) noexcept nogil:
    cdef size_t step, one, other
    for step in range(6):
        one, other = step % 3, (step + 2) % 3
        words[one] = (words[one] - words[other]) ^ _rotated(words[other], _MIX_BITS[step])
        words[other] += words[(step + 1) % 3]


def seeded_hash(bytes data not None, uint64_t seed):
    cdef const uint8_t *p = data
    cdef size_t size = len(data), at, place, step, one, other
    cdef size_t whole = size - size % BLOCK_BYTES
    cdef uint32_t[3] words
    words[0] = words[1] = words[2] = <uint32_t> (0x9E3779B9U + 3923095U + size)
    if seed:
        words[0] += <uint32_t> (seed >> 32)
        words[1] += <uint32_t> seed
        _mix(words)
    for at in range(size):
        place = at % BLOCK_BYTES
        if at >= whole + 8:              # the lowest byte of the last word is reserved for the length
            place += 1
        words[place // 4] += <uint32_t> p[at] << (8 * (place % 4))
        if (at + 1) % BLOCK_BYTES == 0:
            _mix(words)
    for step in range(7):
        one, other = (step + 2) % 3, (step + 1) % 3
        words[one] = (words[one] ^ words[other]) - _rotated(words[other], _END_BITS[step])
    return <uint64_t> words[1] << 32 | words[2]
