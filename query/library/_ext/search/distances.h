/* The kernels of vectors: sums over two arrays of floats, the rotation of RaBitQ, and the bounds of its codes.
 *
 * Each exists for AVX2, for NEON and in plain C, and all give the same bytes. So an index that one processor has
 * written is valid on any other. The kernels of floats have one source, which fixes the order of all additions in 16
 * lanes; the compiler maps the lanes to registers. It must not fuse a product with a sum (-ffp-contract=off).
 * The scan of codes is exact in integers, and is written for each instruction set. */
#ifndef PHANTOMDB_DISTANCES_H
#define PHANTOMDB_DISTANCES_H

#include <float.h>
#include <math.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

enum {
    LANES = 16,
    BLOCK_CODES = 32,   /* a block has the first bytes of so many codes, then their second bytes, and so on */
    TABLE_BYTES = 32,   /* for one byte of a code: the 16 values of its low half, then those of its high half */
    TABLE_MAX = 127,    /* so the values for both halves add up in one byte */
    SHORT_BYTES = 256,  /* and those for so many bytes in 16 bits */
    AHEAD_BYTES = 4096, /* the processor's own prefetch stops at the end of each page */
    LINE_BYTES = 64,
};

/* The floats that come with a code, for the residual r = vector - centre. A block has BLOCK_CODES of each kind, and
 * then its codes. */
enum {
    SQUARE,                 /* <r, r> */
    ALONG,                  /* <r, centre> */
    SCALE,                  /* <r, w> is about SCALE * <signs, rotated w> */
    STORED_FACTORS,
    ERROR = STORED_FACTORS, /* the standard deviation of that estimate for |w| = 1; only in a block */
    PACKED_FACTORS,
};

/* The bound of an entry is `constant` plus the products of the other terms with its factors. SCALE is multiplied by
 * `scale + scale_by_sum * sum`, where `sum` is what the table has for the entry's code. */
typedef struct {
    float constant, square, along, error, scale, scale_by_sum;
} terms_t;

typedef float (*sum_kernel)(const float *a, const float *b, size_t count);

typedef struct {
    const char *name;
    sum_kernel dot, squared_distance, absolute_distance;
    /* Multiplies by `factors`, then applies the Walsh-Hadamard transform. `count` is a power of two, at least 16. */
    void (*hadamard)(float *values, const float *factors, size_t count);
    /* For each of the BLOCK_CODES codes of a block, the sum of what `table` has for its bytes. */
    void (*scan_block)(const uint8_t *block, const uint8_t *table, size_t code_bytes, uint32_t *sums);
    /* The same as dot(a, b) and dot(a, a), in one pass. */
    float (*dot_and_square)(const float *a, const float *b, size_t count, float *square);
    /* Fills the table for a rotated query of `bits` coordinates, a multiple of 32. The query's product with the signs
     * of a code is then about `first + step * sum`. */
    void (*fill_table)(const float *rotated, size_t bits, uint8_t *table, float *step, float *first);
    /* Computes the bounds of the first `count` entries of a block, and returns the least: see finish_bounds(). */
    float (*bound_block)(const float *block, const uint8_t *table, size_t code_bytes, const terms_t *terms,
                         uint32_t count, float *bounds);
} kernels_t;

static inline void prefetch_bytes(const void *start, size_t size) {
    for (size_t at = 0; at < size; at += LINE_BYTES) __builtin_prefetch((const char *) start + at);
}

/* ---- floats */

#define PRODUCT(x, y) ((x) * (y))
#define SQUARED_DIFFERENCE(x, y) (((x) - (y)) * ((x) - (y)))
#define ABSOLUTE_DIFFERENCE(x, y) fabsf((x) - (y))

#define INLINE __attribute__((always_inline)) static inline /* so that it gets the instructions of its caller */

INLINE float sum_of_lanes(float *lanes) {
    for (int lane = 0; lane < 8; lane++) lanes[lane] += lanes[lane + 8];
    for (int lane = 0; lane < 4; lane++) lanes[lane] += lanes[lane + 4];
    return (lanes[0] + lanes[2]) + (lanes[1] + lanes[3]);
}

#define SUM_KERNEL(name, attributes, term)                                                                            \
    attributes static float name(const float *a, const float *b, size_t count) {                                      \
        float lanes[LANES] = {0}, rest = 0;                                                                           \
        size_t at = 0;                                                                                                \
        for (; at + LANES <= count; at += LANES)                                                                      \
            for (int lane = 0; lane < LANES; lane++) lanes[lane] += term(a[at + lane], b[at + lane]);                 \
        for (; at < count; at++) rest += term(a[at], b[at]);                                                          \
        return sum_of_lanes(lanes) + rest;                                                                            \
    }

INLINE float dot_and_square(const float *a, const float *b, size_t count, float *square) {
    float products[LANES] = {0}, squares[LANES] = {0}, product_rest = 0, square_rest = 0;
    size_t at = 0;
    for (; at + LANES <= count; at += LANES)
#pragma GCC unroll 2
        for (int lane = 0; lane < LANES; lane++)
            products[lane] += a[at + lane] * b[at + lane], squares[lane] += a[at + lane] * a[at + lane];
    for (; at < count; at++) product_rest += a[at] * b[at], square_rest += a[at] * a[at];
    *square = sum_of_lanes(squares) + square_rest;
    return sum_of_lanes(products) + product_rest;
}

/* Each pass adds and subtracts the two halves and interleaves the results, so that all passes have one shape. */
#define HADAMARD_KERNEL(name, attributes)                                                                             \
    attributes static void name##_pass(float *restrict out, const float *restrict in, size_t half) {                  \
        for (size_t at = 0; at < half; at++) {                                                                        \
            out[2 * at] = in[at] + in[half + at];                                                                     \
            out[2 * at + 1] = in[at] - in[half + at];                                                                 \
        }                                                                                                             \
    }                                                                                                                 \
    attributes static void name(float *values, const float *factors, size_t count) {                                  \
        float other[count], *in = values, *out = other;                                                               \
        if (__builtin_ctzl(count) % 2) in = other, out = values;                                                      \
        for (size_t at = 0; at < count; at++) in[at] = values[at] * factors[at];                                      \
        for (size_t size = 1; size < count; size *= 2) {                                                              \
            float *written = out;                                                                                     \
            name##_pass(out, in, count / 2);                                                                          \
            out = in, in = written;                                                                                   \
        }                                                                                                             \
    }

/* ---- bounds */

/* For each four coordinates, the table has their product with each choice of signs, in steps above the least. */
INLINE void fill_table(const float *restrict rotated, size_t bits, uint8_t *restrict table, float *step, float *first) {
    static const float signs[4][16] = {{-1, 1, -1, 1, -1, 1, -1, 1, -1, 1, -1, 1, -1, 1, -1, 1},
                                       {-1, -1, 1, 1, -1, -1, 1, 1, -1, -1, 1, 1, -1, -1, 1, 1},
                                       {-1, -1, -1, -1, 1, 1, 1, 1, -1, -1, -1, -1, 1, 1, 1, 1},
                                       {-1, -1, -1, -1, -1, -1, -1, -1, 1, 1, 1, 1, 1, 1, 1, 1}};
    size_t groups = bits / 4;
    float widths[groups], widest = 0, total = 0;
    for (size_t group = 0; group < groups; group++) {
        const float *four = rotated + 4 * group;
        widths[group] = (fabsf(four[0]) + fabsf(four[1])) + (fabsf(four[2]) + fabsf(four[3]));
    }
    for (size_t group = 0; group < groups; group++)
        widest = widths[group] > widest ? widths[group] : widest, total += widths[group];
    *step = 2 * widest / TABLE_MAX, *first = -total;
    if (!(widest > 1e-30f && total < INFINITY)) {
        memset(table, 0, 16 * groups);
        return;
    }
    float factor = 1 / *step;
    for (size_t group = 0; group < groups; group++, rotated += 4, table += 16) {
        int32_t steps[16];
#pragma GCC unroll 1 /* unrolled, the loop would not become vector instructions */
        for (int choice = 0; choice < 16; choice++) {
            float product = (signs[0][choice] * rotated[0] + signs[1][choice] * rotated[1]) +
                            (signs[2][choice] * rotated[2] + signs[3][choice] * rotated[3]);
            steps[choice] = (int32_t) (product * factor + (widths[group] * factor + 0.5f));
        }
#pragma GCC unroll 1
        for (int choice = 0; choice < 16; choice++) table[choice] = (uint8_t) steps[choice];
    }
}

INLINE float least_bound(const float *bounds) {
    float lanes[8];
#pragma GCC unroll 1
    for (int lane = 0; lane < 8; lane++) {
        float a = bounds[lane] < bounds[lane + 8] ? bounds[lane] : bounds[lane + 8];
        float b = bounds[lane + 16] < bounds[lane + 24] ? bounds[lane + 16] : bounds[lane + 24];
        lanes[lane] = a < b ? a : b;
    }
    for (int lane = 0; lane < 4; lane++) lanes[lane] = lanes[lane] < lanes[lane + 4] ? lanes[lane] : lanes[lane + 4];
    float a = lanes[0] < lanes[2] ? lanes[0] : lanes[2], b = lanes[1] < lanes[3] ? lanes[1] : lanes[3];
    return a < b ? a : b;
}

/* Makes the first `count` bounds of a block finite, also where floats have overflowed, and all others infinite.
 * Returns the least. */
INLINE float finish_bounds(float *bounds, uint32_t count) {
    for (int lane = 0; lane < BLOCK_CODES; lane++)
        bounds[lane] = fabsf(bounds[lane]) <= FLT_MAX ? bounds[lane] : -FLT_MAX;
    for (uint32_t lane = count; lane < BLOCK_CODES; lane++) bounds[lane] = INFINITY;
    return least_bound(bounds);
}

INLINE float bounds_of(const float *restrict factors, const uint32_t *restrict sums, terms_t terms, uint32_t count,
                       float *restrict bounds) {
    for (int lane = 0; lane < BLOCK_CODES; lane++)
        bounds[lane] = terms.constant + terms.square * factors[SQUARE * BLOCK_CODES + lane] +
                       terms.along * factors[ALONG * BLOCK_CODES + lane] +
                       terms.error * factors[ERROR * BLOCK_CODES + lane] +
                       (terms.scale + terms.scale_by_sum * (int32_t) sums[lane]) * factors[SCALE * BLOCK_CODES + lane];
    return finish_bounds(bounds, count);
}

#define KERNELS(set, attributes)                                                                                      \
    SUM_KERNEL(set##_dot, attributes, PRODUCT)                                                                        \
    SUM_KERNEL(set##_squared, attributes, SQUARED_DIFFERENCE)                                                         \
    SUM_KERNEL(set##_absolute, attributes, ABSOLUTE_DIFFERENCE)                                                       \
    HADAMARD_KERNEL(set##_hadamard, attributes)                                                                       \
    attributes static float set##_dot_and_square(const float *a, const float *b, size_t count, float *square) {       \
        return dot_and_square(a, b, count, square);                                                                   \
    }                                                                                                                 \
    attributes static void set##_fill_table(const float *rotated, size_t bits, uint8_t *table, float *step,           \
                                            float *first) {                                                           \
        fill_table(rotated, bits, table, step, first);                                                                \
    }                                                                                                                 \
    attributes static float set##_bound_block(const float *block, const uint8_t *table, size_t code_bytes,            \
                                              const terms_t *terms, uint32_t count, float *bounds) {                  \
        uint32_t sums[BLOCK_CODES];                                                                                   \
        prefetch_bytes((const char *) block + AHEAD_BYTES, PACKED_FACTORS * BLOCK_CODES * sizeof *block);             \
        set##_scan_block((const uint8_t *) (block + PACKED_FACTORS * BLOCK_CODES), table, code_bytes, sums);          \
        return bounds_of(block, sums, *terms, count, bounds);                                                         \
    }                                                                                                                 \
    static const kernels_t set##_kernels = {#set, set##_dot, set##_squared, set##_absolute, set##_hadamard,           \
        set##_scan_block, set##_dot_and_square, set##_fill_table, set##_bound_block};

/* ---- plain C */

static void plain_scan_block(const uint8_t *block, const uint8_t *table, size_t code_bytes, uint32_t *sums) {
    memset(sums, 0, BLOCK_CODES * sizeof *sums);
    for (size_t at = 0; at < code_bytes; at++, block += BLOCK_CODES, table += TABLE_BYTES)
        for (int code = 0; code < BLOCK_CODES; code++)
            sums[code] += table[block[code] & 15] + table[16 + (block[code] >> 4)];
}

KERNELS(plain, )

/* ---- AVX2 */

#if defined(__x86_64__)
#define AVX2 __attribute__((target("avx2")))

AVX2 static void avx2_scan_block(const uint8_t *block, const uint8_t *table, size_t code_bytes, uint32_t *sums) {
    const __m256i half = _mm256_set1_epi8(15);
    __m256i totals[4] = {{0}};
    while (code_bytes) {
        size_t count = code_bytes < SHORT_BYTES ? code_bytes : SHORT_BYTES;
        /* A lane of 16 bits holds two codes. `both` sums it whole, modulo 2^16, and `odd` only its upper byte. */
        __m256i both = _mm256_setzero_si256(), odd = both;
        for (code_bytes -= count; count; count--, block += BLOCK_CODES, table += TABLE_BYTES) {
            __builtin_prefetch(block + AHEAD_BYTES);
            __m256i bytes = _mm256_loadu_si256((const __m256i *) block);
            __m256i of_low = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *) table));
            __m256i of_high = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *) (table + 16)));
            __m256i values = _mm256_add_epi8(
                _mm256_shuffle_epi8(of_low, _mm256_and_si256(bytes, half)),
                _mm256_shuffle_epi8(of_high, _mm256_and_si256(_mm256_srli_epi16(bytes, 4), half)));
            both = _mm256_add_epi16(both, values);
            odd = _mm256_add_epi16(odd, _mm256_srli_epi16(values, 8));
        }
        __m256i even = _mm256_sub_epi16(both, _mm256_slli_epi16(odd, 8));
        __m256i first = _mm256_unpacklo_epi16(even, odd), second = _mm256_unpackhi_epi16(even, odd);
        totals[0] = _mm256_add_epi32(totals[0], _mm256_cvtepu16_epi32(_mm256_castsi256_si128(first)));
        totals[1] = _mm256_add_epi32(totals[1], _mm256_cvtepu16_epi32(_mm256_castsi256_si128(second)));
        totals[2] = _mm256_add_epi32(totals[2], _mm256_cvtepu16_epi32(_mm256_extracti128_si256(first, 1)));
        totals[3] = _mm256_add_epi32(totals[3], _mm256_cvtepu16_epi32(_mm256_extracti128_si256(second, 1)));
    }
    for (int part = 0; part < 4; part++) _mm256_storeu_si256((__m256i *) (sums + 8 * part), totals[part]);
}

KERNELS(avx2, AVX2)

static inline const kernels_t *best_kernels(void) {
    __builtin_cpu_init();
    return __builtin_cpu_supports("avx2") ? &avx2_kernels : &plain_kernels;
}

/* ---- NEON, which every processor of this family has */

#elif defined(__aarch64__)

static void neon_scan_block(const uint8_t *block, const uint8_t *table, size_t code_bytes, uint32_t *sums) {
    memset(sums, 0, BLOCK_CODES * sizeof *sums);
    while (code_bytes) {
        size_t count = code_bytes < SHORT_BYTES ? code_bytes : SHORT_BYTES;
        uint16x8_t shorts[4] = {{0}};
        for (code_bytes -= count; count; count--, block += BLOCK_CODES, table += TABLE_BYTES) {
            uint8x16_t of_low = vld1q_u8(table), of_high = vld1q_u8(table + 16);
            for (int side = 0; side < 2; side++) {
                uint8x16_t bytes = vld1q_u8(block + 16 * side);
                uint8x16_t values = vaddq_u8(vqtbl1q_u8(of_low, vandq_u8(bytes, vdupq_n_u8(15))),
                                             vqtbl1q_u8(of_high, vshrq_n_u8(bytes, 4)));
                shorts[2 * side] = vaddw_u8(shorts[2 * side], vget_low_u8(values));
                shorts[2 * side + 1] = vaddw_high_u8(shorts[2 * side + 1], values);
            }
        }
        for (int part = 0; part < 4; part++) {
            uint32_t *out = sums + 8 * part;
            vst1q_u32(out, vaddw_u16(vld1q_u32(out), vget_low_u16(shorts[part])));
            vst1q_u32(out + 4, vaddw_high_u16(vld1q_u32(out + 4), shorts[part]));
        }
    }
}

KERNELS(neon, )

static inline const kernels_t *best_kernels(void) { return &neon_kernels; }

#else

static inline const kernels_t *best_kernels(void) { return &plain_kernels; }

#endif
#endif
