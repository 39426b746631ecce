"""Leases: the open transactions of HTTP clients, by token. One that is not renewed in time is rolled back."""
from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from starlette.requests import Request

from phantomdb.server.failures import NotFound, Overloaded, RequestError

if TYPE_CHECKING:
    from phantomdb.core.query.session import Session
    from phantomdb.server.callers import Caller, Callers
    from phantomdb.server.options import ServerOptions

HEADER = "phantom-transaction"


class TransactionBusy(RequestError):
    code, status, retry = "transaction_busy", 409, True
    advice = "another request uses this transaction; it serves one at a time"


@dataclass(slots=True, eq=False)
class Lease:
    """`timer` rolls it back, and is None while a request uses it. `forget` comes from Callers.watch()."""

    caller: Caller
    session: Session
    duration_s: float
    forget: Callable[[], None]
    token: str = field(default_factory=lambda: secrets.token_urlsafe(24))
    timer: asyncio.TimerHandle | None = None


class Leases:
    """The leases of one server, used in its event loop. `expired` is called with the session of an expired lease."""

    def __init__(self, options: ServerOptions, callers: Callers, expired: Callable[[Session], None]) -> None:
        self._options, self._callers, self._expired = options, callers, expired
        self._leases: dict[str, Lease] = {}
        self._beginning = 0

    def __len__(self) -> int:
        return len(self._leases)

    def open(self, caller: Caller, session: Session, duration_s: float) -> Lease:
        lease = Lease(caller, session, duration_s, self._callers.watch(caller, lambda: self._revoke(lease)))
        self._leases[lease.token] = lease
        self._begin(lease)
        return lease

    @contextmanager
    def room(self) -> Iterator[None]:
        """Reserve room for one more lease, to be opened inside the block. Raises Overloaded."""
        if len(self._leases) + self._beginning >= self._options.transactions_max:
            raise Overloaded(f"{self._options.transactions_max} transactions are open; end some of them")
        self._beginning += 1
        try:
            yield
        finally:
            self._beginning -= 1

    def named(self, request: Request, caller: Caller) -> Lease | None:
        """The lease that a request names, if any. Raises NotFound."""
        token = request.headers.get(HEADER)
        return None if token is None else self.find(token, caller)

    def find(self, token: str, caller: Caller) -> Lease:
        """Raises NotFound if there is none, or it belongs to another caller."""
        lease = self._leases.get(token)
        if lease is None or lease.caller != caller:
            raise NotFound("there is no such transaction: it has ended, or its lease has run out")
        return lease

    def take(self, lease: Lease) -> None:
        """Take the lease for one request. Raises TransactionBusy."""
        if lease.timer is None:
            raise TransactionBusy
        lease.timer.cancel()
        lease.timer = None

    def give_back(self, lease: Lease) -> None:
        """The request has ended, and maybe the transaction with it."""
        if lease.session.in_transaction:
            self._begin(lease)
            if not self._callers.knows(lease.caller):
                self._revoke(lease)
        else:
            self._leases.pop(lease.token, None)
            lease.forget()

    def _begin(self, lease: Lease) -> None:
        lease.timer = asyncio.get_running_loop().call_later(lease.duration_s, self._expire, lease)

    def _revoke(self, lease: Lease) -> None:
        """The caller's key was removed. A request that uses the transaction is being cancelled, and gives it back."""
        if lease.timer is not None:
            lease.timer.cancel()
            self._expire(lease)

    def _expire(self, lease: Lease) -> None:
        lease.forget()
        if self._leases.pop(lease.token, None) is not None:
            self._expired(lease.session)

    def close(self) -> list[Session]:
        """The sessions that are left, to be closed."""
        leases, self._leases = list(self._leases.values()), {}
        for lease in leases:
            if lease.timer is not None:
                lease.timer.cancel()
        return [lease.session for lease in leases]
