"""What every request of a connection passes: the bases of the classes in conversation.py and backend.py.

    bytes --> answer_at_once(), in the server's loop --> known statements (fast_queries.pyx)
          '-> receive(), in a thread ------------------^
                  '--> messages --> Backend.handle()                  then ready(), and rest()
"""
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.time cimport monotonic
from libc.math cimport INFINITY
from libc.string cimport memcpy

from functools import partial

from phantomdb.query._ext.wire cimport grown, load, store

cdef enum:
    # PostgreSQL's own limits: of the messages that carry a statement or values, and of all others.
    LARGE_BYTES_MAX = (1 << 30) - 1
    SMALL_BYTES_MAX = 10_000
    SENT_BYTES = 1 << 17             # at a time, of a long answer

STEPS_MAX = 100


cdef class OutputFields:
    cdef object host
    cdef public bytearray data
    cdef public str encoding

    def __init__(self, host):
        self.host, self.data, self.encoding = host, bytearray(), "utf-8"

    def put(self, data):
        self.data += data

    def put_copy_data(self, bodies):
        cdef bytes body
        cdef char *at
        cdef Py_ssize_t size = 0
        for body in bodies:
            if len(body) > 0x7fffffff - 4:
                raise OverflowError("a row is too large for a message")
            at = grown(self.data, 5 + len(body))
            at[0] = c'd'
            store(at + 1, 4 + len(body), 4)
            memcpy(at + 5, <const char *> body, len(body))
            size += len(body)
        return size

    def take(self):
        return self.taken()

    cdef bytes taken(self):
        data = PyBytes_FromStringAndSize(PyByteArray_AS_STRING(self.data), len(self.data))
        del self.data[:]
        return data

    cpdef send_if_large(self):
        if len(self.data) >= SENT_BYTES:
            self.send()

    cdef int send(self) except -1:
        if self.data:
            self.host.send(self.taken())
        return 0


cdef class BackendFields:
    cdef public object _host, _session, _sql, _reports, _incoming, _followed
    cdef public OutputFields _output
    cdef public FastQueries fast
    cdef public object idle
    cdef public dict _portals
    cdef public bint _is_simple, _is_skipping, _is_idle

    cdef bytes after_loop(self, bytes data):
        """Takes up a batch where the server's loop has left it. Returns the bytes that have not run."""
        cdef FastQueries fast = self.fast
        cdef Py_ssize_t size = min(fast.done_bytes, len(data))
        fast.done_bytes -= size
        self._output.data += fast.done_out
        del fast.done_out[:]
        if fast.cache.has_new_settings:
            self._output.encoding = self._sql.encoding
        self._is_idle, fast.is_ready = False, fast.is_ready and not self._sql.is_implicit
        # ReadyForQuery or Flush, as in handle_next(). A value with the same bytes only makes the answer leave early.
        if size < len(data) and (b"Z\0\0\0\5" in self._output.data or data.find(b"H\0\0\0\4", 0, size) >= 0):
            self._output.send()
        return data[size:]

    cdef bint handle_cached(self, bytes data) except -1:
        """Answers bytes that are a whole request for a cached statement. Returns False, having done nothing, for any
        other bytes."""
        cdef Request request = self.fast.request_in(data)
        if request is None:
            return False
        try:
            if not self._host.run("query", partial(self._sql.run_cached, request.text, self.fast.run_waiting, request)):
                return False
            self.put_notices()
            self._output.data += request.out
        except Exception as error:                           # the host has logged it, if it is a fault of ours
            self._output.data += request.out
            self._fail(error)
        self.ready()
        return True

    cdef int handle_steps(self, bytearray received) except -1:
        """Answers the cached statements of a batch with which `received` begins, and removes them. They pass the
        admission together."""
        cdef Request first = self.step(received)
        if first is None or (received[first.size] == c'S' and not self._session.in_transaction):
            return 0                                         # a statement on its own is run again after a conflict
        self._is_simple = self._is_idle = False
        try:
            self._host.run("query", partial(self._run_steps, first, received))
        except Exception as error:                           # as above
            self._fail(error)
            self._is_skipping = True
        return 0

    cdef Request step(self, bytearray received):
        if self._is_skipping or self._incoming or self.has_waiting() or self._session.transaction_state.is_failed:
            return None
        self.fast.cache.follow_scope()
        return self.fast.step(received) if self._output.encoding == "utf-8" else None

    def _run_steps(self, Request step, bytearray received not None):
        self._sql.begin()
        for _ in range(<int> STEPS_MAX):
            try:
                if step is None or not self._sql.run_cached(step.text, self.fast.run_waiting, step):
                    return
            except Exception:
                self._output.data += step.out
                raise
            self._send_part(step.out)
            del received[:step.size]
            step = self.step(received)

    cpdef _send_part(self, bytearray out):
        self.put_notices()
        self._output.data += out
        del out[:]
        self._output.send_if_large()

    cdef int put_notices(self) except -1:
        if self._session.notices:
            self._reports.notices()
        return 0

    cpdef _follow_settings(self):
        if (values := self._session.settings.values) != self._followed:
            self._followed = values.copy()
            self._reports.settings()
            self.idle.read_settings()

    cpdef ready(self):
        session = self._session
        self.put_notices()
        self._follow_settings()
        self.fast.cache.follow_scope()
        if not (in_transaction := session.in_transaction):
            self._portals.clear()
            if session.backend.listener is not None:
                self._reports.notifications(waits=True)
        if session.transaction_state.is_failed:
            self._output.data += b"Z\0\0\0\5E"
        else:
            self._output.data += b"Z\0\0\0\5T" if in_transaction else b"Z\0\0\0\5I"
        self._is_idle, self._is_skipping = True, False

    cdef bint has_notifications(self) except -1:
        return self._is_idle and self._session.backend.listener is not None and self._reports.has_notifications

    @property
    def _has_waiting_portals(self):
        return self.has_waiting()

    cdef bint has_waiting(self) except -1:
        for portal in self._portals.values():
            if portal.awaits_cursor:
                return True
        return False

    cpdef rest(self):
        if self.has_notifications():
            self._reports.notifications(waits=False)
        if self._is_idle:
            self.idle.since_s = min(self.idle.since_s, monotonic())
        self.fast.is_ready = (self._is_idle and self._output.encoding == "utf-8"
                              and not (self._session.transaction_state.is_failed or self.has_waiting()))


cdef class ConversationFields:
    cdef public BackendFields _backend
    cdef public OutputFields _output
    cdef public object _login, _arriving, offer
    cdef public bytearray _received
    cdef public bytes _unhandled
    cdef public bint is_open

    def answer_at_once(self, bytes data not None):
        if PyByteArray_GET_SIZE(self._received) or self._backend is None:
            return None
        if self._arriving is not None and not self._arrives_at_once(self._arriving):
            return None
        answer = self._backend.fast.answer(data)
        self._backend.idle.since_s = INFINITY if answer is None else monotonic()
        return answer

    @property
    def has_more(self):
        cdef BackendFields backend = self._backend
        if backend is None or not self.is_open:
            return False
        return (backend.has_notifications() or (backend.idle._stop is not None and backend.idle.is_up)
                or (self._arriving is not None and self._arriving.is_back))

    @property
    def pending_bytes(self):
        return len(self._received)

    def receive(self, bytes data not None):
        cdef BackendFields backend = self._backend
        try:
            if self._arriving is not None:
                self._finish_arrival(self._run_uncancelled)
            if backend is not None:
                if not data:
                    backend.idle.check()
                else:
                    backend.idle.since_s = INFINITY
                    if backend.fast.done_bytes:
                        data = backend.after_loop(data)
            if backend is None or self._received or not (self.departs(data) or backend.handle_cached(data)):
                self._received += data
            while self.is_open and self._received and self.handle_next():
                self._output.send_if_large()
            if self._backend is not None and not self._unhandled:
                self._backend.rest()
        except self._fatal as error:
            self._output.data += self.refusal(error)
            self.is_open = False
        return self._output.taken()

    cdef bint departs(self, data) except -1:
        if self.offer is None or not data or not self._is_offered(data, may_wait=True):
            return False
        self._unhandled = bytes(data)
        return True

    cdef bint handle_next(self) except -1:
        """Handles the first message, if it is complete. An error ends the connection."""
        cdef bytearray received = self._received
        cdef BackendFields backend = self._backend
        cdef Py_ssize_t at = backend is not None or self._login.has_begun        # the first message has no letter
        cdef Py_ssize_t length = len(received), size, limit
        cdef unsigned char letter = received[0] if at else 0
        if letter in b"PBQ" and self.departs(received):
            del received[:]
            return False
        if backend is not None and letter in b"PB":
            backend.handle_steps(received)
            if len(received) < length:
                return True
        if length < at + 4:
            return False
        if at and letter not in b"QPBdFCDEHSXcfp":
            raise self._violation(f"invalid frontend message type {letter}")
        if (size := load(PyByteArray_AS_STRING(received) + at, 4)) < 4:
            raise self._violation("invalid message length")
        if size > (limit := LARGE_BYTES_MAX if backend is not None and letter in b"QPBdF" else SMALL_BYTES_MAX):
            raise self._too_large(f"a message may have at most {limit:,} bytes here")
        # Execute waits for the next letter: before Sync it needs no transaction around it. Nobody can expect its answer
        # without sending Sync or Flush.
        if length < at + size + (letter == c'E'):
            return False
        body = PyBytes_FromStringAndSize(PyByteArray_AS_STRING(received) + at + 4, size - 4)
        del received[:at + size]
        if letter == c'X':
            self.is_open = False
        elif backend is not None:
            backend.handle(letter, body, is_last=letter == c'E' and received[0] == c'S')
            # The next request may run long, and Npgsql cancels it only when it has the answer to its pool's reset.
            if received and (backend._is_idle or letter == c'H'):
                self._output.send()
        else:
            self._backend = self._login.handle(letter, body)
            self.is_open = not self._login.is_over
        return True
