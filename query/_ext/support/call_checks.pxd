# Returns `result`, which a function has just computed, unless the statement of this thread must stop.
cdef object after_call(object result)
# Sets the time.monotonic() after which after_call() raises GiveUp in this thread; 0: never. Returns the earlier one.
cdef double give_up_at(double deadline_s) except -1
# Sets the session whose request is watched: after_call() raises GiveUp in this thread once that is cancelled. The
# caller keeps the session alive, and then sets the earlier one again, which is returned.
cdef void *watch_request(void *session) except? NULL
