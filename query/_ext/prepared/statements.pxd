# The direct runs of prepared statements; see statements.pyx.
from phantomdb.query._ext.rows cimport RowsFields
from phantomdb.core._ext.storage.transactions cimport TransactionCore

cdef class Change:
    # The number of changed rows, or the rows of RETURNING; None: it gives up.
    cdef object apply(self, TransactionCore core, parameters, RowsFields rows)
