"""The state that each statement reads, as fields that statement_runs.pyx reaches without a lookup.

    SessionFields    base of SessionState (core/query/sessions/state.py). SettingsFields, IdentityFields,
                     TransactionFields and CallStackFields are the bases of its four parts
    RowsFields       base of RowTransaction (core/tables/rows.py)
    AttemptFields    base of Attempt (core/query/fast/attempts.py)
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.weakref cimport PyWeakref_NewRef
from libc.stddef cimport size_t

from time import time as _time

from msgspec.structs import replace as _replace

from ..values.giving_up import GiveUp
from ..storage.hashing cimport key_hash
from ..storage.transactions.read_set cimport read_set_begin_range
from ..storage.status cimport raise_status
from ..storage.transactions.transaction cimport (TRANSACTION_OPEN, TransactionCore, TransactionKeySpace, is_holding,
                                                 is_pessimistic)
from ..storage.transactions.write_set cimport write_set_mark
from ..rows.row_reader cimport ROWS_PREFIX, remember
from ..rows.writes import fence as _fence

cdef enum:
    CATALOG_PREFIX = 0x63            # core/catalog/keys.py has the same


cdef inline bint has_all(set known, frozenset relations) except -1:
    for relation in relations:
        if relation not in known:
            return False
    return True


cdef class RowsFields:
    """What a short transaction does not use is made only when it is asked for."""

    def __init__(self, transaction, catalog, layouts, sequences, clock):
        self.transaction, self.core, self.catalog = transaction, <TransactionCore?> transaction.core, catalog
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
        return self.time()

    @now.setter
    def now(self, moment):
        self.started = moment

    cdef object time(self):
        if self.started is None:
            self.started = self.clock()
        return self.started

    def begin_locking_tables(self):
        holder = self.transaction.holder
        holder.enter()
        holder.locks_tables = True
        self.read_tables, self.written_tables, self.strong_tables = holder.reads, holder.writes, holder.table.strong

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

    cdef bint checks_each_read(self) except -1:
        """Whether each statement has to lock what it has read, or to look at the lock that it has passed."""
        return is_holding(self.core) or (
            self.core.intents != NULL and not is_pessimistic(self.core) and self.transaction.is_passing)

    cpdef int fence_at(self, frozenset relations, tuple keys, bint writes) except -1:
        cdef TransactionCore core = self.core
        cdef size_t size, index
        cdef const char *data
        cdef bytes key
        cdef int status
        cdef bint locks_fences
        if core is None:
            raise TypeError("these rows have no transaction of their own")
        locks_fences = is_pessimistic(core) and not is_holding(core)
        if (locks_fences and not writes) or has_all(self.fenced, relations):
            return 0
        locks_fences = locks_fences and not self.trusts_locks
        core.require_open()
        for key in keys:
            data, size = PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key)
            if locks_fences:                            # the range of this key alone: bytes end with a zero
                core.has_read = True
                if (status := read_set_begin_range(core.reads, data, size, data, size + 1, &index)) < 0:
                    raise_status(status)
            else:
                remember(core, data, size, key_hash(data, size))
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


cdef class SettingsFields:
    pass


cdef class IdentityFields:
    pass


cdef class TransactionFields:
    def __cinit__(self):
        self.savepoints, self.pending_builds, self.stored_version, self.is_owned = [], [], 0, True

    cdef bint next_snapshot_lasts(self) except -1:
        return self.rows is not None and self.rows.awaits_snapshot and self.rows.core.may_refresh

    @property
    def takes_lasting_snapshot(self):
        return self.next_snapshot_lasts()


cdef class CallStackFields:
    pass


cdef class SessionFields:
    """The stub says what the fields mean. The methods set and reset those of the open transaction."""

    @property
    def in_transaction(self):
        """Whether begin() was called and neither commit() nor rollback() yet."""
        return self.transaction_state.transaction is not None

    def note_functions(self):
        # Compiled, so that Python cannot switch to the session's own thread between reading and setting the scope.
        functions = self.engine.functions
        self.scope = _replace(self.scope, functions_generation=0 if functions is None else functions.generation)

    cdef RowsFields new_rows(self, transaction):
        cdef RowsFields rows
        if self.advisory_holder.term is not None:
            self.advisory_holder.require_locks()
        rows = <RowsFields?> self.engine.tables.rows(transaction)
        rows.make_routines = self._make_routines
        if self._temporary.are_used:
            rows.catalog = self._temporary.seen_with(rows.catalog)
        return rows

    cdef bint must_wait_for(self, frozenset used) except -1:
        """Whether a statement outside a transaction may have to wait for a lock on one of the relations."""
        if self.settings.default_isolation == "serializable":
            return False
        cdef dict strong = self.engine.store.term.locks.strong
        return strong and not strong.keys().isdisjoint(used)

    def _all_rows_of(self, transaction):
        return self.new_rows(transaction)

    def _start(self, transaction):
        cdef RowsFields rows = self.new_rows(transaction)    # first: if it fails, the session is as it was
        cdef TransactionFields state = self.transaction_state
        state.transaction, state.is_owned, state.rows = transaction, True, rows
        holder, self.backend.transaction_started_s = transaction.holder, _time()
        holder.pid, holder.session = self.backend.number, self.advisory_holder.owner
        if is_pessimistic(rows.core):
            rows.keeps_snapshot, rows.written_tables = not transaction.renews, holder.writes
            if holder.locks_tables:
                rows.read_tables, rows.strong_tables = holder.reads, holder.table.strong
        state.stored_version, state.is_failed = rows.catalog.stored_version, False
        del state.savepoints[:]

    def _end(self, bint is_committed=False):
        cdef TransactionFields state = self.transaction_state
        if state.rows is not None and self._temporary.are_used:
            (self._keep_temporary if is_committed else self._undo_temporary)(state.rows.catalog)
        if self.settings.after_rollback is not None:
            self.settings.end_transaction(is_committed)
        state.transaction = state.rows = None
        state.is_failed = state.is_read_only = False
        del state.savepoints[:], state.pending_builds[:]
        if self.cursors:
            self._end_cursors(is_committed)


cdef class AttemptFields:
    """Attempt says what they mean."""

    def __init__(self, SessionFields caller not None, catalog, core, RowsFields open_rows):
        self.caller, self.catalog, self.core, self.open_rows = caller, catalog, core, open_rows
        self.scope, self.trigger_depth = caller.scope, caller.call_stack.trigger_depth

    def use(self, frozenset relations not None, tuple fences not None, written=None):
        if self.is_of_call and (written is not None or self.open_rows.checks_each_read()):
            raise GiveUp("only the session can")
        if self.caller.must_wait_for(relations) if self.open_rows is None else not self.open_rows.locks_at_once(
                relations, written):
            raise GiveUp("a table is locked")
        if self.open_rows is None:
            _fence(self.core, fences)
        else:
            self.open_rows.fence_at(relations, fences, not self.is_of_call)

    @property
    def timezone(self):
        return self.scope.timezone

    @property
    def now(self):
        if self.started is None:
            self.started = self.caller.engine.tables.clock() if self.open_rows is None else self.open_rows.time()
        return self.started
