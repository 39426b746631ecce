"""The layout of the fields that each direct run reads. To look them up by name costs a short statement a quarter of its
time. The classes of query/sessions/ derive from these, and have all the logic.
"""


cdef class SettingsFields:
    pass


cdef class TransactionFields:
    pass


cdef class CallStackFields:
    pass


cdef class SessionFields:
    pass
