# Turns the limit of this thread on or off. Returns whether it was on.
cdef bint limit_work(bint is_on) noexcept
# Returns `value`, which a function is about to work on. Raises GiveUp if that would exceed the limit.
cdef object admitted(object value)
