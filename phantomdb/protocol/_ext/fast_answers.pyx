"""Calls of statements that a server knows, from frame to frame.

    [7, "run", 3, [5]]  ->  statement 3, its parameters  ->  a read by key  ->  [7, "rows", nil, nil, [["cup"]], ...]

One call from Python reads the socket, answers all that has arrived, and writes the socket. Everything more complex,
errors included, is left in the buffer for the general path (phantomdb/server/node/peer.py).
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp

from phantomdb.core._ext.storage.status cimport INVALID, NO_OFFSET, checked, fail, raise_status
from phantomdb.core._ext.values.scalars cimport Buffer, buffer_append, buffer_free, buffer_init
from .messagepack cimport Codec, put_int, put_list, take_list
from .zmtp cimport HEAD_BYTES_MAX, Frame, Frames, begin_message, end_message

cdef extern from "<sys/socket.h>" nogil:
    ssize_t send(int handle, const void *data, size_t size, int flags)
    int MSG_NOSIGNAL
    int MSG_DONTWAIT

cdef enum:
    STACK_BYTES = 4096
    STATEMENTS_MAX = 2000
    CALL_BYTES_MAX = 1 << 16
    ANSWERS_BYTES = 1 << 20          # at a time; the rest takes the general path, at the client's pace
    CHANGE_BYTES_MAX = 4096          # large values are synced at once, and that takes time
    CALL_ITEMS = 4                   # number, "run", statement, parameters
    ANSWER_ITEMS = 11


cdef class _Statement:
    cdef object read                 # outside of transactions; or None
    cdef object other
    cdef bytes version
    cdef str tag


cdef class FastAnswers:
    def __init__(self, Frames frames not None, Codec codec not None, int handle, Mutex mutex not None,
                 bytearray unsent not None, waiting, put, keys, tuple refusals not None):
        self.frames, self.codec, self.statements, self.calls = frames, codec, {}, {}
        self.handle, self.mutex, self.unsent, self.waiting, self.put = handle, mutex, unsent, waiting, put
        self.keys, self.generation_checked, self.refusals = keys, keys.generation, refusals

    def learn(self, int number, tuple classes, read, bytes version not None, str tag not None, other not None):
        cdef _Statement statement = _Statement.__new__(_Statement)
        statement.read, statement.version, statement.tag, statement.other = read, version, tag, other
        if len(self.statements) == STATEMENTS_MAX:
            self.statements.clear()
        self.statements[number if classes is None else (number, *classes)] = statement

    def forget(self):
        self.statements.clear()

    @property
    def may_answer(self):
        return self.is_free()

    cdef bint is_free(self) except -1:
        """Under the mutex: whether the next call may be answered here."""
        return (self.is_ready and not self.is_busy and not self.unsent
                and self.generation_checked == self.keys.generation)

    cdef bint is_current(self) except -1:
        return (self.replica is None or self.replica.leased_ts() != 0
                or (self.has_leases is not None and self.has_leases(self.term, self.is_inside)))

    def serve(self):
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        cdef Frame frame
        cdef Py_ssize_t count
        buffer_init(&out, storage, STACK_BYTES)
        self.mutex.acquire()
        try:
            if self.is_sealed or not self.is_free():
                return -1
            count = self.frames.read(self.handle)
            if count == 0:
                return 0
            while self.next(&frame):
                if not self.answer(&frame, self.is_current(), &out):
                    self.frames.at = frame.start
                    break
                if out.size >= ANSWERS_BYTES or not self.is_free():
                    break
            self.send(out.data, out.size)
        finally:
            self.mutex.release()
            buffer_free(&out)
        return count if len(self.frames) or self.frames.answers else None

    cdef bint next(self, Frame *frame) except -1:
        """False also if the frame cannot be read: the general path meets it again, and answers."""
        try:
            return self.frames.next(frame)
        except Exception:
            return False

    cpdef bint finish(self, bytes message) except -1:
        self.mutex.acquire()
        try:
            if self.is_sealed or self.handle < 0 or self.waiting or self.unsent:
                return False
            self.is_busy, self.is_ready = False, True
            self.send(PyBytes_AS_STRING(message), len(message))
        finally:
            self.mutex.release()
        return True

    cdef int send(self, const char *data, size_t size) except -1:
        """Keeps the GIL: send() never blocks here, and is faster than releasing and retaking it."""
        cdef Py_ssize_t sent = send(self.handle, data, size, MSG_DONTWAIT | MSG_NOSIGNAL) if size else 0
        if sent < 0:                                         # the next read will notice if the client is gone
            sent = 0
        if <size_t> sent < size:
            self.put(PyBytes_FromStringAndSize(data + sent, size - sent))
        return 0

    def answer_message(self, bytes message not None, bint has_tick=False):
        """The answer to a message. Empty: it comes later. None: the message needs the general path."""
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        cdef Frame frame
        cdef size_t head
        frame.start, frame.body, frame.size, frame.is_command = 0, PyBytes_AS_STRING(message), len(message), False
        buffer_init(&out, storage, STACK_BYTES)
        try:
            if not self.answer(&frame, has_tick or self.is_current(), &out):
                return None
            if out.size == 0:
                return b""
            head = HEAD_BYTES_MAX if out.data[0] else 2
            return PyBytes_FromStringAndSize(out.data + head, out.size - head)
        finally:
            buffer_free(&out)

    cdef bint answer(self, const Frame *frame, bint is_current, Buffer *out) except -1:
        """False: the call needs the general path, and `out` is unchanged."""
        cdef const char *p = frame.body
        cdef const char *end = frame.body + frame.size
        cdef Py_ssize_t count
        cdef bint is_run, is_answered
        if frame.is_command or frame.size > CALL_BYTES_MAX or not is_current:
            return False
        try:
            count = take_list(&p, end)
            if count < 2:
                return False
            number = self.codec.take(&p, end, 1)
            is_run = count == CALL_ITEMS and end - p >= 4 and memcmp(p, b"\xa3run", 4) == 0
            if is_run:
                p += 4
                name, arguments = self.codec.take(&p, end, 1), self.codec.take(&p, end, 1)
            else:
                name = self.codec.take(&p, end, 1)
                known = self.calls.get(name) if type(name) is str else None
                if known is None or not known[1] <= count - 2 <= known[2]:
                    return False
                call = known[0]
                arguments = [self.codec.take(&p, end, 1) for _ in range(count - 2)]
        except Exception:                                    # the general path will meet it again and report it
            return False
        is_answered = p == end and (self.run(number, name, arguments, frame.size, out) if is_run else
                                    self.answer_by(call, (number, *arguments), out))
        self.count += is_answered
        return is_answered

    cdef bint run(self, object number, object name, object parameters, size_t size, Buffer *out) except -1:
        """As answer(), for the call "run" of `size` bytes."""
        cdef size_t before = out.size
        cdef _Statement statement
        if type(name) is not int or type(parameters) is not list:
            return False
        statement = self.statements.get(name)
        if statement is None:
            statement = self.statements.get((name, *map(type, <list> parameters)))
            if statement is None:
                return False
        if statement.read is None or self.is_inside:
            return size <= CHANGE_BYTES_MAX and self.answer_by(statement.other, (number, parameters), out)
        try:
            rows = statement.read(None, parameters, statement.version)
            if type(rows) is not list:
                return False
            self.write(number, <list> rows, statement.tag, out)
        except self.refusals:                                # as above
            out.size = before
            return False
        return True

    cdef bint answer_by(self, object function, tuple arguments, Buffer *out) except -1:
        """As answer(), with the result of `function`, whose first argument is the call's number. If that is True, the
        function sends the answer itself."""
        cdef size_t body_start
        try:
            result = function(*arguments)
        except self.refusals:                                # as above
            return False
        if result is None or result is True:
            return result is True
        body_start = begin_message(out)
        try:
            self.codec.put([arguments[0], *result], out, 0)
        except Exception:                                    # the general path must not run the call again
            raise_status(fail(INVALID, "an answer has something that cannot be sent", NULL, <uint64_t> NO_OFFSET))
        end_message(out, body_start)
        return True

    cdef int write(self, object number, list rows, str tag, Buffer *out) except -1:
        cdef size_t body_start = begin_message(out)
        put_list(out, ANSWER_ITEMS)
        self.codec.put(number, out, 1)
        checked(buffer_append(out, b"\xa4rows\xc0\xc0", 7))  # names and types: as before
        self.codec.put(rows, out, 1)
        self.codec.put(tag, out, 1)
        put_int(out, len(rows))
        checked(buffer_append(out, b"\xc0\x90", 2))          # nothing is left, no notices
        put_int(out, self.state)
        checked(buffer_append(out, b"\xc0", 1))
        end_message(out, body_start)
        return 0
