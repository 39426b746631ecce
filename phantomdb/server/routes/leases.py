"""Leases: the open transactions of HTTP clients, by token. One that is not renewed in time is rolled back.

How each has ended is remembered for a while, so that a commit or rollback whose answer was lost can be sent again.
"""

from __future__ import annotations

import asyncio
import hashlib
import secrets
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from starlette.requests import Request

from phantomdb.core.errors import PhantomError
from phantomdb.core.support.bounded import Bounded
from phantomdb.server.callers import ADDRESS
from phantomdb.server.failures import NotFound, RequestError
from phantomdb.server.node.receipt_store import SESSION_BYTES, ReceiptStore, receipt_key
from phantomdb.server.node.receipts import core_of
from phantomdb.server.routes.databases import TARGET, prefix_of

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.term import Term
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.admission.quotas import Place, Quota
    from phantomdb.server.callers import Callers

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
class Lease:
    """`timer` rolls it back, and is None while a request uses it. `forget` ends its watches. It is also its session's
    commit hooks, since SQL may end the transaction as well as a route."""

    caller: Caller
    session: Session
    duration_s: float
    place: Place
    forget: Callable[[], None]
    token: str
    term: Term  # it is lost with this
    outcome: Outcome = "rolled_back"  # if the transaction were over now
    timer: asyncio.TimerHandle | None = None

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


class Leases:
    """The leases of one server, used in its event loop. `expired` is called with the session of an expired lease."""

    def __init__(self, quota: Quota, callers: Callers, expired: Callable[[Session], None]) -> None:
        self.quota, self._callers, self._expired = quota, callers, expired
        self._leases: dict[str, Lease] = {}
        self._outcomes: Bounded[tuple[str, Caller], Outcome] = Bounded(OUTCOMES_MAX)

    def __len__(self) -> int:
        return len(self._leases)

    def open(self, caller: Caller, session: Session, duration_s: float, place: Place, prefix: str = "") -> Lease:
        """`place` is the transaction's in the quota, and `prefix` begins its token."""
        token = prefix + secrets.token_urlsafe(24)
        assert session.transaction_state.rows is not None
        loop, term = asyncio.get_running_loop(), session.transaction_state.rows.transaction.term

        def lose() -> None:
            with suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(self._revoke, lease)

        watches = ExitStack()
        lease = session.commits = Lease(caller, session, duration_s, place, watches.close, token, term)
        watches.callback(self._callers.watch(caller, lambda: self._revoke(lease)))
        watches.callback(term.watch(lose))
        session.backend.connect("http", ADDRESS.get(), lambda _: lose())
        self._leases[token] = lease
        self._begin(lease)
        return lease

    def outcome(self, token: str, caller: Caller) -> Outcome:
        """Returns the outcome of a transaction that has ended."""
        return self._outcomes.get((token, caller))

    def named(self, request: Request, caller: Caller) -> Lease | None:
        """The lease that a request names, if any. Raises NotFound, also if it is of another database."""
        if (token := request.scope["state"]["headers"].get(HEADER)) is None:
            return None
        lease = self.find(token, caller)
        if (name := lease.session.name) != TARGET.get().database:
            raise NotFound(f'this transaction is in the database "{name}": send its requests to {prefix_of(name)}/...')
        return lease

    def find(self, token: str, caller: Caller) -> Lease:
        """Raises NotFound if there is none, or it belongs to another caller."""
        lease = self._leases.get(token)
        if lease is None or lease.caller != caller or lease.term.is_over:
            raise NotFound("there is no such transaction: it has ended, its lease has run out, or its leader was lost")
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
            if lease.term.is_over or not self._callers.knows(lease.caller):
                self._revoke(lease)
        else:
            self._end(lease, lease.outcome)

    def _begin(self, lease: Lease) -> None:
        lease.timer = asyncio.get_running_loop().call_later(lease.duration_s, self._expire, lease)

    def _revoke(self, lease: Lease) -> None:
        """The caller's key was removed, or the term is over. A request that uses the transaction is being cancelled,
        and gives it back."""
        if lease.timer is not None:
            lease.timer.cancel()
            self._expire(lease)

    def _expire(self, lease: Lease) -> None:
        if lease.token in self._leases:
            self._end(lease, None)
            self._expired(lease.session)

    def _end(self, lease: Lease, outcome: Outcome) -> None:
        self._leases.pop(lease.token, None)
        lease.forget()
        lease.place.release()
        if outcome is not None:
            self._outcomes.put((lease.token, lease.caller), outcome)

    def close(self) -> list[Session]:
        """The sessions that are left, to be closed. Any thread may call this, so the timers stay, and find nothing."""
        leases, self._leases = list(self._leases.values()), {}
        for lease in leases:
            self._end(lease, None)
        return [lease.session for lease in leases]
