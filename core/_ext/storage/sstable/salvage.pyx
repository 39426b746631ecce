"""Extracts pieces from a table file that cannot be opened as a whole; for repair.

If the list of block lengths is lost, a piece is found by its checksum: it ends where the next four bytes are the CRC of
all bytes since its start. One position in 2^32 matches by chance, so the piece must also unpack and hold a block.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport crc32c
from phantomdb.core._ext.support cimport get_u32

cdef enum:
    # How far to search for the end of a piece, and for the next piece after damage; the work is the product of both.
    # The search misses only blocks with a single entry larger than this.
    SEARCHED_BYTES = 65536


cdef bytes _unpack(const char *stored, size_t size):
    cdef const char *trailer = stored + size - STORED_TRAILER_BYTES
    cdef uint32_t raw_size
    cdef bytes raw
    if size < STORED_TRAILER_BYTES or crc32c(0, stored, size - 4) != get_u32(trailer + 5):
        return None
    raw_size = get_u32(trailer)
    if trailer[4] == STORED_PLAIN:
        return stored[:raw_size] if raw_size == size - STORED_TRAILER_BYTES else None
    if trailer[4] != STORED_LZ4 or raw_size > MAX_STORED_RAW_BYTES:
        return None
    raw = PyBytes_FromStringAndSize(NULL, raw_size)
    if lz4_decompress(stored, <int> (size - STORED_TRAILER_BYTES), PyBytes_AS_STRING(raw), <int> raw_size) \
            != <int> raw_size:
        return None
    return raw


def unpack_piece(bytes stored not None):
    """The bytes that were stored, or None when they are damaged."""
    return _unpack(PyBytes_AS_STRING(stored), PyBytes_GET_SIZE(stored))


def unpack_block(bytes stored not None):
    """The (key, ts, kind, value) entries of a stored block, or None when it is damaged."""
    cdef bytes raw = _unpack(PyBytes_AS_STRING(stored), PyBytes_GET_SIZE(stored))
    cdef char *block
    if raw is None:
        return None
    block = <char *> malloc(len(raw) + 1)            # aligned, and decoding changes it
    if block == NULL:
        raise MemoryError
    try:
        memcpy(block, PyBytes_AS_STRING(raw), len(raw))
        return block_entries(block) if block_decode(block, len(raw)) >= 0 else None
    finally:
        free(block)


# The size of the piece that begins at `p`, of at most `size` bytes; 0 when none does.
cdef size_t _piece_size(const char *p, size_t size) noexcept nogil:
    cdef uint32_t crc
    cdef size_t i
    if size <= STORED_TRAILER_BYTES:
        return 0
    if size > SEARCHED_BYTES:
        size = SEARCHED_BYTES
    crc = crc32c(0, p, STORED_TRAILER_BYTES - 4)
    for i in range(STORED_TRAILER_BYTES - 4, size - 3):
        if p[i - 1] <= STORED_LZ4 and p[i - 1] >= 0 and crc == get_u32(p + i):
            return i + 4
        crc = crc32c(crc, p + i, 1)
    return 0


def find_block(bytes data not None, size_t start):
    """(offset, size) of the first block that begins at or shortly after `start` in a table's bytes, found by checksums;
    or None."""
    cdef const char *p = data
    cdef size_t size = len(data), last = start + SEARCHED_BYTES, piece_size
    while start < size and start <= last:
        with nogil:
            piece_size = _piece_size(p + start, size - start)
            while piece_size == 0 and start + 1 < size and start < last:
                start += 1
                piece_size = _piece_size(p + start, size - start)
        if piece_size == 0:
            return None
        if unpack_block(data[start:start + piece_size]) is not None:
            return start, piece_size
        start += 1
    return None
