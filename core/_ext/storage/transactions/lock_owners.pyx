"""The parties of the lock table (core/storage/locks), with what every transaction does to its own.

    Owner           a transaction or a session
    HolderFields    base of LockHolder
"""
import itertools
import os

LOCK_TIMEOUT_S = 10.0
cdef object _timeout_s = LOCK_TIMEOUT_S
# The start is random, so that the numbers of different nodes differ.
cdef object _numbers = itertools.count(1 + int.from_bytes(os.urandom(7)))


cdef class Owner:
    """The stub says what the fields mean."""

    def __cinit__(self):
        self.age = self.pid = self.number = self.thread = 0
        self.timeout_s, self.held, self.reads, self.writes = _timeout_s, {}, set(), set()

    def __init__(self, age=0, *, pid=0, number=0, Owner session=None):
        self.age, self.pid, self.number, self.session = age, pid, number, session


cdef class HolderFields(Owner):
    """The stub says what the fields mean."""

    def __cinit__(self):
        self.refused_by = 0

    def enter(self):
        return self.entered()

    cdef object entered(self):
        if not self.number:
            self.number = next(_numbers)
            self.table.enter(self)
        return self.number

    @property
    def ends_without_request(self):
        remote = self.core.routed
        if remote is not None and not (remote.is_local and (self.core.write_count or not (self.rows or self.ranges))):
            return False
        return not self.table.is_known(self)

    def commit(self):
        return self.commit_core()

    cdef object commit_core(self):
        remote = self.core.routed
        if remote is None or self.core.write_count or not (self.rows or self.ranges):
            return self.core.commit()
        with remote.released_after(must_have_lasted=True):
            return self.core.commit()

    def rollback(self):
        self.roll_back_core()

    cdef int roll_back_core(self) except -1:
        if (remote := self.core.routed) is None:
            self.core.rollback()
            return 0
        with remote.released_after(must_have_lasted=False):
            self.core.rollback()
        return 0
