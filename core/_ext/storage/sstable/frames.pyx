"""Frames: the memory that decoded blocks live in, packed into huge pages.

With malloc alone, a cache of half a gigabyte spreads over 131,072 pages of 4 KiB, and a random read touches three or
four of them, each with a walk through the page tables. Huge pages avoid these walks: random reads of 5 M keys gain a
fifth (docs/decisions/store.md). Blocks have one target size, so slots of one size waste little and
allocation needs no search.

A slot is an odd multiple of 64 bytes, so that frame headers spread over all sets of the processor's caches. Chunks
whose frames are all free are unmapped, except one.
"""
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memset
from posix.mman cimport munmap

from phantomdb.core._ext.storage cimport FRAME, count_birth, count_death, map_aligned_page
from phantomdb.core._ext.support cimport (HUGE_PAGE_BYTES, add_u32, advise_huge_pages, mutex_destroy, mutex_init,
                                          mutex_lock, mutex_unlock, prefetch, sub_u32)

cdef extern from *:
    """
    #if defined(__SANITIZE_ADDRESS__)
    #define PHANTOMDB_POOL_FRAMES 0      /* each frame an allocation of its own, so that misuse is seen */
    #else
    #define PHANTOMDB_POOL_FRAMES 1
    #endif
    """
    const bint POOL_FRAMES "PHANTOMDB_POOL_FRAMES"

cdef enum:
    ALLOCATION_BYTES = 16            # malloc's approximate overhead per allocation
    FRAME_BYTES_MAX = 0x7FFFFFFF     # `size` and `charge` have 32 bits
    LINE_BYTES = 64
    PREFETCHED_LINES = 64            # of a frame: a block of the default size
    POISON = 0xDB

cdef bint _poison = False            # constant after test setup


# ---- the pool

cdef FramePool *frame_pool_new(size_t frame_bytes) noexcept nogil:
    cdef FramePool *pool = <FramePool *> calloc(1, sizeof(FramePool))
    if pool == NULL:
        return NULL
    mutex_init(&pool.mutex)
    pool.slot_bytes = (sizeof(Frame) + frame_bytes + LINE_BYTES - 1) & ~(<size_t> LINE_BYTES - 1)
    if pool.slot_bytes & LINE_BYTES == 0:
        pool.slot_bytes += LINE_BYTES                       # an odd number of lines
    return pool


cdef void frame_pool_free(FramePool *pool) noexcept nogil:
    cdef FrameChunk *chunk
    if pool == NULL:
        return
    while pool.open != NULL:
        chunk = pool.open
        _close_chunk(pool, chunk)
        munmap(chunk, HUGE_PAGE_BYTES)
    mutex_destroy(&pool.mutex)
    free(pool)


cdef void _open_chunk(FramePool *pool, FrameChunk *chunk) noexcept nogil:
    if pool.open == NULL:
        chunk.next = chunk.previous = chunk
        pool.open = chunk
        return
    chunk.next = pool.open               # last in the ring: fuller ones are filled first
    chunk.previous = pool.open.previous
    chunk.previous.next = chunk
    chunk.next.previous = chunk


cdef void _close_chunk(FramePool *pool, FrameChunk *chunk) noexcept nogil:
    if pool.open == chunk:
        pool.open = chunk.next if chunk.next != chunk else NULL
    chunk.next.previous = chunk.previous
    chunk.previous.next = chunk.next


cdef bint _add_chunk(FramePool *pool) noexcept nogil:
    cdef FrameChunk *chunk = <FrameChunk *> map_aligned_page()
    if chunk == NULL:
        return False
    if pool.chunk_count:                 # a small database would pay more for zeroing the first page than it gains
        advise_huge_pages(chunk, HUGE_PAGE_BYTES)
    chunk.pool = pool
    chunk.unused_at = (sizeof(FrameChunk) + LINE_BYTES - 1) & ~(<size_t> LINE_BYTES - 1)
    _open_chunk(pool, chunk)
    pool.chunk_count += 1
    return True


cdef inline bint _is_full(const FrameChunk *chunk) noexcept nogil:
    return chunk.free_slots == NULL and chunk.unused_at + chunk.pool.slot_bytes > HUGE_PAGE_BYTES


cdef Frame *_take_slot(FramePool *pool, FrameChunk **out) noexcept nogil:
    cdef FrameChunk *chunk
    cdef char *slot = NULL
    mutex_lock(&pool.mutex)
    if pool.open != NULL or _add_chunk(pool):
        chunk = pool.open
        slot = chunk.free_slots
        if slot != NULL:
            chunk.free_slots = (<char **> slot)[0]
        else:
            slot = <char *> chunk + chunk.unused_at
            chunk.unused_at += pool.slot_bytes
        chunk.used += 1
        if _is_full(chunk):
            _close_chunk(pool, chunk)
        out[0] = chunk
    mutex_unlock(&pool.mutex)
    return <Frame *> slot


cdef void _give_slot(FrameChunk *chunk, char *slot) noexcept nogil:
    cdef FramePool *pool = chunk.pool
    cdef bint unmap = False
    mutex_lock(&pool.mutex)
    if _is_full(chunk):
        _open_chunk(pool, chunk)
    (<char **> slot)[0] = chunk.free_slots
    chunk.free_slots = slot
    chunk.used -= 1
    if chunk.used == 0 and chunk.next != chunk:
        _close_chunk(pool, chunk)
        pool.chunk_count -= 1
        unmap = True
    mutex_unlock(&pool.mutex)
    if unmap:
        munmap(chunk, HUGE_PAGE_BYTES)


# ---- frames

cdef Frame *frame_new(FramePool *pool, size_t size) noexcept nogil:
    cdef Frame *frame = NULL
    cdef FrameChunk *chunk = NULL
    cdef size_t charge = sizeof(Frame) + size
    if size > <size_t> FRAME_BYTES_MAX:
        return NULL
    if POOL_FRAMES and pool != NULL and charge <= pool.slot_bytes and charge > pool.slot_bytes // 2:
        frame = _take_slot(pool, &chunk)
    if chunk != NULL:
        charge = pool.slot_bytes
    else:                                # also when mmap fails
        frame = <Frame *> malloc(charge)
        charge += ALLOCATION_BYTES
    if frame == NULL:
        return NULL
    memset(frame, 0, sizeof(Frame))
    frame.references = 1
    frame.size = <uint32_t> size
    frame.charge = <uint32_t> charge
    frame.chunk = chunk
    count_birth(FRAME)
    return frame


# Fetching all lines at once costs little more than waiting for a few. It reads nothing, so the frame may be gone.
cdef inline void prefetch_frame(const Frame *frame) noexcept nogil:
    cdef size_t line
    for line in range(PREFETCHED_LINES):
        prefetch(<const char *> frame + line * LINE_BYTES)


cdef Frame *frame_retain(Frame *frame) noexcept nogil:
    add_u32(&frame.references, 1)
    return frame


cdef void frame_release(Frame *frame) noexcept nogil:
    if frame == NULL or sub_u32(&frame.references, 1) != 1:
        return
    if _poison:
        memset(frame.data, POISON, frame.size)
    if frame.chunk != NULL:
        _give_slot(frame.chunk, <char *> frame)
    else:
        free(frame)
    count_death(FRAME)


# ---- for tests -----------------------------------------------------------------------------------

def poison_freed_frames(bint enabled):
    """Overwrites frames before they are freed, to expose a use after free. For tests; off by default."""
    global _poison
    _poison = enabled
