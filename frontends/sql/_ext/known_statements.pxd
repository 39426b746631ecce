# The statement cache of a server's session; see known_statements.pyx.

cdef class KnownStatement:
    cdef readonly object run, run_at_once
    cdef readonly bint is_change, is_direct_change, is_control
    cdef readonly tuple places
    cdef public Shape shape
    cdef public object in_order

cdef class KnownFields:
    cdef public dict texts, shapes, parsed
    cdef public bytes scope_key
    cdef public bint has_new_settings
    cpdef tuple find(self, str text, parameters)
