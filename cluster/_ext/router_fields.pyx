"""What each statement asks of a node's router. ../transactions/router.py has everything else."""
from .leases cimport RootLease


cdef class RouterFields:
    cdef readonly object _grants, _groups
    cdef RootLease lease
    cdef object caller
    cdef object known_map            # the last map with groups
    cdef bytes known_owners          # ... and its owners

    def __init__(self, grants, groups, caller):
        self._grants, self._groups, self.lease, self.caller = grants, groups, grants.lease, caller

    def owners(self):
        if self._groups.map is not self.known_map:
            current = self._current_map()
            if not current.groups:
                return b""
            self.known_map, self.known_owners = current, bytes(current.owners)
        return self.known_owners

    def now(self):
        if self.lease.is_behind or self.caller.owes_grant:
            self._catch_up()
        return self._grants.now
