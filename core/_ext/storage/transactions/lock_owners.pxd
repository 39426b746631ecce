# Who holds locks; see lock_owners.pyx.

cdef class Owner:
    cdef public object age, pid, number, thread, timeout_s
    cdef public Owner session
    cdef public bint is_programs
    cdef public dict held
    cdef public set reads, writes

cdef class HolderFields(Owner):
    cdef public TransactionCore core
    cdef public object table
    cdef public bint locks_tables, is_implicit, can_repeat
    cdef public object rows, ranges, for_commit, turn, blocker, refused_by
    cdef object entered(self)
    cdef object commit_core(self)
    cdef int roll_back_core(self) except -1
