"""Keeps the temporary tables of living sessions through a change of leader, and removes those of lost ones.

    a node, in a new term      writes the marks of its sessions' objects anew (query/tables/temporary.py)
    the leader, GRACE_S later  removes the objects whose marks are as they were when its term began

Both write the mark, so only one of them succeeds. A session that finds a mark gone has lost its tables, and ends.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.cluster.members import FORMAT_OF_CLAIMS, Members
from phantomdb.core.errors import NotLeader, SnapshotTooOld
from phantomdb.query.activity.backends import Backends
from phantomdb.query.catalog.maintenance import needs_maintenance
from phantomdb.query.tables.temporary import TemporaryObjects, left_marks, remove_unclaimed, renew_marks
from phantomdb.query.tables.work import run_step

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database

GRACE_S = 300.0
LOST = "this session's temporary tables were lost with a leader of the cluster; connect again"


class TemporaryTables:
    """A thread calls turn(), `pause_s` after the previous one. Each process of a node has one for its sessions."""

    pause_s = 5.0

    def __init__(
        self, database: Callable[[], Database], members: Callable[[], Members], require: Callable[[], object]
    ) -> None:
        self._database, self._members, self._require = database, members, require
        self._term: Term | None = None  # the last one in which this node has led
        self._marks: dict[int, bytes] = {}  # as they were when that term began
        self._due_at = 0.0

    @property
    def outlive_terms(self) -> bool:
        """False until a cluster that began before 0.4.0 is finalized: a leader of 0.4.0 removes them all at once."""
        return self._members().format >= FORMAT_OF_CLAIMS

    def require(self, objects: TemporaryObjects) -> None:
        """Called by a session outside a transaction, before it goes on in a new term. Raises NotLeader if it cannot."""
        if objects.unclaimed() and not (self.outlive_terms and self._claim(objects)):
            raise NotLeader(LOST)

    def turn(self) -> None:
        database = self._database()
        if not needs_maintenance(database.store.engine):
            return
        for backend in database.queries.shared(Backends).all() if self.outlive_terms else ():
            for session in backend.sessions if backend.is_connected else ():
                if session.temporary.unclaimed():
                    self._require()
                    self._claim(session.temporary)
        term, tables = database.store.term, database.queries.tables
        if not term.leads or database.store.is_attached or database.timestamp < term.first_ts:
            return
        if term is not self._term:
            self._term, self._marks, self._due_at = term, {}, time.monotonic() + GRACE_S
            with suppress(SnapshotTooOld):  # a later term removes the tables
                self._marks = left_marks(tables, term.first_ts)
        if self._marks and time.monotonic() >= self._due_at:
            run_step(tables, lambda transaction: remove_unclaimed(tables.rows(transaction), self._marks), "snapshot")
            self._marks = {}

    def _claim(self, objects: TemporaryObjects) -> bool:
        """Returns whether all marks are there, and safe for the present term."""
        tables = self._database().queries.tables
        term = tables.store.term
        ids = objects.unclaimed()
        if not run_step(tables, lambda transaction: renew_marks(tables.rows(transaction), ids), "snapshot"):
            return False
        objects.marked_in.update(dict.fromkeys(ids, term))
        return True
