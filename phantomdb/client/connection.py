"""Sessions at a server: calls go out, and answers come back in the same order.

    Link              one socket that speaks ZeroMQ's protocol (link.py)
    ServerConnection  a session. When its link breaks it continues on another, which servers.py picks: an unanswered
                      call is resent under the same number, and takes effect once
    Connections       all of one client: one for each thread and each transaction
"""
from __future__ import annotations

import atexit
import contextlib
import itertools
import os
import re
import threading
import time
import weakref
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.client.texts import Effect, effects_of
from phantomdb.client.servers import FolderServer
from phantomdb.core.errors import DatabaseClosed, ForkedProcess, InvalidArgument, PhantomError
from phantomdb.protocol.errors import AnswerLost, CommitUnknown, ConnectionLost, NotLeader, TransactionLost, error_of

if TYPE_CHECKING:
    from phantomdb.protocol.link import Link
    from phantomdb.protocol.servers import Target

VERSION = 1                              # of the protocol
HINTS_MAX = 5                            # redirects before pausing between them
ELECTION_TIMEOUT_S = 5.0                 # for finding a leader
FIRST_TIMEOUT_S = 5.0                    # for a folder's server that is being replaced
GO_ON_TIMEOUT_S = 30.0                   # for a server that was lost in the middle of a call
LOSSES_MAX = 5                           # retries of one call, which may be what kills the server
PAUSE_S, LONGEST_PAUSE_S = 0.05, 1.0
SESSION_BYTES = 16

_OF_THE_LINK = frozenset(("next", "forget", "item", "mark", "rollback_to"))      # these refer to state of the lost link
_READING = frozenset(("find", "explain", "timestamp", "subscribe", "outcome", "begin", "isolation", "database",
                      "upload", "download", "export"))
_READING_SQL = re.compile(r"\s*(select|values|table|show|explain)\b", re.IGNORECASE)
_COMMITTED = ["rows", None, None, None, "COMMIT", -1, None, (), 0, None]


class ServerConnection:
    """Runs one call at a time. Other threads wait, such as those that read the further pages of a result."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self._identity = os.urandom(SESSION_BYTES)
        self._numbers = itertools.count(1)
        self._turn = threading.RLock()                       # held while a call runs
        self.is_calling = False                              # with or without a link
        self._link: Link | None = None
        self.isolation: str | None = None                    # for transactions that BEGIN starts
        self.settings: dict[str, str] = {}                   # made by SET outside transactions
        self.texts: dict[str, tuple[int, Any, Any]] = {}     # statement -> its number, names and types
        self.notices: Sequence[str] = ()                     # of the last SQL
        # 1: in a transaction, 2: in a failed one; plus 4 if the session has a temporary table or the like
        self.state = 0
        self._running = 0                                    # the number of the call that awaits its answer
        self._is_sent = False                                # whether any part of that call was sent
        self.is_inside = False                               # in a transaction of the call "begin"
        self._is_lost = False                                # that one, or BEGIN's, and the program has yet to end it
        self.was_interrupted = False                         # the last call's outcome is unknown
        self.forgotten: list[int] = []                       # results that were dropped before their end
        self.is_open = True
        self.is_forked = False                               # it belongs to the parent process
        try:
            self._connect()
        except BaseException:
            self.close()
            raise

    # ---------------------------------------------------------------- the link

    def _connect(self) -> None:
        """Raises ConnectionLost, and the server's errors such as Unauthorized."""
        if not self.is_open:
            raise DatabaseClosed
        self.texts.clear()
        self.forgotten.clear()
        target = self._target
        deadline = time.monotonic() + ELECTION_TIMEOUT_S
        for hints in itertools.count(1):
            self._link = link = target.servers.link()
            try:
                self.server = self._ask(0, "hello", ({
                    "version": VERSION, "key": target.key, "database": target.database, "session": self._identity,
                    "settings": self.settings, "arrow": True, **target.options},))[1]
                if self.isolation is not None:
                    self._ask(0, "isolation", (self.isolation,))
            except ConnectionLost:
                target.servers.avoid(link)
                raise
            except NotLeader as error:
                self._move(error)
                if time.monotonic() > deadline:
                    raise ConnectionLost(f"no server takes calls: {error}") from None
                if hints >= HINTS_MAX:                       # they name a dead leader, or each other
                    time.sleep(PAUSE_S)
            except BaseException:                            # including Ctrl-C: there may be no session yet
                self._disconnect()
                raise
            else:
                target.servers.learn(self.server.get("nodes", ()))
                link.be_patient()
                return

    def _move(self, error: NotLeader) -> None:
        """Switch to the leader that the error names, or else to the next server."""
        link = self._link
        self._disconnect()
        if error.leader:
            self._target.servers.go_to(error.leader)
        elif link is not None:
            self._target.servers.avoid(link)

    def _disconnect(self) -> None:
        link, self._link = self._link, None
        if link is not None:
            link.close()

    def _ask(self, number: int, name: str, arguments: Sequence[Any]) -> list[Any]:
        message, link = [number, name, *arguments], self._link
        if link is None:
            if self.is_forked:
                raise ForkedProcess("this belongs to the parent process, and continues there: begin a new one here")
            raise ConnectionLost
        self._is_sent = True
        try:
            while self.forgotten:
                link.send([0, "forget", self.forgotten.pop()])           # nobody reads the answer
            link.send(message)
            self._running = number
            answer = link.answer(number)
        except PhantomError:                                 # lost, or out of step
            if not link.is_unwritten:
                self._disconnect()
            raise
        except BaseException:                                # Ctrl-C, or what the handler of another signal raises
            if not link.is_unwritten:
                self.was_interrupted = True
                self._cancel(link, number)
            raise
        finally:
            self._running = 0
        if answer[1] == "error":
            self.state = answer[2].get("state", 0)
            error = error_of(answer[2])
            if isinstance(error, CommitUnknown):             # from a cluster without a majority
                error.id = f"{self._identity.hex()}-{number}"
            raise error
        return answer[1:]

    # ---------------------------------------------------------------- calls

    def call(self, name: str, *arguments: Any) -> list[Any]:
        """The server's answer without the call's number: a status and its fields. Raises the server's errors.
        KeyboardInterrupt and other exceptions of signal handlers are raised after the server has stopped the call. If
        the server is lost and does not return in time, raises ConnectionLost or CommitUnknown; an open transaction
        raises TransactionLost at once."""
        try:
            with self._turn:
                if self.is_calling:                          # this thread already holds the lock
                    raise InvalidArgument("a signal handler has interrupted a call, and cannot make another one in the "
                                          "same transaction or session")
                self.is_calling = True
                try:
                    return self._called(name, arguments)
                finally:
                    self.is_calling = False
        finally:
            if not self.is_open:
                self._let_go()

    def _called(self, name: str, arguments: Sequence[Any]) -> list[Any]:
        if self._is_lost:
            return self._after_loss(name, arguments)
        number = next(self._numbers)
        self._is_sent = self.was_interrupted = False
        try:
            return self._ask(number, name, arguments)
        except ConnectionLost as lost:
            if type(lost) is not ConnectionLost or not self.is_open:
                raise
            return self._go_on(lost, number, name, arguments)
        except NotLeader as error:
            self._move(error)
            return self._go_on(ConnectionLost(str(error)), number, name, arguments)

    def is_calling_here(self) -> bool:
        """Whether this thread is waiting for an answer, which means that a signal handler has interrupted it."""
        if not self.is_calling or not self._turn.acquire(blocking=False):
            return False
        try:
            return self.is_calling
        finally:
            self._turn.release()

    def _go_on(self, lost: ConnectionLost, number: int, name: str, arguments: Sequence[Any]) -> list[Any]:
        """Repeat the call at the restarted server or at another one, if that is safe."""
        if name == "run":                                    # the statement's number was lost with the link
            name, arguments = "sql", (next(text for text, cached in self.texts.items() if cached[0] == arguments[0]),
                                      *arguments[1:])
        state = self.state
        if self.is_inside or state & 3:
            effects = self._effects(name, arguments)
            if Effect.COMMITS not in effects:
                self._is_lost = True
                return self._after_loss(name, arguments)
            self.state, self.is_inside = 0, False
            committed = self._committed(lost, number)
            if len(effects) > 1:
                raise AnswerLost
            return ["done", committed] if name == "commit" else list(_COMMITTED)
        self.state = 0
        if name in _OF_THE_LINK:
            raise lost
        if state & 4:
            raise ConnectionLost("the server was lost, and with it what this session had: temporary tables, locks, "
                                 "cursors or prepared statements") from None
        return self._again(lost, number, name, arguments)

    def _effects(self, name: str, arguments: Sequence[Any]) -> list[Effect]:
        """What a call does to the open transaction."""
        if name == "sql" and not self.is_inside:
            return effects_of(arguments[0])
        return [{"commit": Effect.COMMITS, "rollback": Effect.ROLLS_BACK}.get(name, Effect.OTHER)]

    def _after_loss(self, name: str, arguments: Sequence[Any]) -> list[Any]:
        """A call in a transaction that was lost. Raises TransactionLost unless it rolls back."""
        if name == "run":
            name, arguments = "sql", (next(text for text, cached in self.texts.items() if cached[0] == arguments[0]),
                                      *arguments[1:])
        first, *others = self._effects(name, arguments)
        if first in (Effect.COMMITS, Effect.ROLLS_BACK):
            self.state, self.is_inside, self._is_lost = 0, False, False
        if first is not Effect.ROLLS_BACK:
            raise TransactionLost from None
        if others:
            return self._called(name, arguments)
        return ["done", None] if name == "rollback" else [*_COMMITTED[:4], "ROLLBACK", *_COMMITTED[5:]]

    def with_rest(self, first: list[Any] | bytes, rest: int | None, text: str, parameters: Any) -> list[Any]:
        """All rows of a statement, or their Arrow streams, including the remaining pages. If the server is lost
        meanwhile and the statement only reads, it starts again."""
        rows, losses = _listed(first), 0
        while rest is not None:
            try:
                _, page, is_more = self.call("next", rest)
                rows += _listed(page)
                rest = rest if is_more else None
            except ConnectionLost:
                losses += 1
                if losses == LOSSES_MAX or not _READING_SQL.match(text):
                    raise
                answer = self.call("sql", text, parameters)
                rows, rest = _listed(answer[3]), answer[6]
        return rows

    def _again(self, lost: ConnectionLost, number: int, name: str, arguments: Sequence[Any]) -> list[Any]:
        """Reconnect and resend until there is an answer, or the time or the retries run out."""
        only_reads = name in _READING or (name == "sql" and _READING_SQL.match(arguments[0]) is not None)
        deadline, pause_s, losses, is_sent = time.monotonic() + GO_ON_TIMEOUT_S, PAUSE_S, 0, self._is_sent
        while losses < LOSSES_MAX:
            try:
                self._connect()
            except PhantomError as error:
                if type(error) is not ConnectionLost and only_reads:
                    raise
                if type(error) is not ConnectionLost or time.monotonic() + pause_s > deadline:
                    break
                time.sleep(pause_s)
                pause_s = min(2 * pause_s, LONGEST_PAUSE_S)
                continue
            try:
                return self._ask(number, name, arguments)
            except ConnectionLost:
                losses, is_sent = losses + 1, True
            except NotLeader as error:
                self._move(error)
                losses += 1
        if only_reads or not is_sent:
            raise lost
        raise self._unknown(number) from lost

    def _unknown(self, number: int) -> CommitUnknown:
        unknown = CommitUnknown()
        unknown.id = f"{self._identity.hex()}-{number}"
        return unknown

    def _committed(self, lost: ConnectionLost, number: int) -> int:
        """The commit timestamp of the transaction whose commit was in flight. Raises TransactionLost if it was not
        committed."""
        try:
            committed: int | None = self._again(lost, next(self._numbers), "outcome", (self._identity, number))[1]
        except ConnectionLost:
            raise self._unknown(number) from lost
        if committed is None:
            raise TransactionLost from None
        return committed

    def interrupt(self) -> None:
        """Stop the running call, if any; its caller gets the error. Any thread may call this."""
        if (number := self._running) and (link := self._link) is not None:
            with contextlib.suppress(ConnectionLost):
                link.send([0, "cancel", number])

    def _cancel(self, link: Link, number: int) -> None:
        """Stop the running call and wait for its answer, so that the connection stays usable. Disconnect instead if the
        call may not have been sent, there is no session yet, or the answer may be lost."""
        if not number or self._running != number or not link.is_whole:
            self._disconnect()
            return
        if link.has_answered(number):
            return
        try:
            link.send([0, "cancel", number])
            link.answer(number)
        except PhantomError:
            self._disconnect()

    def close(self) -> None:
        """Any thread may call this; a waiting call gets ConnectionLost."""
        self.is_open = False
        if (link := self._link) is not None:
            link.hang_up()
        self._let_go()

    def _let_go(self) -> None:
        """Close the socket, unless a call is still reading it: that call then closes it."""
        if self._turn.acquire(blocking=False):
            try:
                if not self.is_calling:
                    self._disconnect()
            finally:
                self._turn.release()

    def leave_to_parent(self) -> None:
        """In a child made by fork."""
        self._turn = threading.RLock()                       # a thread of the parent may have held it
        self.is_calling = self.is_open = False
        self.is_forked = True
        link, self._link = self._link, None
        if link is not None:
            link.socket.close()                              # shutdown() would end the parent's connection too

    def __del__(self) -> None:
        if getattr(self, "_link", None) is not None:         # its thread has ended: let the server know
            self._disconnect()


def _listed(page: list[Any] | bytes) -> list[Any]:
    return [page] if isinstance(page, bytes) else list(map(tuple, page))


class Connections:
    """The connections of one client: each thread has its own, and each transaction takes one."""

    def __init__(self, target: Target) -> None:
        self.target = target
        self._threads = threading.local()
        self._mutex = threading.Lock()
        self._idle: list[ServerConnection] = []              # the mutex guards this and `_all`
        self._all: weakref.WeakSet[ServerConnection] = weakref.WeakSet()
        self.is_closed = False
        self.tables: set[str] = set()                        # names known to be tables, not collections
        _clients.add(self)

    def of_thread(self) -> ServerConnection:
        connection: ServerConnection | None = getattr(self._threads, "connection", None)
        if connection is None or not connection.is_open:
            connection = self._threads.connection = self.take()
        elif connection.is_calling and connection.is_calling_here():
            return self.take()                               # a separate one for the signal handler
        return connection

    def take(self) -> ServerConnection:
        """A connection for the caller alone, who must give_back() or close it."""
        self._require()
        with self._mutex:
            while self._idle:
                connection = self._idle.pop()
                if connection.is_open:
                    return connection
        connection = self._new_connection()
        with self._mutex:
            self._all.add(connection)
        try:
            self._require()                                  # another thread may have closed all others meanwhile
        except DatabaseClosed:
            connection.close()
            raise
        return connection

    def _require(self) -> None:
        if self.is_closed:
            raise DatabaseClosed

    def _new_connection(self) -> ServerConnection:
        """A dying server may still accept a connection; then another server is found or started."""
        deadline_s = time.monotonic() + (FIRST_TIMEOUT_S if self.target.is_folder else 0.0)
        while True:
            try:
                return ServerConnection(self.target)
            except ConnectionLost:
                if time.monotonic() >= deadline_s:
                    raise
                time.sleep(PAUSE_S)

    def give_back(self, connection: ServerConnection) -> None:
        with self._mutex:
            self._idle.append(connection)

    def close(self) -> None:
        was_closed, self.is_closed = self.is_closed, True
        with self._mutex:
            for connection in list(self._all):
                connection.close()
        if isinstance(self.target.servers, FolderServer) and not was_closed:
            self.target.servers.folder.leave()

    def _let_folder_go(self) -> None:
        """Ends the connections that hold nothing. The client stays usable, for other functions that run at exit."""
        if isinstance(self.target.servers, FolderServer) and not self.is_closed:
            for connection in [*self._idle, getattr(self._threads, "connection", None)]:
                if connection is not None and not connection.state and not connection.settings:
                    connection.close()
            self.target.servers.folder.leave()

    def _leave_to_parent(self) -> None:
        """In a child made by fork: all connections belong to the parent. Closing them here does not affect the
        server."""
        self._mutex = threading.Lock()                       # a thread of the parent may have held it
        self.target.servers.forked()
        self._idle.clear()
        for connection in list(self._all):
            connection.leave_to_parent()


_clients: weakref.WeakSet[Connections] = weakref.WeakSet()


@atexit.register
def _leave_folders() -> None:
    """The next command of a script may copy or remove the folder, so its server must be done by then."""
    for client in list(_clients):
        client._let_folder_go()


def _forked() -> None:
    for client in list(_clients):
        client._leave_to_parent()


os.register_at_fork(after_in_child=_forked)
