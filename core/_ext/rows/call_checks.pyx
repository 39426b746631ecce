"""Stops a statement between two calls of functions.

Operators check for cancellation every so many rows, but a few rows may take seconds in their functions. So each call
ends with a look at the coarse clock, and with a check if that has moved.
"""
from libc.stdint cimport uint64_t

from ..storage.platform cimport coarse_unix_ms, monotonic_ns

from ..values.giving_up import GiveUp

cdef extern from *:
    """
    typedef struct { uint64_t checked_ms; double deadline_s; void *session; } CallChecks;
    static __thread CallChecks phantomdb_call_checks;
    """
    ctypedef struct CallChecks:
        uint64_t checked_ms
        double deadline_s            # of a fast statement, which has no Cancellation; 0: none
        void *session                # of such a statement; NULL: none
    CallChecks checks "phantomdb_call_checks"

cdef object _running = None


def set_context(running):
    global _running
    _running = running


cdef object after_call(object result):
    cdef uint64_t now_ms = coarse_unix_ms()
    if now_ms != checks.checked_ms:
        checks.checked_ms = now_ms
        if checks.deadline_s and monotonic_ns() * 1e-9 > checks.deadline_s:
            raise GiveUp("its time is over")
        if checks.session != NULL and (request := (<object> checks.session).within) and request.is_cancelled:
            raise GiveUp("its request is cancelled")
        if _running is not None and (context := _running()) is not None and context.cancellation is not None:
            context.cancellation.check_unless_caught()
    return result


cdef double give_up_at(double deadline_s) noexcept:
    cdef double before_s = checks.deadline_s
    checks.deadline_s = deadline_s
    return before_s


cdef void *watch_request(void *session) noexcept:
    cdef void *before = checks.session
    checks.session = session
    return before
