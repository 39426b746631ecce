"""The fast path: calls that the loop's thread runs itself. It answers at once, or when the commit is on disk.

    a statement that has run before    a row or a few, also in a transaction; a change
    other calls                        a document by its _id, a key; the beginning and end of transactions

Handing a call to the pool costs several times as much as any of these. A call that may be slow, has to read a file or
ends in an error is left to the pool: the function here then returns None or raises one of AT_ONCE_ERRORS, and
nothing has happened.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.rows.documents.rows import STALE
from phantomdb.core.errors import CommitUnknown, PhantomError
from phantomdb.core.instance import KV_PREFIX
from phantomdb.core.query.fast.statements import Prepared
from phantomdb.protocol._ext.fast_changes import FastChanges
from phantomdb.protocol.answers import Done, Failure, Message, Rows, Wire
from phantomdb.protocol.errors import described
from phantomdb.protocol.values import codec
from phantomdb.server.node.changes import run_deferred
from phantomdb.server.node.receipt_store import PREFIX as RECEIPTS_PREFIX
from phantomdb.server.node.receipts import Receipts

if TYPE_CHECKING:
    from phantomdb.protocol._ext.fast_answers import FastAnswers
    from phantomdb.server.node.placement import Placement
    from phantomdb.server.node.server_state import ServerState
    from phantomdb.server.node.session_calls import SessionCalls

_CONTROL = frozenset(("BEGIN", "COMMIT", "ROLLBACK"))


class FastPeer(Protocol):
    """A connection, as far as begun commits are concerned."""

    def written(self, answer: Message) -> bytes: ...
    def finish(self, message: bytes) -> None: ...
    def hang_up(self) -> None: ...
    def run_again(self, call: Message) -> None: ...


class FastCalls:
    """The fast path of one connection."""

    def __init__(
        self, calls: SessionCalls, answers: FastAnswers, server: ServerState, peer: FastPeer, placement: Placement
    ) -> None:
        self._calls, self._answers, self._peer = calls, answers, peer
        self._store, self._placement = calls.database.store, placement
        self._changes = FastChanges(
            self._store.engine, self._answers, codec, peer, server.changes.begun, KV_PREFIX, RECEIPTS_PREFIX
        )
        if server.across_nodes is not None:
            self._changes.commit_routed, self._changes.routed_failed = server.across_nodes.commit, self._routed_failed
        self._session: Receipts | None = None  # those that fast changes write to
        self._scope: object = None  # the scope in which the statements were learned
        self._answers.calls = {
            "documents": (self._documents, 4, 4),
            "kv": (self._changes.key_value, 2, 3),
            "begin": (self._begin, 0, 3),
            "commit": (self._commit, 0, 0),
            "rollback": (self._rollback, 0, 0),
            "mark": (self._mark, 0, 0),
        }

    def after_call(self) -> None:
        """After a call, update the state that decides how the next may be answered."""
        calls, answers = self._calls, self._answers
        session, inner = calls.session, calls.inner
        if self._scope is not session.scope:  # the same texts may now mean something else
            self._scope = session.scope
            answers.forget()
        if calls.receipts is not None and calls.receipts is not self._session:
            self._session = calls.receipts
            self._changes.leave_receipts(*calls.receipts.session_state)
        self._changes.may_write = session.identity.may_write
        if isinstance(session.identity.role, str):  # the general path asks whether it may use keys and values
            answers.calls.pop("kv", None)
        answers.state, answers.generation_checked = calls.state, calls.generation_checked
        answers.term = self._placement.bound_term
        answers.has_leases = self._placement.has_leases if self._store.is_sharded else None
        answers.is_inside = inner is not None or session.in_transaction
        if not answers.is_inside:
            calls.client.set_in_transaction(False)
        transaction = calls.transaction or session.transaction_state.transaction
        answers.is_ready = (
            session.engine.shortcuts.are_on
            and session.settings.only_executor is None
            and (inner is None or (inner.scope == session.scope and inner.settings.only_executor is None))
            and not (transaction and transaction.is_holding)
        )  # its statements may wait for locks

    def learn(self, number: int, text: str, parameters: object) -> None:
        """Register a statement that has run, so that next time it may take the fast path."""
        if type(parameters) is not list:
            return
        fast: Prepared | None = self._calls.sql.cached(text, parameters)
        classes = None if fast is None or fast.is_exact else tuple(map(type, parameters))
        direct = None if fast is None or fast.policy_values is not None else fast.direct
        if fast is not None and direct is not None and direct.read is not None:
            counted = partial(direct.rows_inline, self._calls.session)
            self._answers.learn(number, classes, counted, direct.version_row, fast.tag, partial(self._inside, fast))
        elif fast is not None and direct is not None and direct.apply is not None:
            is_sharded = self._store.is_sharded and bool(fast.catalog.table(direct.table).spread_by)
            routed = number if is_sharded or self._store.term.is_remote else None
            self._answers.learn(number, classes, None, b"", "", partial(self._change, fast, routed))
        elif text in _CONTROL:
            self._answers.learn(number, classes, None, b"", "", partial(self._control, text))

    # ---------------------------------------------------------------- statements: (number of the call, parameters)

    def _inside(self, fast: Prepared, _number: object, parameters: list[object]) -> Wire | None:
        """In a transaction."""
        session = self._calls.inner or self._calls.session
        if self._store.term.is_remote and session.transaction_state.takes_lasting_snapshot:
            return None
        result = fast.run_inline(session, parameters)
        if result is None:
            return None
        rows = result.fetchall() if result.has_rows else None
        return Rows(None, None, rows, result.tag, result.row_count, state=self._answers.state).wire()

    def _change(
        self, change: Prepared, routed: int | None, number: object, parameters: list[object]
    ) -> Wire | bool | None:
        """`routed`: the statement's number, if other nodes may commit it. True: the answer comes as soon as the disk
        has the change."""
        answers = self._answers
        if answers.is_inside:
            return self._inside(change, number, parameters)
        if (receipts := self._calls.receipts) is not None and receipts.has(number):
            return None
        if (begun := run_deferred(self._calls.session, change, parameters)) is None:
            return None
        answer, transaction = begun
        if transaction is None and routed is not None:  # the leader of its rows may know better
            return None
        answer.state, answer.taken_values = answers.state, self._calls.take_values()
        if transaction is None:
            return answer.wire()
        if routed is None:
            return self._changes.begin(number, transaction, answer.wire())
        return self._changes.begin_routed(number, routed, parameters, transaction, answer.wire())

    def _routed_failed(self, call: Message, error: PhantomError) -> None:
        peer = self._peer
        if not isinstance(error, CommitUnknown):
            peer.run_again(call)
        else:
            if self._calls.receipts is not None:  # the client comes again, and its receipt tells
                peer.hang_up()
            peer.finish(peer.written([call[0], *Failure(described(error)).wire()]))

    def _control(self, text: str, _number: object, _parameters: list[object]) -> Wire | None:
        """BEGIN, and the end of a transaction that has changed nothing."""
        session = self._calls.session
        if (
            self._calls.inner is not None
            or session.transaction_state.is_failed
            or (session.transaction_state.rows is None) != (text == "BEGIN")
            or (
                session.transaction_state.rows is not None
                and session.transaction_state.rows.transaction.core.write_count
            )
        ):
            return None
        self._calls.client.set_in_transaction(True)  # if it raises, the general path refuses BEGIN
        try:
            result = self._calls.sql.execute(text)
        except BaseException:
            if text == "BEGIN" and session.in_transaction:
                session.rollback()
            raise
        if text == "BEGIN":  # it changes nothing else
            self._answers.is_inside, self._answers.state = True, self._calls.state
        else:
            self.after_call()
        return Rows(
            None,
            None,
            None,
            result.tag,
            result.row_count,
            notices=list(map(str, self._calls.sql.notices)),
            state=self._answers.state,
        ).wire()

    # ---------------------------------------------------------------- other calls: (number, arguments)

    def _documents(
        self, _number: object, collection: object, method: str, arguments: list[object], named: dict[str, object]
    ) -> Wire | None:
        cached = self._calls.collections.get(collection) if type(collection) is str else None
        if (
            self._answers.is_inside
            or method != "find_one"
            or cached is None
            or named
            or type(arguments) is not list
            or len(arguments) != 1
            or (type(arguments[0]) is not dict)
        ):
            return None
        document = cached._runner.find_by_id(arguments[0])
        return None if document is STALE else (Done.status, document)

    def _begin(
        self, _number: object, isolation: str = "serializable", turn: int | None = None, holds: bool = False
    ) -> Wire | None:
        if type(isolation) is not str or turn is not None or holds or self._answers.is_inside:
            return None
        if self._store.term.is_remote:  # its snapshot lasts, and so needs a timestamp grant
            return None
        self._calls.client.set_in_transaction(True)  # as in _control()
        answer, inner = self._calls.call_begin(isolation), self._calls.inner
        self._answers.is_inside, self._answers.is_ready = True, inner is not None and inner.scope == self._scope
        return Done.status, answer.value

    def _commit(self, _number: object) -> Wire | None:
        """Commits only a transaction that has changed nothing."""
        return None if self._has_changed() else self._ended(self._calls.call_commit())

    def _rollback(self, _number: object) -> Wire | None:
        return None if self._has_changed() else self._ended(self._calls.call_rollback())

    def _mark(self, _number: object) -> Wire | None:
        return None if self._calls.inner is None else self._calls.call_mark().wire()

    def _has_changed(self) -> bool:
        transaction = self._calls.transaction
        return transaction is None or transaction.core.write_count > 0 or transaction.core.routed is not None

    def _ended(self, answer: Done) -> Wire:
        """The part of after_call() that the end of a transaction by a call can change."""
        if self._calls.session.outlives_joined:  # its role and settings may be others now
            self.after_call()
        is_inside = self._answers.is_inside = self._calls.session.transaction_state.rows is not None
        self._calls.client.set_in_transaction(is_inside)
        return Done.status, answer.value
