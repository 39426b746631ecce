"""Calls that run inline, from frame to frame.

    [7, "run", 3, [5]]  ->  its function in server/node/fast_calls.py  ->  [7, "rows", nil, nil, [["cup"]], ...]

One call from Python reads the socket, answers all that has arrived, and writes the socket. A call that gives up is left
in the buffer for phantomdb/server/node/peer.py.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer, buffer_free, buffer_init
from phantomdb.protocol._ext cimport (HEAD_BYTES_MAX, Codec, Frame, Frames, begin_message, end_message, put_list,
                                      take_list)

cdef extern from "<sys/socket.h>" nogil:
    ssize_t send(int handle, const void *data, size_t size, int flags)

cdef enum:
    ANSWER_STACK_BYTES = 4096
    CALL_BYTES_MAX = 4096            # large values are synced at once, and that takes time
    ANSWERS_BYTES = 1 << 20          # at a time; the rest takes a thread, at the client's pace


cdef class FastAnswers:
    def __init__(self, Frames frames not None, Codec codec not None, int handle, Mutex mutex not None,
                 bytearray unsent not None, waiting, put, keys, tuple refusals not None, failure):
        self.frames, self.codec, self.calls, self.failure = frames, codec, {}, failure
        self.handle, self.mutex, self.unsent, self.waiting, self.put = handle, mutex, unsent, waiting, put
        self.keys, self.generation_checked, self.refusals = keys, keys.generation, refusals

    @property
    def may_answer(self):
        return self.is_free()

    cdef bint is_free(self) except -1:
        """Under the mutex: whether the next call may be answered here."""
        return (self.is_ready and not self.is_busy and not self.unsent
                and self.generation_checked == self.keys.generation)

    def serve(self):
        cdef char storage[ANSWER_STACK_BYTES]
        cdef Buffer out
        cdef Frame frame
        cdef Py_ssize_t count
        buffer_init(&out, storage, ANSWER_STACK_BYTES)
        self.mutex.acquire()
        try:
            if self.is_sealed or not self.is_free():
                return -1
            count = self.frames.read(self.handle)
            if count == 0:
                return 0
            while self.next(&frame):
                if not self.answer(&frame, &out):
                    self.frames.at = frame.start
                    break
                if out.size >= ANSWERS_BYTES or not self.is_free():
                    break
            self.send(out.data, out.size)
        finally:
            self.mutex.release()
            buffer_free(&out)
        return count if len(self.frames) else None

    cdef bint next(self, Frame *frame) except -1:
        """False also if the frame cannot be read: the general path meets it again, and answers."""
        try:
            return self.frames.next(frame)
        except Exception:
            return False

    def finish(self, number, tuple answer not None):
        cdef char storage[ANSWER_STACK_BYTES]
        cdef Buffer out
        buffer_init(&out, storage, ANSWER_STACK_BYTES)
        self.mutex.acquire()
        try:
            if self.is_sealed or self.handle < 0 or self.waiting or self.unsent:
                return False
            self.write(number, answer, &out)
            self.is_busy, self.is_ready = False, True
            self.send(out.data, out.size)
        finally:
            self.mutex.release()
            buffer_free(&out)
        return True

    cdef int send(self, const char *data, size_t size) except -1:
        """Keeps the GIL: send() never blocks here, and is faster than releasing and retaking it."""
        cdef Py_ssize_t sent = send(self.handle, data, size, MSG_DONTWAIT | MSG_NOSIGNAL) if size else 0
        if sent < 0:                                         # the next read will notice if the client is gone
            sent = 0
        if <size_t> sent < size:
            self.put(PyBytes_FromStringAndSize(data + sent, size - sent))
        return 0

    def answer_message(self, bytes message not None):
        """The answer to a message. Empty: it comes later. None: the message needs the general path."""
        cdef char storage[ANSWER_STACK_BYTES]
        cdef Buffer out
        cdef Frame frame
        cdef size_t head
        frame.start, frame.body, frame.size, frame.is_command = 0, PyBytes_AS_STRING(message), len(message), False
        buffer_init(&out, storage, ANSWER_STACK_BYTES)
        try:
            if not self.answer(&frame, &out):
                return None
            if out.size == 0:
                return b""
            head = HEAD_BYTES_MAX if out.data[0] else 2
            return PyBytes_FromStringAndSize(out.data + head, out.size - head)
        finally:
            buffer_free(&out)

    cdef bint answer(self, const Frame *frame, Buffer *out) except -1:
        """False: the call has given up, and `out` is unchanged."""
        cdef const char *p = frame.body
        cdef const char *end = frame.body + frame.size
        cdef Py_ssize_t count
        cdef list arguments
        if frame.is_command or frame.size > CALL_BYTES_MAX or not (self.is_current is None or self.is_current()):
            return False
        try:
            if (count := take_list(&p, end)) < 2:
                return False
            arguments, name = [self.codec.take(&p, end, 1)], self.codec.take(&p, end, 1)
            known = <tuple> self.calls.get(name) if type(name) is str else None
            if known is None or not <Py_ssize_t> known[1] <= count - 2 <= <Py_ssize_t> known[2]:
                return False
            for _ in range(count - 2):
                arguments.append(self.codec.take(&p, end, 1))
        except Exception:                                    # the general path will meet it again and report it
            return False
        try:
            if p != end or type(arguments[0]) is not int or (result := known[0](*arguments)) is None:
                return False
        except self.refusals:                                # as above
            return False
        self.count += 1
        if result is not True:
            self.write(arguments[0], result, out)
        return True

    cdef int write(self, number, tuple answer, Buffer *out) except -1:
        """Appends the frame of an answer."""
        cdef size_t before = out.size, body_start = begin_message(out)
        try:
            put_list(out, 1 + len(answer))
            self.codec.put(number, out, 1)
            for item in answer:
                self.codec.put(item, out, 1)
        except Exception as error:                           # the call must not run again
            out.size = before
            body_start = begin_message(out)
            self.codec.put([number, *self.failure(error)], out, 0)
        end_message(out, body_start)
        return 0
