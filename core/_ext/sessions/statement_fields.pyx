"""The bases of the objects that each statement makes, with what it does to them if nothing is in its way.

    CancellationFields    base of Cancellation (core/support/cancellation.py)
    RepetitionFields      base of Repetition (core/query/repetition.py)
"""
from cpython.time cimport monotonic

from ..storage.budget cimport has_budget
from ..storage.budget import is_spent

cdef object _is_spent = is_spent


cdef class CancellationFields:
    """Its subclass has `_raise_reason()`."""

    def __init__(self, timeout_s=None, within=None):
        self.begin(timeout_s, within)

    cdef int begin(self, timeout_s, CancellationFields within) except -1:
        self._callbacks, self._inner, self._within = [], [], within
        self.deadline = None if timeout_s is None else monotonic() + timeout_s
        if within is not None:
            if within.deadline is not None:
                self.deadline = min(within.deadline, self.deadline or within.deadline)
            within._inner.append(self)
            self.is_cancelled = within.is_cancelled
        return 0

    def left(self):
        self.end()

    cdef int end(self) except -1:
        if self._within is not None:
            self._within._inner.remove(self)
        return 0

    def check(self):
        self.require_running()

    cdef int require_running(self) except -1:
        if self.is_cancelled or self.deadline is not None or (has_budget() and _is_spent()):
            self._raise_reason()
        return 0


cdef class RepetitionFields:
    """The stub says what the fields mean."""

    def __init__(self, session, transaction):
        self._session, self._transaction = session, transaction
        self.depth = None if transaction is None else session.call_stack.depth
        self._cursors = [(name, cursor, cursor.position) for name, cursor in (<dict?> session.cursors).items()]
        self._locks, self._taken, self._dropped, self._released, self._released_before = [], [], [], [], []
        self._dropped_locks = {}

    def __enter__(self):
        self.begin()
        return self

    def __exit__(self, kind, error, traceback):
        self.end()

    cdef int begin(self) except -1:
        self._outer, self._session.repetition = self._session.repetition, self
        return 0

    cdef int end(self) except -1:
        self._session.repetition = self._outer
        if self._outer is not None:
            self._outer._taken += self._taken
            self._outer._released += self._released
        for give_back in self._dropped:
            give_back()
        if self._dropped_locks and self._transaction is not None and self._transaction.is_open:
            self._transaction.holder.unlock(self._dropped_locks)
        return 0
