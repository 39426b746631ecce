"""Matches the labels of an ltree against the steps of an lquery (query/library/types/ltree/patterns.py).

Nothing is tried twice, so the time is steps times labels.
"""
cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Malloc

cdef enum:
    CHECKED_LEVELS = 100             # longer paths may take long enough to be worth cancelling


@cython.final
cdef class LabelStep:
    """The stub says what the fields mean."""

    cdef Py_ssize_t least, most
    cdef tuple tests
    cdef bint is_negated

    def __cinit__(self, Py_ssize_t least, Py_ssize_t most, tuple tests not None, bint is_negated):
        if not 0 <= least <= most:
            raise ValueError("the counts of a step are out of order")
        self.least, self.most, self.tests, self.is_negated = least, most, tests, is_negated

    cdef bint takes(self, label) except -1:
        for test in self.tests:
            if test(label):
                return not self.is_negated
        return self.is_negated or not self.tests

    cdef bint advance(self, list labels, const char *before, char *after) except -1:
        """Item n of the arrays says whether the first n labels can be taken, without and with this step. False: no
        number of them can."""
        cdef Py_ssize_t end, start = -1  # the last place to begin at that leaves the step enough labels
        cdef Py_ssize_t run = 0          # how many labels before `end` the step takes
        cdef bint is_any = False
        for end in range(len(labels) + 1):
            if end:
                run = run + 1 if (run or before[end - 1]) and self.takes(labels[end - 1]) else 0
            if end >= self.least and before[end - self.least]:
                start = end - self.least
            after[end] = start >= 0 and end - start <= min(run, self.most)
            is_any = is_any or after[end]
        return is_any


def take_all(tuple steps not None, path, check):
    cdef list labels = str.split(path, ".") if path else []
    cdef Py_ssize_t count = len(labels), at
    cdef char *memory = <char *> PyMem_Malloc(2 * (count + 1))
    if memory == NULL:
        raise MemoryError
    cdef char *before = memory
    cdef char *after = memory + count + 1
    try:
        for at in range(count + 1):
            before[at] = at == 0
        for step in steps:
            if count > CHECKED_LEVELS:
                check()
            if not (<LabelStep?> step).advance(labels, before, after):
                return False
            before, after = after, before
        return before[count] != 0
    finally:
        PyMem_Free(memory)
