"""Runs the calls that protocol/calls.py declares, each in the session of its connection.

    [7, "sql", "SELECT name FROM item WHERE id = ?", [5]]
        ->  [7, "rows", ["name"], [[5]], [["cup"]], "SELECT", 1, ...]

`run` returns the answer without the call's number: a status and its fields. It is for a thread. The loop first tries
the calls of _INLINE by itself (_ext/fast_answers.pyx), and each raises WouldBlock before it does what needs a thread.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.support import is_inline, require_thread
from phantomdb.core.errors import (
    CommitUnknown,
    InvalidArgument,
    LimitExceeded,
    NotLeader,
    OwnSessionNeeded,
    PhantomError,
    RetryableConflict,
    SnapshotClosed,
    TransactionLost,
    WritesStopped,
)
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.term import LOST
from phantomdb.core.storage.transactions import ISOLATIONS, TransactionKeyValue
from phantomdb.core.support.stopping import thread
from phantomdb.core.version import __version__
from phantomdb.embedded.session_transactions import keys_in
from phantomdb.frontends.sql._ext import KnownStatement
from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.frontends.sql.statements import Shortcut, Statements
from phantomdb.protocol.answers import (
    MESSAGE_BYTES_MAX,
    VALUE_TAG,
    VERSION,
    Answer,
    Documents,
    Done,
    Failure,
    Message,
    Page,
    Rows,
    State,
    Subscribed,
    Wire,
    Written,
)
from phantomdb.protocol.calls import CALLS, checked
from phantomdb.protocol.errors import AnswerLost, Overloaded, Unauthorized, described
from phantomdb.protocol.types import type_to_wire
from phantomdb.protocol.values import unpacked
from phantomdb.query.errors import StatementCancelled, UndefinedCursor
from phantomdb.query.prepared.control import TAGS as CONTROL_TAGS
from phantomdb.query.result import Result
from phantomdb.query.roles import Role, role_named
from phantomdb.query.state.identity import require
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.values import Type, in_documents
from phantomdb.query.values.outputs import document_rows
from phantomdb.server._ext import StatementCalls
from phantomdb.server.admission.client import Kind
from phantomdb.server.cluster.request_term import Effects
from phantomdb.server.node import frontend_calls, routes, unreadable
from phantomdb.server.node.dispatcher import WRITES_MAX, Dispatcher
from phantomdb.server.node.paging import paged
from phantomdb.server.node.placement import Placement
from phantomdb.server.node.receipt_store import ReceiptStore
from phantomdb.server.node.receipts import Receipts, require_identity
from phantomdb.server.node.session_calls import SessionCalls
from phantomdb.server.node.sessions import Holder
from phantomdb.server.node.streams import Stream, opened

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
    from phantomdb.core.storage.term import Term
    from phantomdb.core.storage.timestamps import AsOf
    from phantomdb.query.state.settings import SettingsSnapshot
    from phantomdb.query.support.shortcuts import Reason
    from phantomdb.server._ext import FastAnswers
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.server_state import ServerState

PAGE_ROWS = 10_000  # in an answer; the rest waits for "next"
STREAM_BYTES = 2 << 20  # of Arrow data in a page
UPLOADED_CALL_BYTES_MAX = 2 << 30
FORMS_MAX = 256
_Form = tuple[tuple[Type, ...], list[list[object]], bool]
_CHANGING = frozenset(call.name for call in CALLS if call.may_write)  # these must take effect only once
_IN_BULK = ("many", "documents", "kv")  # these may be uploaded
# All other calls are statements.
_KINDS = dict.fromkeys(
    (
        "hello",
        "cluster",
        "private_port",
        "outcome",
        "commit",
        "rollback",
        "rollback_to",
        "forget",
        "item",
        "lend",
        "keep",
        "settings",
    ),
    Kind.CONTROL,
) | dict.fromkeys(
    ("load", "copy", "script", "import", "export", "database", "copy_database", "uploaded"), Kind.TRANSFER
)
_WITHOUT_SESSION = frozenset(call.name for call in CALLS if not call.needs_hello)
_STATEMENT = Kind.STATEMENT
_OF_TRANSACTIONS = ("begin", "commit", "rollback")
# The calls that the loop tries, each with its forms.
_INLINE = {
    name: [(len(call.arguments), call.plain) for call in CALLS if call.name == name]
    for name in ("sql", "run", "documents", "find", "kv", "mark", "keep", *_OF_TRANSACTIONS)
}
# What is counted when one of them has needed a thread.
_MISSED: dict[str, Reason] = dict.fromkeys(_INLINE.keys() - {"keep"}, "server_call")
_MISSED.update(sql="server_text", run="server_statement")
_BRIEF_READS, _BRIEF_CHANGES = ("find_one", "count_documents"), ("update_one", "delete_one")  # of a collection
_WITH_CURSORS = frozenset(("aggregate", "list_indexes", "list_search_indexes", "list_collections"))
_READS_OF_KEYS = frozenset(("get", "multi_get", "scan", "snapshot"))
# Methods of the database, and the role that each needs.
_DATABASE = {
    "stats": Role.READER,
    "sync": Role.WRITER,
    "flush": Role.ADMIN,
    "compact": Role.ADMIN,
    "verify": Role.ADMIN,
    "checkpoint": Role.ADMIN,
}


def _require_recent_client(version: int, fields: set[str]) -> None:
    """Raises InvalidArgument for a client of a release before 0.4.0. Python's of 0.3.0 speaks this version, but may
    repeat a SELECT that has written; only that client sends these three fields without "resends_sql"."""
    is_of_0_3 = fields >= {"resumes", "borrowed", "json_text"} and "resends_sql" not in fields
    if version < VERSION or is_of_0_3:
        raise InvalidArgument(
            f"this client is too old for PhantomDB {__version__}, which speaks version {VERSION} of the protocol: "
            "upgrade the client to 0.4.0 or later"
        )


class Connection(Holder, Protocol):
    """A connection, as far as its calls are concerned."""

    client: Client
    dispatcher: Dispatcher
    fast: FastAnswers
    message_bytes_max: int

    def admit(self) -> None: ...
    def hang_up(self) -> None: ...
    def between_calls(self, task: Callable[[], object]) -> None: ...


class Calls(StatementCalls, SessionCalls):
    """The calls of one connection; one runs at a time."""

    def __init__(self, server: ServerState, peer: Connection) -> None:
        StatementCalls.__init__(self, peer.fast)
        SessionCalls.__init__(self, server.database, peer.client, peer.dispatcher)
        self._server, self._peer = server, peer
        self._takes_arrow = self._takes_parts = False
        self.placement = Placement(server.host, self._end_with_term, self._goes_on)
        self._admitted: Cancellation | None = None  # of the running call, once a node of a cluster has let it in
        self._cut_short: Cancellation | None = None  # of the last call that the end of its term has cancelled
        self._settings: dict[str, str] = {}  # of the session, as the client knows them
        self._has_told_others = False  # the client may take other settings for those of the open transaction
        self._first_settings: SettingsSnapshot | None = None  # those of a new session
        self._forms: Bounded[int, _Form] = Bounded(FORMS_MAX)  # by id(): the results of one plan share their types
        self._scope: object = None  # of the session, if the statement cache is known to follow it
        self._generation = 0  # of the keys, at the last check of the client's
        self._keys: dict[bool, KeySpace | TransactionKeyValue] = {}  # that passed the checks, by whether to write
        self._results: dict[int, Iterator[Any]] = {}  # unfetched pages, by number
        self._streams: dict[int, Stream] = {}
        self._snapshots: dict[int, Snapshot] = {}
        self._numbers = itertools.count(1)
        self._identity: bytes | None = None  # of a session that another connection may resume
        self._window = 1
        self._is_fence_deferred = False  # hello has left it to the first call that may write
        self._by_name: dict[str, Callable[..., Answer]] = {
            name.removeprefix("call_"): getattr(self, name) for name in dir(self) if name.startswith("call_")
        }
        for name, forms in _INLINE.items():
            call = self._by_name[name]
            peer.fast.calls[name] = partial(self._begin_or_end, call) if name in _OF_TRANSACTIONS else call, forms

    def run(self, name: str, arguments: list[Any], number: Any = 0) -> Wire:
        """Raises any error of the database, and InvalidArgument if the arguments do not fit the call."""
        generation = self._server.admission.keys.generation  # before the key is checked
        if name == unreadable.NAME and arguments and isinstance(arguments[0], Exception):
            self.client.note(name, described(arguments[0])["code"], 0.0)
            raise arguments[0]
        # A repeated call may have taken effect, so it must not be refused.
        is_repeated = self.receipts is not None and self.receipts.has(number)
        kind = Kind.CONTROL if is_repeated else _KINDS.get(name, _STATEMENT)
        try:
            return self.client.run(
                name if name in self._by_name else "other",
                lambda: self._run(name, arguments, number, generation),
                self._interruption,
                kind,
                self.may_hold_locks,
            )
        finally:
            thread.check = None  # or the end of this connection would cancel whatever the thread runs next

    def _run(self, name: str, arguments: list[Any], number: Any, generation: int) -> Wire:
        if name != "hello" and name not in _WITHOUT_SESSION:
            shortcuts = self.session.engine.shortcuts
            if name in _MISSED:
                shortcuts.missed(_MISSED[name])
        self._generation, self._is_inner_used = generation, True
        self._keys.clear()
        for session in (self._session, self._inner):
            if session is not None:
                session.within = self._interruption
        checked(name, arguments)
        call = self._by_name[name]
        thread.check = self._interruption.check
        host = self._server.host
        if name == "hello":
            self.placement.greet(arguments[0])
        if name not in _WITHOUT_SESSION:
            self._require_node()
        is_lost = self.placement.bound_term is not None and self.has_lost_transaction
        try:
            if is_lost:
                self.refuse_in_lost_transaction(name)
            if self.receipts is not None and name in _CHANGING:
                if self._is_fence_deferred:
                    self._fence_for(name, arguments)
                is_repeated = self.receipts.has(number)
                answer = self.receipts.run(number, lambda: call(*arguments).wire(), self.failed)
                if is_repeated and answer[0] == Rows.status and (settings := Rows(*answer[1:]).settings) is not None:
                    self.sql.execute("RESET ALL")  # the call made them in the session that is gone
                    self._configure(settings)
            else:
                answer = call(*arguments).wire()
            self.take_values()  # those that this answer has no place for must not reach the session's next borrower
            return answer
        except (NotLeader, CommitUnknown, RetryableConflict, StatementCancelled) as error:
            self._drop_download()
            is_refusal = is_lost and isinstance(error, RetryableConflict) and not error.is_partly_committed
            if is_refusal or self._is_loss_of_transaction(error):
                raise TransactionLost(LOST) from None
            if isinstance(error, NotLeader) and host is not None:  # the term is over, or this node can only read
                raise host.named(error) from None
            raise
        except BaseException:
            self._drop_download()
            raise
        finally:
            self._download = self._admitted = None
            self.count_transaction(number)
            if self.placement.is_loose and self._session is not None and self.state & State.HOLDS_STATE:
                self.placement.bind()

    def failed(self, error: BaseException) -> Wire:
        """The answer that reports this error."""
        fields, taken = described(error) | {"state": self.state}, self.take_values()
        if taken and not isinstance(error, OwnSessionNeeded):  # after that the statement runs again
            fields["taken_values"] = taken
        return Failure(fields).wire()

    def after_call(self) -> None:
        """Notes what the next calls need to know of the session, if they are to run inline."""
        if (session := self._session) is None:
            return
        fast, inner = self._fast, self.inner
        if self._scope is not session.scope:
            self._scope = session.scope
            self._known.follow_scope()
        self._keys.clear()
        fast.session = self._dispatcher.session = inner or session
        fast.generation_checked, self._dispatcher.term = self._generation, self.placement.bound_term
        transaction = self.transaction or session.transaction_state.transaction
        self._state, fast.is_inside = None, transaction is not None
        if transaction is None:
            self.client.set_in_transaction(False)
        fast.is_ready = (
            session.engine.shortcuts.are_on
            and session.settings.only_executor is None
            and (inner is None or (inner.scope == session.scope and inner.settings.only_executor is None))
            and not (transaction and (transaction.is_holding or self.has_lost_transaction))
        )  # the statements of one that holds may wait for locks

    def _begin_or_end(self, call: Callable[..., Answer], *arguments: object) -> Answer:
        """Runs a call of _OF_TRANSACTIONS inline, with what follows each call in a thread."""
        answer = call(*arguments)
        if not self._fast.awaits_commit:
            if self.transaction is not None:
                self.count_transaction(None)
            self.after_call()
        return answer

    def is_brief(self, call: Message) -> bool:
        """Whether the call reads or changes rows, and may run inline."""
        match call:
            case [_, "run", int(number), parameters] if 0 <= number < len(self._texts):
                found = self._known.find(self._texts[number], parameters)
            case [_, "sql", str(text)] | [_, "sql", str(text), _]:
                found = self._known.find(text, call[3] if len(call) > 3 else ())
            case [_, "documents", _, "find_one", *_] | [_, "kv", "get" | "put" | "delete", *_]:
                return not self._fast.is_inside
            case _:
                return False
        return found is not None and found[0].run_at_once is not None and not found[0].is_control

    def expect(self) -> None:
        """Called before a call is handed to a thread, so that interrupt() ends it even before it has begun."""
        self._interruption = Cancellation()

    def interrupt(self) -> None:
        """Cancels the running call and closes the streams. Any thread may call this."""
        for stream in list(self._streams.values()):
            stream.close()
        self._interruption.cancel()

    # ---------------------------------------------------------------- terms

    def _require_node(self) -> None:
        """Raises NotLeader."""
        placement, host = self.placement, self._server.host
        before = placement.bound_term
        if self._session is None or self._session.pipeline is None:  # else its job confirms the leader afterwards
            placement.require(in_transaction=self.in_transaction)
        if placement.bound_term is None or self._session is None or host is None or host.member is None:
            return
        if placement.bound_term is not before:
            try:
                if before is not None:
                    self.lose_transaction()
                host.member.carry_over(self._session)
            except BaseException:
                self._end_with_term()
                raise
        self._admitted = self._interruption
        self._note_term()

    def _note_term(self) -> None:
        """Keeps the running call from committing after its term."""
        if self.receipts is not None and (term := self.placement.bound_term) is not None:
            self.receipts.effects = Effects(term)

    @property
    def _outlives_term(self) -> bool:
        """Whether the connection stays at a follower whose term ends. One that would lose nothing comes again unnoticed
        if it has a running call, in case this node is cut off, or if it belongs at the leader."""
        if self.receipts is None or self.receipts.is_fenced_off:
            return False
        if self.session.advisory_holder.is_lost or self._streams:
            return False
        if self.in_transaction or self.state or self._results or self._files or self._snapshots:
            return True
        return self._admitted is None and self.database.store.is_sharded

    def _goes_on(self, over: Term) -> bool:
        """Returns whether the session outlives a follower's term. Its transaction does not, and is rolled back at once,
        so that nobody waits for its rows. Any thread may call this."""
        running = self._admitted
        if not self._outlives_term:
            return False
        if self.in_transaction and not self.has_lost_transaction:
            if running is not None:
                self._cut_short = running
                running.cancel()
            self._peer.between_calls(partial(self._lose_transaction_of, over))
        return True

    def _lose_transaction_of(self, over: Term) -> None:
        if self.placement.bound_term is over:  # else a call has come first, and may have begun another
            self.lose_transaction()

    def _is_loss_of_transaction(self, error: PhantomError) -> bool:
        """Whether the error comes from the end of a follower's term, and costs only the call's transaction. A session
        that would lose nothing ends instead, and its receipt tells. Raises AnswerLost if the call has committed."""
        term, effects = self.placement.bound_term, None if self.receipts is None else self.receipts.effects
        if term is None or not term.is_remote or effects is None or self._is_fence_deferred:
            return False
        if isinstance(error, StatementCancelled):
            is_by_term = self._cut_short is self._interruption
        else:  # a follower may be refused before it hears of the election
            is_by_term = isinstance(error, NotLeader) or (term.is_over and isinstance(error, CommitUnknown))
        if not is_by_term:
            return False
        if not self._outlives_term:
            if not isinstance(error, NotLeader):  # which sends the client away itself
                self._end_with_term()
            return False
        self.lose_transaction()
        if effects.are_any and not isinstance(error, CommitUnknown):
            raise AnswerLost("the leader was lost when the call had taken effect, wholly or in part") from None
        return not isinstance(error, CommitUnknown)

    def end_unless_it_holds_state(self) -> None:
        """Called after a commit of unknown outcome. A client that comes again is fenced, and its receipt tells."""
        if not self.state:
            self._peer.hang_up()

    def _end_with_term(self) -> None:
        """A session ends with its leader's term, as if the server had died: every client knows what is lost then, and
        asks the next leader for the receipts of its calls. No answer may get out first."""
        self._peer.hang_up()
        self._interruption.cancel()

    def close(self) -> None:
        """Close everything, in reverse order of the lines below. An error is raised only after all steps have run."""
        with contextlib.ExitStack() as ends:
            ends.callback(self.client.set_in_transaction, False)
            ends.callback(self.placement.close)
            if self._identity is not None:
                ends.callback(self._server.sessions.leave, self._identity, self._peer)
            if self._session is not None:
                self._session.advisory_holder.on_loss = None
                ends.callback(self._session.close)
            if self.transaction is not None:
                ends.callback(self.transaction.rollback)
            for stream in self._streams.values():
                ends.callback(stream.close)
            for snapshot in self._snapshots.values():
                ends.callback(snapshot.close)
            ends.callback(self.close_files)
            self._results.clear()

    # ---------------------------------------------------------------- who asks

    def call_hello(self, greeting: dict[str, Any]) -> Answer:
        """Logs in, and begins or resumes a session. docs/reference/protocol.md has the fields."""
        _require_recent_client(greeting["version"], set(greeting))
        if self._session is not None:  # nothing would close the first session
            raise InvalidArgument("this connection already has a session; open another connection")
        role = self.client.log_in(str(greeting.get("key") or "")).role
        session = self.client.open_session(self.database, greeting.get("database") or "main", greeting.get("claims"))
        if (wanted := greeting.get("role")) is not None:
            session.identity.log_in_as(role := role_named(wanted))
            session.take_stored_settings()
        session.outlives_joined = greeting.get("one_session") is True
        self.sql, self._shortcuts = session.frontend("sql"), Statements(session)
        self._known = KnownStatements(self._shortcuts, self._dispatcher, self._after_control)
        self._session = session
        session.backend.connect(self.client.protocol, self.client.origin.address, lambda _: self._peer.hang_up())
        session.advisory_holder.on_loss = self._end_with_term
        self._takes_arrow, self._takes_parts = greeting.get("arrow") is True, greeting.get("parts") is True
        self._takes_json_text = greeting.get("json_text") is True
        self._first_settings, session.is_borrowed = session.settings.snapshot(), greeting.get("borrowed") is True
        self._configure(greeting.get("settings") or {})
        if (identity := greeting.get("session")) is not None:
            self._server.sessions.enter(identity, self._peer)
            self._identity, self._window = identity, greeting.get("window", 1)
            store, resumes = self.database.store, greeting.get("resumes", True)
            has_fence = role is not Role.READER and (
                store.is_attached or (store.replica is not None and not self.placement.is_only_at_leaders)
            )
            self._is_fence_deferred = has_fence and greeting.get("resends_sql") is True
            is_due = has_fence and resumes and not self._is_fence_deferred and self.placement.may_write
            self._take_receipts(self._fence(identity) if is_due else None)
            ReceiptStore.of(session.engine).sweep_if_due(self._server.submit)
        self._peer.admit()
        about = {"version": VERSION, "server": f"PhantomDB {__version__}", "role": str(role)}
        if "role" in greeting or "claims" in greeting:
            about["has_roles"] = True  # clients of 0.4.0 require it
        if self._peer.message_bytes_max != MESSAGE_BYTES_MAX:
            about["message_bytes_max"] = self._peer.message_bytes_max
        if self._server.host is not None and (member := self._server.host.member) is not None:
            about["nodes"] = member.clients()
            about["address"] = member.identity.locations[member.replica].client
            about["leader"] = getattr(member.identity.locations.get(member.leader), "client", None)
            if member.is_sharded:
                about["is_spread"] = True
            about["can_lend"] = about["routes_by_policies"] = True  # clients of 0.4.0 route less without these
            if identity is None:  # it may be asking about a silent node
                about["down"] = member.down()
        return Done(about)

    def _fence_for(self, name: str, arguments: list[Any]) -> None:
        """Fences the session and reads all its receipts, if this call may have written before. A mere read is spared
        that, since it takes a commit and an answer of each group. Raises NotLeader, Overloaded and CommitUnknown."""
        from phantomdb.frontends.sql.effects import may_write

        assert self._identity is not None
        if not self.placement.may_write:
            return
        match name, *arguments, ():
            case "sql", str(text), parameters, *_ if not self.in_transaction:
                is_needed = may_write(self.sql, text, parameters)
            case _:
                is_needed = True
        try:
            if is_needed:
                self._take_receipts(self._fence(self._identity))
        except NotLeader:
            raise
        except PhantomError as error:
            kind = Overloaded if error.retry else CommitUnknown  # the client sends it again
            raise kind(f"it is unknown whether this call has run before: {error}") from error
        self._is_fence_deferred = False

    def _fence(self, identity: bytes) -> bytes | None:
        require_identity(identity)
        return ReceiptStore.of(self.session.engine).fence(identity)

    def _take_receipts(self, fence: bytes | None) -> None:
        assert self._identity is not None
        self.receipts = Receipts(self.session, self._identity, self._window, fence=fence)
        self._fast.receipts = self.receipts.numbers
        self._note_term()

    def _configure(self, settings: dict[str, str]) -> None:
        for name, value in settings.items():
            if self.session.settings.values.get(name) != value:  # the role may lack the right to repeat a stored one
                self.sql.execute("SELECT set_config(?, ?, false)", (name, value))
        self._settings, self.session.has_run_set = dict(self.session.settings.values), False

    def call_outcome(self, session: bytes, number: int) -> Answer:
        """The commit timestamp of a call, also of a session whose connection was lost; nil if it was not committed."""
        store, sessions = ReceiptStore.of(self.session.engine), self._server.sessions
        sessions.end_other(session, self._peer)
        timestamp = store.outcome(session, number)
        if timestamp is None and self.database.stats()["writes_stopped"]:
            raise WritesStopped("a sync has failed: the outcome is known only when the database has been opened again")
        if timestamp is None and (fence := self._fence(session)) is not None:  # it may run at another node
            if session == self._identity:
                self._take_receipts(fence)
            timestamp = store.outcome(session, number)
        return Done(timestamp)

    def call_cluster(self, key: str, what: str, *arguments: object) -> Answer:
        """Answers a question of a node, which knows the cluster's name, or of an administrator. It needs no hello, and
        any node answers."""
        host = self._server.host
        if host is None:
            raise InvalidArgument("this server only serves programs on its own machine")
        if not host.is_node(what, arguments):
            require(self.client.identify(key).role, Role.ADMIN, "ask nodes")
        self._peer.admit()  # the answer may take longer than STRANGER_S
        return Done(host.asked(what, list(arguments)))

    def call_private_port(self, holder: int | None = None) -> Answer:
        """[port, password] for phantomdb.url(); it needs no hello. The folder's own server stays as long as this
        connection, and as the process `holder`."""
        if not self.client.origin.is_trusted:
            raise Unauthorized("only the folder's owner gets its private port, by the folder's socket")
        if holder is not None and holder <= 0:
            raise InvalidArgument("the holder must be the id of a process")
        port = self._server.private_port()
        if holder is not None:
            self._server.holders.add(holder)
        self._peer.admit()
        return Done([port.number, port.password])

    # ---------------------------------------------------------------- SQL

    def _execute_any(self, text: str, parameters: object) -> Result:
        """Runs a text in a thread, and learns its shortcut."""
        sql = self._frontend("sql")
        self._known.follow_scope()  # pipelined calls have no after_call() between them
        self._scope = None
        result: Result = sql.execute_stored(text, parameters)

        def known(shortcut: Shortcut) -> KnownStatement | None:
            # A change could not give up if the parsing of its json fails.
            is_refused = shortcut.is_change and self._form_of(result.types)[2]
            return None if is_refused else KnownStatement(shortcut, result.tag)

        is_control = result.tag in CONTROL_TAGS and ";" not in text.rstrip("; \n")
        self._known.learn(text, parameters, result.tag, self._shortcuts.split(text)[0] if is_control else None, known)
        return result

    def _after_control(self) -> None:
        """Called when the commit of an inline COMMIT has an outcome, before its answer is sent."""
        self.after_call()
        answer = self._fast.held
        assert isinstance(answer, Rows)
        self._report_session(answer)

    def call_many(self, text: str, rows: list[Any], has_result: bool = False) -> Answer:
        if has_result:
            return self._answered(self._frontend("sql").execute_each(text, rows))
        return Done(self._frontend("sql").execute_many(text, rows))

    def call_uploaded(self, number: int) -> Answer:
        """The call that an uploaded file has. A server with a lower limit of messages has it for these, too."""
        limit = self._peer.message_bytes_max
        limit = UPLOADED_CALL_BYTES_MAX if limit == MESSAGE_BYTES_MAX else limit
        with self._uploaded(number) as file:
            if (size := os.fstat(file.fileno()).st_size) > limit:
                raise LimitExceeded(f"a call may have {limit:,} bytes, and this one has {size:,}: send it in parts")
            call = unpacked(file.read())
        match call:
            case [_, str(name), *arguments] if name in _IN_BULK:
                checked(name, arguments)
                return self._by_name[name](*arguments)
        raise InvalidArgument(f"an uploaded call is one of {', '.join(_IN_BULK)}")

    def _form_of(self, types: tuple[Type, ...]) -> _Form:
        """Returns the types of a result, those of its answer, and whether its rows must become documents for that."""
        gives_documents = not self._takes_json_text and document_rows(types) is not None
        sent = map(in_documents, types) if gives_documents else types
        return self._forms.put(id(types), (types, list(map(type_to_wire, sent)), gives_documents))

    def _page(self, answer: Rows, result: Result) -> None:
        """Gives an answer the first page of the rows, and keeps the others."""
        if self._takes_arrow and (arrow := result.streams(PAGE_ROWS, STREAM_BYTES)) is not None:
            answer.row_count, streams = arrow
            answer.rows, answer.rest = next(streams), self._keep(streams)
        else:
            answer.rows, pages = paged(result.fetchmany, PAGE_ROWS)
            if pages is not None and len(result) > len(answer.rows):
                answer.rest = self._keep(pages)
            answer.row_count = result.row_count
        if answer.rest is not None and self.receipts is not None and self.receipts.has_written:
            answer.state |= int(State.HAS_WRITTEN)

    def _report_session(self, answer: Rows) -> None:
        """Gives an answer what its call has left in the session."""
        session = self.session
        answer.state = self._state = self.state
        if self.placement.has_new_routes():
            answer.state |= int(State.NEW_ROUTES)
        is_set = session.settings.values != self._settings or (session.outlives_joined and session.has_run_set)
        if is_set and not session.in_transaction:
            answer.settings = self._settings = dict(session.settings.values)
            session.has_run_set = False
        answer.taken_values, answer.transaction_settings = self.take_values(), self._transaction_settings()

    def _transaction_settings(self) -> dict[str, str] | None:
        """The settings of the open transaction while they are not the session's, and once more when they are again."""
        session, had_told = self.inner or self.session, self._has_told_others
        self._has_told_others = session.in_transaction and session.settings.values != self._settings
        return dict(session.settings.values) if self._has_told_others or (had_told and session.in_transaction) else None

    def call_rollback_to(self, mark: int) -> Answer:
        answer = super().call_rollback_to(mark)
        self._transaction_settings()  # the client goes back to those of the mark by itself
        return answer

    def call_route(self, text: str, parameters: Any, borrows: bool = False, by_policies: bool = False) -> Answer:
        """Tells the route of a statement: [its hashed parameters or nil, the node of each hash slot]. Unless the client
        `borrows` sessions, only a statement that leaves nothing in its session has one. `by_policies`: a third item is
        the hash slot that the session's policies name instead, or nil."""
        sql = self._frontend("sql")
        route = routes.of_statement(sql, text, parameters, may_leave_state=borrows) if parameters else None
        answer = self._routed(route)
        if by_policies:
            answer.value.append(None if route or not answer.value[1] else routes.by_policies(sql, text, parameters))
        return answer

    def call_collection_route(self, name: str, has_fields: bool = False) -> Answer:
        return self._routed(routes.of_collection(self.session, name, has_fields=has_fields))

    def _routed(self, route: routes.Route | None) -> Done:
        member = None if self._server.host is None else self._server.host.member
        return Done([None, []] if member is None or not member.is_sharded else [route, routes.leaders(member)])

    def call_lend(self, settings: dict[str, str], isolation: str | None) -> Answer:
        """Makes the session a borrowed one with these settings, and rolls back what BEGIN has begun. Answers with the
        last values of its sequences."""
        session = self.session
        assert self._first_settings is not None
        session.rollback()
        session.settings.restore(self._first_settings)
        if isolation is not None:
            self.call_isolation(isolation)
        self._configure(settings)
        session.is_borrowed = True
        return Done(self.take_values() or [])

    def call_settings(self) -> Answer:
        return Done(dict(self.session.settings.values))

    def call_isolation(self, level: str) -> Answer:
        """Set the isolation level for BEGIN and for single statements."""
        if level not in ISOLATIONS:
            raise InvalidArgument(f"isolation must be one of {ISOLATIONS}, not {level!r}")
        self.session.settings.default_isolation = level
        return Done()

    def _keep(self, pages: Iterator[object]) -> int:
        number = next(self._numbers)
        self._results[number] = pages
        return number

    def call_next(self, number: int) -> Answer:
        """The next page of a result."""
        pages = self._results.get(number)
        if pages is None:
            raise UndefinedCursor(f"this connection has no cursor {number}: it has ended or failed, or was another's")
        del self._results[number]  # after an error a generator would end, as if the result were whole
        if (page := next(pages, None)) is None:
            return Page([], False)
        self._results[number] = pages
        return Page(page, True)

    def call_forget(self, number: int) -> Answer:
        self._results.pop(number, None)
        return Done()

    # ---------------------------------------------------------------- other languages

    def call_graphql(self, text: str, variables: Any = None, operation: str | None = None) -> Answer:
        return Done(self._frontend("graphql").execute(text, variables, operation).json)

    def call_frontend(
        self, name: str, method: str, arguments: list[object], named: dict[str, object] | None = None
    ) -> Answer:
        """Any value travels as Rows, which also tell the client what the method has left in the session."""
        if (own := frontend_calls.own_call(name, method, arguments, named or {})) is not None:
            checked(*own)
            return self._by_name[own[0]](*own[1])
        self._frontend("sql").notices.clear()
        value = frontend_calls.call_method(self._frontend, name, method, arguments, named or {})
        if isinstance(value, Result):
            return self._answered(value)
        frontend_calls.require_sendable(value)
        answer = self._answered(Result(tag=VALUE_TAG))
        answer.rows = [[value]]
        return answer

    def call_documents(
        self, collection: str | None, method: str, arguments: list[object], named: dict[str, object]
    ) -> Answer:
        """A method of a collection, or of the database of documents, with PyMongo's arguments."""
        if collection is None or not (method in _BRIEF_READS or (method in _BRIEF_CHANGES and self.is_local)):
            require_thread()
        target = self._frontend("document") if collection is None else self._collection(collection)
        if not hasattr(type(target), method := sys.intern(method)):  # classes cache the lookups of such names
            raise InvalidArgument(
                f"{method} is a method of {'a collection' if collection is None else 'the database, nil'}"
            )
        result = getattr(target, method)(*arguments, **named)
        if method in _WITH_CURSORS:
            return self._pages(result)
        return Done(None if method == "create_collection" else result)

    def _collection(self, name: str) -> Any:
        """Outside transactions the same object is reused, because it caches its fast paths."""
        if self._fast.is_inside:
            require_thread()
        if self.transaction is not None:
            return self._frontend("document").collection(name)
        collection = self.collections.get(name)
        if collection is None:
            require_thread()
            collection = self.collections.put(name, self.session.frontend("document").collection(name))
        return collection

    def call_find(self, collection: str, arguments: dict[str, Any]) -> Answer:
        session, cursor = self.inner or self.session, self._collection(collection).find(**arguments)
        if is_inline():  # which is not shown as a statement
            return self._pages(iter(cursor))
        return session.backend.run(session, "documents", f"{collection}.find", lambda: self._pages(iter(cursor)))

    def call_explain(self, collection: str, arguments: dict[str, object]) -> Answer:
        target = self._frontend("document").collection(collection)
        return Done((target.aggregate if "pipeline" in arguments else target.find)(**arguments).explain())

    def _pages(self, documents: Iterator[object], count: int = 1000) -> Answer:
        page, pages = paged(lambda most: list(itertools.islice(documents, most)), count)
        return Documents(page, None if pages is None else self._keep(pages))

    # ---------------------------------------------------------------- keys and values

    def call_kv(self, method: str, *arguments: Any) -> Answer:
        writes = method not in _READS_OF_KEYS
        if (keys := self._keys.get(writes)) is None:
            session = self.inner or self.session
            if isinstance(session.identity.role, str) or (session.in_transaction and not self.is_local):
                require_thread()  # its rights are in the catalog; its keys may be at another node
            keys = self._keys[writes] = keys_in(session, Role.WRITER if writes else Role.READER)
        if method == "get":
            return Done(keys.get(arguments[0]))
        if method not in ("put", "delete") or len(arguments[-1]) > self.database.store.options.value_threshold_bytes:
            require_thread()
        if method == "get_for_update":
            if not isinstance(keys, TransactionKeyValue):
                raise InvalidArgument("get_for_update needs a transaction: send begin first")
            key, timeout_s = arguments
            return Done(keys.get_for_update(key, timeout_s=timeout_s))
        if isinstance(keys, TransactionKeyValue):
            if keys._core.write_count > WRITES_MAX:  # the next write may spill them
                require_thread()
        elif writes and (commits := self.session.commits) is not None:
            store = self.database.store
            core = TransactionCore(store.engine, True, 0, store.transaction_bytes)  # it reads nothing
            getattr(TransactionKeySpace(core, KV_PREFIX), sys.intern(method))(*arguments)
            if not commits.take(core, is_all=True):  # with the call's receipt
                core.commit()
            return Done()
        if method == "snapshot":
            number = next(self._numbers)
            self._snapshots[number] = snapshot = self.database.kv.snapshot_at(*arguments)
            return Done([number, snapshot.timestamp])
        return self._read(keys, method, arguments)

    def call_snapshot(self, number: int, method: str, *arguments: object) -> Answer:
        """Read keys and values from a snapshot."""
        if number not in self._snapshots:
            raise SnapshotClosed
        return self._read(self._snapshots[number], method, arguments)

    def _read(self, target: object, method: str, arguments: tuple[object, ...]) -> Answer:
        result = getattr(target, method)(*arguments)
        return self._pages(iter(result)) if method == "scan" else Done(result)

    # ---------------------------------------------------------------- subscriptions

    def call_subscribe(self, kind: str, *arguments: object) -> Answer:
        stream = opened(self.database, self.session, kind, arguments, takes_parts=self._takes_parts)
        number = next(self._numbers)
        self._streams[number] = stream
        return Subscribed(number, stream.about)

    def call_item(self, number: int, timeout_s: float) -> Answer:
        """The next item of a subscription, or none after the timeout; and whether the subscription has ended."""
        if number not in self._streams:
            raise InvalidArgument(f"this connection has no subscription {number}")
        return self._streams[number].item(timeout_s)

    # ---------------------------------------------------------------- the database

    def call_database(self, method: str, *arguments: object) -> Answer:
        self.session.identity.require(_DATABASE[method], method)
        return Done(getattr(self.database, method)(*arguments))

    def call_copy_database(self, as_of: AsOf = None) -> Answer:
        """The files of a copy of the database, as it is now or was at `as_of`, one after the other in a download."""
        self.session.identity.require(Role.ADMIN, "copy the database")
        sizes = []
        with (
            tempfile.TemporaryDirectory(dir=self.database.options.temporary_folder) as private,
            self._written() as (number, download),
        ):
            folder = Path(private, "copy")  # a checkpoint's folder gets the permissions of the database's
            self.database.checkpoint(folder, as_of=as_of, link=True)
            for path in sorted(folder.iterdir()):
                self._interruption.check()
                with path.open("rb") as file:
                    shutil.copyfileobj(file, download)
                    sizes.append((path.name, file.tell()))
                path.unlink()  # so that the disk never has all of it twice
        return Written(number, sizes)

    def call_access(self, role: str | None, schemas: list[str], routes: list[str]) -> Answer:
        """Reports the rights of roles, for `phantomdb access`."""
        import msgspec

        from phantomdb.server.users.report import access_report, assuming

        self.session.identity.require(Role.ADMIN, "review the rights of roles")
        options = assuming(self._server.admission.options, schemas, routes)
        return Done(msgspec.to_builtins(access_report(self.database, options, role)))

    def call_timestamp(self) -> Answer:
        _ = self.session
        return Done(self.database.timestamp)
