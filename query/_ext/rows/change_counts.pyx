"""How many rows of each table have changed, by which the planner tells that its statistics are outdated."""
cimport cython


@cython.final
cdef class ChangeCount:
    """Of one table."""


@cython.final
cdef class ChangeCounts:
    """The GIL guards it."""

    def __cinit__(self):
        self.counts = {}

    def __getitem__(self, table):
        cdef ChangeCount count = self.counts.get(table)
        return 0 if count is None else count.rows

    def add(self, table, long long rows):
        cdef ChangeCount count = self.of(table)
        count.rows += rows

    def forget(self, table):
        self.counts.pop(table, None)

    cdef ChangeCount of(self, table):
        return self.counts.get(table) or self.counts.setdefault(table, ChangeCount())
