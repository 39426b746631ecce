"""Ambient transactions: the `with` blocks of transactions that enclose the running code.

The calls of a database inside a block belong to the block's transaction. A context variable lists the open blocks,
because a thread alone does not identify the caller: the tasks of an event loop share one thread, and a web framework
lends a thread to other requests while a generator is suspended inside a block.

A task has a copy of the context in which it was started. So it keeps a block that has been rolled back, which then
refuses its calls: they would commit the rest of the work. A generator has no context of its own, so its block is passed
over while it has yielded (generators.py).
"""

from __future__ import annotations

import os
import warnings
from contextvars import ContextVar, Token
from types import FrameType
from typing import Any
from weakref import ref

from phantomdb.core.errors import TransactionClosed
from phantomdb.core.support.generators import has_yielded

INNERMOST: ContextVar[Block | None] = ContextVar("phantomdb_block", default=None)
INNERMOST.set(None)  # each call of `db.kv` reads it, and Python caches only a variable that is set
# The marks of the threads whose calls of `db.kv` depend on their session outside of blocks, too: it has a transaction,
# a role or READ ONLY. All other threads go straight to the engine.
KEYS_IN_SESSION: set[object] = set()
OUTLIVED = (
    "the transaction of the enclosing block has been rolled back. Await or cancel a task inside the block that starts "
    "it, as asyncio.TaskGroup does; if it is to go on, start it outside the block, or let it use db.session()"
)


class Block:
    """An open block. `owner` stands for one thread or event loop of one database: a context may be copied to another
    thread, whose calls stay out of the transaction."""

    __slots__ = ("__weakref__", "_outer", "_owner", "_token", "_transaction", "generator", "has_guests", "is_undone")

    def __init__(self, owner: object, transaction: object) -> None:
        self._owner: object = owner
        self._transaction = ref(transaction)  # a forgotten transaction is rolled back at once
        self._outer = _first_open(INNERMOST.get())
        self._token: Token[Block | None] | None = INNERMOST.set(self)
        self.generator: FrameType | None = None  # that has the `with` statement
        self.has_guests = False  # it takes calls from outside of a generator, which may be closed at any time
        self.is_undone = False

    def end(self) -> None:
        """Any thread or context may end a block, and in any order."""
        self._owner = self._token = self.generator = None
        if INNERMOST.get() is self:
            INNERMOST.set(_first_open(self._outer))

    def end_undone(self, error: BaseException | None) -> None:
        """Ends the block of a transaction that has not committed, but not for the tasks that were started in it."""
        if isinstance(error, GeneratorExit) or not self._leave_own_context():
            self.end()
        else:
            self.is_undone, self._token, self.generator = True, None, None
        if self.has_guests and isinstance(error, GeneratorExit):
            warnings.warn(
                "a generator was closed inside the block of a transaction, so the calls that its caller or other tasks "
                "made in that block are rolled back: run the generator to its end",
                RuntimeWarning,
                stacklevel=3,
            )

    def _leave_own_context(self) -> bool:
        """Returns False if the block was entered in another context, from which nothing here can remove it."""
        if self._token is None or INNERMOST.get() is not self:
            return False
        try:
            INNERMOST.reset(self._token)
        except ValueError:
            return False
        INNERMOST.set(_first_open(self._outer))
        return True

    def _takes_call(self, generator: FrameType) -> bool:
        if has_yielded(generator):
            return False
        self.has_guests |= generator.f_back is None
        return True


def _first_open(block: Block | None) -> Block | None:
    while block is not None and block._owner is None:
        block = block._outer
    return block


def enclosing(owner: object) -> Any:
    """Returns the transaction of the owner's innermost open block around the caller, or None. Raises TransactionClosed
    in a task that has outlived the rollback of its block."""
    block = INNERMOST.get()
    while block is not None:
        if block._owner is owner and (block.generator is None or block._takes_call(block.generator)):
            if block.is_undone:
                raise TransactionClosed(OUTLIVED)
            return block._transaction()
        block = block._outer
    return None


os.register_at_fork(after_in_child=lambda: INNERMOST.set(None))  # the transactions stay with the parent
