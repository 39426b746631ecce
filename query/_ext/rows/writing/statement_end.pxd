# What the row writer leaves for the end of a statement.

cpdef int finish(RowWriter writer) except -1
