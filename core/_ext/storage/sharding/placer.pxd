# Where keys lie, for the reads, statements and commits in a group that this node leads.
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage cimport Operation
from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.sstable cimport HeapBuffer
from phantomdb.core._ext.storage.transactions cimport TransactionCore


@cython.final
cdef class _Divided:
    cdef HeapBuffer writes
    cdef HeapBuffer reads                # in groups
    cdef HeapBuffer root_reads
    cdef HeapBuffer scratch
    cdef uint64_t hash_slots         # a bit for each that they touch


@cython.final
cdef class SmallStatement:
    cdef readonly int group
    cdef readonly uint32_t hash_slots
    cdef readonly uint64_t holder, snapshot
    cdef readonly bytes root_reads
    cdef readonly list definitions, fences
    cdef readonly Checks checks, root_checks


@cython.final
cdef class SmallCommit:
    cdef public int group
    cdef readonly uint32_t hash_slots
    cdef uint64_t holder, snapshot
    cdef uint64_t root_since         # from when on `root_reads` are validated
    cdef bytes writes, reads, root_reads
    cdef bint validates_writes


@cython.final
cdef class Placer:
    cdef Engine engine
    cdef object rules
    cdef uint64_t rule_changes       # the engine's count of them
    cdef dict newest                 # {id: its rule at that count}
    cdef _Divided spare              # None while a thread uses it

    cdef Rule rule_of(self, uint32_t number, uint64_t snapshot)
    cdef uint64_t place(self, Operation *operation, uint64_t snapshot) except 0
    cdef int prefix_of(self, bytes key, uint64_t snapshot) except -1
    cdef int written_hash_slot(self, TransactionCore core) except -2
    cdef _Divided take_spare(self)
    cdef bint divide(self, TransactionCore core, size_t start, bint has_values, _Divided out) except -1
    cdef bint small_statement(self, TransactionCore core, bytes owners, SmallStatement statement) except -1
    cdef SmallCommit small_commit(self, TransactionCore core, bytes owners)
