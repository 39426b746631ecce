"""The base of RowTransaction (query/tables/rows.py): the fences and the locks on tables that direct runs take."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.weakref cimport PyWeakref_NewRef
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.storage.transactions cimport (TRANSACTION_OPEN, HolderFields, TransactionCore,
                                                       TransactionKeySpace, is_holding, is_pessimistic)
from phantomdb.core._ext.storage.concurrency cimport read_set_begin_range, write_set_mark
from phantomdb.core._ext.support cimport raise_status

cdef enum:
    CATALOG_PREFIX = 0x63            # query/catalog/keys.py has the same


cdef inline bint knows_all(set known, frozenset relations) except -1:
    for relation in relations:
        if relation not in known:
            return False
    return True


cdef inline HolderFields holder_of(RowsFields rows):
    """The fields of a subclass that stands for other rows are empty, and a Reader has no holder."""
    if rows.transaction is None or rows.transaction.holder is None:
        raise TypeError("these rows take no locks of their own")
    return rows.transaction.holder


cdef class RowsFields:
    """What a short transaction does not use is made only when it is asked for."""

    def __init__(self, KeyTransactionFields transaction not None, catalog, layouts, sequences, clock):
        self.transaction, self.core, self.catalog = transaction, transaction.core, catalog
        self.layouts, self.sequences, self.clock, self.fenced = layouts, sequences, clock, set()

    @property
    def space(self):
        if self.own_space is None:
            self.own_space = TransactionKeySpace(self.core, ROWS_PREFIX)
        return self.own_space

    @property
    def catalog_space(self):
        if self.own_catalog_space is None:
            self.own_catalog_space = TransactionKeySpace(self.core, CATALOG_PREFIX)
        return self.own_catalog_space

    @property
    def routines(self):
        if self.own_routines is None and self.make_routines is not None:
            self.own_routines = self.make_routines(PyWeakref_NewRef(self, None))
        return self.own_routines

    @property
    def now(self):
        if self.started is None:
            self.started = self.clock()
        return self.started

    @now.setter
    def now(self, moment):
        self.started = moment

    def begin_locking_tables(self):
        holder = holder_of(self)
        holder.entered()
        holder.locks_tables = True
        self.read_tables, self.written_tables, self.strong_tables = holder.reads, holder.writes, holder.table.strong

    def share_locks(self):
        holder = holder_of(self)
        if is_pessimistic(self.core):
            self.keeps_snapshot, self.written_tables = not self.transaction.renews, holder.writes
            if holder.locks_tables:
                self.read_tables, self.strong_tables = holder.reads, holder.table.strong

    def use_tables(self, relations):
        if holder_of(self).locks_tables:
            self._lock_for_reading(relations)

    def use_for_writing(self, relation):
        if holder_of(self).locks_tables or self.transaction.is_pessimistic:
            self._lock_for_writing(relation)

    def write_to(self, table, relations):
        self.use_for_writing(table)
        self.fence_all(relations, writes=True)

    def fence_all(self, relations, *, bint writes):
        holder = holder_of(self)
        if not writes and self.transaction.is_pessimistic and not self.transaction.is_holding:
            if holder.locks_tables:
                self._lock_for_reading(relations)
            return
        for relation in relations:
            if relation not in self.fenced:
                self.fence(relation)

    cdef bint locks_at_once(self, frozenset used, object written) except -1:
        """LockHolder.use_table() for all relations of a fast statement. False: it might have to wait. No other thread
        runs between the test and the note."""
        if self.read_tables is not None:
            if self.strong_tables and not self.strong_tables.keys().isdisjoint(used) and not (
                    used <= self.read_tables and (written is None or written in self.written_tables)):
                return False
            self.read_tables |= used
        if written is not None and self.written_tables is not None:
            self.written_tables.add(written)
        return True

    @property
    def has_read(self):
        return self.core.has_read

    @has_read.setter
    def has_read(self, bint has_read):
        self.core.has_read = has_read

    cdef int fence_at(self, frozenset relations, tuple keys, bint writes) except -1:
        cdef TransactionCore core = self.core
        cdef size_t size, index
        cdef const char *data
        cdef bytes key
        cdef int status
        cdef bint locks_fences
        if core is None:
            raise TypeError("these rows have no transaction of their own")
        locks_fences = is_pessimistic(core) and not is_holding(core)
        if locks_fences and not writes:
            return 0
        locks_fences = locks_fences and not self.trusts_locks
        if locks_fences and knows_all(self.fenced, relations):
            return 0
        core.require_open()
        for key in keys:
            data, size = PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key)
            if locks_fences:                            # the range of this key alone: bytes end with a zero
                core.has_read = True
                if (status := read_set_begin_range(core.reads, data, size, data, size + 1, &index)) < 0:
                    raise_status(status)
            else:                                       # the read set drops a repeated key faster than `fenced` would
                remember(core, data, size, key_hash(data, size))
        if locks_fences:
            self.fenced |= relations
        return 0

    def skips_last_statement(self):
        cdef TransactionCore core = self.core
        if core is None or self._pending is not None or core.state != TRANSACTION_OPEN:
            return False
        if not is_pessimistic(core):
            return True
        if is_holding(core) or write_set_mark(core.writes) != core.validated_mark:
            return False
        core.forget_reads()
        return True
