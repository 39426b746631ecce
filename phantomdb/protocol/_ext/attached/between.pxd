# Contract of between.h: shared memory, descriptors, and the lines for requests.
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

cdef extern from "between.h" nogil:
    # NULL: see errno
    void *share_memory(size_t size, int *descriptor) noexcept
    void *map_for_reading(int descriptor, size_t size) noexcept
    void raise_u64(uint64_t *number, uint64_t value) noexcept
    bint swap_u64(uint64_t *number, uint64_t expected, uint64_t desired) noexcept

    bint send_descriptor(int socket, int descriptor) noexcept
    int receive_descriptor(int socket) noexcept                      # -1: none has come
    void send_notice(int socket, uint64_t number) noexcept

    ctypedef struct line_t:
        int socket
    # 0: the other side is gone
    bint line_offer(line_t *line, int socket) noexcept
    bint line_accept(line_t *line, int socket) noexcept
    bint line_send(line_t *line, const void *head, size_t head_size, const void *first, size_t first_size,
                   const void *second, size_t second_size) noexcept
    size_t line_receive(line_t *line, void *buffer, size_t least, size_t most) noexcept

    bint line_await(line_t *line) noexcept                           # 0: nothing has come for a while
    void line_end(line_t *line) noexcept
    void line_free(line_t *line) noexcept
