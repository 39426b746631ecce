"""Known statements, from the client's bytes to those of the answer.

    Query "SELECT a FROM t WHERE id = 7"          ->  its shape and constants  ->  a fast statement  ->  DataRow, ...
    [Parse] Bind [Describe] Execute Sync          ->  its formats and values   ---^

It takes only bytes that are exactly one such request, perhaps behind a BEGIN, as JDBC sends it; or the steps of a
batch, between which there is no Sync.
answer_at_once() neither fails nor waits; run_waiting() may do both. Everything else is left to backend.py, and nothing
has happened then.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.time cimport monotonic
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.math cimport INFINITY
from libc.string cimport memchr, memcmp, memcpy

from functools import partial

from .fields cimport RowWriter, ValueReader, bind_fields, digits_of, grown, load, store

cdef enum:
    HEAD_BYTES = 5
    AT_ONCE_BYTES_MAX = 4096         # of a request; large values are synced at once, and that takes time
    DIGITS_BYTES = 24
    PORTION_ROWS = 500               # converted at a time

cdef bytes PARSE_COMPLETE = b"1\0\0\0\4", BIND_COMPLETE = b"2\0\0\0\4", SUSPENDED = b"s\0\0\0\4"
cdef bytes IDLE = b"Z\0\0\0\5I", IN_TRANSACTION = b"Z\0\0\0\5T"
cdef bytes DESCRIBE_PORTAL = b"D\0\0\0\6P\0", EXECUTE = b"E\0\0\0\x09\0", SYNC = b"S\0\0\0\4"
cdef bytes FLUSH = b"H\0\0\0\4", CLOSE_PORTAL = b"C\0\0\0\6P\0", CLOSE_COMPLETE = b"3\0\0\0\4"


@cython.final
cdef class Known:
    cdef object run, run_at_once
    cdef bint is_change, is_control, is_beginning, is_ending, needs_context
    cdef tuple places
    cdef RowWriter writer
    cdef bytes head, tag
    cdef public object source, portal_of, unnamed_of
    cdef public list constants
    cdef public tuple free
    cdef public str text
    cdef public ValueReader reader
    cdef public bint reader_needs_context

    def __init__(self, run, run_at_once, bint is_change, tuple places not None, RowWriter writer, bytes head not None,
                 bytes tag not None, bint needs_context):
        self.run, self.run_at_once, self.is_change, self.places = run, run_at_once, is_change, places
        self.writer, self.head, self.tag, self.needs_context = writer, head, tag, needs_context
        self.is_beginning, self.is_ending = tag in (b"BEGIN", b"START TRANSACTION"), tag in (b"COMMIT", b"ROLLBACK")
        self.is_control = tag not in (b"SELECT", b"INSERT 0", b"UPDATE", b"DELETE", b"MERGE")


@cython.final
@cython.freelist(4)
cdef class Request:
    cdef Known known
    cdef list given                  # the constants of a text, or the bytes of parameters
    cdef bint is_simple, closes_portal
    cdef long long limit
    cdef object unnamed              # the unnamed statement afterwards
    cdef readonly bytearray out
    cdef readonly str text
    cdef readonly Py_ssize_t size

    @property
    def is_control(self):
        return self.known.is_control and self.known.run_at_once is not None

    def parameter(self, Py_ssize_t index):
        if self.is_simple or self.known.reader_needs_context:
            raise LookupError(index)
        return self.known.reader.read(self.given)[index]


cdef inline Request request_for(Known known, str text, list given, bint is_simple):
    cdef Request request = Request.__new__(Request)
    request.known, request.given, request.is_simple, request.out = known, given, is_simple, bytearray()
    request.text = text
    return request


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
    """Whether the constants are those that the statement was learned with; free ones need only have their classes."""
    cdef list learned = known.constants
    cdef Py_ssize_t i, free = 0
    if len(constants) != len(learned):
        return False
    for i in range(len(constants)):
        if type(constants[i]) is not type(learned[i]):
            return False
        if free < len(known.free) and known.free[free] == i:
            free += 1
        elif constants[i] != learned[i] or (type(learned[i]) is not int and str(constants[i]) != str(learned[i])):
            return False
    return True


cdef class FastQueries:
    cdef object session, prepared_class, lift, convert, commit_after, send_part
    cdef dict named, portals
    cdef tuple refusals
    cdef public object unnamed
    cdef public dict parsed, texts, shapes
    cdef public bytes scope_key
    cdef public bint is_ready, has_new_settings

    def __init__(self, session, dict named not None, dict portals not None, prepared_class, lift, convert,
                 commit_after, send_part, tuple refusals not None):
        self.session, self.named, self.portals, self.commit_after = session, named, portals, commit_after
        self.prepared_class, self.lift, self.convert, self.send_part = prepared_class, lift, convert, send_part
        self.refusals = refusals

    cdef bytes answer(self, bytes data):
        cdef Request request
        if not self.is_ready or PyBytes_GET_SIZE(data) > AT_ONCE_BYTES_MAX:
            return None
        if (request := self.request(data)) is not None:
            return self.answer_known(request)
        try:
            return self.answer_other(data)
        except UnicodeDecodeError:                           # the general path meets it again, and reports it
            return None

    cdef bytes answer_other(self, bytes data):
        cdef bytearray letters = bytearray()
        cdef list bodies = []
        cdef const char *at = data
        cdef const char *end = at + len(data)
        cdef const char *stop
        while at != end:
            if (stop := end_of(at, end, at[0])) == NULL:
                return None
            letters.append(<unsigned char> at[0])
            bodies.append(at[HEAD_BYTES:stop - at])
            at = stop
        if (count := letters.count(b"E") + letters.count(b"Q")) == 2:
            return self.answer_behind_begin(data)
        try:
            answer = self.answer_bookkeeping(bytes(letters), bodies) if count == 0 or letters == b"Q" else None
        except self.refusals:
            return None
        return None if answer is None else answer + (IN_TRANSACTION if self.session.in_transaction else IDLE)

    cdef bytes answer_behind_begin(self, bytes data):
        """Answers BEGIN and one more statement. If that gives up, the transaction is rolled back."""
        cdef const char *at = data
        cdef const char *end = at + len(data)
        cdef Request begin, request
        cdef bytes answer = None
        if at[0] == c'Q':
            at = end_of(at, end, c'Q')
            begin = self.simple(data, at)
        else:
            begin = self.executed(&at, end)
        if begin is None or not begin.known.is_beginning or self.session.in_transaction or not self.may_begin_ahead():
            return None
        unnamed, self.unnamed = self.unnamed, begin.unnamed
        try:
            request = self.request(at[:end - at])
            if request is None or request.known.run_at_once is None or request.known.is_ending:
                return None
            if self.run(begin, False):
                answer = self.answer_known(request)
        finally:
            if answer is None:
                self.unnamed = unnamed
                if self.session.in_transaction:
                    self.undo_begin()
        return None if answer is None else bytes(begin.out) + (IN_TRANSACTION if begin.is_simple else b"") + answer

    cdef bytes answer_known(self, Request request):
        if request.known.run_at_once is None or not self.run(request, False):
            return None
        if request.known.is_ending:
            self.portals.clear()
        if self.has_new_settings:
            self.has_new_settings = False
            append(request.out, self.follow_settings())
        append(request.out, IDLE if request.known.is_ending or not self.session.in_transaction else IN_TRANSACTION)
        return bytes(request.out)

    def is_brief(self, bytes data not None):
        cdef Request request = self.request(data) if PyBytes_GET_SIZE(data) <= AT_ONCE_BYTES_MAX else None
        return request is not None and request.known.run_at_once is not None and not request.known.is_control

    def run_waiting(self, Request request not None):
        return self.run(request, True)

    # ---------------------------------------------------------------- reading the request

    cpdef Request request(self, bytes data):
        cdef const char *at = PyBytes_AS_STRING(data)
        cdef Py_ssize_t size = len(data)
        if not self.is_ready or size <= HEAD_BYTES:
            return None
        try:
            return self.simple(at, at + size) if at[0] == c'Q' else self.extended(at, at + size)
        except UnicodeDecodeError:                           # the general path meets it again, and reports it
            return None

    cdef Request simple(self, const char *at, const char *end):
        cdef Known known
        cdef list constants = []
        if end_of(at, end, c'Q') != end or memchr(at + <int> HEAD_BYTES, 0, end - at - HEAD_BYTES) != end - 1:
            return None
        text = PyUnicode_DecodeUTF8(at + <int> HEAD_BYTES, end - at - HEAD_BYTES - 1, NULL)
        known = self.texts.get(text)
        if known is None:
            if not self.shapes or (lifted := self.lift(text)) is None:
                return None
            shape, constants, rows = lifted
            known = self.shapes.get(shape)
            if known is None or rows is not None or not has_shape_of(constants, known):
                return None
        return request_for(known, text, constants, True)

    def step(self, bytearray received not None):
        cdef const char *begin = PyByteArray_AS_STRING(received)
        cdef const char *at = begin
        cdef const char *end = begin + PyByteArray_GET_SIZE(received)
        cdef Request request
        try:
            request = self.executed(&at, end)
        except UnicodeDecodeError:                           # as above
            return None
        if request is None or at == end or request.limit > 0 or request.known.is_control:
            return None
        request.size = at - begin
        return request

    cdef Request extended(self, const char *at, const char *end):
        cdef Request request = self.executed(&at, end)
        if request is None:
            return None
        request.closes_portal = skip(&at, end, CLOSE_PORTAL)
        skip(&at, end, FLUSH)
        return request if skip(&at, end, SYNC) and at == end else None

    cdef Request executed(self, const char **at, const char *end):
        """Reads [Parse] Bind [Describe] Execute, and moves past them."""
        cdef const char *stop = end_of(at[0], end, c'P')
        cdef bint is_parsed = stop != NULL, is_described
        cdef object unnamed = self.unnamed
        cdef bytes parse = None, formats
        cdef tuple fields
        cdef Known known
        cdef Request request
        if is_parsed:
            parse = PyBytes_FromStringAndSize(at[0] + <int> HEAD_BYTES, stop - at[0] - HEAD_BYTES)
            if not parse.startswith(b"\0"):                  # it has a name
                return None
            unnamed, at[0] = self.parsed.get(parse), stop
        stop = end_of(at[0], end, c'B')
        if stop == NULL or (fields := bind_fields(at[0] + <int> HEAD_BYTES, stop)) is None or fields[0] or (
                is_parsed and fields[1]):
            return None
        is_described = skip(&stop, end, DESCRIBE_PORTAL)
        if not skip(&stop, end, EXECUTE) or end - stop < 4:
            return None
        prepared = self.named.get((<bytes> fields[1]).decode()) if fields[1] else unnamed
        formats = <bytes> fields[2] + self.scope_key + <bytes> fields[4]
        known = (<dict> prepared.known).get(formats) if type(prepared) is self.prepared_class else None
        if known is not None:
            request = request_for(known, known.text, fields[3], False)
            request.unnamed = unnamed
        elif not is_parsed or unnamed is not None or (request := self.by_shape(parse, formats, fields[3])) is None:
            return None
        known = request.known
        if len(request.given) != len(known.reader.functions):
            return None
        request.limit, at[0] = load(stop, 4), stop + 4
        if is_parsed:
            append(request.out, PARSE_COMPLETE)
        append(request.out, BIND_COMPLETE)
        if is_described:
            append(request.out, known.head)
        return request

    cdef Request by_shape(self, bytes parse, bytes formats, list raw):
        """The request for an unnamed statement that differs from earlier ones only in constants."""
        cdef Known known
        cdef Request request
        if not self.shapes or len(parse) > AT_ONCE_BYTES_MAX:
            return None
        written, _, declared = parse[1:].partition(b"\0")
        if (lifted := self.lift(text := (<bytes> written).decode())) is None:
            return None
        shape, constants, _ = lifted
        known = self.shapes.get((shape, declared, formats))
        if known is None or not has_shape_of(constants, known):
            return None
        request = request_for(known, text, raw + [str(constants[place]).encode() for place in known.free], False)
        request.unnamed = known.unnamed_of(text)
        return request

    # ---------------------------------------------------------------- running it

    cdef bint run(self, Request request, bint waits) except -1:
        """Completes the answer, up to ReadyForQuery. False: nothing has happened."""
        cdef Known known = request.known
        cdef list given = request.given
        try:
            if not request.is_simple:
                if known.reader_needs_context:
                    given = self.convert((<object> known.reader).read, given)
                else:
                    given = known.reader.read(given)
            values = [given[place] for place in known.places]
            if waits:
                result = None
            elif known.is_change and not self.session.in_transaction:
                result = self.commit_after(partial(known.run_at_once, self.session, values))
            else:
                result = known.run_at_once(self.session, values)
        except self.refusals:                                # as above
            return False
        if waits:
            self.unnamed = request.unnamed
            result = known.run(self.session, values)
        if result is None:
            return False
        if not known.tag:
            append(request.out, known.head)
        elif known.writer is None:
            complete(request.out, known.tag, result.row_count)
        elif waits or known.is_change:                       # it must not run again
            self.write_rows(request, result, waits)
        else:
            try:
                self.write_rows(request, result, False)
            except self.refusals:
                return False
        self.unnamed = request.unnamed
        if request.closes_portal:
            self.portals.pop("", None)
            append(request.out, CLOSE_COMPLETE)
        elif request.limit > 0 and known.writer is not None and self.session.in_transaction:     # it may go on
            self.portals[""] = known.portal_of(result)
        elif self.portals:
            self.portals.pop("", None)
        return True

    cdef int write_rows(self, Request request, result, bint may_send) except -1:
        cdef Known known = request.known
        cdef long long count = 0, size
        cdef bint is_whole = request.limit <= 0 and not may_send
        cdef list rows
        if request.is_simple:
            append(request.out, known.head)
        while True:
            size = min(<long long> PORTION_ROWS, request.limit - count) if request.limit > 0 else PORTION_ROWS
            if not size:
                return append(request.out, SUSPENDED)
            rows = result.fetchall() if is_whole else result.fetchmany(size)
            if known.needs_context:
                self.convert((<object> known.writer).write, request.out, rows)
            else:
                known.writer.write(request.out, rows)
            count += len(rows)
            if is_whole or len(rows) < size:
                return complete(request.out, known.tag, -1 if known.is_control else count)
            if may_send:
                self.send_part(request.out)


cdef class ConversationFields:
    cdef public object _backend, _arriving
    cdef public bytearray _received

    def answer_at_once(self, bytes data not None):
        if PyByteArray_GET_SIZE(self._received) or (backend := self._backend) is None:
            return None
        if self._arriving is not None and not self._arrives_at_once(self._arriving):
            return None
        answer = (<FastQueries?> backend.fast).answer(data)
        backend.idle.since_s = INFINITY if answer is None else monotonic()
        return answer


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
