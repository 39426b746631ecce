# A row's key as a number of 128 bits, by which a column copy finds the row: DuckDB compares integers ten times as fast
# as bytes.
#
#     a key of up to 15 bytes    its bytes behind a leading 1, so that neighbours compress well
#     a longer key               SipHash-2-4 of 128 bits (Aumasson and Bernstein), with the highest bit set
#
# Users choose keys, so the hash depends on a secret: nobody can construct two keys with the same number.
from libc.stdint cimport uint8_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.support cimport get_u64

cdef inline uint64_t rotated(uint64_t word, int bits) noexcept nogil:
    return word << bits | word >> (64 - bits)

cdef inline void sip_rounds(uint64_t *v, int count) noexcept nogil:
    while count:
        v[0] += v[1]
        v[2] += v[3]
        v[1], v[3] = rotated(v[1], 13) ^ v[0], rotated(v[3], 16) ^ v[2]
        v[0] = rotated(v[0], 32) + v[3]
        v[2] += v[1]
        v[1], v[3] = rotated(v[1], 17) ^ v[2], rotated(v[3], 21) ^ v[0]
        v[2] = rotated(v[2], 32)
        count -= 1

cdef inline void sip_take(uint64_t *v, uint64_t word) noexcept nogil:
    v[3] ^= word
    sip_rounds(v, 2)
    v[0] ^= word

# `out` gets the high half, then the low one.
cdef inline void row_identity(const char *key, size_t size, const uint64_t *secret, uint64_t *out) noexcept nogil:
    cdef uint64_t v[4]
    cdef uint64_t high = 0, low = 1, last = <uint64_t> size << 56
    cdef size_t i, whole = size - size % 8
    if size < 16:
        for i in range(size):
            high, low = high << 8 | low >> 56, low << 8 | <uint8_t> key[i]
        out[0], out[1] = high, low
        return
    v[0], v[1] = secret[0] ^ 0x736f6d6570736575ULL, secret[1] ^ 0x646f72616e646f6dULL ^ 0xee
    v[2], v[3] = secret[0] ^ 0x6c7967656e657261ULL, secret[1] ^ 0x7465646279746573ULL
    for i in range(0, whole, 8):
        sip_take(v, get_u64(key + i))
    for i in range(whole, size):
        last |= <uint64_t> <uint8_t> key[i] << 8 * (i - whole)
    sip_take(v, last)
    v[2] ^= 0xee
    sip_rounds(v, 4)
    out[1] = v[0] ^ v[1] ^ v[2] ^ v[3]
    v[1] ^= 0xdd
    sip_rounds(v, 4)
    out[0] = v[0] ^ v[1] ^ v[2] ^ v[3] | 1ULL << 63
