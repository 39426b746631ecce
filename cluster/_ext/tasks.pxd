# A future, whose outcome other compiled code reads.
cdef class Future:
    cdef readonly bint is_done
    cdef readonly object value, error
    cdef list waiters                # callbacks and tasks; None: there are none

    cdef int end(self, value, error) except -1
    cdef int tell(self, waiter) except -1
    cdef int add(self, waiter) except -1
