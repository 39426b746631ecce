"""Arrow columns as what the store keeps of rows: keys, records and index entries. The reverse of arrow_reader.

    Arrow buffers --> bytes of the values of one row --> RowFormat, ColumnIndex --> PackedPairs
                                                  \\-> RowWriter --> a transaction
                                                  \\-> ArrowInput: Python's values, or PostgreSQL's, for a result

No Python object is made for a value that is stored. The caller has converted and checked them; what Arrow has no form
for comes as a binary column of value_bytes().
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.pycapsule cimport PyCapsule_GetPointer
from libc.stdint cimport int16_t, int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from phantomdb.core._ext.codec cimport (DECIMAL_NEGATIVE, DECIMAL_POSITIVE, DECIMAL_SCALE_BIAS, PREFIX_BYTES,
                                        UUID_BYTES, UUID_TEXT_BYTES, VALUE_ARRAY, VALUE_DATE, VALUE_DECIMAL, VALUE_INT,
                                        VALUE_TIMESTAMPTZ, VALUE_UUID, Buffer, Number, buffer_append, buffer_byte,
                                        buffer_free, buffer_init, buffer_reserve, float_append, int_append, int_get,
                                        moment_get, number_append, number_get, value_append, value_to_python)
from phantomdb.core._ext.support cimport INVALID, NO_OFFSET, checked, fail, get_u64, raise_status
from phantomdb.query._ext.rows cimport ColumnIndex, PackedPairs, RowFormat, RowValues, row_values_free, row_values_init
from phantomdb.query._ext.rows.writing cimport NO_ARBITER, Operation, RowWriter, Work

from phantomdb.core.errors import CorruptionError
from phantomdb.query.errors import DatetimeOutOfRange

cdef enum Form:
    BITS, INT16, INT32, INT64, FLOAT32, FLOAT64, DECIMAL128, BYTES, UUID_TEXT, LIST

cdef enum:
    VALUE_BYTES_MAX = 48             # of a value that is not borrowed from Arrow
    SCALE_MAX = 16_383
    DECIMAL_DIGITS = 39              # of 128 bits

cdef int64_t SMALL_DECIMAL = 10 ** 18        # the limit of the short form of decimals
# by the start of a format of the C data interface
_FORMS = {b"b": BITS, b"s": INT16, b"i": INT32, b"l": INT64, b"f": FLOAT32, b"g": FLOAT64, b"d": DECIMAL128,
          b"u": BYTES, b"z": BYTES, b"tdD": INT32, b"ttu": INT64, b"tsu": INT64}


def value_bytes(int kind, list values not None):
    cdef Buffer out
    cdef list encoded = []
    buffer_init(&out, NULL, 0)
    try:
        for value in values:
            if value is not None:
                out.size = 0
                value_append(kind, value, &out)
                value = PyBytes_FromStringAndSize(out.data, out.size)
            encoded.append(value)
        return encoded
    finally:
        buffer_free(&out)


cdef int open_input(Input *column, tuple capsules, int kind, int64_t row_count, bint takes_lists=False) except -1:
    cdef ArrowSchema *schema = <ArrowSchema *> PyCapsule_GetPointer(capsules[0], "arrow_schema")
    cdef ArrowArray *array = <ArrowArray *> PyCapsule_GetPointer(capsules[1], "arrow_array")
    name, _, details = (<bytes> schema.format).partition(b":")
    is_list = name == b"+l" and kind == VALUE_ARRAY and takes_lists
    if not (is_list or name in _FORMS) or schema.dictionary != NULL or array.length != row_count or (
            name == b"d" and details.split(b",")[2:] not in ([], [b"128"])):
        raise ValueError(f"not a column of {row_count} values that rows can hold: {name.decode()}")
    column.form = LIST if is_list else UUID_TEXT if name == b"u" and kind == VALUE_UUID else _FORMS[name]
    column.scale = int(details.split(b",")[1]) if name == b"d" else 0
    column.offset = array.offset
    column.validity = <const uint8_t *> array.buffers[0] if array.null_count else NULL
    column.values = <const char *> array.buffers[1]
    column.data = <const char *> array.buffers[2] if array.n_buffers > 2 else NULL
    if column.data == NULL:                                 # NULL would mean that a value is NULL
        column.data = ""
    return 0


cdef Input *open_inputs(RowFormat form, list capsules, int64_t row_count, RowValues *values) except NULL:
    """The caller frees them, and keeps the capsules until then. `values` gets room for any row."""
    cdef Input *inputs
    cdef uint32_t i
    if len(capsules) != form.count:
        raise ValueError(f"{len(capsules)} columns for rows of {form.count}")
    inputs = <Input *> calloc(form.count + 1, sizeof(Input))
    try:
        if inputs == NULL or buffer_reserve(&values.bytes, <size_t> form.count * VALUE_BYTES_MAX) < 0:
            raise MemoryError()
        for i in range(form.count):
            open_input(&inputs[i], capsules[i], form.kinds[i], row_count)
    except BaseException:
        free(inputs)
        raise
    return inputs


cdef int put_stored_decimal(const char *p, int scale, Buffer *out) noexcept nogil:
    cdef int64_t low = <int64_t> get_u64(p), high = <int64_t> get_u64(p + 8)
    cdef char digits[DECIMAL_DIGITS]
    cdef uint128_t magnitude, rest
    cdef uint64_t part
    cdef Number number
    cdef int at = DECIMAL_DIGITS, stop
    if high == low >> 63 and -SMALL_DECIMAL < low < SMALL_DECIMAL:
        buffer_byte(out, DECIMAL_SCALE_BIAS + scale)
        return int_append(out, low)
    magnitude = <uint128_t> <uint64_t> high << 64 | <uint64_t> low
    if high < 0:
        magnitude = -magnitude
    while magnitude:                 # in parts, since a division of 128 bits takes long
        rest = magnitude // SMALL_DECIMAL if magnitude >= SMALL_DECIMAL else 0
        part, magnitude, stop = <uint64_t> (magnitude - rest * SMALL_DECIMAL), rest, at - 18
        while part or (rest and at > stop):
            at -= 1
            digits[at] = <char> (48 + part % 10)
            part //= 10
    number.form, number.exponent = DECIMAL_NEGATIVE if high < 0 else DECIMAL_POSITIVE, -scale
    number.digit_count = DECIMAL_DIGITS - at
    return number_append(out, &number, digits + at)


cdef inline int hex_digit(char digit) noexcept nogil:
    return (digit & 15) + 9 * (digit >> 6 & 1)               # without a branch, which no processor could predict


cdef int put_uuid(const char *text, size_t size, Buffer *out) noexcept nogil:
    cdef char data[UUID_BYTES]
    cdef int i
    if size != UUID_TEXT_BYTES:
        return fail(INVALID, "not the text of a uuid", NULL, <uint64_t> NO_OFFSET)
    for i in range(UUID_BYTES):
        text += i == 4 or i == 6 or i == 8 or i == 10
        data[i] = <char> (hex_digit(text[0]) << 4 | hex_digit(text[1]))
        text += 2
    return buffer_append(out, data, UUID_BYTES)


cdef inline bint is_null(const Input *column, int64_t at) noexcept nogil:
    return column.validity != NULL and not column.validity[at >> 3] >> (at & 7) & 1


cdef int read_row(const Input *columns, uint32_t count, int64_t row, RowValues *out) noexcept nogil:
    """`out.bytes` has room for all values, so it does not move."""
    cdef const Input *column
    cdef const int32_t *ends
    cdef Buffer *bytes = &out.bytes
    cdef size_t start
    cdef int64_t at
    cdef uint32_t i
    cdef int status
    bytes.size = 0
    for i in range(count):
        column, start = &columns[i], bytes.size
        at = column.offset + row
        if is_null(column, at):
            out.items[i].data, out.items[i].size = NULL, 0
            continue
        if column.form == BYTES or column.form == UUID_TEXT:
            ends = <const int32_t *> column.values + at
            if column.form == BYTES:
                out.items[i].data, out.items[i].size = column.data + ends[0], ends[1] - ends[0]
                continue
            status = put_uuid(column.data + ends[0], ends[1] - ends[0], bytes)
        elif column.form == INT32:
            status = int_append(bytes, (<const int32_t *> column.values)[at])
        elif column.form == INT64:
            status = int_append(bytes, (<const int64_t *> column.values)[at])
        elif column.form == INT16:
            status = int_append(bytes, (<const int16_t *> column.values)[at])
        elif column.form == BITS:
            status = int_append(bytes, column.values[at >> 3] >> (at & 7) & 1)
        elif column.form == FLOAT64:
            status = float_append(bytes, (<const double *> column.values)[at])
        elif column.form == FLOAT32:
            status = float_append(bytes, (<const float *> column.values)[at])
        else:
            status = put_stored_decimal(column.values + 16 * at, column.scale, bytes)
        if status < 0:
            return status
        out.items[i].data, out.items[i].size = bytes.data + start, bytes.size - start
    return 0


@cython.final
cdef class ArrowInput:
    def __cinit__(self, int kind, column, ArrowInput elements=None, scales=None):
        row_values_init(&self.values, 1)
        self.kind, self.count, self.capsules = kind, len(column), column.__arrow_c_array__()
        open_input(&self.input, self.capsules, kind, self.count, elements is not None)
        self.elements, self.scales = elements, None if scales is None else ArrowInput(VALUE_INT, scales)
        if (elements is not None and self.input.form != LIST) or (scales is not None and kind != VALUE_DECIMAL):
            raise ValueError("only lists have elements, and only numerics have scales")

    def __dealloc__(self):
        row_values_free(&self.values)
        buffer_free(&self.digits)

    def __len__(self):
        return self.count

    def __getitem__(self, int64_t row):
        return self.value(row)

    cdef bint get(self, int64_t row, ValueBytes *value) except -1:
        cdef int64_t moment
        cdef const int32_t *ends
        if not 0 <= row < self.count or self.input.form == LIST:
            raise IndexError(row)
        if self.input.form == BYTES or self.input.form == UUID_TEXT:       # Arrow checks only the first and the last
            ends = <const int32_t *> self.input.values + self.input.offset
            if not ends[0] <= ends[row] <= ends[row + 1] <= ends[self.count]:
                raise CorruptionError("the offsets of a column do not fit its values")
        checked(read_row(&self.input, 1, row, &self.values))
        value[0] = self.values.items[0]
        if value.data == NULL:
            return False
        if VALUE_DATE <= self.kind <= VALUE_TIMESTAMPTZ and self.input.form != BYTES and moment_get(
                self.kind, value.data, value.size, &moment):
            raise DatetimeOutOfRange("timestamp out of range")
        if self.scales is not None:
            self.rescale(row, value)
        return True

    cdef bint get_span(self, int64_t row, int64_t *start, int64_t *stop) except -1:
        if not 0 <= row < self.count or self.input.form != LIST:
            raise IndexError(row)
        cdef const int32_t *ends = <const int32_t *> self.input.values + self.input.offset + row
        start[0], stop[0] = ends[0], ends[1]
        return not is_null(&self.input, self.input.offset + row)

    cdef int rescale(self, int64_t row, ValueBytes *value) except -1:
        """Gives a numeric its scale, or a larger one if its value needs that."""
        cdef ValueBytes given
        cdef Number number
        cdef Buffer *digits = &self.digits
        cdef int64_t scale = 0
        if self.scales.get(row, &given):
            checked(int_get(given.data, given.size, &scale))
        if not -SCALE_MAX <= scale <= SCALE_MAX:
            raise ValueError("a numeric has an impossible scale")
        checked(number_get(value.data, value.size, &number, digits))
        if digits.size == 1 and digits.data[0] == c'0':
            number.exponent = -scale
        while number.exponent < -scale and digits.size > 1 and digits.data[digits.size - 1] == c'0':
            digits.size -= 1
            number.exponent += 1
        while number.exponent > -scale:
            checked(buffer_byte(digits, c'0'))
            number.exponent -= 1
        number.digit_count, self.values.bytes.size = digits.size, 0
        checked(number_append(&self.values.bytes, &number, digits.data))
        value.data, value.size = self.values.bytes.data, self.values.bytes.size
        return 0

    cdef object value(self, int64_t row):
        cdef ValueBytes value
        cdef int64_t start, stop, at
        if self.elements is None:
            return value_to_python(self.kind, value.data, value.size) if self.get(row, &value) else None
        if not self.get_span(row, &start, &stop):
            return None
        return [self.elements.value(at) for at in range(start, stop)]


def python_values(int kind, column, scales=None):
    cdef ArrowInput source = ArrowInput(kind, column, None, scales)
    cdef int64_t row
    return [source.value(row) for row in range(source.count)]


cdef int put_row(RowFormat form, const RowValues *values, const Buffer *key, Buffer *record,
                 PackedPairs out) noexcept nogil:
    cdef int status = form.put_record(values, record)
    if status < 0:
        return status
    return out.append(key.data + PREFIX_BYTES, key.size - PREFIX_BYTES, record.data, record.size)


cdef int put_entry(ColumnIndex index, const RowValues *values, const char *row_key, size_t row_key_size, Buffer *entry,
                   PackedPairs out) noexcept nogil:
    cdef int is_unique = index.put_entry(values, row_key, row_key_size, entry)
    if is_unique < 0:
        return is_unique
    return out.append(entry.data + PREFIX_BYTES, entry.size - PREFIX_BYTES, row_key, row_key_size if is_unique else 0)


def encode_rows(RowFormat form not None, columns, int64_t row_count, int64_t first_row_id, PackedPairs rows not None,
                indexes):
    cdef list capsules = [column.__arrow_c_array__() for column in columns]
    cdef list targets = [(None, rows), *indexes]
    cdef Input *inputs = NULL
    cdef ColumnIndex index
    cdef PackedPairs pairs
    cdef RowValues values
    cdef Buffer key, record
    cdef int64_t row
    cdef int status = 0
    row_values_init(&values, form.count)
    buffer_init(&key, NULL, 0)
    buffer_init(&record, NULL, 0)
    try:
        inputs = open_inputs(form, capsules, row_count, &values)
        for index, pairs in targets:
            if pairs is None or pairs.order != NULL:
                raise ValueError("the pairs are sorted already")
            with nogil:
                for row in range(row_count):
                    status = read_row(inputs, form.count, row, &values)
                    if status == 0:
                        key.size = 0
                        status = form.put_key(&values, first_row_id + row, &key)
                    if status == 0:
                        record.size = 0
                        status = (put_row(form, &values, &key, &record, pairs) if index is None else
                                  put_entry(index, &values, key.data + form.start_size, key.size - form.start_size,
                                            &record, pairs))
                    if status < 0:
                        break
            if status < 0:
                raise_status(status)
    finally:
        free(inputs)
        row_values_free(&values)
        buffer_free(&key)
        buffer_free(&record)


def insert_rows(RowWriter writer not None, Operation operation not None, columns, int64_t row_count,
                int64_t first_row_id, at):
    cdef list capsules = [column.__arrow_c_array__() for column in columns]
    cdef RowFormat form = writer.format
    cdef Input *inputs = NULL
    cdef Work work
    cdef int64_t row = 0
    cdef int status
    if operation.before or operation.generated or writer.view_checks:
        raise ValueError("these rows must pass through Python's values")
    writer.announce(operation)
    try:
        writer.begin(&work, True)
        inputs = open_inputs(form, capsules, row_count, &work.now)
        for row in range(row_count):
            status = read_row(inputs, form.count, row, &work.now)
            if status < 0:
                raise_status(status)
            writer.add_row(operation, first_row_id + row if form.has_hidden_key else None, NO_ARBITER, &work)
    except BaseException:
        at.row = row
        raise
    finally:
        free(inputs)
        writer.end(&work)
