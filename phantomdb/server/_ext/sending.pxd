# A connection of a server: what it receives, and the output that its client has not read yet.
from phantomdb.protocol._ext cimport Mutex

cdef class Sender:
    cdef readonly object _server, connection
    cdef readonly Mutex _mutex
    cdef readonly bytearray _unsent
    cdef public bint _is_gone, is_paused
    cdef int handle                  # -1: it has TLS, so the methods of `connection` read and write
    # What has arrived; nothing if the client is gone. BlockingIOError.
    cdef bytes recv(self)
    # The caller holds the mutex.
    cdef int put(self, data) except -1
