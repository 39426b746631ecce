"""Arrow columns as what the store keeps of rows: keys, records and index entries. The reverse of arrow_reader.

    Arrow buffers --> bytes of the values of one row --> RowFormat, ColumnIndex --> PackedPairs
                                                  \\-> RowWriter --> a transaction
                                                  \\-> Python's values, for a result

No Python object is made for a value that is stored. The caller has converted and checked them; what Arrow has no form
for comes as a binary column of value_bytes().
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.pycapsule cimport PyCapsule_GetPointer
from libc.stdint cimport int16_t, int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from ...storage.keys cimport PREFIX_BYTES
from ...storage.platform cimport get_u64
from ...storage.status cimport INVALID, NO_OFFSET, checked, fail, raise_status
from ...values.record cimport value_append, value_to_python
from ...values.scalars cimport (Buffer, DECIMAL_NEGATIVE, DECIMAL_POSITIVE, DECIMAL_SCALE_BIAS, Number, UUID_TEXT_BYTES,
                                VALUE_DATE, VALUE_TIMESTAMPTZ, VALUE_UUID, buffer_byte, buffer_free, buffer_init,
                                buffer_reserve, float_append, int_append, moment_get, number_append)
from .column cimport ArrowArray, ArrowSchema
from ..packed_pairs cimport PackedPairs
from ..row_format cimport ColumnIndex, RowFormat, RowValues, row_values_free, row_values_init
from ..row_writer cimport NO_ARBITER, RowWriter, Work
from ..write_rules cimport Operation

cdef extern from *:
    ctypedef unsigned long long uint128_t "unsigned __int128"

cdef enum Form:
    BITS, INT16, INT32, INT64, FLOAT32, FLOAT64, DECIMAL128, BYTES, UUID_TEXT

cdef enum:
    VALUE_BYTES_MAX = 48             # of a value that is not borrowed from Arrow
    DECIMAL_DIGITS = 39              # of 128 bits

cdef int64_t SMALL_DECIMAL = 10 ** 18        # the limit of the short form of decimals
# by the start of a format of the C data interface
_FORMS = {b"b": BITS, b"s": INT16, b"i": INT32, b"l": INT64, b"f": FLOAT32, b"g": FLOAT64, b"d": DECIMAL128,
          b"u": BYTES, b"z": BYTES, b"tdD": INT32, b"ttu": INT64, b"tsu": INT64}

cdef struct Input:
    int form
    int scale
    int64_t offset
    const uint8_t *validity          # NULL: no value is NULL
    const char *values               # or offsets
    const char *data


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


cdef int open_input(Input *column, tuple capsules, int kind, int64_t row_count) except -1:
    cdef ArrowSchema *schema = <ArrowSchema *> PyCapsule_GetPointer(capsules[0], "arrow_schema")
    cdef ArrowArray *array = <ArrowArray *> PyCapsule_GetPointer(capsules[1], "arrow_array")
    name, _, details = (<bytes> schema.format).partition(b":")
    if name not in _FORMS or schema.dictionary != NULL or array.length != row_count or (
            name == b"d" and details.split(b",")[2:] not in ([], [b"128"])):
        raise ValueError(f"not a column of {row_count} values that rows can hold: {name.decode()}")
    column.form = UUID_TEXT if name == b"u" and kind == VALUE_UUID else _FORMS[name]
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


cdef int put_decimal(const char *p, int scale, Buffer *out) noexcept nogil:
    cdef int64_t low = <int64_t> get_u64(p), high = <int64_t> get_u64(p + 8)
    cdef char digits[DECIMAL_DIGITS]
    cdef uint128_t magnitude
    cdef Number number
    cdef int i
    if high == low >> 63 and -SMALL_DECIMAL < low < SMALL_DECIMAL:
        buffer_byte(out, DECIMAL_SCALE_BIAS + scale)
        return int_append(out, low)
    magnitude = <uint128_t> <uint64_t> high << 64 | <uint64_t> low
    if high < 0:
        magnitude = -magnitude
    for i in range(DECIMAL_DIGITS - 1, -1, -1):
        digits[i] = <char> (48 + magnitude % 10)
        magnitude //= 10
    number.form, number.exponent = DECIMAL_NEGATIVE if high < 0 else DECIMAL_POSITIVE, -scale
    number.digit_count = DECIMAL_DIGITS
    return number_append(out, &number, digits)


cdef inline int hex_digit(char digit) noexcept nogil:
    return (digit & 15) + (9 if digit > 57 else 0)


cdef int put_uuid(const char *text, size_t size, Buffer *out) noexcept nogil:
    cdef size_t i = 0
    if size != UUID_TEXT_BYTES:
        return fail(INVALID, "not the text of a uuid", NULL, <uint64_t> NO_OFFSET)
    while i < size:
        i += i == 8 or i == 13 or i == 18 or i == 23
        buffer_byte(out, hex_digit(text[i]) << 4 | hex_digit(text[i + 1]))
        i += 2
    return 0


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
        if column.validity != NULL and not column.validity[at >> 3] >> (at & 7) & 1:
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
            status = put_decimal(column.values + 16 * at, column.scale, bytes)
        if status < 0:
            return status
        out.items[i].data, out.items[i].size = bytes.data + start, bytes.size - start
    return 0


def python_values(int kind, column):
    cdef tuple capsules = column.__arrow_c_array__()
    cdef bint is_moment = VALUE_DATE <= kind <= VALUE_TIMESTAMPTZ
    cdef list objects = []
    cdef Input source
    cdef RowValues values
    cdef int64_t row, moment
    open_input(&source, capsules, kind, len(column))
    row_values_init(&values, 1)
    try:
        for row in range(len(column)):
            checked(read_row(&source, 1, row, &values))
            if values.items.data == NULL:
                objects.append(None)
            elif is_moment and source.form != BYTES and moment_get(kind, values.items.data, values.items.size, &moment):
                raise OverflowError("a year is out of range")
            else:
                objects.append(value_to_python(kind, values.items.data, values.items.size))
        return objects
    finally:
        row_values_free(&values)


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
