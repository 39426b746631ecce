# The keys that the row writer will look up in groups, fetched for many rows at once.

# Whether the writer's table is sharded.
cdef bint is_sharded(RowWriter writer) except -1
# Appends the keys that must be free, or must exist, for the row in `work.now`.
cdef int add_checked_keys(RowWriter writer, Operation operation, Work *work, list keys) except -1
# The same source rows as for row_changes.pyx; what they need is fetched before they are given.
cpdef object with_keys_ahead(RowWriter writer, Operation operation, object source, bint upserts=*)
