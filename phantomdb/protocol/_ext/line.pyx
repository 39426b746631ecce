"""The system calls of a client's socket (protocol/transport.py).

Sending never waits and keeps the GIL, so neither another thread nor a signal handler can come between a send() and the
note of how far it got. Methods raise the error of lost_by() when the other side is gone.
"""
from cpython.exc cimport PyErr_CheckSignals
from libc.errno cimport EAGAIN, EINTR, errno
from libc.stddef cimport size_t

cdef extern from "<sys/socket.h>" nogil:
    ssize_t send(int handle, const void *data, size_t size, int flags)
    int shutdown(int handle, int how)
    int MSG_NOSIGNAL
    int MSG_DONTWAIT
    int SHUT_RDWR


cdef class Line:
    """The base of Transport, which gives it a Dealer, and the methods too_large() and lost_by()."""

    cdef public int handle               # of the socket; -1: there is none
    cdef public bint blocks              # recv() may wait, for as long as the socket's timeout says
    cdef public bint is_whole            # False: a signal came while an answer was half decoded
    cdef public bint has_unread          # the dealer may have more answers
    cdef public Py_ssize_t message_bytes_max
    cdef readonly object last_sent, last_answered            # numbers of calls, for a caller that was interrupted
    cdef readonly list unsent            # messages that the socket has not taken yet
    cdef Py_ssize_t sent_bytes           # of the first of them
    cdef readonly Py_ssize_t until_sent  # how many of them must leave before the call `last_sent` has
    cdef Frames received
    cdef object encoded, decoded, sealing

    def __cinit__(self):
        self.handle, self.is_whole, self.unsent = -1, True, []
        self.last_sent = self.last_answered = 0

    def attach(self, dealer, sealing):
        """`sealing` is a lock, if messages must be sent in the order in which they were encoded; or None."""
        self.received, self.sealing = dealer.received, sealing
        self.encoded, self.decoded = dealer.encoded, dealer.answer

    cpdef put(self, bytes data):
        """Sends bytes as they are. What the socket does not take stays for flush()."""
        self.unsent.append(data)
        if len(self.unsent) == 1:
            self.flush()

    cpdef flush(self):
        cdef bytes data
        cdef Py_ssize_t sent
        while self.unsent:
            data = self.unsent[0]
            sent = send(self.handle, <const char *> data + self.sent_bytes, len(data) - self.sent_bytes,
                        MSG_NOSIGNAL | MSG_DONTWAIT)
            if sent < 0 and errno != EAGAIN and errno != EINTR:
                raise self.lost_by(OSError(errno, "the connection has ended"))
            self.sent_bytes += max(sent, 0)
            if self.sent_bytes < len(data):
                return
            self.sent_bytes = 0
            self.until_sent = max(self.until_sent - 1, 0)
            del self.unsent[0]

    cpdef send(self, list message):
        """Any thread may call this. Nothing is sent after the error of too_large(), or of a value that cannot be."""
        if self.sealing is not None:
            self.sealing.acquire()
        try:
            data = self.encoded(message)
            if len(data) > self.message_bytes_max:
                raise self.too_large(len(data))
            if message[0]:
                self.last_sent, self.until_sent = message[0], len(self.unsent) + 1
            self.put(data)
        finally:
            if self.sealing is not None:
                self.sealing.release()

    cpdef bint receive(self) except -1:
        """Reads once; False: nothing came. An exception from a signal handler leaves nothing half read."""
        cdef Py_ssize_t count = -1
        try:
            count = self.received.read(self.handle)
        except (BlockingIOError, InterruptedError):
            pass
        except OSError as error:
            raise self.lost_by(error) from None
        if count == 0:
            raise self.lost_by(ConnectionResetError("it has closed the connection"))
        if count < 0:
            PyErr_CheckSignals()
            return False
        self.has_unread = True
        return True

    cpdef poll(self, number):
        """The answer to the call with this number; earlier ones are skipped. None: it has not come."""
        if not self.has_unread and (self.unsent or not self.blocks or not self.receive()):
            return None
        self.is_whole = False
        answer = self.decoded(number)
        self.is_whole, self.has_unread = True, answer is not None and len(self.received) > 0
        if answer is not None:
            self.last_answered = number
        return answer

    def exchange(self, number, tuple call not None):
        """send(), then poll()."""
        self.send([number, *call])
        return self.poll(number)

    def shut(self):
        """Any thread may call this; one that waits finds the connection ended."""
        if self.handle >= 0:
            shutdown(self.handle, SHUT_RDWR)
