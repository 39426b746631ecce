# The lease on the root, which a node's router also reads.
cimport cython

from .log_positions cimport LogPositions
from .turns cimport ReplicaFields


@cython.final
cdef class RootLease:
    cdef public bint is_behind
    cdef public LogPositions log
    cdef ReplicaFields root
    cdef object raft, clock, term
    cdef double until

    cdef bint holds_at(self, double now, bint has_grant) except -1
