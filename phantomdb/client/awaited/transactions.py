"""A transaction that several tasks use at a time.

Savepoints form a stack, and a rollback to one undoes all that came after it, whichever task wrote that. So a
transaction is a tree of scopes, each with a fair lock. A call holds the lock of the innermost scope around it, and a
savepoint holds that lock for its whole block. The tasks that were started in a savepoint's block are inside it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from contextvars import ContextVar
from functools import cached_property, partial
from sys import _getframe
from typing import TYPE_CHECKING

from phantomdb.client.awaited.driver import ASYNCIO, Tickets, Turn
from phantomdb.client.awaited.inheritance import BlockSnapshots
from phantomdb.client.connection import Connection
from phantomdb.client.sources import Operation
from phantomdb.client.transactions import Transaction
from phantomdb.core.errors import TransactionClosed
from phantomdb.core.support.blocks import OUTLIVED
from phantomdb.core.support.generators import generator_of_block, has_yielded
from phantomdb.query.errors import InvalidTransactionState

if TYPE_CHECKING:
    from types import FrameType

    from phantomdb.protocol.drivers import Arguments, Keywords, Steps

    _Alone = Callable[[Operation, Arguments, Keywords], Steps[object]]

STALL_S = 30.0  # a savepoint that makes no call for so long may be awaiting the task that waits for it


class _Scope:
    """The block of a savepoint, or the whole transaction. `generator` is the frame of one that has the block."""

    def __init__(self, outer: _Scope | None = None, generator: FrameType | None = None) -> None:
        self.outer, self.generator, self.turn = outer, generator, Turn()
        self.is_open, self.is_undone = True, False
        self.refuses_calls = False  # of the tasks that outlive it

    def lineage(self) -> list[_Scope]:
        """Returns the scopes from the whole transaction down to this one."""
        return [self] if self.outer is None else [*self.outer.lineage(), self]


_SAVEPOINTS: ContextVar[tuple[_Scope, ...]] = ContextVar("savepoints", default=())  # the innermost last


class AwaitedTransaction(Transaction):
    """Lets the calls, savepoints and commit of tasks take turns."""

    _call_count, _is_committing = 0, False
    _afterwards: list[Callable[[], None]] | None = None  # while a call runs: what must not come between its requests
    _for_children: BlockSnapshots | None = None

    @cached_property
    def _whole(self) -> _Scope:
        return _Scope()

    @cached_property
    def _tickets(self) -> Tickets:
        return Tickets()

    def pass_settings_on(self, client: object) -> None:
        """Until end(), the tasks that the caller starts inherit the settings of this transaction."""
        self._for_children = BlockSnapshots(client, self.own().session)

    async def end(self, error: BaseException | None) -> None:
        if self._for_children is not None:
            self._for_children.end()
        await super().end(error)

    def _leave(self, connection: Connection) -> None:
        if self._for_children is not None:
            self._for_children.freeze()
        super()._leave(connection)

    def apply(
        self, operation: Operation, arguments: Arguments, named: Keywords, alone: _Alone | None = None
    ) -> Steps[object]:
        """`alone` runs a call of the database whose turn comes after the commit."""
        if self._for_children is not None and self.connection is not None:
            self._for_children.renew()
        return self._apply(self._tickets.take(), operation, arguments, named, alone)

    async def _apply(
        self, ticket: int, operation: Operation, arguments: Arguments, named: Keywords, alone: _Alone | None
    ) -> object:
        await self._tickets.wait(ticket)
        scope = await self._take_turn()
        try:
            if (connection := self.connection) is not None:
                return await ASYNCIO.in_turn(connection.turn, self._call, scope, operation, arguments, named)
        finally:
            scope.turn.release()
        if alone is None:
            raise TransactionClosed
        if self.commit_timestamp is None:
            raise TransactionClosed(OUTLIVED)
        return await alone(operation, arguments, named)

    async def _call(self, scope: _Scope, operation: Operation, arguments: Arguments, named: Keywords) -> object:
        if (connection := self.connection) is None:  # a rollback waits for no turn
            raise TransactionClosed(OUTLIVED)
        if scope.outer is not None:
            self._scope()
        self._call_count += 1
        afterwards = self._afterwards = []
        try:
            result = await operation(connection, *arguments, **named)
        finally:
            self._afterwards = None
            for step in afterwards:
                step()
        if afterwards and self.connection is None:
            raise TransactionClosed(OUTLIVED)
        return result

    def _after_the_call(self, step: Callable[[], None]) -> None:
        """A call such as load() is many requests, and those after a rollback would commit by themselves."""
        if self._afterwards is None:
            step()
        else:
            self._afterwards.append(step)

    def _drop(self, connection: Connection) -> None:
        self._after_the_call(partial(super()._drop, connection))

    def _give_back(self, connection: Connection) -> None:
        self._after_the_call(partial(super()._give_back, connection))

    def _scope(self) -> _Scope:
        """Returns the innermost open scope around the caller."""
        innermost = self._whole
        for scope in _SAVEPOINTS.get():
            if scope.lineage()[0] is self._whole:
                if scope.refuses_calls:
                    raise TransactionClosed(
                        "this task was started in the block of a savepoint that has been rolled back: "
                        "await or cancel it inside that block, as asyncio.TaskGroup does, or start it outside"
                    )
                if scope.is_open and (scope.generator is None or not has_yielded(scope.generator)):
                    innermost = scope
        return innermost

    async def _take_turn(self) -> _Scope:
        """Returns the caller's scope, whose turn the caller must release."""
        scope = self._scope()
        while True:
            await self._wait_for(scope.turn)
            if scope.is_open:
                return scope
            scope.turn.release()
            scope = self._scope()

    async def _wait_for(self, turn: Turn) -> None:
        while turn.is_taken:
            call_count = self._call_count
            try:
                async with asyncio.timeout(STALL_S):
                    await turn.wait()
                    return
            except TimeoutError:
                if self._is_stalled(turn, call_count):
                    self.own()
                    raise InvalidTransactionState(
                        f"a savepoint of another task or generator has been idle for {STALL_S:g} s, and its rollback "
                        "would undo this call: make the call inside that block, or after it"
                    ) from None
        turn.is_taken = True

    def _is_stalled(self, turn: Turn, call_count: int) -> bool:
        is_working = call_count != self._call_count or self._afterwards is not None or self._is_committing
        return turn.is_taken and not is_working

    async def commit(self) -> int:
        """Waits for earlier calls and for the savepoints of other tasks. Later calls wait for its outcome."""
        try:
            scope = await self._take_turn()
        except BaseException:
            self.abandon()
            raise
        self._is_committing = True
        try:
            return await super().commit()
        finally:
            self._is_committing = False
            scope.turn.release()

    @asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        generator, _ = generator_of_block(_getframe())
        outer = await self._take_turn()
        scope = _Scope(outer, generator)
        try:
            mark = await self.mark()
            self._call_count += 1
            settings = None if self.connection is None else self.connection.session.transaction_settings
            _SAVEPOINTS.set((*(one for one in _SAVEPOINTS.get() if one.is_open or one.refuses_calls), scope))
            try:
                yield
                await self._wait_for(scope.turn)  # for the calls and savepoints of the tasks inside
                scope.turn.release()
            except BaseException as error:
                # The caller of a generator has the scope in its context, too, and must be able to go on.
                scope.is_open, scope.refuses_calls = False, not isinstance(error, GeneratorExit)
                await self._undo(scope, mark, settings, error)
                raise
        finally:
            scope.is_open, scope.generator = False, None
            _SAVEPOINTS.set(tuple(one for one in _SAVEPOINTS.get() if one is not scope))
            outer.turn.release()

    async def _undo(self, scope: _Scope, mark: int, settings: dict[str, str] | None, error: BaseException) -> None:
        """`settings` are the transaction's at the mark. The server's answer lacks them, and may never be read."""
        connection = self.connection
        if connection is None or any(one.is_undone for one in scope.lineage()):  # others may have written since
            return
        scope.is_undone = True
        self._after_the_call(partial(setattr, connection.session, "transaction_settings", settings))
        if self._afterwards is not None:
            self._afterwards.append(partial(connection.post, "rollback_to", mark))
        else:
            await self.rollback_to(mark, error)
