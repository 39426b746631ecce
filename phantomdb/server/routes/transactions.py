"""Transactions that last longer than a request: a token stands for a session of the core, on a lease.

    POST /transactions -> token       Phantom-Transaction: token, on any route       POST /transactions/TOKEN/commit
                                        one request at a time; each renews the lease

A client that is gone does not keep a transaction open: when the lease runs out it is rolled back (requests/).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Literal

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.transactions import Isolation
from phantomdb.query.errors import QueryError, TransactionAborted
from phantomdb.server import failures
from phantomdb.server.callers import ADDRESS
from phantomdb.server.failures import NotFound
from phantomdb.server.node.receipt_store import ReceiptStore
from phantomdb.server.requests.execution import Execution
from phantomdb.server.requests.flows import Flow, left
from phantomdb.server.requests.sessions import open_session
from phantomdb.server.requests.transactions import receipt_key_of
from phantomdb.server.routes.declared import SAFE, Traits
from phantomdb.server.routes.operations import Call, HttpOperation, json_response

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.requests.transactions import OpenTransaction, Outcome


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

    def work(of_request: Session) -> Session:
        session = open_session(service.database, caller, of_request.name, "http", address)
        session.begin(body.isolation, read_only=body.read_only)
        return session

    place, address = service.limits.transactions.take(caller.is_reader), ADDRESS.get()
    try:
        session = await service.run(call.request, work)
        token = service.transactions.open(caller, session, duration_s, place, service.token_prefix)
    except BaseException:
        place.release()
        raise
    ReceiptStore.of(session.engine).sweep_if_due(service.threads.submit)
    return json_response(Begun(token, duration_s), 201)


async def commit(call: Call[None]) -> Response:
    """A client that lost the answer may repeat the request, and gets the same."""

    def work(transaction: OpenTransaction) -> None:
        session = transaction.session
        try:
            if session.transaction_state.is_failed:
                session.rollback()
                raise TransactionAborted("a statement of the transaction had failed; it has been rolled back")
            session.commit()
        except (RetryableConflict, QueryError) as error:
            if isinstance(error, RetryableConflict) or transaction.outcome == "rolled_back":  # or it may be committed
                transaction.outcome = error
            raise

    outcome = await _end(call, work) or "committed"
    if isinstance(outcome, PhantomError):
        return failures.answer(outcome)
    if outcome != "committed":
        raise NotFound("there is no such transaction: it has been rolled back")
    return json_response(Ended(outcome))


async def rollback(call: Call[None]) -> Response:
    def work(transaction: OpenTransaction) -> None:
        transaction.session.rollback()
        transaction.outcome = "rolled_back"

    if await _end(call, work) == "committed":
        raise NotFound("there is no such transaction: it has been committed")
    return json_response(Ended("rolled_back"))


async def _end(call: Call[None], work: Callable[[OpenTransaction], None]) -> Outcome:
    """Ends the transaction by `work`, which takes no admission slot since others may wait for its locks. If it has
    ended before, returns how. Raises NotFound if that is not known."""
    service, token = call.service, call.path.token
    caller = service.caller(call.request)
    try:
        lease = service.transactions.take(token, caller)
    except NotFound:
        if (outcome := service.transactions.outcome(token, caller)) is not None:
            return outcome
        await asyncio.to_thread(service.require)  # the leader may have the receipt, which is kept for a day
        if ReceiptStore.of(service.database.queries).get(receipt_key_of(token)) is None:
            raise
        return "committed"
    execution = Execution(service, caller, lease)
    flow = Flow(execution, partial(execution.run, lambda _: work(lease.value)))
    flow.needs_slot = False
    await flow.next(partial(left, call.request))
    return None


OPERATIONS = (
    HttpOperation(
        "POST",
        "/transactions",
        begin,
        "Begin a transaction for several requests",
        SAFE,
        body=Begin,
        answer=Begun,
        status=201,
    ),
    HttpOperation(
        "POST",
        "/transactions/{token}/commit",
        commit,
        "Commit a transaction",
        Traits(effect="commits"),
        path_types=TransactionPath,
        answer=Ended,
    ),
    HttpOperation(
        "POST",
        "/transactions/{token}/rollback",
        rollback,
        "Roll a transaction back",
        SAFE,
        path_types=TransactionPath,
        answer=Ended,
    ),
)
