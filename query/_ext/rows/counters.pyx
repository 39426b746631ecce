"""Gives out the reserved values of sequences and row ids. query/catalog/sequences.py reserves them.

A counter whose lock is free is changed without taking it: no other thread runs between the test and the change.
"""
cimport cython
from libc.math cimport INFINITY

import threading


@cython.final
cdef class Counter:
    """The stub says what the fields mean."""

    cdef public object sequence, next, left, last, restart, block, loan
    cdef public double reserved_s
    cdef readonly object lock
    cdef object is_locked

    def __init__(self, sequence, block):
        self.lock = threading.Lock()
        self.is_locked, self.sequence, self.block = self.lock.locked, sequence, block
        self.next = self.left = 0
        self.reserved_s = -INFINITY

    cpdef give(self, count):
        first, step = self.next, self.sequence.increment
        self.next, self.left = first + count * step, self.left - count
        self.last = self.next - step
        return first

    def recall(self):
        loan, self.loan = self.loan, None
        if loan is not None:
            self.give(-loan())

    def give_if_ready(self, count, sequence=None):
        if sequence is not None and sequence is not self.sequence:
            return None
        return self.give(count) if self.loan is None and self.left >= count and not self.is_locked() else None
