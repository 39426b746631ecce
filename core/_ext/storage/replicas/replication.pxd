# A replicated engine, whose lease and positions each statement of a node reads.
cimport cython
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.log cimport LogCursor


@cython.final
cdef class _Reader:
    cdef LogCursor *cursor
    cdef uint64_t after              # all entries up to this one were read
    cdef bint has_record             # the cursor is on the next entry


@cython.final
cdef class Replica:
    cdef Engine engine
    cdef readonly uint64_t start     # entries up to here cannot be read from the log
    cdef list marks                  # (index, index of the entry before, bytes), ascending
    cdef list readers
    cdef uint64_t removed_bytes      # by all cuts
    cdef uint64_t *lease_until_ns    # atomic; the next field, or memory that other processes read
    cdef uint64_t own_lease_until_ns
    cdef readonly uint64_t lease_uses        # calls of strict_ts()
    cdef uint64_t term_count         # how often it has begun to lead
    cdef uint64_t grace_until_ns     # of the commits that waited when it last stopped leading
    cdef bint has_ended
    cdef uint64_t end_at_end, durable_at_end
    # Commits without a waiting thread. Guarded by the GIL.
    cdef object expected             # (index, deadline, the caller's token), ascending
    cdef list outcomes               # (the caller's token, error or None) for settled()
    cdef uint64_t prolonged_until    # none of them times out before
    cdef int answer_fd
    cdef object answer_few

    cdef uint64_t leased_ts(self) noexcept   # as strict_ts()
    cdef uint64_t _position(self, bint of_durable) except? 0
    cdef void settle(self, uint64_t after, uint64_t until, int outcome) except *
    cdef _Reader _reader_at(self, uint64_t after)
