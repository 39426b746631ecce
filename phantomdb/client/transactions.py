"""A transaction, from "begin" to its end."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import TYPE_CHECKING, Any

from phantomdb.client.connection import Connection
from phantomdb.client.settings import CallerSettings
from phantomdb.client.sources import Operation, Source
from phantomdb.client.states import BEGUN, NONE
from phantomdb.core.errors import PhantomError, TransactionClosed, TransactionLost
from phantomdb.core.storage.transactions import Isolation
from phantomdb.core.support.blocks import Block
from phantomdb.protocol.answers import Done, Rows
from phantomdb.query.plugins.responses import unread_error
from phantomdb.query.support.savepoints import SavepointGuard

if TYPE_CHECKING:
    from phantomdb.protocol.drivers import Arguments, Keywords


class Transaction(Source):
    """`release` gets the connection when the transaction has ended, however that was. `is_borrowed`: the connection
    has the session of a thread or task, which goes on afterwards. `settings` are that caller's, in a session()."""

    def __init__(
        self,
        connection: Connection,
        release: Callable[[Connection], None],
        *,
        is_borrowed: bool = False,
        settings: CallerSettings | None = None,
    ) -> None:
        self.is_borrowed, self._settings = is_borrowed, settings
        self.block: Block | None = None  # once it has been entered
        self.guards: list[SavepointGuard] = []  # of the open savepoints of the blocking API
        self.awaits_exit = True  # its block lasts until end(), so that no call after a rollback commits by itself
        self.connection: Connection | None = connection  # None once its end has begun
        self._driver, self._release = connection.driver, release
        self._snapshot_timestamp = 0  # once it has ended
        self.commit_timestamp: int | None = None

    @property
    def snapshot_timestamp(self) -> int:
        if (connection := self.connection) is None:
            return self._snapshot_timestamp
        connection.take_beginning()  # it must keep this snapshot now
        return connection.snapshot_timestamp

    def own(self) -> Connection:
        if self.connection is None:
            raise TransactionClosed
        return self.connection

    def enter(self, owner: object, generator: FrameType | None = None, is_managed: bool = False) -> None:
        """From now on the calls of the database in the caller's context belong to this transaction. The last arguments
        are from generator_of_block()."""
        self.own()
        block = self.block = self.block or Block(owner, self)
        block.generator, block.has_guests = generator, is_managed

    @property
    def current(self) -> Connection | None:
        return self.connection

    def inherited(self) -> dict[str, str]:
        return {} if self.connection is None else self.connection.session.settings

    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        connection = self.connection or self.own()
        if self.guards:
            self.guards[-1].require_inside()
        return self._driver.run(connection.turn, operation, connection, arguments, named)

    async def begin(
        self,
        isolation: Isolation,
        turn: int | None = None,
        holds: bool = False,
        beside: Connection | None = None,
        *,
        is_repeated: bool = False,
    ) -> None:
        """`turn` and `holds` are those of turns.py. `beside` has the session of the thread or task. If that still has
        its locks after the begin, a change of the leader ends both, so the transaction cannot outlive them.
        `is_repeated`: it is an attempt of run(), whose program cannot count on the moment of its snapshot."""
        connection = self.connection or self.own()
        call = ("begin", isolation, turn, True) if holds else ("begin", isolation, turn)
        try:
            if self._settings is not None:
                await self._settings.give(connection)
            answer = await connection.call(*call)
            if (
                beside is not None
                and beside is not connection
                and (beside.session.holds_state or beside.session.is_lost)
            ):
                await beside.require_state()
            elif connection.is_at_node:
                snapshot = 0 if is_repeated or isolation == "read committed" else Done.value_of(answer)
                connection.note_beginning("begin", isolation, turn, holds, *[snapshot] * bool(snapshot))
        except BaseException:
            self.abandon()
            raise
        connection.unread.clear()
        connection.session.transaction, connection.snapshot_timestamp = BEGUN, Done.value_of(answer)

    async def limit_waits(self, timeout_s: float) -> None:
        """Lets no statement wait longer for a lock, unless the session has a lock_timeout of its own."""
        connection = self.own()
        if "lock_timeout" not in connection.session.settings:
            await connection.call("sql", f"SET LOCAL lock_timeout = {math.ceil(timeout_s * 1000)}", ())

    async def commit(self) -> int:
        connection = self.own()
        try:
            if self.guards:
                self.guards[-1].require_inside()
            if connection.unread:
                raise unread_error(connection.unread)
        except PhantomError:
            await self.rollback()
            raise
        timestamp: int = await self._end(connection, connection.call, "commit")
        self._end_block()
        return timestamp

    async def rollback(self, error: BaseException | None = None) -> None:
        """Rolls back. After an `error` that has cancelled or timed out the work, it does not wait long for the
        server."""
        connection = self.connection
        if connection is None or not connection.is_open or isinstance(error, GeneratorExit):
            self.abandon()  # a generator that is being closed may be unable to await
        elif error is None or (isinstance(error, Exception) and not connection.was_interrupted):
            await self._end(connection, connection.call, "rollback")
        else:
            await self._end(connection, connection.call_briefly, "rollback")

    async def end(self, error: BaseException | None) -> None:
        """At the end of a `with` block."""
        try:
            await (self.commit() if error is None and self.connection is not None else self.rollback(error))
        finally:
            if self.block is not None and self.commit_timestamp is None:
                block, self.block = self.block, None
                block.end_undone(error)

    async def _end(self, connection: Connection, call: Operation, name: str) -> Any:
        self._leave(connection)
        try:
            answer = await self._driver.in_turn(connection.turn, call, name)
            if self.is_borrowed and name == "commit" and connection.session.commit_leaves_state:
                self._note_end(connection)
                with suppress(PhantomError):  # the next call says what is lost
                    await self._driver.in_turn(connection.turn, _learn_state, connection)
                if self._settings is not None:
                    self._settings.take(connection)
        except BaseException as error:
            if connection.session.transaction is BEGUN and not _is_refused_commit(name, error):
                self._drop(connection)
            raise
        finally:
            self._give_back(connection)
        timestamp = self.commit_timestamp = Done.value_of(answer)  # None after a rollback
        return timestamp

    def _leave(self, connection: Connection) -> None:
        """Takes no further calls."""
        self.connection, self._snapshot_timestamp = None, connection.snapshot_timestamp
        if not self.awaits_exit:
            self._end_block()

    def _end_block(self) -> None:
        if self.block is not None:
            self.block.end()

    def _drop(self, connection: Connection) -> None:
        """Ends the transaction at the server. That takes no await, so it also works in a task whose every await is
        cancelled."""
        if self.is_borrowed:
            connection.post("rollback")
        else:
            connection.close()

    def _give_back(self, connection: Connection) -> None:
        self._note_end(connection)
        release, self._release = self._release, lambda _: None  # it may keep the connection from the pool
        release(connection)

    def _note_end(self, connection: Connection) -> None:
        session = connection.session
        if session.reported:  # the next answer tells what is left
            session.reported, session.holds_state = -1, session.holds_state or session.commit_leaves_state
        session.end_transaction()

    def abandon(self) -> None:
        """Leaves the rollback to the server."""
        if (connection := self.connection) is not None:
            self._leave(connection)
            self._drop(connection)
            self._give_back(connection)

    async def mark(self) -> int:
        """Begins a savepoint."""
        connection = self.own()
        mark: int = Done.of(await self._driver.in_turn(connection.turn, connection.call, "mark")).value
        return mark

    async def rollback_to(self, mark: int, error: BaseException) -> None:
        """Undoes a savepoint whose block has raised."""
        connection = self.connection
        if connection is None or not connection.is_open:
            return
        if connection.was_interrupted or not isinstance(error, Exception):  # the caller has been told to stop
            connection.post("rollback_to", mark)
            return
        try:
            await self._driver.in_turn(connection.turn, connection.call, "rollback_to", mark)
        except TransactionLost:  # the next call says so, too
            pass
        except Exception:  # the savepoint's writes must never be committed
            self.abandon()
            raise
        except BaseException:  # cancelled, perhaps before it was sent
            connection.post("rollback_to", mark)
            raise

    def __del__(self) -> None:
        self._end_block()
        self.abandon()


async def settings_now(caller: Connection | None, known: dict[str, str]) -> dict[str, str]:
    """Returns the role and settings of the caller's session, for another one. They are those `known` to the client,
    unless a transaction is open: only the server knows what that has set."""
    if caller is None or caller.session.transaction is NONE:
        return known
    settings: dict[str, str] = Done.value_of(await caller.driver.in_turn(caller.turn, caller.call, "settings"))
    return settings


async def _learn_state(connection: Connection) -> None:
    """Asks for the settings and the state of a session, which only the answer to a statement has."""
    connection.learn(Rows.of(await connection.call("sql", "", ())))


def _is_refused_commit(name: str, error: BaseException) -> bool:
    """A conflict is the one error that is frequent, and after which the server has certainly ended the transaction."""
    return name == "commit" and getattr(error, "code", None) == "conflict"
