"""Known statements, from the client's bytes to those of the answer.

    Query "SELECT a FROM t WHERE id = 7"          ->  its shape and constants  ->  a fast statement  ->  DataRow, ...
    [Parse] Bind [Describe] Execute Sync          ->  its formats and values   ---^

It takes only bytes that are exactly one such request, and neither fails nor waits. Everything else is left to
backend.py, and nothing has happened then.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memchr, memcmp, memcpy

from .fields cimport RowWriter, ValueReader, bind_fields, digits_of, grown, load, store

cdef enum:
    HEAD_BYTES = 5
    READ_BYTES_MAX = 1 << 14         # of a request
    CHANGE_BYTES_MAX = 4096          # large values are synced at once, and that takes time
    DIGITS_BYTES = 24

cdef bytes PARSE_COMPLETE = b"1\0\0\0\4", BIND_COMPLETE = b"2\0\0\0\4", SUSPENDED = b"s\0\0\0\4"
cdef bytes IDLE = b"Z\0\0\0\5I", IN_TRANSACTION = b"Z\0\0\0\5T"
cdef bytes DESCRIBE_PORTAL = b"D\0\0\0\6P\0", EXECUTE = b"E\0\0\0\x09\0", SYNC = b"S\0\0\0\4"


@cython.final
cdef class Known:
    cdef object run
    cdef bint is_change, needs_context
    cdef tuple places
    cdef RowWriter writer
    cdef bytes head, tag
    cdef readonly long epoch
    cdef public object source
    cdef public ValueReader reader

    def __init__(self, run, bint is_change, tuple places not None, RowWriter writer, bytes head not None,
                 bytes tag not None, bint needs_context, long epoch):
        self.run, self.is_change, self.places, self.writer = run, is_change, places, writer
        self.head, self.tag, self.needs_context, self.epoch = head, tag, needs_context, epoch


cdef inline int append(bytearray out, bytes data) except -1:
    memcpy(grown(out, PyBytes_GET_SIZE(data)), PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))
    return 0


cdef inline bint skip(const char **at, const char *end, bytes expected) noexcept:
    """Moves past these bytes, if they come next."""
    cdef Py_ssize_t size = PyBytes_GET_SIZE(expected)
    if end - at[0] < size or memcmp(at[0], PyBytes_AS_STRING(expected), size):
        return False
    at[0] += size
    return True


cdef inline const char *end_of(const char *at, const char *end, char letter) noexcept:
    """Where the message at `at` ends. NULL: it has another letter, or is not complete."""
    cdef long long size
    if end - at < HEAD_BYTES or at[0] != letter:
        return NULL
    size = load(at + 1, 4)
    return at + 1 + size if 4 <= size < end - at else NULL


cdef bint has_shape_of(list constants, Known known) except -1:
    """Whether the constants are those that the statement was learned with; its values need only have their classes."""
    cdef list learned = known.source
    cdef Py_ssize_t i, free = 0
    if len(constants) != len(learned):
        return False
    for i in range(len(constants)):
        if type(constants[i]) is not type(learned[i]):
            return False
        if free < len(known.places) and known.places[free] == i:
            free += 1
        elif constants[i] != learned[i] or (type(learned[i]) is not int and str(constants[i]) != str(learned[i])):
            return False
    return True


cdef class QuickQueries:
    cdef object session, prepared_class, lift, context
    cdef dict named, portals
    cdef public object unnamed
    cdef readonly dict parsed, texts, shapes
    cdef readonly long epoch
    cdef public bint is_ready

    def __init__(self, session, dict named not None, dict portals not None, prepared_class, lift, context):
        self.session, self.named, self.portals = session, named, portals
        self.prepared_class, self.lift, self.context = prepared_class, lift, context
        self.parsed, self.texts, self.shapes = {}, {}, {}

    def forget(self):
        self.epoch += 1
        self.parsed.clear()
        self.texts.clear()
        self.shapes.clear()

    def answer(self, bytes data not None):
        cdef const char *at = PyBytes_AS_STRING(data)
        cdef Py_ssize_t size = PyBytes_GET_SIZE(data)
        if not self.is_ready or not HEAD_BYTES < size <= READ_BYTES_MAX:
            return None
        return self.simple(at, at + size) if at[0] == c'Q' else self.extended(at, at + size)

    cdef bytes simple(self, const char *at, const char *end):
        cdef Known known
        cdef list constants = []
        cdef bytearray out = bytearray()
        if end_of(at, end, c'Q') != end or memchr(at + <int> HEAD_BYTES, 0, end - at - HEAD_BYTES) != end - 1:
            return None
        try:
            text = PyUnicode_DecodeUTF8(at + <int> HEAD_BYTES, end - at - HEAD_BYTES - 1, NULL)
            known = self.texts.get(text)
            if known is None:
                if not self.shapes or (lifted := self.lift(text)) is None:
                    return None
                shape, constants, rows = lifted
                known = self.shapes.get(shape)
                if known is None or rows is not None or not has_shape_of(constants, known):
                    return None
        except Exception:                                    # the general path meets it again, and reports it
            return None
        if known.writer is not None:
            append(out, known.head)
        return self.finish(known, constants, False, 0, end - at, out, None)

    cdef bytes extended(self, const char *at, const char *end):
        cdef Py_ssize_t size = end - at
        cdef const char *stop = end_of(at, end, c'P')
        cdef bytearray out = bytearray()
        cdef object unnamed = self.unnamed
        cdef bint is_described
        cdef long long limit
        cdef tuple fields
        cdef Known known
        if stop != NULL:
            unnamed = self.parsed.get(PyBytes_FromStringAndSize(at + <int> HEAD_BYTES, stop - at - HEAD_BYTES))
            if unnamed is None:
                return None
            append(out, PARSE_COMPLETE)
            at = stop
        stop = end_of(at, end, c'B')
        if stop == NULL or (fields := bind_fields(at + <int> HEAD_BYTES, stop)) is None or fields[0] or (
                out and fields[1]):
            return None
        is_described = skip(&stop, end, DESCRIBE_PORTAL)
        if not skip(&stop, end, EXECUTE) or end - stop != 4 + HEAD_BYTES:
            return None
        limit = load(stop, 4)
        stop += 4
        try:
            prepared = self.named.get((<bytes> fields[1]).decode()) if fields[1] else unnamed
        except UnicodeDecodeError:
            return None
        if not skip(&stop, end, SYNC) or type(prepared) is not self.prepared_class:
            return None
        known = (<dict> prepared.known).get(<bytes> fields[2] + b"," + <bytes> fields[4])
        if known is None or known.epoch != self.epoch:
            return None
        append(out, BIND_COMPLETE)
        if is_described:
            append(out, known.head)
        return self.finish(known, fields[3], True, limit, size, out, unnamed)

    cdef bytes finish(self, Known known, list given, bint are_raw, long long limit, Py_ssize_t size, bytearray out,
                      object unnamed):
        """Runs the statement, and completes the answer in `out`. `unnamed` is the unnamed statement afterwards."""
        cdef bint is_inside = self.session.rows is not None, has_run
        if known.is_change and (not is_inside or size > CHANGE_BYTES_MAX):
            return None
        if limit > 0 and is_inside and known.writer is not None:         # its portal might be continued
            return None
        if known.needs_context:
            with self.context():
                has_run = self.run(known, given, are_raw, limit, out)
        else:
            has_run = self.run(known, given, are_raw, limit, out)
        if not has_run:
            return None
        self.unnamed = unnamed
        if self.portals:
            self.portals.pop("", None)
        append(out, IDLE if self.session.rows is None else IN_TRANSACTION)
        return bytes(out)

    cdef bint run(self, Known known, list given, bint are_raw, long long limit, bytearray out) except -1:
        cdef list rows
        try:
            if are_raw:
                given = known.reader.read(given)
            result = known.run(self.session, [given[place] for place in known.places])
        except Exception:                                    # as above
            return False
        if result is None:
            return False
        if known.writer is None:
            complete(out, known.tag, result.row_count)
            return True
        rows = result.fetchall()
        try:
            known.writer.write(out, rows[:limit] if limit > 0 else rows)
        except Exception:
            if known.is_change:                              # it must not run again
                raise
            return False
        if 0 < limit <= len(rows):
            append(out, SUSPENDED)
        else:
            complete(out, known.tag, len(rows))
        return True


cdef int complete(bytearray out, bytes tag, long long count) except -1:
    """Appends CommandComplete; without a number if `count` is negative."""
    cdef char digits[DIGITS_BYTES]
    cdef Py_ssize_t size = PyBytes_GET_SIZE(tag), length = 0
    cdef char *at
    if count >= 0:
        length = digits_of(count, digits + <int> DIGITS_BYTES) + 1
        digits[DIGITS_BYTES - length] = c' '
    at = grown(out, HEAD_BYTES + size + length + 1)
    at[0] = c'C'
    store(at + 1, 4 + size + length + 1, 4)
    memcpy(at + <int> HEAD_BYTES, PyBytes_AS_STRING(tag), size)
    memcpy(at + <int> HEAD_BYTES + size, digits + <int> DIGITS_BYTES - length, length)
    at[HEAD_BYTES + size + length] = 0
    return 0
