# Where keys lie, for the reads and statements in a group that this node leads.
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t

from ..storage.batch cimport Operation
from ..storage.engine cimport Engine
from ..storage.sstable.format cimport Buffer
from ..storage.transactions.transaction cimport TransactionCore
from .placement cimport Rule


cdef struct Divided:                 # the reads and writes of a transaction, as batches
    Buffer writes
    Buffer reads                     # in groups
    Buffer root_reads
    uint64_t hash_slots              # a bit for each that they touch


@cython.final
cdef class SmallStatement:
    cdef readonly int group
    cdef readonly uint32_t hash_slots
    cdef readonly uint64_t holder, snapshot
    cdef readonly bytes root_reads
    cdef readonly list definitions, fences
    cdef readonly object checks, root_checks


@cython.final
cdef class Placer:
    cdef Engine engine
    cdef object rules
    cdef uint64_t rule_changes       # the engine's count of them
    cdef dict newest                 # {id: its rule at that count}

    cdef Rule rule_of(self, uint32_t number, uint64_t snapshot)
    cdef uint64_t place(self, Operation *operation, uint64_t snapshot) except 0
    cdef int prefix_of(self, bytes key, uint64_t snapshot) except -1
    cdef bint divide(self, TransactionCore core, size_t start, bint has_values, Divided *out) except -1
    cdef SmallStatement small_statement(self, TransactionCore core, bytes owners)
