# The positions in a replica's log. The stub says what the fields mean.
from libc.stdint cimport int64_t

from phantomdb.core._ext.storage.replicas cimport Replica


cdef class LogPositions:
    cdef public Replica replica
    cdef public object _mutex, _unsaved_from
    cdef public int64_t _written_before, _saves, _saves_synced

    cdef object on_disk(self)
