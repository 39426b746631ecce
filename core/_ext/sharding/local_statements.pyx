"""Validates and locks a statement in its own thread, if its rows lie in one group that this node leads.

Such a statement sends no message, and takes no intents in the root. The first one of a transaction finds the group's
leader by the router. Those that follow go straight to its engine, without a call of Python. In the end
the transaction becomes a SmallCommit.
"""
cimport cython

from ..storage.engine cimport Engine
from ..storage.transactions.transaction cimport TransactionCore
from .participant_fields cimport ParticipantFields
from .placer cimport Placer, SmallCommit, SmallStatement

cdef object ROOT = -1


cdef class IntentFields:
    """The stub says what the fields mean."""
    cdef public set asked, held
    cdef public dict _unlocked, _fences
    cdef public Py_ssize_t step, refusals
    cdef public bint is_partial
    cdef public object marks_here
    cdef public ParticipantFields _home
    cdef int home_group

    def __cinit__(self):
        self.asked, self.held, self._unlocked, self._fences = set(), set(), {}, {}

    def note_validated(self):
        self.end_step()

    cdef void end_step(self) noexcept:
        self.step += 1
        self.refusals, self.is_partial, self.marks_here = 0, False, None

    cdef object lock_small(self, SmallStatement statement, Engine root):
        """Returns the outcome, or None if this node cannot lock the rows. Nothing is locked then."""
        cdef ParticipantFields home = self._home
        if home is not None and self.home_group == statement.group:
            if statement.hash_slots & ~home.hash_slots:
                return None
            outcome = home._leading.lock_statement(statement.checks, statement.checks, NULL, root,
                                                   statement.root_checks)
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
    cdef SmallStatement spare        # None while a thread uses it

    def __cinit__(self, routing, Placer placer not None, tuple refusals not None):
        self.routing, self.owners, self.placer, self.refusals = routing, routing.router.owners, placer, refusals

    def validate_and_lock(self, TransactionCore core not None):
        cdef SmallStatement statement = SmallStatement() if self.spare is None else self.spare
        self.spare = None
        outcome = self.lock_here(core, statement)
        self.spare = statement
        return self.routing.validate_and_lock_anywhere(core) if outcome is None else outcome

    cdef object lock_here(self, TransactionCore core, SmallStatement statement):
        """Returns the outcome, or None if the statement needs the router. So it does if the transaction has intents in
        the root: it may have changed where keys lie."""
        cdef IntentFields intents = core.routed
        if self.routing.router.has_older_nodes() if intents is None else ROOT in intents.asked:
            return None
        if not self.placer.small_statement(core, self.owners(), statement):
            return None
        if statement.definitions and not self.routing.lock_definitions(statement):
            return None
        if intents is None:
            intents = self.routing.remote_intents(core, statement.holder)
        try:
            return intents.lock_small(statement, self.placer.engine)
        except self.refusals:
            return None

    def written_hash_slot(self, TransactionCore core not None):
        return self.placer.written_hash_slot(core) if self.owners() else -1

    def small_commit(self, TransactionCore core not None):
        cdef IntentFields intents = core.routed
        cdef SmallCommit commit = self.placer.small_commit(core, self.owners())
        if commit is None or not commit.holder:
            return commit if intents is None else None
        if intents is None or not intents.asked == intents.held == {commit.group}:
            return None
        commit.root_since = self.routing.present()
        commit.root_reads = intents.unlocked_reads(self.placer.engine)
        return None if self.routing.router.local(commit.group, commit.holder) is None else commit
