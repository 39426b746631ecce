"""Ambient transactions: the `with` blocks of transactions that enclose the running code.

The calls of a database inside a block belong to the block's transaction. A context variable lists the open blocks,
because a thread alone does not identify the caller: the tasks of an event loop share one thread, and a web framework
lends a thread to other requests while a generator is suspended inside a block.
"""

from __future__ import annotations

import os
from contextvars import ContextVar
from typing import Any
from weakref import ref

INNERMOST: ContextVar[Block | None] = ContextVar("phantomdb_block", default=None)
# The marks of the threads whose calls of `db.kv` depend on their session outside of blocks, too: it has a transaction,
# a role or READ ONLY. All other threads go straight to the engine.
KEYS_IN_SESSION: set[object] = set()


class Block:
    """An open block. `owner` stands for one thread or event loop of one database: a context may be copied to another
    thread, whose calls stay out of the transaction."""

    __slots__ = ("_outer", "_owner", "_transaction")

    def __init__(self, owner: object, transaction: object) -> None:
        self._owner: object = owner
        self._transaction = ref(transaction)  # a forgotten transaction is rolled back at once
        self._outer = _first_open(INNERMOST.get())
        INNERMOST.set(self)

    def end(self) -> None:
        """Any thread or context may end a block, and in any order."""
        self._owner = None
        if INNERMOST.get() is self:
            INNERMOST.set(_first_open(self._outer))


def _first_open(block: Block | None) -> Block | None:
    while block is not None and block._owner is None:
        block = block._outer
    return block


def enclosing(owner: object) -> Any:
    """Returns the transaction of the owner's innermost open block around the caller, or None."""
    block = INNERMOST.get()
    while block is not None and block._owner is not owner:
        block = block._outer
    return None if block is None else block._transaction()


os.register_at_fork(after_in_child=lambda: INNERMOST.set(None))  # the transactions stay with the parent
