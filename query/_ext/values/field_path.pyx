"""Fields of documents as columns: the value at a path, encoded as a record holds a value of the column's kind.

    {"at": {"zip": "1"}}     path at, zip    kind text     ->  "1"
    {"age": 36}              path age        kind float    ->  36.0: an int and a short decimal are floats too
    {"age": "old"}           path age        kind int      ->  FieldMismatch

So a column of a collection has one type, although nothing forces its documents to: a reader that meets a value of
another kind gets FieldMismatch, and plans again with a type that takes any value.
"""
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc

from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, fail, get_u64
from phantomdb.core._ext.codec cimport (DECIMAL_NEGATIVE, DECIMAL_SCALE_BIAS, FIELD_NULL, FIELD_VALUE, VALUE_ANY,
                                        VALUE_ARRAY, VALUE_BOOL, VALUE_DECIMAL, VALUE_FLOAT, VALUE_INT, VALUE_JSON,
                                        VALUE_NULL, Buffer, Container, Number, buffer_byte, buffer_free, buffer_init,
                                        container_find, container_open, container_piece, fits_32, float_append,
                                        int_append, int_get, int_size, is_scalar, number_get, text_utf8)

cdef enum:
    FLOAT_DIGITS = 15                # the most digits of a decimal that survive a round trip through a float
    FLOAT_POWER = 22                 # the greatest power of ten that a float holds exactly
    NUMBER_STACK_BYTES = 64
    READING_LONG = 3                 # extends Reading: an int column takes longs; a bool column tells which are

cdef int64_t MAX_FLOAT_INT = 1 << 53

EQUAL = READING_EQUAL
EXACT = READING_EXACT
NUMBER = READING_NUMBER
LONG = READING_LONG


class FieldMismatch(Exception):
    """A document has another kind of value at the path than its column."""

    @property
    def label(self):
        """The label of the FieldPath."""
        return self.args[0]


cdef class FieldPath:
    """The value at the path `names`, read as `kind`: bool .. uuid, or json or any for values of every kind."""

    def __cinit__(self, names, int kind, label=None, int reading=READING_EQUAL):
        cdef uint32_t i
        cdef const char *name
        cdef Py_ssize_t size
        self.names, self.label = tuple(names), label
        self.reader.kind, self.reader.reading, self.reader.count = kind, reading, len(self.names)
        self.reader.steps = <PathStep *> malloc((self.reader.count + 1) * sizeof(PathStep))
        if self.reader.steps == NULL:
            raise MemoryError()
        for i in range(self.reader.count):
            name = text_utf8(self.names[i], &size)
            self.reader.steps[i].name, self.reader.steps[i].size = name, size

    def __dealloc__(self):
        free(self.reader.steps)


cdef inline bint is_small_long(const char *p, size_t size) noexcept nogil:
    """Whether a value is a long of BSON that would fit 32 bits (document.pyx)."""
    return size == 1 + 8 and <uint8_t> p[0] == VALUE_INT and fits_32(<int64_t> get_u64(p + 1))


cdef int without_small_longs(const Container *array) noexcept nogil:
    cdef const char *p
    cdef size_t size
    cdef uint64_t i
    cdef int status
    for i in range(array.piece_count):
        status = container_piece(array, i, &p, &size)
        if status < 0 or is_small_long(p, size):
            return status if status < 0 else FIELD_OTHER
    return FIELD_VALUE


cdef int path_find(const PathReader *path, const char *p, size_t size, const char **value, size_t *value_size,
                   Buffer *scratch) noexcept nogil:
    cdef Container container
    cdef uint32_t i
    cdef int kind, status
    for i in range(path.count):
        if size == 0:
            return fail(CORRUPTION, "a value has no bytes", NULL, <uint64_t> NO_OFFSET)
        if is_scalar(<uint8_t> p[0]):
            return FIELD_NULL
        status = container_open(p, size, &container)
        if status == 0 and path.reading != READING_EQUAL and container.kind == VALUE_ARRAY:
            return FIELD_OTHER
        if status == 0 and container.kind == VALUE_JSON:
            status = container_find(&container, path.steps[i].name, path.steps[i].size, &p, &size)
        if status <= 0:
            return FIELD_NULL if status == 0 else status
    if size == 0:
        return fail(CORRUPTION, "a value has no bytes", NULL, <uint64_t> NO_OFFSET)
    kind = <uint8_t> p[0]
    if kind == VALUE_NULL:
        return FIELD_NULL
    value[0], value_size[0] = p, size
    if path.kind == VALUE_ANY or path.kind == VALUE_JSON:
        return FIELD_VALUE
    if path.kind == VALUE_ARRAY:
        if is_scalar(<uint8_t> kind):
            return FIELD_OTHER
        status = container_open(p, size, &container)
        if status < 0 or container.kind != VALUE_ARRAY:
            return status if status < 0 else FIELD_OTHER
        return FIELD_VALUE if path.reading == READING_EQUAL else without_small_longs(&container)
    if is_small_long(p, size):
        if path.reading == READING_EXACT or path.reading == READING_NUMBER:
            return FIELD_OTHER
        if path.kind == VALUE_INT:                           # as a record has it: equal numbers are equal bytes
            value[0], value_size[0] = p + 1, int_size(<int64_t> get_u64(p + 1))
            return FIELD_VALUE
    value[0], value_size[0] = p + 1, size - 1
    if path.reading >= READING_NUMBER and path.kind == VALUE_BOOL:
        if kind != VALUE_INT and (kind != VALUE_FLOAT or path.reading == READING_LONG):
            return FIELD_OTHER
        scratch.size = 0
        status = int_append(scratch, size > 1 + 4 if path.reading == READING_LONG else kind == VALUE_INT)
        value[0], value_size[0] = scratch.data, scratch.size
        return status if status < 0 else FIELD_VALUE
    if kind == path.kind:
        return FIELD_VALUE
    if (kind == VALUE_INT and path.reading != READING_EXACT) or (
            kind == VALUE_DECIMAL and path.reading == READING_EQUAL):
        scratch.size = 0
        status = convert(kind, path.kind, p + 1, size - 1, scratch)
        value[0], value_size[0] = scratch.data, scratch.size
        return status
    return FIELD_OTHER


cdef int convert(int kind, int target, const char *p, size_t size, Buffer *out) noexcept nogil:
    """Converts an int or a decimal to an equal number of the kind `target`."""
    cdef int64_t integer
    cdef double number
    cdef int status
    if kind == VALUE_INT:
        status = int_get(p, size, &integer)
        if status < 0:
            return status
        if target == VALUE_DECIMAL:
            status = buffer_byte(out, DECIMAL_SCALE_BIAS)
            if status == 0:
                status = int_append(out, integer)
        elif target == VALUE_FLOAT and -MAX_FLOAT_INT <= integer <= MAX_FLOAT_INT:
            status = float_append(out, <double> integer)
        else:
            return FIELD_OTHER
    elif target == VALUE_FLOAT:
        status = short_float(p, size, &number)
        if status != 0:
            return status
        status = float_append(out, number)
    else:
        return FIELD_OTHER
    return status if status < 0 else FIELD_VALUE


cdef int short_float(const char *p, size_t size, double *out) noexcept nogil:
    """0, or FIELD_OTHER if the decimal is not finite or has more digits than a float keeps. Both the digits and the
    power of ten are exact floats here, so the result is correctly rounded."""
    cdef char storage[NUMBER_STACK_BYTES]
    cdef Buffer digits
    cdef Number number
    cdef double value = 0, power = 1
    cdef size_t i
    cdef int status
    buffer_init(&digits, storage, NUMBER_STACK_BYTES)
    status = number_get(p, size, &number, &digits)
    if status == 0 and (number.form > DECIMAL_NEGATIVE or number.digit_count > FLOAT_DIGITS
                        or not -FLOAT_POWER <= number.exponent <= FLOAT_POWER):
        status = FIELD_OTHER
    if status == 0:
        for i in range(number.digit_count):
            value = value * 10 + (digits.data[i] - 48)
        for i in range(<size_t> (-number.exponent if number.exponent < 0 else number.exponent)):
            power *= 10
        value = value / power if number.exponent < 0 else value * power
        out[0] = -value if number.form == DECIMAL_NEGATIVE else value
    buffer_free(&digits)
    return status
