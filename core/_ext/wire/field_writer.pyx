"""Writes values as PostgreSQL sends them, in text or binary: the rows of DataRow, and those of COPY.

    row --> fields, each after its size --> DataRow, or a row of binary COPY
                                        '-> a line of text with backslashes, or of CSV

Each column has a code and a function (core/files/formats/fields.py). The function converts whatever the code does not,
and so raises all errors.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE, PyByteArray_Resize
from cpython.conversion cimport PyOS_double_to_string
from cpython.datetime cimport (date, datetime, datetime_day, datetime_hour, datetime_microsecond, datetime_minute,
                               datetime_month, datetime_second, datetime_tzinfo, datetime_year, get_utc,
                               import_datetime)
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.mem cimport PyMem_Free
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.math cimport fabs, llround
from libc.stdint cimport int32_t, int64_t, uint8_t
from libc.string cimport memchr, memcmp, memcpy, strlen

from ..storage.status cimport checked
from ..values.objects cimport scalar_append
from ..values.scalars cimport (DAY_MICROSECONDS, UUID_BYTES, UUID_TEXT_BYTES, VALUE_UUID, Buffer, buffer_append,
                               buffer_byte, buffer_free, buffer_init, days_from_civil, moment_text)
from ..values.timestamps cimport TIMESTAMP_BYTES, iso_date, iso_timestamp, iso_with_zone
from .fields cimport ANY_SCALE, ARRAY_HEAD_BYTES, EPOCH_DAYS, NEGATIVE_SIGN, digits_of, fits, grown, load, store

from decimal import Context, Decimal

from phantomdb.core.errors.statements import InvalidParameterValue

import_datetime()

cdef enum:
    BY_FUNCTION, AS_DIGITS, AS_UTF8, AS_LETTER
    AS_INTEGER, AS_FLOAT, AS_BYTE, AS_DAYS, AS_MICROSECONDS, AS_GROUPS, AS_UUID_BYTES, AS_JSONB, AS_ARRAY
    AS_ISO_DATE, AS_ISO_TIMESTAMP, AS_ISO_WITH_ZONE, AS_NUMERIC, AS_DOUBLE, AS_UUID, BY_FUNCTION_TO_UTF8

cdef enum:
    FOR_BYTE = 1
    FOR_ESCAPES = 2

cdef enum:
    DIGITS_BYTES = 24
    ROW_BYTES_MAX = 0x7fffffff
    NUMERIC_CHARACTERS = 60          # of a number that binary_numeric() takes
    NUMERIC_BYTES = 48               # of what it makes of them
    MILLION = 1_000_000

CALL, INTEGER, UTF8, BOOLEAN = BY_FUNCTION, AS_DIGITS, AS_UTF8, AS_LETTER
BINARY_INTEGER, BINARY_FLOAT, BINARY_BOOLEAN, BINARY_DATE = AS_INTEGER, AS_FLOAT, AS_BYTE, AS_DAYS
BINARY_TIMESTAMP, BINARY_NUMERIC, BINARY_UUID, BINARY_ARRAY = AS_MICROSECONDS, AS_GROUPS, AS_UUID_BYTES, AS_ARRAY
BINARY_JSONB, FORMATTED, NUMERIC, DOUBLE, UUID = AS_JSONB, BY_FUNCTION_TO_UTF8, AS_NUMERIC, AS_DOUBLE, AS_UUID
DATE, TIMESTAMP, TIMESTAMPTZ = AS_ISO_DATE, AS_ISO_TIMESTAMP, AS_ISO_WITH_ZONE
WATCH_BYTE, WATCH_ESCAPES = FOR_BYTE, FOR_ESCAPES

cdef object _Decimal = Decimal, text_of_decimal = Context(capitals=1).to_sci_string


# -------------------------------------------------------------------- values

cdef inline int put_field(bytearray out, const char *data, Py_ssize_t size) except -1:
    cdef char *at = grown(out, 4 + size)
    store(at, size, 4)
    memcpy(at + 4, data, size)
    return 0


cdef inline int put_number(bytearray out, long long number, int size) except -1:
    cdef char *at = grown(out, 4 + size)
    store(at, size, 4)
    store(at + 4, number, size)
    return 0


cdef int put_double(bytearray out, double value) except -1:
    """Below 1e15, repr() without ".0" is PostgreSQL's text. No two numbers of 15 digits are the same float, so one that
    reads back as the value has the digits of repr(), which takes many times as long to find them."""
    cdef char digits[DIGITS_BYTES]
    cdef char *end = digits + <int> DIGITS_BYTES
    cdef char *text
    cdef long long millionths = llround(fabs(value) * <double> MILLION) if 1e-4 <= fabs(value) < 1e9 else 0
    if millionths and millionths / <double> MILLION == fabs(value):
        text = end - digits_of(MILLION + millionths % <int> MILLION, end)
        text[0] = c'.'
        text -= digits_of(millionths // <int> MILLION, text) + (value < 0)
        if value < 0:
            text[0] = c'-'
        while (end - 1)[0] == c'0':
            end -= 1
        return put_field(out, text, end - text - ((end - 1)[0] == c'.'))
    text = PyOS_double_to_string(value, c'r', 0, 0, NULL)
    try:
        return put_field(out, text, strlen(text))
    finally:
        PyMem_Free(text)


cdef bint is_plain_numeric(const char *text, Py_ssize_t size, int scale) noexcept:
    """Whether str() of a Decimal is its text in a column of that scale: digits alone, and no negative zero."""
    cdef const char *point = <const char *> memchr(text, c'.', size)
    cdef bint is_negative = text[0] == c'-'
    if memchr(text, c'E', size) != NULL or not c'0' <= text[<int> is_negative] <= c'9' or (
            is_negative and text[1] == c'0' and text[size - 1] == c'0'):
        return False
    return scale == ANY_SCALE or scale == (0 if point == NULL else text + size - 1 - point)


cdef inline int64_t days_of(object value) noexcept:
    return days_from_civil(datetime_year(value), datetime_month(value), datetime_day(value)) - EPOCH_DAYS


cdef inline int64_t microseconds_of(object value) noexcept:
    cdef int64_t seconds = (datetime_hour(value) * 60 + datetime_minute(value)) * 60 + datetime_second(value)
    return days_of(value) * DAY_MICROSECONDS + seconds * <int> MILLION + datetime_microsecond(value)


cdef int put_uuid(bytearray out, object value, bint as_text) except -1:
    cdef char stored[UUID_BYTES]
    cdef char shown[UUID_TEXT_BYTES]
    cdef Buffer data, text
    buffer_init(&data, stored, sizeof(stored))
    buffer_init(&text, shown, sizeof(shown))
    scalar_append(VALUE_UUID, value, &data)
    if as_text:
        checked(moment_text(VALUE_UUID, data.data, data.size, &text))
    return put_field(out, text.data, text.size) if as_text else put_field(out, data.data, data.size)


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


@cython.final
cdef class FieldWriter:
    def __init__(self, int code, function, long long size=0, FieldWriter element=None):
        if (code == AS_ARRAY and element is None) or (code == AS_INTEGER and not 0 < size <= 8):
            raise ValueError("the code needs an element or a size")
        self.code, self.function, self.size, self.element = code, function, size, element


# -------------------------------------------------------------------- rows

@cython.final
cdef class RowWriter:
    def __init__(self, fields, zone_now, bytes watched=None, nul_found=None):
        self.fields = tuple([<FieldWriter?> field for field in fields])
        self.watched = bytes(len(self.fields)) if watched is None else watched
        if len(self.watched) != len(self.fields) or None in self.fields:
            raise ValueError(f"{len(self.watched)} flags for {len(self.fields)} columns")
        self.zone_now, self.nul_found = zone_now, nul_found

    cpdef write(self, bytearray out, list rows):
        cdef Py_ssize_t start = PyByteArray_GET_SIZE(out), size
        cdef bytes warning = b""
        self.zone = None
        try:
            for row in rows:
                grown(out, 5)[0] = c'D'
                warning = self.put_row(out, tuple(row), warning)
                size = PyByteArray_GET_SIZE(out) - start - 1
                store(PyByteArray_AS_STRING(out) + start + 1, size, 4)
                start += size + 1
        except BaseException:
            PyByteArray_Resize(out, start)                   # no part of a message may stay
            raise
        if warning:
            out += warning

    def bodies(self, list rows not None, LineFormat form=None):
        cdef bytearray out = bytearray()
        cdef list bodies = []
        cdef Py_ssize_t start = 0
        cdef const char *at
        if form is not None and len(form.forced) != len(self.fields):
            raise ValueError(f"{len(form.forced)} flags for {len(self.fields)} columns")
        self.zone = None
        for row in rows:
            self.put_row(out, tuple(row), b"")
            at = PyByteArray_AS_STRING(out) + start
            bodies.append(at[:PyByteArray_GET_SIZE(out) - start] if form is None else form.line_of(at + 2))
            start = PyByteArray_GET_SIZE(out)
        return bodies

    cdef bytes put_row(self, bytearray out, tuple row, bytes warning):
        """Appends the number of the fields, and these. Returns `warning`, or else that about a watched column."""
        cdef Py_ssize_t start = PyByteArray_GET_SIZE(out), count = len(self.fields), column, field
        cdef const char *watched = self.watched
        if len(row) != count:
            raise ValueError(f"a row has {len(row)} values for {count} columns")
        store(grown(out, 2), count, 2)
        for column in range(count):
            field = PyByteArray_GET_SIZE(out) + 4
            self.put(out, <FieldWriter> self.fields[column], row[column])
            if watched[column] and not warning and may_have_nul(out, field, watched[column]):
                warning = self.nul_found(row, column)
        if PyByteArray_GET_SIZE(out) - start > ROW_BYTES_MAX - 4:
            raise OverflowError("a row is too large for a message")
        return warning

    cdef int put(self, bytearray out, FieldWriter field, object value) except -1:
        cdef int code = field.code, overflow = 0
        cdef char digits[DIGITS_BYTES]
        cdef Py_ssize_t size = 0
        cdef const char *text
        cdef long long number
        if value is None:
            store(grown(out, 4), -1, 4)
            return 0
        if code == AS_UTF8 and type(value) is str:
            text = PyUnicode_AsUTF8AndSize(value, &size)
            return put_field(out, text, size)
        if code == AS_LETTER or code == AS_BYTE:
            return put_number(out, bool(value) if code == AS_BYTE else c't' if value else c'f', 1)
        if (code == AS_DIGITS or code == AS_INTEGER) and type(value) is int:
            number = PyLong_AsLongLongAndOverflow(value, &overflow)
            if not overflow and code == AS_DIGITS:
                size = digits_of(number, digits + <int> DIGITS_BYTES)
                return put_field(out, digits + <int> DIGITS_BYTES - size, size)
            if not overflow and fits(number, <int> field.size):
                return put_number(out, number, <int> field.size)
        return self.put_text(out, field, value) if code >= AS_ISO_DATE else self.put_binary(out, field, value)

    cdef int put_binary(self, bytearray out, FieldWriter field, object value) except -1:
        cdef int code = field.code
        cdef char numeric[NUMERIC_BYTES]
        cdef Py_ssize_t size = 0
        cdef const char *text
        cdef char *at
        cdef double wide
        cdef float narrow
        cdef int64_t bits
        cdef int32_t few_bits
        if code == AS_FLOAT and type(value) is float:
            wide = value
            narrow = <float> wide
            memcpy(&bits, &wide, 8)
            memcpy(&few_bits, &narrow, 4)
            if field.size == 8 or narrow == wide:
                return put_number(out, bits, 8) if field.size == 8 else put_number(out, few_bits, 4)
        elif code == AS_DAYS and type(value) is date:
            return put_number(out, days_of(value), 4)
        elif code == AS_MICROSECONDS and type(value) is datetime:
            if (zone := datetime_tzinfo(value)) is None or zone is get_utc():
                return put_number(out, microseconds_of(value), 8)
        elif code == AS_GROUPS and type(value) is _Decimal:
            shown = text_of_decimal(value)
            text = PyUnicode_AsUTF8AndSize(shown, &size)
            if size <= NUMERIC_CHARACTERS and is_plain_numeric(text, size, <int> field.size):
                return put_field(out, numeric, binary_numeric(numeric, text, size))
        elif code == AS_UUID_BYTES:
            return put_uuid(out, value, False)
        elif code == AS_JSONB:
            shown = field.function(value)
            text = PyUnicode_AsUTF8AndSize(shown, &size)
            at = grown(out, 5 + size)
            store(at, 1 + size, 4)
            at[4] = 1                                        # the version
            memcpy(at + 5, text, size)
            return 0
        elif code == AS_ARRAY and type(value) is list and value:
            return self.put_array(out, field, tuple(<list> value))
        cdef bytes data = field.function(value)
        return put_field(out, data, len(data))

    cdef int put_array(self, bytearray out, FieldWriter field, tuple items) except -1:
        cdef Py_ssize_t start = PyByteArray_GET_SIZE(out)
        cdef bint has_null = False
        grown(out, 4 + ARRAY_HEAD_BYTES)
        for item in items:
            has_null |= item is None
            self.put(out, field.element, item)
        cdef char *at = PyByteArray_AS_STRING(out) + start
        store(at, PyByteArray_GET_SIZE(out) - start - 4, 4)
        store(at + 4, 1, 4)
        store(at + 8, has_null, 4)
        store(at + 12, field.size, 4)
        store(at + 16, len(items), 4)
        store(at + 20, 1, 4)
        return 0

    cdef int put_text(self, bytearray out, FieldWriter field, object value) except -1:
        cdef int code = field.code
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
        elif code == AS_NUMERIC and type(value) is _Decimal:
            shown = text_of_decimal(value)
            text = PyUnicode_AsUTF8AndSize(shown, &size)
            if is_plain_numeric(text, size, <int> field.size):
                return put_field(out, text, size)
        elif code == AS_DOUBLE and type(value) is float and -1e15 < <double> value < 1e15:
            return put_double(out, value)
        elif code == AS_UUID:
            return put_uuid(out, value, True)
        if end != NULL:
            return put_field(out, moment, end - moment)
        shown = field.function(value)
        text = PyUnicode_AsUTF8AndSize(shown, &size)
        return put_field(out, text, size)


# -------------------------------------------------------------------- lines of COPY

@cython.final
cdef class LineFormat:
    cdef bint is_csv
    cdef char delimiter, quote, escape
    cdef bytes null, forced
    cdef object is_formula
    cdef uint8_t marks[256]          # by byte. Text: the letter after its backslash. CSV: whether it needs quotes.
    cdef Buffer line

    def __cinit__(self, form, bytes forced not None, is_formula=None):
        cdef bytes letters = (form.delimiter + form.quote + (form.escape if form.has_escapes else form.quote)).encode()
        if len(letters) != 3 or len(form.delimiter) != 1 or len(form.quote) != 1:
            raise InvalidParameterValue("delimiter, quote and escape must be single one-byte characters")
        self.delimiter, self.quote, self.escape = letters[0], letters[1], letters[2]
        self.is_csv, self.null, self.forced = form.kind == "csv", form.null.encode(), forced
        self.is_formula = is_formula
        if self.is_csv:
            for byte in letters[:2] + b"\n\r":
                self.marks[<uint8_t> byte] = True
        else:
            for byte, letter in zip(letters[:1] + b"\\\b\f\n\r\t\v\0", letters[:1] + b"\\bfnrtv0"):
                self.marks[<uint8_t> byte] = letter

    def __dealloc__(self):
        buffer_free(&self.line)

    cdef bytes line_of(self, const char *at):
        """`at`: the fields that put_row() has written."""
        cdef Py_ssize_t column, size
        self.line.size = 0
        for column in range(len(self.forced)):
            if column:
                checked(buffer_byte(&self.line, self.delimiter))
            size = load(at, 4)
            if size < 0:
                checked(buffer_append(&self.line, self.null, len(self.null)))
            elif self.is_csv:
                self.put_cell(at + 4, size, self.forced[column])
            else:
                self.put_escaped(at + 4, size)
            at += 4 + max(size, 0)
        checked(buffer_byte(&self.line, c'\n'))
        return self.line.data[:self.line.size]

    cdef int put_escaped(self, const char *text, Py_ssize_t size) except -1:
        """A zero byte becomes \\000: at the byte itself psql would drop the rest of the line, without an error."""
        cdef Py_ssize_t start = 0, at
        cdef char escape[4]
        memcpy(escape, b"\\000", 4)
        for at in range(size):
            if self.marks[<uint8_t> text[at]]:
                checked(buffer_append(&self.line, text + start, at - start))
                escape[1], start = self.marks[<uint8_t> text[at]], at + 1
                checked(buffer_append(&self.line, escape, 2 if text[at] else 4))
        return checked(buffer_append(&self.line, text + start, size - start))

    cdef int put_cell(self, const char *text, Py_ssize_t size, bint is_quoted) except -1:
        cdef Py_ssize_t start = 0, at
        cdef bytes guarded
        if self.is_formula is not None and size and text[0] in b"=+-@\t\r" and self.is_formula(text[:size]):
            guarded = b"'" + text[:size]
            text, size = guarded, size + 1
        is_quoted |= size == len(self.null) and memcmp(text, <const char *> self.null, size) == 0
        is_quoted |= size == 2 and text[0] == c'\\' and text[1] in b".N"
        for at in range(size):
            is_quoted |= self.marks[<uint8_t> text[at]]
        if not is_quoted:
            return checked(buffer_append(&self.line, text, size))
        checked(buffer_byte(&self.line, self.quote))
        for at in range(size):
            if text[at] == self.quote or text[at] == self.escape:
                checked(buffer_append(&self.line, text + start, at - start))
                checked(buffer_byte(&self.line, self.escape))
                start = at
        checked(buffer_append(&self.line, text + start, size - start))
        return checked(buffer_byte(&self.line, self.quote))


def nul_suspects(rows, Py_ssize_t column):
    return [row for row in rows if may_show_nul(tuple(row)[<object> column], 0)]


cdef bint may_show_nul(object value, int depth) except -1:
    if type(value) is str:
        return "\0" in <str> value or "\\u0000" in <str> value
    if depth < 20 and (type(value) is list or type(value) is dict):
        for item in value:
            if may_show_nul(item, depth + 1) or (type(value) is dict and may_show_nul(value[item], depth + 1)):
                return True
        return False
    return not (value is None or type(value) in (int, bool, float, _Decimal))
