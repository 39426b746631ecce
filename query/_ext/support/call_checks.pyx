"""Stops a statement between two calls of functions, or in the middle of a long one.

Operators check for cancellation every so many rows, but a few rows may take seconds in their functions. So each call
ends with a look at the coarse clock, and with a check if that has moved.

One call may take minutes. So each thread notes its limits in a ThreadLimits, where the thread of
query/support/watchdog.py reads them. That part is compiled because it must keep the GIL from its look at another
thread's stack until it has raised the error there.
"""
cimport cython
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.ref cimport PyObject
from libc.stdint cimport uint64_t

from phantomdb.core._ext.support cimport coarse_unix_ms, monotonic_ns

import sys
from contextvars import ContextVar

from phantomdb.core.support.system import own_clock
from phantomdb.query.support.watchdog import threads, watch

from phantomdb.core._ext.support import GiveUp

cdef extern from "Python.h":
    """
    static __thread void *phantomdb_thread_limits;
    """
    void *_own "phantomdb_thread_limits"     # borrowed from `_threads`
    int PyThreadState_SetAsyncExc(unsigned long thread_id, PyObject *error) noexcept
    int PyGC_Disable() noexcept
    int PyGC_Enable() noexcept

statement = ContextVar("statement", default=None)

cdef dict _threads = threads         # unlike a global, it outlives the exit of Python
cdef object _running = statement.get, _set_running = statement.set, _reset_running = statement.reset
cdef object _watch = watch, _own_clock = own_clock


@cython.final
cdef class ThreadLimits:
    """The stub says what the methods do."""

    cdef unsigned long thread_id
    cdef readonly object clock
    cdef readonly enforcing block
    cdef uint64_t checked_ms
    # Of a fast statement, which has no Cancellation:
    cdef double deadline_s           # 0: none
    cdef void *session               # NULL: there is no such statement
    cdef bint is_cancelled
    cdef bint has_given_up           # because it is cancelled, which the general path has yet to report

    @property
    def is_busy(self):
        return self.block is not None or self.session != NULL

    cpdef bint must_give_up(self) except -1:
        if self.session == NULL:
            return False
        if self.is_cancelled or (self.deadline_s and monotonic_ns() * 1e-9 > self.deadline_s):
            return True
        return (request := (<object> self.session).within) is not None and request.is_cancelled

    def cancel_fast(self, session):
        if self.session == <void *> session:
            self.is_cancelled = True

    def call(self, tuple modules not None, tuple excluded not None):
        cdef bint collects = PyGC_Disable()  # a finalizer could let other threads run
        try:
            return self.outermost(modules, excluded)
        finally:
            if collects:
                PyGC_Enable()

    cdef object outermost(self, tuple modules, tuple excluded):
        frame, call = sys._current_frames().get(self.thread_id), None
        while frame is not None:
            module = f"{frame.f_globals.get('__name__')}."
            if frame.f_code.co_name == "<module>" and module.startswith("phantomdb."):
                return None                  # it may have registered half of its functions
            if not module.startswith(modules) or module.startswith(excluded):
                break
            if module.startswith("phantomdb."):
                call = frame
            frame = frame.f_back
        return self.block if call is not None and self.block is not None and self.block.is_one_call else call

    def interrupt(self, tuple modules, tuple excluded, call not None, enforcing block, type error not None):
        cdef bint collects = PyGC_Disable()
        try:
            if self.outermost(modules, excluded) is not call or self.block is not block:
                return
            if error is not GiveUp:
                block.was_interrupted = True
            elif self.must_give_up():
                self.has_given_up = self.is_cancelled
            else:
                return
            PyThreadState_SetAsyncExc(self.thread_id, <PyObject *> error)
        finally:
            if collects:
                PyGC_Enable()


cdef inline ThreadLimits own():
    return first_limits() if _own == NULL else <ThreadLimits> _own


cdef ThreadLimits first_limits():
    """They replace those of an ended thread with the same id. The system reuses ids, so few are ever kept."""
    global _own
    cdef ThreadLimits limits = ThreadLimits()
    limits.thread_id = PyThread_get_thread_ident()
    limits.clock = _own_clock()
    _threads[limits.thread_id] = limits
    _own = <void *> limits
    return limits


def forget_other_threads():
    cdef ThreadLimits limits = own()
    _threads.clear()
    _threads[limits.thread_id], limits.clock = limits, _own_clock()


@cython.final
cdef class enforcing:
    cdef readonly object limit
    cdef enforcing outer
    cdef bint is_one_call, was_interrupted

    def __init__(self, limit, bint is_one_call=False):
        self.limit, self.is_one_call = limit, is_one_call

    def __enter__(self):
        cdef ThreadLimits limits = own()
        if self.limit is not None:
            if limits.has_given_up and limits.session == NULL and not self.is_one_call:
                limits.has_given_up = limits.is_cancelled = False
                self.limit.cancel()
                self.limit.check_unless_caught()
            if self.limit.deadline is not None:
                _watch()
            self.outer, limits.block = limits.block, self

    def __exit__(self, kind, error, traceback):
        if self.limit is not None:
            own().block = self.outer
        if self.was_interrupted and (kind is None or issubclass(kind, Exception)):
            self.limit.check_unless_caught()         # a handler may have taken the error for one of a value


@cython.final
cdef class use:
    cdef object context, token

    def __init__(self, context):
        self.context = context

    def __enter__(self):
        self.token = _set_running(self.context)

    def __exit__(self, kind, error, traceback):
        _reset_running(self.token)


cdef object after_call(object result):
    cdef uint64_t now_ms = coarse_unix_ms()
    cdef ThreadLimits limits = own()
    if now_ms != limits.checked_ms:
        limits.checked_ms = now_ms
        if limits.must_give_up():
            limits.has_given_up = limits.is_cancelled
            raise GiveUp("it is cancelled, or its time is over")
        if (context := _running()) is not None and context.cancellation is not None:
            context.cancellation.check_unless_caught()
    return result


def check_call():
    after_call(None)


cdef double give_up_at(double deadline_s) except -1:
    cdef ThreadLimits limits = own()
    cdef double before_s = limits.deadline_s
    if deadline_s:
        _watch()
    limits.deadline_s = deadline_s
    return before_s


cdef void *watch_request(void *session) except? NULL:
    cdef ThreadLimits limits = own()
    cdef void *before = limits.session
    limits.session = session
    if session == NULL:
        limits.is_cancelled = limits.has_given_up
    return before
