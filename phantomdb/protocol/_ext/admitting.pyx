"""The way of a request through the admission: its key, its turn and the counters.

Every request in a thread passes here. What only some need, such as a wait, a timer or a line in the log, is in
phantomdb/server/admission/client.py.
"""
cimport cython
from cpython.time cimport monotonic

import logging
from enum import Enum

cdef enum:
    BOUND_COUNT = 14

OK = "ok"
BOUNDS_S = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
cdef double[BOUND_COUNT] bounds_s = BOUNDS_S
cdef double SLOW_S = 0.1             # a request that takes longer is logged
cdef frozenset WAITING = frozenset(("item", "getMore"))      # they wait for changes, so they are not slow
cdef object is_logged = logging.getLogger("phantomdb.server").isEnabledFor, INFO = logging.INFO, DEBUG = logging.DEBUG
cdef object STATEMENT, CONTROL       # members of enums are slow to look up


class Kind(Enum):
    STATEMENT = "statement"
    TRANSFER = "transfer"
    CONTROL = "control"


STATEMENT, CONTROL = Kind.STATEMENT, Kind.CONTROL


@cython.final
@cython.internal
cdef class Tally:
    """The requests of one series. The GIL guards it."""

    cdef long long count
    cdef long long[BOUND_COUNT + 1] timed
    cdef double total_s


cdef inline Tally tally_of(Counters counters, tuple series):
    return counters.tallies.get(series) or counters.tallies.setdefault(series, Tally())


@cython.final
cdef class Counters:
    def __init__(self):
        self.tallies = {}

    cpdef note(self, tuple series, double duration_s):
        cdef Tally tally = tally_of(self, series)
        cdef int place = 0
        while place < BOUND_COUNT and bounds_s[place] < duration_s:
            place += 1
        tally.count += 1
        tally.timed[place] += 1
        tally.total_s += duration_s

    def add(self, tuple series not None, long long count):
        cdef Tally tally = tally_of(self, series)
        tally.count += count

    def read(self):
        cdef Tally tally
        counts, times = {}, {}
        for series, tally in self.tallies.copy().items():
            counts[series] = tally.count
            if any(timed := <list> tally.timed):
                before, total_s = times.get(series[:2], ([0] * len(timed), 0.0))
                times[series[:2]] = list(map(sum, zip(before, timed))), total_s + tally.total_s
        return counts, times


cdef class ClientFields:
    def __init__(self, admission, limits, protocol, origin, thread):
        self._admission, self.limits, self.protocol, self.origin = admission, limits, protocol, origin
        self.counters, self.turns, self.holders = admission.counters, limits.turns, limits.transactions.holders
        self.thread, self.memory_bytes = thread, admission.options.request_memory_bytes
        self.has_time_limit = limits.request_timeout_s is not None

    def run(self, route, work, cancellation, kind=STATEMENT, may_hold_locks=bool):
        return self.admit(route, work, cancellation, kind, may_hold_locks, False)

    cdef object admit(self, route, work, cancellation, kind, may_hold_locks, bint is_known):
        cdef double started_s = monotonic()
        status, self._is_late = OK, False
        try:
            if not (is_known or self.caller is None or self.origin.is_trusted):
                self._admission.keys.require(self.caller)
            if kind is not CONTROL:
                if self.caller is None:
                    self._awaits_login = cancellation, kind, may_hold_locks
                else:
                    self.begin(cancellation, kind, may_hold_locks)
            if self.memory_bytes is None or kind is not STATEMENT:
                return work()
            return self._run_budgeted(self.memory_bytes, cancellation, work)
        except BaseException as error:
            status, timeout = self._failure(error, kind)
            if timeout is not None:
                raise timeout from None
            raise
        finally:
            self.end()
            self.count(route, status, monotonic() - started_s)

    def _begin(self, cancellation, kind, may_hold_locks):
        self.begin(cancellation, kind, may_hold_locks)

    cdef int begin(self, cancellation, kind, may_hold_locks) except -1:
        cdef Turn turn = Turn.__new__(Turn)
        if self.caller is not self.last_caller:
            self.last_caller, self.is_reader = self.caller, self.caller.is_reader
        turn.turns, turn.is_reader = self.turns, self.is_reader
        self._turn, self._awaits_login = turn, None
        if not turn.try_start():
            self._wait_for(turn, cancellation, may_hold_locks())
        self.thread.on_wait = turn.set_blocked
        if self.has_time_limit:
            self.stop_timer = self._start_timer(turn, cancellation, kind)
        return 0

    cdef int end(self) except -1:
        self._awaits_login = None
        if self._turn is not None:
            self._turn.end()
            self._turn = self.thread.on_wait = None
        if self.stop_timer is not None:
            self.stop_timer()
            self.stop_timer = None
        return 0

    def note(self, route, status, double duration_s):
        self.count(route, status, duration_s)

    cdef int count(self, route, status, double duration_s) except -1:
        self._requests += 1
        self.counters.note((self.protocol, route, "", status), duration_s)
        level = INFO if status != OK or (duration_s >= SLOW_S and route not in WAITING) else DEBUG
        if is_logged(level):
            self._log(level, "request", route=route, status=status, time_ms=round(duration_s * 1000, 3))
        return 0

    def set_in_transaction(self, bint is_inside):
        self.count_transaction(is_inside)

    cdef int count_transaction(self, bint is_inside) except -1:
        if self.holders is not None:
            if is_inside:
                self.holders.add(self)
            else:
                self.holders.discard(self)
        elif is_inside:
            if self.transaction is None:
                self.transaction = self.open_transaction()
        elif self.transaction is not None:
            self.transaction.release()
            self.transaction = None
        return 0
