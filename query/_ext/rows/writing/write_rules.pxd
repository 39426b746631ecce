# What the row writer needs to know of a table. All of it is constant after construction, and shared by all threads.
from cpython.object cimport PyObject
from libc.stdint cimport int64_t, uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport Buffer, KeyCodec
from phantomdb.query._ext.rows.documents cimport Entries
from phantomdb.query._ext.values cimport RowExpression
from phantomdb.query._ext.rows cimport ColumnIndex, RowFormat, RowValues

cdef struct ColumnRule:              # the values that a column accepts without a conversion
    PyObject *value_class            # exactly this class; NULL: no value but NULL
    bint is_nullable
    int64_t limit                    # the largest int, or the maximum length of a str; -1: no limit

cdef class RowCounts:                # the one thing here that changes; the GIL guards it
    cdef readonly object database    # its id
    cdef public long long inserted, updated, deleted

cdef class RowRules:
    cdef readonly RowCounts counts
    cdef readonly int64_t number     # the table's id
    cdef RowFormat format
    cdef tuple key_positions
    cdef list value_classes          # keeps alive the classes that `columns` point to
    cdef ColumnRule *columns         # [format.count]
    cdef object default_mark         # stands for a column's default among values
    cdef tuple defaults              # [format.count]: an expression, or None
    cdef tuple sequences             # [format.count]: the sequence of a column without a default, or None
    cdef Py_ssize_t placed_serial    # the position of the column whose default next_serial() gives; or -1
    cdef object row_key_of           # makes the row key where the codec alone cannot; else None
    cdef bint has_number_key         # the key is one integer
    cdef bint has_equal_keys         # equal primary keys may have different bytes
    cdef bint expires
    cdef object collection           # the rules for documents, or None
    cdef public object is_followed   # tells by an id whether a consumer follows that table; None: none follows this one

cdef class IndexRule:
    cdef readonly object layout
    cdef readonly int64_t number
    cdef tuple inputs                # positions of the columns that its entries depend on
    cdef ColumnIndex columns         # None: not over columns alone
    cdef RowExpression predicate     # of a partial index, or None
    cdef list documents              # its DocumentIndex, or None
    cdef object entries              # makes the entries that those two cannot
    cdef bint is_unique
    cdef bint has_equal_keys         # equal values may have different bytes
    cdef bint owns_by_value          # a row's unique entry may be another row's
    # Appends the entries of a row to `out`.
    cdef int gather(self, RowFormat row_format, const RowValues *values, const char *row_key, size_t row_key_size,
                    Entries *out) except -1

cdef class ReferenceRule:            # a foreign key
    cdef readonly tuple child_positions
    cdef readonly tuple parent_positions
    cdef readonly bint is_deferrable
    cdef readonly object child_table # its id
    cdef RowFormat child_format
    cdef KeyCodec child_index        # the columns of the index that `of_parent` is for; None: the primary key
    cdef bint cascades               # ON DELETE CASCADE, SET NULL and SET DEFAULT, unless children expire
    cdef bint sets_null
    cdef bint sets_default
    cdef ColumnIndex of_child        # the key of a child's parent; None: only parent_key() can make it
    cdef ColumnIndex of_parent       # the prefix of the keys or entries of a parent's children; None: there is none
    cdef bint asks_python            # a parent's key does not tell whether it exists: parent_exists() does
    # Appends the internal key of a child's parent. 0: it needs none; 1: appended; 2: no parent can have its values.
    cdef int put_parent_key(self, const RowValues *child, Buffer *out) except -1
    # (start, stop) of the keys or entries of a parent's children, by `of_parent`.
    cdef tuple range_of(self, const RowValues *parent)
    # Their row keys, at most `limit`. Unless it stops there, the commit validates that there are no others.
    cdef object children_between(self, TransactionCore core, bytes start, bytes stop, object limit)

cdef class Operation:                # an insert or update of some columns, or a delete
    cdef readonly RowRules rules
    cdef readonly str event          # "INSERT", "UPDATE" or "DELETE"
    cdef readonly tuple positions    # of the given values
    cdef uint32_t *position_array
    cdef uint32_t width              # of both
    cdef bint is_whole               # they are all columns, in order
    cdef tuple writes                # positions that may get new values
    cdef tuple reads                 # positions that the steps below read; None: all
    cdef bint sets_key
    cdef bint has_steps              # the row passes through Python's values
    cdef readonly tuple before       # triggers
    cdef readonly tuple generated    # (position, expression)
    cdef readonly tuple checks       # (name, expression)
    cdef readonly tuple indexes      # IndexRule of those that may change
    cdef readonly tuple exclusions   # the exclusion constraints among them
    cdef readonly tuple parents      # ReferenceRule of the table's foreign keys that may change
    cdef readonly tuple children     # ... of those that reference columns that may change
    cdef readonly tuple after_row    # triggers
    cdef readonly object move        # the PartitionMove of an update whose triggers could tell one; or None
    cdef readonly tuple for_statement            # (trigger, event)
    cdef readonly object in_partitions           # its PartitionOperations; None: all rows meet all rules
    # The operation without the rules of other partitions. `old`: the row before an update, or NULL.
    cdef Operation for_row(self, const RowValues *row, const RowValues *old)
