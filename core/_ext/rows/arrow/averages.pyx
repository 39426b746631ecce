"""Divides a column of sums by their counts, to the digits of core/functions/numbers/scales.py, in 128-bit integers.

PostgreSQL gives a quotient 16 digits after the point, and four fewer for each power of 10,000 by which the dividend
passes a bound: the divisor with its first group of four digits raised by one.
"""
cimport cython
from libc.stdint cimport int64_t, uint8_t
from libc.string cimport memcpy

cdef extern from *:
    ctypedef long long int128_t "__int128"

cdef enum:
    BYTES = 16
    GROUP = 4
    BASE = 10000
    SIGNIFICANT_DIGITS = 16
    DIGITS_MAX = 38

cdef int128_t _powers[DIGITS_MAX + 1]
_powers[0] = 1
for _exponent in range(DIGITS_MAX):
    _powers[_exponent + 1] = _powers[_exponent] * 10


@cython.cdivision(True)
cdef int _digits(int128_t total, int scale, int64_t count) noexcept nogil:
    """After the point of total / 10 ** scale / count, where the total is positive; -1: it is too large to tell."""
    cdef int128_t bound, unit = 1
    cdef int digits = SIGNIFICANT_DIGITS
    while count >= unit * BASE:
        unit *= BASE
    bound = (count // <int64_t> unit + 1) * unit
    if scale > SIGNIFICANT_DIGITS or total >= _powers[DIGITS_MAX - GROUP]:
        return -1
    bound *= _powers[scale]
    while total < bound:
        if total >= _powers[DIGITS_MAX - GROUP]:
            return -1
        total, digits = total * BASE, digits + GROUP
    while bound < _powers[DIGITS_MAX - GROUP] and total >= bound * BASE:
        bound, digits = bound * BASE, digits - GROUP
    return max(digits, scale)


@cython.cdivision(True)
cdef bint _divide(int128_t total, int scale, int64_t count, int result_scale, int128_t *result) noexcept nogil:
    """False: the quotient has too many digits."""
    cdef int128_t size = -total if total < 0 else total, quotient
    cdef int digits = _digits(size, scale, count) if size > 0 else -1
    if not 0 <= digits <= result_scale or size >= _powers[DIGITS_MAX - 1 - digits + scale]:
        return False
    quotient = (2 * size * _powers[digits - scale] // count + 1) // 2
    if quotient >= _powers[DIGITS_MAX - result_scale + digits]:
        return False
    result[0] = (-quotient if total < 0 else quotient) * _powers[result_scale - digits]
    return True


def averages(const uint8_t[::1] totals, int scale, const int64_t[::1] counts, int result_scale):
    cdef Py_ssize_t row
    cdef bytearray results = bytearray(totals.shape[0])
    cdef char *out = results
    cdef int128_t total = 0, result = 0
    cdef list left = []
    if totals.shape[0] != BYTES * counts.shape[0] or scale < 0 or not 0 <= result_scale < DIGITS_MAX:
        raise ValueError("the sums do not fit the counts or the scales")
    for row in range(counts.shape[0]):
        memcpy(&total, &totals[BYTES * row], BYTES)
        if counts[row] <= 0 or total == 0:
            continue
        if _divide(total, scale, counts[row], result_scale, &result):
            memcpy(out + BYTES * row, &result, BYTES)
        else:
            left.append(row)
    return results, left
