"""The kernels of distances.h."""

from libc.stdint cimport uint8_t, uint32_t


cdef extern from "distances.h" nogil:
    enum:
        BLOCK_CODES
        TABLE_BYTES
        AHEAD_BYTES
        SQUARE
        ALONG
        SCALE
        STORED_FACTORS
        ERROR
        PACKED_FACTORS

    ctypedef struct terms_t:
        float constant, square, along, error, scale, scale_by_sum

    ctypedef float (*sum_kernel)(const float *a, const float *b, size_t count) noexcept nogil

    ctypedef struct kernels_t:
        const char *name
        sum_kernel dot
        sum_kernel squared_distance
        sum_kernel absolute_distance
        void (*hadamard)(float *values, const float *factors, size_t count) noexcept nogil
        float (*dot_and_square)(const float *a, const float *b, size_t count, float *square) noexcept nogil
        void (*fill_table)(const float *rotated, size_t bits, uint8_t *table, float *step, float *first) noexcept nogil
        float (*bound_block)(const float *block, const uint8_t *table, size_t code_bytes, const terms_t *terms,
                             uint32_t count, float *bounds) noexcept nogil

    const kernels_t *best_kernels() noexcept
    void prefetch_bytes(const void *start, size_t size) noexcept
    float least_bound(const float *bounds) noexcept
    float finish_bounds(float *bounds, uint32_t count) noexcept
