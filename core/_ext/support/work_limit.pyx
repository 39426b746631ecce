"""Marks the run of a statement as inline, which is in a thread that others wait for, and limits what it may cost.

A plan does not tell how long its values will be. So a run gives up at a long one, since no call can be interrupted, and
after many shorter ones. It goes by the thread's processor time, so that a busy machine makes no run give up. That clock
is slow to read, so it is read only when the coarse clock has moved, which most runs never see.
"""
from libc.stdint cimport uint64_t

from decimal import Decimal
from time import thread_time_ns

cdef extern from *:
    """
    typedef struct { int is_on; uint64_t looked_ms, deadline_ns; void *journal; } WorkLimit;
    static __thread WorkLimit phantomdb_work_limit;
    """
    ctypedef struct WorkLimit:
        bint is_on
        uint64_t looked_ms           # on the coarse clock; 0: no function was called
        uint64_t deadline_ns         # in processor time; 0: not started
        void *journal                # borrowed from revocably(); NULL: that is not running
    WorkLimit limit "phantomdb_work_limit"

cdef enum:
    TIMED_NS = 10_000_000
    LENGTH_MAX = 100_000             # characters, bytes and elements of one value
    DIGITS_MAX = 1000                # the time of a numeric grows as their square
    DEPTH_MAX = 32

INLINE_LENGTH_MAX = LENGTH_MAX

cdef object _Decimal = Decimal


def limited(function, *arguments):
    cdef bint was_on = limit_work(True)
    try:
        return function(*arguments)
    finally:
        limit_work(was_on)


def revocably(sequences, function, *arguments):
    cdef list taken = []
    cdef void *outer = limit.journal
    cdef bint was_on = limit_work(True)
    result, limit.journal = None, <void *> taken
    try:
        result = function(*arguments)
        return result
    finally:
        limit.journal = outer
        limit_work(was_on)
        if result is None:
            sequences.take_back(taken)
        elif outer != NULL:
            (<list> outer).extend(taken)


def journal():
    return None if limit.journal == NULL else <list> limit.journal


cpdef bint is_inline() noexcept:
    return limit.is_on


cpdef int require_thread() except -1:
    if limit.is_on:
        raise WouldBlock
    return 0


cdef bint limit_work(bint is_on) noexcept:
    cdef bint was_on = limit.is_on
    if not was_on:
        limit.looked_ms = limit.deadline_ns = 0
    limit.is_on = is_on
    return was_on


cdef object admitted(object value):
    if limit.is_on and (length_of(value, 0) > LENGTH_MAX or is_time_over()):
        raise WouldBlock
    return value


cdef bint is_time_over() except -1:
    cdef uint64_t looked_ms = limit.looked_ms, used_ns
    limit.looked_ms = coarse_unix_ms()
    if not looked_ms or limit.looked_ms == looked_ms:
        return False
    used_ns = thread_time_ns()
    if not limit.deadline_ns:
        limit.deadline_ns = used_ns + TIMED_NS
    return used_ns > limit.deadline_ns


cdef Py_ssize_t length_of(object value, int depth) except -1:
    """Stops counting above LENGTH_MAX. An object counts as 1: measuring it would cost more than reading its fields."""
    cdef Py_ssize_t length = 1
    if isinstance(value, (str, bytes)):
        return 1 + len(value)
    if depth > DEPTH_MAX or (type(value) is _Decimal and abs(value.adjusted()) > DIGITS_MAX):
        return LENGTH_MAX + 1
    if isinstance(value, (list, tuple)):
        for item in value:
            length += 1 if type(item) is int else length_of(item, depth + 1)
            if length > LENGTH_MAX:
                break
    return length
