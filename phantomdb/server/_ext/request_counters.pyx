"""Counts a server's requests and their durations. The code is compiled, so the GIL makes a lock unnecessary."""
cimport cython

cdef enum:
    BOUND_COUNT = 14

BOUNDS_S = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
cdef double[BOUND_COUNT] bounds_s = BOUNDS_S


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
    cdef dict tallies                # by series

    def __init__(self):
        self.tallies = {}

    def note(self, tuple series not None, double duration_s):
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
