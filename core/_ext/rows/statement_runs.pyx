"""The work that each run of a fast statement repeats (core/query/fast/statements.py), without Python's interpreter.

    KnownTexts                   from a text to its fast statement
    ReadRun, QueryRun, ChangeRun test the session and its transaction, read or change, make the Result
    ValuesChange, QueryChange    the `apply` of a change: from parameters to the source rows of the row writer
    GuardedRun                   puts the values that policies need before the parameters of another statement
    KeyQuery                     the query of a change that finds its row by the primary key
"""
cimport cython
from libc.stdint cimport uint64_t

from functools import partial

from ..storage.transaction cimport TRANSACTION_OPEN, TransactionCore
from ..storage.write_set cimport write_set_mark
from .row_expressions import computed_rows
from .row_operators import TooManyRows as _TooManyRows
from .row_reader import STALE as _STALE
from .writes import LoneChanges, fence

cdef object _computed_rows = computed_rows, _stale = _STALE, _fence = fence
cdef object _result = None
cdef tuple _refusals = ()


def set_classes(result, tuple refusals not None):
    global _result, _refusals
    _result, _refusals = result, refusals


cdef class StatementRun:
    """The fields of a fast statement."""

    cdef public object catalog, tag, fits
    cdef public bint is_exact
    cdef public frozenset used
    cdef public tuple fences
    cdef public bytes version_row

    cpdef bint is_for(self, catalog) except -1:
        return catalog is self.catalog or catalog.version == self.catalog.version

    cdef bint may_run_in(self, session, rows, bint settles) except -1:
        """Begins a statement in the open transaction. False: that has failed, or sees another catalog."""
        if settles:
            session.renew(rows)
        if session.is_failed:
            return False
        catalog = rows.catalog
        return catalog is self.catalog or self.is_for(catalog)

    cdef int read_fences(self, rows, TransactionCore core, bint settles, bint writes) except -1:
        fenced = rows.fenced
        if self.used <= fenced:
            return 0
        if settles:
            rows.fence_at(self.used, self.fences, writes=writes)
        else:
            _fence(core, self.fences)
            fenced |= self.used
        return 0


cdef class ReadRun(StatementRun):
    """Runs `read`."""

    cdef public object names, types, read

    def run(self, session, parameters):
        cdef TransactionCore core
        cdef bint settles
        rows = session.all_rows
        try:
            if rows is None:
                found = self.read(None, parameters, self.version_row)
            else:
                transaction = rows.transaction
                core, settles = transaction.core, transaction.settles
                if not self.may_run_in(session, rows, settles):
                    return None
                found = self.read(core, parameters, None)
                self.read_fences(rows, core, settles, False)
                if transaction.is_holding and not transaction.settle():
                    return None
        except _refusals:
            return None
        if found is None or found is _stale:
            return None
        return _result(self.names, self.types, found, None, self.tag, len(found))


cdef class QueryRun(StatementRun):
    """Runs `prepared`."""

    cdef public object names, types, prepared

    def run(self, session, parameters):
        cdef TransactionCore core = None
        cdef bint settles = False
        cdef object transaction = None
        values = self.fits(parameters)
        if values is None or session.statement_timeout_s is not None or session.is_failed:
            return None
        rows = session.all_rows
        if rows is not None:
            transaction = rows.transaction
            core, settles = transaction.core, transaction.settles
            if not self.may_run_in(session, rows, settles):
                return None
        try:
            if rows is None:
                found = self.prepared.rows(None, values, None, self.version_row)
            else:
                found = self.prepared.rows(core, values, rows)
                self.read_fences(rows, core, settles, False)
                if transaction.is_holding and not transaction.settle():
                    return None
        except _refusals:
            return None
        except (_TooManyRows, AttributeError):               # the row executor raises these two as well
            return None
        if found is None or found is _stale:
            return None
        return _result(self.names, self.types, found, None, self.tag, len(found))


cdef class ChangeRun(StatementRun):
    """Runs `apply`; with `needs_attempt`, through the method `_attempted` of its subclass."""

    cdef public object table, apply, apply_many, names, types
    cdef public bint takes_numbers, needs_attempt

    def run(self, session, parameters):
        changed = self.applied(session, self.apply, parameters)
        engine = session.engine
        if self.takes_numbers:
            session.sequence_values.update(engine.tables.sequences.noted())
        if changed is None:
            return None
        count = changed if self.names is None else len(changed)
        engine.figures.changed[self.table] += count
        if self.names is None:
            return _result((), (), None, None, self.tag, count)
        return _result(self.names, self.types, changed, None, self.tag, count)

    def _run(self, session, apply, parameters):
        return self.applied(session, apply, parameters)

    cdef object applied(self, session, apply, parameters):
        if not session.may_write:
            return None
        rows = session.all_rows
        if rows is not None:
            return self.applied_within(session, rows, apply, parameters)
        if session.has_work_at_commit or session.settings.get("default_transaction_read_only") == "on":
            return None
        holder, commits = session.advisory_holder, session.commits
        if holder.locks is not None:
            holder.require_locks()
        if commits is not None:
            commits.begin()
        changes = session.lone_changes
        if changes is None:
            changes = session.lone_changes = LoneChanges(session.engine.store.engine, session.engine.transaction_bytes)
        if self.needs_attempt:
            apply = partial(self._attempted, session, apply)
        return changes.run(session.default_isolation == "serializable", self.version_row, self.fences, apply,
                           parameters, _refusals, commits)

    cdef object applied_within(self, session, rows, apply, parameters):
        """Applies the change in the open transaction."""
        cdef object transaction = rows.transaction, changed = None
        cdef TransactionCore core = transaction.core
        cdef bint settles = transaction.settles
        cdef uint64_t mark
        if core.state != TRANSACTION_OPEN or not self.may_run_in(session, rows, settles) or session.is_read_only:
            return None
        core.require_open()
        mark = write_set_mark(core.writes)
        try:
            self.read_fences(rows, core, settles, True)
            if self.needs_attempt:
                changed = self._attempted(session, apply, core, parameters, rows)
            else:
                changed = apply(core, parameters, rows)
            if changed is not None and core.claims != NULL and core.settle():
                changed = None
                if transaction.is_holding:
                    transaction.settle()     # drops the record of its reads, since the statement runs again
        except _refusals:
            changed = None
        except BaseException:                # settle() may have to ask other nodes
            changed = None
            raise
        finally:
            if changed is None and core.state == TRANSACTION_OPEN:
                core.rollback_to(mark)
        return changed


cdef class GuardedRun(StatementRun):
    """Runs `inner`, which has `width` parameters, with computed values before the `count` given ones."""

    cdef public object inner, session_values, run_values
    cdef public Py_ssize_t count, width

    def run(self, session, parameters):
        cdef tuple given, values
        if len(parameters) != self.count:
            return None
        try:
            if self.fits is not None and (parameters := self.fits(parameters)) is None:
                return None
            given = tuple(parameters)
            if self.session_values is not None:
                values = (<dict> session.policy_values).get(self.session_values)
                given = (self.session_values.of(session) if values is None else values) + given
            if self.run_values is not None:
                given = self.run_values(session, given)
        except _refusals:
            return None
        return self.inner.run(session, given if len(given) == self.width else given[:self.width])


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
            return self.write(core, rows, self.source((parameters,)), (), True, attempt)
        values = self.fits(parameters)
        return None if values is None else self.write(core, rows, self.source((values,)), values, False, attempt)

    def apply_many(self, core, many, rows=None, attempt=None):
        if self.is_raw:
            if set(map(len, many)) != {self.count}:
                return None
        elif (many := self.fits.all(many)) is None:
            return None
        changed = self.write(core, rows, self.source(many), (), self.is_raw, attempt)
        return len(changed) if type(changed) is list else changed

    cdef list source(self, tails):
        if len(self.cells) == 1:
            return _computed_rows(tails, self.cells[0])
        return [_computed_rows((tail,), expressions)[0] for tail in tails for expressions in self.cells]


@cython.final
cdef class QueryChange:
    """Writes the rows of a query."""

    cdef object write, fits, read, shaped

    def __init__(self, write, fits, read, shaped):
        self.write, self.fits, self.read, self.shaped = write, fits, read, shaped

    def apply(self, core, parameters, rows=None, attempt=None):
        if (values := self.fits(parameters)) is None or (source := self.read(core, values)) is None:
            return None
        if self.shaped is not None:
            source = list(self.shaped(source, tuple(values)))
        return self.write(core, rows, source, values, False, attempt)


@cython.final
cdef class KeyQuery:
    """Computes expressions over one stored row and the parameters."""

    cdef object get, key_of
    cdef tuple expressions

    def __init__(self, get, key_of, tuple expressions not None):
        self.get, self.key_of, self.expressions = get, key_of, expressions

    def read(self, core, parameters):
        cdef list rows
        try:
            rows = self.get(core, self.key_of(parameters))
        except _refusals:                                    # the key needs a conversion
            return None
        return _computed_rows((<tuple> rows[0] + tuple(parameters),), self.expressions) if rows else rows


# -------------------------------------------------------------------- texts

cdef class KnownTexts:
    """Finds the fast statement of a text, and runs it."""

    cdef public object session, configuration, notices, _plans, _scope, _fast

    def execute(self, text, parameters=()):
        """Runs the statements of a text; gives the result of the last."""
        cdef object session = self.session
        if self.notices:
            self.notices.clear()
        if session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(session), session.scope
        if (type(parameters) is tuple or type(parameters) is list) and session.only_executor is None:
            self.configuration.text = text
            fast = (<dict> self._fast).get(text)
            if fast is not None and (result := fast.run(session, parameters)) is not None:
                return result
            fast = (<dict> self._fast).get(tuple([text] + [type(value) for value in parameters]))
            if fast is not None and (result := fast.run(session, parameters)) is not None:
                return result
            if not parameters and (result := self._execute_lifted(text)) is not None:
                return result
        return self._execute(text, parameters)
