"""Sessions as others see them, under the numbers that PostgreSQL calls process ids."""

from __future__ import annotations

import itertools
import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar
from weakref import WeakValueDictionary, ref

from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.query._ext.state import BackendRuns
from phantomdb.query.activity.history import TEXT_MAX, History, Statement, Watched
from phantomdb.query.errors import FeatureNotSupported, SessionTerminated, StatementCancelled
from phantomdb.query.support.budgets import explained
from phantomdb.query.support.cancellation import Cancellation

if TYPE_CHECKING:
    from phantomdb.query.activity.messages import Nodes, Reset, Tls
    from phantomdb.query.notifications.hub import Listener

T = TypeVar("T")
# A random start keeps the numbers of a cluster's nodes apart, and those of a process and its successor.
_numbers = itertools.count(int.from_bytes(os.urandom(4), "big"))
_LARGEST = (1 << 31) - 1
UNNAMED = "(a change of keys)"


class Backends:
    """The backends of one database in this process."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._by_number: WeakValueDictionary[int, Backend] = WeakValueDictionary()
        self.history = History()
        self.resets: dict[int, Reset] = {}  # the last pg_stat_reset(), by the id of the database
        self.nodes: Nodes | None = None  # of a cluster
        self.processes: Nodes | None = None  # of this node, if it has workers
        self.connections_max: int | None = None  # of a server

    def add(self, backend: Backend) -> None:
        with self._mutex:
            self._by_number[backend.number] = backend

    def remove(self, backend: Backend) -> None:
        with self._mutex:
            del self._by_number[backend.number]

    def get(self, number: int) -> Backend | None:
        return self._by_number.get(number)

    def all(self) -> list[Backend]:
        with self._mutex:
            return list(self._by_number.values())


class Backend(BackendRuns):
    """One session as other threads see it. It belongs to the thread of its session; other threads may only read its
    fields and call signal()."""

    unlifted = ""  # the client's text, while a statement runs that has parameters in place of its constants

    # A server sets these. Any thread may call `end`, which ends the connection and with it the transaction, and `wake`,
    # which says that `listener` may have more; only a protocol that can tell its client things unasked has `wake`.
    protocol, address = "embedded", ""
    tls: Tls | None = None  # None: the protocol does not tell
    trace_parent = ""  # the header of that name
    is_connected = False  # it is listed while it is idle, too
    is_remote_session = False  # its client is connected to another node, whose backend has the same number
    is_away = False  # the session is at another node for now, and is listed there
    end: Callable[[PhantomError], object] | None = None
    wake: Callable[[], None] | None = None
    listener: Listener | None = None  # from the first LISTEN on

    is_user = False  # it has the claims of an application's user
    subject = ""  # which user that is

    def __init__(self, session: Watched, backends: Backends) -> None:
        BackendRuns.__init__(self, backends.history, Cancellation)
        self.number, self.started_s = next(_numbers) % _LARGEST + 1, time.time()
        self._sessions = [ref(session)]
        self.all = backends
        self.all.add(self)

    @staticmethod
    def counted_text(language: str, text: str) -> str:
        """The text under which all statements are counted that differ from this one only in their constants."""
        from phantomdb.query.activity.texts import normalized

        return normalized(language, text[:TEXT_MAX])

    def connect(self, protocol: str, address: str | None, end: Callable[[PhantomError], object] | None = None) -> None:
        """Marks the backend as that of a client's connection, until close()."""
        self.protocol, self.address, self.end, self.is_connected = protocol, address or "", end, True

    def become_remote_session(self, number: int, started_s: float) -> None:
        """Makes the backend stand for that of another node."""
        self.all.remove(self)
        self.number, self.started_s, self.is_remote_session, self.is_away = number, started_s, True, True
        self.all.add(self)

    def require_own_node(self) -> None:
        """Called before a file of the server is used. A remote session has other files: raises FeatureNotSupported."""
        if self.is_remote_session:
            raise FeatureNotSupported(
                "files of the server in a transaction that has gone to the node of its rows; use the file in the "
                "transaction's first statement, or SET phantomdb.routing = off before it"
            )

    def subscribe(self, parent: Backend, language: str, text: str, end: Callable[[PhantomError], object]) -> None:
        """Marks the backend as that of a subscription which the client of `parent` has begun, until close()."""
        self.connect(parent.protocol, parent.address, end)
        self.subject, self.last = parent.subject, Statement(language, text, Cancellation(), None)

    def shared_with(self, session: Watched) -> Backend:
        """Adds the session in which the client's transaction runs, and returns this backend for it."""
        self._sessions = [self._sessions[0], ref(session)]
        return self

    @property
    def sessions(self) -> list[Watched]:
        return [session for reference in self._sessions if (session := reference()) is not None]

    def close(self) -> None:
        self.is_connected, self.end, self.wake = False, None, None
        if self.listener is not None:
            self.listener.close()

    # ---------------------------------------------------------------- statements

    def _note_error(self, statement: Statement, error: BaseException) -> None:
        """Raises SessionTerminated if that is why the statement was cancelled."""
        if self.is_terminated and isinstance(error, StatementCancelled):
            statement.error = SessionTerminated.code
            raise SessionTerminated from None
        statement.error = code_of(error)

    def repeat(self, session: Watched, count: int, function: Callable[[], T]) -> T:
        """Does run() for the further attempts at a call whose commit has met a conflict after its statements had ended.
        `count` is the backend's count before the first attempt."""

        def marked() -> T:
            assert self.statement is not None
            self.statement.is_repeated = self.count != count
            return function()

        if self.count != count and self.fast_text is not None:
            return self.run(session, self.fast_language, self.fast_text, marked)
        if self.count != count and self.last is not None:
            return self.run(session, self.last.language, self.last.text, marked)
        return self.run(session, "", UNNAMED, marked)

    def note_in_full(
        self, session: Watched, language: str, text: str, began_s: float, duration_s: float, rows: int
    ) -> None:
        """Counts a fast statement that is to be logged or traced, or has asked groups. `began_s` is a time of
        time.perf_counter()."""
        statement = Statement(language, text, Cancellation(), None)
        statement.clock_s = began_s
        statement.started_s, statement.duration_s, statement.rows = time.time() - duration_s, duration_s, rows
        self.last, self.fast_text = statement, None
        self.count += 1
        with suppress(Exception):  # a server would take it for a statement without effect
            self.history.note(statement, session, self)

    def _note_inner_in_full(
        self, session: Watched, language: str, text: str, duration_s: float, rows: int, error: Exception | None
    ) -> None:
        """Counts an inner statement that is to be logged or traced. One that ends in a conflict is not counted: the
        statement around it runs again."""
        if error is not None and (isinstance(error, RetryableConflict) or not isinstance(error, PhantomError)):
            return
        statement = Statement(language, text, Cancellation(), None)
        statement.started_s, statement.duration_s, statement.rows = time.time() - duration_s, duration_s, rows
        statement.error = "" if error is None else code_of(error)
        self.history.note(statement, session, self)

    @property
    def last_text(self) -> str:
        return (self.sent or self.fast_text or ("" if self.last is None else self.last.text))[:TEXT_MAX]

    def note_elsewhere(self, language: str, text: str) -> None:
        """Shows a statement that has just ended at another node as the last one."""
        self.last, self.fast_text, self.sent = Statement(language, text, Cancellation(), None), None, ""

    def note_inner_definition(self, text: str) -> None:
        """Records a definition that a routine runs, since the log must tell whether the statement has changed
        rights."""
        if (statement := self.statement) is not None:
            statement.inner_definitions = statement.inner_definitions or set()
            statement.inner_definitions.add(text[:TEXT_MAX])

    def note_rows(self, count: int) -> None:
        """Records the number of rows of a statement whose outcome is not a Result."""
        if self.statement is not None:
            self.statement.rows = count

    def note_failure(self, session: Watched, language: str, text: str, code: str) -> None:
        """Counts a failure outside of a statement, such as a text that cannot be parsed, or a commit."""
        if self.statement is None:
            statement = self.begin(session, language, text)
            statement.error = code
            self.finish(session, statement)
        elif self.program_depth >= 0:
            statement = Statement(language, text, Cancellation(), None)
            statement.error = code
            self.history.note(statement, session, self)

    # ---------------------------------------------------------------- signals

    def signal(self, *, ends: bool) -> None:
        """Cancels the statement that runs; `ends`: also the transaction and the locks. Any thread may call this."""
        statement, end, sessions = self.statement, self.end, self.sessions
        # A client of ours would send its call again after a lost connection, so a statement gets the error instead.
        if ends and end is not None and (statement is None or self.wake is not None):
            end(SessionTerminated())
            return
        if ends and (
            statement is not None or any(one.in_transaction or one.advisory_holder.holds_any for one in sessions)
        ):
            self.is_terminated = True
        if statement is not None:
            statement.cancellation.cancel()

    def require_alive(self) -> None:
        """Raises SessionTerminated once after a signal. Only the session's own thread may end its transaction."""
        if self.is_terminated:
            self.is_terminated = False
            self._let_go()
            raise SessionTerminated

    def _let_go(self) -> None:
        for session in self.sessions:
            session.abandon()


def code_of(error: BaseException) -> str:
    """Returns the code by which the log names an error. The message is not logged, since it may quote data."""
    error = explained(error)
    return error.code if isinstance(error, PhantomError) and isinstance(error.code, str) else type(error).__name__
