"""The values of vector and halfvec: their text and binary forms, arithmetic and distances.

A value is its elements one after the other, little-endian, of 32 or 16 bits. All work is done on 32 bits, and sums are
taken in that width, as pgvector takes them.
"""

cimport cython
from cpython.buffer cimport PyObject_CheckBuffer
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.conversion cimport PyOS_string_to_double
from cpython.float cimport PyFloat_AS_DOUBLE, PyFloat_AsDouble
from cpython.unicode cimport PyUnicode_AsUTF8AndSize, PyUnicode_DecodeASCII
from libc.math cimport fabs, fabsf, floor, isfinite, isinf, isnan, log10, rint, signbit, sqrt
from libc.stdint cimport uint8_t, uint16_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset, strspn

cdef enum:
    MOST = 16000
    NUMBER_CHARACTERS = 16          # -1.23456789e-38, and a comma
    REAL_DIGITS = 9                 # always tell one float from all others
    LEAST_POWER = -60
    POWERS = 121

MAX_DIMENSIONS = MOST

cdef const kernels_t *kernels = best_kernels()
cdef double powers_of_ten[POWERS]
powers_of_ten[:] = [float(f"1e{power}") for power in range(LEAST_POWER, 1 - LEAST_POWER)]


cdef union Word:
    float number
    uint32_t bits


cdef inline bytes new_bytes(size_t size):
    return PyBytes_FromStringAndSize(NULL, size)


cdef inline float *floats_of(bytes reals) noexcept:
    return <float *> PyBytes_AS_STRING(reals)


cdef bytes narrowed(bytes doubles):
    cdef Py_ssize_t count = len(doubles) // 8, at
    cdef bytes reals = new_bytes(4 * count)
    cdef const double *numbers = <const double *> PyBytes_AS_STRING(doubles)
    cdef float *out = floats_of(reals)
    for at in range(count):
        out[at] = <float> numbers[at]
    return reals


cdef bytes swapped(bytes value, Py_ssize_t width):
    """Each element with its bytes in the other order."""
    cdef bytes other = new_bytes(len(value) - len(value) % width)
    cdef const char *source = value
    cdef char *out = PyBytes_AS_STRING(other)
    cdef Py_ssize_t at
    for at in range(len(other)):
        out[at] = source[at ^ (width - 1)]
    return other


# -------------------------------------------------------------------- 16 bits


cdef inline float float_of_half(uint16_t half) noexcept nogil:
    """For a finite one. The product moves the exponent, and makes a subnormal number normal."""
    cdef Word word
    word.bits = <uint32_t> (half & 0x8000) << 16 | <uint32_t> (half & 0x7fff) << 13
    return word.number * <float> 5.192296858534828e+33     # 2 ** 112


cdef inline uint16_t half_of_float(float number) noexcept nogil:
    """For a number below 65520. Rounds to the nearest, and a tie to the even one."""
    cdef Word word
    cdef uint16_t sign = 0x8000 if signbit(number) else 0
    word.number = fabsf(number)
    if word.number < 6.103515625e-05:                       # subnormal: a multiple of 2 ** -24
        return sign | <uint16_t> rint(word.number * 16777216.0)
    return sign | <uint16_t> ((word.bits - (112u << 23) + 0xfff + (word.bits >> 13 & 1)) >> 13)


# -------------------------------------------------------------------- digits


cdef int shortest_digits(float number, uint64_t *digits) noexcept nogil:
    """The fewest digits that are read back as a positive number; returns the power of ten of the last one."""
    cdef Word below, above
    cdef double low, high, scaled, rounded
    cdef int last = <int> floor(log10(number)) - (REAL_DIGITS - 1)
    below.number = above.number = number
    below.bits, above.bits = below.bits - 1, above.bits + 1
    low = (<double> number - below.number) * 0.4999999      # a little less than half: the products are not exact
    high = low if isinf(above.number) else (<double> above.number - number) * 0.4999999
    digits[0] = <uint64_t> rint(number * powers_of_ten[-last - LEAST_POWER])
    while True:
        scaled = powers_of_ten[last + 1 - LEAST_POWER]
        rounded = rint(number / scaled if last >= 0 else number * powers_of_ten[-last - 1 - LEAST_POWER])
        if not -low < rounded * scaled - number < high:
            return last
        digits[0], last = <uint64_t> rounded, last + 1


cdef char *write_number(float number, char *out) noexcept nogil:
    """Writes a finite number as PostgreSQL writes a real, and returns the end."""
    cdef char reversed_digits[REAL_DIGITS + 2]
    cdef uint64_t digits = 0
    cdef int count = 0, last = 0, first, point, place
    if signbit(number):
        out[0], out = c"-", out + 1
    if number != 0:
        last = shortest_digits(fabsf(number), &digits)
    while digits or not count:
        reversed_digits[count], count, digits = c"0" + digits % 10, count + 1, digits // 10
    first = last + count - 1
    point = 0 if -4 <= first < 6 else first                 # the power of ten of the digit before the point
    for place in range(max(first, point), min(last, point) - 1, -1):
        if place == point - 1:
            out[0], out = c".", out + 1
        out[0], out = reversed_digits[place - last] if last <= place <= first else c"0", out + 1
    if point:
        out[0], out[1] = c"e", c"-" if point < 0 else c"+"
        out[2], out[3], out = c"0" + abs(point) // 10, c"0" + abs(point) % 10, out + 4
    return out


cdef str text_of(bytes reals):
    cdef Py_ssize_t count = len(reals) // 4, at
    cdef bytes text = new_bytes(NUMBER_CHARACTERS * count + 1)
    cdef char *start = PyBytes_AS_STRING(text)
    cdef char *out = start
    for at in range(count):
        out[0] = c"," if at else c"["
        out = write_number(floats_of(reals)[at], out + 1)
    out[0] = c"]"
    return PyUnicode_DecodeASCII(start, out + 1 - start, NULL)


cdef inline const char *after_blanks(const char *at) noexcept nogil:
    return at if at[0] > c" " else at + strspn(at, " \t\n\r\v\f")


# -------------------------------------------------------------------- vectors


@cython.final
cdef class VectorFormat:
    """The values of one type. `errors` has the classes of the exceptions as attributes."""

    cdef readonly str name
    cdef readonly Py_ssize_t width
    cdef object errors

    def __init__(self, str name, Py_ssize_t width, errors):
        self.name, self.width, self.errors = name, width, errors

    cpdef bytes reals(self, bytes value):
        """The value with elements of 32 bits."""
        if self.width == 4:
            return value
        cdef Py_ssize_t count = len(value) // 2, at
        cdef bytes reals = new_bytes(4 * count)
        cdef const uint16_t *halves = <const uint16_t *> PyBytes_AS_STRING(value)
        cdef float *numbers = floats_of(reals)
        for at in range(count):
            numbers[at] = float_of_half(halves[at])
        return reals

    cpdef bytes of_reals(self, bytes reals):
        """The value for elements of 32 bits, which are checked."""
        cdef Py_ssize_t count = len(reals) // 4, at
        cdef const float *numbers = floats_of(reals)
        cdef uint16_t *halves
        self.check_count(count)
        if len(reals) % 4:
            raise self.errors.InvalidVector(f"the bytes of a {self.name} must be four for each dimension")
        for at in range(count):
            if not isfinite(numbers[at]):
                raise self.not_finite(isnan(numbers[at]))
        if self.width == 4:
            return reals
        value = new_bytes(2 * count)
        halves = <uint16_t *> PyBytes_AS_STRING(value)
        for at in range(count):
            if not self.holds(numbers[at]):
                raise self.out_of_range(text_of(reals[4 * at : 4 * at + 4]).strip("[]"))
            halves[at] = half_of_float(numbers[at])
        return value

    cdef inline bint holds(self, float number) noexcept:
        return isfinite(number) if self.width == 4 else fabsf(number) < 65520

    cdef int check_count(self, Py_ssize_t count) except -1:
        if count < 1:
            raise self.errors.InvalidVector(f"{self.name} must have at least 1 dimension")
        if count > MOST:
            raise self.errors.ProgramLimitExceeded(f"{self.name} cannot have more than {MOST} dimensions")
        return 0

    cdef Py_ssize_t common_count(self, bytes a, bytes b) except -1:
        if len(a) != len(b):
            raise self.errors.InvalidVector(
                f"different {self.name} dimensions {len(a) // self.width} and {len(b) // self.width}")
        return len(a) // self.width

    cdef not_finite(self, bint is_nan):
        return self.errors.InvalidVector(f"{'NaN' if is_nan else 'infinite value'} not allowed in {self.name}")

    cdef out_of_range(self, str text):
        return self.errors.NumericValueOutOfRange(f'"{text}" is out of range for type {self.name}')

    cdef malformed(self, str text, str detail=None):
        return self.errors.InvalidTextRepresentation(f'invalid input syntax for type {self.name}: "{text}"',
                                                     detail=detail)

    # ---------------------------------------------------------------- forms

    def of_numbers(self, items):
        """The value for a list of numbers, or for an array that has the buffer protocol."""
        if PyObject_CheckBuffer(items):
            view = memoryview(items)
            if view.ndim == 1 and view.format in ("f", "d"):
                return self.of_reals(view.tobytes() if view.format == "f" else narrowed(view.tobytes()))
        cdef list numbers = items if type(items) is list else list(items)
        cdef Py_ssize_t count = len(numbers), at
        cdef bytes reals = new_bytes(4 * count)
        cdef float *out = floats_of(reals)
        for at in range(count):
            item = numbers[at]
            if type(item) is float:
                out[at] = <float> PyFloat_AS_DOUBLE(item)
                continue
            if numbers is items:
                numbers = list(items)                       # a conversion lets other code run, which might change it
            if item is None:
                raise self.errors.NullValueNotAllowed("array must not contain nulls")
            if type(item) is list:
                raise self.errors.InvalidVector("array must be 1-D")
            try:
                out[at] = <float> PyFloat_AsDouble(item)
            except OverflowError:
                raise self.not_finite(False) from None
        return self.of_reals(reals)

    def numbers(self, bytes value not None):
        cdef bytes reals = self.reals(value)
        cdef Py_ssize_t at
        return [floats_of(reals)[at] for at in range(len(reals) // 4)]

    def parse(self, str text not None):
        cdef Py_ssize_t size, count = 0
        cdef const char *start = PyUnicode_AsUTF8AndSize(text, &size)
        cdef const char *at = after_blanks(start)
        cdef char *end
        cdef bytes reals = new_bytes(4 * min(size // 2 + 1, MOST))
        cdef float *out = floats_of(reals)
        if at[0] != c"[":
            raise self.malformed(text, 'Vector contents must start with "[".')
        if after_blanks(at + 1)[0] == c"]":
            self.check_count(0)
        while count == 0 or at[0] == c",":
            self.check_count(count + 1)
            at = after_blanks(at + 1)
            try:
                out[count] = <float> PyOS_string_to_double(at, &end, NULL)
            except ValueError:
                raise self.malformed(text) from None
            if not self.holds(out[count]):
                if (end - 1)[0] > c"9":                     # a word, such as inf
                    raise self.not_finite(isnan(out[count]))
                raise self.out_of_range(PyUnicode_DecodeASCII(at, end - at, NULL))
            at, count = after_blanks(end), count + 1
        if at[0] != c"]":
            raise self.malformed(text)
        if after_blanks(at + 1) != start + size:
            raise self.malformed(text, "Junk after closing right brace.")
        return self.of_reals(reals[:4 * count])

    def format(self, bytes value not None):
        return text_of(self.reals(self.of_reals(self.reals(value))))      # a damaged file may have NaN

    def send(self, bytes value not None):
        return (len(value) // self.width << 16).to_bytes(4, "big") + swapped(value, self.width)

    def receive(self, bytes data not None):
        cdef Py_ssize_t count = int.from_bytes(data[:2], "big"), at
        cdef const uint8_t *raw = data
        if len(data) != 4 + count * self.width:
            raise ValueError
        if raw[2] or raw[3]:
            raise self.errors.InvalidVector(f"expected unused to be 0, not {raw[2] << 8 | raw[3]}")
        for at in range(4, len(data) if self.width == 2 else 0, 2):
            if raw[at] & 0x7c == 0x7c:
                raise self.not_finite(raw[at] & 3 or raw[at + 1])
        return self.of_reals(self.reals(swapped(data[4:], self.width)))

    def key(self, bytes value not None):
        """Bytes that compare as the elements do, one after the other."""
        cdef bytes reals = self.reals(value), key = new_bytes(len(reals) - len(reals) % 4)
        cdef Py_ssize_t at
        cdef Word word
        for at in range(len(reals) // 4):
            word.number = floats_of(reals)[at] or 0         # -0 equals 0
            word.bits = ~word.bits if word.bits >> 31 else word.bits | 1u << 31
            memcpy(floats_of(key) + at, &word, 4)
        return swapped(key, 4)

    # ---------------------------------------------------------------- distances

    cdef double total(self, sum_kernel kernel, bytes a, bytes b) except? -1:
        cdef Py_ssize_t count = self.common_count(a, b)
        a, b = self.reals(a), self.reals(b)
        return kernel(floats_of(a), floats_of(b), count)

    def squared_distance(self, bytes a not None, bytes b not None):
        return self.total(kernels.squared_distance, a, b)

    def l2_distance(self, bytes a not None, bytes b not None):
        return sqrt(self.total(kernels.squared_distance, a, b))

    def l1_distance(self, bytes a not None, bytes b not None):
        return self.total(kernels.absolute_distance, a, b)

    def inner_product(self, bytes a not None, bytes b not None):
        return self.total(kernels.dot, a, b)

    def negative_inner_product(self, bytes a not None, bytes b not None):
        return -self.total(kernels.dot, a, b)

    def cosine_distance(self, bytes a not None, bytes b not None):
        """NaN if one of the two has no direction."""
        cdef Py_ssize_t count = self.common_count(a, b)
        a, b = self.reals(a), self.reals(b)
        cdef const float *x = floats_of(a)
        cdef const float *y = floats_of(b)
        cdef float square
        cdef double product = kernels.dot_and_square(x, y, count, &square)
        cdef double cosine = product / sqrt(<double> square * kernels.dot(y, y, count))
        return 0.0 if cosine > 1 else 2.0 if cosine < -1 else fabs(1 - cosine)

    cpdef double norm(self, bytes value) except? -1:
        cdef bytes reals = self.reals(value)
        cdef const float *numbers = floats_of(reals)
        cdef double total = 0
        cdef Py_ssize_t at
        for at in range(len(reals) // 4):
            total += <double> numbers[at] * numbers[at]
        return sqrt(total)

    # ---------------------------------------------------------------- arithmetic

    def normalized(self, bytes value not None):
        """The value with the length 1; zeros stay zeros."""
        cdef bytes reals = self.reals(value), result = new_bytes(len(reals))
        cdef double length = self.norm(value)
        cdef Py_ssize_t at
        for at in range(len(reals) // 4):
            floats_of(result)[at] = <float> (floats_of(reals)[at] / length) if length else 0
        return self.of_reals(result)

    cdef bytes combined(self, bytes a, bytes b, char symbol):
        cdef Py_ssize_t count = self.common_count(a, b), at
        cdef bytes result = new_bytes(4 * count)
        cdef float x, y, z
        a, b = self.reals(a), self.reals(b)
        for at in range(count):
            x, y = floats_of(a)[at], floats_of(b)[at]
            floats_of(result)[at] = z = x + y if symbol == c"+" else x - y if symbol == c"-" else x * y
            if not self.holds(z):
                raise self.errors.NumericValueOutOfRange("value out of range: overflow")
            if symbol == c"*" and x and y and (z == 0 if self.width == 4 else half_of_float(z) & 0x7fff == 0):
                raise self.errors.NumericValueOutOfRange("value out of range: underflow")
        return self.of_reals(result)

    def add(self, bytes a not None, bytes b not None):
        return self.combined(a, b, c"+")

    def subtract(self, bytes a not None, bytes b not None):
        return self.combined(a, b, c"-")

    def multiply(self, bytes a not None, bytes b not None):
        return self.combined(a, b, c"*")

    def signs(self, bytes value not None):
        """A text with 1 for each positive element, and 0 for any other."""
        cdef bytes reals = self.reals(value), text = new_bytes(len(reals) // 4)
        cdef Py_ssize_t at
        for at in range(len(text)):
            PyBytes_AS_STRING(text)[at] = c"1" if floats_of(reals)[at] > 0 else c"0"
        return text.decode("ascii")


@cython.final
cdef class Mean:
    """The state of avg(). It sums in double precision."""

    cdef VectorFormat format
    cdef bytes sums
    cdef Py_ssize_t count

    def __init__(self, VectorFormat format not None):
        self.format = format

    def add(self, bytes value):
        if value is None:
            return
        cdef bytes reals = self.format.reals(value)
        cdef Py_ssize_t size = len(reals) // 4, at
        if self.sums is None:
            self.sums = new_bytes(8 * size)
            memset(PyBytes_AS_STRING(self.sums), 0, 8 * size)
        if len(self.sums) != 8 * size:
            raise self.format.errors.InvalidVector(f"expected {len(self.sums) // 8} dimensions, not {size}")
        for at in range(size):
            (<double *> PyBytes_AS_STRING(self.sums))[at] += floats_of(reals)[at]
        self.count += 1

    def result(self):
        if self.sums is None:
            return None
        cdef bytes reals = new_bytes(len(self.sums) // 2)
        cdef Py_ssize_t at
        for at in range(len(reals) // 4):
            floats_of(reals)[at] = <float> ((<double *> PyBytes_AS_STRING(self.sums))[at] / self.count)
        return self.format.of_reals(reals)
