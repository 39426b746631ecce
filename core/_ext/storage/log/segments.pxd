# The files behind the log's segments: made ahead of need, reused, removed. Internal to log/writer.pyx.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.disk cimport FileHandle, FileSystemHandle
from phantomdb.core._ext.support cimport mutex_t

cdef enum:
    LOG_PATH_BYTES = 4096            # room for a path, including its terminator
    SPARE_SEGMENTS = 3               # files kept for reuse
    SEGMENT_GRAIN_BYTES = 4096       # sizes of segments are multiples of it

cdef struct Segment:
    uint64_t number
    uint64_t size                    # bytes of the file
    uint64_t start_lsn
    uint64_t end_lsn                 # set when it is sealed
    uint64_t synced_lsn              # set by the thread that holds Log.syncing
    bint header_synced               # likewise
    FileHandle *file                 # NULL: sealed and synced, header included
    Segment *next                    # newer; set when it is sealed

cdef struct SegmentPool:
    # constant
    FileSystemHandle *fs
    char *directory
    uint64_t segment_bytes           # of an ordinary segment
    # guarded by `mutex`
    mutex_t mutex                    # see segments_lock
    Segment *prepared                # the next segment, still without its header
    uint64_t spares[SPARE_SEGMENTS]  # numbers that name files for reuse
    size_t spare_count

cdef inline uint64_t segment_grain(uint64_t size) noexcept nogil:
    return (size + SEGMENT_GRAIN_BYTES - 1) & ~<uint64_t> (SEGMENT_GRAIN_BYTES - 1)

# The path of segment `number` into `out` (LOG_PATH_BYTES); INVALID when it is too long.
cdef int log_path(const char *directory, uint64_t number, char *out) noexcept nogil
cdef int segments_init(SegmentPool *pool, FileSystemHandle *fs, const char *directory,
                       uint64_t segment_bytes) noexcept nogil
cdef void segments_free(SegmentPool *pool) noexcept nogil        # files stay
# Takes the pool's mutex. Waits without the GIL, because the holder may need it (bridged file systems).
cdef void segments_lock(SegmentPool *pool) noexcept nogil
cdef void segments_unlock(SegmentPool *pool) noexcept nogil
# Under the pool's mutex: ensures that `prepared` is segment `number`, with at least `size` bytes. `is_mapped`: records
# will be stored through a mapping instead of written.
cdef int segments_prepare(SegmentPool *pool, uint64_t number, uint64_t size, bint is_mapped) noexcept nogil
# Under the pool's mutex: whether it keeps the file of a released segment as a spare. If not, the caller removes it.
cdef bint segments_recycle(SegmentPool *pool, uint64_t number, uint64_t size) noexcept nogil
cdef int segments_unlink(SegmentPool *pool, uint64_t number) noexcept nogil
cdef void segment_free(Segment *segment) noexcept nogil          # closes; NULL is allowed
