"""The two leases under which a follower of the root runs statements without asking its leader.

Each statement checks them, so they are compiled. The stub says what they promise.
"""
cimport cython

from phantomdb.core._ext.support cimport monotonic_ns
from phantomdb.core._ext.storage.replicas cimport replica_last

from time import monotonic


@cython.final
cdef class RootLease:
    cdef public bint is_behind
    cdef public LogPositions log
    cdef object root, raft, clock, term
    cdef double until

    def __cinit__(self, root not None, clock):
        self.root, self.raft, self.log, self.clock, self.term = root, root.raft, root.log, clock, -1

    def renew(self, term, double until):
        self.term, self.until = term, max(until, self.until) if term == self.term else until

    def holds(self, bint has_grant=False):
        return self.holds_at(self.clock(), has_grant)

    cdef bint holds_at(self, double now, bint has_grant) except -1:
        if self.is_behind or self.term != self.raft.term or self.root.is_installing:
            return False
        return has_grant or (now < self.until and replica_last(self.log.replica.engine) <= self.root.visible)


@cython.final
cdef class LockLease:
    cdef double lasts_s, until, renewed_at
    cdef object renew

    def __cinit__(self, double lasts_s, renew):
        self.lasts_s, self.until, self.renew = lasts_s, monotonic() + lasts_s, renew

    def extend(self, double asked_at):
        self.until = max(self.until, asked_at + self.lasts_s)

    @property
    def has_run_out(self):
        return monotonic() > self.until

    cdef bint use_at(self, double now) except -1:
        """Returns whether it holds. In its second half it is renewed in the background."""
        if now > self.until - self.lasts_s / 2 and now > self.renewed_at + self.lasts_s / 2:
            self.renewed_at = now
            self.renew()
        return now <= self.until


@cython.final
cdef class FollowerLeases:
    cdef RootLease on_root
    cdef object root, served, identity, conditions, is_sound

    def __cinit__(self, RootLease on_root not None, served, identity, conditions, is_sound):
        self.on_root, self.root = on_root, on_root.root
        self.served, self.identity, self.conditions, self.is_sound = served, identity, conditions, is_sound

    def hold(self, term, bint in_transaction, bint has_grant=False):
        cdef LockLease on_locks = getattr(term, "lease", None)
        if on_locks is None or term.number != self.on_root.term:             # no lease: the term is not a follower's
            return False
        cdef double now = monotonic_ns() / 1e9
        return (self.on_root.holds_at(now, has_grant) and not term.is_over and on_locks.use_at(now)
                and self.served.failure is None and not self.identity.differs
                and (in_transaction or self.takes_newcomers()))

    cdef bint takes_newcomers(self) except -1:
        return not (self.root.is_paused or self.root.is_recovering) and (
            self.conditions.fault is None or self.is_sound())
