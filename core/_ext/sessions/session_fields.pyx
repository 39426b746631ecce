"""The state that each statement reads, as fields that compiled code reaches without a lookup.

    SessionFields    base of SessionState (core/query/sessions/state.py). SettingsFields, IdentityFields,
                     TransactionFields, CallStackFields, TemporaryFields and AdvisoryFields are the bases of its parts
    RowsFields       base of RowTransaction (core/tables/rows.py)
    TablesFields     base of TableStore, which makes those; CatalogsFields is the base of its CatalogCache
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.object cimport PyObject, PyTypeObject
from cpython.weakref cimport PyWeakref_NewRef
from libc.stddef cimport size_t

from msgspec.structs import replace as _replace

from ..storage.hashing cimport key_hash
from ..storage.transactions.lock_owners cimport HolderFields
from ..storage.transactions.read_set cimport read_set_begin_range
from ..storage.status cimport raise_status
from ..storage.transactions.transaction cimport (TRANSACTION_OPEN, TransactionCore, TransactionKeySpace, is_holding,
                                                 is_pessimistic)
from ..storage.transactions.write_set cimport write_set_mark
from ..rows.row_reader cimport ROWS_PREFIX, remember

cdef enum:
    CATALOG_PREFIX = 0x63            # core/catalog/keys.py has the same
cdef bytes VERSION_KEY = b"v"        # and this


cdef inline bint has_all(set known, frozenset relations) except -1:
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
        self.open(transaction, catalog, layouts, sequences, clock)

    cdef int open(self, KeyTransactionFields transaction, catalog, layouts, sequences, clock) except -1:
        self.transaction, self.core, self.catalog = transaction, transaction.core, catalog
        self.layouts, self.sequences, self.clock, self.fenced = layouts, sequences, clock, set()
        return 0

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
        return self.time()

    @now.setter
    def now(self, moment):
        self.started = moment

    cdef object time(self):
        if self.started is None:
            self.started = self.clock()
        return self.started

    def begin_locking_tables(self):
        self.lock_tables()

    cdef int lock_tables(self) except -1:
        holder = holder_of(self)
        holder.entered()
        holder.locks_tables = True
        self.read_tables, self.written_tables, self.strong_tables = holder.reads, holder.writes, holder.table.strong
        return 0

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
        if locks_fences and has_all(self.fenced, relations):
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
        return self.skips_checks()

    cdef bint skips_checks(self) except -1:
        cdef TransactionCore core = self.core
        if core is None or self._pending is not None or core.state != TRANSACTION_OPEN:
            return False
        if not is_pessimistic(core):
            return True
        if is_holding(core) or write_set_mark(core.writes) != core.validated_mark:
            return False
        core.forget_reads()
        return True


@cython.final
cdef class NewestCatalog:
    def __init__(self, row, catalog, unsigned long long since_ts):
        self.row, self.catalog, self.since_ts = row, catalog, since_ts


cdef class CatalogsFields:
    def at(self, KeyTransactionFields transaction not None):
        return self.seen_by(transaction)

    cdef object seen_by(self, KeyTransactionFields transaction):
        cdef NewestCatalog newest = self._newest
        if (not transaction._changes_catalog and newest.since_ts <= transaction.core.snapshot_ts
                and self._keys.get(VERSION_KEY) == newest.row):
            return newest.catalog
        return self._other_than_newest(transaction)


cdef class TablesFields:
    def rows(self, KeyTransactionFields transaction not None):
        return self.rows_of(transaction)

    cdef RowsFields rows_of(self, KeyTransactionFields transaction):
        cdef RowsFields rows = (<PyTypeObject *> self._rows_class).tp_new(self._rows_class, <PyObject *> (), NULL)
        rows.open(transaction, self.catalogs.seen_by(transaction), self.layouts, self.sequences, self.clock)
        return rows


cdef class TemporaryFields:
    pass


cdef class AdvisoryFields:
    pass


class SettingValues(dict):
    """In 0.2.0 a session's `settings` was this dict, so programs call `settings.values()`."""

    __slots__ = ()
    __call__ = dict.values


cdef class SettingsFields:
    def set_values(self, values):
        self.values = <dict> SettingValues(values)           # an assignment from Python takes no subclass

    cdef bint are_read_only(self) except -1:
        return self.values.get("default_transaction_read_only") == "on" if self.values else False


cdef class IdentityFields:
    pass


cdef class TransactionFields:
    def __cinit__(self):
        self.savepoints, self.pending_builds, self.stored_version, self.is_owned = [], [], 0, True
        self.is_admins = True

    cdef bint next_snapshot_lasts(self) except -1:
        return self.rows is not None and self.rows.awaits_snapshot and self.rows.core.may_refresh

    @property
    def takes_lasting_snapshot(self):
        return self.next_snapshot_lasts()


cdef class CallStackFields:
    pass


cdef class SessionFields:
    """The stub says what the fields mean."""

    @property
    def in_transaction(self):
        """Whether begin() was called and neither commit() nor rollback() yet."""
        return self.transaction_state.transaction is not None

    @property
    def ends_at_once(self):
        cdef RowsFields rows = self.transaction_state.rows
        if rows is None or rows._pending is not None or self.transaction_state.is_failed:
            return False
        if self.settings.after_rollback is not None and self.settings.has_changes_to_commit:
            return False
        return not (self.cursors or self._temporary.are_used or self.commits or self.backend.listener
                    or self.backend.is_terminated or rows.transaction._changes_catalog
                    or rows.transaction.holder.for_commit)

    def note_functions(self):
        # Compiled, so that Python cannot switch to the session's own thread between reading and setting the scope.
        functions = self.engine.functions
        self.scope = _replace(self.scope, functions_generation=0 if functions is None else functions.generation)

    cdef RowsFields new_rows(self, KeyTransactionFields transaction):
        cdef RowsFields rows
        if self.advisory_holder.term is not None:
            self.advisory_holder.require_locks()
        rows = self._tables.rows_of(transaction)
        rows.make_routines = self._make_routines
        if self._temporary.are_used:
            rows.catalog = self._temporary.seen_with(rows.catalog)
        return rows

    cdef bint must_wait_for(self, frozenset used) except -1:
        """Whether a statement outside a transaction may have to wait for a lock on one of the relations."""
        if self.settings.default_isolation == "serializable":
            return False
        cdef dict strong = self._tables.store.term.locks.strong
        return strong and not strong.keys().isdisjoint(used)

    def _all_rows_of(self, KeyTransactionFields transaction not None):
        return self.new_rows(transaction)
