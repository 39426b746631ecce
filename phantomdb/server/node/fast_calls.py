"""The calls of the node protocol that can run inline (dispatcher.py).

    a statement that has run before    as in PostgreSQL's protocol: docs/internals/queries.md
    other calls                        a document by its _id, a key; the beginning and end of transactions

A call that may be slow, has to read a file or ends in an error gives up: its function returns None or raises one of
AT_ONCE_ERRORS, and nothing has happened.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.rows.documents.rows import STALE
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core.query.fast.statements import Prepared
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.protocol.answers import Done, Message, Rows, Wire

if TYPE_CHECKING:
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.protocol._ext.fast_answers import FastAnswers
    from phantomdb.server.node.dispatcher import Dispatcher
    from phantomdb.server.node.placement import Placement
    from phantomdb.server.node.session_calls import SessionCalls

_CONTROL = frozenset(("BEGIN", "COMMIT", "ROLLBACK"))
_Outcome = Wire | bool | None  # True: the answer follows when the call's commit has an outcome


class FastPeer(Protocol):
    """A connection, as far as inline calls are concerned."""

    fast: FastAnswers
    dispatcher: Dispatcher

    def commit(self, call: Message, transaction: KeyTransaction | TransactionCore, answer: Wire) -> bool: ...


class FastCalls:
    """Those of one connection. None of them runs before after_call() has been called."""

    _session: Session  # in which statements run

    def __init__(self, calls: SessionCalls, peer: FastPeer, placement: Placement) -> None:
        self._calls, self._peer, self._placement = calls, peer, placement
        self._answers, self._dispatcher, self._store = peer.fast, peer.dispatcher, calls.database.store
        self._keys = KeySpace(self._store.engine, KV_PREFIX)
        self.statements: dict[int, Prepared | str] = {}  # by their numbers; a text controls the transaction
        self._texts: dict[int, str] = {}  # for current_query()
        self._scope: object = None  # in which these were learned
        self._state = 0  # of the session
        self._is_inside = False  # it is in a transaction
        self._answers.calls = {
            "run": (self._run, 2, 2),
            "documents": (self._documents, 4, 4),
            "kv": (self._key_value, 2, 3),
            "begin": (self._begin, 0, 3),
            "commit": (self._commit, 0, 0),
            "rollback": (self._rollback, 0, 0),
            "mark": (self._mark, 0, 0),
            "keep": (self._keep, 2, 2),
        }

    def after_call(self) -> None:
        """After a call, update the state that decides how the next may be answered."""
        calls, answers = self._calls, self._answers
        session, inner = calls.session, calls.inner
        if self._scope is not session.scope:  # the same texts may now mean something else
            self._scope = session.scope
            self.statements.clear()
        if isinstance(session.identity.role, str):  # the general path asks whether it may use keys and values
            answers.calls.pop("kv", None)
        self._state, answers.generation_checked = calls.state, calls.generation_checked
        self._session = self._dispatcher.session = inner or session
        self._dispatcher.term = self._placement.bound_term
        self._is_inside = inner is not None or session.in_transaction
        if not self._is_inside:
            calls.client.set_in_transaction(False)
        transaction = calls.transaction or session.transaction_state.transaction
        answers.is_ready = (
            session.engine.shortcuts.are_on
            and session.settings.only_executor is None
            and (inner is None or (inner.scope == session.scope and inner.settings.only_executor is None))
            and not (transaction and (transaction.is_holding or calls.has_lost_transaction))
        )  # the statements of one that holds may wait for locks

    def learn(self, number: int, text: str, parameters: object) -> None:
        """Called when a statement has run. A run with such parameters may then be inline, and has the same columns."""
        prepared: Prepared | None = self._calls.sql.cached(text, parameters) if type(parameters) is list else None
        if prepared is not None and prepared.may_run_inline:
            self.statements[number], self._texts[number] = prepared, text
        elif text in _CONTROL:
            self.statements[number] = text

    def is_brief(self, call: Message) -> bool:
        """Whether the call reads or changes rows, and may run inline."""
        match call:
            case [_, "run", int(number), _]:
                return isinstance(self.statements.get(number), Prepared)
            case [_, "documents", _, "find_one", *_] | [_, "kv", "get" | "put" | "delete", *_]:
                return not self._is_inside
        return False

    # ---------------------------------------------------------------- the calls; each takes its number first

    def _run(self, number: int, statement: object, parameters: object) -> _Outcome:
        if type(statement) is not int or type(parameters) is not list:
            return None
        if (prepared := self.statements.get(statement)) is None:
            return None
        if isinstance(prepared, str):
            return self._control(prepared)
        calls, direct = self._calls, prepared.direct
        self._session.backend.query_text = self._texts[statement]
        if self._is_inside or (direct is not None and direct.apply is None):
            result = prepared.run_inline(self._session, parameters)
            return None if result is None else self._answer(result)
        if calls.receipts is not None and calls.receipts.has(number):
            return None
        result, transaction = self._dispatcher.run_change(prepared.run_inline, self._session, parameters)
        if result is None:
            return None
        if transaction is not None:
            return self._peer.commit([number, "run", statement, parameters], transaction, self._answer(result)) or None
        if direct is not None and (self._store.is_sharded or self._store.term.is_remote):
            return None  # it has found nothing to write, but the leader of its rows may know better
        return self._answer(result)

    def _answer(self, result: Result) -> Wire:
        rows = result.fetchall() if result.has_rows else None
        answer = "rows", None, None, rows, result.tag, result.row_count, None, (), self._state, None  # as Rows.wire()
        if self._session.sequence_values and (taken := self._calls.take_values()):
            return *answer, None, taken
        return answer

    def _key_value(self, number: int, method: object, key: object, value: object = None) -> _Outcome:
        if self._is_inside or type(key) is not bytes:
            return None
        if method == "get" and value is None:
            return Done.status, self._keys.get(key)
        session, receipts = self._session, self._calls.receipts
        is_refused = not session.identity.may_write or session.transaction_state.is_declared_read_only
        if is_refused or (receipts is not None and receipts.has(number)):
            return None
        if method == "put" and type(value) is bytes and len(value) <= self._store.options.value_threshold_bytes:
            call, written = [number, "kv", method, key, value], value
        elif method == "delete" and value is None:
            call, written = [number, "kv", method, key], None
        else:
            return None
        core = TransactionCore(self._store.engine, True, 0, session.engine.transaction_bytes)
        keys = TransactionKeySpace(core, KV_PREFIX)
        if written is None:
            keys.delete(key)
        else:
            keys.put(key, written)
        return self._peer.commit(call, core, (Done.status, None)) or None

    def _control(self, text: str) -> Wire | None:
        """BEGIN, and the end of a transaction that has changed nothing."""
        session = self._calls.session
        state = session.transaction_state
        if (
            self._calls.inner is not None
            or state.is_failed
            or state.after_commit
            or (state.rows is None) != (text == "BEGIN")
            or (state.rows is not None and not _may_end_inline(state.rows.transaction))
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
            self._is_inside, self._state = True, self._calls.state
        else:
            self.after_call()
        return Rows(
            None,
            None,
            None,
            result.tag,
            result.row_count,
            notices=list(map(str, self._calls.sql.notices)),
            state=self._state,
        ).wire()

    def _documents(
        self, _number: object, collection: object, method: str, arguments: list[object], named: dict[str, object]
    ) -> Wire | None:
        cached = self._calls.collections.get(collection) if type(collection) is str else None
        if (
            self._is_inside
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
        if type(isolation) is not str or turn is not None or holds or self._is_inside:
            return None
        if self._store.term.is_remote:  # its snapshot lasts, and so needs a timestamp grant
            return None
        self._calls.client.set_in_transaction(True)  # as in _control()
        answer, inner = self._calls.call_begin(isolation), self._calls.inner
        self._is_inside, self._answers.is_ready = True, inner is not None and inner.scope == self._scope
        self._session = self._dispatcher.session = inner or self._session
        return Done.status, answer.value

    def _commit(self, _number: object) -> Wire | None:
        """Commits only a transaction that has changed nothing, and has no code to run afterwards."""
        if not _may_end_inline(self._calls.transaction) or self._session.transaction_state.after_commit:
            return None
        return self._ended(self._calls.call_commit())

    def _rollback(self, _number: object) -> Wire | None:
        return self._ended(self._calls.call_rollback()) if _may_end_inline(self._calls.transaction) else None

    def _mark(self, _number: object) -> Wire | None:
        return None if self._calls.inner is None else self._calls.call_mark().wire()

    def _keep(self, _number: object, values: object, replaces: object) -> Wire | None:
        """A client passes a connection on to another thread or task."""
        return self._calls.call_keep([], replaces=True).wire() if values == [] and replaces is True else None

    def _ended(self, answer: Done) -> Wire:
        """The part of after_call() that the end of a transaction by a call can change."""
        if self._calls.session.outlives_joined:  # its role and settings may be others now
            self.after_call()
        is_inside = self._is_inside = self._calls.session.transaction_state.rows is not None
        self._calls.client.set_in_transaction(is_inside)
        self._session = self._dispatcher.session = self._calls.session
        return Done.status, answer.value


def _may_end_inline(transaction: KeyTransaction | None) -> bool:
    """Whether it has changed nothing, and has no lock at another node: those must be free when its end is answered."""
    return transaction is not None and not transaction.core.write_count and transaction.holder.ends_without_request
