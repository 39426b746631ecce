# The calls of a server's connection that can be answered at once.
cimport cython

from phantomdb.core._ext.codec cimport Buffer
from phantomdb.protocol._ext cimport Codec, Frame, Frames, Mutex

@cython.final
cdef class DeferredCommit:
    cdef object transaction

cdef class FastAnswers:
    cdef Frames frames
    cdef Codec codec
    cdef public int handle
    cdef Mutex mutex                 # of the connection
    cdef bytearray unsent
    cdef object waiting
    cdef object put
    cdef object keys, failure, commit
    cdef tuple refusals
    cdef public long long generation_checked
    cdef public bint is_sealed
    cdef public bint is_ready
    cdef public bint is_busy
    cdef public bint is_inside, awaits_commit
    cdef public dict calls
    cdef public object session, receipts, held
    cdef readonly list call
    cdef public size_t count         # of the calls answered here, until its reader resets it
    cdef public object is_current
    cdef bint is_free(self) except -1
    cpdef object serve(self)
    cdef bint next(self, Frame *frame) except -1
    cdef int send(self, const char *data, size_t size) except -1
    cdef bint answer(self, const Frame *frame, Buffer *out) except -1
    cdef bint runs(self, list call, tuple known) except -1
    cdef int write(self, number, tuple answer, Buffer *out) except -1
