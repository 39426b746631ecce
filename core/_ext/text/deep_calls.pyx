"""Calls a function on a stack of a given size, for C libraries that recurse as deep as their input says.

The stack belongs to a thread that lives for the call. It is address space: only the pages that the call reaches take
memory. Python's own threads do not serve, since their stack size is one setting for the whole process, and gevent turns
them into greenlets on the caller's stack.
"""
from libc.stddef cimport size_t
from posix.mman cimport MAP_ANONYMOUS, MAP_FAILED, MAP_NORESERVE, MAP_PRIVATE, PROT_READ, PROT_WRITE, mmap, munmap

cdef extern from "pthread.h" nogil:
    ctypedef struct pthread_t:
        pass
    ctypedef struct pthread_attr_t:
        pass
    int pthread_attr_init(pthread_attr_t *attributes) noexcept
    int pthread_attr_setstack(pthread_attr_t *attributes, void *stack, size_t size) noexcept
    int pthread_attr_destroy(pthread_attr_t *attributes) noexcept
    int pthread_create(pthread_t *thread, pthread_attr_t *attributes, void *(*run)(void *) noexcept nogil,
                       void *argument) noexcept
    int pthread_join(pthread_t thread, void **result) noexcept

cdef enum:
    STEP_BYTES = 1 << 20                 # a stack's size is a multiple of this, and so of every page size


cdef class _Call:
    cdef object function, argument, result, error


cdef void *_run(void *pointer) noexcept with gil:
    cdef _Call call = <_Call> pointer
    try:
        call.result = call.function(call.argument)
    except BaseException as error:
        call.error = error
    return NULL


cdef bint _run_in_thread(void *call, size_t size) noexcept nogil:
    cdef pthread_t thread
    cdef pthread_attr_t attributes
    cdef bint has_run
    cdef void *stack = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
    if stack == MAP_FAILED:
        return False
    pthread_attr_init(&attributes)
    has_run = (pthread_attr_setstack(&attributes, stack, size) == 0
               and pthread_create(&thread, &attributes, _run, call) == 0)
    if has_run:
        pthread_join(thread, NULL)
    pthread_attr_destroy(&attributes)
    munmap(stack, size)
    return has_run


def call_on_stack(size_t stack_bytes, function, argument):
    cdef _Call call = _Call()
    cdef bint has_run
    call.function, call.argument = function, argument
    with nogil:
        has_run = _run_in_thread(<void *> call, (stack_bytes // STEP_BYTES + 1) * STEP_BYTES)
    if not has_run:
        raise MemoryError(f"the system gives no thread with a stack of {stack_bytes} bytes")
    if call.error is not None:
        raise call.error
    return call.result
