"""Values in the messages of PostgreSQL's protocol: the parameters of Bind, and the rows of DataRow.

Each column or parameter has a code, the size of its integers, and a function (formats.py). The function converts
whatever the code does not, and so raises all errors.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE, PyByteArray_Resize
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.conversion cimport PyOS_double_to_string
from cpython.datetime cimport (date, datetime, datetime_year, import_datetime, timedelta_days, timedelta_microseconds,
                               timedelta_seconds)
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.mem cimport PyMem_Free
from cpython.unicode cimport PyUnicode_AsUTF8AndSize, PyUnicode_DecodeUTF8
from libc.string cimport memchr, memcpy, strlen

from phantomdb.core._ext.values.timestamps cimport TIMESTAMP_BYTES, iso_date, iso_timestamp, iso_with_zone

from datetime import UTC as _UTC
from decimal import Decimal

import_datetime()

cdef enum:
    BY_FUNCTION, AS_DIGITS, AS_BINARY, AS_UTF8, AS_LETTER, AS_LIST_OF_DIGITS, AS_LIST_OF_UTF8
    BY_FUNCTION_OF_UTF8, AS_BYTE, AS_MICROSECONDS, AS_BINARY_NUMERIC
    AS_ISO_DATE, AS_ISO_TIMESTAMP, AS_ISO_WITH_ZONE, AS_NUMERIC, AS_DOUBLE, BY_FUNCTION_TO_UTF8

cdef enum:
    FOR_BYTE = 1
    FOR_ESCAPES = 2

cdef enum:
    DIGITS_BYTES = 24
    ANY_SCALE = 127
    SAFE_DIGITS = 18                 # cannot overflow
    ROW_BYTES_MAX = 0x7fffffff
    NUMERIC_CHARACTERS = 60          # of a number that binary_numeric() takes
    NUMERIC_BYTES = 48               # of what it makes of them
    NEGATIVE_SIGN = 0x4000

CALL, INTEGER, BINARY_INTEGER, UTF8, BOOLEAN = BY_FUNCTION, AS_DIGITS, AS_BINARY, AS_UTF8, AS_LETTER
# Only for parameters. The function of PARSED takes a text, not bytes.
INTEGERS, TEXTS, PARSED = AS_LIST_OF_DIGITS, AS_LIST_OF_UTF8, BY_FUNCTION_OF_UTF8
# Only for columns. Their functions give a text, not bytes. The size of NUMERIC is its scale, or FREE_SCALE.
FORMATTED, NUMERIC, FREE_SCALE, DOUBLE = BY_FUNCTION_TO_UTF8, AS_NUMERIC, ANY_SCALE, AS_DOUBLE
DATE, TIMESTAMP, TIMESTAMPTZ = AS_ISO_DATE, AS_ISO_TIMESTAMP, AS_ISO_WITH_ZONE
# Only for columns. The size of BINARY_NUMERIC is that of NUMERIC.
BINARY_BOOLEAN, BINARY_TIMESTAMP, BINARY_NUMERIC = AS_BYTE, AS_MICROSECONDS, AS_BINARY_NUMERIC
WATCH_BYTE, WATCH_ESCAPES = FOR_BYTE, FOR_ESCAPES

cdef datetime EPOCH = datetime(2000, 1, 1), EPOCH_UTC = datetime(2000, 1, 1, tzinfo=_UTC)


cdef char *grown(bytearray out, Py_ssize_t size) except NULL:
    """Appends `size` bytes, and returns where they are until the next call."""
    cdef Py_ssize_t before = PyByteArray_GET_SIZE(out)
    PyByteArray_Resize(out, before + size)
    return PyByteArray_AS_STRING(out) + before


cdef void store(char *target, long long number, int size) noexcept:
    cdef int i
    for i in range(size):
        target[i] = <char> (number >> 8 * (size - 1 - i))


cdef long long load(const char *source, int size) noexcept:
    """A signed big-endian number."""
    cdef unsigned long long number = <long long> <signed char> source[0]
    cdef int i
    for i in range(1, size):
        number = number << 8 | <unsigned char> source[i]
    return <long long> number


cdef int digits_of(long long number, char *end) noexcept:
    """Writes a number in decimal so that it ends before `end`, and returns its length."""
    cdef unsigned long long rest = -<unsigned long long> number if number < 0 else <unsigned long long> number
    cdef char *at = end
    while rest or at == end:
        at -= 1
        at[0] = c'0' + rest % 10
        rest //= 10
    if number < 0:
        at -= 1
        at[0] = c'-'
    return end - at


cdef inline bint fits(long long number, int size) noexcept:
    return size == 8 or number >> 8 * size - 1 == 0 or number >> 8 * size - 1 == -1


cdef inline int put_field(bytearray out, const char *data, Py_ssize_t size) except -1:
    cdef char *at = grown(out, 4 + size)
    store(at, size, 4)
    memcpy(at + 4, data, size)
    return 0


cdef int put_double(bytearray out, double value) except -1:
    """Below 1e15, repr() without ".0" is PostgreSQL's text."""
    cdef char *text = PyOS_double_to_string(value, c'r', 0, 0, NULL)
    try:
        return put_field(out, text, strlen(text))
    finally:
        PyMem_Free(text)


cdef bint is_plain_numeric(const char *text, Py_ssize_t size, int scale) noexcept:
    """Whether str() of a Decimal is its text in a column of that scale: digits alone, and no negative zero."""
    cdef const char *point = <const char *> memchr(text, c'.', size)
    if memchr(text, c'E', size) != NULL or not c'0' <= text[size - 1] <= c'9' or (text[0] == c'-' and text[1] == c'0'):
        return False
    return scale == ANY_SCALE or scale == (0 if point == NULL else text + size - 1 - point)


cdef long long microseconds_of(datetime value) except? -1:
    """Since PostgreSQL's epoch."""
    since = value - (EPOCH if value.tzinfo is None else EPOCH_UTC)
    return (86400LL * timedelta_days(since) + timedelta_seconds(since)) * 1000000 + timedelta_microseconds(since)


cdef Py_ssize_t binary_numeric(char *target, const char *text, Py_ssize_t size) noexcept:
    """Writes a plain numeric as PostgreSQL sends it, and returns the number of bytes: the count of its digits to the
    base 10,000, the weight of the first, the sign, the scale, and the digits without the zeros at both ends."""
    cdef bint is_negative = text[0] == c'-'
    cdef const char *point = <const char *> memchr(text, c'.', size)
    cdef Py_ssize_t whole = (size if point == NULL else point - text) - is_negative
    cdef Py_ssize_t scale = 0 if point == NULL else text + size - 1 - point
    cdef Py_ssize_t weight = (whole + 3) // 4 - 1, count = 0, kept = 0, place = whole - 4 * (weight + 1)
    cdef int digit
    text += is_negative
    while place < whole + scale:
        digit = 0
        for _ in range(4):
            digit = 10 * digit + (text[place + (place >= whole)] - c'0' if 0 <= place < whole + scale else 0)
            place += 1
        if digit or count:
            store(target + 8 + 2 * count, digit, 2)
            count += 1
            kept = count if digit else kept
        else:
            weight -= 1
    store(target, kept, 2)
    store(target + 2, weight if kept else 0, 2)
    store(target + 4, NEGATIVE_SIGN if is_negative else 0, 2)
    store(target + 6, scale, 2)
    return 8 + 2 * kept


cdef inline bint may_have_nul(bytearray out, Py_ssize_t start, char watch) noexcept:
    """Looks at the bytes from `start` on."""
    cdef const char *text = PyByteArray_AS_STRING(out) + start
    cdef size_t size = PyByteArray_GET_SIZE(out) - start
    return memchr(text, 0, size) != NULL or (watch == FOR_ESCAPES and memchr(text, c'\\', size) != NULL)


cdef class _Converters:
    def __init__(self, list converters not None):
        self.codes = bytes([converter[0] for converter in converters])
        self.sizes = bytes([converter[1] for converter in converters])
        self.functions = tuple([converter[2] for converter in converters])


@cython.final
cdef class RowWriter(_Converters):
    def __init__(self, list converters not None, zone_now, bytes watched not None, nul_found):
        super().__init__(converters)
        if len(watched) != len(converters):
            raise ValueError(f"{len(watched)} flags for {len(converters)} columns")
        self.zone_now, self.watched, self.nul_found = zone_now, watched, nul_found

    cpdef write(self, bytearray out, list rows):
        cdef Py_ssize_t start = PyByteArray_GET_SIZE(out), count = len(self.functions), column, size, field
        cdef const char *watched = self.watched
        cdef bytes warning = b""
        cdef char *at
        cdef tuple row
        self.zone = None
        try:
            for item in rows:
                row = tuple(item)
                if len(row) != count:
                    raise ValueError(f"a row has {len(row)} values for {count} columns")
                at = grown(out, 7)
                at[0] = c'D'
                store(at + 5, count, 2)
                for column in range(count):
                    field = PyByteArray_GET_SIZE(out) + 4
                    self.put(out, column, row[column])
                    if watched[column] and not warning and may_have_nul(out, field, watched[column]):
                        warning = self.nul_found(row, column)
                size = PyByteArray_GET_SIZE(out) - start - 1
                if size > ROW_BYTES_MAX:
                    raise OverflowError("a row is too large for a message")
                store(PyByteArray_AS_STRING(out) + start + 1, size, 4)
                start += size + 1
        except BaseException:
            PyByteArray_Resize(out, start)                   # no part of a message may stay
            raise
        if warning:
            out += warning

    cdef int put(self, bytearray out, Py_ssize_t column, object value) except -1:
        cdef char code = PyBytes_AS_STRING(self.codes)[column]
        cdef char digits[DIGITS_BYTES]
        cdef char numeric[NUMERIC_BYTES]
        cdef int overflow = 0, width = PyBytes_AS_STRING(self.sizes)[column]
        cdef Py_ssize_t size = 0
        cdef const char *text
        cdef long long number
        cdef bytes data
        if value is None:
            store(grown(out, 4), -1, 4)
            return 0
        if code == AS_UTF8 and type(value) is str:
            text = PyUnicode_AsUTF8AndSize(value, &size)
            return put_field(out, text, size)
        if code == AS_LETTER:
            digits[0] = c't' if value else c'f'
            return put_field(out, digits, 1)
        if (code == AS_DIGITS or code == AS_BINARY) and type(value) is int:
            number = PyLong_AsLongLongAndOverflow(value, &overflow)
            if not overflow and code == AS_DIGITS:
                size = digits_of(number, digits + <int> DIGITS_BYTES)
                return put_field(out, digits + <int> DIGITS_BYTES - size, size)
            if not overflow and fits(number, width):
                store(digits, number, width)
                return put_field(out, digits, width)
        if code == AS_BYTE:
            digits[0] = 1 if value else 0
            return put_field(out, digits, 1)
        if code == AS_MICROSECONDS and type(value) is datetime:
            store(digits, microseconds_of(value), 8)
            return put_field(out, digits, 8)
        if code == AS_BINARY_NUMERIC and type(value) is Decimal:
            shown = str(value)
            text = PyUnicode_AsUTF8AndSize(shown, &size)
            if size <= NUMERIC_CHARACTERS and is_plain_numeric(text, size, width):
                return put_field(out, numeric, binary_numeric(numeric, text, size))
        if code >= AS_ISO_DATE:
            return self.put_text(out, column, code, width, value)
        data = self.functions[column](value)
        return put_field(out, data, len(data))

    cdef int put_text(self, bytearray out, Py_ssize_t column, char code, int scale, object value) except -1:
        cdef char moment[TIMESTAMP_BYTES]
        cdef char *end = NULL
        cdef const char *text
        cdef Py_ssize_t size = 0
        if code == AS_ISO_DATE and type(value) is date:
            end = iso_date(moment, value)
        elif code == AS_ISO_TIMESTAMP and type(value) is datetime:
            end = iso_timestamp(moment, value)
        elif code == AS_ISO_WITH_ZONE and type(value) is datetime and 1 < datetime_year(value) < 9999:
            if self.zone is None:
                self.zone = self.zone_now()
            end = iso_with_zone(moment, value, self.zone)
        elif code == AS_NUMERIC and type(value) is Decimal:
            shown = str(value)
            text = PyUnicode_AsUTF8AndSize(shown, &size)
            if is_plain_numeric(text, size, scale):
                return put_field(out, text, size)
        elif code == AS_DOUBLE and type(value) is float and -1e15 < <double> value < 1e15:
            return put_double(out, value)
        if end != NULL:
            return put_field(out, moment, end - moment)
        shown = self.functions[column](value)
        text = PyUnicode_AsUTF8AndSize(shown, &size)
        return put_field(out, text, size)


@cython.final
cdef class ValueReader(_Converters):
    def __init__(self, list converters not None, decoded):
        super().__init__(converters)
        self.decoded = decoded

    cpdef list read(self, list raw):
        cdef list values = []
        cdef bytes data
        if len(raw) != len(self.functions):
            raise ValueError(f"{len(raw)} values for {len(self.functions)} parameters")
        for data in raw:
            values.append(None if data is None else self.value(len(values), data, PyBytes_GET_SIZE(data)))
        return values

    cpdef list read_bound(self, bytes values):
        cdef list read = [None] * len(self.functions)
        cdef const char *at = values
        cdef const char *end = at + len(values)
        cdef Py_ssize_t i, size
        for i in range(len(read)):
            if end - at < 4 or (size := load(at, 4)) > end - at - 4:
                raise ValueError(f"too few values for {len(read)} parameters")
            if size >= 0:
                read[i] = self.value(i, at + 4, size)
            at += 4 + max(size, 0)
        return read

    cdef object value(self, Py_ssize_t index, const char *data, Py_ssize_t size):
        cdef char code = PyBytes_AS_STRING(self.codes)[index]
        if (value := simple_value(code, PyBytes_AS_STRING(self.sizes)[index], data, size)) is not None:
            return value
        if code != BY_FUNCTION_OF_UTF8:
            return self.functions[index](data[:size])
        text = simple_value(AS_UTF8, 0, data, size)
        return self.functions[index](self.decoded(data[:size]) if text is None else text)


cdef object simple_value(char code, int width, const char *data, Py_ssize_t size):
    """None: the function must read it."""
    cdef long long number = 0
    cdef Py_ssize_t i, first
    if code == AS_BINARY and size == width:
        return load(data, width)
    if code == AS_UTF8 and memchr(data, 0, size) == NULL:
        try:
            return PyUnicode_DecodeUTF8(data, size, NULL)
        except UnicodeDecodeError:
            return None
    if code == AS_DIGITS and 0 < size <= SAFE_DIGITS:
        first = size > 1 and data[0] == c'-'
        for i in range(first, size):
            if not c'0' <= data[i] <= c'9':
                return None
            number = 10 * number + (data[i] - c'0')
        number = -number if first else number
        return number if fits(number, width) else None
    if (code == AS_LIST_OF_DIGITS or code == AS_LIST_OF_UTF8) and size > 2 and data[0] == c'{' and (
            data[size - 1] == c'}'):
        return elements(AS_DIGITS if code == AS_LIST_OF_DIGITS else AS_UTF8, width, data + 1, data + size - 1)
    return None


cdef list elements(char code, int width, const char *at, const char *end):
    """The values between commas: in quotes without a backslash, or integers. None: there is something else."""
    cdef list values = []
    cdef const char *stop
    while at <= end:
        if at[0] == c'"':
            stop = <const char *> memchr(at + 1, c'"', end - at - 1)
            if stop == NULL or memchr(at, c'\\', stop - at) != NULL or (stop + 1 < end and stop[1] != c','):
                return None
            value, at = simple_value(code, width, at + 1, stop - at - 1), stop + 2
        elif code == AS_DIGITS:
            stop = <const char *> memchr(at, c',', end - at)
            if stop == NULL:
                stop = end
            value, at = simple_value(code, width, at, stop - at), stop + 1
        else:
            return None
        if value is None:
            return None
        values.append(value)
    return values


cdef inline bint take_name(const char **at, const char *end, Span *name) noexcept:
    cdef const char *zero = <const char *> memchr(at[0], 0, end - at[0])
    if zero == NULL:
        return False
    name.data, name.size, at[0] = at[0], zero - at[0], zero + 1
    return True


cdef inline bint take_formats(const char **at, const char *end, Span *formats) noexcept:
    if end - at[0] < 2:
        return False
    formats.data, formats.size = at[0] + 2, 2 * (load(at[0], 2) & 0xffff)
    if end - formats.data < formats.size:
        return False
    at[0] = formats.data + formats.size
    return True


cdef bint parse_bind(const char *at, const char *end, Bind *bind) noexcept:
    cdef Py_ssize_t size
    if not (take_name(&at, end, &bind.portal) and take_name(&at, end, &bind.statement)
            and take_formats(&at, end, &bind.formats)) or end - at < 2:
        return False
    bind.count = load(at, 2) & 0xffff
    at += 2
    bind.values.data = at
    for _ in range(bind.count):
        if end - at < 4 or not -1 <= (size := load(at, 4)) <= end - at - 4:
            return False
        at += 4 + max(size, 0)
    bind.values.size = at - bind.values.data
    return take_formats(&at, end, &bind.result_formats) and at == end


def read_bind(bytes body not None):
    cdef Bind bind
    cdef Py_ssize_t size
    cdef list raw = []
    if not parse_bind(PyBytes_AS_STRING(body), PyBytes_AS_STRING(body) + PyBytes_GET_SIZE(body), &bind):
        return None
    cdef const char *at = bind.values.data
    for _ in range(bind.count):
        size = load(at, 4)
        raw.append(None if size < 0 else PyBytes_FromStringAndSize(at + 4, size))
        at += 4 + max(size, 0)
    return bytes_of(bind.portal), bytes_of(bind.statement), bytes_of(bind.formats), raw, bytes_of(bind.result_formats)
