# One call of a routine, and assignments to its variables.

cdef enum:
    FOUND = 0                        # the slot of that variable

cdef class FrameFields:
    cdef readonly object sql, session, result
    cdef public object rows, function, tables
    cdef readonly list values, types, errors
    cdef public object returned
    cdef readonly dict domains
    cdef public str place
    cdef public Py_ssize_t row_count
    cdef unsigned int turns          # of its loops so far
    cdef object catalog(self)
    cdef object scope(self)
    # Called before each iteration of a loop. Raises if the statement has to stop.
    cdef int turn(self) except -1

cdef class Destination:
    cdef object target
    cdef Py_ssize_t slot
    cdef bint is_record, is_required, is_field
    cdef tuple cached                # (the variable's type, the value's, the position of the field, the conversion)
    cdef int put(self, FrameFields frame, value, source) except -1

cdef class RowDestination:
    cdef tuple destinations
    cpdef int assign(self, FrameFields frame, row, type_) except -1
