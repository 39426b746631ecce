# Cuts off the end of the log. See log/cut.pyx.
from libc.stdint cimport uint64_t


# Removes the records from position `lsn` on, where a record must begin; the log continues there. The caller holds the
# commit lock. On return, the cut and everything before it are on disk. After a failure, either nothing has changed or
# all further appends fail.
cdef int log_cut(Log *log, uint64_t lsn) noexcept nogil
# 1: segment `number` has a valid record at position `lsn`, where the next segment begins: it was cut there.
cdef int log_has_tail(Log *log, uint64_t number, uint64_t lsn) noexcept nogil
