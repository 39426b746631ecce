"""The arithmetic of numerics, their casts and their sums. query/functions/numbers/scales.py has the terms.

    round(amount * price, 2)   ->   NumericCall(round, NumericCall(multiply, amount, price), 2)

Results and programs have Decimals. A kernel computes with a Numeric (values/numeric.pyx), which it gets from a scan or
another kernel. So a Decimal is made only for what leaves an expression.

The digits are read from the text of a Decimal, which is made several times as fast as its as_tuple().
"""
cimport cython
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.object cimport Py_GT, Py_LT
from cpython.unicode cimport PyUnicode_AsUTF8AndSize, PyUnicode_DecodeASCII
from libc.math cimport fabs, floor, frexp, isinf, ldexp, sqrt
from libc.stdint cimport uint64_t
from libc.stdlib cimport atoll
from libc.string cimport memcpy

from phantomdb.query._ext.support cimport after_call
from phantomdb.core._ext.support cimport admitted
from phantomdb.core._ext.codec cimport NARROW_DIGITS, Numeric, int128, narrow

import decimal

from phantomdb.query.errors import (DivisionByZero, FeatureNotSupported, InvalidTextRepresentation,
                                    NumericValueOutOfRange)

cdef extern from *:
    bint PyUnicode_IS_ASCII(object text) noexcept
    int leading_zeros "__builtin_clzll"(uint64_t value) noexcept

cdef enum:
    GROUP_DIGITS = 4
    LEAST_DIGITS = 16
    MOST_SCALE = 1000
    BEFORE_POINT = 131_072
    AFTER_POINT = 16_383
    FLOAT_BITS = 53
    NARROW_BITS = 125                # so that no sum of two overflows

cdef enum Rounding:
    HALF_AWAY, TOWARD_ZERO, UPWARD, DOWNWARD

GROUP, SIGNIFICANT_DIGITS, SCALE_MAX = GROUP_DIGITS, LEAST_DIGITS, MOST_SCALE
DIGITS_BEFORE_POINT_MAX, DIGITS_AFTER_POINT_MAX = BEFORE_POINT, AFTER_POINT

cdef object ONE = decimal.Decimal(1)
cdef tuple ROUNDINGS = (decimal.ROUND_HALF_UP, decimal.ROUND_DOWN, decimal.ROUND_CEILING, decimal.ROUND_FLOOR)
cdef dict INTEGER_NAMES = {16: "smallint", 32: "integer", 64: "bigint"}
# EXACT and WITH_NAN of query/values/numbers.py.
cdef object exact = decimal.Context(2 * (BEFORE_POINT + AFTER_POINT), decimal.ROUND_HALF_UP, -1_000_000_000,
                                    1_000_000_000, capitals=1, traps=[decimal.InvalidOperation, decimal.Overflow])
cdef object with_nan = exact.copy()
with_nan.traps[decimal.InvalidOperation] = False
cdef object text_of = exact.to_sci_string, shifted = exact.scaleb

cdef int128 POWERS[NARROW_DIGITS + 2]
cdef int exponent
POWERS[0] = 1
for exponent in range(1, NARROW_DIGITS + 2):
    POWERS[exponent] = POWERS[exponent - 1] * 10


# -------------------------------------------------------------------- the value

cdef Numeric wide(object value):
    cdef Numeric number = Numeric.__new__(Numeric)
    number.is_wide, number.made = True, value
    return number


cdef Numeric numeric_of(object value):
    """`value`: a Numeric, a Decimal or an int."""
    cdef int overflow = 0
    cdef long long whole, scale = 0
    cdef Py_ssize_t size
    cdef int128 digits = 0
    cdef bint is_fraction = False
    cdef Numeric number
    if type(value) is Numeric:
        return <Numeric> value
    if type(value) is int:
        whole = PyLong_AsLongLongAndOverflow(value, &overflow)
        return wide(_Decimal(value)) if overflow else narrow(whole, 0)
    text = text_of(value)
    cdef const char *start = PyUnicode_AsUTF8AndSize(text, &size)
    cdef const char *at = start + (start[0] == c'-')
    if size > NARROW_DIGITS or not c'0' <= at[0] <= c'9':
        return wide(value)
    while at[0] and at[0] != c'E':
        if at[0] == c'.':
            is_fraction = True
        else:
            digits = digits * 10 + (at[0] - c'0')
            scale += is_fraction
        at += 1
    if at[0]:
        scale -= atoll(at + 1)
    if not 0 <= scale <= NARROW_DIGITS or (start[0] == c'-' and not digits):
        return wide(value)
    number = narrow(-digits if start[0] == c'-' else digits, <int> scale)
    if type(value) is _Decimal:
        number.made = value
    return number


cdef inline object boxed(object value):
    return (<Numeric> value).decimal() if type(value) is Numeric else value


cdef inline int128 magnitude(int128 digits) noexcept:
    return -digits if digits < 0 else digits


cdef inline int bits_of(int128 digits) noexcept:
    cdef int128 size = magnitude(digits)
    if size >> 64:
        return 128 - leading_zeros(<uint64_t> (size >> 64))
    return 64 - leading_zeros(<uint64_t> size | 1)


cdef inline bint scaled_up(int128 digits, long long places, int128 *out) noexcept:
    """Appends zeros. False: the result would be wide."""
    if places and (places > NARROW_DIGITS or bits_of(digits) + bits_of(POWERS[places]) > NARROW_BITS):
        return False
    out[0] = digits * POWERS[places]
    return True


cdef inline bint aligned(Numeric a, Numeric b, int128 *first, int128 *second) noexcept:
    """Gives the digits of both at the larger scale. False: one would be wide."""
    cdef int scale = max(a.scale, b.scale)
    return (not (a.is_wide or b.is_wide) and scaled_up(a.digits, scale - a.scale, first)
            and scaled_up(b.digits, scale - b.scale, second))


cdef int128 divided(int128 above, int128 below, Rounding rounding) noexcept:
    cdef int128 whole = above // below
    cdef int128 rest = above - whole * below
    cdef int sign = -1 if (above < 0) != (below < 0) else 1
    if not rest or rounding == TOWARD_ZERO:
        return whole
    if rounding == HALF_AWAY:
        return whole + sign * (magnitude(rest) * 2 >= magnitude(below))
    return whole + sign * ((rounding == UPWARD) == (sign > 0))


cpdef object numeric_in_range(object value):
    if not value:
        return value.copy_abs()
    if value.adjusted() >= BEFORE_POINT:
        raise NumericValueOutOfRange("value overflows numeric format")
    return value


cdef inline Numeric in_range(Numeric number):
    return wide(numeric_in_range(number.made)) if number.is_wide else number


# -------------------------------------------------------------------- digits

cdef struct Digits:
    long long scale, weight
    int first


cdef int read_digits(Numeric number, Digits *digits) except -1:
    cdef const char *at
    cdef long long count = 0, scale = number.scale, power
    cdef int first = 0, place
    cdef bint is_fraction = False
    cdef int128 size = magnitude(number.digits)
    cdef Py_ssize_t length
    if number.is_wide:
        text = text_of(number.made)
        at = PyUnicode_AsUTF8AndSize(text, &length)
        while at[0] and at[0] != c'E':
            if c'0' <= at[0] <= c'9':
                scale += is_fraction
                if count < GROUP_DIGITS:
                    first = 10 * first + (at[0] - c'0')
                count += first > 0
            is_fraction |= at[0] == c'.'
            at += 1
        if at[0]:
            scale -= atoll(at + 1)
    else:
        while size >= POWERS[count]:
            count += 1
        first = <int> (size // POWERS[count - GROUP_DIGITS if count > GROUP_DIGITS else 0])
    power = count - scale - 1 if first else 0                # of the first digit
    place = (power % GROUP_DIGITS + GROUP_DIGITS) % GROUP_DIGITS
    while 0 < first < 1000:
        first *= 10
    for _ in range(GROUP_DIGITS - 1 - place):
        first //= 10
    digits.scale, digits.weight, digits.first = max(scale, 0), (power - place) // GROUP_DIGITS, first
    return 0


cdef long long scale_in(Numeric number) except -1:
    cdef Digits digits
    if not number.is_wide:
        return number.scale
    read_digits(number, &digits)
    return digits.scale


cdef int quotient_scale(Numeric a, Numeric b) except -1:
    cdef Digits above, below
    read_digits(a, &above)
    read_digits(b, &below)
    cdef long long weight = above.weight - below.weight - (above.first <= below.first)
    return <int> min(max(LEAST_DIGITS - weight * GROUP_DIGITS, above.scale, below.scale), <long long> MOST_SCALE)


def scale_of(value):
    return scale_in(numeric_of(value))


def first_group(value):
    cdef Digits digits
    read_digits(numeric_of(value), &digits)
    return digits.weight, digits.first


def scale_of_quotient(a, b):
    return quotient_scale(numeric_of(a), numeric_of(b))


# -------------------------------------------------------------------- arithmetic

cdef Numeric sum_of(Numeric a, Numeric b, bint subtracts=False):
    cdef int128 first, second
    if aligned(a, b, &first, &second):
        first = first - second if subtracts else first + second
        if bits_of(first) <= NARROW_BITS:
            return narrow(first, max(a.scale, b.scale))
    return wide((with_nan.subtract if subtracts else with_nan.add)(a.decimal(), b.decimal()))


cdef Numeric product_of(Numeric a, Numeric b):
    if (a.is_wide or b.is_wide or bits_of(a.digits) + bits_of(b.digits) > NARROW_BITS
            or a.scale + b.scale > NARROW_DIGITS):
        return wide(with_nan.multiply(a.decimal(), b.decimal()))
    return narrow(a.digits * b.digits, a.scale + b.scale)


cdef inline bint is_finite(Numeric number) except -1:
    return not number.is_wide or number.made.is_finite()


cdef inline bint is_zero(Numeric number) except -1:
    return not number.made if number.is_wide else not number.digits


cdef int require_divisor(Numeric a, Numeric b) except -1:
    if is_zero(b) and not (a.is_wide and a.made.is_nan()):
        raise DivisionByZero
    return 0


cdef Numeric quotient_of(Numeric a, Numeric b):
    cdef int128 above
    require_divisor(a, b)
    if not (is_finite(a) and is_finite(b)):
        return wide(with_nan.divide(a.decimal(), b.decimal()) or _Decimal(0))
    cdef int scale = quotient_scale(a, b)
    if (not (a.is_wide or b.is_wide) and a.scale - b.scale <= scale <= NARROW_DIGITS
            and scaled_up(a.digits, scale - a.scale + b.scale, &above)):
        return narrow(divided(above, b.digits, HALF_AWAY), scale)
    longer = exact.divide_int(shifted(a.decimal(), scale + 1), b.decimal())      # one more digit decides
    return wide(numeric_in_range(shifted(exact.to_integral_value(shifted(longer, -1)), -scale)))


cdef Numeric rounded(Numeric number, long long places, Rounding rounding):
    """With so many digits after the point; a negative number rounds before it. NaN and infinity stay as they are."""
    cdef int128 digits = number.digits
    cdef long long dropped = number.scale - places
    if not number.is_wide and places <= NARROW_DIGITS and dropped <= NARROW_DIGITS:
        if places == number.scale:
            return number
        if dropped > 0:
            digits = divided(digits, POWERS[dropped], rounding)
        if scaled_up(digits, -places if places < 0 else -dropped if dropped < 0 else 0, &digits):
            return narrow(digits, <int> places if places > 0 else 0)
    if not is_finite(number):
        return number
    value = number.decimal().quantize(shifted(ONE, -places), ROUNDINGS[<int> rounding], exact)
    value = exact.quantize(value, ONE) if places < 0 else value
    return wide(value or value.copy_abs())


cdef Numeric root_of(Numeric number, int places):
    """The square root of a value that is not negative and has at most 2 * `places` digits after the point. It is
    computed in integers, to round only once. None: its square would be wide."""
    cdef int128 square, root, nearer
    if number.is_wide or places > NARROW_DIGITS or not scaled_up(number.digits, 2 * places - number.scale, &square):
        return None
    if not square:
        return narrow(0, places)
    root = <int128> (sqrt(<double> square) * (1 + 1e-14)) + 1            # not below it
    while True:
        nearer = (root + square // root) >> 1
        if nearer >= root:
            return narrow(root + (square - root * root > root), places)
        root = nearer


def round_half_away(value, long long digits):
    return rounded(numeric_of(value), digits, HALF_AWAY).decimal()


# -------------------------------------------------------------------- kernels

# Its result is a Numeric, or a value of another type. `second` is None for a function of one argument.
ctypedef object (*Body)(NumericKernel kernel, Numeric first, Numeric second)


@cython.final
cdef class NumericKernel:
    cdef Body body
    cdef int option                  # a Rounding, the bits of an integer, or the precision of `target`
    cdef int scale
    cdef object target               # the type, for messages

    cdef int require(self, object second) except -1:
        if second is None and self.body in (add, subtract, multiply, divide, whole_quotient, remainder):
            raise TypeError("an operator takes two numerics")
        return 0

    def __call__(self, first, second=None):
        self.require(second)
        return boxed(self.body(self, numeric_of(first), None if second is None else numeric_of(second)))


cdef NumericKernel kernel_of(Body body, int option=0):
    cdef NumericKernel kernel = NumericKernel.__new__(NumericKernel)
    kernel.body, kernel.option = body, option
    return kernel

cdef object add(NumericKernel kernel, Numeric a, Numeric b):
    return in_range(sum_of(a, b))

cdef object subtract(NumericKernel kernel, Numeric a, Numeric b):
    return in_range(sum_of(a, b, True))

cdef object multiply(NumericKernel kernel, Numeric a, Numeric b):
    return in_range(product_of(a, b))

cdef object divide(NumericKernel kernel, Numeric a, Numeric b):
    return quotient_of(a, b)

cdef object whole_quotient(NumericKernel kernel, Numeric a, Numeric b):
    cdef int128 first, second
    require_divisor(a, b)
    if aligned(a, b, &first, &second):
        return narrow(first // second, 0)
    if not (is_finite(a) and is_finite(b)):
        return quotient_of(a, b)
    return in_range(wide(exact.divide_int(a.decimal(), b.decimal())))

cdef object remainder(NumericKernel kernel, Numeric a, Numeric b):
    cdef int128 first, second
    require_divisor(a, b)
    if aligned(a, b, &first, &second):
        return narrow(first % second, max(a.scale, b.scale))
    cdef Numeric rest = wide(with_nan.remainder(a.decimal(), b.decimal()))
    return rounded(rest, max(scale_in(a), scale_in(b)), HALF_AWAY) if is_finite(b) else rest

cdef object negate(NumericKernel kernel, Numeric a, Numeric unused):
    return wide(numeric_in_range(exact.minus(a.made))) if a.is_wide else narrow(-a.digits, a.scale)

cdef object absolute(NumericKernel kernel, Numeric a, Numeric unused):
    return wide(a.made.copy_abs()) if a.is_wide else narrow(magnitude(a.digits), a.scale)

cdef object sign(NumericKernel kernel, Numeric a, Numeric unused):
    return numeric_of(with_nan.compare(a.made, 0)) if a.is_wide else narrow((a.digits > 0) - (a.digits < 0), 0)

cdef object to_places(NumericKernel kernel, Numeric a, Numeric places):
    cdef long long count
    if places is None and a.is_wide:
        return wide(numeric_in_range(a.made.to_integral_value(ROUNDINGS[kernel.option])))
    count = 0 if places is None else <long long> places.digits
    count = max(-BEFORE_POINT - 1, min(count, <long long> AFTER_POINT))          # more change nothing
    return in_range(rounded(a, count, <Rounding> kernel.option))

cdef object unchanged(NumericKernel kernel, Numeric a, Numeric unused):
    return a

cdef object fitted(NumericKernel kernel, Numeric a, Numeric unused):
    cdef bint is_too_large
    if not is_finite(a):
        if a.made.is_nan():
            return a
        raise NumericValueOutOfRange(f"numeric field overflow: {kernel.target} cannot hold an infinite value")
    a = rounded(a, kernel.scale, HALF_AWAY)
    cdef int whole_digits = kernel.option - kernel.scale
    if a.is_wide:
        is_too_large = a.made and a.made.adjusted() >= whole_digits
    else:
        is_too_large = (whole_digits + a.scale <= NARROW_DIGITS + 1
                        and magnitude(a.digits) >= POWERS[whole_digits + a.scale])
    if is_too_large:
        raise NumericValueOutOfRange(
            f"numeric field overflow: {kernel.target} holds no value of 10^{whole_digits} and above")
    return a

cdef object integer(NumericKernel kernel, Numeric a, Numeric unused):
    if not is_finite(a):
        raise FeatureNotSupported(
            f"cannot convert {'NaN' if a.made.is_nan() else 'infinity'} to {INTEGER_NAMES[kernel.option]}")
    if not (a.is_wide and a.made and a.made.adjusted() > 30):
        a = rounded(a, 0, HALF_AWAY)
        if a.is_wide:
            return int_in_range(int(a.made), kernel.option)
        if a.digits >> 63 == 0 or a.digits >> 63 == -1:
            return int_in_range(<long long> a.digits, kernel.option)
    raise NumericValueOutOfRange(f"{INTEGER_NAMES[kernel.option]} out of range")

cdef object double_precision(NumericKernel kernel, Numeric a, Numeric unused):
    if not a.is_wide and bits_of(a.digits) <= FLOAT_BITS and a.scale <= 22:      # both are exact, so it is rounded once
        return <double> a.digits / <double> POWERS[a.scale]
    cdef double result = float(a.decimal())
    if (isinf(result) and is_finite(a)) or (result == 0 and not is_zero(a)):
        raise NumericValueOutOfRange(f'"{a.made}" is out of range for type double precision')
    return result

cdef object as_text(NumericKernel kernel, Numeric a, Numeric unused):
    cdef char text[NARROW_DIGITS + 8]
    cdef int at = sizeof(text), count = 0
    a = a if kernel.scale < 0 else rounded(a, kernel.scale, HALF_AWAY)
    if a.is_wide:
        return f"{a.made:f}"
    cdef int128 rest = magnitude(a.digits)
    while rest or count <= a.scale:
        at -= 1 + (0 < count == a.scale)
        if 0 < count == a.scale:
            text[at + 1] = c'.'
        text[at] = c'0' + <int> (rest % 10 if rest >> 64 else <uint64_t> rest % 10)
        rest, count = rest // 10 if rest >> 64 else <int128> (<uint64_t> rest // 10), count + 1
    text[at - 1] = c'-'
    at -= a.digits < 0
    return PyUnicode_DecodeASCII(text + at, sizeof(text) - at, NULL)


KERNELS = {
    "+": kernel_of(add), "-": kernel_of(subtract), "*": kernel_of(multiply), "/": kernel_of(divide),
    "%": kernel_of(remainder), "negate": kernel_of(negate), "abs": kernel_of(absolute),
    "round": kernel_of(to_places, HALF_AWAY), "trunc": kernel_of(to_places, TOWARD_ZERO),
    "ceil": kernel_of(to_places, UPWARD), "floor": kernel_of(to_places, DOWNWARD),
    "numeric": kernel_of(unchanged), "float8": kernel_of(double_precision), "div": kernel_of(whole_quotient),
    "sign": kernel_of(sign),
}


def cast_to_numeric(target):
    if target.precision is None:
        return KERNELS["numeric"]
    cdef NumericKernel kernel = kernel_of(fitted, target.precision)
    kernel.scale, kernel.target = target.scale or 0, target
    return kernel


def cast_to_integer(int bits):
    return kernel_of(integer, bits)


def cast_to_text(source):
    cdef NumericKernel kernel = kernel_of(as_text)
    kernel.scale = -1 if source.precision is None else max(source.scale or 0, 0)
    return kernel


@cython.final
cdef class NumericSource:
    cdef readonly object function
    cdef readonly NumericKernel kernel

    def __init__(self, function, NumericKernel kernel not None):
        kernel.require(None)
        self.function, self.kernel = function, kernel

    def __call__(self, *arguments):
        number = self.function(*arguments)
        return None if number is None else boxed(self.kernel.body(self.kernel, numeric_of(number), None))


# -------------------------------------------------------------------- expressions

@cython.final
cdef class _Operand:
    """An argument of a kernel. A constant or a parameter is the same object in each row, and is read once."""

    cdef RowExpression expression
    cdef object last
    cdef Numeric number

    def __init__(self, RowExpression expression not None):
        self.expression = unboxed(expression)

    cdef Numeric of(self, object row):
        value = self.expression.value(row)
        if value is None or type(value) is Numeric:
            return <Numeric> value
        if value is not self.last:
            self.number, self.last = numeric_of(value), value
        return self.number


@cython.final
cdef class NumericCall(RowExpression):
    cdef NumericKernel kernel
    cdef _Operand first, second
    cdef bint gives_numeric          # in place of a Decimal

    def __init__(self, NumericKernel kernel not None, first, second=None):
        kernel.require(second)
        self.kernel, self.first, self.second = kernel, _Operand(first), None if second is None else _Operand(second)

    cdef object value(self, object row):
        cdef Numeric first = self.first.of(row), second = None if self.second is None else self.second.of(row)
        if first is None or (second is None and self.second is not None):
            return None
        if first.is_wide or (second is not None and second.is_wide):     # only these can take long
            after_call(admitted((first.made, None if second is None else second.made)))
        result = self.kernel.body(self.kernel, first, second)
        return result if self.gives_numeric else boxed(result)


@cython.final
cdef class NumericComparison(RowExpression):
    cdef _Operand first, second
    cdef bint if_less, if_equal, if_greater
    cdef object compare_wide

    def __init__(self, str name, first, second):
        self.first, self.second, self.compare_wide = _Operand(first), _Operand(second), number_comparison(name)
        self.if_less, self.if_equal, self.if_greater = "<" in name, "=" in name, ">" in name

    cdef object value(self, object row):
        cdef Numeric first = self.first.of(row), second = self.second.of(row)
        cdef int128 left, right
        if first is None or second is None:
            return None
        if not aligned(first, second, &left, &right):
            return self.compare_wide(first.decimal(), second.decimal())
        return self.if_less if left < right else self.if_greater if left > right else self.if_equal


cpdef RowExpression unboxed(RowExpression expression):
    if type(expression) is Constant and type((<Constant> expression).constant) is _Decimal:
        return Constant(numeric_of((<Constant> expression).constant))
    if type(expression) is not NumericCall:
        return expression
    cdef NumericCall call = <NumericCall> expression, twin = NumericCall.__new__(NumericCall)
    twin.kernel, twin.first, twin.second, twin.gives_numeric = call.kernel, call.first, call.second, True
    return twin


# -------------------------------------------------------------------- aggregates

cdef Numeric ZERO = narrow(0, 0)


cdef class ExactSum:
    cdef readonly long long count
    cdef Numeric sum
    cdef long long widest            # the number of the last value with the most digits, counted from the oldest

    def __cinit__(self):
        self.sum = ZERO

    @property
    def total(self):
        return self.sum.decimal()

    cdef int take(self, Numeric number, bint is_integer) except -1:
        self.count += 1
        self.sum = sum_of(self.sum, number)
        if not is_integer and (number.decimal().same_quantum(self.sum.decimal()) if self.sum.is_wide
                               else number.scale == self.sum.scale):
            self.widest = self.count
        return 0

    cdef bint drop(self, Numeric number) except -1:
        if self.widest == 1 or not is_finite(number):
            return False
        self.count -= 1
        self.widest -= 1
        self.sum = sum_of(self.sum, number, True)
        return True

    def add(self, value):
        if value is not None:
            self.take(numeric_of(value), type(value) is int)

    def remove(self, value):
        return value is None or self.drop(numeric_of(value))


@cython.final
cdef class NumericSum(ExactSum):
    def result(self):
        return in_range(self.sum).decimal() if self.count else None

    @staticmethod
    def of_integers(count, total):
        return _Decimal(total) if count else None


@cython.final
cdef class IntSum(ExactSum):
    def result(self):
        return integer(TO_BIGINT, self.sum, None) if self.count else None

    @staticmethod
    def of_integers(count, total):
        return int_in_range(total, 64) if count else None


cdef NumericKernel TO_BIGINT = kernel_of(integer, 64)


@cython.final
cdef class NumericAverage(ExactSum):
    def result(self):
        return quotient_of(self.sum, narrow(self.count, 0)).decimal() if self.count else None

    @staticmethod
    def of_integers(count, total):
        return quotient_of(numeric_of(total), numeric_of(count)).decimal() if count else None


@cython.final
cdef class NumericVariance(ExactSum):
    cdef Numeric sum_of_squares
    cdef bint is_sample
    cdef object root

    def __init__(self, bint is_sample, root):
        self.sum_of_squares, self.is_sample, self.root = ZERO, is_sample, root

    @property
    def squares(self):
        return self.sum_of_squares.decimal()

    cdef int take(self, Numeric number, bint is_integer) except -1:
        self.sum_of_squares = sum_of(self.sum_of_squares, product_of(number, number))
        return ExactSum.take(self, number, is_integer)

    cdef bint drop(self, Numeric number) except -1:
        self.sum_of_squares = sum_of(self.sum_of_squares, product_of(number, number), True)
        return ExactSum.drop(self, number)

    def result(self):
        return boxed(variance(self.count, self.sum, self.sum_of_squares, self.is_sample, self.root))


@cython.final
cdef class NumericExtreme:
    cdef Numeric best
    cdef bint is_greatest

    def __init__(self, bint is_greatest):
        self.is_greatest = is_greatest

    def add(self, value):
        cdef int128 own, best
        if value is None:
            return
        cdef Numeric number = numeric_of(value)
        if self.best is None or (
                (own > best if self.is_greatest else own < best) if aligned(number, self.best, &own, &best)
                else numbers_compare(Py_GT if self.is_greatest else Py_LT, number.decimal(), self.best.decimal())):
            self.best = number

    def result(self):
        return boxed(self.best)


def variance_of(long long count, total, squares, bint is_sample, root):
    return boxed(variance(count, numeric_of(total), numeric_of(squares), is_sample, root))


cdef Numeric variance(long long count, Numeric total, Numeric squares, bint is_sample, object root):
    if count - is_sample <= 0:
        return None
    if not is_finite(total):
        return wide(_Decimal("NaN"))
    cdef Numeric size = narrow(count, 0), deviation
    cdef Numeric top = sum_of(product_of(squares, size), product_of(total, total), True)
    if is_zero(top):
        return ZERO
    cdef Numeric result = quotient_of(top, product_of(size, narrow(count - is_sample, 0)))
    if root is None or is_zero(result):
        return result
    deviation = root_of(result, result.scale)
    return wide(root(result.decimal(), scale_in(result))) if deviation is None else deviation


# -------------------------------------------------------------------- Arrow's columns

cdef Numeric cell(tuple column, Py_ssize_t row):
    cdef bytes data = column[0]
    cdef int scale = column[1]
    cdef int128 digits
    if sizeof(digits) * (row + 1) > <size_t> len(data):
        raise ValueError("a column is too short")
    memcpy(&digits, <const char *> data + sizeof(digits) * row, sizeof(digits))
    if 0 <= scale <= NARROW_DIGITS and bits_of(digits) <= NARROW_BITS:
        return narrow(digits, scale)
    return wide(shifted(narrow(digits, 0).decimal(), -scale))


cdef int put_cell(bytearray out, Py_ssize_t row, Numeric number, object scale, object fit) except -1:
    cdef int128 digits
    cdef int places = -1 if scale is None else scale
    if places < 0:
        digits = scale_in(number)
    elif number.is_wide or number.scale > places or not scaled_up(number.digits, places - number.scale, &digits):
        data = int(shifted(fit(number.decimal()), places)).to_bytes(sizeof(digits), "little", signed=True)
        memcpy(&digits, <const char *> data, sizeof(digits))
    memcpy(<char *> out + sizeof(digits) * row, &digits, sizeof(digits))
    return 0


def quotients(tuple above not None, tuple below not None, bytearray present not None, scale, fit):
    cdef bytearray out = bytearray(sizeof(int128) * len(present))
    cdef Py_ssize_t row
    for row in range(len(present)):
        if present[row]:
            a, b = cell(above, row), cell(below, row)
            put_cell(out, row, narrow(0, quotient_scale(a, b)) if scale is None else quotient_of(a, b), scale, fit)
    return out


def variances(bint is_sample, root, tuple counts not None, tuple totals not None, tuple squares not None,
              bytearray present not None, scale, fit):
    cdef bytearray out = bytearray(sizeof(int128) * len(present))
    cdef Py_ssize_t row
    for row in range(len(present)):
        if present[row]:
            result = variance(<long long> cell(counts, row).digits, cell(totals, row), cell(squares, row), is_sample,
                              None if scale is None else root)
            if result is None:
                present[row] = False
            else:
                put_cell(out, row, result, scale, fit)
    return out


# -------------------------------------------------------------------- integers, texts and floats

cpdef object int_in_range(object value, int bits):
    cdef int overflow = 0
    cdef long long number = PyLong_AsLongLongAndOverflow(value, &overflow)
    if overflow or number >> (bits - 1) != (0 if number >= 0 else -1):
        raise NumericValueOutOfRange(f"{INTEGER_NAMES[bits]} out of range")
    return value


cdef struct Written:
    int128 digits                    # without a sign, and only the leading ones if it is wide
    Py_ssize_t scale
    bint is_negative, is_whole, is_wide


cdef bint scan(object text, Written *number) except -1:
    """Reads [sign] digits [. digits] [E [sign] digits] between blanks. False: the text is not of that form."""
    cdef Py_ssize_t size, count = 0
    cdef bint is_fraction = False
    if not isinstance(text, str):
        raise TypeError("a number is read from a str")
    if not PyUnicode_IS_ASCII(text):
        return False
    cdef const char *at = PyUnicode_AsUTF8AndSize(text, &size)           # it ends with a zero, at which all loops stop
    cdef const char *end = at + size
    while at[0] in b" \t\n\r\f\v":
        at += 1
    number.digits, number.scale, number.is_wide, number.is_negative = 0, 0, False, at[0] == c'-'
    at += at[0] in b"+-"
    while c'0' <= at[0] <= c'9' or (at[0] == c'.' and not is_fraction):
        if at[0] == c'.':
            is_fraction = True
        else:
            count, number.scale = count + 1, number.scale + is_fraction
            number.is_wide |= number.digits >= POWERS[NARROW_DIGITS - 1] or number.scale > NARROW_DIGITS
            if not number.is_wide:
                number.digits = number.digits * 10 + (at[0] - c'0')
        at += 1
    number.is_whole = not is_fraction and at[0] not in b"eE"
    if at[0] in b"eE":
        at += 1 + (at[1] in b"+-")
        number.is_wide, count = True, count * (c'0' <= at[0] <= c'9')
        while c'0' <= at[0] <= c'9':
            at += 1
    while at[0] in b" \t\n\r\f\v":
        at += 1
    return count > 0 and at == end


def read_int(int bits, text):
    cdef Written number
    if not (scan(text, &number) and number.is_whole):
        raise InvalidTextRepresentation(f'invalid input syntax for type {INTEGER_NAMES[bits]}: "{text}"')
    if len(text) >= 1000 or (number.digits - number.is_negative) >> (bits - 1) > 0:
        raise NumericValueOutOfRange(f'value "{text}" is out of range for type {INTEGER_NAMES[bits]}')
    return <long long> (-number.digits if number.is_negative else number.digits)


cpdef Numeric number_in_text(object text):
    cdef Written number
    cdef bint is_number = scan(text, &number)
    if is_number and not number.is_wide:
        return narrow(-number.digits if number.is_negative else number.digits, <int> number.scale)
    word = text.strip(" \t\n\r\f\v")
    if not is_number:
        if word.lower() not in ("nan", "inf", "+inf", "-inf", "infinity", "+infinity", "-infinity"):
            raise InvalidTextRepresentation(f'invalid input syntax for type numeric: "{text}"')
        return wide(_Decimal(word))
    try:
        value = numeric_in_range(exact.create_decimal(word))
    except decimal.Overflow:
        raise NumericValueOutOfRange("value overflows numeric format") from None
    return in_range(rounded(wide(value), min(scale_in(wide(value)), <long long> AFTER_POINT), HALF_AWAY))


def number_in_float(int bits, double value):
    cdef int count = 6 if bits == 32 else 15, power, scale
    if not 1e-5 <= fabs(value) < <double> POWERS[count]:
        return number_in_text(f"{value:.{count}g}") if value else ZERO
    cdef int128 digits = <int128> ldexp(frexp(fabs(value), &power), FLOAT_BITS), half = 1
    cdef int shift = FLOAT_BITS - power                      # the value is exactly digits / 2 ** shift
    scale = max(count - 1 - <int> floor(power * 0.30103), 0)             # log10(2); it may be too low, never too high
    digits *= POWERS[scale]
    while digits >> shift < POWERS[count - 1]:
        digits, scale = digits * 10, scale + 1
    half <<= shift - 1
    cdef long long kept = <long long> ((digits + half - 1 + (digits >> shift & 1)) >> shift)     # half to even
    while scale and kept % 10 == 0:
        kept, scale = kept // 10, scale - 1
    return narrow(-kept if value < 0 else kept, scale)
