# The fields of a statement's result.
from cpython.object cimport PyObject

cdef class ResultFields:
    cdef public object names, types, tag, row_count, _rows, _source, _parts, _part
    cdef public Py_ssize_t _at, _part_at
    cdef list described              # the DB-API's description once it was asked for, shared by a statement's results
    cdef bint is_plain               # known to need no conversion for programs
    cpdef list fetchall(self)

cdef class TextRuns:                 # a session of SQL, as a cursor needs it
    cdef object run_text(self, text, parameters)

# An object of a subclass, whose fields the caller sets: all but those of a source, and the position.
cdef ResultFields new_result(type kind)
# Called before a reference to a result is dropped. If it is the last, new_result() takes the object again.
cdef void recycle(PyObject *result) noexcept

# Whether programs get values of these types as they are stored.
cdef bint are_plain(types) except -1
