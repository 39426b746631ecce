"""Reads values as PostgreSQL's clients send them, in text or binary: the parameters of Bind, and the rows of COPY.

    field --> the bytes that a record holds --> a Python value, for a parameter
                                            '-> an Arrow column, for a load

Each column has a code and a function (query/wire/fields.py). The function reads whatever the code does not,
and so raises all errors of values. No input is trusted.
"""
cimport cython
from cpython.bytes cimport PyBytes_GET_SIZE
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.stdint cimport int32_t, int64_t, uint8_t
from libc.string cimport memchr, memcmp, memcpy

from phantomdb.core._ext.support cimport checked
from phantomdb.query._ext.text cimport text_to_document
from phantomdb.core._ext.codec cimport (DAY_MICROSECONDS, MAX_DAYS, MIN_DAYS, UUID_BYTES, VALUE_ARRAY, VALUE_NULL,
                                        Buffer, buffer_append, buffer_byte, buffer_free, buffer_init, container_finish,
                                        float_append, int_append, is_utf8, number_parse, piece_end, value_append,
                                        value_to_python)

from phantomdb.query.errors import BadFileFormat, CharacterNotInRepertoire, InvalidParameterValue, QueryError
from phantomdb.query.support.encodings import decoded

cdef enum:
    FROM_FUNCTION, FROM_UTF8, FROM_INTEGER, FROM_FLOAT, FROM_BYTE, FROM_DAYS, FROM_MICROSECONDS, FROM_GROUPS
    FROM_UUID_BYTES, FROM_BYTES, FROM_JSONB, FROM_ARRAY
    FROM_DIGITS, FROM_NUMERIC, FROM_JSON, FROM_LIST, FROM_FUNCTION_OF_UTF8

cdef enum:
    SAFE_DIGITS = 18                 # cannot overflow
    NUMERIC_GROUPS = 10              # of four digits, on each side of the point, that a code takes
    VALUE_STACK_BYTES = 256
    COLUMN_BYTES_MAX = 0x7fffffff    # Arrow counts in 32 bits

READ_CALL = FROM_FUNCTION
READ_UTF8 = FROM_UTF8
READ_BINARY_INTEGER = FROM_INTEGER
READ_BINARY_FLOAT = FROM_FLOAT
READ_BINARY_BOOLEAN = FROM_BYTE
READ_BINARY_DATE = FROM_DAYS
READ_BINARY_TIMESTAMP = FROM_MICROSECONDS
READ_BINARY_NUMERIC = FROM_GROUPS
READ_BINARY_UUID = FROM_UUID_BYTES
READ_BINARY_BYTES = FROM_BYTES
READ_BINARY_JSONB = FROM_JSONB
READ_BINARY_ARRAY = FROM_ARRAY
READ_INTEGER = FROM_DIGITS
READ_NUMERIC = FROM_NUMERIC
READ_JSONB = FROM_JSON
READ_ARRAY = FROM_LIST
READ_PARSED = FROM_FUNCTION_OF_UTF8


# -------------------------------------------------------------------- values

cdef inline bint append_integer(Buffer *out, int64_t number) except -1:
    checked(int_append(out, number))
    return True


cdef inline bint put_bytes(Buffer *out, const char *data, Py_ssize_t size) except -1:
    checked(buffer_append(out, data, size))
    return True


cdef bint put_digits(Buffer *out, const char *text, Py_ssize_t size, int width) except -1:
    cdef Py_ssize_t first = size > 1 and text[0] == c'-', at
    cdef int64_t number = 0
    if not 0 < size <= SAFE_DIGITS:
        return False
    for at in range(first, size):
        if not c'0' <= text[at] <= c'9':
            return False
        number = 10 * number + (text[at] - c'0')
    number = -number if first else number
    return fits(number, width) and append_integer(out, number)


cdef bint append_float(Buffer *out, int64_t bits, Py_ssize_t size) except -1:
    cdef int32_t few_bits = <int32_t> bits
    cdef double wide
    cdef float narrow
    memcpy(&wide, &bits, 8)
    memcpy(&narrow, &few_bits, 4)
    checked(float_append(out, wide if size == 8 else narrow))
    return True


cdef inline bint put_moment(Buffer *out, int64_t number, int64_t day) except -1:
    """`day`: in the units of the number."""
    return ((MIN_DAYS - EPOCH_DAYS) * day <= number < (MAX_DAYS + 1 - EPOCH_DAYS) * day
            and append_integer(out, number + EPOCH_DAYS * day))


@cython.final
cdef class FieldReader:
    def __init__(self, int code, int kind, function, long long size=0, long long limit=-1, FieldReader element=None):
        if (code in (FROM_ARRAY, FROM_LIST) and element is None) or (
                code in (FROM_DIGITS, FROM_INTEGER, FROM_FLOAT) and not 0 < size <= 8):
            raise ValueError("the code needs an element or a size")
        self.code, self.kind, self.function = code, kind, function
        self.size, self.limit, self.element = size, limit, element

    def with_function(self, wrap):
        return FieldReader(self.code, self.kind, wrap(self.function), self.size, self.limit, self.element)

    def stored(self, const int32_t[::1] ends not None, const uint8_t[::1] texts not None,
               const uint8_t[::1] present not None):
        cdef _Column column = _Column()
        cdef Py_ssize_t row
        if ends.shape[0] != present.shape[0] + 1:
            raise ValueError("the offsets do not fit the rows")
        for row in range(present.shape[0]):
            if not 0 <= ends[row] <= ends[row + 1] <= texts.shape[0]:
                raise ValueError("the offsets do not fit the texts")
            if present[row]:
                column.put(self, <const char *> &texts[ends[row]] if ends[row] < ends[row + 1] else <const char *> b"",
                           ends[row + 1] - ends[row])
            column.end_value(present[row])
        return column.buffers()

    cdef object value(self, const char *data, Py_ssize_t size):
        cdef char storage[VALUE_STACK_BYTES]
        cdef Buffer stored
        if self.code == FROM_UTF8 and self.is_text(data, size):
            return PyUnicode_DecodeUTF8(data, size, NULL)
        buffer_init(&stored, storage, VALUE_STACK_BYTES)
        try:
            if self.put(data, size, &stored):
                return value_to_python(self.kind, stored.data, stored.size)
        finally:
            buffer_free(&stored)
        return by_function(self, data, size)

    cdef bint is_text(self, const char *data, Py_ssize_t size) noexcept:
        return not 0 <= self.limit < size and memchr(data, 0, size) == NULL and is_utf8(data, size)

    cdef bint put(self, const char *data, Py_ssize_t size, Buffer *out) except -1:
        """Appends the value as a record holds it. False: the function must read it, and `out` may have a part."""
        cdef int code = self.code
        if code == FROM_UTF8:
            return self.is_text(data, size) and put_bytes(out, data, size)
        if code == FROM_DIGITS:
            return put_digits(out, data, size, <int> self.size)
        if code == FROM_INTEGER:
            return size == self.size and append_integer(out, load(data, <int> size))
        if code == FROM_FLOAT:
            return size == self.size and append_float(out, load(data, <int> size), size)
        if code == FROM_BYTE:
            return size == 1 and append_integer(out, data[0] != 0)
        if code == FROM_DAYS:
            return size == 4 and put_moment(out, load(data, 4), 1)
        if code == FROM_MICROSECONDS:
            return size == 8 and put_moment(out, load(data, 8), DAY_MICROSECONDS)
        if code == FROM_UUID_BYTES or code == FROM_BYTES:
            return (code == FROM_BYTES or size == UUID_BYTES) and put_bytes(out, data, size)
        if code == FROM_GROUPS:
            return self.put_groups(data, size, out)
        if code == FROM_NUMERIC:
            return self.put_numeric(data, size, out)
        return code not in (FROM_FUNCTION, FROM_FUNCTION_OF_UTF8) and size > 1 and self.put_container(data, size, out)

    cdef bint put_numeric(self, const char *text, Py_ssize_t size, Buffer *out) except -1:
        """Takes digits with a point that need no rounding, but no negative zero."""
        cdef Py_ssize_t first = size > 0 and text[0] == c'-', point = size, whole = 0, at
        cdef bint is_zero = True
        if not first < size <= 8 * NUMERIC_GROUPS + 2:
            return False
        for at in range(first, size):
            if text[at] == c'.' and point == size and first < at < size - 1:
                point = at
            elif c'0' <= text[at] <= c'9':
                is_zero &= text[at] == c'0'
                whole += point == size and not is_zero
            else:
                return False
        if (first and is_zero) or 0 <= self.limit < whole or self.size not in (ANY_SCALE, max(size - point - 1, 0)):
            return False
        checked(number_parse(text, size, out))
        return True

    cdef bint put_groups(self, const char *data, Py_ssize_t size, Buffer *out) except -1:
        """A binary numeric: the count of its groups, the weight of the first, the sign, the scale, the groups."""
        cdef char text[8 * NUMERIC_GROUPS + 8]
        cdef char *at = text
        cdef int group, index, power
        if size < 8:
            return False
        cdef int count = load(data, 2), weight = load(data + 2, 2), sign = load(data + 4, 2), scale = load(data + 6, 2)
        cdef int groups_after = (scale + 3) // 4
        if (size != 8 + 2 * count or weight >= NUMERIC_GROUPS or not 0 <= scale <= 4 * NUMERIC_GROUPS
                or sign not in (0, NEGATIVE_SIGN) or (count and weight - count + 1 < -groups_after)):
            return False
        at[0] = c'-'
        at += sign != 0
        for power in range(max(weight, 0), -groups_after - 1, -1):
            index = weight - power
            group = load(data + 8 + 2 * index, 2) if 0 <= index < count else 0
            if not 0 <= group <= 9999:
                return False
            at[0], at[1] = c'0' + group // 1000, c'0' + group // 100 % 10
            at[2], at[3], at[4] = c'0' + group // 10 % 10, c'0' + group % 10, c'.'
            at += 4 + (power == 0 and scale > 0)
        return self.put_numeric(text, at - text - (4 * groups_after - scale), out)

    cdef bint put_container(self, const char *data, Py_ssize_t size, Buffer *out) except -1:
        """A document or an array, of at least two bytes."""
        cdef char storage[VALUE_STACK_BYTES]
        cdef Buffer ends
        cdef size_t start = out.size
        cdef Py_ssize_t head = self.code == FROM_JSONB         # its version
        buffer_init(&ends, storage, VALUE_STACK_BYTES)
        try:
            if self.code == FROM_JSON or self.code == FROM_JSONB:
                return ((not head or data[0] == 1) and is_utf8(data, size)
                        and text_to_document(data + head, size - head, out, &ends) >= 0)
            if self.code == FROM_LIST and not self.put_list(data, data + size - 1, out, &ends):
                return False
            if self.code == FROM_ARRAY and not self.put_array(data, data + size, out, &ends):
                return False
            checked(container_finish(out, start, VALUE_ARRAY, &ends, 0))
            return True
        finally:
            buffer_free(&ends)

    cdef bint put_element(self, const char *data, Py_ssize_t size, Buffer *out, size_t start, Buffer *ends) except -1:
        """`data` is NULL for a NULL."""
        checked(buffer_byte(out, VALUE_NULL if data == NULL else self.element.kind))
        if data != NULL and not self.element.put(data, size, out):
            return False
        checked(piece_end(out, start, ends))
        return True

    cdef bint put_list(self, const char *at, const char *end, Buffer *out, Buffer *ends) except -1:
        """The text of an array without backslashes, and without blanks outside of quotes. `end`: its last byte."""
        cdef size_t start = out.size
        cdef const char *text
        cdef bint is_quoted, is_null
        if at[0] != c'{' or end[0] != c'}':
            return False
        if at + 1 == end:
            return True
        while at < end:
            is_quoted = at[1] == c'"'
            text = at = at + 1 + is_quoted
            while at < end and at[0] not in b'"\\' and (is_quoted or (<uint8_t> at[0] > 32 and at[0] not in b"{},")):
                at += 1
            if (at[0] != c'"' if is_quoted else at == text) or (at + is_quoted < end and at[<int> is_quoted] != c','):
                return False
            is_null = not is_quoted and is_null_word(text, at - text)
            if not self.put_element(<const char *> NULL if is_null else text, at - text, out, start, ends):
                return False
            at += is_quoted
        return True

    cdef bint put_array(self, const char *at, const char *end, Buffer *out, Buffer *ends) except -1:
        """A binary array of one dimension that begins at 1."""
        cdef size_t start = out.size
        cdef int64_t count, size
        if (end - at < ARRAY_HEAD_BYTES or load(at, 4) != 1 or load(at + 8, 4) != self.size
                or (count := load(at + 12, 4)) <= 0 or load(at + 16, 4) != 1):
            return False
        at += <int> ARRAY_HEAD_BYTES
        for _ in range(count):
            if end - at < 4 or not -1 <= (size := load(at, 4)) <= end - at - 4:
                return False
            if not self.put_element(<const char *> NULL if size < 0 else at + 4, size, out, start, ends):
                return False
            at += 4 + max(size, 0)
        return at == end


cdef object by_function(FieldReader field, const char *data, Py_ssize_t size):
    if field.code < FROM_DIGITS:
        return field.function(data[:size])
    if memchr(data, 0, size) == NULL and is_utf8(data, size):
        return field.function(PyUnicode_DecodeUTF8(data, size, NULL))
    return field.function(decoded(data[:size]))


cdef tuple readers_of(object fields):
    cdef tuple readers = tuple(fields)
    for reader in readers:
        if type(reader) is not FieldReader:
            raise TypeError("a FieldReader is expected")
    return readers


@cython.final
cdef class ValueReader:
    def __init__(self, fields):
        self.fields = readers_of(fields)

    cpdef list read(self, list raw):
        cdef list values = []
        cdef bytes data
        if len(raw) != len(self.fields):
            raise ValueError(f"{len(raw)} values for {len(self.fields)} parameters")
        for data in raw:
            field = <FieldReader> self.fields[len(values)]
            values.append(None if data is None else field.value(data, PyBytes_GET_SIZE(data)))
        return values

    cpdef list read_bound(self, bytes values):
        cdef list read = [None] * len(self.fields)
        cdef const char *at = values
        cdef const char *end = at + len(values)
        cdef Py_ssize_t i, size
        for i in range(len(read)):
            if end - at < 4 or (size := load(at, 4)) > end - at - 4:
                raise ValueError(f"too few values for {len(read)} parameters")
            if size >= 0:
                read[i] = (<FieldReader> self.fields[i]).value(at + 4, size)
            at += 4 + max(size, 0)
        return read


# -------------------------------------------------------------------- rows of COPY

@cython.final
cdef class _Column:
    """An Arrow column of texts or bytes that is being written. Each value is appended to `data`, and then ended."""

    cdef Buffer validity, ends, data
    cdef Py_ssize_t count

    def __cinit__(self):
        put_bytes(&self.ends, b"\0\0\0\0", 4)

    def __dealloc__(self):
        buffer_free(&self.validity)
        buffer_free(&self.ends)
        buffer_free(&self.data)

    cdef int put(self, FieldReader field, const char *data, Py_ssize_t size) except -1:
        cdef size_t start = self.data.size
        if field.put(data, size, &self.data):
            return 0
        self.data.size = start
        return value_append(field.kind, by_function(field, data, size), &self.data)

    cdef int end_value(self, bint is_present) except -1:
        cdef int32_t end = <int32_t> self.data.size
        if self.data.size > COLUMN_BYTES_MAX:
            raise BadFileFormat(f"a row of more than {<int> COLUMN_BYTES_MAX:,} bytes")
        if self.count & 7 == 0:
            checked(buffer_byte(&self.validity, 0))
        self.validity.data[self.count >> 3] |= (is_present != 0) << (self.count & 7)
        self.count += 1
        return checked(buffer_append(&self.ends, <char *> &end, 4))

    cdef tuple buffers(self):
        return bytes_in(&self.validity), bytes_in(&self.ends), bytes_in(&self.data)


cdef bytes bytes_in(const Buffer *buffer):
    return buffer.data[:buffer.size] if buffer.size else b""


cdef const char *row_end(const char *at, const char *end, Py_ssize_t width) except? NULL:
    """Where the binary row at `at` ends. NULL: it is not complete."""
    cdef int64_t size
    if end - at < 2:
        return NULL
    if load(at, 2) & 0xffff != width:
        raise BadFileFormat(f"row field count is {load(at, 2) & 0xffff}, expected {width}")
    at += 2
    for _ in range(width):
        if end - at < 4 or (size := load(at, 4)) > end - at - 4:
            return NULL
        if size < -1:
            raise BadFileFormat("invalid field size")
        at += 4 + max(size, 0)
    return at


def binary_rows(bytes block not None, fields, Py_ssize_t first, Py_ssize_t most):
    cdef tuple readers = readers_of(fields), columns = tuple([_Column() for _ in readers])
    cdef const char *start = block
    cdef const char *at = start
    cdef const char *end = start + len(block)
    cdef Py_ssize_t count = 0, index, size
    try:
        while count < most and (end - at < 2 or load(at, 2) != -1) and row_end(at, end, len(readers)) != NULL:
            at += 2
            for index in range(len(readers)):
                size = load(at, 4)
                if size >= 0:
                    (<_Column> columns[index]).put(<FieldReader> readers[index], at + 4, size)
                (<_Column> columns[index]).end_value(size >= 0)
                at += 4 + max(size, 0)
            count += 1
    except QueryError as error:
        error.args = (f"row {first + count}: {error}",)
        raise
    return [(<_Column> column).buffers() for column in columns], count, at - start


cdef inline int digit_of(char letter) noexcept:
    """Of a hexadecimal digit; 16 for anything else."""
    return letter - c'0' if c'0' <= letter <= c'9' else (letter | 32) - c'a' + 10 if c'a' <= letter | 32 <= c'f' else 16


cdef int put_unescaped(const char *at, const char *end, Buffer *out) except -1:
    """A hexadecimal or octal escape is one byte of UTF-8, not a character. No backslash is the last byte."""
    cdef const char *letters = b"btnvfr"                     # of the bytes from 8 on
    cdef const char *found
    cdef const char *last
    cdef int base, byte
    while (found := <const char *> memchr(at, c'\\', end - at)) != NULL:
        put_bytes(out, at, found - at)
        at = found + 1
        base = 8 if digit_of(at[0]) < 8 else 16 if at[0] == c'x' and at + 1 < end and digit_of(at[1]) < 16 else 0
        if base:
            last, byte = at + 2, 0
            at += base == 16
            while at < end and at <= last and digit_of(at[0]) < base:
                byte = byte * base + digit_of(at[0])
                at += 1
        else:
            found = <const char *> memchr(letters, at[0], 6)
            byte = at[0] if found == NULL else 8 + found - letters
            at += 1
        checked(buffer_byte(out, byte))
    return put_bytes(out, at, end - at)


cdef inline bint is_escaped(const char *start, const char *at) noexcept:
    """Whether an odd number of backslashes stands before `at`."""
    cdef const char *first = at
    while first > start and (first - 1)[0] == c'\\':
        first -= 1
    return (at - first) % 2


cdef inline const char *find_unescaped(const char *start, const char *end, char byte) noexcept:
    """`end` if there is none. An escaped one that is the last byte counts, too."""
    cdef const char *found = <const char *> memchr(start, byte, end - start)
    while found != NULL and found + 1 < end and is_escaped(start, found):
        found = <const char *> memchr(found + 1, byte, end - found - 1)
    return end if found == NULL else found


cdef int put_line(const char *at, const char *end, char delimiter, bytes null, tuple columns, object names) except -1:
    """An empty field too many at the end is passed over."""
    cdef const char *text
    cdef Py_ssize_t count = 0
    cdef size_t start
    cdef bint has_escapes, is_null, is_sound = True
    cdef _Column column
    if is_escaped(at, end):
        raise BadFileFormat("a backslash ends the row; write \\n or \\r for a line break there")
    if find_unescaped(at, end, c'\r') != end:
        raise BadFileFormat("literal carriage return found in data")
    if not is_utf8(at, end - at):
        raise CharacterNotInRepertoire("invalid byte sequence for encoding UTF8")
    while count < len(columns):
        if at > end:
            raise BadFileFormat(f'missing data for column "{names[<object> count]}"')
        text, has_escapes, column = at, False, <_Column> columns[count]
        while at < end and at[0] != delimiter:
            if at[0] == c'\\':                               # it is not the last byte, since those come in pairs
                has_escapes = True
                at += 1
            at += 1
        is_null = at - text == len(null) and memcmp(text, <const char *> null, len(null)) == 0
        if has_escapes and not is_null:
            start = column.data.size
            put_unescaped(text, at, &column.data)
            is_sound &= is_utf8(column.data.data + start, column.data.size - start)
        elif not is_null:
            put_bytes(&column.data, text, at - text)
        column.end_value(not is_null)
        at += 1
        count += 1
    if at < end:
        raise BadFileFormat("extra data after last expected column")
    if not is_sound:
        raise CharacterNotInRepertoire("invalid byte sequence for encoding UTF8")
    return 0


def text_rows(bytes block not None, form, names, Py_ssize_t first):
    cdef bytes delimiter = form.delimiter.encode(), null = form.null.encode()
    cdef tuple columns = tuple([_Column() for _ in names])
    cdef const char *at = block
    cdef const char *end = at + len(block)
    cdef const char *stop
    cdef Py_ssize_t count = 0, size
    cdef bint is_ended = False
    if len(delimiter) != 1 or delimiter == b"\\":
        raise InvalidParameterValue("the delimiter must be a single one-byte character, and no backslash")
    try:
        while at < end:
            stop = find_unescaped(at, end, c'\n')
            size = stop - at - (stop > at and (stop - 1)[0] == c'\r')
            if size == 2 and at[0] == c'\\' and at[1] == c'.':
                is_ended = True
                break
            put_line(at, at + size, delimiter[0], null, columns, names)
            at, count = stop + 1, count + 1
    except QueryError as error:
        error.args = (f"line {first + count}: {error}",)
        raise
    return [(<_Column> column).buffers() for column in columns], count, is_ended
