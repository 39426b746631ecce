"""The two leases under which a follower of the root runs statements without asking its leader.

Each statement checks them, so they are compiled. The stub says what they promise.
"""
cimport cython

from time import monotonic


@cython.final
cdef class RootLease:
    def __cinit__(self, root, clock):
        self.root, self.raft, self.log, self.clock, self.term = root, root.raft, root.raft.log, clock, -1

    def renew(self, term, double until):
        self.term, self.until = term, until

    def holds(self, bint has_grant=False):
        return self.holds_at(self.clock(), has_grant)

    cdef bint holds_at(self, double now, bint has_grant) except -1:
        if self.is_behind or self.term != self.raft.term or self.root.is_installing:
            return False
        return has_grant or (now < self.until and self.log.replica.last <= self.root.visible)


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
    cdef object served, identity, takes_newcomers

    def __cinit__(self, RootLease on_root not None, served, identity, takes_newcomers):
        self.on_root, self.served, self.identity, self.takes_newcomers = on_root, served, identity, takes_newcomers

    def hold(self, term, bint in_transaction, bint has_grant=False):
        cdef LockLease on_locks = getattr(term, "lease", None)
        if on_locks is None:         # the term is not a follower's
            return False
        cdef double now = monotonic()
        return (self.on_root.holds_at(now, has_grant) and term.number == self.on_root.term and not term.is_over
                and on_locks.use_at(now) and self.served.failure is None and not self.identity.differs
                and (in_transaction or self.takes_newcomers()))
