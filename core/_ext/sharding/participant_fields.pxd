# A participant as the reads and statements of its own node call it.
from libc.stdint cimport uint32_t

from ..storage.replicas.replication cimport Replica
from .leading cimport Checks, LeadingEngine


cdef class ParticipantFields:
    cdef readonly LeadingEngine _leading
    cdef public Replica _replica
    cdef public uint32_t hash_slots
    cdef Checks checks, root_checks  # of commit_small(), which only one thread calls


cdef inline bint has_lease(ParticipantFields participant) noexcept:
    return participant._replica is None or participant._replica.leased_ts() != 0
