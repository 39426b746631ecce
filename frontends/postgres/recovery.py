"""What a client is told when its session goes on, but the answers to its last requests are lost with another node.

    none of them can have committed, and no answer has begun   they run here; in a transaction they meet its loss
    none can have committed                                    each fails with 40001
    otherwise                                                  each fails with 08007

The session is then in a lost transaction if the client believes that it has one open, so that no statement which was
meant for that transaction runs outside.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import CommitUnknown, PhantomError, RetryableConflict
from phantomdb.core.storage.term import LOST
from phantomdb.frontends.postgres._ext import read_bind
from phantomdb.frontends.postgres.messages import INT32
from phantomdb.frontends.postgres.portals import definition_of

if TYPE_CHECKING:
    from phantomdb.frontends.postgres.backend import Backend
    from phantomdb.frontends.sql.statements import Statement, Statements
    from phantomdb.query.frontends.moving import Loss
    from phantomdb.query.sessions.session import Session

UNKNOWN = "the node that ran the request was lost; the request may have taken effect, wholly or in part"
_QUERY, _PARSE, _BIND, _EXECUTE, _COMPLETE = b"QPBEC"
_ENDS_REQUEST, _IS_ANSWERED = b"QSF", b"QSFPBDEC"


class _Message(NamedTuple):
    letter: int
    body: bytes
    start: int
    end: int


class _Request(NamedTuple):
    is_whole: bool  # ReadyForQuery is due
    leaves_transaction: bool


def _messages(data: bytes) -> Iterator[_Message]:
    """Yields the whole messages with which the bytes begin."""
    at = 0
    while at + 5 <= len(data) and at + 5 <= (end := at + 1 + INT32.unpack_from(data, at + 1)[0]) <= len(data):
        yield _Message(data[at], data[at + 5 : end], at, end)
        at = end


def in_place_of_completion(answer: bytes, error: bytes) -> bytes | None:
    """Returns the answer with an ErrorResponse for its last CommandComplete, or None if it has none."""
    last = [message for message in _messages(answer) if message.letter == _COMPLETE][-1:]
    return answer[: last[0].start] + error + answer[last[0].end :] if last else None


class _Unanswered:
    """Follows the client's transaction through messages that are not run. `size` is that of the whole ones."""

    def __init__(self, sql: Statements, loss: Loss) -> None:
        self._sql = sql
        self._is_open = self._is_surely_open = loss.in_transaction
        self._parsed: dict[bytes, bytes] = {}  # texts by name, as the next
        self._bound: dict[bytes, bytes | None] = {}
        self.requests: list[_Request] = []
        self.may_have_committed, self.size = False, 0
        for message in _messages(loss.unanswered):
            self.size = message.end
            if message.letter in _IS_ANSWERED:
                self._read(message)
                if self.requests and not self.requests[-1].is_whole:
                    self.requests.pop()
                self.requests.append(_Request(message.letter in _ENDS_REQUEST, self._is_open))

    def _read(self, message: _Message) -> None:
        first, _, rest = message.body.partition(b"\0")
        if message.letter == _QUERY:
            self._follow(first)
        elif message.letter == _PARSE:
            self._parsed[first] = rest.partition(b"\0")[0]
        elif message.letter == _BIND and (fields := read_bind(message.body)) is not None:
            definition = definition_of(self._sql.prepared.get(fields[1].decode(errors="replace")))
            self._bound[first] = self._parsed.get(fields[1], None if definition is None else definition.text.encode())
        elif message.letter == _EXECUTE:
            self._follow(self._bound.get(first))

    def _follow(self, text: bytes | None) -> None:
        """None stands for a text that only the other node has known."""
        try:
            statements: list[Statement] | None = None if text is None else self._sql.split(text.decode())
        except (PhantomError, ValueError):
            statements = None
        self.may_have_committed |= statements is None
        for statement in statements or ():
            if statement.word in ("BEGIN", "START"):
                self._is_open = self._is_surely_open = True
            elif statement.word in ("COMMIT", "END"):
                self.may_have_committed, self._is_open = True, False
            elif statement.word in ("ROLLBACK", "ABORT"):
                self._is_open &= not {"TO", "CHAIN"}.isdisjoint(statement.text.upper().split())
                self._is_surely_open = False
            elif not self._is_surely_open:
                self.may_have_committed = True


def recover(backend: Backend, loss: Loss, run: Callable[[Callable[[], None]], None]) -> bytes:
    """Answers the requests that must not run again, and returns the client's bytes that are left to handle. `run`
    passes work through the host."""
    session, unanswered = backend.sql.session, _Unanswered(backend.sql, loss)
    if not (unanswered.may_have_committed or loss.is_partly_answered):
        run(partial(_leave_transaction, session, is_open=loss.in_transaction))
        return loss.unanswered
    error = CommitUnknown(UNKNOWN) if unanswered.may_have_committed else RetryableConflict(LOST)
    for request in unanswered.requests:
        run(partial(_leave_transaction, session, is_open=request.leaves_transaction))
        backend.refuse_request(error, is_whole=request.is_whole)
    return loss.unanswered[unanswered.size :]


def last_error(backend: Backend, loss: Loss, error: PhantomError) -> PhantomError:
    """Returns what ends a session that `error` keeps from recovering. Most errors would say that nothing was done."""
    return CommitUnknown(f"{UNKNOWN}; {error}") if _Unanswered(backend.sql, loss).may_have_committed else error


def _leave_transaction(session: Session, *, is_open: bool) -> None:
    if not is_open:
        session.rollback(counts_as="nothing")
    elif not session.in_transaction:
        session.begin()
        session.transaction_state.lose(in_any_term=True)
