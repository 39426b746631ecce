"""A numeric as an integer of 128 bits and a scale, as scans read it and kernels (kernels/numerics.pyx) compute with it.

A Decimal takes longer to make than its row takes to read, so one is made only when it is asked for. A *wide* Numeric
has only its Decimal: it has too many digits, an exponent above 0, is a negative zero, or is not finite.
"""
cimport cython
from libc.stdint cimport int64_t, uint8_t, uint64_t

from phantomdb.core._ext.support cimport checked

import decimal

# By scale: 1, 0.1, 0.01. An integer times its unit makes a Decimal in half the time that its text would take.
cdef tuple UNITS = tuple([decimal.Decimal((0, (1,), -scale)) for scale in range(NARROW_DIGITS + 1)])
cdef object multiply = decimal.Context(decimal.MAX_PREC, Emin=decimal.MIN_EMIN, Emax=decimal.MAX_EMAX).multiply


@cython.final
@cython.no_gc
@cython.freelist(16)
cdef class Numeric:
    cdef object decimal(self):
        if self.made is not None:
            return self.made
        if self.digits >> 63 == 0 or self.digits >> 63 == -1:
            digits = <object> <long long> self.digits
        else:
            digits = (<object> <long long> (self.digits >> 64) << 64) + <object> <uint64_t> self.digits
        self.made = multiply(UNITS[self.scale], digits)
        return self.made

    def spilled_as(self):
        return decimal.Decimal, (str(self.decimal()),)


cdef Numeric narrow(int128 digits, int scale):
    cdef Numeric number = Numeric.__new__(Numeric)
    number.digits, number.scale = digits, scale
    return number


cdef Numeric stored_numeric(const char *p, size_t size):
    cdef int64_t digits
    cdef int scale = <int> <uint8_t> p[0] - <int> DECIMAL_SCALE_BIAS if size else -1
    if not 0 <= scale <= NARROW_DIGITS:
        return None
    checked(int_get(p + 1, size - 1, &digits))
    return narrow(digits, scale)
