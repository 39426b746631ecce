# Reads and writes the entries of a replicated engine, in its log and memtables. For replication.pyx.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.log cimport LogCursor

# Reading. Each function returns 1 if the cursor is on an entry, 0 if there is none yet, or FEED_LOST if its segment was
# released meanwhile.
cdef int replica_next(Engine engine, LogCursor *cursor) noexcept nogil
# The first entry of `segment` or of a later one. Closes any cursor that is in `out`.
cdef int replica_enter(Engine engine, uint64_t segment, LogCursor **out) noexcept nogil
# The first entry after `after`.
cdef int replica_find(Engine engine, uint64_t after, LogCursor **out) noexcept nogil

# Writing; the caller holds the commit lock.
cdef int replica_check(Engine engine) noexcept nogil                   # 0, or why nothing can be written
cdef uint64_t replica_last(Engine engine) noexcept nogil               # index of the newest entry
cdef bint replica_is_behind(Engine engine) noexcept nogil              # flushes lag too far to accept more entries
# Appends these entries (entries.pyx). After a failure either none was appended, or the engine has stopped writing.
cdef int replica_append(Engine engine, const char *entries, size_t size) noexcept nogil
# In the log a mark begins with the index of the entry before it.
cdef int replica_append_mark(Engine engine, const char *mark, size_t size, uint64_t index) noexcept nogil

# Returns when everything written before the call is on disk, or the log was cut meanwhile. No lock may be held.
cdef int replica_sync(Engine engine) noexcept nogil

# Removes the entries after `after` from log and memtables, and tells their waiters. `last_mark` is the newest mark that
# stays. `removed_bytes` receives the bytes cut off the log. Takes the commit lock itself.
cdef int replica_cut(Engine engine, uint64_t after, uint64_t last_mark, uint64_t *removed_bytes) noexcept nogil
