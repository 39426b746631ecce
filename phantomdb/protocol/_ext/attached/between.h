/* The system calls between an owner and its workers: shared memory, descriptors over Unix sockets, and the lines for
 * requests. Those that only Linux has stand beside a twin, as in system.h. */
#ifndef PHANTOMDB_BETWEEN_H
#define PHANTOMDB_BETWEEN_H

#include "system.h"
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#ifdef __linux__
#include <linux/futex.h>
#include <sys/syscall.h>
#endif

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0                              /* Python ignores SIGPIPE */
#endif
#define ADD_SEALS 1033                              /* by number, since some C libraries lack the names */
#define GET_SEALS 1034
#define SEALS_OF_SIZE 0x7                           /* F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW */
#define SEAL_OF_FUTURE_WRITES 0x10
#ifndef MSG_CMSG_CLOEXEC
#define MSG_CMSG_CLOEXEC 0
#endif

static inline void *map_or_null(int descriptor, size_t size, int protection) {
    void *mapping = mmap(NULL, size, protection, MAP_SHARED, descriptor, 0);
    return mapping == MAP_FAILED ? NULL : mapping;
}

static inline void *map_for_reading(int descriptor, size_t size) { return map_or_null(descriptor, size, PROT_READ); }

/* Zeroed memory for writing, whose descriptor has these seals. NULL: see errno, which is EINVAL if the system has no
   such seals. */
static inline void *sealed_memory(size_t size, int seals, int *descriptor) {
#ifdef __linux__
    void *mapping = NULL;
    int error;
    if (!phantomdb_is_portable) {
        *descriptor = (int)syscall(SYS_memfd_create, "phantomdb", 3 /* MFD_CLOEXEC | MFD_ALLOW_SEALING */);
        if (*descriptor < 0) return NULL;
        if (ftruncate(*descriptor, (off_t)size) == 0) mapping = map_or_null(*descriptor, size, PROT_READ | PROT_WRITE);
        if (mapping != NULL && fcntl(*descriptor, ADD_SEALS, seals) == 0) return mapping;
        error = errno;
        if (mapping != NULL) munmap(mapping, size);
        close(*descriptor);
        errno = error;
        return NULL;
    }
#endif
    errno = EINVAL;
    return NULL;
}

/* Zeroed memory that only the returned mapping can change. `descriptor` lets other processes map it for reading.
   NULL: see errno. */
static inline void *share_memory(size_t size, int *descriptor) {
    static uint32_t count;
    char name[32];
    void *mapping = sealed_memory(size, SEALS_OF_SIZE | SEAL_OF_FUTURE_WRITES, descriptor);
    int writable, error;
    if (mapping != NULL || errno != EINVAL) return mapping;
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

/* ---- lines
   A line carries messages in turns: a request, its answer, the next request. On Linux a short one goes through shared
   memory, and a futex wakes the other side, which costs half of what the socket does. Long ones, descriptors and the
   end of the line go through the socket, and so does everything on other systems. */
#define MAILBOX_BYTES 8128
#define LOOK_MS 100                                 /* between two looks whether the socket has ended */

typedef struct {
    uint32_t count;                                 /* of messages; the futex */
    uint32_t size;                                  /* of the newest; 0: it is on the socket */
    char padding[56];
    char data[MAILBOX_BYTES];
} mailbox_t;

typedef struct {
    int socket;
    mailbox_t *in, *out;                            /* NULL: there are none. The other side may write anything there */
    uint32_t count;                                 /* of the messages that have come */
    size_t offset, size;                            /* of the unread part of the newest, if that is in the mailbox */
} line_t;

static inline void futex_call(uint32_t *word, int waits, uint32_t value, int timeout_ms) {
#ifdef __linux__
    struct timespec timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000000L};
    syscall(SYS_futex, word, waits ? FUTEX_WAIT : FUTEX_WAKE, value, waits ? &timeout : NULL, NULL, 0);
#endif
}

/* The side that asks begins the line. The socket stays the caller's. */
static inline int line_offer(line_t *line, int socket) {
    int descriptor, is_sent;
    mailbox_t *both = sealed_memory(2 * sizeof(mailbox_t), SEALS_OF_SIZE, &descriptor);
    *line = (line_t){.socket = socket, .out = both, .in = both == NULL ? NULL : both + 1};
    if (both == NULL) return send_parts(socket, "", 1, NULL, 0, NULL, 0);
    is_sent = send_descriptor(socket, descriptor);
    close(descriptor);
    return is_sent;
}

/* It takes only memory that cannot shrink, since a read beyond the end would be a signal. */
static inline int line_accept(line_t *line, int socket) {
    struct stat status;
    int descriptor = receive_descriptor(socket), seals;
    *line = (line_t){.socket = socket};
    if (descriptor < 0) return 1;
    seals = fcntl(descriptor, GET_SEALS);
    if (seals >= 0 && (seals & SEALS_OF_SIZE) == SEALS_OF_SIZE && fstat(descriptor, &status) == 0
        && (size_t)status.st_size == 2 * sizeof(mailbox_t))
        line->in = map_or_null(descriptor, 2 * sizeof(mailbox_t), PROT_READ | PROT_WRITE);
    close(descriptor);
    line->out = line->in == NULL ? NULL : line->in + 1;
    return line->in != NULL;
}

/* Ends the line, and the waits on both sides. Any thread may call this. */
static inline void line_end(line_t *line) {
    shutdown(line->socket, SHUT_RDWR);
    if (line->in == NULL) return;
    futex_call(&line->in->count, 0, 1, 0);
    futex_call(&line->out->count, 0, 1, 0);
}

static inline void line_free(line_t *line) {
    if (line->in != NULL) munmap(line->in < line->out ? line->in : line->out, 2 * sizeof(mailbox_t));
}

static inline int line_send(line_t *line, const void *head, size_t head_size, const void *first, size_t first_size,
                            const void *second, size_t second_size) {
    size_t size = head_size + first_size + second_size;
    mailbox_t *out = line->out;
    if (out != NULL) {
        out->size = size <= MAILBOX_BYTES ? (uint32_t)size : 0;
        if (size <= MAILBOX_BYTES) {
            memcpy(out->data, head, head_size);
            if (first_size) memcpy(out->data + head_size, first, first_size);
            if (second_size) memcpy(out->data + head_size + first_size, second, second_size);
        }
        __atomic_add_fetch(&out->count, 1, __ATOMIC_SEQ_CST);
        futex_call(&out->count, 0, 1, 0);
        if (size <= MAILBOX_BYTES) return 1;
    }
    return send_parts(line->socket, head, head_size, first, first_size, second, second_size);
}

/* Waits for the next message, for LOOK_MS at most. 1: line_receive() gets it, or finds that the line has ended. */
static inline int line_await(line_t *line) {
    struct pollfd wanted = {line->socket, line->in == NULL ? POLLIN : 0, 0};
    /* Not in recv(): Linux wakes a thread there also when the other side takes what was sent. */
    if (line->in == NULL) return poll(&wanted, 1, LOOK_MS) > 0;
    line->offset = line->size = 0;
    if (__atomic_load_n(&line->in->count, __ATOMIC_ACQUIRE) == line->count)
        futex_call(&line->in->count, 1, line->count, LOOK_MS);
    if (__atomic_load_n(&line->in->count, __ATOMIC_ACQUIRE) == line->count) {
        if (poll(&wanted, 1, 0) <= 0) return 0;
        if (__atomic_load_n(&line->in->count, __ATOMIC_ACQUIRE) == line->count) return 1;
    }
    line->count++;
    line->size = __atomic_load_n(&line->in->size, __ATOMIC_RELAXED);
    if (line->size > MAILBOX_BYTES) line->size = MAILBOX_BYTES;
    return 1;
}

/* As receive_some(), for the message of line_await(). */
static inline size_t line_receive(line_t *line, void *buffer, size_t least, size_t most) {
    size_t size = line->size - line->offset < most ? line->size - line->offset : most;
    if (line->size == 0) return receive_some(line->socket, buffer, least, most);
    if (size < least) return 0;
    memcpy(buffer, line->in->data + line->offset, size);
    line->offset += size;
    return size;
}

#endif
