# For files.pyx alone: whether this thread must not wait for the disk, and the read that it may still do.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

cdef extern from *:
    """
    #include <sys/uio.h>
    static __thread int phantomdb_forbids_reads;
    /* Reads only from the system's page cache. A system or file system that cannot do so fails, as for a miss. */
    static long phantomdb_read_cached(int descriptor, void *buffer, size_t size, uint64_t offset) {
    #ifdef RWF_NOWAIT
        struct iovec part = {buffer, size};
        return preadv2(descriptor, &part, 1, (off_t) offset, RWF_NOWAIT);
    #else
        return -1;
    #endif
    }
    """
    int phantomdb_forbids_reads
    long phantomdb_read_cached(int descriptor, void *buffer, size_t size, uint64_t offset) noexcept nogil

cdef enum:
    CACHED_BYTES_MAX = 1 << 16       # that a thread which must not wait reads at a time
