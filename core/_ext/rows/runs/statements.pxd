# The runs of fast statements; see statements.pyx.
from ...sessions.session_fields cimport RowsFields, SessionFields
from ...storage.transactions.transaction cimport TransactionCore
from ..row_expressions cimport ParameterTypes

cdef class RunCounter:
    cdef public str language, text
    cdef public bint is_sampled
    cdef double duration_s           # of the last run that was timed
    cdef int untimed                 # runs until the next

cdef class StatementRun(RunCounter):
    cdef public object catalog, tag, stored_version
    cdef public ParameterTypes fits
    cdef public bint is_exact, has_own_run
    cdef public frozenset used
    cdef public tuple fences
    cdef public bytes version_row
    cdef unsigned long long fenced_epoch       # of the read set to which it has last added the fences
    cdef list described
    cdef bint is_plain               # its results need no conversion for programs
    # What run() does in a compiled subclass.
    cdef object perform(self, SessionFields session, parameters)
    cdef object run_counted(self, SessionFields session, parameters)
    cpdef bint is_for(self, catalog) except -1

cdef class Change:
    # The number of changed rows, or the rows of RETURNING; None: it gives up.
    cdef object apply(self, TransactionCore core, parameters, RowsFields rows, attempt)

# The errors after which a run gives up.
cdef tuple refusals()
