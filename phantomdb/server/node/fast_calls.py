"""Decodes the calls of the node protocol that can run inline, for dispatcher.py, and encodes their answers.

    a statement that has run before    by its text, shape or number (statements.py): docs/internals/queries.md
    other calls                        find_one and update_one by _id, a key; the beginning and end of transactions

A call that may be slow, has to read a file or ends in an error gives up: its function returns None or raises one of
AT_ONCE_ERRORS, and nothing has happened.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Protocol, cast

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.support import limited
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.protocol.answers import Done, Message, Wire
from phantomdb.query._ext.rows.documents import STALE

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.embedded.transactions import Transaction
    from phantomdb.frontends.document.collection import Collection
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session
    from phantomdb.server._ext import FastAnswers
    from phantomdb.server.node.dispatcher import Dispatcher
    from phantomdb.server.node.placement import Placement
    from phantomdb.server.node.session_calls import SessionCalls
    from phantomdb.server.node.statements import Known, Statements

_CONTROL = frozenset(("BEGIN", "COMMIT", "ROLLBACK"))
_NO_PARAMETERS: list[object] = []
_Ending = Callable[[bool], Wire]  # ends a transaction that is committed or not, and gives the answer for the first
_Outcome = Wire | bool | None  # True: the answer follows when the call's commit has an outcome


class FastPeer(Protocol):
    """A connection, as far as inline calls are concerned."""

    fast: FastAnswers
    dispatcher: Dispatcher

    def commit(self, call: Message, transaction: KeyTransaction | TransactionCore, answer: Wire) -> bool: ...
    def commit_open(self, call: Message, core: TransactionCore, end: _Ending) -> bool: ...


class FastCalls:
    """Those of one connection. None of them runs before after_call() has been called."""

    _session: Session  # in which statements run

    def __init__(self, calls: SessionCalls, peer: FastPeer, placement: Placement, statements: Statements) -> None:
        self._calls, self._peer, self._placement, self._statements = calls, peer, placement, statements
        self._answers, self._dispatcher, self._store = peer.fast, peer.dispatcher, calls.database.store
        self._keys = KeySpace(self._store.engine, KV_PREFIX)
        self._controls: set[str] = set()  # the texts that have begun or ended a transaction
        self._scope: object = None  # in which the statements were learned
        self._state = 0  # of the session
        self._is_inside = False  # it is in a transaction
        self._answers.calls = {
            "sql": (self._sql, 1, 2),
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
        self._follow_scope(session)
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

    def _follow_scope(self, session: Session) -> None:
        if self._scope is not session.scope:  # the same texts may now mean something else
            self._scope = session.scope
            self._statements.forget()

    def learn(self, text: str, parameters: object, result: Result) -> None:
        """Called when a statement has run. A run with such parameters or constants may then be inline."""
        if result.tag in _CONTROL and text.upper() == result.tag:
            self._controls.add(text)
        else:
            self._follow_scope(self._calls.session)  # pipelined calls have no after_call() between them
            self._statements.learn(self._calls.sql, text, parameters, result)

    def is_brief(self, call: Message) -> bool:
        """Whether the call reads or changes rows, and may run inline."""
        statements = self._statements
        match call:
            case [_, "run", int(number), parameters] if 0 <= number < len(statements.texts):
                return statements.find(statements.texts[number], parameters) is not None
            case [_, "sql", str(text)] | [_, "sql", str(text), _]:
                return statements.find(text, call[3] if len(call) > 3 else _NO_PARAMETERS) is not None
            case [_, "documents", _, "find_one", *_] | [_, "kv", "get" | "put" | "delete", *_]:
                return not self._is_inside
        return False

    # ---------------------------------------------------------------- the calls; each takes its number first

    def _sql(self, number: int, text: object, parameters: object = _NO_PARAMETERS) -> _Outcome:
        return self._execute([number, "sql", text, parameters], text, None) if type(text) is str else None

    def _run(self, number: int, statement: object, parameters: object) -> _Outcome:
        if type(statement) is not int or not 0 <= statement < len(texts := self._statements.texts):
            return None
        return self._execute([number, "run", statement, parameters], texts[statement], statement)

    def _execute(self, call: Message, text: str, statement: int | None) -> _Outcome:
        """`statement`: the number by which the call has named the text."""
        if (found := self._statements.find(text, call[3])) is None:
            return self._control(call, text) if text in self._controls and call[3] == [] else None
        (known, values), session = found, self._session
        session.backend.query_text = text
        if known.is_read or self._is_inside:
            result = known.prepared.run_inline(session, values)
            return None if result is None else self._answer(known, result, text, statement)
        if (receipts := self._calls.receipts) is not None and receipts.has(call[0]):
            return None
        result, transaction = self._dispatcher.run_change(known.prepared.run_inline, session, values)
        if result is None:
            return None
        if transaction is not None:
            return self._peer.commit(call, transaction, self._answer(known, result, text, statement)) or None
        if known.prepared.direct is not None and (self._store.is_sharded or self._store.term.is_remote):
            return None  # it has found nothing to write, but the leader of its rows may know better
        return self._answer(known, result, text, statement)

    def _answer(self, known: Known, result: Result, text: str, statement: int | None) -> Wire:
        """As Rows.wire(). A text gets its number and its columns; a number the columns only if they are new."""
        if result.types is not known.stored_types:
            known.describe(result, self._statements.takes_json_text)
        rows = (
            None if known.names is None else (result.with_documents() if known.gives_documents else result).fetchall()
        )
        told, number = self._statements.columns, None
        has_columns = statement is None
        if has_columns:
            statement = number = self._statements.number_of(text)
        if statement is not None and told.setdefault(statement, known.columns) != known.columns:
            told[statement], has_columns = None, True  # its commit may yet fail, and the client then not get them
        names, types = (known.names, known.types) if has_columns else (None, None)
        answer = "rows", names, types, rows, result.tag, result.row_count, None, (), self._state, number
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

    def _control(self, call: Message, text: str) -> _Outcome:
        """BEGIN, COMMIT and ROLLBACK."""
        state, word, sql = self._calls.session.transaction_state, text.upper(), self._calls.sql
        if self._calls.inner is not None or state.after_commit or (state.rows is None) != (word == "BEGIN"):
            return None
        if word == "BEGIN":  # it changes nothing else
            self._dispatcher.begin(partial(sql.execute_stored, text))
            self._is_inside, self._state = True, self._calls.state
        elif (transaction := self._dispatcher.ending()) is None:
            return None
        elif word == "COMMIT" and transaction.core.write_count:
            return self._commit_writes(call, transaction, partial(self._end_block, call))
        else:
            sql.execute_stored(text)
            self.after_call()
        return self._controlled(call, word, list(map(str, sql.notices)))

    def _controlled(self, call: Message, tag: str, notices: list[str]) -> Wire:
        number = self._statements.number_of(call[2]) if call[1] == "sql" else None
        return "rows", None, None, None, tag, -1, None, notices, self._state, number

    def _commit_writes(self, call: Message, transaction: KeyTransaction, end: _Ending) -> _Outcome:
        """Begins the commit of the open transaction, which keeps its locks until the disk has it."""
        receipts = self._calls.receipts
        if self._store.is_sharded or self._store.term.is_remote or (receipts is not None and receipts.has(call[0])):
            return None
        if receipts is not None:  # without an answer, as from a thread: a client asks for the outcome of a commit
            receipts.add(call[0], transaction, cast("Wire", None))
        return self._peer.commit_open(call, transaction.core, end) or None

    def _end_block(self, call: Message, is_committed: bool) -> Wire:
        self._dispatcher.end(is_committed)
        self.after_call()
        return self._controlled(call, "COMMIT", [])

    def _documents(self, number: int, collection: object, method: object, arguments: object, named: object) -> _Outcome:
        cached = self._calls.collections.get(collection) if type(collection) is str else None
        if self._is_inside or cached is None or named or type(arguments) is not list:
            return None
        if method == "find_one" and len(arguments) == 1 and type(arguments[0]) is dict:
            document = cached._runner.find_by_id(arguments[0])
            return None if document is STALE else (Done.status, document)
        if method != "update_one" or len(arguments) != 2 or self._store.is_sharded or self._store.term.is_remote:
            return None
        if self._calls.receipts is not None and self._calls.receipts.has(number):
            return None
        result, transaction = self._dispatcher.run_change(limited, _update_by_id, cached, self._session, *arguments)
        if result is None or transaction is None:
            return None if result is None else (Done.status, result)
        call = [number, "documents", collection, method, arguments, {}]
        return self._peer.commit(call, transaction, (Done.status, result)) or None

    def _begin(
        self, _number: object, isolation: str = "serializable", turn: int | None = None, holds: bool = False
    ) -> Wire | None:
        if type(isolation) is not str or turn is not None or holds or self._is_inside:
            return None
        if self._store.term.is_remote:  # its snapshot lasts, and so needs a timestamp grant
            return None
        answer, inner = self._dispatcher.begin(partial(self._calls.call_begin, isolation)), self._calls.inner
        self._is_inside, self._answers.is_ready = True, inner is not None and inner.scope == self._scope
        self._session = self._dispatcher.session = inner or self._session
        return Done.status, answer.value

    def _commit(self, number: int) -> _Outcome:
        """Commits only a transaction that has no code to run afterwards."""
        if (transaction := self._calls.transaction) is None or self._session.transaction_state.after_commit:
            return None
        if self._dispatcher.ending() is None:
            return None
        if not transaction.core.write_count:
            return self._ended(self._calls.call_commit())
        return self._commit_writes([number, "commit"], transaction, partial(self._end_transaction, transaction))

    def _end_transaction(self, transaction: Transaction, is_committed: bool) -> Wire:
        self._calls.transaction = None
        transaction._release(is_committed)
        return self._ended(Done(transaction.commit_timestamp))

    def _rollback(self, _number: object) -> Wire | None:
        may_end = self._calls.transaction is not None and self._dispatcher.ending() is not None
        return self._ended(self._calls.call_rollback()) if may_end else None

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


def _update_by_id(collection: Collection, session: Session, filter_: dict[str, object], update: object) -> object:
    """The fast path of Collection.update_one() alone. None: nothing has happened."""
    from pymongo.results import UpdateResult

    from phantomdb.frontends.document.updates.compiler import fast_update

    if (fast := collection._runner.fast) is None or (change := fast_update(update)) is None:
        return None
    if (counts := fast.change_by_id(session, filter_, change.apply_plain)) is None:
        return None
    return UpdateResult({"n": counts[0], "nModified": counts[1], "ok": 1.0, "updatedExisting": counts[0] > 0}, True)
