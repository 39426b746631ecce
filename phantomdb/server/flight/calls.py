"""One call of gRPC, which the admission counts as a connection with one request.

gRPC's thread     Call(...) logs in --> run(work) waits, and cancels the work if the client leaves
the pool                                '--> an admission slot --> work(): `with call.session(transaction)`
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import contextmanager
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core.errors import InvalidArgument, LimitExceeded, PhantomError
from phantomdb.protocol import flight_sql
from phantomdb.protocol.errors import ConnectionLost, Unauthorized
from phantomdb.query.errors import InvalidTransactionState, StatementCancelled, UndefinedDatabase
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.admission.client import Client, Kind, Origin
from phantomdb.server.admission.local import is_own_user
from phantomdb.server.admission.quotas import Capacity, Quota
from phantomdb.server.callers import is_loopback
from phantomdb.server.cluster.request_term import Effects
from phantomdb.server.flight.tickets import Seal
from phantomdb.server.flight.tokens import Connections, Token, key_of
from phantomdb.server.flight.transactions import LOOK_S, Transactions
from phantomdb.server.requests.leases import Leases
from phantomdb.server.requests.sessions import SessionPool
from phantomdb.server.requests.workers import Workers

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.cluster.database_host import DatabaseHost

T = TypeVar("T")
PROTOCOL = "flight"
SNAPSHOTS_MAX = 10_000
log = logging.getLogger("phantomdb.server")


class Service:
    """What the calls to one open database share."""

    def __init__(self, database: Database, admission: Admission, secret: bytes, host: DatabaseHost | None) -> None:
        self.database, self.admission, self.host, self.seal = database, admission, host, Seal(secret)
        self.options, self.limits = admission.options, admission.programs
        self.threads, self.sessions = Workers("phantomdb-flight"), SessionPool(database)
        self.transactions = Transactions(Leases(admission.watchdog, self.threads.submit), self.options)
        self.connections = Connections()
        self.results: Leases[pa.Table] = Leases(admission.watchdog, self.threads.submit)
        self.snapshots: Leases[int] = Leases(admission.watchdog, self.threads.submit)
        self.result_places = Quota(Capacity(self.options.results_max), "results", "--results-max")
        self.snapshot_places = Quota(Capacity(SNAPSHOTS_MAX), "snapshots of tickets", None)
        self._changed = threading.Condition()  # guards the next two
        self._calls: set[Call] = set()
        self.is_closed = False

    def enter(self, call: Call) -> None:
        """Raises ConnectionLost."""
        with self._changed:
            if self.is_closed:
                raise ConnectionLost("the server is stopping")
            self._calls.add(call)

    def leave(self, call: Call) -> None:
        with self._changed:
            self._calls.discard(call)
            self._changed.notify_all()

    def close(self) -> None:
        """Lets running calls finish within the time for a shutdown, and releases all that is kept."""
        with self._changed:
            self.is_closed = True
            self._changed.wait_for(lambda: not self._calls, self.options.shutdown_timeout_s)
            for call in self._calls:
                call.cancellation.cancel()
        self.threads.close()
        for leases in (self.transactions.leases, self.results, self.snapshots):
            leases.close()
        self.threads.close()  # a timer may have ended one meanwhile


class Call:
    """One call of a client. `peer` is gRPC's name for the other end, such as ipv4:127.0.0.1:5000, and `server` the
    address that it has called. Raises Unauthorized, Overloaded and ConnectionLost."""

    def __init__(self, service: Service, headers: Mapping[str, str], peer: str, server: tuple[str, int]) -> None:
        self.service, self._headers, self.key = service, headers, key_of(headers)
        self.database = headers.get(flight_sql.DATABASE, "main")
        self.is_adbc = "ADBC" in headers.get("user-agent", "")
        self.cancellation = Cancellation()
        self.term: Term | None = None  # in which it runs, on a node of a cluster
        host, _, port = peer.partition(":")[2].rpartition(":")
        address = host.replace("%5B", "").replace("%5D", "").strip("[]")
        is_local = is_loopback(address)
        is_own = is_local and not self.key and is_own_user((address, int(port)), server)
        self.client = Client(
            service.admission,
            service.limits,
            PROTOCOL,
            Origin(address, is_remote=not is_local, is_own_user=is_own),
            self.cancellation.cancel,
            is_one_request=True,
        )
        service.enter(self)
        try:
            self.caller = self.client.log_in(self.key)
        except BaseException as error:
            self.close()
            if isinstance(error, Unauthorized) and not self.key and service.admission.keys.requires_key:
                raise Unauthorized(
                    "a key is needed, as the password or a bearer token; phantomdb keys add makes one"
                ) from None
            raise

    def close(self) -> None:
        self.client.close()
        self.service.leave(self)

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
        asked = self.number(flight_sql.LEASE_S, 0.1, float("inf"))
        return None if asked is None else min(asked, self.service.options.transaction_lease_s_max)

    @property
    def token(self) -> Token:
        """Raises InvalidArgument."""
        return Token.of(self._headers)

    def transaction_for(self, named: bytes) -> bytes:
        """The transaction of the call's connection (tokens.py), or else the named one. Raises InvalidArgument."""
        return self.service.connections.transaction_of(self.token, named)

    def require_size(self, size: int) -> None:
        """Raises LimitExceeded if a message of `size` bytes is too large."""
        if (limit := self.service.limits.message_bytes) is not None and size > limit:
            raise LimitExceeded(f"a message may have at most {limit:,} bytes here")

    # ---------------------------------------------------------------- running

    def start(
        self, route: str, work: Callable[[], T], kind: Kind = Kind.STATEMENT, transaction: bytes = b""
    ) -> Future[T]:
        """Runs `work` in the pool, as the request of this call."""

        def admitted() -> T:
            self.cancellation.check()
            if self.service.host is not None:
                self.term = self.service.host.require(in_transaction=bool(transaction))
            return work()

        def run() -> T:
            try:
                return self.client.run(
                    route, admitted, self.cancellation, kind, lambda: transaction in self.service.transactions.leases
                )
            except Exception as error:
                if isinstance(error, StatementCancelled) and self.service.is_closed:
                    raise ConnectionLost("the server is stopping") from None
                if not isinstance(error, PhantomError):
                    log.exception("request", extra={"facts": {"protocol": PROTOCOL, "route": route}})
                raise

        return self.service.threads.start(run)

    def result_of(self, future: Future[T], has_left: Callable[[], bool]) -> T:
        while not wait([future], LOOK_S).done:
            if has_left():
                self.cancellation.cancel()
        return future.result()

    def new_session(self) -> Session:
        return self._in_database(self.client.open_session(self.service.database, self.database))

    def _in_database(self, session: Session) -> Session:
        if session.permanent_catalog().database(self.database) is None:
            raise UndefinedDatabase(f'database "{self.database}" does not exist; every server has "main"')
        return session

    @contextmanager
    def session(self, transaction: bytes = b"") -> Iterator[Session]:
        """Lends the session of the named transaction, or a pooled one. Raises TransactionLost and
        InvalidTransactionState."""
        if transaction:
            with self.service.transactions.use(self, transaction) as found:
                yield found.session
            return
        session, idle = self.service.sessions.lend(self.database, self.caller, PROTOCOL, self.client.origin.address)
        session.within = self.cancellation
        try:
            with Effects(None).of(self._in_database(session), self.cancellation):
                yield session
            if session.in_transaction:
                raise InvalidTransactionState(
                    "the transaction was left open, and has been rolled back; begin one by "
                    "the driver, as with autocommit=False"
                )
        finally:
            session.within = None
            self.service.sessions.give_back(session, idle, is_sound=not self.cancellation.is_cancelled)
