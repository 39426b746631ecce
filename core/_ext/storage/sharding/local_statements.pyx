"""Validates and locks a statement in its own thread, if its rows lie in one group that this node leads.

Such a statement sends no message, and takes no intents in the root. The first one of a transaction finds the group's
leader by the router. Those that follow go straight to its engine. In the end the transaction becomes a SmallCommit.
"""
cimport cython
from libc.string cimport memset

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.transactions cimport TransactionCore

cdef object ROOT = -1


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
        intents = core.routed
        if intents is not None and ROOT in intents.asked:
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
        cdef SmallCommit commit = self.placer.small_commit(core, self.owners())
        intents = core.routed
        if commit is None or not commit.holder:
            return commit if intents is None else None
        if intents is None or not intents.asked == intents.held == {commit.group}:
            return None
        commit.root_since = self.routing.present()
        commit.root_reads = intents.unlocked_reads(self.placer.engine)
        return None if self.routing.router.local(commit.group, commit.holder) is None else commit


@cython.final
cdef class CommitAppender:
    cdef LeadingEngine leading
    cdef Checks checks, root_checks  # reused, since new ones would cost more than a small commit's validation

    def __cinit__(self, LeadingEngine leading not None):
        self.leading = leading
        self.checks, self.root_checks = Checks(0, b"", b"", False), Checks(0, b"", b"", False)

    def append(self, SmallCommit commit not None, Engine root not None):
        cdef Step step
        self.checks.reset(commit.snapshot, commit.reads, commit.writes, commit.validates_writes, commit.holder,
                          commit.hash_slots)
        self.root_checks.reset(commit.root_since, commit.root_reads, b"", False, 0, 0)
        memset(&step, 0, sizeof(Step))
        step.above = commit.snapshot
        self.leading.append_step(commit.writes, &step, self.checks, None, root, self.root_checks, None)
        return step.stamp
