"""The way of a request whose session is at another node, and that of its answer.

    client --> GatewayEnd --> LinkEnd ====DATA====> RemoteEnd --> the conversation
    client <----------------- LinkEnd <==PROGRESS== RemoteEnd <--'

These are the bases of the classes in phantomdb/server/node/remote_sessions/, which move the session and take all other
frames.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stddef cimport size_t

from phantomdb.query._ext.rows cimport RowsFields
from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_free, buffer_init
from phantomdb.query._ext.wire cimport load
from phantomdb.protocol._ext cimport Frame, Frames, begin_message, end_message

cdef enum:
    RELAY_STACK_BYTES = 4096
    UNANSWERED_BYTES_MAX = 1 << 20
    # In PROGRESS without an image, after its kind: a count of bytes, the image's size, what is reached, the answer.
    SIZE_AT = 9
    REACHED_AT = 13

DATA, PROGRESS = b"d", b"p"
cdef bytes DATA_KIND = DATA
cdef Py_ssize_t _STREAMED_BYTES = STREAMED_BYTES


cdef inline bint is_data(bytes body) noexcept:
    return PyBytes_AS_STRING(body)[0] == PyBytes_AS_STRING(DATA_KIND)[0]       # an empty one has its final zero


@cython.final
cdef class Framing:
    cdef readonly Frames received
    cdef public object channel

    def __init__(self):
        self.received = Frames(STRANGER_BYTES_MAX)

    cpdef bytes framed(self, bytes head, bytes rest=b""):
        cdef char storage[RELAY_STACK_BYTES]
        cdef Buffer out
        cdef size_t body_start
        if self.channel is not None:
            return self.channel.sealed(head + rest)
        buffer_init(&out, storage, RELAY_STACK_BYTES)
        try:
            body_start = begin_message(&out)
            checked(buffer_append(&out, head, len(head)))
            checked(buffer_append(&out, rest, len(rest)))
            end_message(&out, body_start)
            return PyBytes_FromStringAndSize(out.data, out.size)
        finally:
            buffer_free(&out)

    cpdef bytes next_body(self):
        cdef Frame frame
        if not self.received.next(&frame):
            return None
        body = PyBytes_FromStringAndSize(frame.body, frame.size)
        return body if self.channel is None else self.channel.opened(body)[1]


cdef class LinkEnd(Sender):
    cdef Framing framing
    cdef GatewayEnd client           # while answers pass straight to it
    cdef readonly Py_ssize_t sent_bytes
    cdef bytearray recent            # the last of these
    cdef Py_ssize_t answered_bytes
    cdef readonly int reached
    cdef readonly bint is_partly_answered

    def __init__(self, server, connection, Framing framing not None):
        Sender.__init__(self, server, connection)
        self.framing, self.recent = framing, bytearray()

    def send_frame(self, bytes body not None):
        self.send(body, b"")

    def begin(self, bytes request not None, int reached):
        self.sent_bytes = 0
        self.note_progress(0, reached)
        self.note_sent(request)

    cpdef send_data(self, bytes data):
        self.note_sent(data)
        self.send(DATA_KIND, data)

    cdef int note_sent(self, bytes data) except -1:
        self.sent_bytes += len(data)
        if len(self.recent) + len(data) > UNANSWERED_BYTES_MAX:
            del self.recent[:]
        else:
            self.recent += data
        return 0

    cpdef note_progress(self, Py_ssize_t answered_bytes, int reached):
        self.is_partly_answered = not reached
        if reached:
            self.answered_bytes, self.reached = answered_bytes, reached
            del self.recent[:max(0, len(self.recent) - (self.sent_bytes - answered_bytes))]

    def unanswered(self):
        has_all = len(self.recent) == self.sent_bytes - self.answered_bytes
        return bytes(self.recent) if self.reached and has_all else None

    cdef int send(self, bytes head, bytes rest) except -1:
        self._mutex.acquire()
        try:
            return self.put(self.framing.framed(head, rest))
        finally:
            self._mutex.release()

    def receive(self, data):
        self.framing.received.feed(data)
        while (body := self.framing.next_body()) is not None:
            if is_data(body):
                self.reached = 0
            if self.client is None or (answer := self.answer_in(body)) is None:
                self._take_frame(body)
            elif self.client.send(answer) > _STREAMED_BYTES:
                self.pause(True)

    cdef bytes answer_in(self, bytes body):
        """Returns the bytes for the client, if the frame has nothing else for its gateway."""
        cdef char *at = PyBytes_AS_STRING(body)
        if is_data(body):
            return body[1:]
        if at[0] != c'p' or len(body) <= REACHED_AT or load(at + SIZE_AT, 4):
            return None
        self.note_progress(load(at + 1, 8), at[REACHED_AT])
        return body[REACHED_AT + 1:]


cdef class GatewayEnd(Answering):
    cdef public bint _is_sharded
    cdef LinkEnd spliced

    def _splice(self, LinkEnd link):
        if self.spliced is not None:
            self.spliced.client = None
        self.spliced = link
        if link is not None:
            link.client = self

    cdef Py_ssize_t send(self, bytes data) except -1:
        """Returns how much the client has left unread."""
        self._mutex.acquire()
        try:
            self.put(data)
        finally:
            self._mutex.release()
        return PyByteArray_GET_SIZE(self._unsent)

    cdef int take_bytes(self, bytes data) except -1:
        cdef LinkEnd link = self.spliced
        if link is None or PyByteArray_GET_SIZE(self._received) or PyByteArray_GET_SIZE(link._unsent):
            return Answering.take_bytes(self, data)
        link.send_data(data)
        return 0

    cdef bint take_at_once(self, bytes data) except -1:
        cdef RowsFields rows = self._host.rows()
        if self._is_sharded and (rows is None or not rows.stays_here):
            if (has_left := self._leave_at_once(data)) is not False:
                return has_left is not None
        return Answering.take_at_once(self, data)


cdef class RemoteEnd(Answering):
    cdef public Framing _framing
    cdef public bint _passes_data
    cdef public object _image
    cdef public Py_ssize_t _handled_bytes

    cdef bint take_input(self) except -1:
        cdef bytes data = self.recv()
        if data:
            self.take_bodies(data)
        return len(data) > 0

    def take_frames(self, bytes data not None):
        self.take_bodies(data)

    cdef int take_bodies(self, bytes data) except -1:
        self._framing.received.feed(data)
        while (body := self._framing.next_body()) is not None:
            if self._passes_data and is_data(body) and not self._is_ending:
                self.take_bytes(body[1:])
            else:
                self._take_body(body)
        return 0

    cdef object answer(self, bytes data):
        if self._image is not None:
            self._take_over()
        if (answer := Answering.answer(self, data)) is not None:
            self._handled_bytes += len(data)
        return answer

    cdef int put_answer(self, answer) except -1:
        self._put(answer)
        return 0
