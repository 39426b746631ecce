"""Transactions that last longer than a request: a token stands for a session of the core, on a lease.

    POST /transactions -> token       Phantom-Transaction: token, on any route       POST /transactions/TOKEN/commit
                                        one request at a time; each renews the lease

A client that is gone does not keep a transaction open: when the lease runs out it is rolled back.
"""
from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from phantomdb.core.query.errors import TransactionAborted
from phantomdb.core.storage.transactions import Isolation
from phantomdb.server.failures import NotFound, Overloaded, RequestError
from phantomdb.server.operations import Call, HttpOperation, json_response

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


# -------------------------------------------------------------------- operations

class Begin(msgspec.Struct, forbid_unknown_fields=True):
    """`lease_s`: how long it waits for the next request."""

    isolation: Isolation = "serializable"
    read_only: bool = False
    lease_s: float | None = None


class Begun(msgspec.Struct):
    """`transaction`: for the header Phantom-Transaction of the requests that belong to it."""

    transaction: str
    lease_s: float


class TransactionPath(msgspec.Struct):
    token: str


class Ended(msgspec.Struct):
    status: Literal["committed", "rolled_back"]


async def begin(call: Call[Begin]) -> Response:
    service, body = call.service, call.body
    caller = service.caller(call.request)
    longest_s = service.options.transaction_lease_s_max
    duration_s = min(max(body.lease_s or service.options.transaction_lease_s, 0.1), longest_s)

    def work(_session: Session) -> Session:
        session = service.database.session(user=caller.name, role=caller.role)
        session.begin(body.isolation, read_only=body.read_only)
        return session

    with service.leases.room():
        lease = service.leases.open(caller, await service.run(call.request, work), duration_s)
    return json_response(Begun(lease.token, duration_s), 201)


async def commit(call: Call[None]) -> Response:
    """A client that lost the answer may repeat the request: the token stays valid for that for a day."""
    from phantomdb.server.node.receipts import TokenReceipt
    receipt = TokenReceipt(call.path.token)

    def work(session: Session) -> None:
        if session.is_failed:
            session.rollback()
            raise TransactionAborted("a statement of the transaction had failed; it has been rolled back")
        session.commits = receipt
        session.commit()

    try:
        await _in_lease(call, work)
    except NotFound:
        await asyncio.to_thread(call.service.require)        # the leader may have the receipt
        if not receipt.is_there(call.service.database):
            raise
    return json_response(Ended("committed"))


async def rollback(call: Call[None]) -> Response:
    await _in_lease(call, lambda session: session.rollback())
    return json_response(Ended("rolled_back"))


async def _in_lease(call: Call[None], work: Callable[[Session], None]) -> None:
    from phantomdb.server.service import left
    service = call.service
    caller = service.caller(call.request)
    await service.run_for(caller, work, lambda: left(call.request), service.leases.find(call.path.token, caller))


OPERATIONS = (
    HttpOperation("POST", "/transactions", begin, "Begin a transaction for several requests", body=Begin, answer=Begun,
                  status=201),
    HttpOperation("POST", "/transactions/{token}/commit", commit, "Commit a transaction",
                  path_types=TransactionPath, answer=Ended),
    HttpOperation("POST", "/transactions/{token}/rollback", rollback, "Roll a transaction back",
                  path_types=TransactionPath, answer=Ended))
