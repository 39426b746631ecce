"""The codes of vectors: RaBitQ (Gao and Long, SIGMOD 2024).

A vector's residual, its difference from a centre, is turned by a fixed random rotation, and the code is the sign of
each coordinate. The product of the residual with any other vector can be estimated from these signs, with an error
whose size is known. vector_search.pyx does so. A vector of few dimensions would gain nothing, and is its own code.

The rotation is part of the stored format. Each of its rounds flips signs at random, applies the Walsh-Hadamard
transform to the first or the last coordinates, and mixes the two halves.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.math cimport INFINITY, fabsf, fmax, sqrt
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset

from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, fail, raise_status
from phantomdb.query._ext.rows cimport EntryBatch, batch_key, batch_value

cdef enum:
    LEAST_BITS = 256                 # a shorter vector is filled with zeros: the error falls with the bits
    ROUNDS = 4


cdef inline bytes zeros(size_t size):
    cdef bytes data = PyBytes_FromStringAndSize(NULL, size)
    memset(PyBytes_AS_STRING(data), 0, size)
    return data


cdef inline bint random_bit(uint64_t number) noexcept nogil:
    """The top bit of SplitMix64's output of that number, counted from 0."""
    number = (number + 1) * 0x9E3779B97F4A7C15ULL
    number = (number ^ number >> 30) * 0xBF58476D1CE4E5B9ULL
    return (number ^ number >> 27) * 0x94D049BB133111EBULL >> 63


cdef inline uint8_t signs_of(const float *eight) noexcept nogil:
    cdef int bit, signs = 0
    for bit in range(8):
        signs |= (eight[bit] > 0) << bit
    return signs


@cython.final
cdef class Codec:
    """Makes and packs the codes of vectors of one length. Vectors and centres are floats of 32 bits."""

    def __cinit__(self, Py_ssize_t dimensions):
        cdef Py_ssize_t at
        cdef float size
        if not 0 < dimensions <= 1 << 16:
            raise ValueError("the number of dimensions is out of range")
        self.dimensions = dimensions
        if dimensions <= EXACT_DIMENSIONS:
            self.value_bytes = 4 * dimensions
            self.block_bytes = BLOCK_CODES * self.value_bytes
            return
        self.bits = max(LEAST_BITS, (dimensions + 31) // 32 * 32)
        self.span = 1 << (<object> self.bits).bit_length() - 1
        self.value_bytes = 4 * STORED_FACTORS + self.bits // 8
        self.block_bytes = BLOCK_CODES * (4 * PACKED_FACTORS + self.bits // 8)
        self.flips, size = zeros(4 * ROUNDS * self.span), <float> (1 / sqrt(self.span))
        for at in range(ROUNDS * self.span):
            (<float *> PyBytes_AS_STRING(self.flips))[at] = -size if random_bit(at) else size

    cdef void rotate(self, float *values) noexcept:
        cdef const float *flips = <const float *> PyBytes_AS_STRING(self.flips)
        cdef Py_ssize_t half = self.bits // 2, at, turn
        cdef float a, b, root = 0.70710678
        for turn in range(ROUNDS):
            kernels.hadamard(values + turn % 2 * (self.bits - self.span), flips + turn * self.span, self.span)
            for at in range(half if self.span < self.bits else 0):
                a, b = values[at], values[half + at]
                values[at], values[half + at] = (a + b) * root, (a - b) * root

    cdef bytes rotated(self, bytes vectors, Py_ssize_t count):
        """Each of `count` vectors after the rotation, with a float for each bit of a code."""
        cdef const float *given = self.floats(vectors, count)
        cdef bytes result = zeros(4 * self.bits * count)
        cdef float *values = <float *> PyBytes_AS_STRING(result)
        cdef Py_ssize_t at
        for at in range(count if self.bits else 0):
            memcpy(values + at * self.bits, given + at * self.dimensions, 4 * self.dimensions)
            self.rotate(values + at * self.bits)
        return result

    cdef const float *floats(self, bytes vectors, Py_ssize_t count) except NULL:
        """The elements of at least `count` vectors."""
        if vectors is None or count < 1 or len(vectors) < 4 * self.dimensions * count:
            raise ValueError("there are fewer vectors than that")
        return <const float *> PyBytes_AS_STRING(vectors)

    def nearest(self, bytes centres not None, bytes vector not None):
        """(the number of the nearest centre, the square of its distance)"""
        cdef Py_ssize_t count = len(centres) // (4 * self.dimensions), at, best = 0
        cdef const float *points = self.floats(centres, count)
        cdef const float *point = self.floats(vector, 1)
        cdef float least = INFINITY, square
        for at in range(count):
            square = kernels.squared_distance(points + at * self.dimensions, point, self.dimensions)
            if square < least:
                best, least = at, square
        return best, least

    def code(self, bytes centres not None, Py_ssize_t number, bytes vector not None):
        """The value of a vector's entry under one of the centres."""
        cdef const float *centre = self.floats(centres, number + 1) + number * self.dimensions
        cdef const float *point = self.floats(vector, 1)
        if not self.bits:
            return vector[:self.value_bytes]
        cdef bytes value = zeros(self.value_bytes), work = zeros(8 * self.bits)
        cdef float *factors = <float *> PyBytes_AS_STRING(value)
        cdef uint8_t *signs = <uint8_t *> (factors + STORED_FACTORS)
        cdef float *residual = <float *> PyBytes_AS_STRING(work)
        cdef Py_ssize_t at
        for at in range(self.dimensions):
            residual[at] = point[at] - centre[at]
        factors[SQUARE] = kernels.dot(residual, residual, self.dimensions)
        factors[ALONG] = kernels.dot(residual, centre, self.dimensions)
        if not factors[SQUARE] + fabsf(factors[ALONG]) < INFINITY:
            factors[SQUARE], factors[ALONG] = INFINITY, 0   # NaN has other bytes on other processors
        elif factors[SQUARE] > 0:
            self.rotate(residual)
            for at in range(self.bits // 8):
                signs[at] = signs_of(residual + 8 * at)
            factors[SCALE] = factors[SQUARE] / kernels.absolute_distance(residual, residual + self.bits, self.bits)
        return value

    def __call__(self, EntryBatch batch not None):
        """Packs the entries under a centre."""
        cdef Piece piece = Piece.__new__(Piece)
        cdef size_t size, key_bytes = 0, entry
        cdef const char *data
        for entry in range(batch.count):
            batch_key(batch, entry, &size)
            key_bytes += size
        piece.count, piece.keys, piece.key_ends = batch.count, zeros(key_bytes), zeros(4 * batch.count + 4)
        piece.blocks = zeros((batch.count + BLOCK_CODES - 1) // BLOCK_CODES * self.block_bytes)
        piece.nbytes = len(piece.blocks) + len(piece.keys) + len(piece.key_ends)
        cdef uint32_t *ends = <uint32_t *> PyBytes_AS_STRING(piece.key_ends)
        for entry in range(batch.count):
            data = batch_key(batch, entry, &size)
            memcpy(PyBytes_AS_STRING(piece.keys) + ends[entry], data, size)
            ends[entry + 1] = ends[entry] + <uint32_t> size
            data = batch_value(batch, entry, &size)
            if size != <size_t> self.value_bytes:
                raise_status(fail(CORRUPTION, "an entry of an index of vectors cannot be read; run REINDEX", NULL,
                                  <uint64_t> NO_OFFSET))
            place(self, PyBytes_AS_STRING(piece.blocks) + entry // BLOCK_CODES * self.block_bytes, entry % BLOCK_CODES,
                  data)
        return piece


cdef inline void place(Codec codec, char *block, size_t lane, const char *value) noexcept nogil:
    cdef float factors[PACKED_FACTORS]
    cdef Py_ssize_t at, bits = codec.bits
    cdef double scale
    if not bits:
        for at in range(codec.dimensions):
            memcpy(block + 4 * (at * BLOCK_CODES + lane), value + 4 * at, 4)
        return
    memcpy(factors, value, 4 * STORED_FACTORS)
    scale = factors[SCALE]
    factors[ERROR] = <float> sqrt(fmax(bits * scale * scale - factors[SQUARE], 0) / (bits - 1))
    if factors[SQUARE] == INFINITY:                   # it is too long to be estimated, so it is always read
        factors[SQUARE], factors[ERROR] = 0, INFINITY
    for at in range(PACKED_FACTORS):
        (<float *> block)[at * BLOCK_CODES + lane] = factors[at]
    block += 4 * PACKED_FACTORS * BLOCK_CODES + lane
    value += 4 * STORED_FACTORS
    for at in range(bits // 8):
        block[at * BLOCK_CODES] = value[at]


@cython.final
cdef class Piece:
    """Some entries under one centre, laid out for the kernel."""

    cdef bytes row_key(self, uint32_t entry):
        cdef const uint32_t *ends = <const uint32_t *> PyBytes_AS_STRING(self.key_ends)
        return PyBytes_FromStringAndSize(PyBytes_AS_STRING(self.keys) + ends[entry], ends[entry + 1] - ends[entry])
