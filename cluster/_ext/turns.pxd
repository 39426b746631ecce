# A replica as the passes of its node's loop call it. The stub says what the fields mean.
from libc.stdint cimport uint64_t


cdef class ReplicaFields:
    cdef public object group, raft, log
    cdef public uint64_t visible
    cdef public bint is_leading, is_due, is_installing


cdef class ReplicaTurns(ReplicaFields):
    cdef public object syncs, commit_times, waker, failure, _arrived
    cdef public list _ready
    cdef public double alarm, _paused_until
    cdef public long long _paused_term
    cdef public bint is_frozen, _is_recovering
    cdef double lease_until          # as of the running turn; 0: the store gets no lease

    cdef bint is_paused_at(self, double now) except -1
    cdef int step(self, message) except -1
    cdef object turn(self)
    cdef object take_turn(self)
    cdef bint sent(self, turn) except -1
