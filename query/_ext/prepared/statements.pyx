"""Runs a prepared statement (query/prepared/statements.py) that needs no Transaction, without Python's interpreter.

    RunCounter               counts its runs for pg_stat_statements
    DirectRun                tests the session and its transaction, reads or changes, and makes the Result
    Change                   what a DirectRun applies; changes.pyx has the subclasses
    KnownTexts               from a text to its prepared statement
    ParameterOrder           from named or reordered parameters to those of a plan
"""
cimport cython
from cpython.list cimport PyList_GET_SIZE
from libc.stdint cimport uint64_t

from phantomdb.core._ext.support cimport limit_work, load_u64
from phantomdb.core._ext.storage.transactions cimport TRANSACTION_OPEN, TransactionCore, is_holding, is_pessimistic
from phantomdb.core._ext.storage.concurrency cimport write_set_mark
from phantomdb.core._ext.support import OutOfTime
from phantomdb.query._ext.support cimport give_up_at, watch_request
from phantomdb.query._ext.support import check_call
from phantomdb.query._ext.rows cimport ChangeCount, ChangeCounts, RowsFields, is_current
from phantomdb.query._ext.result cimport ResultFields, TextRuns, are_plain, new_result
from phantomdb.query._ext.values cimport ParameterTypes
from phantomdb.query._ext.rows import STALE as _STALE, LoneChanges
from phantomdb.query._ext.state cimport SessionFields, monotonic_s

from importlib import import_module

cdef object _stale = _STALE, _check_call = check_call

# Two readings of the clock would be a noticeable part of a brief read, so the next ones are taken to last as long.
cdef double BRIEF_S = 10e-6
cdef int UNTIMED_RUNS = 15


cdef inline double start_of_run(RunCounter counter) noexcept:
    """0: this run is not timed."""
    if counter.untimed:
        counter.untimed -= 1
        return 0
    return monotonic_s()


cdef inline int add_run(RunCounter counter, SessionFields session, double began_s, long long rows) except -1:
    cdef bint is_inner = session.backend.statement is not None
    cdef int depth = session.call_stack.depth
    if counter.is_silent or ((is_inner or depth) and depth != <int> session.backend.program_depth):
        return 0
    if began_s:
        counter.duration_s = monotonic_s() - began_s
        counter.untimed = UNTIMED_RUNS if counter.is_sampled and counter.duration_s < BRIEF_S else 0
    if is_inner:
        return session.backend.note_inner(session, counter.language, counter.text, counter.duration_s, rows)
    if session.transaction_state.rows is None and not counter.is_part:
        session.backend.count_transaction(session, True)
    return session.backend.note_fast(session, session.scope, counter.language, counter.text, counter.duration_s, rows)


cdef class RunCounter:
    """Counts the runs of one statement in pg_stat_statements."""

    cdef public str language, text
    cdef public bint is_sampled, is_part, is_silent
    cdef double duration_s           # of the last run that was timed
    cdef int untimed                 # runs until the next

    def __init__(self, str language not None, str text not None, *, bint is_sampled):
        self.language, self.text, self.is_sampled = language, text, is_sampled

    def start_clock(self):
        return start_of_run(self)

    def note(self, SessionFields session not None, double began_s, long long rows):
        add_run(self, session, began_s, rows)

    def counting(self, run, SessionFields session not None, values):
        cdef double began_s = start_of_run(self)
        if (result := run(session, values)) is not None:
            add_run(self, session, began_s, 0)
        return result


cdef class Change:
    """A change that is called as a function, or directly by a DirectRun."""

    def __call__(self, TransactionCore core not None, parameters, RowsFields rows=None):
        return self.apply(core, parameters, rows)

    cdef object apply(self, TransactionCore core, parameters, RowsFields rows):
        raise NotImplementedError


@cython.final
cdef class DirectRun(RunCounter):
    """The stub says what the fields mean."""

    cdef readonly object catalog
    cdef readonly bytes version_row
    cdef public frozenset used
    cdef public tuple fences, written
    cdef public ParameterTypes fits
    cdef public object query, table, apply, apply_many
    cdef public bint takes_numbers
    cdef object stored_version
    cdef ResultFields empty
    cdef tuple errors
    cdef list described
    cdef bint is_plain                         # its results need no conversion for programs
    cdef unsigned long long fenced_epoch       # of the read set to which it has last added the fences
    cdef ChangeCount changed_rows              # of the table, for the planner

    def __init__(self, catalog, bytes version_row not None, ResultFields empty not None, tuple errors not None):
        self.catalog, self.stored_version, self.version_row = catalog, catalog.stored_version, version_row
        self.empty, self.errors, self.language, self.text = empty, errors, "sql", ""
        self.used, self.fences, self.written = frozenset(), (), ()

    def run(self, SessionFields session not None, parameters):
        return self.result(session, parameters)

    def run_inline(self, SessionFields session not None, parameters):
        cdef bint was_limited = limit_work(True)
        try:
            return self.result(session, parameters)
        finally:
            limit_work(was_limited)

    cdef object result(self, SessionFields session, parameters):
        cdef double began_s = start_of_run(self)
        cdef ResultFields result
        if (found := self.in_time(session, self.apply, parameters)) is None:
            return None
        if self.described is None:
            self.described, self.is_plain = [], are_plain(self.empty.types)
        result = new_result(type(self.empty))
        result.names, result.types, result.tag, result._part = self.empty.names, self.empty.types, self.empty.tag, ()
        result.described, result.is_plain = self.described, self.is_plain
        if type(found) is int:
            result._rows, result.row_count = None, found
        elif type(found) is list:
            result._rows, result.row_count = found, len(<list> found)
        else:
            result._rows, result.row_count = None, len(found)
            result._source = import_module("phantomdb.query.result.spooled").SpooledRows(
                result.names, result.types, found)
        if self.table is not None:
            if self.changed_rows is None:
                self.changed_rows = (<ChangeCounts?> session.engine.statistics.changed).of(self.table)
            self.changed_rows.rows += <long long> result.row_count
        add_run(self, session, began_s, result.row_count)
        return result

    def change(self, SessionFields session not None, apply not None, argument):
        try:
            return self.in_time(session, apply, argument)
        except OutOfTime:
            return None

    cdef object in_time(self, SessionFields session, apply, parameters):
        """Reads, or with `apply` changes. It gives up if the request is cancelled, or statement_timeout has passed."""
        cdef double deadline_s = 0, before_s = 0
        cdef void *watched = watch_request(<void *> session)
        if (timeout_s := session.settings.statement_timeout_s) is not None and not session.call_stack.depth:
            deadline_s = monotonic_s() + <double> timeout_s
            before_s = give_up_at(deadline_s)
        try:
            found = self.found(session, parameters) if apply is None else self.applied(session, apply, parameters)
        finally:
            if deadline_s:
                give_up_at(before_s)
            watch_request(watched)
        if self.takes_numbers and apply is not None:
            session.sequence_values.update(session.engine.tables.sequences.noted())
        if found is None and deadline_s and monotonic_s() > deadline_s:
            raise OutOfTime
        return found

    cdef object found(self, SessionFields session, parameters):
        cdef RowsFields rows = session.transaction_state.rows
        if session.call_stack.reads is not None or (parameters := self.fits.values(parameters)) is None:
            return None
        try:
            if rows is None:
                if must_wait_for(session, self.used):
                    return None
                found = self.query.rows(None, parameters, None, self.version_row, _check_call, _as_they_are)
            else:
                if not may_run_in(self, session, rows, None):
                    return None
                found = self.query.rows(rows.core, parameters, rows, None, _check_call, _as_they_are)
                fence(self, rows, False)
                if is_holding(rows.core) and not rows.transaction.validate_and_lock():
                    return None
        except self.errors:
            return None
        if found is None or found is _stale:
            return None
        if rows is not None and not session.call_stack.is_enclosed:
            rows.awaits_snapshot = False                     # also if it has read no table
            session.transaction_state.has_queried = True
        return found

    cdef object applied(self, SessionFields session, apply, parameters):
        cdef RowsFields rows = session.transaction_state.rows
        settings = session.settings
        values = settings.values
        role = values.get("session_replication_role") if values else None
        if not session.identity.may_write or (role is not None and role == "replica"):
            return None
        if (request := session.within) is not None and request.is_cancelled:
            return None
        if rows is not None:
            return self.applied_within(session, rows, apply, parameters)
        if session.temporary.at_commit or (values and session.transaction_state.is_declared_read_only):
            return None
        holder, commits = session.advisory_holder, session.commits
        if holder.term is not None:
            holder.require_locks()
        if must_wait_for(session, self.used):
            return None
        if commits is not None or request is not None:
            session.complete_commit()
        changes = session.lone_changes
        if changes is None:
            changes = session.lone_changes = LoneChanges(session.engine.store.engine, session.engine.transaction_bytes)
        return changes.run(settings.default_isolation == "serializable", self.version_row, self.fences, apply,
                           parameters, self.errors, commits, None if request is None else session)

    cdef object applied_within(self, SessionFields session, RowsFields rows, apply, parameters):
        """Applies the change in the open transaction."""
        cdef object changed = None
        cdef TransactionCore core = rows.core
        cdef uint64_t mark
        if core.state != TRANSACTION_OPEN or session.transaction_state.is_read_only:
            return None
        for table in self.written:
            if not rows.locks_at_once(self.used, table):
                return None
        if not may_run_in(self, session, rows, self.table):
            return None
        core.require_open()
        mark, had_read = write_set_mark(core.writes), core.has_read
        try:
            fence(self, rows, True)
            if isinstance(apply, Change):
                changed = (<Change> apply).apply(core, parameters, rows)
            else:
                changed = apply(core, parameters, rows)
            if changed is not None and is_pessimistic(core) and (holder := core.validate_and_lock()):
                changed = None
                if holder > 0:
                    rows.transaction.holder.note_blocker(holder)
                if is_holding(core):
                    rows.transaction.validate_and_lock()  # drops the record of its reads, since it runs again
        except self.errors:
            changed = None
            if rows.keeps_snapshot:
                core.has_read = had_read     # in the session it is still the first statement, which may run again
        except BaseException:                # validate_and_lock() may have to ask other nodes
            changed = None
            raise
        finally:
            if changed is None and core.state == TRANSACTION_OPEN:
                core.rollback_to(mark)
        return changed


cdef inline bint must_wait_for(SessionFields session, frozenset used) except -1:
    """Whether a statement outside a transaction may have to wait for a lock on one of the relations."""
    if session.settings.default_isolation == "serializable":
        return False
    cdef dict strong = session.transaction_state.store.term.locks.strong
    return strong and not strong.keys().isdisjoint(used)


cdef inline bint may_run_in(DirectRun statement, SessionFields session, RowsFields rows, object written) except -1:
    """Begins a statement in the open transaction, and locks its tables. False: the transaction has failed, is passing a
    lock or sees another catalog, or a lock is not to be had at once."""
    state = session.transaction_state
    if state.is_failed or not rows.locks_at_once(statement.used, written):
        return False
    if rows.core.intents != NULL and not is_pessimistic(rows.core) and rows.transaction.is_passing:
        return False
    if (rows.awaits_snapshot or is_pessimistic(rows.core)) and not session.call_stack.is_enclosed:
        if not renews(statement, state.stored_version, rows):
            state.renew(rows)
    if not (state.is_admins or session.call_stack.depth) and may_lack_rights(statement, rows):
        state.follow_rights(rows)
    return rows.catalog is statement.catalog or rows.catalog.version == statement.catalog.version


cdef bint may_lack_rights(DirectRun statement, RowsFields rows) except -1:
    """Whether the snapshot stays, and the store may have a newer catalog than the statement."""
    cdef TransactionCore core = rows.core
    cdef uint64_t visible_ts
    if rows.awaits_snapshot or (is_pessimistic(core) and not rows.keeps_snapshot):
        return False
    core.require_open()                                      # an attached engine catches up
    visible_ts = load_u64(&core.engine.visible_ts)
    return visible_ts > core.snapshot_ts and not is_current(core.engine, visible_ts, statement.version_row)


cdef bint renews(DirectRun statement, version, RowsFields rows) except -1:
    """TransactionState.renew() while the store has the catalog of the statement. False: that has more to do.
    `version`: of the stored catalog that the transaction sees."""
    cdef TransactionCore core = rows.core
    if is_holding(core) or rows.catalog is not statement.catalog or (
            version is not statement.stored_version and version != statement.stored_version):
        return False
    if core.has_read:
        rows.awaits_snapshot = False
    if rows.awaits_snapshot:
        core.require_open()                                  # an attached engine catches up
        if not core.engine.has_router and load_u64(&core.engine.visible_ts) == core.snapshot_ts:
            return True
        core.refresh()
        return has_catalog_of(statement, rows)
    if not is_pessimistic(core):
        return True
    if rows.fenced:
        rows.fenced.clear()
    if rows.keeps_snapshot:
        core.forget_reads()
        return True
    core.renew()
    return has_catalog_of(statement, rows)


cdef inline bint has_catalog_of(DirectRun statement, RowsFields rows) except -1:
    """Whether the store has the statement's catalog at the snapshot. It is asked once for each snapshot."""
    if rows.checked_ts != rows.core.snapshot_ts or rows.checked_version is not statement.stored_version:
        if not is_current(rows.core.engine, rows.core.snapshot_ts, statement.version_row):
            return False
        rows.checked_ts, rows.checked_version = rows.core.snapshot_ts, statement.stored_version
    return True


cdef inline int fence(DirectRun statement, RowsFields rows, bint writes) except -1:
    """Reads the statement's fences, unless it has added them to this very read set."""
    if statement.fenced_epoch != rows.core.reads_epoch:
        rows.fence_at(statement.used, statement.fences, writes)
        if not is_pessimistic(rows.core):
            statement.fenced_epoch = rows.core.reads_epoch
    return 0


# -------------------------------------------------------------------- texts

@cython.final
cdef class ParameterOrder:
    """Which of the user's parameters are $1, $2, ... of a plan: `keys` are their names, or their indexes. `count`: how
    many the user must give; -1: any number."""

    cdef readonly tuple keys
    cdef Py_ssize_t count
    cdef bint is_named

    def __init__(self, tuple keys not None, Py_ssize_t count):
        self.keys, self.count, self.is_named = keys, count, type(keys[0]) is str

    cdef list values(self, parameters):
        """None: they do not fit."""
        if (type(parameters) is dict) != self.is_named or 0 <= self.count != len(parameters):
            return None
        try:
            return [parameters[key] for key in self.keys]
        except KeyError:
            return None

cdef object run_prepared(prepared, SessionFields session, parameters):
    """Prepared.run(). It enters Python only if the direct run needs more than its parameters, or gives up."""
    cdef DirectRun direct = prepared.bare
    if direct is None or (session.settings.statement_timeout_s is not None and not session.call_stack.depth):
        return prepared.run(session, parameters)
    result = direct.result(session, parameters)
    return prepared.run_in_session(session, parameters) if result is None else result


cdef class KnownTexts(TextRuns):
    """Finds the prepared statement of a text, and runs it."""

    cdef public SessionFields session
    cdef public object configuration, notices, _plans, _scope, _fast, _orders

    def execute_stored(self, text, parameters=()):
        """Runs the statements of a text; gives the result of the last, with its values as they are stored."""
        return self.run_text(text, parameters)

    def _execute_rewritten(self, text, parameters):
        """Runs execute_stored() for a text that stands for the client's, which current_query() goes on giving."""
        return self.find_and_run(<SessionFields?> self.session, text, parameters)

    cdef object run_text(self, text, parameters):
        cdef SessionFields session = <SessionFields?> self.session
        session.backend.query_text = text
        return self.find_and_run(session, text, parameters)

    @cython.final
    cdef inline object find_and_run(self, SessionFields session, text, parameters):
        cdef ParameterOrder order
        cdef bint is_named = type(parameters) is dict
        if self.notices is not None and PyList_GET_SIZE(self.notices):
            self.notices.clear()
        if session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(session), session.scope
        if session.settings.only_executor is None and (
                is_named or type(parameters) is tuple or type(parameters) is list):
            if not (len(<tuple> parameters) if type(parameters) is tuple else len(parameters)):
                if (result := self.run_known(session, text, ())) is None:
                    result = self._execute_lifted(text)
            elif is_named or (result := self.run_known(session, text, parameters)) is None:
                order = (<dict> self._orders).get(text)
                values = None if order is None else order.values(parameters)
                result = None if values is None else self.run_known(session, order, values)
            if result is not None:
                return result
        return self._execute(text, parameters)

    @cython.final
    cdef inline object run_known(self, SessionFields session, key, parameters):
        """The result of the prepared statement for a text or a ParameterOrder; None: there is none that fits."""
        prepared = (<dict> self._fast).get(key)
        if prepared is not None and (result := run_prepared(prepared, session, parameters)) is not None:
            return result
        prepared = (<dict> self._fast).get(tuple([key] + [type(value) for value in parameters]))
        return None if prepared is None else run_prepared(prepared, session, parameters)
