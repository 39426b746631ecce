"""Decides where the requests of one connection run, whatever their protocol.

    request --> inline, in the loop's thread --+--> the answer
                   ^                           +--> its commit, until a disk or a majority has it      changes.py
                   +-- a locked row  <---------+                                                       brief_waits.py
                   +-- a timestamp grant  <----+                                                       across_nodes.py
                                               '--> a job (requests/)

A thread and its admission cost about twice as much as a short statement, so none of these three waits takes one. The
connection is busy meanwhile. An inline run that gives up has had no effect, and the same request runs as a job.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.storage.transactions import end_commit, log_commit
from phantomdb.core.errors import CommitUnknown
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.storage.transactions import KeyTransaction

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.locks.holder import Blocker
    from phantomdb.core.storage.term import Term
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.server_state import ServerState

EXACT_LOCK_S, EXACT_STATEMENT_S = 1.0, 10.0  # shorter limits leave no time for a wait without a thread
WRITES_MAX = 1000  # of a transaction that the loop ends


class Line(Protocol):
    """A connection, which decodes requests and encodes answers. Methods are for the loop's thread unless they say
    otherwise."""

    def is_brief(self, request: bytes) -> bool:
        """Whether the request is one that may run inline."""

    def run_inline(self, request: bytes) -> bool:
        """Runs a request that has waited, and answers it unless it has begun a commit. False: it has given up."""

    def run_in_thread(self, request: bytes) -> None:
        """Hands a request that has waited to the pool."""

    def prepare_commit(self, transaction: KeyTransaction) -> bool:
        """Adds what the protocol commits with the session's transaction. False: that needs a thread."""

    def await_commit(self, done: Callable[[], object]) -> None:
        """Holds back the answer to the running request, whose commit has begun, and calls `done` before it is sent."""

    def note_outcome(self, error: Exception | None) -> None:
        """Answers the request whose commit has ended. Any thread may call this."""

    def answer_commit(self, error: Exception | None) -> None:
        """Does what note_outcome() does, in the loop's thread."""

    def commit_again(self) -> None:
        """Hands the request whose commit has been refused to the pool."""

    def hang_up(self) -> None: ...


class Dispatcher:
    """Methods are for the loop's thread. The connection keeps `session` and `term` up to date."""

    def __init__(self, server: ServerState, line: Line, client: Client) -> None:
        self._server, self._line, self._client = server, line, client
        self._store, self._across = server.database.store, server.across_nodes
        self._replica = self._store.replica
        self._member = None if server.host is None else server.host.member
        self.session: Session | None = None  # in which the next statement runs
        self.term: Term | None = None  # in which that session runs
        self.waiting: bytes | None = None  # the request that waits for a row or a grant
        self._has_grant = False  # the running request has one that was asked for after it came
        self._committing: tuple[TransactionCore, Callable[[bool], object]] | None = None  # by commit()

    # ---------------------------------------------------------------- inline

    def is_current(self) -> bool:
        """Whether this node has all commits that a statement can read without asking another node."""
        if self._replica is None:
            return True
        if self.term is not None and self.term.is_over:  # the session has to enter the next one first
            return False
        return bool(self._replica.strict_ts()) or self._has_leases(self._has_grant)

    def _has_leases(self, has_grant: bool) -> bool:
        if self.session is None or self._member is None:
            return False
        if has_grant and self.term is not None and self.term.leads:  # a majority has confirmed this leader: ReadIndex
            return not self.term.is_over and self._member.admits_under_lease
        state = self.session.transaction_state
        # A snapshot that lasts needs a grant, since later statements may read any group.
        if not has_grant and state.takes_lasting_snapshot:
            return False
        return self._member.has_leases(self.term, state.rows is not None, has_grant)

    # ---------------------------------------------------------------- rows and grants

    def wait(self, request: bytes) -> bool:
        """Lets a request that has got no answer inline wait for a row or a grant. Returns False if it needs a thread.

        It needs a grant for a snapshot that lasts, after each new entry of the root, and whenever the node has no
        lease. All requests of one round of the loop share their grant."""
        session = self.session
        if session is None:
            return False
        if (blocker := self._take_blocker()) is not None:
            self._server.soon(partial(self._server.brief_waits.add, self, blocker))
        elif self._across is not None and self._lacks_only_grant(session) and self._line.is_brief(request):
            self._across.await_tick(partial(self._run_with_grant, request))
        else:
            return False
        self.waiting = request
        return True

    def _lacks_only_grant(self, session: Session) -> bool:
        if _has_short_timeout(session):
            return False
        if self.is_current():  # at the leader, a session that has just arrived has yet to take its snapshot
            return session.transaction_state.takes_lasting_snapshot
        return self._has_leases(True)

    def _take_blocker(self) -> Blocker | None:
        """What a change has just met, if it may wait for that without a thread."""
        if (session := self.session) is None or (rows := session.transaction_state.rows) is None:
            return None
        blocker = rows.transaction.take_blocker()
        if blocker is None or session.settings.lock_timeout_s < EXACT_LOCK_S or _has_short_timeout(session):
            return None
        return blocker

    def _run_with_grant(self, request: bytes, has_grant: bool) -> None:
        # If it has taken a thread meanwhile, the grant is too old for a later request.
        if request is self.waiting and (blocker := self.run_again(has_grant)) is not None:
            self._server.brief_waits.add(self, blocker)

    def run_again(self, has_grant: bool = False) -> Blocker | None:
        """Runs the request that waits. Returns what is in its way now, or None if it waits no more."""
        if (request := self.waiting) is None:
            return None
        is_done, self._has_grant = False, has_grant
        try:
            is_done = self._line.run_inline(request)
        except WouldBlock:  # it needs another node, and so a thread
            pass
        except Exception:  # noqa: BLE001 - as in NodeServer: keep serving the others
            self.waiting = b""
            self._line.hang_up()
        self._has_grant = False
        if is_done:
            self.waiting = None
        elif (blocker := self._take_blocker()) is not None:
            return blocker
        else:
            self.take_thread()
        return None

    def take_thread(self) -> None:
        """Lets the request that waits, if any, go on in a thread."""
        request, self.waiting = self.waiting, None
        if request is not None:
            self._line.run_in_thread(request)

    # ---------------------------------------------------------------- commits

    def commit_change(self, transaction: KeyTransaction | TransactionCore) -> bool:
        """Begins the commit of the transaction that run_change() has given; the line gets its outcome. Returns False if
        that would have to wait, and has rolled the transaction back."""
        if isinstance(transaction, KeyTransaction):  # its locks last until the disk has it
            if (position := log_commit(transaction.core)) is not None:
                self._server.changes.begun.append((position, partial(self._end_soon, transaction)))
                return True
        elif self._across is not None and (self._store.term.is_remote or transaction.written_hash_slot() >= 0):
            if self._across.commit(transaction, self._note_routed, needs_grant=not self._has_grant):
                return True
        elif (position := transaction.begin_commit()) is not None:
            self._server.changes.begun.append((position, self._line.note_outcome))
            return True
        transaction.rollback()
        return False

    def _end_soon(self, transaction: KeyTransaction, error: Exception | None) -> None:
        def end() -> None:
            end_commit(transaction.core, error is None)
            transaction.rollback()
            self._line.answer_commit(error)

        self._server.soon(end)

    def _note_routed(self, error: Exception | None) -> None:
        if error is None or isinstance(error, CommitUnknown):
            (self._line.note_outcome if self._committing is None else self._note_open)(error)
        else:  # nothing is committed
            self._committing = None
            self._server.soon(self._line.commit_again)

    # ---------------------------------------------------------------- the session's own transaction

    def begin(self, start: Callable[[], object] | None = None) -> None:
        """Begins it by `start`, or else with the session's defaults. Raises Overloaded if there are too many."""
        assert self.session is not None
        self._client.set_in_transaction(True)
        try:
            (start or self.session.begin)()
        except BaseException:
            if self.session.transaction_state.is_owned:
                self.session.rollback()
            self._client.set_in_transaction(False)
            raise

    def ending(self) -> KeyTransaction | None:
        """The open transaction, if it may end inline. Locks at another node must be free when its end is answered."""
        if (session := self.session) is None or (rows := session.transaction_state.rows) is None:
            return None
        transaction = rows.transaction
        is_brief = transaction.core.write_count <= WRITES_MAX and transaction.holder.ends_without_request
        return transaction if is_brief and session.ends_at_once and not session.transaction_state.after_commit else None

    def rollback(self) -> bool:
        """False: it needs a thread, and nothing has happened."""
        if may_end := self.ending() is not None:
            self._end(False)
        return may_end

    def commit(self, done: Callable[[], object], end: Callable[[bool], object] | None = None) -> bool:
        """Commits it, or begins to: it then keeps its locks, and the line awaits the outcome with `done`. `end` ends a
        transaction that is not the session's to end, and is told whether it is committed. False as for rollback()."""
        if (transaction := self.ending()) is None:
            return False
        if not transaction.core.write_count:
            (end or self._end)(True)
        elif self._begin_commit(transaction, end or self._end):
            self._line.await_commit(done)
        else:
            return False
        return True

    def _end(self, is_committed: bool) -> None:
        """Undoes what is not committed, and releases the locks."""
        assert self.session is not None
        self.session.rollback(counts_as="commit" if is_committed else "rollback")
        self._client.set_in_transaction(False)

    def _begin_commit(self, transaction: KeyTransaction, end: Callable[[bool], object]) -> bool:
        if self.waiting is not None and not self._has_grant:  # the loop has handed over the commits of this round
            return False
        if not self._line.prepare_commit(transaction):
            return False
        core = transaction.core
        if (position := log_commit(core)) is not None:
            self._committing = core, end
            self._server.changes.begun.append((position, self._note_open))
            return True
        if self._across is None or (commit := self._across.prepare_local(core)) is None:
            return False
        self._committing = core, end
        self._across.commit_local(commit, self._note_routed, needs_grant=not self._has_grant)
        return True

    def _note_open(self, error: Exception | None) -> None:
        self._server.soon(partial(self.end_open, error))

    def end_open(self, error: Exception | None) -> None:
        """Ends the transaction of commit(), if there is one, and has the line answer."""
        if (committing := self._committing) is None:
            return
        self._committing = None
        try:
            end_commit(committing[0], error is None)
            committing[1](error is None)
        except Exception:  # a fault of ours; the client must not wait for ever
            self._line.hang_up()
            self._line.answer_commit(CommitUnknown())
            raise
        self._line.answer_commit(error)


def _has_short_timeout(session: Session) -> bool:
    return (session.settings.statement_timeout_s or EXACT_STATEMENT_S) < EXACT_STATEMENT_S
