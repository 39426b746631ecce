"""One client: reads commands and writes answers.

hello, saslStart    greeting and login, at every node of a cluster
a command           runs on the leader, in the session of this connection or of a transaction
an error            is an answer with MongoDB's code; it ends the transaction
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import DocumentTooLarge
from phantomdb.frontends.document.pipelines import writes
from phantomdb.frontends.document.storage.sizes import limited_sizes
from phantomdb.frontends.document.values import Document
from phantomdb.frontends.document.watching import now
from phantomdb.frontends.document.wire import changes, collections, definitions, many, profile, server
from phantomdb.frontends.document.wire.cached_finds import CachedFinds
from phantomdb.frontends.document.wire.command import Command, session_of
from phantomdb.frontends.document.wire.context import Context
from phantomdb.frontends.document.wire.failures import AuthenticationFailed, CommandNotFound, failure
from phantomdb.frontends.document.wire.messages import Request, answer, answer_to_head, has_message, heartbeat, requests
from phantomdb.frontends.document.wire.shared import Shared
from phantomdb.plugin import Cancellation, CorruptionError, NotLeader, PhantomError, Role

if TYPE_CHECKING:
    from phantomdb.frontends.document.wire.node import Node
    from phantomdb.frontends.document.wire.sessions import ClientSession
    from phantomdb.plugin import Session

Run = Callable[[Context, Command], Document]
_COMMANDS: dict[str, Run] = {
    **collections.COMMANDS,
    **changes.COMMANDS,
    **many.COMMANDS,
    **definitions.COMMANDS,
    **profile.COMMANDS,
}
_READS = {"find", "count", "distinct", "explain", "listDatabases", "listCollections", "listIndexes", "validate"}
_READS |= {"collStats", "collstats", "dbStats", "dbstats", "dataSize", "datasize"}
_STATEMENTS = {"insert": "documents", "update": "updates", "delete": "deletes"}  # serverStatus counts each of them
_SESSION_ENDS = ("endSessions", "killSessions", "killAllSessions")
# They read no data, or end something, so they never wait for a turn.
_CONTROL = {
    *server.HELLOS,
    *_SESSION_ENDS,
    "buildInfo",
    "buildinfo",
    "saslStart",
    "ping",
    "refreshSessions",
    "logout",
    "killCursors",
    "commitTransaction",
    "abortTransaction",
}


class DocumentConnection:
    """One connection that speaks MongoDB's protocol. `login` returns the core session for a key, or for None."""

    def __init__(self, login: Callable[[str | None], Session], node: Node) -> None:
        self.is_open = True
        self._login, self._node, self._received = login, node, bytearray()
        self._context: Context | None = None  # None until the login
        self._running = Cancellation()  # cancels the running command
        self._awaited = self._running  # ... if its client waits for the answer
        self._has_client = True
        self._finds = CachedFinds()

    def receive(self, data: bytes) -> bytes:
        """Adds received bytes and returns the answer to the first message, or b"" if it is incomplete or needs none.
        While has_more is true, receive(b"") answers the next one. After CorruptionError or LimitExceeded the connection
        must be closed."""
        self._received += data
        request = next(requests(self._received), None)
        return b"" if request is None else self._answer(request)

    @property
    def has_more(self) -> bool:
        return has_message(self._received)

    @property
    def pending_bytes(self) -> int:
        """How much has arrived of a message that is not complete."""
        return 0 if self.has_more else len(self._received)

    def refusal(self, error: PhantomError) -> bytes:
        """The answer to a message that is too large to be read."""

        def refuse() -> bytes:
            raise DocumentTooLarge(str(error))

        try:
            return self._node.admit("unreadable", refuse, self._running, is_statement=False)
        except PhantomError as refused:
            return answer_to_head(self._received, failure(refused))

    def answer_at_once(self, data: bytes) -> bytes | None:
        """The answer to a cached find, or to a driver's heartbeat, which must not wait for other commands: a driver
        takes a late answer for the server's death. None: pass the bytes to receive()."""
        if self._received:
            return None
        if (
            self._context is not None
            and (reply := self._node.admit_at_once(partial(self._finds.answer, self._context, data))) is not None
        ):
            _shared(self._context).count("query")
            return reply
        found = heartbeat(data, server.HELLOS)
        return None if found is None else answer(found[0], server.hello(found[1], self._node.topology()))

    def interrupt(self) -> None:
        """Ends the running command with an error. Any thread may call it."""
        self._running.cancel()

    def end_input(self) -> None:
        """Called in any thread when the client has closed. Its writes with `w: 0` are still to run, as in MongoDB. A
        command that wants an answer is cancelled, and ends the connection."""
        self._has_client = False
        self._awaited.cancel()

    def close(self) -> None:
        """Cursors and transactions stay: they belong to the client's session, which other connections continue."""
        if self._context is not None:
            _shared(self._context).connections.discard(self)
        self.is_open, self._context = False, None

    # ---------------------------------------------------------------- answers

    def _answer(self, request: Request) -> bytes:
        command, self._running = None, Cancellation()
        if request.is_answered:
            self._awaited = self._running
            if not self._has_client:
                self.is_open = False
                return b""
        try:
            command = Command(document := request.document())
            is_statement = command.name not in _CONTROL
            reply = self._node.admit(
                "other" if is_statement and command.name not in _COMMANDS else command.name,
                lambda: answer(request, self._run(request, command, document)),
                self._running,
                is_statement=is_statement,
            )
        except (CorruptionError, MemoryError):
            raise
        except Exception as error:  # noqa: BLE001 - the client gets it
            reply = answer(request, failure(error, command))
        self._running = self._awaited = Cancellation()  # a cursor keeps the command's, and outlives the connection
        return reply if request.is_answered else b""

    def _run(self, request: Request, command: Command, document: Document) -> Document:
        match command.name:
            case name if name in server.HELLOS:
                return server.hello(name, self._node.topology(), is_load_balanced=bool(command.peek("loadBalanced")))
            case "buildInfo" | "buildinfo":
                return server.build_info()
            case "saslStart":
                return self._authenticate(command)
            case "refreshSessions" | "logout":
                return {"ok": 1.0}
        context = self._context or self._enter(None)
        engine, began_s = context.session.engine, time.monotonic()
        server.check_write_concern(command.copies, None if command.copies == 1 else self._node.topology())
        _shared(context).count(*_operations_of(command))
        try:
            with limited_sizes():
                reply = self._run_command(context, command)
        finally:
            _shared(context).watch()
        if command.is_find_one:
            self._finds.learn(request.message(), context.collection(command), f"{command.database}.{command.value}")
        if command.needs_disk:
            engine.store.sync()
        if profile.profiles_of(context):
            profile.note(context, command, document, time.monotonic() - began_s, self._node.has_keys)
        return {**reply, "operationTime": now(engine)}

    def _run_command(self, context: Context, command: Command) -> Document:
        if command.name == "ping":
            return {"ok": 1.0}
        if command.name == "serverStatus":
            return server.server_status(context, command, _shared(context))
        if command.name == "connectionStatus":
            return server.connection_status(context, has_keys=self._node.has_keys)
        if command.name in ("getCmdLineOpts", "getParameter"):
            return server.settings(command.name)
        if command.name in _SESSION_ENDS:
            return self._end_sessions(context, command)
        run = _COMMANDS.get(command.name)
        if run is None and not command.ends_transaction:
            raise CommandNotFound(f"no such command: '{command.name}'")
        if command.number is None or command.session is None:
            assert run is not None
            self._require_leader(context, command)
            return self._start(run, context, command)
        session = _shared(context).sessions.get(context.session.identity.user, command.session)
        with session.turn(self, self._running):
            try:
                goes_on = run is None or (command.is_in_transaction and not command.starts_transaction)
                self._node.require(reads_anywhere=False, in_transaction=goes_on)
            except NotLeader:
                session.abort()
                raise
            if run is None:
                return self._end_transaction(session, context, command, command.number)
            if command.is_in_transaction:
                return self._run_inside(session, context, command, run, command.number)
            return self._run_once(session, context, command, run, command.number)

    def _require_leader(self, context: Context, command: Command) -> None:
        """Raises NotLeader unless this node leads or a follower may answer. A cursor goes on at the node that has
        it."""
        numbers = (
            [command.value]
            if command.name == "getMore"
            else (command.peek("cursors") or [] if command.name == "killCursors" else [])
        )
        if not any(number in context.cursors for number in numbers):
            self._node.require(reads_anywhere=command.takes_follower and _only_reads(command))

    def _start(self, run: Run, context: Context, command: Command) -> Document:
        session = context.session
        session.name, session.within = command.database, self._running
        session.settings.statement_timeout_s = None if command.max_time_ms is None else command.max_time_ms / 1000
        if command.name == "getMore":  # it may only be waiting for changes
            return run(context, command)
        text = f"{command.value}.{command.name}" if isinstance(command.value, str) else command.name
        return session.backend.run(session, "documents", text, run, context, command)

    # ---------------------------------------------------------------- login

    def _authenticate(self, command: Command) -> Document:
        """Logs in with the mechanism PLAIN, where the password is a key of the server. May raise
        AuthenticationFailed."""
        if command.take("mechanism") != "PLAIN":
            raise AuthenticationFailed("use authMechanism=PLAIN with a key as password")
        key = bytes(command.take("payload", b"")).rpartition(b"\0")[2].decode()
        if not key:
            raise AuthenticationFailed("the password is empty: it must be a key")
        try:
            self._enter(key)
        except PhantomError as error:
            if error.retry:  # the key may be right
                raise
            raise AuthenticationFailed(str(error)) from None
        return {"conversationId": 1, "done": True, "payload": b"", "ok": 1.0}

    def _enter(self, key: str | None) -> Context:
        session = self._login(key)
        self._context = Context(session.another())
        self._finds = CachedFinds()  # they have the session of the earlier login
        _shared(self._context).add_connection(self)
        self._node.on_removal(_shared(self._context).end_user)
        return self._context

    # ---------------------------------------------------------------- sessions

    def _run_once(self, session: ClientSession, context: Context, command: Command, run: Run, number: int) -> Document:
        """Runs a retryable write: the driver sends it again with the same number if the answer is lost."""
        subject, options = command.subject(), command.all()
        context.session.name = command.database
        if command.max_time_ms is not None:  # for all its runs, and the waits between them
            self._running.deadline = time.monotonic() + command.max_time_ms / 1000

        def work() -> Document:
            command.give(options)  # after a conflict it runs again
            return self._start(run, context, command)

        return session.write(self._node, context, number, work, subject)

    def _run_inside(
        self, session: ClientSession, context: Context, command: Command, run: Run, number: int
    ) -> Document:
        """Runs a command in a client's transaction, which the first command begins and any error ends."""
        if command.starts_transaction:
            session.begin(self._node, Context(context.session.another()), number)
        inside = session.require(self._node, context, number)
        try:
            reply = self._start(run, inside, command)
        except BaseException:
            session.abort()
            raise
        if "writeErrors" in reply or reply.get("nErrors"):
            session.abort()
        return reply

    def _end_transaction(self, session: ClientSession, context: Context, command: Command, number: int) -> Document:
        if command.name == "commitTransaction":
            session.commit(self._node, context, number)
        else:
            session.require(self._node, context, number)
            session.abort()
        return {"ok": 1.0}

    def _end_sessions(self, context: Context, command: Command) -> Document:
        """Ends the transactions and cursors of the caller's sessions; killAllSessions those of any user."""
        users, identities = {context.session.identity.user}, {session_of(lsid) for lsid in command.value}
        if command.name == "killAllSessions":
            context.session.identity.require(Role.ADMIN, "end the sessions of others")
            users, identities = {entry["user"] for entry in command.value}, set()
        elif command.name == "endSessions" and not identities:
            return {"ok": 1.0}

        def is_meant(user: str, identity: bytes | None) -> bool:
            return (not users or user in users) and (not identities or identity in identities)

        _shared(context).sessions.kill(is_meant)
        context.cursors.kill(
            lambda _, cursor: cursor.client_session is not None and is_meant(cursor.user, cursor.client_session)
        )
        if command.name != "endSessions":  # a client that closes does not wait for an election
            self._node.require(reads_anywhere=False)
        return {"ok": 1.0}


def _shared(context: Context) -> Shared:
    return context.session.engine.shared(Shared, context.cursors)


def _operations_of(command: Command) -> tuple[str, int]:
    """Returns the kind and the number of a command's operations, for the opcounters of serverStatus."""
    if command.name in _STATEMENTS:
        statements = command.peek(_STATEMENTS[command.name])
        return command.name, len(statements) if isinstance(statements, list) else 1
    return {"find": "query", "getMore": "getmore"}.get(command.name, "command"), 1


def _only_reads(command: Command) -> bool:
    """Whether a follower can answer the command."""
    pipeline: object = command.peek("pipeline")
    return (command.name in _READS and not command.peek("tailable")) or (
        command.name == "aggregate"
        and isinstance(pipeline, list)
        and not (writes(pipeline) or any("$changeStream" in stage for stage in pipeline[:1]))
    )
