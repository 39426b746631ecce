"""What a request needs of the server that runs it. The service depends on this room, and not the other way round."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from concurrent.futures import ThreadPoolExecutor

    from phantomdb.core.database import Database
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.term import Term
    from phantomdb.core.support.budgets import Budget
    from phantomdb.core.support.cancellation import Cancellation
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.callers import Callers
    from phantomdb.server.cluster.view import Host
    from phantomdb.server.requests.sessions import SessionPool
    from phantomdb.server.routes.leases import Leases


class Provider(Protocol):
    """service.Service documents the members."""

    database: Database
    has_rows: bool
    host: Host | None
    admission: Admission
    callers: Callers
    sessions: SessionPool
    leases: Leases
    pool: ThreadPoolExecutor
    working: dict[Cancellation, Session]

    def budget(self, caller: Caller) -> Budget | None: ...
    def require_open(self) -> None: ...
    def require(
        self, *, reads_anywhere: bool = False, max_staleness_s: float = 0, in_transaction: bool = False
    ) -> Term | None: ...
