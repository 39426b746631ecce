# Turns the limit of this thread on or off. Returns whether it was on.
cdef bint limit_work(bint is_on) noexcept
cpdef bint is_inline() noexcept
cpdef int require_thread() except -1
# Returns `value`, which a function is about to work on. Raises WouldBlock if that would exceed the limit.
cdef object admitted(object value)
