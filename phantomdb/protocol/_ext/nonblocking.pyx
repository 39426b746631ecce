"""recv() and send() for sockets that never block. They keep the GIL, which the methods of Python's sockets give up.

A thread that gives up the GIL while another one computes waits a whole switch interval to get it back. That is far
longer than the system call takes.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_SetFromErrno
from libc.stddef cimport size_t

cdef extern from "<sys/socket.h>" nogil:
    ssize_t c_recv "recv"(int handle, void *data, size_t size, int flags)
    ssize_t c_send "send"(int handle, const void *data, size_t size, int flags)
    int MSG_NOSIGNAL
    int MSG_DONTWAIT

cdef enum:
    PIECE_BYTES = 1 << 16

cdef char received[PIECE_BYTES]      # the GIL guards it; a thread's stack may be small


def recv(connection, size_t size):
    cdef Py_ssize_t count = c_recv(connection.fileno(), received, min(size, <size_t> PIECE_BYTES), MSG_DONTWAIT)
    if count < 0:
        PyErr_SetFromErrno(OSError)
    return PyBytes_FromStringAndSize(received, count)


def send(connection, data):
    cdef Py_ssize_t count = len(data)
    if count > PIECE_BYTES or not isinstance(data, bytes):   # copying much takes long enough to let others run
        return connection.send(data)
    count = c_send(connection.fileno(), PyBytes_AS_STRING(data), count, MSG_DONTWAIT | MSG_NOSIGNAL)
    if count < 0:
        PyErr_SetFromErrno(OSError)
    return count
