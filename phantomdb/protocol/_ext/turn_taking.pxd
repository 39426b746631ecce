# The turns of statements; see turn_taking.pyx.
cimport cython

@cython.final
cdef class Capacity:
    cdef readonly object limit
    cdef readonly Py_ssize_t readers, writers
    cdef object readers_max
    cpdef bint has_room(self, bint is_reader) except -1
    cpdef add(self, bint is_reader, Py_ssize_t count=*)

@cython.final
cdef class SwitchInterval:
    cdef public bint is_managed, has_consensus
    cdef readonly bint is_long
    cdef dict began_s                # of the running statements, the oldest first
    cdef cython.pymutex mutex
    cdef int note_running(self, statement, bint is_running) except -1
    cdef int adjust(self) except -1

cdef class TurnsFields:
    cdef readonly Capacity _running
    cdef readonly dict _running_of
    cdef readonly Py_ssize_t blocked, waiting
    cdef SwitchInterval interval
    cdef cython.pymutex mutex        # guards all of this, the queues, and the state of each turn
    cdef int count(self, Turn turn, int change) except -1

@cython.final
cdef class Turn:
    cdef TurnsFields turns
    cdef int state
    cdef object on_start
    cdef readonly bint is_reader, may_hold_locks
    cdef readonly object user
    cpdef bint try_start(self) except -1
    cpdef end(self)
    cdef bint started(self) except -1
    cdef int become(self, int state) except -1
