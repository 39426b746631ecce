# Frames of ZeroMQ's protocol as they come from a socket, and messages as they go.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer

cdef enum:
    HEAD_BYTES_MAX = 9               # in front of a message

cdef struct Frame:
    size_t start                     # where it begins in the bytes received
    const char *body                 # until more is received
    size_t size
    bint is_command

cdef class Frames:
    cdef Buffer received
    cdef size_t at                   # the bytes before it are consumed
    cdef public uint64_t limit       # bytes of a message
    cdef readonly uint64_t total_bytes   # that have ever been received
    # 1: the next whole frame; 0: it has not come yet.
    cdef int next(self, Frame *frame) except -1
    # Reads what has come; 0: the other side has closed. BlockingIOError.
    cdef Py_ssize_t read(self, int handle) except -1
    cdef int make_room(self, size_t size) except -1
    cdef size_t read_size(self)
    cdef list read_answer(self, const Frame *frame, object number, Codec codec)

# Begins a message at the end of `out`. Pass the result to end_message(), which writes the frame's header.
cdef Py_ssize_t begin_message(Buffer *out) except -1
cdef void end_message(Buffer *out, size_t body_start) noexcept
