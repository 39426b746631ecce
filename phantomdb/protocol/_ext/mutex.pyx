"""A threading.Lock that compiled code takes without a call of Python, which would be a twentieth of a read by key."""
cimport cython
from cpython.pythread cimport (NOWAIT_LOCK, WAIT_LOCK, PyThread_acquire_lock, PyThread_allocate_lock,
                               PyThread_free_lock, PyThread_release_lock)


@cython.final
cdef class Mutex:
    """Any thread may release it. No signal ends a wait for it."""

    def __cinit__(self):
        self.lock = PyThread_allocate_lock()
        if self.lock == NULL:
            raise MemoryError()

    def __dealloc__(self):
        if self.is_held:
            PyThread_release_lock(self.lock)
        if self.lock != NULL:
            PyThread_free_lock(self.lock)

    cpdef bint acquire(self, bint blocking=True) noexcept:
        if not PyThread_acquire_lock(self.lock, NOWAIT_LOCK):
            if not blocking:
                return False
            with nogil:
                PyThread_acquire_lock(self.lock, WAIT_LOCK)
        self.is_held = True
        return True

    cpdef int release(self) except -1:
        if not self.is_held:
            raise RuntimeError("release of a mutex that is not held")
        self.is_held = False
        PyThread_release_lock(self.lock)
        return 0

    def locked(self):
        """threading.Condition asks for this method, from Python 3.14 on."""
        return self.is_held

    def __enter__(self):
        self.acquire()

    def __exit__(self, kind, error, traceback):
        self.release()
