# The fields of a statement's result.

cdef class ResultFields:
    cdef public object names, types, tag, row_count, _rows, _source, _parts, _part
    cdef public Py_ssize_t _at, _part_at
    cdef list described              # the DB-API's description once it was asked for, shared by a statement's results
    cdef bint is_plain               # known to need no conversion for programs
    cpdef list fetchall(self)

# Whether programs get values of these types as they are stored.
cdef bint are_plain(types) except -1
