"""Writes values as PostgreSQL sends them, in text or binary: the rows of DataRow, and those of COPY.

    a row of Python's values, or of Arrow's --> fields, each after its size --> DataRow, or a row of binary COPY
                                                                            '-> a line of text, or of CSV

Each column has a code and a function (query/wire/fields.py). The function converts whatever the code does not,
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

from phantomdb.query._ext.rows.arrow cimport ArrowInput
from phantomdb.core._ext.support cimport checked
from phantomdb.query._ext.text cimport put_stored_document
from phantomdb.core._ext.codec cimport (DAY_MICROSECONDS, UUID_TEXT_BYTES, VALUE_UUID, Buffer, ValueBytes,
                                        buffer_append, buffer_byte, buffer_free, buffer_init, days_from_civil,
                                        float_get, int_get, moment_text, number_text, scalar_append)
from phantomdb.query._ext.values cimport TIMESTAMP_BYTES, iso_date, iso_moment, iso_timestamp, iso_with_zone

from decimal import Context, Decimal

from phantomdb.query.errors import InvalidParameterValue

import_datetime()

cdef enum:
    BY_FUNCTION, AS_DIGITS, AS_UTF8, AS_LETTER
    AS_INTEGER, AS_FLOAT, AS_BYTE, AS_DAYS, AS_MICROSECONDS, AS_GROUPS, AS_UUID_BYTES, AS_JSONB, AS_ARRAY
    AS_ISO_DATE, AS_ISO_TIMESTAMP, AS_ISO_WITH_ZONE, AS_NUMERIC, AS_DOUBLE, AS_UUID, AS_JSON, AS_LIST
    BY_FUNCTION_TO_UTF8

cdef enum:
    FOR_BYTE = 1
    FOR_ESCAPES = 2

cdef enum:
    DIGITS_BYTES = 24
    ROW_BYTES_MAX = 0x7fffffff
    NUMERIC_CHARACTERS = 60          # of a number that binary_numeric() takes
    NUMERIC_BYTES = 48               # of what it makes of them
    EMPTY_ARRAY_BYTES = 12
    STACK_BYTES = 512
    MILLION = 1_000_000

CALL, INTEGER, UTF8, BOOLEAN = BY_FUNCTION, AS_DIGITS, AS_UTF8, AS_LETTER
BINARY_INTEGER, BINARY_FLOAT, BINARY_BOOLEAN, BINARY_DATE = AS_INTEGER, AS_FLOAT, AS_BYTE, AS_DAYS
BINARY_TIMESTAMP, BINARY_NUMERIC, BINARY_UUID, BINARY_ARRAY = AS_MICROSECONDS, AS_GROUPS, AS_UUID_BYTES, AS_ARRAY
BINARY_JSONB, FORMATTED, NUMERIC, DOUBLE, UUID = AS_JSONB, BY_FUNCTION_TO_UTF8, AS_NUMERIC, AS_DOUBLE, AS_UUID
DATE, TIMESTAMP, TIMESTAMPTZ, JSONB, ARRAY = AS_ISO_DATE, AS_ISO_TIMESTAMP, AS_ISO_WITH_ZONE, AS_JSON, AS_LIST
WATCH_BYTE, WATCH_ESCAPES = FOR_BYTE, FOR_ESCAPES

cdef object _Decimal = Decimal, text_of_decimal = Context(capitals=1).to_sci_string


# -------------------------------------------------------------------- values

cdef inline int put_field(bytearray out, const char *data, Py_ssize_t size) except -1:
    if size > ROW_BYTES_MAX:
        raise OverflowError("a value is too large for a message")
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


cdef bint put_integer(bytearray out, FieldWriter field, long long number) except -1:
    """Like the next three, it returns False if the function must write the value."""
    cdef char digits[DIGITS_BYTES]
    cdef int size
    if field.code == AS_DIGITS:
        size = digits_of(number, digits + <int> DIGITS_BYTES)
        put_field(out, digits + <int> DIGITS_BYTES - size, size)
    elif fits(number, <int> field.size):
        put_number(out, number, <int> field.size)
    else:
        return False
    return True


cdef bint put_float(bytearray out, FieldWriter field, double wide) except -1:
    cdef float narrow = <float> wide
    cdef int64_t bits
    cdef int32_t few_bits
    memcpy(&bits, &wide, 8)
    memcpy(&few_bits, &narrow, 4)
    if field.code == AS_DOUBLE and -1e15 < wide < 1e15:
        put_double(out, wide)
    elif field.code == AS_FLOAT and (field.size == 8 or narrow == wide):
        put_number(out, bits if field.size == 8 else few_bits, <int> field.size)
    else:
        return False
    return True


cdef bint put_numeric(bytearray out, FieldWriter field, const char *text, Py_ssize_t size) except -1:
    """`text`: what str() gives for its Decimal."""
    cdef char groups[NUMERIC_BYTES]
    if not is_plain_numeric(text, size, <int> field.size) or (field.code == AS_GROUPS and size > NUMERIC_CHARACTERS):
        return False
    if field.code == AS_GROUPS:
        text, size = groups, binary_numeric(groups, text, size)
    put_field(out, text, size)
    return True


cdef bint put_uuid(bytearray out, FieldWriter field, const char *data, size_t size) except -1:
    cdef char shown[UUID_TEXT_BYTES]
    cdef Buffer text
    if field.code == AS_UUID:
        buffer_init(&text, shown, sizeof(shown))
        checked(moment_text(VALUE_UUID, data, size, &text))
        data, size = text.data, text.size
    put_field(out, data, size)
    return True


cdef int put_document(bytearray out, FieldWriter field, const char *text, Py_ssize_t size) except -1:
    cdef bint has_version = field.code == AS_JSONB
    cdef char *at = grown(out, 4 + has_version + size)
    store(at, has_version + size, 4)
    if has_version:
        at[4] = 1
    memcpy(at + 4 + has_version, text, size)
    return 0


cdef inline Py_ssize_t begin_array(bytearray out) except -1:
    """The elements follow as fields. Returns the start for end_array()."""
    grown(out, 4 + ARRAY_HEAD_BYTES)
    return PyByteArray_GET_SIZE(out) - 4 - ARRAY_HEAD_BYTES


cdef int end_array(bytearray out, FieldWriter field, Py_ssize_t start, Py_ssize_t count) except -1:
    cdef char storage[STACK_BYTES]
    cdef char *head = PyByteArray_AS_STRING(out) + start
    cdef const char *at = head + 4 + <int> ARRAY_HEAD_BYTES
    cdef Buffer text
    cdef Py_ssize_t size, index
    cdef bint has_null = False
    buffer_init(&text, storage, STACK_BYTES)
    try:
        for index in range(count):
            size = load(at, 4)
            has_null |= size < 0
            if field.code == AS_LIST:
                checked(buffer_byte(&text, c',' if index else c'{'))
                put_element(&text, at + 4, size)
            at += 4 + max(size, 0)
        if field.code == AS_LIST:
            checked(buffer_append(&text, b"}", 1) if count else buffer_append(&text, b"{}", 2))
            PyByteArray_Resize(out, start)
            return put_field(out, text.data, text.size)
    finally:
        buffer_free(&text)
    size = at - head - 4 if count else EMPTY_ARRAY_BYTES
    store(head, size, 4)
    store(head + 4, count > 0, 4)
    store(head + 8, has_null, 4)
    store(head + 12, field.size, 4)
    store(head + 16, count, 4)
    store(head + 20, 1, 4)
    return PyByteArray_Resize(out, start + 4 + size)


cdef int put_element(Buffer *out, const char *text, Py_ssize_t size) except -1:
    """One in the text of an array; a negative size is NULL."""
    cdef bint is_quoted = size == 0 or is_null_word(text, size)
    cdef Py_ssize_t at
    if size < 0:
        return checked(buffer_append(out, b"NULL", 4))
    for at in range(size):
        is_quoted |= text[at] in b'{},"\\ \t\n\r\f\v'
    return put_quoted(out, text, size, c'"', c'\\') if is_quoted else checked(buffer_append(out, text, size))


cdef int put_quoted(Buffer *out, const char *text, Py_ssize_t size, char quote, char escape) except -1:
    cdef Py_ssize_t start = 0, at
    checked(buffer_byte(out, quote))
    for at in range(size):
        if text[at] == quote or text[at] == escape:
            checked(buffer_append(out, text + start, at - start))
            checked(buffer_byte(out, escape))
            start = at
    checked(buffer_append(out, text + start, size - start))
    return checked(buffer_byte(out, quote))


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


cdef bint may_have_nul(const char *at, FieldWriter field, char watch) noexcept:
    """Looks at the field at `at`."""
    cdef Py_ssize_t size = max(load(at, 4), 0)
    cdef const char *end = at + 4 + size
    at += 4
    if field.code == AS_ARRAY:                               # its sizes have zeros
        at += min(size, <Py_ssize_t> ARRAY_HEAD_BYTES)
        while at < end and not may_have_nul(at, field.element, watch):
            at += 4 + max(load(at, 4), 0)
        return at < end
    if memchr(at, 0, size) != NULL:
        return True
    while watch == FOR_ESCAPES and (at := <const char *> memchr(at, c'\\', end - at)) != NULL:
        at += 1
        if end - at >= 5 and memcmp(at, b"u0000", 5) == 0:
            return True
    return False


@cython.final
cdef class FieldWriter:
    def __init__(self, int code, function, long long size=0, FieldWriter element=None):
        if (code in (AS_ARRAY, AS_LIST) and element is None) or (code in (AS_INTEGER, AS_FLOAT) and not 0 < size <= 8):
            raise ValueError("the code needs an element or a size")
        self.code, self.function, self.size, self.element = code, function, size, element


# -------------------------------------------------------------------- rows

@cython.final
cdef class Columns:
    cdef tuple columns
    cdef Py_ssize_t count

    def __cinit__(self, columns, Py_ssize_t count):
        self.columns, self.count = tuple(columns), count

    def __len__(self):
        return self.count

    def __getitem__(self, row):
        if not 0 <= row < self.count:
            raise IndexError(row)
        return tuple([column[row] for column in self.columns])


@cython.final
cdef class RowWriter:
    def __init__(self, fields, zone_now, bytes watched=None, nul_found=None):
        self.fields = tuple([<FieldWriter?> field for field in fields])
        self.watched = bytes(len(self.fields)) if watched is None else watched
        if len(self.watched) != len(self.fields) or None in self.fields:
            raise ValueError(f"{len(self.watched)} flags for {len(self.fields)} columns")
        self.zone_now, self.nul_found = zone_now, nul_found

    cpdef write(self, bytearray out, rows):
        cdef Py_ssize_t start = PyByteArray_GET_SIZE(out), size, number
        cdef bytes warning = b""
        self.zone = None
        try:
            for number in range(len(rows)):
                grown(out, 5)[0] = c'D'
                warning = self.put_row(out, rows, number, warning)
                size = PyByteArray_GET_SIZE(out) - start - 1
                store(PyByteArray_AS_STRING(out) + start + 1, size, 4)
                start += size + 1
        except BaseException:
            PyByteArray_Resize(out, start)                   # no part of a message may stay
            raise
        if warning:
            out += warning

    def bodies(self, rows, LineFormat form=None):
        cdef bytearray out = bytearray()
        cdef list bodies = []
        cdef Py_ssize_t start = 0, number
        cdef const char *at
        if form is not None and len(form.forced) != len(self.fields):
            raise ValueError(f"{len(form.forced)} flags for {len(self.fields)} columns")
        self.zone = None
        for number in range(len(rows)):
            self.put_row(out, rows, number, b"")
            at = PyByteArray_AS_STRING(out) + start
            bodies.append(at[:PyByteArray_GET_SIZE(out) - start] if form is None else form.line_of(at + 2))
            start = PyByteArray_GET_SIZE(out)
        return bodies

    cdef bytes put_row(self, bytearray out, object rows, Py_ssize_t number, bytes warning):
        """Appends the number of the fields, and these. Returns `warning`, or else that about a watched column."""
        cdef Py_ssize_t start = PyByteArray_GET_SIZE(out), count = len(self.fields), column, at
        cdef const char *watched = self.watched
        cdef bint are_columns = type(rows) is Columns
        cdef tuple items = (<Columns> rows).columns if are_columns else tuple(rows[number])
        cdef FieldWriter field
        if len(items) != count:
            raise ValueError(f"a row has {len(items)} values for {count} columns")
        store(grown(out, 2), count, 2)
        for column in range(count):
            at, field, item = PyByteArray_GET_SIZE(out), <FieldWriter> self.fields[column], items[column]
            if not are_columns:
                self.put(out, field, item)
            elif type(item) is ArrowInput:
                self.put_arrow(out, field, <ArrowInput> item, number)
            else:
                self.put(out, field, item[<object> number])
            if PyByteArray_GET_SIZE(out) - start > ROW_BYTES_MAX - 4:
                raise OverflowError("a row is too large for a message")
            if watched[column] and not warning and may_have_nul(<const char *> out + at, field, watched[column]):
                warning = self.nul_found(tuple(rows[number]), column)
        return warning

    cdef inline object own_zone(self):
        if self.zone is None:
            self.zone = self.zone_now()
        return self.zone

    # ---- Python's values

    cdef int put(self, bytearray out, FieldWriter field, object value) except -1:
        cdef Py_ssize_t size = 0
        cdef const char *text
        cdef bytes data
        if value is None:
            store(grown(out, 4), -1, 4)
            return 0
        if self.put_object(out, field, value):
            return 0
        if field.code < AS_ISO_DATE and field.code != AS_JSONB:
            data = field.function(value)
            return put_field(out, data, len(data))
        shown = field.function(value)
        text = PyUnicode_AsUTF8AndSize(shown, &size)
        return put_document(out, field, text, size) if field.code == AS_JSONB else put_field(out, text, size)

    cdef bint put_object(self, bytearray out, FieldWriter field, object value) except -1:
        """False: the function must write it."""
        cdef int code = field.code, overflow = 0
        cdef char room[TIMESTAMP_BYTES]
        cdef Buffer stored
        cdef Py_ssize_t size = 0
        cdef const char *text
        cdef long long number
        if code == AS_UTF8 and type(value) is str:
            text = PyUnicode_AsUTF8AndSize(value, &size)
            put_field(out, text, size)
        elif (code == AS_DIGITS or code == AS_INTEGER) and type(value) is int:
            number = PyLong_AsLongLongAndOverflow(value, &overflow)
            return not overflow and put_integer(out, field, number)
        elif code == AS_LETTER or code == AS_BYTE:
            put_number(out, bool(value) if code == AS_BYTE else c't' if value else c'f', 1)
        elif (code == AS_NUMERIC or code == AS_GROUPS) and type(value) is _Decimal:
            shown = text_of_decimal(value)
            text = PyUnicode_AsUTF8AndSize(shown, &size)
            return put_numeric(out, field, text, size)
        elif (code == AS_DOUBLE or code == AS_FLOAT) and type(value) is float:
            return put_float(out, field, value)
        elif code == AS_ISO_DATE and type(value) is date:
            put_field(out, room, iso_date(room, value) - room)
        elif code == AS_ISO_TIMESTAMP and type(value) is datetime:
            put_field(out, room, iso_timestamp(room, value) - room)
        elif code == AS_ISO_WITH_ZONE and type(value) is datetime and 1 < datetime_year(value) < 9999:
            put_field(out, room, iso_with_zone(room, value, self.own_zone()) - room)
        elif code == AS_DAYS and type(value) is date:
            put_number(out, days_of(value), 4)
        elif code == AS_MICROSECONDS and type(value) is datetime and datetime_tzinfo(value) in (None, get_utc()):
            put_number(out, microseconds_of(value), 8)
        elif code == AS_UUID or code == AS_UUID_BYTES:
            buffer_init(&stored, room, sizeof(room))
            scalar_append(VALUE_UUID, value, &stored)
            put_uuid(out, field, stored.data, stored.size)
        elif (code == AS_ARRAY or code == AS_LIST) and type(value) is list:
            size, items = begin_array(out), tuple(<list> value)
            for item in items:
                self.put(out, field.element, item)
            end_array(out, field, size, len(items))
        else:
            return False
        return True

    # ---- Arrow's values

    cdef int put_arrow(self, bytearray out, FieldWriter field, ArrowInput column, int64_t row) except -1:
        cdef ValueBytes value
        cdef int64_t first, stop, index
        cdef Py_ssize_t start
        if column.elements is None:
            if column.get(row, &value) and self.put_stored(out, field, value.data, value.size):
                return 0
        elif field.element is not None and column.get_span(row, &first, &stop) and first <= stop:
            start = begin_array(out)
            for index in range(first, stop):
                self.put_arrow(out, field.element, column.elements, index)
            return end_array(out, field, start, stop - first)
        return self.put(out, field, column.value(row))

    cdef bint put_stored(self, bytearray out, FieldWriter field, const char *data, size_t size) except -1:
        """Writes a value from the bytes that a record would hold. False: it takes Python's value."""
        cdef int code = field.code
        cdef char room[STACK_BYTES]
        cdef char *end
        cdef Buffer text
        cdef int64_t number
        cdef double real
        if code == AS_UTF8:
            put_field(out, data, size)
            return True
        if code == AS_DOUBLE or code == AS_FLOAT:
            checked(float_get(data, size, &real))
            return put_float(out, field, real)
        if code == AS_UUID or code == AS_UUID_BYTES:
            return put_uuid(out, field, data, size)
        if code in (AS_NUMERIC, AS_GROUPS, AS_JSON, AS_JSONB):
            buffer_init(&text, room, sizeof(room))
            try:
                if code == AS_NUMERIC or code == AS_GROUPS:
                    checked(number_text(data, size, &text))
                    return put_numeric(out, field, text.data, text.size)
                return put_stored_document(data, size, &text) and put_document(out, field, text.data, text.size) == 0
            finally:
                buffer_free(&text)
        if code in (BY_FUNCTION, BY_FUNCTION_TO_UTF8, AS_ARRAY, AS_LIST) or (
                code == AS_ISO_WITH_ZONE and self.own_zone() is not get_utc()):
            return False
        checked(int_get(data, size, &number))
        if code == AS_DIGITS or code == AS_INTEGER:
            return put_integer(out, field, number)
        if code == AS_LETTER or code == AS_BYTE:
            put_number(out, number != 0 if code == AS_BYTE else c't' if number else c'f', 1)
        elif code == AS_DAYS:
            put_number(out, number - EPOCH_DAYS, 4)
        elif code == AS_MICROSECONDS:
            put_number(out, number - EPOCH_DAYS * DAY_MICROSECONDS, 8)
        else:
            end = iso_moment(room, number, code != AS_ISO_DATE)
            memcpy(end, b"+00", 3)
            put_field(out, room, end - room + 3 * (code == AS_ISO_WITH_ZONE))
        return True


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
        while (at := self.next_marked(text, start, size)) < size:
            checked(buffer_append(&self.line, text + start, at - start))
            escape[1], start = self.marks[<uint8_t> text[at]], at + 1
            checked(buffer_append(&self.line, escape, 2 if text[at] else 4))
        return checked(buffer_append(&self.line, text + start, size - start))

    cdef inline Py_ssize_t next_marked(self, const char *text, Py_ssize_t at, Py_ssize_t size) noexcept:
        """The position of the first byte from `at` on that has a mark, or `size`. It passes eight at a time."""
        cdef const uint8_t *marks = self.marks
        cdef const uint8_t *data = <const uint8_t *> text
        while at + 8 <= size and not (
                marks[data[at]] | marks[data[at + 1]] | marks[data[at + 2]] | marks[data[at + 3]]
                | marks[data[at + 4]] | marks[data[at + 5]] | marks[data[at + 6]] | marks[data[at + 7]]):
            at += 8
        while at < size and not marks[data[at]]:
            at += 1
        return at

    cdef int put_cell(self, const char *text, Py_ssize_t size, bint is_quoted) except -1:
        cdef bytes guarded
        if self.is_formula is not None and size and text[0] in b"=+-@\t\r" and self.is_formula(text[:size]):
            guarded = b"'" + text[:size]
            text, size = guarded, size + 1
        is_quoted |= size == len(self.null) and memcmp(text, <const char *> self.null, size) == 0
        is_quoted |= size == 2 and text[0] == c'\\' and text[1] in b".N"
        if is_quoted or self.next_marked(text, 0, size) < size:
            return put_quoted(&self.line, text, size, self.quote, self.escape)
        return checked(buffer_append(&self.line, text, size))
