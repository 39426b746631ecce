# Contract of between.h: shared memory, and Unix sockets that block.
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

cdef extern from "between.h" nogil:
    # NULL: see errno
    void *share_memory(size_t size, int *descriptor) noexcept
    void *map_for_reading(int descriptor, size_t size) noexcept
    void raise_u64(uint64_t *number, uint64_t value) noexcept
    bint swap_u64(uint64_t *number, uint64_t expected, uint64_t desired) noexcept

    # 0: the other side is gone
    bint send_parts(int socket, const void *head, size_t head_size, const void *first, size_t first_size,
                    const void *second, size_t second_size) noexcept
    size_t receive_some(int socket, void *buffer, size_t least, size_t most) noexcept
    bint send_descriptor(int socket, int descriptor) noexcept

    int receive_descriptor(int socket) noexcept                      # -1: none has come
    bint await_input(int socket, int timeout_ms) noexcept
    void send_notice(int socket, uint64_t number) noexcept
    void shut_down(int socket) noexcept
