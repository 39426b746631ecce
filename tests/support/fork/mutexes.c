/* For LD_PRELOAD: ends a forked child when one of our extensions takes a mutex that the child has not initialized. A
 * thread that the child lacks may have held it at the fork. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { OWN_MAX = 4096 };
static const pthread_mutex_t *own[OWN_MAX];
static int is_child, own_count;

static void note_fork(void) { is_child = 1; }
__attribute__((constructor)) static void start(void) { pthread_atfork(NULL, NULL, note_fork); }

int pthread_mutex_init(pthread_mutex_t *mutex, const pthread_mutexattr_t *attributes) {
    static int (*real)(pthread_mutex_t *, const pthread_mutexattr_t *);
    if (!real) real = dlsym(RTLD_NEXT, "pthread_mutex_init");
    if (is_child && own_count < OWN_MAX) own[own_count++] = mutex;
    return real(mutex, attributes);
}

static void check(const pthread_mutex_t *mutex, const char *caller) {
    Dl_info found;
    if (!is_child) return;
    for (int i = 0; i < own_count; i++)
        if (own[i] == mutex) return;
    if (dladdr(caller, &found) && strstr(found.dli_fname, "/_ext/")) {
        fprintf(stderr, "a mutex is taken at %s +%#tx\n", found.dli_fname, caller - (char *)found.dli_fbase);
        abort();
    }
}

#define CHECKED(name)                              \
    int name(pthread_mutex_t *mutex) {             \
        static int (*real)(pthread_mutex_t *);     \
        if (!real) real = dlsym(RTLD_NEXT, #name); \
        check(mutex, __builtin_return_address(0)); \
        return real(mutex);                        \
    }

CHECKED(pthread_mutex_lock)
CHECKED(pthread_mutex_trylock)
