"""Gives out the reserved values of sequences and row ids. core/catalog/sequences.py reserves them.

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

    cdef inline bint has_ready(self, count) except -1:
        return self.loan is None and self.left >= count and not self.is_locked()


cdef class SequenceFields:
    """The stub says what the methods do."""

    cdef public object _store
    cdef public tuple _latest
    cdef object taken                # a thread's "values": see note()

    def __cinit__(self):
        self.taken, self._latest = threading.local(), (None, {})

    cdef Counter counter_of(self, number):
        term, counters = self._latest
        return counters.get(number) if term is self._store.term and not term.is_over else None

    def next(self, sequence, skipping=None):
        cdef Counter counter
        if skipping is None and self._store.replica is None and not sequence.restart_counter:
            counter = self.counter_of(sequence.id)
            if counter is not None and counter.sequence is sequence and counter.has_ready(1):
                return counter.give(1)
        return self._next_reserving(sequence, skipping)

    def next_row_ids(self, table, count=1):
        cdef Counter counter = self.counter_of(table)
        if counter is not None and counter.has_ready(count):
            first = counter.give(count)
        else:
            first = self._next_row_ids_reserving(table, count)
        return range(first, first + count)

    def note(self, sequence, value):
        cdef dict values = (<dict> self.taken.__dict__).setdefault("values", {})
        values[sequence.id] = values[0] = value

    def journal(self):
        return (<dict> self.taken.__dict__).get("journal")

    def keep_journal(self, list journal):
        self.taken.journal = journal

    def noted(self):
        values = (<dict> self.taken.__dict__).pop("values", None)
        return {} if values is None else values
