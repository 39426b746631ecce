"""Calls into libpg_query, which recurses as deep as its input says, and must not see many threads.

The library takes a key for thread-local data in each thread that calls it, and never gives it back. A process has 1,024
such keys (512 on macOS), and without one the next library that is loaded fails or crashes. So only the first threads
call it themselves. The others, and all calls that need a large stack, take turns on one worker thread, which stays.

The worker's stack is address space: only the pages that a call reaches take memory. Python's own threads do not serve,
since their stack size is one setting for the whole process, and gevent turns them into greenlets on the caller's stack.
"""
import os
import sys

from cpython.pythread cimport (WAIT_LOCK, PyThread_acquire_lock, PyThread_allocate_lock, PyThread_release_lock,
                               PyThread_type_lock)
from libc.stddef cimport size_t
from posix.mman cimport (MADV_DONTNEED, MAP_ANONYMOUS, MAP_FAILED, MAP_NORESERVE, MAP_PRIVATE, PROT_READ, PROT_WRITE,
                         madvise, mmap, munmap)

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

cdef extern from *:
    """
    static _Thread_local int phantom_is_caller, phantom_is_worker;
    """
    bint _is_caller "phantom_is_caller"
    bint _is_worker "phantom_is_worker"

cdef enum:
    STEP_BYTES = 1 << 20                 # a stack's size is a multiple of this, and so of every page size
    KEPT_BYTES = 4 << 20                 # of the top of the stack, where the waiting worker has its frames and data
    CALLERS_MAX = 256

cdef struct Worker:
    pthread_t thread
    void *stack
    size_t stack_bytes                   # 0: there is no thread
    void *call                           # a _Call; NULL tells the thread to end
    PyThread_type_lock turn              # held by the caller; it guards the fields above
    PyThread_type_lock asked             # this and the next are released as signals
    PyThread_type_lock answered

cdef Worker _worker
cdef int _caller_count = 0


cdef class _Call:
    cdef object function, argument, result, error


cdef void _run(void *pointer) noexcept with gil:
    cdef _Call call = <_Call> pointer
    try:
        call.result = call.function(call.argument)
    except BaseException as error:
        call.error = error


cdef void *_work(void *_) noexcept nogil:
    global _is_caller, _is_worker
    _is_caller = _is_worker = True
    while True:
        PyThread_acquire_lock(_worker.asked, WAIT_LOCK)
        if _worker.call == NULL:
            return NULL
        _run(_worker.call)
        PyThread_release_lock(_worker.answered)


cdef void _stop_worker() noexcept nogil:
    _worker.call = NULL
    PyThread_release_lock(_worker.asked)
    pthread_join(_worker.thread, NULL)
    munmap(_worker.stack, _worker.stack_bytes)
    _worker.stack_bytes = 0


cdef bint _replace_worker(size_t size) noexcept nogil:
    cdef pthread_attr_t attributes
    cdef void *stack = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
    if stack == MAP_FAILED:
        return False
    if _worker.stack_bytes:
        _stop_worker()
    pthread_attr_init(&attributes)
    if (pthread_attr_setstack(&attributes, stack, size) == 0
            and pthread_create(&_worker.thread, &attributes, _work, NULL) == 0):
        _worker.stack, _worker.stack_bytes = stack, size
    else:
        munmap(stack, size)
    pthread_attr_destroy(&attributes)
    return _worker.stack_bytes != 0


cdef bint _run_in_worker(void *call, size_t size) noexcept nogil:
    cdef bint has_stack
    PyThread_acquire_lock(_worker.turn, WAIT_LOCK)
    # The stack at least doubles, so a process has only a few workers in its life.
    has_stack = size <= _worker.stack_bytes or _replace_worker(max(size, 2 * _worker.stack_bytes))
    if has_stack:
        _worker.call = call
        PyThread_release_lock(_worker.asked)
        PyThread_acquire_lock(_worker.answered, WAIT_LOCK)
        if _worker.stack_bytes > KEPT_BYTES:
            madvise(_worker.stack, _worker.stack_bytes - KEPT_BYTES, MADV_DONTNEED)
    PyThread_release_lock(_worker.turn)
    return has_stack


def call_on_stack(size_t stack_bytes, function, argument):
    cdef _Call call = _Call()
    cdef bint has_run = False
    call.function, call.argument = function, argument
    # A finalizer may run in the worker, which cannot wait for itself. At exit the worker no longer gets the GIL.
    if not _is_worker and not sys.is_finalizing():
        with nogil:
            has_run = _run_in_worker(<void *> call, (stack_bytes // STEP_BYTES + 1) * STEP_BYTES)
    if not has_run:
        raise MemoryError(f"the system gives no thread with a stack of {stack_bytes} bytes")
    if call.error is not None:
        raise call.error
    return call.result


def may_call_here():
    global _caller_count, _is_caller
    if not _is_caller and (_caller_count < CALLERS_MAX or sys.is_finalizing()):
        _caller_count += 1
        _is_caller = True
    return _is_caller


def _begin_without_worker():
    """Also in the child of a fork, which has none of the threads that may have held the locks."""
    _worker.stack_bytes = 0
    _worker.turn = PyThread_allocate_lock()
    _worker.asked = PyThread_allocate_lock()
    _worker.answered = PyThread_allocate_lock()
    if _worker.turn == NULL or _worker.asked == NULL or _worker.answered == NULL:
        raise MemoryError
    PyThread_acquire_lock(_worker.asked, WAIT_LOCK)
    PyThread_acquire_lock(_worker.answered, WAIT_LOCK)


_begin_without_worker()
os.register_at_fork(after_in_child=_begin_without_worker)
