"""Transactions that last longer than a request: a token stands for a session of the core, on a lease.

    POST /transactions -> token       Phantom-Transaction: token, on any route       POST /transactions/TOKEN/commit
                                        one request at a time; each renews the lease

A client that is gone does not keep a transaction open: when the lease runs out it is rolled back (leases.py).
"""
from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Literal

import msgspec
from starlette.responses import Response

from phantomdb.core.query.errors import TransactionAborted
from phantomdb.core.storage.transactions import Isolation
from phantomdb.server.failures import NotFound
from phantomdb.server.operations import Call, HttpOperation, json_response
from phantomdb.server.service import left

if TYPE_CHECKING:
    from phantomdb.core.query.session import Session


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
