"""Transactions that span calls. Any connection of their key may use them, one call at a time."""

from __future__ import annotations

import math
import secrets
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Protocol

from phantomdb.core.errors import InvalidArgument, PhantomError, TransactionLost
from phantomdb.core.support.stopping import waiting
from phantomdb.frontends.flight import messages
from phantomdb.frontends.flight.tokens import NAME_BYTES
from phantomdb.query.errors import InvalidTransactionState, TransactionAborted

if TYPE_CHECKING:
    from phantomdb.query.frontends.rpc import RpcHost
    from phantomdb.query.sessions.session import Session

LOOK_S = 0.1  # between two looks whether a call that waits is still wanted
_LOST = (
    "this transaction has ended, or is another node's; roll back and run it again. One ends when it is idle for "
    f"longer than its lease, which the header {messages.LEASE_S} sets, or when the cluster's leader changes"
)


class Call(Protocol):
    """What a transaction uses of the Call of calls.py."""

    host: RpcHost

    @property
    def lease_s(self) -> float | None: ...
    def number(self, header: str, least: float, most: float) -> float | None: ...
    def new_session(self) -> Session: ...


class Transaction:
    """A transaction that begins with its first use, so that a driver that always has one open keeps no old versions
    alive."""

    def __init__(self, session: Session) -> None:
        self.session, self.mutex = session, threading.Lock()
        self.is_begun = False
        self.ingested = 0  # rows
        self.failure = ""  # the error that has failed it


def begin(call: Call) -> bytes:
    """Returns the transaction's name. Raises Overloaded."""
    name = secrets.token_bytes(NAME_BYTES)
    lease_s = call.lease_s or call.host.limits.transaction_lease_s
    with ExitStack() as stack:
        stack.callback(call.host.transactions.reserve())
        session = call.new_session()
        stack.callback(session.close)
        call.host.transactions.add(name, Transaction(session), lease_s, stack.pop_all().close)
    return name


@contextmanager
def use(host: RpcHost, name: bytes) -> Iterator[Transaction]:
    """Raises TransactionLost."""
    leases = host.transactions
    with leases.use(name) as found:
        if not isinstance(found, Transaction):
            raise TransactionLost(_LOST)
        if not found.mutex.acquire(blocking=False):
            with waiting():
                while not found.mutex.acquire(timeout=LOOK_S):
                    host.cancellation.check()
        try:
            if name not in leases:
                raise TransactionLost(_LOST)
            found.session.within = host.cancellation
            if not found.is_begun:
                found.is_begun = True
                found.session.begin()
            yield found
        except TransactionAborted:  # the one who hears it may not be the one who failed
            raise TransactionAborted(f"the transaction has failed earlier: {found.failure}") from None
        except PhantomError as error:
            found.failure = str(error)
            raise
        finally:
            found.session.within = None
            if not found.session.in_transaction:
                leases.end(name)
            found.mutex.release()


def end(call: Call, name: bytes, action: int) -> None:
    """Commits or rolls back. Raises the errors of a commit, TransactionAborted and TransactionLost."""
    if action not in (messages.COMMIT, messages.ROLLBACK):
        raise InvalidArgument("a transaction ends with a commit or a rollback")
    if action == messages.ROLLBACK:
        with suppress(TransactionLost), use(call.host, name) as found:
            found.session.rollback()
    else:
        _commit(call, name, call.number(messages.ROWS, 0, math.inf))


def _commit(call: Call, name: bytes, expected: float | None) -> None:
    with use(call.host, name) as found:
        try:
            if found.session.transaction_state.is_failed:
                raise TransactionAborted
            if expected not in (None, found.ingested):
                raise InvalidTransactionState(
                    f"the transaction has ingested {found.ingested} rows in place of "
                    f"{expected:.0f}, so it was rolled back"
                )
            found.session.commit()
        finally:
            found.session.rollback()
