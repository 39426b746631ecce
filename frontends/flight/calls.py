"""One call of gRPC: what its headers ask for, and the session in which it runs.

gRPC's thread     Call(...) logs in --> result_of() waits, and cancels the work if the client leaves
the host's pool                         '--> an admission slot --> work(): `with call.session(transaction)`
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import contextmanager
from functools import cached_property
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core.errors import InvalidArgument, LimitExceeded
from phantomdb.frontends.flight import messages, transactions
from phantomdb.frontends.flight.tickets import Seal
from phantomdb.frontends.flight.tokens import Connections, Token
from phantomdb.frontends.flight.transactions import LOOK_S
from phantomdb.query.errors import InvalidTransactionState, UndefinedDatabase

if TYPE_CHECKING:
    from phantomdb.query.frontends.interfaces import RequestKind
    from phantomdb.query.frontends.rpc import RpcHost
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")


class Call:
    def __init__(self, host: RpcHost, headers: Mapping[str, str], connections: Connections) -> None:
        self.host, self._headers, self.connections, self.cancellation = host, headers, connections, host.cancellation
        self.database = headers.get(messages.DATABASE, "main")
        self.is_adbc = "ADBC" in headers.get("user-agent", "")

    def close(self) -> None:
        self.host.close()

    @cached_property
    def seal(self) -> Seal:
        return Seal(self.host.secret)

    # ---------------------------------------------------------------- what the client asks for

    def number(self, header: str, least: float, most: float) -> float | None:
        """Returns the number in a header; None if the header was not sent. Raises InvalidArgument if it is not a number
        within the bounds."""
        if (text := self._headers.get(header)) is None:
            return None
        try:
            if least <= (number := float(text)) <= most:
                return number
        except ValueError:
            pass
        raise InvalidArgument(f"{header} must be a number from {least:g} to {most:g}")

    @property
    def lease_s(self) -> float | None:
        """What the client has asked for, as far as the server allows it."""
        asked = self.number(messages.LEASE_S, 0.1, float("inf"))
        return None if asked is None else min(asked, self.host.limits.lease_s_max)

    @property
    def token(self) -> Token:
        """Raises InvalidArgument."""
        return Token.of(self._headers)

    def transaction_for(self, named: bytes) -> bytes:
        """The transaction of the call's connection (tokens.py), or else the named one. Raises InvalidArgument."""
        return self.connections.transaction_of(self.token, named)

    def require_size(self, size: int) -> None:
        """Raises LimitExceeded if a message of `size` bytes is too large."""
        if (limit := self.host.limits.message_bytes) is not None and size > limit:
            raise LimitExceeded(f"a message may have at most {limit:,} bytes here")

    # ---------------------------------------------------------------- running

    def start(
        self, route: str, work: Callable[[], T], kind: RequestKind = "statement", transaction: bytes = b""
    ) -> Future[T]:
        """Runs `work` in the host's pool, as the request of this call."""
        return self.host.start(route, work, kind, transaction)

    def result_of(self, future: Future[T], has_left: Callable[[], bool]) -> T:
        while not wait([future], LOOK_S).done:
            if has_left():
                self.cancellation.cancel()
        return future.result()

    def new_session(self) -> Session:
        return self._in_database(self.host.open_session(self.database))

    def _in_database(self, session: Session) -> Session:
        if session.permanent_catalog().database(self.database) is None:
            raise UndefinedDatabase(f'database "{self.database}" does not exist; every server has "main"')
        return session

    @contextmanager
    def session(self, transaction: bytes = b"") -> Iterator[Session]:
        """Lends the session of the named transaction, or a pooled one. Raises TransactionLost and
        InvalidTransactionState."""
        if transaction:
            with transactions.use(self.host, transaction) as found:
                yield found.session
            return
        with self.host.borrow_session(self.database) as session:
            yield self._in_database(session)
            is_left_open = session.in_transaction
        if is_left_open:
            raise InvalidTransactionState(
                "the transaction was left open, and has been rolled back; begin one by "
                "the driver, as with autocommit=False"
            )
