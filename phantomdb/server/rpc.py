"""The server's side of query/frontends/rpc.py: it hosts a frontend that speaks by remote procedure calls.

RpcServer     the port, which outlives a database that is opened again
_Service      what the calls to one open database share: threads, pooled sessions, leases
_Call         one call, which the admission counts as a connection with one request
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from phantomdb.cluster.members import node_of
from phantomdb.core.errors import PhantomError
from phantomdb.protocol.errors import ConnectionLost, Unauthorized
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.frontends.rpc import RpcLimits
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.admission.client import Client, Kind, Origin
from phantomdb.server.admission.local import is_own_user
from phantomdb.server.admission.quotas import Capacity, Quota
from phantomdb.server.callers import is_loopback
from phantomdb.server.cluster.request_term import Effects
from phantomdb.server.listening import listen
from phantomdb.server.requests.leases import Lease, Leases
from phantomdb.server.requests.sessions import SessionPool
from phantomdb.server.requests.workers import Workers

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database
    from phantomdb.query.frontends.interfaces import RequestKind
    from phantomdb.query.frontends.rpc import Address, RpcFrontend, RpcHost
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.admission.quotas import Place
    from phantomdb.server.cluster.database_host import DatabaseHost

T = TypeVar("T")
OPENING_S = 30.0  # how long a call waits for the database to be opened
SNAPSHOTS_MAX = 10_000
log = logging.getLogger("phantomdb.server")


class RpcServer:
    """Listens at once, and answers inside serving(). Raises OSError if the port is in use, and the errors of the
    frontend's listen()."""

    def __init__(
        self,
        frontend: RpcFrontend,
        host: str,
        port: int,
        certificate: Path | None = None,
        certificate_key: Path | None = None,
    ) -> None:
        self._protocol = frontend.name
        self._service: _Service | None = None
        self._is_serving = threading.Event()
        with listen(host, port) as probe:  # its errors say more than gRPC's
            address = probe.getsockname()[0]
        tls = None if certificate is None else (certificate.read_bytes(), (certificate_key or certificate).read_bytes())
        self._port = frontend.listen((address, port), tls, self._log_in)
        self.scheme, self.port = self._port.scheme, self._port.port

    @contextmanager
    def serving(
        self, database: Database, admission: Admission, secret: bytes, host: DatabaseHost | None = None
    ) -> Iterator[None]:
        """Serves the database during the block. `secret` is the server's key (node/gate.py)."""
        with closing(_Service(self._protocol, database, admission, secret, host)) as self._service:
            self._is_serving.set()
            try:
                yield
            finally:
                self._is_serving.clear()

    def close(self) -> None:
        self._is_serving.set()  # the closed service refuses those who wait
        self._port.close()

    def _log_in(self, key: str, peer: Address, server: Address) -> RpcHost:
        if not self._is_serving.wait(OPENING_S) or self._service is None:
            raise ConnectionLost("the server's database is not open")
        return _Call(self._service, key, peer, server)


class _Service:
    def __init__(
        self, protocol: str, database: Database, admission: Admission, secret: bytes, host: DatabaseHost | None
    ) -> None:
        self.protocol, self.database, self.admission = protocol, database, admission
        self.secret, self.host = secret, host
        options = admission.options
        self.limits = RpcLimits(
            admission.programs.message_bytes,
            options.file_bytes_max,
            options.page_lease_s,
            options.transaction_lease_s,
            options.transaction_lease_s_max,
        )
        self.threads, self.sessions = Workers(f"phantomdb-{protocol}"), SessionPool(database)
        self.transactions, self.results, self.snapshots = (
            Leases[object](admission.watchdog, self.threads.submit) for _ in range(3)
        )
        self.result_places = Quota(Capacity(options.results_max), "results", "--results-max")
        self.snapshot_places = Quota(Capacity(SNAPSHOTS_MAX), "snapshots of tickets", None)
        self._changed = threading.Condition()  # guards the next two
        self._calls: set[_Call] = set()
        self.is_closed = False

    def enter(self, call: _Call) -> None:
        """Raises ConnectionLost."""
        with self._changed:
            if self.is_closed:
                raise ConnectionLost("the server is stopping")
            self._calls.add(call)

    def leave(self, call: _Call) -> None:
        with self._changed:
            self._calls.discard(call)
            self._changed.notify_all()

    def close(self) -> None:
        """Lets running calls finish within the time for a shutdown, and releases all that is kept."""
        with self._changed:
            self.is_closed = True
            self._changed.wait_for(lambda: not self._calls, self.admission.options.shutdown_timeout_s)
            for call in self._calls:
                call.cancellation.cancel()
        self.threads.close()
        for leases in (self.transactions, self.results, self.snapshots):
            leases.close()
        self.threads.close()  # a timer may have ended one meanwhile


class _CallersLeases(NamedTuple):
    """`term` and `unused_s` are those of Leases.add()."""

    leases: Leases[object]
    caller: Caller
    take_place: Callable[[], Place]
    term: Term | None = None
    unused_s: float = 0.0

    def __contains__(self, name: object) -> bool:
        return name in self.leases

    def reserve(self) -> Callable[[], object]:
        return self.take_place().release

    def add(self, name: bytes, value: object, seconds: float, release: Callable[[], object]) -> None:
        self.leases.add(Lease(name, self.caller, value, seconds, release), self.term, self.unused_s)

    def use(self, name: bytes) -> AbstractContextManager[object]:
        return self.leases.use(name, self.caller)

    def end(self, name: bytes) -> None:
        self.leases.end(name)


class _Call:
    """The RpcHost. Raises Unauthorized, Overloaded and ConnectionLost."""

    def __init__(self, service: _Service, key: str, peer: Address, server: Address) -> None:
        self._service, self.cancellation = service, Cancellation()
        self.limits, self.store, self.secret = service.limits, service.database.store, service.secret
        self._term: Term | None = None  # in which it runs, on a node of a cluster
        is_local = is_loopback(peer[0])
        self._client = Client(
            service.admission,
            service.admission.programs,
            service.protocol,
            Origin(peer[0], is_remote=not is_local, is_own_user=is_local and not key and is_own_user(peer, server)),
            self.cancellation.cancel,
            is_one_request=True,
        )
        service.enter(self)
        try:
            caller = self._caller = self._client.log_in(key)
        except BaseException as error:
            self.close()
            if isinstance(error, Unauthorized) and not key and service.admission.keys.requires_key:
                raise Unauthorized(
                    "a key is needed, as the password or a bearer token; phantomdb keys add makes one"
                ) from None
            raise
        self.role, self.key_id = caller.role, "" if caller.key is None else caller.key.id

    def close(self) -> None:
        self._client.close()
        self._service.leave(self)

    # ---------------------------------------------------------------- leases

    @property
    def results(self) -> _CallersLeases:
        return self._counted(self._service.results, self._service.result_places)

    @property
    def snapshots(self) -> _CallersLeases:
        return self._counted(self._service.snapshots, self._service.snapshot_places)

    @property
    def transactions(self) -> _CallersLeases:
        leases, take_place = self._service.transactions, self._client.open_transaction
        return _CallersLeases(leases, self._caller, take_place, self._term, self.limits.lease_s_max)

    def _counted(self, leases: Leases[object], quota: Quota) -> _CallersLeases:
        return _CallersLeases(leases, self._caller, partial(quota.take, self._caller.is_reader))

    # ---------------------------------------------------------------- running

    def start(self, route: str, work: Callable[[], T], kind: RequestKind, transaction: bytes) -> Future[T]:
        service = self._service

        def admitted() -> T:
            self.cancellation.check()
            if service.host is not None:
                self._term = service.host.require(in_transaction=bool(transaction))
            return work()

        def run() -> T:
            try:
                return self._client.run(
                    route, admitted, self.cancellation, Kind(kind), lambda: transaction in service.transactions
                )
            except Exception as error:
                if isinstance(error, StatementCancelled) and service.is_closed:
                    raise ConnectionLost("the server is stopping") from None
                if not isinstance(error, PhantomError):
                    log.exception("request", extra={"facts": {"protocol": service.protocol, "route": route}})
                raise

        return service.threads.start(run)

    def open_session(self, database: str) -> Session:
        return self._client.open_session(self._service.database, database)

    @contextmanager
    def borrow_session(self, database: str) -> Iterator[Session]:
        pool = self._service.sessions
        session, idle = pool.lend(database, self._caller, self._service.protocol, self._client.origin.address)
        session.within = self.cancellation
        try:
            with Effects(None).of(session, self.cancellation):
                yield session
        finally:
            session.within = None
            pool.give_back(session, idle, is_sound=not self.cancellation.is_cancelled)

    # ---------------------------------------------------------------- the cluster

    def nodes(self) -> dict[int, str]:
        """Flight SQL is the one such protocol whose URL a node tells the others."""
        if self._service.host is None or (member := self._service.host.member) is None:
            return {}
        there = {*member.node.connected, member.replica} & {*member.node.raft.members.all}
        found = sorted(
            (location.replica != member.replica, location.flight, node_of(location.replica))
            for location in list(member.identity.locations.values())
            if location.flight and location.replica in there
        )
        return {node: url for _, url, node in found} if len(found) > 1 else {}

    def leader(self, hash_slot: int) -> int:
        if self._service.host is None or (member := self._service.host.member) is None:
            return 0
        return member.groups.leader(hash_slot)  # a group has the number of its first hash slot
