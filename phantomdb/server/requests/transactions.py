"""The open transactions of HTTP clients, by token. One whose lease is not renewed in time is rolled back.

How each has ended is remembered for a while, so that a commit or rollback whose answer was lost can be sent again.
"""

from __future__ import annotations

import hashlib
import secrets
from contextlib import ExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from phantomdb.core.errors import PhantomError
from phantomdb.query.support.bounded import Bounded
from phantomdb.server.failures import NotFound, RequestError
from phantomdb.server.node.receipt_store import SESSION_BYTES, ReceiptStore, receipt_key
from phantomdb.server.node.receipts import core_of
from phantomdb.server.requests.leases import Lease, Leases
from phantomdb.server.routes.databases import TARGET, prefix_of

if TYPE_CHECKING:
    from starlette.requests import Request

    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.admission.quotas import Place

HEADER = "phantom-transaction"
OUTCOMES_MAX = 10_000

# An error: the commit has failed, and nothing was applied. None: only the receipt can tell.
Outcome = Literal["committed", "rolled_back"] | PhantomError | None


class TransactionBusy(RequestError):
    code, status, retry = "transaction_busy", 409, True
    advice = "another request uses this transaction; it serves one at a time"


def receipt_key_of(token: str) -> bytes:
    """A transaction is the only call of a session that its token names."""
    return receipt_key(hashlib.sha256(token.encode()).digest()[:SESSION_BYTES])


@dataclass(slots=True, eq=False)
class OpenTransaction:
    """It is also its session's commit hooks, since SQL may end the transaction as well as a route."""

    session: Session
    token: str
    outcome: Outcome = "rolled_back"  # if the transaction were over now

    @property
    def is_open(self) -> bool:
        """A token stands for one transaction, so that its outcome is that of all its writes."""
        return self.session.in_transaction and self.session.commits is self

    def begin(self) -> None:
        """The transactions of statements after its end are not the token's."""
        if not self.session.in_transaction:
            self.session.commits = None

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> bool:
        """Adds a receipt to a transaction that has written. Returns False, so the caller commits."""
        core = core_of(transaction)
        self.outcome = None if core.write_count else "committed"
        if core.write_count:
            ReceiptStore.of(self.session.engine).put(core, receipt_key_of(self.token), 0, None)
        return False


class Transactions:
    """Those of one server. Only give_back() is for other threads than the event loop's."""

    def __init__(self, leases: Leases[OpenTransaction]) -> None:
        self.leases = leases
        self._outcomes: Bounded[tuple[str, Caller], Outcome] = Bounded(OUTCOMES_MAX)

    def open(self, caller: Caller, session: Session, duration_s: float, place: Place, prefix: str) -> str:
        """Returns the token of a session's transaction, which begins with `prefix`. `place` is its own in the quota."""
        token, ends = prefix + secrets.token_urlsafe(24), ExitStack()
        ends.callback(place.release)
        ends.callback(session.close)
        session.commits = transaction = OpenTransaction(session, token)
        session.backend.connect("http", session.backend.address, lambda _: self.leases.end(token))
        term = session.transaction_state.current()[0].term
        self.leases.add(Lease(token, caller, transaction, duration_s, ends.close), term)
        return token

    def outcome(self, token: str, caller: Caller) -> Outcome:
        """Returns the outcome of a transaction that has ended."""
        return self._outcomes.get((token, caller))

    def named(self, request: Request, caller: Caller) -> Lease[OpenTransaction] | None:
        """take() for the token in a request's header, if any. Raises NotFound also if it is of another database."""
        if (token := request.scope["state"]["headers"].get(HEADER)) is None:
            return None
        lease = self.take(token, caller)
        if (name := lease.value.session.name) != TARGET.get().database:
            self.leases.give_back(lease)
            raise NotFound(f'this transaction is in the database "{name}": send its requests to {prefix_of(name)}/...')
        return lease

    def take(self, token: str, caller: Caller) -> Lease[OpenTransaction]:
        """Takes a transaction for one request. Raises TransactionBusy, and NotFound if the caller has no such one."""
        if (lease := self.leases.take(token, caller)) is None:
            raise NotFound("there is no such transaction: it has ended, its lease has run out, or its leader was lost")
        if lease.users > 1:
            self.leases.give_back(lease)
            raise TransactionBusy
        return lease

    def give_back(self, lease: Lease[OpenTransaction]) -> None:
        """The request has ended, and maybe the transaction with it."""
        transaction = lease.value
        if not transaction.is_open:
            if transaction.outcome is not None:
                self._outcomes.put((transaction.token, lease.caller), transaction.outcome)
            self.leases.end(lease.name)
        self.leases.give_back(lease)
