"""A worker's term. It has the role of its owner's, and ends a moment after that one.

Nothing relies on that moment. The owner refuses locks and routed commits of a term that is over, its engine the other
commits, and a lease counts only in the term to which it was given (docs/internals/workers.md).
"""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING

from phantomdb.attached.asking import Watchers, WorkerTable
from phantomdb.attached.messages import RESUME, Entered
from phantomdb.cluster.sequences import Counting, LeaderCounters
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.storage.term import Term

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink

# The owner of a node answers these (routing.py).
CATCH_UP = Method("terms.catch_up", bool, type(None))
COUNT = Method("terms.count", Counting, tuple[int, int])


class WorkerTerm(Term):
    """Thread-safe. `session` names it in requests to the owner."""

    def __init__(self, link: OwnerLink, session: int, notices: socket.socket, watchers: Watchers) -> None:
        super().__init__()
        self._link, self.session = link, session
        self.locks = self.table = WorkerTable(link, self, session, notices, watchers)

    def begin(self, entered: Entered, *, is_of_node: bool) -> None:
        self.first_ts, self.is_remote = entered.first_ts, entered.is_remote
        self.table.count_strong(entered.strong, 1)
        if is_of_node:
            link = self._link
            self.ask_leader_to_count = LeaderCounters(lambda counting: link.wait_for(COUNT, counting))

    def catch_up(self) -> None:
        if self.is_remote:
            self._link.wait_for(CATCH_UP, True)

    def resume(self, earlier: list[WorkerTerm]) -> bool:
        """Takes over the advisory locks of earlier terms, as far as the owner has got them back (granting.py). This
        term may be over, too. Returns whether no claim is pending."""
        claims = [(one, over, locks) for over in earlier for one in over.claimants() if (locks := one.claimed(over))]
        resumed = self._link.call(RESUME, (self.session, {id(one.owner): locks for one, _, locks in claims}))
        for holder, over, locks in claims:
            if id(holder.owner) in resumed.moved:
                released = {*locks} - {*holder.move(over, self, self.table.grant)}
                self.table.release_claimed(holder.owner, released)
            elif id(holder.owner) not in resumed.pending:
                holder.give_up(over)
        return not resumed.pending
