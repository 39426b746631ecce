"""Records: the fields of a row, each readable without the others.

    count and flags | bitmap of NULLs, if any | ends of the fields but the last | values, back to back

Ends are 1, 2 or 4 bytes wide, so a record of short fields spends a byte on each. A record may have fewer fields than
its table has columns now: those were added later, and readers are told so.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_New, PyTuple_SET_ITEM
from libc.stdint cimport uint8_t, uint16_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy, memset

from phantomdb.core._ext.support import WrongType
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, TOO_LARGE, checked, fail, put_u16, put_u32, raise_status

cdef enum:
    RECORD_STACK_BYTES = 1024
    STACK_FIELDS = 128


cdef int value_append(int kind, object value, Buffer *out) except -1:
    cdef int overflow = 0
    if kind == VALUE_INT and type(value) is int:
        number = PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            return checked(int_append(out, number))
    return scalar_append(kind, value, out) if kind <= VALUE_UUID else container_append(kind, value, out)


cdef int container_append(int kind, object value, Buffer *out) except -1:
    if kind == VALUE_ARRAY and not isinstance(value, (list, tuple)):
        raise WrongType(f"a value must be a list, not {type(value).__name__} ({value!r:.80})")
    try:
        return document_append(None if value is json_null() else value, out)
    except Exception:
        if kind == VALUE_ARRAY and has_json_null(value):
            raise json_null().refusal_in_array() from None
        raise


cdef bint has_json_null(object items) except -1:
    for item in items:
        if item is json_null() or (isinstance(item, (list, tuple)) and has_json_null(item)):
            return True
    return False


cdef object value_to_python(int kind, const char *p, size_t size):
    cdef object value
    if kind <= VALUE_UUID or kind > VALUE_ANY:
        return scalar_to_python(kind, p, size)
    value = document_to_python(p, size)
    if value is None:
        value = json_null()
    if kind == VALUE_ARRAY and not isinstance(value, list):
        raise_status(fail(CORRUPTION, "an array column holds another kind of value", NULL, <uint64_t> NO_OFFSET))
    return value


cdef int row_values(const uint8_t *kinds, tuple row, uint32_t count, ValueBytes *out, Buffer *bytes) except -1:
    cdef size_t start
    cdef const char *p
    cdef uint32_t i
    bytes.size = 0
    for i in range(count):
        value = <object> PyTuple_GET_ITEM(row, i)
        start = bytes.size
        if value is not None:
            value_append(kinds[i], value, bytes)
        out[i].data, out[i].size = NULL if value is None else bytes.data, bytes.size - start
    p = bytes.data                                          # the buffer may have moved while it grew
    for i in range(count):
        if out[i].data != NULL:
            out[i].data = p
            p += out[i].size
    return 0


cdef int record_put(const ValueBytes *fields, uint32_t count, Buffer *out) noexcept nogil:
    cdef size_t size = 0, largest = 0, header = 1           # `largest`: the end of the last field but one
    cdef bint has_nulls = False
    cdef uint8_t *nulls
    cdef char *ends
    cdef char *p
    cdef uint32_t i
    cdef int shift, status
    for i in range(count):
        largest = size
        has_nulls |= fields[i].data == NULL
        size += fields[i].size
    if size > <uint32_t> 0xFFFFFFFF:
        return fail(TOO_LARGE, "a record is larger than 4 GiB", NULL, <uint64_t> NO_OFFSET)
    shift = 0 if largest < 256 else 1 if largest < 65536 else 2
    if count >= RECORD_LONG_COUNT:
        header += 2
    if has_nulls:
        header += (count + 7) // 8
    if count:
        header += <size_t> (count - 1) << shift
    status = buffer_reserve(out, header + size)
    if status < 0:
        return status
    p = out.data + out.size
    out.size += header + size
    p[0] = <char> (shift | (RECORD_HAS_NULLS if has_nulls else 0)
                   | (count if count < RECORD_LONG_COUNT else RECORD_LONG_COUNT) << RECORD_COUNT_SHIFT)
    ends = p + 1
    if count >= RECORD_LONG_COUNT:
        put_u16(ends, count)
        ends += 2
    if has_nulls:
        nulls = <uint8_t *> ends
        ends += (count + 7) // 8
        memset(nulls, 0, (count + 7) // 8)
        for i in range(count):
            if fields[i].data == NULL:
                nulls[i >> 3] |= 1 << (i & 7)
    p += header
    size = 0
    for i in range(count):
        if fields[i].size:
            memcpy(p + size, fields[i].data, fields[i].size)
            size += fields[i].size
        if i + 1 == count:
            break
        if shift == 0:
            ends[i] = <char> size
        elif shift == 1:
            put_u16(ends + 2 * i, <uint16_t> size)
        else:
            put_u32(ends + 4 * <size_t> i, <uint32_t> size)
    return 0


cdef class RecordCodec:
    """Rows of columns of these kinds (query/values Kind, BOOL .. ANY)."""

    def __cinit__(self, kinds):
        cdef uint32_t i
        self.kinds = tuple(int(kind) for kind in kinds)
        if len(self.kinds) > MAX_FIELDS:
            raise ValueError(f"a record has at most {MAX_FIELDS} fields")
        self.count = len(self.kinds)
        self.kind_array = <uint8_t *> malloc(self.count + 1)
        if self.kind_array == NULL:
            raise MemoryError()
        for i in range(self.count):
            if not VALUE_BOOL <= self.kinds[i] <= VALUE_ANY:
                raise ValueError(f"not a kind of stored value: {self.kinds[i]}")
            self.kind_array[i] = self.kinds[i]

    def __dealloc__(self):
        free(self.kind_array)

    cdef int append(self, object values, Buffer *out) except -1:
        cdef ValueBytes stack[STACK_FIELDS]
        cdef ValueBytes *fields = stack
        cdef char storage[RECORD_STACK_BYTES]
        cdef Buffer bytes
        cdef tuple row = values if type(values) is tuple else tuple(values)
        if len(row) != self.count:
            raise ValueError(f"{len(row)} values for a record of {self.count} fields")
        if self.count > STACK_FIELDS:
            fields = <ValueBytes *> malloc(self.count * sizeof(ValueBytes))
            if fields == NULL:
                raise MemoryError()
        buffer_init(&bytes, storage, RECORD_STACK_BYTES)
        try:
            row_values(self.kind_array, row, self.count, fields, &bytes)
            return checked(record_put(fields, self.count, out))
        finally:
            buffer_free(&bytes)
            if fields != stack:
                free(fields)

    def encode(self, values):
        """The record of a list or tuple of values, None for NULL."""
        cdef char storage[RECORD_STACK_BYTES]
        cdef Buffer out
        buffer_init(&out, storage, RECORD_STACK_BYTES)
        try:
            self.append(values, &out)
            return PyBytes_FromStringAndSize(out.data, out.size)
        finally:
            buffer_free(&out)

    def decode(self, data, defaults=None):
        """All values. Fields the record was written without come from `defaults` (as many as kinds), or are None."""
        cdef Input source
        cdef Record record
        cdef const char *p
        cdef size_t size
        cdef uint32_t i
        cdef int state
        cdef tuple row
        cdef object value
        if defaults is not None and len(defaults) != self.count:
            raise ValueError(f"{len(defaults)} defaults for a record of {self.count} fields")
        input_open(&source, data, "a record")
        try:
            self.open(&source, &record)
            row = PyTuple_New(self.count)
            for i in range(self.count):
                state = record_get(&record, i, &p, &size)
                if state == FIELD_VALUE:
                    value = value_to_python(self.kind_array[i], p, size)
                elif state == FIELD_NULL:
                    value = None
                elif state == FIELD_MISSING:
                    value = None if defaults is None else defaults[i]
                else:
                    raise_status(state)
                Py_INCREF(value)
                PyTuple_SET_ITEM(row, i, value)
            return row
        finally:
            input_close(&source)

    cdef int open(self, const Input *source, Record *record) except -1:
        checked(record_open(source.data, source.size, record))
        if record.count > self.count:
            checked(fail(CORRUPTION, "a record has more fields than its table", NULL, <uint64_t> NO_OFFSET))
        return 0

    def field(self, data, uint32_t index, missing=None):
        """One value; `missing` where the record was written without it."""
        cdef Input source
        cdef Record record
        cdef const char *p
        cdef size_t size
        cdef int state
        if index >= self.count:
            raise IndexError(f"field {index} of a record of {self.count}")
        input_open(&source, data, "a record")
        try:
            self.open(&source, &record)
            state = record_get(&record, index, &p, &size)
            checked(state)
            if state == FIELD_VALUE:
                return value_to_python(self.kind_array[index], p, size)
            return None if state == FIELD_NULL else missing
        finally:
            input_close(&source)

    def field_count(self, data):
        """How many fields the record was written with."""
        cdef Input source
        cdef Record record
        input_open(&source, data, "a record")
        try:
            self.open(&source, &record)
            return record.count
        finally:
            input_close(&source)
