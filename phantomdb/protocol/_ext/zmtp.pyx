"""ZeroMQ's wire protocol (ZMTP 3.1, RFC 37), as far as messages are concerned: flags, length, body.

The greeting and the commands are in ../frames.py. For one thread at a time; waiting for a socket releases the GIL.
"""
from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.errno cimport errno
from libc.stdint cimport uint8_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memmove

from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, TOO_LARGE, checked, fail
from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_free, buffer_init, buffer_reserve

cdef extern from "<sys/socket.h>" nogil:
    ssize_t recv(int handle, void *data, size_t size, int flags)

cdef enum:
    FLAG_MORE = 1
    FLAG_LONG = 2
    FLAG_COMMAND = 4
    SHORT_BODY_MAX = 255
    READ_BYTES = 1 << 12             # at least; more where the next message is larger
    READ_BYTES_MAX = 1 << 20
    KEPT_BYTES = 1 << 18             # the largest buffer that is kept when it is empty
    FRAME_STACK_BYTES = 1024


cdef int os_error() except -1:
    raise OSError(errno, "the connection has ended")


cdef inline uint64_t length_of(const char *p, bint is_long) noexcept nogil:
    cdef uint64_t length = 0
    cdef int i
    if not is_long:
        return <uint8_t> p[1]
    for i in range(1, HEAD_BYTES_MAX):
        length = length << 8 | <uint8_t> p[i]
    return length


cdef Py_ssize_t begin_message(Buffer *out) except -1:
    checked(buffer_reserve(out, HEAD_BYTES_MAX))
    out.size += HEAD_BYTES_MAX
    return out.size


cdef void end_message(Buffer *out, size_t body_start) noexcept:
    cdef size_t size = out.size - body_start, left = size
    cdef char *head = out.data + body_start - HEAD_BYTES_MAX
    cdef int i
    if size <= SHORT_BODY_MAX:
        head[0], head[1] = 0, <char> size
        memmove(head + 2, out.data + body_start, size)
        out.size -= HEAD_BYTES_MAX - 2
        return
    head[0] = FLAG_LONG
    for i in range(HEAD_BYTES_MAX - 1, 0, -1):
        head[i] = <char> left
        left >>= 8


def framed(Codec codec not None, message):
    """A message with the head of its frame. TypeError, ValueError: it cannot be written."""
    cdef char storage[FRAME_STACK_BYTES]
    cdef Buffer out
    cdef size_t body_start
    buffer_init(&out, storage, FRAME_STACK_BYTES)
    try:
        body_start = begin_message(&out)
        codec.put(message, &out, 0)
        end_message(&out, body_start)
        return PyBytes_FromStringAndSize(out.data, out.size)
    finally:
        buffer_free(&out)


cdef class Frames:
    """Parses what a peer sends, in pieces of any size."""

    def __cinit__(self, uint64_t limit):
        buffer_init(&self.received, NULL, 0)
        self.limit = limit

    def __dealloc__(self):
        buffer_free(&self.received)

    def __len__(self):
        return self.received.size - self.at

    def feed(self, data):
        """Adds received bytes."""
        cdef Py_buffer view
        self.make_room(len(data))
        PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
        try:
            checked(buffer_append(&self.received, <const char *> view.buf, view.len))
            self.total_bytes += view.len
        finally:
            PyBuffer_Release(&view)

    def take(self, size_t size):
        """`size` raw bytes, outside of any frame; None if they have not arrived yet."""
        if self.received.size - self.at < size:
            return None
        self.at += size
        return PyBytes_FromStringAndSize(self.received.data + self.at - size, size)

    def bodies(self):
        """(whether it is a command, body) of each whole frame. LimitExceeded; CorruptionError."""
        cdef Frame frame
        while self.next(&frame):
            yield bool(frame.is_command), PyBytes_FromStringAndSize(frame.body, frame.size)

    cdef int next(self, Frame *frame) except -1:
        cdef const char *p
        cdef size_t left, head
        cdef uint64_t length
        cdef int flags
        while True:
            p, left = self.received.data + self.at, self.received.size - self.at
            if left < 2:
                return 0
            flags = <uint8_t> p[0]
            if flags & ~(FLAG_MORE | FLAG_LONG | FLAG_COMMAND):
                checked(fail(CORRUPTION, "the other side does not speak ZeroMQ's protocol", NULL,
                             <uint64_t> NO_OFFSET))
            head = HEAD_BYTES_MAX if flags & FLAG_LONG else 2
            if left < head:
                return 0
            length = length_of(p, flags & FLAG_LONG)
            if length > self.limit:
                checked(fail(TOO_LARGE, "a message is larger than may be received here", NULL, <uint64_t> NO_OFFSET))
            if left - head < length:
                return 0
            frame.start, frame.body, frame.size = self.at, p + head, length
            frame.is_command = flags & FLAG_COMMAND
            self.at += head + length
            if length or not flags & FLAG_MORE:              # an empty frame before it is REQ's delimiter
                return 1

    cdef int make_room(self, size_t size) except -1:
        """Makes room for `size` more bytes."""
        cdef size_t left = self.received.size - self.at
        if left == 0:
            self.received.size = 0
            if self.received.capacity > KEPT_BYTES:
                buffer_free(&self.received)
                buffer_init(&self.received, NULL, 0)
        elif self.at and self.received.capacity - self.received.size < size:
            memmove(self.received.data, self.received.data + self.at, left)
            self.received.size = left
        else:
            return checked(buffer_reserve(&self.received, size))
        self.at = 0
        return checked(buffer_reserve(&self.received, size))

    cdef size_t read_size(self):
        """How much to read at a time."""
        cdef const char *p = self.received.data + self.at
        cdef size_t left = self.received.size - self.at
        if left < HEAD_BYTES_MAX or not p[0] & FLAG_LONG:
            return READ_BYTES
        return max(<size_t> READ_BYTES, min(length_of(p, True) + HEAD_BYTES_MAX - left, <uint64_t> READ_BYTES_MAX))

    cdef Py_ssize_t read(self, int handle) except -1:
        cdef Py_ssize_t count
        cdef size_t room
        self.make_room(self.read_size())
        room = self.received.capacity - self.received.size
        with nogil:
            count = recv(handle, self.received.data + self.received.size, room, 0)
        if count < 0:
            os_error()                                       # BlockingIOError, InterruptedError among them
        self.received.size += count
        self.total_bytes += count
        return count

    # ---------------------------------------------------------------- a client

    def answer(self, Codec codec not None, number):
        """The answer to the call `number`, a list; None: it has not come. Answers to other calls before it are skipped.
        In a "rows" answer the rows are tuples. CorruptionError, LimitExceeded."""
        cdef Frame frame
        while self.next(&frame):
            if not frame.is_command:
                answer = self.read_answer(&frame, number, codec)
                if answer is not None:
                    return answer
        return None

    cdef list read_answer(self, const Frame *frame, object number, Codec codec):
        """None: it answers another call, which was abandoned."""
        cdef const char *p = frame.body
        cdef const char *end = frame.body + frame.size
        cdef Py_ssize_t count = take_list(&p, end), i
        cdef list answer = []
        cdef bint has_rows = False
        for i in range(count):
            answer.append(codec.take_rows(&p, end, 1) if i == 4 and has_rows else codec.take(&p, end, 1))
            if i == 0 and answer[0] != number:
                return None
            has_rows = has_rows or (i == 1 and answer[1] == "rows")
        if count < 2 or p != end:
            checked(fail(CORRUPTION, "an answer is a list: number, status and what belongs to it", NULL,
                         <uint64_t> NO_OFFSET))
        return answer
