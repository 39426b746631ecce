"""The way from a socket to a conversation, and back: of MongoDB, PostgreSQL or a plug-in.

    recv --> is the connection idle? --> does the host allow it? --> the conversation's answer --> send
                      '------------------------- else -------------------------'--> a wait in the loop, or a thread

This is the base of the classes in phantomdb/server/node/ that have everything else.
"""
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_FromStringAndSize

WAITING_BYTES = 1 << 20
cdef Py_ssize_t _UNREAD_BYTES = UNREAD_BYTES


cdef class Answering(Sender):
    def __init__(self, server, connection, would_block):
        Sender.__init__(self, server, connection)
        self.would_block, self._held, self._committing = would_block, b"", b""
        self._received = bytearray()

    def read(self):
        return self.take_input()

    cdef bint take_input(self) except -1:
        cdef bytes data = self.recv()
        if not data:
            return self._awaits_answer()
        self.take_bytes(data)
        return True

    def take(self, bytes data not None):
        self.take_bytes(data)

    cdef int take_bytes(self, bytes data) except -1:
        self._mutex.acquire()
        try:
            if (self._own_answer is not None and not (self._is_busy or self._is_ending)
                    and not PyByteArray_GET_SIZE(self._unsent) and self.take_at_once(data)):
                return 0
        except self.would_block:                             # the request needs another node, and so a thread
            pass
        finally:
            self._mutex.release()
        self.receive(data)
        return 0

    cdef bint take_at_once(self, bytes data) except -1:
        if self.limit is not None and len(data) > self.limit:                # a thread tells the size of each message
            return False
        if (answer := self.answer(data)) is None:
            return self._host is not None and self._wait_in_loop(data)
        if self._end_commit is None:
            self.put_answer(answer)
        else:
            self._held, self._committing = answer, data
        return True

    def _answer_at_once(self, bytes data not None):
        return self.answer(data)

    cdef object answer(self, bytes data):
        if self._host is None:                               # its conversation checks and counts by itself
            return self._own_answer(data)
        if not self._host.may_run_inline() or (answer := self._own_answer(data)) is None:
            return None
        self._fast_count += 1
        return answer

    cdef int put_answer(self, answer) except -1:
        return self.put(answer)

    # ---------------------------------------------------------------- to a thread of the pool, and back

    def receive(self, data):
        self._mutex.acquire()
        try:
            if self._is_ending or self._is_gone:
                return
            self._received += data
            if self._is_busy:
                if len(self._received) > WAITING_BYTES and not self.is_paused:
                    self._set_paused(True)
                return
            self._is_busy = True
        finally:
            self._mutex.release()
        self._start_work()

    def _resume(self):
        if self.is_paused and not self._is_gone and len(self._received) <= WAITING_BYTES:
            self._set_paused(False)

    def _work(self):
        try:
            if self._own_answer is None:
                self._conversation = self._conversation or self._begin()
                self._own_answer, self.limit = self._conversation.answer_at_once, self.client.limits.message_bytes
            conversation, answer = self._conversation, b""
            while True:
                limit = self.limit if self._is_admitted else self._limit()
                if (data := self._next(conversation, answer, limit)) is None:
                    return
                answer = conversation.receive(data)
                if not self._is_admitted:
                    self._note_login(answer)
                if limit is not None and conversation.pending_bytes >= limit:
                    raise self._too_large(limit)
                if not conversation.is_open:
                    self._finish(answer)
                    return
        except BaseException as error:
            self._fail(error)

    def _next(self, conversation, answer, limit):
        cdef bint has_more, is_over
        cdef Py_ssize_t size
        data = None
        self._mutex.acquire()
        try:
            if answer:
                self._put(answer)
            has_more, size = conversation.has_more, len(self._received)
            self._is_busy = (self._is_draining or not self._is_gone) and (size > 0 or has_more)
            self._is_stalled = self._is_busy and not self._is_gone and len(self._unsent) > _UNREAD_BYTES
            is_over = self._is_gone and not self._is_busy
            if self._is_busy and not self._is_stalled:
                if has_more:
                    size = 0
                elif limit is not None:
                    size = min(size, limit - conversation.pending_bytes)
                data = PyBytes_FromStringAndSize(PyByteArray_AS_STRING(self._received), size)
                del self._received[:size]
            if self.is_paused:
                self._resume()
        finally:
            self._mutex.release()
        if is_over:
            self._close()
        return data
