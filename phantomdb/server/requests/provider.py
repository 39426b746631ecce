"""What a request needs of the server that runs it. The service depends on this room, and not the other way round."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.budgets import Budget
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.callers import Callers
    from phantomdb.server.cluster.view import Host
    from phantomdb.server.requests.serial import SerialExecutor
    from phantomdb.server.requests.sessions import SessionPool
    from phantomdb.server.requests.transactions import Transactions
    from phantomdb.server.requests.workers import Workers
    from phantomdb.server.users.tickets import Ticket


class Provider(Protocol):
    """service.Service documents the members."""

    database: Database
    has_rows: bool
    host: Host | None
    admission: Admission
    callers: Callers
    sessions: SessionPool
    transactions: Transactions
    threads: Workers
    flows: set[Cancellation]
    working: dict[Cancellation, Session]

    def budget(self, caller: Caller) -> Budget | None: ...
    def time_left_s(self, caller: Caller) -> float: ...
    async def ticket(self, caller: Caller) -> Ticket | None: ...
    def executor(self) -> SerialExecutor: ...
    def require_open(self) -> None: ...
    def require(
        self, *, reads_anywhere: bool = False, max_staleness_s: float = 0, in_transaction: bool = False
    ) -> Term | None: ...
