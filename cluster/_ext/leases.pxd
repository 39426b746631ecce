# The lease on the root, which a node's router also reads.
cimport cython


@cython.final
cdef class RootLease:
    cdef public bint is_behind
    cdef public object log
    cdef object root, raft, clock, term
    cdef double until

    cdef bint holds_at(self, double now, bint has_grant) except -1
