"""A C program that runs the kernels of vectors on fixed input, for any processor."""

from __future__ import annotations

from tests.support.paths import ROOT

OPTIONS = ("-O3", "-ffp-contract=off", "-fno-math-errno", f"-I{ROOT / 'query/library/_ext/search'}")  # as in setup.py
DIGEST = "18c2cbe0b2712e7b"  # of all results. Stored indexes depend on them.

# It prints the name of each set of kernels that the processor has, and the digest of its results. It fails if the
# kernels that only searches use give other bytes than their plain twins.
PROGRAM = r"""
#include <stdio.h>
#include "distances.h"

enum { MOST = 16384, CODE_BYTES = 2000 };
static uint64_t state, digest;
static float a[MOST], b[MOST];
static uint8_t block[CODE_BYTES * BLOCK_CODES], table[CODE_BYTES * TABLE_BYTES];

static int32_t draw(void) { return (state = state * 6364136223846793005u + 1442695040888963407u) >> 32; }

static void note(const void *data, size_t size) {
    for (size_t at = 0; at < size; at++) digest = (digest ^ ((const uint8_t *) data)[at]) * 1099511628211u;
}

static void run(const kernels_t *kernels) {
    uint32_t sums[BLOCK_CODES];
    state = digest = 1;
    for (size_t at = 0; at < MOST; at++) a[at] = draw() / 3e9f, b[at] = draw() / 7e8f;
    for (size_t count = 1; count <= MOST; count += 1 + count / 40) {
        float results[] = {
            kernels->dot(a, b, count), kernels->squared_distance(a, b, count), kernels->absolute_distance(a, b, count)};
        note(results, sizeof results);
    }
    for (size_t count = 16; count <= MOST; count *= 2) kernels->hadamard(a, b, count), note(a, 4 * count);
    for (size_t at = 0; at < sizeof block; at++) block[at] = draw();
    for (int is_greatest = 0; is_greatest < 2; is_greatest++) {
        for (size_t at = 0; at < sizeof table; at++) table[at] = is_greatest ? TABLE_MAX : draw() & TABLE_MAX;
        for (size_t size = 4; size <= CODE_BYTES; size += 4)
            kernels->scan_block(block, table, size, sums), note(sums, sizeof sums);
    }
    printf("%s %016llx\n", kernels->name, (unsigned long long) digest);
}

static uint64_t searched(const kernels_t *kernels) {
    static float codes[(PACKED_FACTORS + CODE_BYTES / 4) * BLOCK_CODES];
    float results[BLOCK_CODES + 1];
    state = digest = 1;
    for (size_t at = 0; at < MOST; at++) a[at] = draw() / 3e9f, b[at] = draw() / 7e8f;
    for (size_t count = 1; count <= MOST; count += 1 + count / 40) {
        results[0] = kernels->dot_and_square(a, b, count, &results[1]);
        if (results[0] != kernels->dot(a, b, count) || results[1] != kernels->dot(a, a, count)) return 0;
    }
    memcpy(codes, b, sizeof codes);
    codes[3] = NAN, codes[BLOCK_CODES + 5] = INFINITY;
    for (size_t size = 4; size <= CODE_BYTES; size += 4) {
        terms_t terms = {a[size], a[size + 1], a[size + 2], a[size + 3]};
        kernels->fill_table(a, 8 * size, table, &terms.scale_by_sum, &terms.scale);
        for (size_t at = 0; at < size * TABLE_BYTES; at++)
            if (table[at] > TABLE_MAX) return 0;
        results[BLOCK_CODES] = kernels->bound_block(codes, table, size, &terms, 1 + size % 37, results);
        note(table, size * TABLE_BYTES), note(results, sizeof results);
    }
    return digest;
}

int main(void) {
    uint64_t plain = searched(&plain_kernels);
    if (!plain || searched(best_kernels()) != plain) return 1;
    run(&plain_kernels), run(best_kernels());
}
"""
