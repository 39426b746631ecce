# A connection whose requests the server's loop answers itself where it can.

cdef class Answering(Sender):
    cdef public object _host, _own_answer, _end_commit, _conversation
    cdef readonly bytearray _received
    cdef public bytes _held, _committing
    cdef public Py_ssize_t _fast_count
    cdef public bint _is_busy, _is_ending, _is_admitted, _is_stalled, _is_draining
    cdef object would_block
    cdef object limit                # of the bytes of a message, after the login
    cdef bint take_input(self) except -1
    cdef int take_bytes(self, bytes data) except -1
    # The caller of these three holds the mutex. False: the bytes need a thread.
    cdef bint take_at_once(self, bytes data) except -1
    cdef object answer(self, bytes data)
    cdef int put_answer(self, answer) except -1
