"""Known statements, from the client's bytes to those of the answer.

    Query "SELECT a FROM t WHERE id = 7"          ->  its shape and constants  ->  a fast statement  ->  DataRow, ...
    [Parse] Bind [Describe] Execute Sync          ->  its formats and values   ---^

answer() is for the server's loop, and neither fails nor waits. It takes one such request, or a short batch of them, as
far as it gets: JDBC's BEGIN and SAVEPOINT before a statement, or a pipeline. run_waiting() runs one in a thread.
Everything else is left to backend.py. The statements are those of frontends/sql/known_statements.py.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_FromStringAndSize, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memchr, memcmp, memcpy

from functools import partial

from phantomdb.frontends.sql._ext import lift
from phantomdb.query._ext.result cimport recycle
from phantomdb.core._ext.support cimport limit_work
from phantomdb.core._ext.support import limited
from phantomdb.query._ext.wire cimport digits_of, grown, load, store

cdef enum:
    HEAD_BYTES = 5
    AT_ONCE_BYTES_MAX = 4096         # of a request; large values are synced at once, and that takes time
    AT_ONCE_STATEMENTS_MAX = 16      # of a batch
    DIGITS_BYTES = 24
    FIRST_ROWS = 16                  # converted at a time: at first, and at most
    PORTION_ROWS = 500
    PORTION_BYTES = 2 << 20

cdef bytes BOUND = b"2\0\0\0\4", PARSED_AND_BOUND = b"1\0\0\0\4" + BOUND, SUSPENDED = b"s\0\0\0\4"
cdef bytes IDLE = b"Z\0\0\0\5I", IN_TRANSACTION = b"Z\0\0\0\5T"
cdef bytes SYNC = b"S\0\0\0\4", FLUSH = b"H\0\0\0\4"
cdef bytes CLOSE_PORTAL = b"C\0\0\0\6P\0", CLOSE_COMPLETE = b"3\0\0\0\4"


@cython.final
cdef class Known(KnownStatement):
    def __init__(self, shortcut, str tag not None, RowWriter writer, bytes head not None, bint needs_context):
        KnownStatement.__init__(self, shortcut, tag)
        self.writer, self.head, self.needs_context = writer, head, needs_context
        self.tag, self.is_query = b"INSERT 0" if tag == "INSERT" else tag.encode(), tag == "SELECT"
        self.is_beginning, self.is_ending = tag in ("BEGIN", "START TRANSACTION"), tag in ("COMMIT", "ROLLBACK")
        self.are_in_order = self.places == tuple(range(len(self.places)))


@cython.final
@cython.freelist(4)
cdef class Request:
    @property
    def is_control(self):
        return self.known.is_control and self.known.run_at_once is not None

    def parameter(self, Py_ssize_t index):
        if self.is_simple or self.known.reader_needs_context:
            raise LookupError(index)
        return self.known.reader.read_bound(self.bound)[index]


cdef inline Request request_for(Known known, str text, bytes begun):
    """`begun`: the first messages of its answer."""
    cdef Request request = Request.__new__(Request)
    request.known, request.text, request.portal = known, text, ""
    request.out = PyByteArray_FromStringAndSize(PyBytes_AS_STRING(begun), PyBytes_GET_SIZE(begun))
    return request


cdef inline bytes bytes_of(Span span):
    return span.data[:span.size]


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
    """Whether these bytes are the body of a Bind."""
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


cdef inline bint is_inside(session) except -1:
    return session.transaction_state.transaction is not None


cdef inline bint begins_with(const char *data, Span span) noexcept:
    return span.size == 0 or memcmp(data, span.data, span.size) == 0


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


cdef inline const char *end_for(const char *at, const char *end, char letter, Span portal) noexcept:
    """Where the Describe or Execute of this portal ends. NULL: the message at `at` is another."""
    cdef const char *stop = end_of(at, end, letter)
    cdef Py_ssize_t start = HEAD_BYTES + (letter == c'D'), size = portal.size + 1
    if stop == NULL or stop - at != start + size + 4 * (letter == c'E') or (letter == c'D' and at[HEAD_BYTES] != c'P'):
        return NULL
    return <const char *> NULL if memcmp(at + start, portal.data, size) else stop


cdef class FastQueries:
    def __init__(self, sql, KnownFields cache not None, dict portals not None, prepared_class, commit_after, send_part,
                 report_settings, tuple refusals not None):
        self.sql, self.session, self.named, self.portals = sql, sql.session, sql.prepared, portals
        self.cache, self.prepared_class, self.convert = cache, prepared_class, sql.converter()
        self.commit_after, self.send_part, self.report_settings = commit_after, send_part, report_settings
        self.refusals, self.done_out = refusals, bytearray()

    @property
    def parsed(self):
        return self.cache.parsed

    cdef bytes answer(self, bytes data):
        cdef Request request
        if not self.is_ready or PyBytes_GET_SIZE(data) > AT_ONCE_BYTES_MAX:
            return None
        if self.done_bytes or (request := self.request_in(data)) is None:
            return self.answer_other(data)
        if request.known.run_at_once is None or not self.run(request, False):
            return None
        self.ready(request.out, request.known.is_ending)
        return PyBytes_FromStringAndSize(PyByteArray_AS_STRING(request.out), PyByteArray_GET_SIZE(request.out))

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
        count = letters.count(b"E") + letters.count(b"Q")
        try:
            answer = self.bookkeeping.answer(bytes(letters), bodies) if count == 0 or letters == b"Q" else None
        except self.refusals:
            return None
        if answer is not None:
            return answer + (IN_TRANSACTION if is_inside(self.session) else IDLE)
        if letters == b"Q" or count > AT_ONCE_STATEMENTS_MAX or not letters.endswith((b"S", b"Q")):
            return None
        try:
            return limited(self._answer_batch, data) if self.cache.may_run_batch() else None  # one limit for all
        except UnicodeDecodeError:                           # the general path meets it again, and reports it
            return None

    def _answer_batch(self, bytes data not None):
        """Goes on with whole messages, of which the last asks for ReadyForQuery."""
        cdef const char *begin = data
        cdef const char *end = begin + len(data)
        cdef const char *at = begin + self.done_bytes
        cdef const char *stop
        cdef Request request
        cdef bint has_ended = False
        while at < end:
            if skip(&at, end, SYNC):
                if self.sql.is_implicit and not (has_ended := at == end and self.cache.commit_implicit()):
                    return None
                self.ready(self.done_out, has_ended)
            elif not (skip(&at, end, FLUSH) or self.closes(&at, end)):
                if (stop := end_of(at, end, c'Q')) == NULL:
                    request = self.executed(&at, end)
                else:
                    request, at = self.simple(at, stop), stop
                if request is None or not self.runs_in_batch(request, at, end):
                    return None
                self.done_out += request.out
                has_ended = request.known.is_ending
                if request.is_simple:
                    self.ready(self.done_out, has_ended)
                elif self.cache.has_new_settings:
                    self.cache.follow_scope()
            self.done_bytes = at - begin
        answer, self.done_bytes = bytes(self.done_out), 0
        del self.done_out[:]
        return answer

    cpdef close(self, bint is_portal, str name):
        if is_portal:
            self.portals.pop(name, None)
            self.session.cursors.pop(name, None)
        elif name:
            self.named.pop(name, None)
        else:
            self.unnamed = None

    cdef bint closes(self, const char **at, const char *end) except -1:
        """Handles a Close, if that comes next, and moves past it."""
        cdef const char *stop = end_of(at[0], end, c'C')
        cdef const char *body = at[0] + <int> HEAD_BYTES
        if stop == NULL or memchr(body, 0, stop - body) != stop - 1 or body[0] not in b"PS":
            return False
        if not (name := <bytes> (body + 1)).isascii():       # the batch may have changed the encoding
            return False
        self.close(body[0] == c'P', name.decode())
        append(self.done_out, CLOSE_COMPLETE)
        at[0] = stop
        return True

    cdef bint runs_in_batch(self, Request request, const char *at, const char *end) except -1:
        """Runs a statement that the messages from `at` follow. Only the last may commit, since nothing can run while
        its answer waits for the disk."""
        cdef Known known = request.known
        cdef bint is_synced = request.is_simple or skip(&at, end, SYNC), commits = known.is_ending
        if known.run_at_once is None or (self.sql.is_implicit and (known.is_control or request.is_simple)):
            return False
        if not (known.is_beginning or is_inside(self.session)):
            if is_synced:
                commits |= known.is_change
            elif known.is_control or not self.cache.begin_implicit():
                return False
        return (at == end or not commits) and self.run(request, False)

    cdef int ready(self, bytearray out, bint has_ended) except -1:
        """Appends ReadyForQuery. `has_ended`: the transaction has, though its commit may still wait for the disk."""
        if has_ended:
            self.portals.clear()
        if self.cache.has_new_settings:
            self.cache.has_new_settings = False
            self.cache.follow_scope()
            append(out, self.report_settings())
        return append(out, IDLE if has_ended or not is_inside(self.session) else IN_TRANSACTION)

    def is_brief(self, bytes data not None):
        cdef Request request = self.request_in(data) if PyBytes_GET_SIZE(data) <= AT_ONCE_BYTES_MAX else None
        return request is not None and request.known.run_at_once is not None

    def run_waiting(self, Request request not None):
        return self.run(request, True)

    # ---------------------------------------------------------------- reading the request

    def request(self, bytes data not None):
        return self.request_in(data)

    cdef Request request_in(self, bytes data):
        cdef const char *at = PyBytes_AS_STRING(data)
        cdef Py_ssize_t size = len(data)
        if not self.is_ready or size <= HEAD_BYTES:
            return None
        try:
            return self.simple(at, at + size) if at[0] == c'Q' else self.extended(at, at + size)
        except UnicodeDecodeError:                           # the general path meets it again, and reports it
            return None

    cdef Request simple(self, const char *at, const char *end):
        cdef Request request
        cdef tuple found
        if end_of(at, end, c'Q') != end or memchr(at + <int> HEAD_BYTES, 0, end - at - HEAD_BYTES) != end - 1:
            return None
        text = PyUnicode_DecodeUTF8(at + <int> HEAD_BYTES, end - at - HEAD_BYTES - 1, NULL)
        if (found := self.cache.find(text, [])) is None:
            return None
        request = request_for(found[0], text, b"")
        request.constants, request.is_simple = found[1], True
        return request

    cdef Request step(self, bytearray received):
        cdef const char *begin = PyByteArray_AS_STRING(received)
        cdef const char *at = begin
        cdef const char *end = begin + PyByteArray_GET_SIZE(received)
        cdef Request request
        try:
            request = self.executed(&at, end)
        except UnicodeDecodeError:                           # as above
            return None
        if request is None or at == end or request.limit > 0 or request.portal or request.known.is_control:
            return None
        request.size = at - begin
        return request

    cdef Request extended(self, const char *at, const char *end):
        cdef Request request = self.executed(&at, end)
        if request is None:
            return None
        request.closes_portal = not request.portal and skip(&at, end, CLOSE_PORTAL)
        skip(&at, end, FLUSH)
        return request if skip(&at, end, SYNC) and at == end else None

    cdef Request executed(self, const char **at, const char *end):
        """Reads [Parse] Bind [Describe] Execute, and moves past them."""
        cdef const char *stop = end_of(at[0], end, c'P')
        cdef const char *described
        cdef bint is_parsed = stop != NULL
        cdef object unnamed = self.unnamed
        cdef bytes parse = None
        cdef Bind bind
        cdef Known known
        cdef Request request
        if is_parsed:
            parse = PyBytes_FromStringAndSize(at[0] + <int> HEAD_BYTES, stop - at[0] - HEAD_BYTES)
            if not parse.startswith(b"\0"):                  # it has a name
                return None
            unnamed, at[0] = self.cache.parsed.get(parse), stop
        stop = end_of(at[0], end, c'B')
        if stop == NULL or not parse_bind(at[0] + <int> HEAD_BYTES, stop, &bind) or (is_parsed and bind.statement.size):
            return None
        described = end_for(stop, end, c'D', bind.portal)
        if (stop := end_for(stop if described == NULL else described, end, c'E', bind.portal)) == NULL:
            return None
        prepared = unnamed
        if bind.statement.size:
            prepared = self.named.get(PyUnicode_DecodeUTF8(bind.statement.data, bind.statement.size, NULL))
        if (known := self.known_of(prepared, &bind)) is not None:
            if bind.count != len(known.reader.fields):
                return None
            request = request_for(known, known.text, PARSED_AND_BOUND if is_parsed else BOUND)
            request.bound, request.unnamed = bytes_of(bind.values), unnamed
        elif not is_parsed or unnamed is not None or (request := self.by_shape(parse, &bind)) is None:
            return None
        request.limit, at[0] = load(stop - 4, 4), stop
        if bind.portal.size:
            request.portal = bytes_of(bind.portal).decode()
        if described != NULL:
            append(request.out, request.known.head)
        return request

    cdef Known known_of(self, prepared, const Bind *bind):
        """prepared.known[formats + scope_key + result formats], without making that key; a statement has few."""
        cdef Span scope = Span(PyBytes_AS_STRING(self.cache.scope_key), PyBytes_GET_SIZE(self.cache.scope_key))
        cdef const char *key
        cdef bytes whole
        if type(prepared) is not self.prepared_class:
            return None
        for whole, known in (<dict?> prepared.known).items():
            key = whole
            if (PyBytes_GET_SIZE(whole) == bind.formats.size + scope.size + bind.result_formats.size
                    and begins_with(key, bind.formats) and begins_with(key + bind.formats.size, scope)
                    and begins_with(key + bind.formats.size + scope.size, bind.result_formats)):
                return known
        return None

    cdef Request by_shape(self, bytes parse, const Bind *bind):
        """The request for an unnamed statement that differs from earlier ones only in constants."""
        cdef Known known
        cdef Request request
        if not self.cache.shapes or len(parse) > AT_ONCE_BYTES_MAX:
            return None
        written, _, declared = parse[1:].partition(b"\0")
        if (lifted := lift(text := (<bytes> written).decode())) is None:
            return None
        shape, constants, _ = lifted
        known = self.cache.shapes.get(
            (shape, declared, bytes_of(bind.formats) + self.cache.scope_key + bytes_of(bind.result_formats)))
        if known is None or (constants := known.shape.values_of(constants)) is None or (
                bind.count + len(constants) != len(known.reader.fields)):
            return None
        request = request_for(known, text, PARSED_AND_BOUND)
        further = [str(constant).encode() for constant in constants]
        request.bound = bytes_of(bind.values) + b"".join([len(value).to_bytes(4, "big") + value for value in further])
        request.unnamed = known.unnamed_of(text)
        return request

    # ---------------------------------------------------------------- running it

    cdef bint run(self, Request request, bint waits) except -1:
        """Completes the answer, up to ReadyForQuery. False: nothing has happened."""
        cdef Known known = request.known
        cdef list values = request.constants
        cdef ResultFields result
        cdef bint is_suspended = False
        if request.portal and not self.may_open(request, waits):
            return False
        self.session.backend.sent = self.session.backend.query_text = request.text
        try:
            if not request.is_simple:
                if known.reader_needs_context:
                    values = self.convert((<object> known.reader).read_bound, request.bound)
                else:
                    values = known.reader.read_bound(request.bound)
                if not known.are_in_order or len(values) != len(known.places):
                    values = [values[place] for place in known.places]
            if waits:
                result = None
            elif known.is_change:
                result = self.change_at_once(known, values)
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
            is_suspended = self.write_rows(request, result, waits)
        else:
            try:
                is_suspended = self.write_rows(request, result, False)
            except self.refusals:
                return False
        if request.portal and known.is_query:
            if is_suspended:
                known.needs_cursor = True
                return False
            portal = self.portals[request.portal] = known.finished.as_cursor()
            self.session.cursors[request.portal] = portal.cursor
        elif not (request.is_simple or request.closes_portal) and is_inside(self.session):
            self.portals[request.portal] = known.finished.with_rows(result) if is_suspended else known.finished
        elif self.portals:
            self.portals.pop("", None)
        if request.closes_portal:
            append(request.out, CLOSE_COMPLETE)
        self.unnamed = request.unnamed
        recycle(<PyObject *> result)
        return True

    cdef object change_at_once(self, Known known, list values):
        cdef bint was_limited = limit_work(True)
        try:
            if is_inside(self.session):
                return known.run_at_once(self.session, values)
            return self.commit_after(partial(known.run_at_once, self.session, values))
        finally:
            limit_work(was_limited)

    cdef bint may_open(self, Request request, bint waits) except -1:
        """Whether a named portal can do without a cursor that stores its rows. A query in a thread may have more of
        them than memory holds, and one with effects must not run again for a cursor."""
        cdef Known known = request.known
        if known.is_control or (known.is_query and (waits or known.needs_cursor or known.is_change)):
            return False
        if not is_inside(self.session):
            return False
        return request.portal not in self.portals and request.portal not in self.session.cursors

    cdef bint write_rows(self, Request request, ResultFields result, bint may_send) except -1:
        """Returns whether the portal is suspended."""
        cdef Known known = request.known
        cdef long long count = 0, size, most = FIRST_ROWS, before
        cdef bint is_whole = request.limit <= 0 and not may_send
        cdef list rows
        if request.is_simple:
            append(request.out, known.head)
        parts = result.columns_once(PORTION_ROWS, PORTION_BYTES) if may_send and request.limit <= 0 else None
        if parts is not None:
            for columns in parts:
                count += self.write(known, request.out, columns)
                self.send_part(request.out)
            complete(request.out, known.tag, count)
            return False
        while True:
            size, before = min(most, request.limit - count) if request.limit > 0 else most, len(request.out)
            if not size:
                append(request.out, SUSPENDED)
                return True
            rows = result.fetchall() if is_whole else result.fetchmany(size)
            count += self.write(known, request.out, rows)
            if is_whole or len(rows) < size:
                complete(request.out, known.tag, -1 if known.is_control else count)
                return False
            most = min(<long long> PORTION_ROWS, 1 + size * <long long> PORTION_BYTES // (len(request.out) - before))
            if may_send:
                self.send_part(request.out)

    cdef Py_ssize_t write(self, Known known, bytearray out, rows) except -1:
        if known.needs_context:
            self.convert((<object> known.writer).write, out, rows)
        else:
            known.writer.write(out, rows)
        return len(rows)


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
