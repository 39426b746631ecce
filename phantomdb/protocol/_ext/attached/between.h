/* The system calls between an owner and its workers: shared memory, and descriptors over Unix sockets. */
#ifndef PHANTOMDB_BETWEEN_H
#define PHANTOMDB_BETWEEN_H

#include "system.h"
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0                              /* Python ignores SIGPIPE */
#endif
#ifndef MSG_CMSG_CLOEXEC
#define MSG_CMSG_CLOEXEC 0
#endif

static inline void *map_or_null(int descriptor, size_t size, int protection) {
    void *mapping = mmap(NULL, size, protection, MAP_SHARED, descriptor, 0);
    return mapping == MAP_FAILED ? NULL : mapping;
}

static inline void *map_for_reading(int descriptor, size_t size) { return map_or_null(descriptor, size, PROT_READ); }

/* Zeroed memory that only the returned mapping can change. `descriptor` lets other processes map it for reading.
   NULL: see errno. */
static inline void *share_memory(size_t size, int *descriptor) {
    static uint32_t count;
    char name[32];
    void *mapping = NULL;
    int writable, error;
#if defined(__linux__) && defined(SYS_memfd_create)
    if (!phantomdb_is_portable) {
        /* The seals, by number, since F_SEAL_FUTURE_WRITE is newer than some C libraries. */
        const int add_seals = 1033, no_seal_shrink_grow = 0x7, no_future_write = 0x10;
        *descriptor = (int)syscall(SYS_memfd_create, "phantomdb", 3 /* MFD_CLOEXEC | MFD_ALLOW_SEALING */);
        if (*descriptor < 0) return NULL;
        if (ftruncate(*descriptor, (off_t)size) == 0) mapping = map_or_null(*descriptor, size, PROT_READ | PROT_WRITE);
        if (mapping != NULL && fcntl(*descriptor, add_seals, no_seal_shrink_grow | no_future_write) == 0)
            return mapping;
        error = errno;
        if (mapping != NULL) munmap(mapping, size);
        close(*descriptor);
        errno = error;
        if (error != EINVAL) return NULL;           /* else Linux is older than 5.1, and the twin serves */
        mapping = NULL;
    }
#endif
    snprintf(name, sizeof(name), "/phantomdb-%x-%x", (unsigned)getpid(),
             __atomic_add_fetch(&count, 1, __ATOMIC_RELAXED));
    shm_unlink(name);                               /* of a killed process that had this number */
    writable = shm_open(name, O_RDWR | O_CREAT | O_EXCL, 0600);
    if (writable < 0) return NULL;
    *descriptor = shm_open(name, O_RDONLY, 0);
    shm_unlink(name);
#ifdef __linux__
    /* Linux keeps it in /dev/shm, which may be small. A page that does not fit would be a signal, not an error. */
    if (*descriptor >= 0 && (errno = posix_fallocate(writable, 0, (off_t)size)) == 0)
#else
    if (*descriptor >= 0 && ftruncate(writable, (off_t)size) == 0)
#endif
        mapping = map_or_null(writable, size, PROT_READ | PROT_WRITE);
    error = errno;
    close(writable);
    if (mapping == NULL && *descriptor >= 0) close(*descriptor);
    errno = error;
    return mapping;
}

/* Raises a number that other threads raise too. */
static inline void raise_u64(uint64_t *number, uint64_t value) {
    uint64_t seen = __atomic_load_n(number, __ATOMIC_RELAXED);
    while (seen < value && !__atomic_compare_exchange_n(number, &seen, value, 1, __ATOMIC_SEQ_CST, __ATOMIC_RELAXED)) {}
}

/* 1: the number was `expected`, and is `desired` now. */
static inline int swap_u64(uint64_t *number, uint64_t expected, uint64_t desired) {
    return __atomic_compare_exchange_n(number, &expected, desired, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
}

/* ---- sockets; a result of type int is 1, or 0 if the other side is gone */
static inline int send_parts(int socket, const void *head, size_t head_size, const void *first, size_t first_size,
                             const void *second, size_t second_size) {
    struct iovec parts[3] = {{(void *)head, head_size}, {(void *)first, first_size}, {(void *)second, second_size}};
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = 3};
    while (message.msg_iovlen) {
        ssize_t sent = sendmsg(socket, &message, MSG_NOSIGNAL);
        if (sent < 0 && errno == EINTR) continue;
        if (sent < 0) return 0;
        for (; message.msg_iovlen && (size_t)sent >= message.msg_iov->iov_len; message.msg_iovlen--)
            sent -= (ssize_t)(message.msg_iov++)->iov_len;
        if (message.msg_iovlen) {
            message.msg_iov->iov_base = (char *)message.msg_iov->iov_base + sent;
            message.msg_iov->iov_len -= (size_t)sent;
        }
    }
    return 1;
}

/* Receives at least `least` bytes and at most `most`, and returns how many; 0 if the other side is gone. */
static inline size_t receive_some(int socket, void *buffer, size_t least, size_t most) {
    size_t size = 0;
    while (size < least) {
        ssize_t count = recv(socket, (char *)buffer + size, most - size, 0);
        if (count > 0) size += (size_t)count;
        else if (count == 0 || errno != EINTR) return 0;
    }
    return size;
}

/* Whether there is something to receive within that time; -1: any. A signal ends the wait early.
   Wait here for a request or an answer, not in recv(): Linux wakes a thread in recv() also when the other side takes
   what was sent, which doubles the switches between threads. */
static inline int await_input(int socket, int timeout_ms) {
    struct pollfd wanted = {socket, POLLIN, 0};
    return poll(&wanted, 1, timeout_ms) > 0;
}

/* Sends a number unless that would wait. */
static inline void send_notice(int socket, uint64_t number) {
    send(socket, &number, sizeof(number), MSG_DONTWAIT | MSG_NOSIGNAL);
}

typedef union { struct cmsghdr header; char bytes[CMSG_SPACE(sizeof(int))]; } one_descriptor;

static inline int send_descriptor(int socket, int descriptor) {
    one_descriptor control;
    struct iovec part = {"", 1};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    ssize_t sent;
    memset(&control, 0, sizeof(control));
    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    control.header.cmsg_len = CMSG_LEN(sizeof(int));
    memcpy(CMSG_DATA(&control.header), &descriptor, sizeof(int));
    do sent = sendmsg(socket, &message, MSG_NOSIGNAL); while (sent < 0 && errno == EINTR);
    return sent == 1;
}

/* -1: none has come. */
static inline int receive_descriptor(int socket) {
    one_descriptor control;
    char byte;
    struct iovec part = {&byte, 1};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    ssize_t count;
    int descriptor = -1;
    do count = recvmsg(socket, &message, MSG_CMSG_CLOEXEC); while (count < 0 && errno == EINTR);
    if (count == 1 && message.msg_controllen >= CMSG_LEN(sizeof(int)) && control.header.cmsg_type == SCM_RIGHTS)
        memcpy(&descriptor, CMSG_DATA(&control.header), sizeof(int));
    return descriptor;
}

static inline void shut_down(int socket) { shutdown(socket, SHUT_RDWR); }

#endif
