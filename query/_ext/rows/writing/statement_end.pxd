# What the row writer leaves for the end of a statement.
from .row_writer cimport RowWriter

cpdef int finish(RowWriter writer) except -1
