"""The work that each run of a fast statement repeats (core/query/fast/statements.py), without Python's interpreter.

    RunCounter                   counts its runs for pg_stat_statements
    KnownTexts                   from a text to its fast statement
    ParameterOrder               from named or reordered parameters to those of a plan
    ReadRun, QueryRun, ChangeRun test the session and its transaction, read or change, make the Result
    ControlRun                   BEGIN, COMMIT and ROLLBACK
    ValuesChange, KeyChange,     the `apply` of a change: from parameters to the source rows of the row writer
    ScanChange
    GuardedRun                   puts the values that policies need before the parameters of another statement
    KeyQuery                     the query of a change that finds its row by the primary key
"""
cimport cython
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_New, PyTuple_SET_ITEM
from libc.stdint cimport uint64_t

from functools import partial

from ..storage.platform cimport load_u64
from ..storage.transactions.transaction cimport TRANSACTION_OPEN, TransactionCore, is_holding, is_pessimistic
from ..storage.transactions.write_set cimport write_set_mark
from .call_checks cimport give_up_at
from .result_fields cimport ResultFields, are_plain
from .row_expressions cimport RowExpression
from .row_expressions import computed_rows
from .row_reader cimport RowReader, is_current
from .row_reader import STALE as _STALE
from ..sessions.session_fields cimport AttemptFields, RowsFields, SessionFields, SettingsFields, TransactionFields
from ..sessions.statement_statistics cimport monotonic_s
from .writes import LoneChanges

cdef object _computed_rows = computed_rows, _stale = _STALE
cdef type _result = None
cdef object _attempt = None, _enter = None, _leave = None
cdef tuple _refusals = ()

# Two readings of the clock would be a noticeable part of a brief read, so the next ones are taken to last as long.
cdef double BRIEF_S = 10e-6
cdef int UNTIMED_RUNS = 15
cdef int PASSED_RUNS = 63            # of a change under a timeout that are not tried after one has outlasted it


def set_classes(type result not None, tuple refusals not None, attempt, enter, leave):
    global _result, _refusals, _attempt, _enter, _leave
    if not issubclass(result, ResultFields):
        raise TypeError(f"{result} is not a class of results")
    _result, _refusals, _attempt, _enter, _leave = result, refusals, attempt, enter, leave


cdef class RunCounter:
    """Counts the runs of one statement in pg_stat_statements."""

    cdef public str language, text
    cdef public bint is_sampled
    cdef double duration_s           # of the last run that was timed
    cdef int untimed                 # runs until the next

    def __init__(self, str language not None, str text not None, *, bint is_sampled):
        self.language, self.text, self.is_sampled = language, text, is_sampled

    # Not cpdef, which would look for an override in each run of a subclass written in Python.
    def start_clock(self):
        return self.clock_s()

    def note(self, SessionFields session not None, double began_s, long long rows):
        self.add_run(session, began_s, rows)

    @cython.final
    cdef inline double clock_s(self) noexcept:
        """0: this run is not timed."""
        if self.untimed:
            self.untimed -= 1
            return 0
        return monotonic_s()

    @cython.final
    cdef inline int add_run(self, SessionFields session, double began_s, long long rows) except -1:
        if session.backend.statement is not None:
            return 0
        if began_s:
            self.duration_s = monotonic_s() - began_s
            self.untimed = UNTIMED_RUNS if self.is_sampled and self.duration_s < BRIEF_S else 0
        return session.backend.note_fast(session, session.scope, self.language, self.text, self.duration_s, rows)


cdef class StatementRun(RunCounter):
    """The fields of a fast statement."""

    cdef public object catalog, tag, fits
    cdef public bint is_exact
    cdef public frozenset used
    cdef public tuple fences
    cdef public bytes version_row
    cdef list described
    cdef bint is_plain               # its results need no conversion for programs

    def counted(self, SessionFields session not None, parameters):
        return self.run_counted(session, parameters)

    cdef object run_counted(self, SessionFields session, parameters):
        cdef unsigned long long count = session.backend.count
        cdef double began_s = self.clock_s()
        result = self.run(session, parameters)
        if result is not None and session.backend.count == count:            # else it has counted itself
            self.add_run(session, began_s, (<ResultFields?> result).row_count)
        return result

    cpdef bint is_for(self, catalog) except -1:
        return catalog is self.catalog or catalog.version == self.catalog.version

    cdef bint may_run_in(self, SessionFields session, RowsFields rows, object written) except -1:
        """Begins a statement in the open transaction, and locks its tables. False: the transaction has failed, is
        passing a lock or sees another catalog, or a lock is not to be had at once."""
        if session.transaction_state.is_failed or not rows.locks_at_once(self.used, written):
            return False
        if rows.core.intents != NULL and not is_pessimistic(rows.core) and rows.transaction.is_passing:
            return False
        if (rows.awaits_snapshot or is_pessimistic(rows.core)) and not session.call_stack.is_enclosed:
            if not self.renews(session, rows):
                session.transaction_state.renew(rows)
        return rows.catalog is self.catalog or self.is_for(rows.catalog)

    cdef bint renews(self, SessionFields session, RowsFields rows) except -1:
        """TransactionState.renew() while the store has the catalog of this statement. False: that has more to do."""
        cdef TransactionCore core = rows.core
        if is_holding(core) or rows.catalog is not self.catalog or (
                session.transaction_state.stored_version != self.catalog.stored_version):
            return False
        if core.has_read:
            rows.awaits_snapshot = False
        if rows.awaits_snapshot:
            core.require_open()                             # an attached engine catches up
            if not core.engine.has_router and load_u64(&core.engine.visible_ts) == core.snapshot_ts:
                return True
            core.refresh()
        elif not is_pessimistic(core):
            return True
        elif rows.keeps_snapshot:
            core.forget_reads()
            rows.fenced.clear()
            return True
        else:
            core.renew()
            rows.fenced.clear()
        return is_current(core.engine, core.snapshot_ts, self.version_row)

    cdef ResultFields result(self, names, types, rows, count):
        cdef ResultFields result = <ResultFields> _result.__new__(_result)
        if self.described is None:
            self.described, self.is_plain = [], are_plain(types)
        result.names, result.types, result._rows, result._part = names, types, rows, ()
        result.tag, result.row_count, result.described = self.tag, count, self.described
        result.is_plain = self.is_plain
        return result


cdef class ControlRun(StatementRun):
    """Does what its tag says."""

    def run(self, SessionFields session not None, parameters):
        cdef bint begins = self.tag == "BEGIN"
        cdef TransactionFields state = session.transaction_state
        if parameters or state.is_failed or session.call_stack.depth or (state.rows is None) != begins:
            return None
        if begins:
            session.begin()
        elif self.tag == "COMMIT":
            session.commit()
        else:
            session.rollback()
        return self.result((), (), None, -1)


@cython.auto_pickle(True)            # for copy.copy()
cdef class ReadRun(StatementRun):
    """Runs `read`, which takes `parameter_count` parameters."""

    cdef public object names, types, read
    cdef public Py_ssize_t parameter_count

    def counted_read(self, SessionFields session not None, read not None, core, parameters, version):
        cdef double began_s = self.clock_s()
        if len(parameters) != self.parameter_count or session.must_wait_for(self.used):
            return None
        rows = read(core, parameters, version)
        if type(rows) is list:
            self.add_run(session, began_s, len(<list> rows))
        return rows

    def run(self, SessionFields session not None, parameters):
        cdef RowsFields rows = session.transaction_state.rows
        if len(parameters) != self.parameter_count:
            return None
        try:
            if rows is None:
                found = None if session.must_wait_for(self.used) else self.read(None, parameters, self.version_row)
            else:
                if not self.may_run_in(session, rows, None):
                    return None
                found = self.read(rows.core, parameters, None)
                rows.fence_at(self.used, self.fences, False)
                if is_holding(rows.core) and not rows.transaction.validate_and_lock():
                    return None
        except _refusals:
            return None
        if found is None or found is _stale:
            return None
        return self.result(self.names, self.types, found, len(found))


cdef class QueryRun(StatementRun):
    """Runs `prepared`. It checks no time limit, and so runs under one only if it `is_brief`."""

    cdef public object names, types, prepared
    cdef public bint is_brief

    def run(self, SessionFields session not None, parameters):
        cdef RowsFields rows = session.transaction_state.rows
        values = self.fits(parameters)
        if values is None or session.transaction_state.is_failed:
            return None
        if session.settings.statement_timeout_s is not None and not self.is_brief:
            return None
        if session.must_wait_for(self.used) if rows is None else not self.may_run_in(session, rows, None):
            return None
        try:
            if rows is None:
                found = self.prepared.rows(None, values, None, self.version_row)
            else:
                found = self.prepared.rows(rows.core, values, rows)
                rows.fence_at(self.used, self.fences, False)
                if is_holding(rows.core) and not rows.transaction.validate_and_lock():
                    return None
        except _refusals:
            return None
        if found is None or found is _stale:
            return None
        if rows is not None and not session.call_stack.is_enclosed:
            rows.awaits_snapshot = False                     # also if it has read no table
            session.transaction_state.has_queried = True
        return self.result(self.names, self.types, found, len(found))

    def run_in(self, AttemptFields attempt not None, parameters):
        attempt.use(self.used, self.fences)
        if (values := self.fits(parameters)) is None:
            return None
        if attempt.is_of_call:
            found = self.prepared.rows(attempt.core, values, attempt.open_rows, None, attempt.check)
        else:
            found = self.prepared.rows(attempt.core, values)
        return None if found is None else self.result(self.names, self.types, found, len(found))


cdef class ChangeRun(StatementRun):
    """Runs `apply`; with `needs_attempt`, inside an Attempt."""

    cdef public object table, apply, apply_many, names, types
    cdef public bint takes_numbers, needs_attempt
    cdef object counts               # PlannerStatistics' changed rows, by table
    cdef int to_pass

    def run(self, SessionFields session not None, parameters):
        changed = self.applied(session, self.apply, parameters)
        if self.takes_numbers:
            session.sequence_values.update(session.engine.tables.sequences.noted())
        if changed is None:
            return None
        return self.noted(session, changed)

    def run_in(self, AttemptFields attempt not None, parameters):
        attempt.use(self.used, self.fences, self.table)
        changed = self.apply(attempt.core, parameters, attempt.open_rows, attempt)
        return None if changed is None else self.noted(attempt.caller, changed)

    cdef ResultFields noted(self, SessionFields session, changed):
        """Counts the changed rows, and makes their result."""
        count = changed if self.names is None else len(changed)
        if self.counts is None:
            self.counts = session.engine.statistics.changed
        self.counts[self.table] += count
        if self.names is None:
            return self.result((), (), None, count)
        return self.result(self.names, self.types, changed, count)

    def _run(self, SessionFields session not None, apply, parameters):
        return self.applied(session, apply, parameters)

    cdef object applied(self, SessionFields session, apply, parameters):
        """Gives up if its functions outlast statement_timeout, which only the general path can report."""
        cdef double deadline_s, before_s
        if session.settings.statement_timeout_s is None:
            return self.applied_anywhere(session, apply, parameters)
        if self.to_pass:
            self.to_pass -= 1
            return None
        deadline_s = monotonic_s() + <double> session.settings.statement_timeout_s
        before_s = give_up_at(deadline_s)
        try:
            changed = self.applied_anywhere(session, apply, parameters)
        finally:
            give_up_at(before_s)
        if changed is None and monotonic_s() > deadline_s:
            self.to_pass = PASSED_RUNS
        return changed

    cdef object applied_anywhere(self, SessionFields session, apply, parameters):
        cdef SettingsFields settings = session.settings
        cdef RowsFields rows = session.transaction_state.rows
        cdef object role = (<dict?> settings.values).get("session_replication_role")
        if not session.identity.may_write or (role is not None and role == "replica"):
            return None
        if rows is not None:
            return self.applied_within(session, rows, apply, parameters)
        if session._temporary.at_commit or settings.values.get("default_transaction_read_only") == "on":
            return None
        holder, commits = session.advisory_holder, session.commits
        if holder.term is not None:
            holder.require_locks()
        if session.must_wait_for(self.used):
            return None
        if commits is not None:
            commits.begin()
        changes = session.lone_changes
        if changes is None:
            changes = session.lone_changes = LoneChanges(session.engine.store.engine, session.engine.transaction_bytes)
        if self.needs_attempt:
            apply = partial(self._attempted, session, apply)
        return changes.run(settings.default_isolation == "serializable", self.version_row, self.fences, apply,
                           parameters, _refusals, commits)

    cdef object applied_within(self, SessionFields session, RowsFields rows, apply, parameters):
        """Applies the change in the open transaction."""
        cdef object changed = None
        cdef TransactionCore core = rows.core
        cdef uint64_t mark
        if core.state != TRANSACTION_OPEN or session.transaction_state.is_read_only:
            return None
        if not self.may_run_in(session, rows, self.table):
            return None
        core.require_open()
        mark, had_read = write_set_mark(core.writes), core.has_read
        try:
            rows.fence_at(self.used, self.fences, True)
            if self.needs_attempt:
                changed = self._attempted(session, apply, core, parameters, rows)
            else:
                changed = apply(core, parameters, rows)
            if changed is not None and is_pessimistic(core) and (holder := core.validate_and_lock()):
                changed = None
                if holder > 0:
                    rows.transaction.holder.note_obstacle(holder)
                if is_holding(core):
                    rows.transaction.validate_and_lock()  # drops the record of its reads, since it runs again
        except _refusals:
            changed = None
            if rows.keeps_snapshot:
                core.has_read = had_read     # on the general path it is still the first statement, which may run again
        except BaseException:                # validate_and_lock() may have to ask other nodes
            changed = None
            raise
        finally:
            if changed is None and core.state == TRANSACTION_OPEN:
                core.rollback_to(mark)
        return changed

    def _attempted(self, SessionFields session not None, apply, core, parameters, rows=None):
        if session.configuration is not None and session.configuration.chance is not None:
            return None                                      # after setseed() a second run would draw other numbers
        attempt = _attempt(session, self.catalog, core, rows)
        token = _enter(attempt)
        try:
            return apply(core, parameters, rows, attempt)
        finally:
            _leave(token)


cdef class GuardedRun(StatementRun):
    """Runs `inner`, which has `width` parameters, with computed values before the `count` given ones."""

    cdef public object inner, session_values, run_values
    cdef public Py_ssize_t count, width

    def run(self, SessionFields session not None, parameters):
        cdef tuple given, values
        if len(parameters) != self.count:
            return None
        try:
            if self.fits is not None and (parameters := self.fits(parameters)) is None:
                return None
            given = tuple(parameters)
            if self.session_values is not None:
                values = session.identity.policy_values.get(self.session_values)
                given = (self.session_values.of(session) if values is None else values) + given
            if self.run_values is not None:
                given = self.run_values(session, given)
        except _refusals:
            return None
        return self.inner.run(session, given if len(given) == self.width else given[:self.width])


@cython.final
cdef class KeyRead:
    """A read by key, whose values `key_of` takes from the parameters."""

    cdef object get, key_of

    def __init__(self, get, key_of):
        self.get, self.key_of = get, key_of

    def read(self, core, parameters, version):
        return self.get(core, self.key_of(parameters), version)


@cython.final
cdef class ComparedRead:
    """A read by key under a policy `column = value`. `get` gives that column last. `key`, `compared`: the positions of
    the parameters. It gives up if the value is not a `kind`."""

    cdef object get, kind
    cdef tuple key
    cdef Py_ssize_t compared

    def __init__(self, get, tuple key not None, Py_ssize_t compared, kind):
        self.get, self.key, self.compared, self.kind = get, key, compared, kind

    def read(self, core, parameters, version):
        cdef tuple row
        value = parameters[self.compared]
        if type(value) is not self.kind:
            return None
        found = self.get(core, (parameters[self.key[0]],) if len(self.key) == 1 else tuple(
            [parameters[index] for index in self.key]), version)
        if type(found) is list and found:
            row = (<list> found)[0]
            return [row[:len(row) - 1]] if row[len(row) - 1] == value else []
        return found


# -------------------------------------------------------------------- source rows

cdef tuple computed(tuple expressions, object row):
    cdef tuple values = PyTuple_New(len(expressions))
    cdef Py_ssize_t i
    for i in range(len(expressions)):
        value = (<RowExpression?> expressions[i]).value(row)
        Py_INCREF(value)
        PyTuple_SET_ITEM(values, i, value)
    return values


@cython.final
cdef class KeyQuery:
    """Computes expressions over one stored row and the parameters."""

    cdef RowReader reader
    cdef object key_of
    cdef tuple expressions

    def __init__(self, RowReader reader not None, key_of, tuple expressions not None):
        self.reader, self.key_of, self.expressions = reader, key_of, expressions

    cpdef list read(self, TransactionCore core, parameters):
        cdef tuple row
        if core is None:
            raise TypeError("a change needs a transaction")
        try:
            core.require_open()
            row = self.reader.point(core, core.snapshot_ts, self.key_of(parameters))
        except _refusals:                                    # the key needs a conversion
            return None
        return [] if row is None else [computed(self.expressions, row + tuple(parameters))]


@cython.final
cdef class ValuesChange:
    """Writes the rows of VALUES."""

    cdef object write, fits
    cdef tuple cells
    cdef Py_ssize_t count
    cdef bint is_raw

    def __init__(self, write, fits, tuple cells not None, bint is_raw):
        self.write, self.fits, self.cells, self.count, self.is_raw = write, fits, cells, len(fits), is_raw

    def apply(self, core, parameters, rows=None, attempt=None):
        if self.is_raw:
            if len(parameters) != self.count:
                return None
            return self.write(core, rows, self.rows_for(parameters), (), True, attempt)
        values = self.fits(parameters)
        return None if values is None else self.write(core, rows, self.rows_for(values), values, False, attempt)

    def apply_many(self, core, many, rows=None, attempt=None):
        if self.is_raw:
            if set(map(len, many)) != {self.count}:
                return None
        elif (many := self.fits.all(many)) is None:
            return None
        changed = self.write(core, rows, self.source(many), (), self.is_raw, attempt)
        return len(changed) if type(changed) is list else changed

    cdef list rows_for(self, tail):
        return [computed(expressions, tail) for expressions in self.cells]

    cdef list source(self, tails):
        if len(self.cells) == 1:
            return _computed_rows(tails, self.cells[0])
        return [computed(expressions, tail) for tail in tails for expressions in self.cells]


@cython.final
cdef class KeyChange:
    """Writes the row of a KeyQuery."""

    cdef object write, fits, shaped
    cdef KeyQuery query

    def __init__(self, write, fits, KeyQuery query not None, shaped):
        self.write, self.fits, self.query, self.shaped = write, fits, query, shaped

    def apply(self, core, parameters, rows=None, attempt=None):
        if (values := self.fits(parameters)) is None or (source := self.query.read(core, values)) is None:
            return None
        if self.shaped is not None:
            source = list(self.shaped(source, tuple(values)))
        return self.write(core, rows, source, values, False, attempt)


@cython.final
cdef class ScanChange:
    """Writes the rows of a prepared query, if they are few. `is_streamed`: without a list of them, if possible."""

    cdef object write, fits, query, shaped, most_cost
    cdef bint is_streamed

    def __init__(self, write, fits, query, most_cost, shaped, bint is_streamed):
        self.write, self.fits, self.query, self.most_cost = write, fits, query, most_cost
        self.shaped, self.is_streamed = shaped, is_streamed

    def apply(self, core, parameters, rows=None, attempt=None):
        if (values := self.fits(parameters)) is None:
            return None
        if self.is_streamed:
            return self.query.few_rows(core, values, self.most_cost,
                                       partial(self._consume, core, rows, values, attempt))
        if (source := self.query.few_rows(core, values, self.most_cost)) is None:
            return None
        if self.shaped is not None:
            source = list(self.shaped(source, tuple(values)))
        return self.write(core, rows, source, values, False, attempt)

    def _consume(self, core, rows, values, attempt, source):
        return self.write(core, rows, source, values, False, attempt)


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


cdef class KnownTexts:
    """Finds the fast statement of a text, and runs it."""

    cdef public SessionFields session
    cdef public object configuration, notices, _plans, _scope, _fast, _orders

    def execute_stored(self, text, parameters=()):
        """Runs the statements of a text; gives the result of the last, with its values as they are stored."""
        cdef SessionFields session = <SessionFields?> self.session
        cdef ParameterOrder order
        cdef bint is_named = type(parameters) is dict
        if self.notices:
            self.notices.clear()
        if session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(session), session.scope
        if session.settings.only_executor is None and (
                is_named or type(parameters) is tuple or type(parameters) is list):
            self.configuration.text = text
            if not parameters:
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
        """The result of the fast statement for a text or a ParameterOrder; None: there is none, or it has given up."""
        cdef StatementRun fast = (<dict> self._fast).get(key)
        if fast is not None and (result := fast.run_counted(session, parameters)) is not None:
            return result
        fast = (<dict> self._fast).get(tuple([key] + [type(value) for value in parameters]))
        return None if fast is None else fast.run_counted(session, parameters)
