/* The calls that only Linux has, each beside a twin for other systems.
 *
 * The twins serve everywhere else, and on Linux if PHANTOMDB_PORTABLE=1 is in the environment: so they are tested.
 * core/support/system.py does the same for Python code. */
#ifndef PHANTOMDB_SYSTEM_H
#define PHANTOMDB_SYSTEM_H

#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/vfs.h>
static int phantomdb_is_portable;
__attribute__((constructor)) static void phantomdb_read_switch(void) {
    const char *value = getenv("PHANTOMDB_PORTABLE");
    phantomdb_is_portable = value != NULL && strcmp(value, "1") == 0;
}
#endif

#ifdef __APPLE__
#define st_mtim st_mtimespec
#define STEADY_CLOCK CLOCK_UPTIME_RAW               /* that of Python's time.monotonic() */
#else
#define STEADY_CLOCK CLOCK_MONOTONIC
#endif

/* ---- time */
/* The wall clock as of the kernel's last tick (1-4 ms), where that is quicker. */
static inline void coarse_time(struct timespec *now) {
#ifdef __linux__
    if (!phantomdb_is_portable) {
        clock_gettime(CLOCK_REALTIME_COARSE, now);
        return;
    }
#endif
    clock_gettime(CLOCK_REALTIME, now);
}
/* The clock of a condition's deadline. Without a choice it is the wall clock; macOS turns the deadline into a duration
   at once, so setting the clock does not stretch a wait there. */
static inline clockid_t condition_clock(void) {
#ifdef __linux__
    if (!phantomdb_is_portable) return CLOCK_MONOTONIC;
#endif
    return CLOCK_REALTIME;
}
static inline void condition_init(pthread_cond_t *condition) {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
#ifdef __linux__
    pthread_condattr_setclock(&attributes, condition_clock());
#endif
    pthread_cond_init(condition, &attributes);
    pthread_condattr_destroy(&attributes);
}

/* ---- memory */
static inline void advise_huge_pages(void *memory, size_t size) {
#ifdef __linux__
    if (!phantomdb_is_portable) madvise(memory, size, MADV_HUGEPAGE);
#endif
}

/* ---- files; a result of type int is 0 or the error's number */
/* Makes a file or folder survive a power loss. The fsync of macOS leaves the data in the drive's cache. It serves only
   on a file system that has no F_FULLFSYNC: after any other error it would report success for data that is lost. */
static inline int sync_all(int descriptor) {
#ifdef F_FULLFSYNC
    int result;
    do result = fcntl(descriptor, F_FULLFSYNC); while (result == -1 && errno == EINTR);
    if (result != -1) return 0;
    if (errno != ENOTSUP && errno != EINVAL && errno != ENOTTY) return errno;
#endif
    return fsync(descriptor) == 0 ? 0 : errno;
}
/* As sync_all, but the file's times may be lost. */
static inline int sync_data(int descriptor) {
#ifdef __linux__
    if (!phantomdb_is_portable) return fdatasync(descriptor) == 0 ? 0 : errno;
#endif
    return sync_all(descriptor);
}
/* Makes the file at least `size` bytes long, and reserves the space if the system can. */
static inline int reserve_space(int descriptor, uint64_t size) {
    struct stat status;
#ifdef __linux__
    if (!phantomdb_is_portable) return posix_fallocate(descriptor, 0, (off_t)size);
#endif
    if (fstat(descriptor, &status) != 0) return errno;
    if ((uint64_t)status.st_size >= size) return 0;
#ifdef F_PREALLOCATE
    fstore_t more = {F_ALLOCATEALL, F_PEOFPOSMODE, 0, (off_t)size - status.st_size, 0};
    if (fcntl(descriptor, F_PREALLOCATE, &more) == -1 && errno != ENOTSUP && errno != EINVAL) return errno;
#endif
    return ftruncate(descriptor, (off_t)size) == 0 ? 0 : errno;
}
/* The type of the file's file system, as Linux numbers them; 0: unknown. */
static inline uint32_t file_system_type(int descriptor) {
#ifdef __linux__
    struct statfs about;
    if (!phantomdb_is_portable && fstatfs(descriptor, &about) == 0) return (uint32_t)about.f_type;
#endif
    return 0;
}
/* As pread, but only from the page cache. A system or file system that cannot do so fails, as for a miss. */
static inline int64_t read_cached(int descriptor, void *buffer, size_t size, uint64_t offset) {
#if defined(__linux__) && defined(RWF_NOWAIT)
    struct iovec part = {buffer, size};
    if (!phantomdb_is_portable) return preadv2(descriptor, &part, 1, (off_t)offset, RWF_NOWAIT);
#endif
    return -1;
}

#endif
