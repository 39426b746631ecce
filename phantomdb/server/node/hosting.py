"""The server as a plug-in's conversation sees it: the Host of query/frontends/interfaces.py."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Protocol, TypeVar

from phantomdb.core.errors import NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.locks import advisory
from phantomdb.core.storage.term import LOST
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.activity.messages import Tls
from phantomdb.query.errors import StatementCancelled, TooManyConnections, UndefinedDatabase
from phantomdb.query.monitoring.reports import of_all_nodes
from phantomdb.query.roles import Role
from phantomdb.query.state.partial_commits import note_partial_commit
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server._ext import run_change
from phantomdb.server.admission.authentication import LOCAL
from phantomdb.server.admission.client import Kind
from phantomdb.server.admission.local import require_admins_name
from phantomdb.server.cluster.request_term import Effects, needs
from phantomdb.server.scram import Exchange

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.query.catalog.objects import Database, RoleDefinition
    from phantomdb.query.frontends.interfaces import RequestKind, Scram
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.dispatcher import Dispatcher
    from phantomdb.server.node.server_state import ServerState

T = TypeVar("T")
_KINDS = {kind.value: kind for kind in Kind}
log = logging.getLogger("phantomdb.server")


class Line(Protocol):
    """The connection (hosted_peer.py)."""

    def send_when_read(self, data: bytes, running: Cancellation | None) -> None: ...
    def wake(self) -> None: ...
    def stop_waiting(self) -> None: ...
    def await_commit(self, done: Callable[[], object]) -> None: ...


class NodeHost:
    """Belongs to one connection, which has one session. In a cluster the end of a term costs that session its
    transaction, and ends it only if it loses advisory locks."""

    def __init__(
        self, server: ServerState, client: Client, line: Line, dispatcher: Dispatcher, tls: Tls, binding: bytes
    ) -> None:
        self._binding = binding  # of its TLS connection, or empty
        self._server, self._client, self._line, self._dispatcher, self._tls = server, client, line, dispatcher, tls
        self.begin, self.commit, self.rollback = dispatcher.begin, dispatcher.commit, dispatcher.rollback
        self.is_exposed = client.origin.is_remote and tls.cipher is None
        self.file_bytes_max = server.admission.options.file_bytes_max
        self._keys, self._is_replica = server.admission.keys, server.database.store.replica is not None
        self._generation = -1  # of the keys when the caller was last known
        self._user: str | None = None  # the name that the client has given, if its protocol has one
        self._session: Session | None = None
        self._running: Cancellation | None = None
        # A cancellation also counts before and between the runs of one request, as in a batch or after a brief wait.
        self._has_request = self._is_cancelled = False
        self.ending: PhantomError | None = None
        self._has_term = True  # False: the term of its last request is over
        self.has_locks_to_drop = False  # that has been found since the last drop_lost_locks()
        self._cut_short: Cancellation | None = None  # of the last request that the end of its term has cancelled
        self.is_remote_session = False  # its client is at another node
        member = None if server.host is None else server.host.member
        # It is in there while a request runs in its term. One that still waits to be let in can run in the next.
        self._working: set[object] = set() if member is None else member.working
        self._forget_term: Callable[[], object] = lambda: None

    # ---------------------------------------------------------------- the login

    @property
    def needs_key(self) -> bool:
        """False also for a stranger whom no key can help, and who is better told so than asked for one."""
        takes_keys = self._client.origin.password is not None or self._keys.requires_key or self._keys.local_secret
        return self._client.needs_key and bool(takes_keys)

    def password_scram(self, user: str) -> Exchange | None:
        self._user = user
        if self._client.origin.password is not None:  # the private port has one password for all
            return None
        self._require_node()  # a follower must know of the newest password
        role = self._server.database.queries.tables.catalogs.as_of(0).role(user)
        return Exchange(role, self._binding) if role is not None and role.password else None

    def scram(self, user: str) -> Exchange | None:
        takes_keys = self._client.origin.password is None
        return Exchange(None, self._binding) if takes_keys and self._keys.offers_scram(user) else None

    def log_in(self, key: str | Scram | None, *databases: str) -> Session:
        assert key is None or isinstance(key, str | Exchange)
        caller = self._client.log_in(key)
        self._require_node()
        if caller == LOCAL and self._user is not None:
            require_admins_name(self._user, self._server.database.queries.tables.catalogs)
        for name in databases:
            session = self._client.open_session(self._server.database, name)
            catalog = session.permanent_catalog()
            if (database := catalog.database(name)) is not None:
                if isinstance(key, Exchange) and key.role is not None and catalog.role(key.role.name) != key.role:
                    raise Unauthorized(f'role "{key.role.name}" has changed during the login; connect again')
                if database.grants is not None:
                    session.identity.rights.require("connect", database)
                self.begin_session(session)
                self._require_room(catalog.role(caller.role) if isinstance(caller.role, str) else None, database)
                return session
        raise UndefinedDatabase(f'database "{databases[0]}" does not exist; every server has "main"')

    def _require_room(self, role: RoleDefinition | None, database: Database) -> None:
        """Raises TooManyConnections if a CONNECTION LIMIT is exceeded. The session is listed already, so of two that
        come at once both may be refused, but never both let in. As in PostgreSQL, the admin has no limit."""
        session = self.session
        if (
            session.identity.role is Role.ADMIN
            or max(database.connection_limit, role.connection_limit if role else -1) < 0
        ):
            return
        others = [one for one in of_all_nodes(session.engine).sessions if one.protocol == self._client.protocol]
        if role is not None and 0 <= role.connection_limit < sum(one.login.role == role.name for one in others):
            raise TooManyConnections(f'too many connections for role "{role.name}"')
        if 0 <= database.connection_limit < sum(one.database == database.name for one in others):
            raise TooManyConnections(f'too many connections for database "{database.name}"')

    def begin_session(self, session: Session) -> Session:
        """Makes it the session of this connection, and returns it."""
        self._session = self._dispatcher.session = session
        session.backend.connect(self._client.protocol, self._client.origin.address, self.end)
        session.backend.wake, session.backend.tls = self._line.wake, None if self.is_remote_session else self._tls
        session.advisory_holder.on_loss = lambda: self.end(NotLeader(advisory.LOST))
        return session

    @property
    def session(self) -> Session:
        assert self._session is not None
        return self._session

    # ---------------------------------------------------------------- terms

    def _require_node(self) -> None:
        """Raises NotLeader if this node may not answer, or the session has lost advisory locks or temporary tables."""
        host, session = self._server.host, self._session
        if host is None:
            return
        in_transaction = session is not None and session.in_transaction
        term = host.require(in_transaction=in_transaction, defers_grant=in_transaction, is_taken=self.is_remote_session)
        if term is not self._dispatcher.term and term is not None:
            if session is not None and host.member is not None:
                host.member.carry_over(session)
            self._forget_term()
            self._dispatcher.term, self._forget_term = term, term.watch(partial(self._note_end_of, term))
        self._has_term = term is None or not term.is_over

    def _note_end_of(self, term: Term) -> None:
        self._has_term, running = False, self._running
        if (session := self._session) is None:
            return
        if running is not None and self in self._working and needs(term, session):
            self._cut_short = running
            running.cancel()
        if session.in_transaction or session.advisory_holder.is_lost:
            self.has_locks_to_drop = True
            self.wake()

    def drop_lost_locks(self) -> None:
        """Called between requests, so that nobody waits for the rows of an idle transaction that cannot commit."""
        self.has_locks_to_drop = False
        self.session.transaction_state.lose()
        if self.session.advisory_holder.is_lost:
            self.ending = self.ending or NotLeader(advisory.LOST)

    def _run_in(self, term: Term, work: Callable[[], T]) -> T:
        """Raises RetryableConflict in place of NotLeader, which would end a session that can go on in the next term."""
        session = self.session
        session.commits = effects = Effects(term)
        try:
            return work()
        except (NotLeader, StatementCancelled) as error:
            if isinstance(error, StatementCancelled) and (self._running is not self._cut_short or self.is_interrupted):
                raise
            failure = NotLeader(advisory.LOST) if session.advisory_holder.is_lost else RetryableConflict(LOST)
            if error.is_partly_committed or effects.are_any:
                note_partial_commit(failure)
            raise failure from None
        finally:
            session.commits = None

    # ---------------------------------------------------------------- requests

    def note_request(self, has_request: bool) -> None:
        """Called when a request begins or goes on, and when it has been answered."""
        if not self._has_request:
            self._is_cancelled = False
        self._has_request = has_request

    def run(self, route: str, work: Callable[[], T], kind: RequestKind = "statement") -> T:
        session, generation, running = self.session, self._keys.generation, Cancellation()

        def admitted() -> T:
            self._generation = generation
            self._require_node()
            running.check()
            self._working.add(self)
            try:
                result = work() if self._dispatcher.term is None else self._run_in(self._dispatcher.term, work)
            finally:
                self._working.discard(self)
            try:
                self._client.set_in_transaction(session.in_transaction)
            except Exception:  # there are too many
                session.rollback()
                raise
            return result

        session.within = self._running = running
        if self._client.is_closed or self.ending is not None or self._is_cancelled:  # interrupt() has come earlier
            running.cancel()
        try:
            is_key_checked = generation == self._generation  # the loop has looked at the keys since the request came
            return self._client.run(route, admitted, running, _KINDS[kind], self._may_hold_locks, is_key_checked)
        except Exception as error:
            self._note_failure(route, error)
            raise
        finally:
            session.within = self._running = None

    def after_call(self) -> None:
        """Called when a conversation has answered: a transaction may have ended outside of run()."""
        if self._session is not None and self._session.transaction_state.transaction is None:
            self._client.set_in_transaction(False)

    def _note_failure(self, route: str, error: Exception) -> None:
        """Called with the error of run(). Raises the connection's ending if that has cancelled the request."""
        if not isinstance(error, PhantomError):
            log.error("request", exc_info=error, extra={"facts": {"protocol": self._client.protocol, "route": route}})
            return
        self._is_cancelled = False
        if isinstance(error, StatementCancelled) and self.ending is not None:
            if error.is_partly_committed:
                note_partial_commit(self.ending)
            raise self.ending from None

    def _may_hold_locks(self) -> bool:
        return self._session is not None and (self._session.in_transaction or self._session.holds_state)

    # ---------------------------------------------------------------- in the loop's thread

    def rows(self) -> RowTransaction | None:
        """Returns those of the open transaction."""
        return None if self._session is None else self._session.transaction_state.rows

    def may_run_inline(self, *, after_waiting: bool = False) -> bool:
        """Whether the caller's key and the session's term are as they were at its last request, and this node is
        current. `after_waiting`: the dispatcher may yet see to the latter."""
        if self._generation != self._keys.generation or not self._has_term or self.ending is not None:
            return False
        return after_waiting or not self._is_replica or self._dispatcher.is_current()

    def commit_after(self, change: Callable[[], T | None], done: Callable[[], object]) -> T | None:
        result, transaction = run_change(self.session, change, ())
        if transaction is not None:
            if not self._dispatcher.commit_change(transaction):
                return None
            self._line.await_commit(done)
        return result

    # ---------------------------------------------------------------- the connection

    def send(self, data: bytes) -> None:
        self._line.send_when_read(data, self._running)

    def wake(self) -> None:
        self._line.wake()

    @property
    def is_interrupted(self) -> bool:
        """Whether the request has been cancelled, or the connection is to end."""
        return (self._has_request and self._is_cancelled) or self.ending is not None

    def interrupt(self) -> None:
        if self._has_request:
            self._is_cancelled = True
            self._line.stop_waiting()
        if (running := self._running) is not None:
            running.cancel()

    def end(self, reason: PhantomError) -> None:
        """Has the conversation ended with this error, as soon as its request has. Any thread may call this."""
        if self.ending is None:
            self.ending = reason
        self.interrupt()
        self.wake()

    def close(self) -> None:
        self._forget_term()
        if self._session is not None:
            self._session.advisory_holder.on_loss = None
            self._session.backend.close()
            with suppress(PhantomError):  # the database is closed
                self._session.close()
        self._client.set_in_transaction(False)
