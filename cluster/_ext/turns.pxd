# A replica as the passes of its node's loop call it. The stub says what the fields mean.
cdef class ReplicaTurns:
    cdef public object group, raft, log, syncs, commit_times, waker, failure, visible, _arrived
    cdef public list _ready
    cdef public double alarm, _paused_until
    cdef public long long _paused_term
    cdef public bint is_leading, is_due, is_frozen, is_installing, _is_recovering
    cdef double lease_until          # as of the running turn; 0: the store gets no lease

    cdef bint is_paused_at(self, double now) except -1
    cdef int step(self, message) except -1
    cdef object turn(self)
    cdef object take_turn(self)
    cdef bint sent(self, turn) except -1
