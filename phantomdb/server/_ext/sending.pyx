"""A connection's output: sent at once as far as the socket takes it, and the rest when the client has read.

Its sockets never block, so it keeps the GIL through recv() and send(). A thread that gives up the GIL while another one
computes waits a whole switch interval to get it back, which is far longer than the system call takes.
"""
from cpython.bytearray cimport PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_SetFromErrno
from libc.stddef cimport size_t

import socket
from contextlib import suppress

cdef extern from "<sys/socket.h>" nogil:
    ssize_t c_recv "recv"(int handle, void *data, size_t size, int flags)
    ssize_t c_send "send"(int handle, const void *data, size_t size, int flags)
    int MSG_NOSIGNAL
    int MSG_DONTWAIT

cdef enum:
    PIECE_BYTES = 1 << 16            # copying more takes long enough to let other threads run
    UNSENT_BYTES_MAX = 1 << 30       # answers that a client may leave unread

RECEIVED_BYTES = PIECE_BYTES
STRANGER_BYTES_MAX = 1 << 16
STREAMED_BYTES = 1 << 20
UNREAD_BYTES = 16 << 20

cdef char received[PIECE_BYTES]      # the GIL guards it; a thread's stack may be small


cdef class Sender:
    def __init__(self, server, connection):
        self._server, self.connection = server, connection
        self.handle = connection.fileno() if type(connection) is socket.socket else -1
        self._mutex, self._unsent = Mutex(), bytearray()

    @property
    def has_unsent(self):
        return PyByteArray_GET_SIZE(self._unsent) > 0

    cdef bytes recv(self):
        cdef Py_ssize_t count
        if self.handle < 0 or self._is_gone:                 # another connection may have got its number
            return self.connection.recv(RECEIVED_BYTES)
        if (count := c_recv(self.handle, received, PIECE_BYTES, MSG_DONTWAIT)) < 0:
            PyErr_SetFromErrno(OSError)
        return PyBytes_FromStringAndSize(received, count)

    def receive(self, data):
        raise NotImplementedError

    def read(self):
        cdef bytes data = self.recv()
        if data:
            self.receive(data)
        return len(data) > 0

    def _set_paused(self, bint is_paused):
        self.is_paused = is_paused
        self._server.watch(self.connection, reads=not is_paused, writes=self.has_unsent)

    def hang_up(self):
        with suppress(OSError):                              # it has ended already
            self.connection.shutdown(socket.SHUT_RDWR)

    def end_output(self):
        with suppress(OSError):
            self.connection.shutdown(socket.SHUT_WR)

    def send_bytes(self, data):
        with self._mutex:
            self._put(data)

    def _put(self, data):
        self.put(data)

    cdef int put(self, data) except -1:
        cdef Py_ssize_t sent = 0, size = len(data)
        if self._is_gone:
            return 0
        if not PyByteArray_GET_SIZE(self._unsent):           # after an error the loop notices if the client is gone
            if self.handle >= 0 and size <= PIECE_BYTES and type(data) is bytes:
                sent = max(c_send(self.handle, PyBytes_AS_STRING(data), size, MSG_DONTWAIT | MSG_NOSIGNAL), 0)
            else:
                with suppress(OSError):
                    sent = self.connection.send(data)
            if sent == size:
                return 0
        self._unsent.extend(memoryview(data)[sent:])
        if PyByteArray_GET_SIZE(self._unsent) > UNSENT_BYTES_MAX:
            self._unsent.clear()
            self.hang_up()
        else:
            self._server.watch(self.connection, reads=not self.is_paused, writes=True)
        return 0

    def flush(self):
        with self._mutex:
            if self._unsent:
                del self._unsent[:self.connection.send(self._unsent)]
            if not self._unsent:
                # Still under the mutex, or another thread could add data in between that would never be sent.
                self._server.watch(self.connection, reads=not self.is_paused, writes=False)
