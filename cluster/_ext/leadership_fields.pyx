"""What each pass and each transaction asks of a leader's term. ../transactions/leadership.py has everything else."""
from .tasks cimport Future
from .turns cimport ReplicaFields


cdef class LeadershipFields:
    cdef public ReplicaFields replica
    cdef public Future ready
    cdef public object _leader, _now
    cdef public unsigned long long _visible

    cdef bint has_ended(self) except -1:
        return self.replica.raft.leading is not self._leader or not self.replica.is_leading

    @property
    def is_over(self):
        return self.has_ended()

    @property
    def has_lease(self):
        # A replica that `is_leading` has committed the first entry of its term, so this is Raft.lease_until.
        return (self.ready.is_done and self.ready.error is None and self._now() < self._leader.rounds.lease_until
                and not self.has_ended())


def has_news(dict leaderships not None, dict replicas not None):
    cdef LeadershipFields leadership
    cdef ReplicaFields replica
    for leadership in leaderships.values():
        if leadership.has_ended() or leadership.replica.visible > leadership._visible:
            return True
    for group, replica in replicas.items():
        if replica.is_leading and group not in leaderships:
            return True
    return False
