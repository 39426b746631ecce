"""Validates and locks a statement in its own thread, if its rows lie in one group that this node leads.

Such a statement sends no message, and takes no intents in the root. The first one of a transaction finds the group's
leader by the router. Those that follow go straight to its engine, without a call of Python.
"""
cimport cython
from libc.stdint cimport uint32_t

from ..storage.transactions.transaction cimport TransactionCore
from .placer cimport Placer, SmallStatement

cdef object ROOT = -1


cdef class IntentFields:
    """The stub says what the fields mean."""
    cdef public set asked, held
    cdef public dict _unlocked, _fences
    cdef public Py_ssize_t step, refusals
    cdef public bint is_partial
    cdef public object marks_here, _home
    cdef int home_group

    def __cinit__(self):
        self.asked, self.held, self._unlocked, self._fences = set(), set(), {}, {}

    def note_validated(self):
        self.end_step()

    cdef void end_step(self) noexcept:
        self.step += 1
        self.refusals, self.is_partial, self.marks_here = 0, False, None

    cdef object lock_small(self, SmallStatement statement, root):
        """Returns the outcome, or None if this node cannot lock the rows. Nothing is locked then."""
        if (home := self._home) is not None and self.home_group == statement.group:
            if statement.hash_slots & ~<uint32_t> home.hash_slots:
                return None
            outcome = home.lock_further(statement.checks, statement.checks, None, root, statement.root_checks)
        else:
            outcome = self._enter_group(statement, root)
        if outcome:
            self.refusals += 1
        elif outcome is not None:
            self.home_group = statement.group
            self._unlocked.setdefault(statement.root_reads, self.step)
            for key in statement.fences:
                self._fences.setdefault(key, statement.snapshot)
            self.end_step()
        return outcome


@cython.final
cdef class LocalStatements:
    cdef object routing, owners
    cdef Placer placer
    cdef tuple refusals

    def __cinit__(self, routing, Placer placer not None, tuple refusals not None):
        self.routing, self.owners, self.placer, self.refusals = routing, routing.router.owners, placer, refusals

    def validate_and_lock(self, TransactionCore core not None):
        outcome = self.lock_here(core)
        return self.routing.validate_and_lock_anywhere(core) if outcome is None else outcome

    cdef object lock_here(self, TransactionCore core):
        """Returns the outcome, or None if the statement needs the router. So it does if the transaction has intents in
        the root: it may have changed where keys lie."""
        cdef IntentFields intents = core.routed
        if self.routing.router.has_older_nodes() if intents is None else ROOT in intents.asked:
            return None
        cdef SmallStatement statement = self.placer.small_statement(core, self.owners())
        if statement is None or (statement.definitions and not self.routing.lock_definitions(statement)):
            return None
        if intents is None:
            intents = self.routing.remote_intents(core, statement.holder)
        try:
            return intents.lock_small(statement, self.placer.engine)
        except self.refusals:
            return None
