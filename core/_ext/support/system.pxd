# Contract of system.h: the calls that differ between Linux and other systems.
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint32_t, uint64_t

cdef extern from "system.h" nogil:
    void advise_huge_pages(void *memory, size_t size) noexcept

    # each returns 0 or the error's number
    int sync_all(int descriptor) noexcept
    int sync_data(int descriptor) noexcept
    int reserve_space(int descriptor, uint64_t size) noexcept

    uint32_t file_system_type(int descriptor) noexcept               # 0: unknown
    int64_t read_cached(int descriptor, void *buffer, size_t size, uint64_t offset) noexcept
