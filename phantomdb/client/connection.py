"""A session at a server: calls go out, and answers come back in the same order.

When its socket breaks, the session continues on another, which dialing.py finds. An unanswered call is sent again
under the same number, and takes effect once. What cannot continue, such as a transaction, is reported as lost.

The coroutines here await only their driver, so the same code serves threads, greenlets and asyncio.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple, Protocol, TypeVar

from phantomdb.client.dialing import Dialer, Watch
from phantomdb.client.states import LOST_BLOCK, NONE, ConnectionState, SessionState
from phantomdb.client.texts import Effect, looks_like_query
from phantomdb.core.errors import DatabaseClosed, ForkedProcess, InvalidArgument, PhantomError, TransactionLost
from phantomdb.protocol.answers import Documents, Done, Failure, Message, Rows, State
from phantomdb.protocol.drivers import Driver
from phantomdb.protocol.errors import (
    STATE_LOST,
    AnswerLost,
    CommitUnknown,
    ConnectionLost,
    NotLeader,
    Overloaded,
    error_of,
)
from phantomdb.protocol.transport import Patience, Transport, within
from phantomdb.query.plugins.responses import GraphqlResponse
from phantomdb.query.values import Type

T = TypeVar("T")
RETRY_TIMEOUT_S = 30.0  # for a server that was lost in the middle of a call
LOSSES_MAX = 5  # retries of one call, which may be what kills the server
PAUSE_S, LONGEST_PAUSE_S = 0.05, 0.5
STOP_TIMEOUT_S = 1.0  # the wait for a cancelled call to stop; then the next call waits for it
SESSION_BYTES = 16

IDLE, CALLING, CLOSED, FORKED = ConnectionState  # a global is quicker than a member
_FAILURE, _NEW_ROUTES = Failure.status, int(State.NEW_ROUTES)
_OF_THE_SOCKET = frozenset(("next", "item", "snapshot"))  # these name what has ended with it
_READING = frozenset(
    (
        "find",
        "explain",
        "timestamp",
        "subscribe",
        "outcome",
        "begin",
        "isolation",
        "database",
        "upload",
        "download",
        "copy_database",
        "written",
        "route",
        "collection_route",
        "lend",
        "settings",
    )
)
_CONTROL = (Effect.BEGINS, Effect.COMMITS, Effect.ROLLS_BACK)
_ISOLATION = "default_transaction_isolation"
# The attributes of a Connection that belong to its session at one server.
_OF_THE_SESSION = (
    *("identity", "transport", "_patience", "_welcome", "statements", "results", "_forgotten", "number"),
    *("_interrupted", "_abandoned", "_is_in_doubt", "is_borrowed", "is_at_node"),
)

Beginning = tuple[object, ...]  # the call that has begun a transaction


class Statement(NamedTuple):
    """A text that the server knows by a number, with the columns of its last result."""

    number: int
    names: tuple[str, ...]
    types: tuple[Type, ...]


class Routing(Protocol):
    """Sends calls to the nodes of their rows: routes.py."""

    are_used: bool

    def renew(self) -> None: ...
    async def run(
        self,
        operation: Callable[..., Awaitable[T]],
        home: Connection,
        subject: str | tuple[str],
        values: Sequence[Any] | Mapping[str, Any],
        *arguments: Any,
    ) -> T: ...


class Connection:
    """Makes one call at a time: callers hold its `turn`, a lock of its driver. It connects with open() or its first
    call."""

    def __init__(self, dialer: Dialer, driver: Driver, routes: Routing, *, is_routed: bool = False) -> None:
        """`is_routed`: calls come to this connection by their route, and are not routed again."""
        self._routes, self.routes = routes, None if is_routed else routes
        self.delegate: Connection | None = None  # runs this session's call at another node
        self.is_borrowed = is_routed  # the session runs statements for others, and keeps no values of sequences
        self.is_at_node = False  # its server belongs to a cluster
        self.snapshot_timestamp = 0  # of the transaction of the call "begin"
        self._beginning: tuple[int, Beginning] = -1, ()  # with the number of that call
        self._dialer, self.driver, self.turn = dialer, driver, driver.new_turn()
        self.state, self.session = IDLE, SessionState()
        self.identity = os.urandom(SESSION_BYTES)
        self.transport: Transport | None = None
        self._patience: Patience = within(None)  # open() sets the real one
        self.statements: dict[str, Statement] = {}
        self.notices: Sequence[str] = ()  # of the last SQL
        self.unread: list[GraphqlResponse] = []  # the failed mutations of its transaction; see responses.py
        self.results: dict[int, Any] = {}  # weak references to the readers of unread pages
        self._forgotten: list[int] = []  # results that were dropped before their end
        self.keys: tuple[Any, ...] = ("kv",)  # how calls of keys begin; a snapshot has its own
        self.number = 0  # of the last call
        self._interrupted = -1  # the number of the last call whose caller stopped waiting
        self._abandoned: list[int] = []  # calls whose answers are yet to be read, for their state
        self._is_in_doubt = False  # a call of an earlier socket may still be running
        self._state_in_doubt: int | None = None  # that has come with a CommitUnknown

    @property
    def is_open(self) -> bool:
        return self.state is IDLE or self.state is CALLING

    @property
    def is_plain(self) -> bool:
        """Whether it is idle and holds nothing, so that another thread or task may have it."""
        return self.state is IDLE and not (self._abandoned or self.results) and self.session.is_plain

    @property
    def is_idle(self) -> bool:
        """is_plain, except that it may have settings."""
        return self.state is IDLE and not (self._abandoned or self.results) and self.session.holds_nothing

    @property
    def has_unanswered(self) -> bool:
        """Whether a call that nobody waits for may still be running; later ones must follow it."""
        return bool(self._abandoned) or self._is_in_doubt

    @property
    def address(self) -> str | None:
        """The address of the connection's node, as the cluster names it."""
        return None if self.transport is None else self._welcome.address

    @property
    def running(self) -> int:
        """The number of the call that awaits its answer, or 0."""
        transport = self.transport
        if transport is None or self.state is not CALLING or transport.last_answered == transport.last_sent:
            return 0
        return transport.last_sent

    @property
    def was_interrupted(self) -> bool:
        """Whether the outcome of the last call is unknown."""
        return self._interrupted == self.number

    def use(self, driver: Driver) -> None:
        """Lets this driver do the waiting from now on."""
        self.driver, self.turn = driver, driver.new_turn()
        if self.transport is not None:
            self.transport.use(driver)
            self._patience = Watch(self._dialer, driver, self._welcome).wait

    # ---------------------------------------------------------------- for routes.py

    def note_beginning(self, *call: object) -> None:
        """The last call has begun a transaction, which may begin again at another node until the next call."""
        self._beginning = self.number, call

    def take_beginning(self) -> Beginning:
        """Returns that call once; an empty one if the transaction has to stay."""
        (number, call), self._beginning = self._beginning, (-1, ())
        return call if number == self.number else ()

    def exchange(self, other: Connection) -> None:
        """Gives each of two idle connections the session of the other. The objects stay with their users."""
        for name in _OF_THE_SESSION:
            own = getattr(self, name)
            setattr(self, name, getattr(other, name))
            setattr(other, name, own)
        self.session.__dict__, other.session.__dict__ = other.session.__dict__, self.session.__dict__
        for connection in (self, other):
            if not connection.is_open:  # another thread has closed it meanwhile
                connection.close()

    def give_up(self) -> None:
        """Ends the session at its server, as if that had been lost."""
        self._disconnect()
        self.session.lose()

    # ---------------------------------------------------------------- the socket

    async def open(self, *, resumes: bool = False, is_sql: bool = False) -> Transport:
        """Connects and logs in. `resumes`: a server may have got a call that is sent again. `is_sql`: that call is SQL,
        whose plan may spare the server the fence. Raises ConnectionLost, and the server's errors such as
        Unauthorized."""
        session = self.session
        self.statements.clear()
        if not self.is_open:
            raise DatabaseClosed
        transport, self._welcome = await self._dialer.dial(
            self.driver,
            {
                "session": self.identity,
                "settings": session.settings,
                "arrow": True,
                "json_text": True,
                "parts": True,
                "resumes": resumes or self._is_in_doubt,
                "resends_sql": resumes and is_sql and not self._is_in_doubt,
                "borrowed": self.is_borrowed,
                "one_session": True,
            },
        )
        self.transport, self.is_at_node = transport, bool(self._welcome.nodes)
        self._patience = Watch(self._dialer, self.driver, self._welcome).wait
        session.reported, self._is_in_doubt = 0, False
        if self._welcome.is_spread and not self._routes.are_used:
            self._routes.renew()
        try:
            if not self.is_open:  # another thread has closed it meanwhile
                raise DatabaseClosed
            if session.isolation is not None and _ISOLATION not in session.settings:  # a SET came later
                transport.send([0, "isolation", session.isolation])
                self._checked(await transport.answer(0, self._patience))
        except BaseException:
            self._disconnect()
            raise
        return transport

    def _disconnect(self) -> None:
        transport, self.transport = self.transport, None
        if transport is not None:
            transport.close()
            self.session.lose()
        self._is_in_doubt = self._is_in_doubt or bool(self._abandoned)
        for held in (self.results, self._forgotten, self._abandoned):
            held.clear()

    # ---------------------------------------------------------------- calls

    async def call(self, *call: object, number: int = 0) -> Message:
        """Takes a call's name and arguments, and returns the answer. Raises the server's errors. `number` repeats an
        earlier call.

        If the server is lost and does not return in time, it raises ConnectionLost or CommitUnknown; in a transaction
        it raises TransactionLost at once. KeyboardInterrupt, a cancelled task and the like stop the call at the server.
        """
        if self.state is not IDLE:
            raise self._refusal()
        self.state, transport = CALLING, self.transport
        try:
            if not number:
                number = self.number = self.number + 1
            else:
                self._is_in_doubt = True
            if transport is None or self.session.is_lost:
                return await self._retry(ConnectionLost(), number, self._as_text(call), is_sent=False)
            try:
                return await self._ask(transport, number, call)
            except (ConnectionLost, NotLeader) as error:
                if self.state is not CALLING or not await self._is_gone(error):
                    raise
                lost = ConnectionLost(str(error))
            return await self._retry(lost, number, self._as_text(call), is_sent=transport.has_sent(number))
        finally:
            if self.state is CALLING:
                self.state = IDLE

    async def require_state(self) -> None:
        """Raises ConnectionLost if the session has lost locks or the like. Called when a transaction has begun on
        another connection, for the same thread or task: it may count on these locks."""
        if self.state is IDLE and self.session.transaction is NONE:
            await self.driver.in_turn(self.turn, self.call, "timestamp")

    async def call_briefly(self, *call: object) -> Message:
        """Like call(), for a caller that has been told to stop: a server that is silent for STOP_TIMEOUT_S counts as
        lost."""
        patience, self._patience = self._patience, within(STOP_TIMEOUT_S)
        try:
            return await self.call(*call)
        finally:
            self._patience = patience

    def _refusal(self) -> PhantomError:
        if self.state is FORKED:
            return ForkedProcess("this belongs to the parent process, and continues there: begin a new one here")
        if self.state is CLOSED:
            return ConnectionLost("the connection is closed")
        return InvalidArgument(
            "a signal handler has interrupted a call, and cannot make another one in the same transaction or session"
        )

    async def _ask(self, transport: Transport, number: int, call: tuple[object, ...]) -> Message:
        """One attempt."""
        try:
            while self._forgotten:
                transport.send([0, "forget", self._forgotten.pop()])  # nobody reads the answer
            if self.session.has_stale_values:
                transport.send([0, "keep", [], True])
                self.session.has_stale_values = False
            if (taken := self.session.taken_values) is not None and not self.is_borrowed:
                transport.send([0, "keep", list(taken.items())])
                self.session.taken_values = None
            if self._abandoned:
                transport.send([number, *call])
                await self._catch_up(transport, self._patience)
                answer = await transport.answer(number, self._patience)
            else:
                answer = transport.exchange(number, call) or await transport.answer(number, self._patience)
        except ConnectionLost:
            self._dialer.target.servers.avoid(transport.address)
            transport.close()  # close() leaves that to the reader
            self._disconnect()
            raise
        except BaseException as error:
            if transport.last_sent == number:
                await self._stop(transport, error, number, call)
            raise  # otherwise nothing was sent: it could not be encoded, say
        return self._checked(answer) if answer[1] == _FAILURE else answer

    def _checked(self, answer: Message) -> Message:
        """Raises the error that an answer has."""
        if answer[1] != _FAILURE:
            return answer
        described = Failure.of(answer).error
        if taken := described.pop("taken_values", None):
            self.session.taken_values = dict(taken)
        error = error_of(described)
        if isinstance(error, CommitUnknown):
            error.id = f"{self.identity.hex()}-{answer[0]}"
            self._state_in_doubt = described.get("state")
        elif isinstance(error, NotLeader) and self.transport is not None:
            self._dialer.follow(error, self.transport.address)
            self._disconnect()
        elif "state" in described:
            self.session.report(described["state"])
        raise error

    def learn(self, rows: Rows) -> None:
        """Takes the session's state from a statement's answer."""
        self.notices = rows.notices
        if rows.state != self.session.reported:
            self.session.report(rows.state)
        if rows.state & _NEW_ROUTES:
            self._routes.renew()
        if rows.settings is not None:
            self.session.settings, self.session.has_run_set = rows.settings, True
        if rows.transaction_settings not in (None, self.session.transaction_settings):  # equal ones share connections
            self.session.transaction_settings = rows.transaction_settings
        if rows.taken_values is not None:
            self.session.taken_values = dict(rows.taken_values)

    # ---------------------------------------------------------------- when the caller stops waiting

    async def _stop(self, transport: Transport, error: BaseException, number: int, call: tuple[object, ...]) -> None:
        """Stops a call whose caller was interrupted. All that matters is done before the first await, which a cancel
        scope would cancel again."""
        self._interrupted = self.number
        session, (name, *arguments) = self.session, self._as_text(call)
        effects = session.effects(name, arguments)
        self.statements.clear()  # the answer may have new columns for one
        if (
            isinstance(error, PhantomError)
            or transport.unsent
            or not transport.is_whole
            or (transport.last_answered == number)
        ):
            self._is_in_doubt = True
            self._disconnect()  # the two sides may be out of step
            if Effect.COMMITS in effects:  # it may be committed, so it is not known to be lost
                session.end_transaction()
            return
        self._abandoned.append(number)
        with contextlib.suppress(ConnectionLost):  # the next call finds out
            if effects[0] is not Effect.ROLLS_BACK:
                transport.send([0, "cancel", number])
            if Effect.BEGINS in effects and session.transaction is NONE:
                self.post("sql", "ROLLBACK", ())  # the program does not know that it has a transaction
            if not isinstance(error, GeneratorExit):
                try:
                    await self._catch_up(transport, within(STOP_TIMEOUT_S))
                finally:
                    self._require_whole(transport)

    def _require_whole(self, transport: Transport) -> None:
        if not transport.is_whole:  # a second signal
            self._disconnect()

    async def _catch_up(self, transport: Transport, patience: Patience) -> None:
        """Reads the answers that nobody waits for."""
        while self._abandoned:
            if transport.last_answered == self._abandoned[0]:
                raise ConnectionLost("a signal has come between an answer and its effects")
            answer = await transport.answer(self._abandoned[0], patience)
            rest = None
            if answer[1] == Rows.status:
                self.learn(rows := Rows.of(answer))
                rest = rows.rest
            elif answer[1] == Documents.status:
                rest = Documents.of(answer).rest
            elif answer[1] == _FAILURE and (state := Failure.of(answer).error.get("state")) is not None:
                self.session.report(state)
            if rest is not None:
                self._forgotten.append(rest)
            del self._abandoned[0]

    def post(self, *call: object) -> None:
        """Sends a call without waiting. It runs before any later one, or the connection is lost."""
        if self.transport is not None and self.is_open:
            if self.running and not self.was_interrupted:  # another task waits, and skips this answer
                number = 0
            else:
                number = self.number = self._interrupted = self.number + 1
                self._abandoned.append(number)
            with contextlib.suppress(ConnectionLost):
                self.transport.send([number, *call])

    def forget(self, result: int) -> None:
        """Frees unread pages on the server. For finalizers, which may run in the middle of a call."""
        if self.state is IDLE and (transport := self.transport) is not None and transport.is_own:
            with contextlib.suppress(ConnectionLost):
                transport.send([0, "forget", result])
        else:
            self._forgotten.append(result)

    def interrupt(self) -> None:
        """Stop the running call, if any; its caller gets the error. Any thread may call this."""
        if (delegate := self.delegate) is not None:
            delegate.interrupt()
        elif (number := self.running) and (transport := self.transport) is not None:
            with contextlib.suppress(ConnectionLost):
                transport.send([0, "cancel", number])

    # ---------------------------------------------------------------- when the server is lost

    async def _is_gone(self, error: PhantomError) -> bool:
        """Whether the call has to continue elsewhere. A leader that cannot tell the fate of a commit may have been
        deposed: then its successor knows."""
        state, self._state_in_doubt = self._state_in_doubt, None
        if isinstance(error, CommitUnknown) and self._dialer.is_cluster and self.transport is not None:
            with contextlib.suppress(PhantomError):
                self.number += 1
                await self._ask(self.transport, self.number, ("timestamp",))
        if state is not None and self.transport is not None:  # else the call is repeated from the state before it
            self.session.report(state)
        return self.transport is None

    def _as_text(self, call: tuple[object, ...]) -> tuple[Any, ...]:
        """Returns the call with the statement's text in place of its number, which is valid only on one socket."""
        if call[0] != "run":
            return call
        _, number, parameters = call
        return "sql", next(text for text, prepared in self.statements.items() if prepared.number == number), parameters

    async def _retry(self, lost: ConnectionLost, number: int, call: tuple[Any, ...], *, is_sent: bool) -> Message:
        """Makes a call for which there is no socket, if that is safe. `is_sent`: a server may have got it."""
        session, (name, *arguments) = self.session, call
        effects = session.effects(name, arguments)
        if session.transaction is not NONE:
            if is_sent and Effect.COMMITS in effects:
                leaves_state = session.commit_leaves_state
                session.end_transaction()
                try:
                    timestamp = await self._committed(lost, number)
                except TransactionLost:
                    if effects[0] is not Effect.COMMITS:  # as if a statement before the COMMIT had failed
                        session.transaction, session.is_lost = LOST_BLOCK, True
                    raise
                if leaves_state:  # the next call says that it is gone
                    session.is_lost = session.holds_state = True
                if len(effects) > 1:
                    if [effect for effect in effects if effect in _CONTROL][-1] is Effect.BEGINS:
                        session.transaction, session.is_lost = LOST_BLOCK, True
                    raise AnswerLost
                return _ended(number, name, "COMMIT", timestamp)
            if effects[0] in (Effect.COMMITS, Effect.ROLLS_BACK):
                session.end_transaction()
            if effects[0] is not Effect.ROLLS_BACK:
                raise TransactionLost
            if len(effects) == 1:
                return _ended(number, name, "ROLLBACK")
        if name in _OF_THE_SOCKET:
            raise lost
        only_reads = name in _READING  # no SQL does for certain: a view may call a function that writes
        if session.is_lost:
            session.is_lost = session.holds_state = False
            if is_sent and not only_reads:  # ConnectionLost would say that it had no effect
                with contextlib.suppress(TransactionLost):
                    await self._committed(lost, number)
                    raise AnswerLost(f"the call took effect, but {STATE_LOST}")
            raise ConnectionLost(STATE_LOST)
        return await self._again(lost, number, call, only_reads=only_reads, is_sent=is_sent)

    async def _again(
        self, lost: ConnectionLost, number: int, call: tuple[object, ...], *, only_reads: bool, is_sent: bool = False
    ) -> Message:
        """Connects and sends the call until there is an answer, or the time or the retries run out."""
        deadline, pause_s, losses = time.monotonic() + RETRY_TIMEOUT_S, PAUSE_S, 0
        while losses < LOSSES_MAX:
            may_be_done = is_sent and not only_reads
            try:
                transport = self.transport or await self.open(resumes=may_be_done, is_sql=call[0] == "sql")
            except PhantomError as error:
                if not error.retry:
                    if may_be_done and not (call[0] == "sql" and looks_like_query(str(call[1]))):
                        break
                    if may_be_done:  # a program must learn that its key is revoked, say
                        error.add_note("The query was sent before. If it writes, its outcome is unknown.")
                    raise
            else:
                try:
                    return await self._ask(transport, number, call)
                except Overloaded:  # it says nothing about the earlier attempt
                    if not may_be_done:
                        raise
                except (ConnectionLost, NotLeader) as error:
                    if not await self._is_gone(error):
                        raise
                    losses, is_sent = losses + 1, is_sent or transport.has_sent(number)
                    continue
            if time.monotonic() + pause_s > deadline:
                break
            await self.driver.sleep(pause_s)
            pause_s = min(2 * pause_s, LONGEST_PAUSE_S)
        if only_reads or not is_sent:
            raise lost
        raise self._unknown(number) from lost

    async def has_committed(self, number: int) -> bool:
        """Whether a call has written, the rest of whose result was lost with the server. Raises CommitUnknown."""
        try:
            return Done.value_of(await self.call("outcome", self.identity, number)) is not None
        except PhantomError as error:
            raise self._unknown(number) from error

    def _unknown(self, number: int) -> CommitUnknown:
        unknown = CommitUnknown()
        unknown.id = f"{self.identity.hex()}-{number}"
        return unknown

    async def _committed(self, lost: ConnectionLost, number: int) -> int:
        """The commit timestamp of a call that was in flight. Raises TransactionLost if it committed nothing."""
        self.number += 1
        try:
            answer = await self._again(lost, self.number, ("outcome", self.identity, number), only_reads=True)
        except AnswerLost:
            raise
        except PhantomError:
            raise self._unknown(number) from lost
        timestamp: int | None = Done.value_of(answer)
        if timestamp is None:
            raise TransactionLost
        return timestamp

    # ---------------------------------------------------------------- the end

    def close(self) -> None:
        """Closes the connection. Any thread may call this; a waiting call gets ConnectionLost. The server rolls back
        what is open."""
        if self.state is not FORKED:
            self.state = CLOSED
        transport, self.transport = self.transport, None
        if transport is not None:
            transport.hang_up()  # its last user closes the socket

    def rest(self) -> None:
        """Lets go of the socket if that loses nothing. The next call gets another."""
        if self.state is IDLE and self.session.transaction is NONE and not self.session.holds_state:
            self._disconnect()

    def leave_to_parent(self) -> None:
        """In a child made by fork."""
        self.state, self.turn = FORKED, self.driver.new_turn()  # a thread of the parent may have held it
        transport, self.transport = self.transport, None
        if transport is not None:
            transport.close()  # hang_up() would end the parent's connection too


def _ended(number: int, name: str, tag: str, timestamp: int | None = None) -> Message:
    """The answer that a server would have given to the end of a transaction."""
    return [number, *(Done(timestamp) if name in ("commit", "rollback") else Rows(None, None, None, tag, -1)).wire()]
