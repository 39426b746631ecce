"""Proper nesting of the savepoints of a blocking transaction.

A rollback to a savepoint undoes all that came after it. While its block is suspended, at a yield or an await, other
code of the thread may run, and a blocking call cannot wait for its turn. So such a call is refused.
"""

from __future__ import annotations

import sys
from contextvars import ContextVar

from phantomdb.core.support.generators import generator_of_block, has_yielded

_AROUND: ContextVar[tuple[SavepointGuard, ...]] = ContextVar("savepoints", default=())  # only in an event loop


class SavepointGuard:
    """A context manager that stands in `guards`, the list of a transaction, for the block of a savepoint."""

    __slots__ = ("_generator", "_guards", "_loop")

    def __init__(self, guards: list[SavepointGuard]) -> None:
        if guards:
            guards[-1].require_inside()
        self._guards, self._loop = guards, _running_loop()
        self._generator, _ = generator_of_block(sys._getframe(1))

    def __enter__(self) -> None:
        self._guards.append(self)
        if self._loop is not None:
            _AROUND.set((*_AROUND.get(), self))

    def __exit__(self, *_: object) -> None:
        self._guards.remove(self)
        self._generator = None
        if self._loop is not None:
            _AROUND.set(tuple(guard for guard in _AROUND.get() if guard is not self))

    @property
    def may_be_suspended(self) -> bool:
        return self._loop is not None or self._generator is not None

    def require_inside(self) -> None:
        """Another thread passes: the block may have handed the transaction to it."""
        is_other_task = self._loop is not None and self not in _AROUND.get() and self._loop is _running_loop()
        if is_other_task or (self._generator is not None and has_yielded(self._generator)):
            from phantomdb.query.errors import InvalidTransactionState  # not needed to open

            raise InvalidTransactionState(
                "a savepoint of another task or generator is open, so its rollback would undo this call, and a commit "
                "would take half of its work: end that block before it awaits or yields"
            )


def _running_loop() -> object:
    asyncio = sys.modules.get("asyncio.events")  # most programs never import it
    return None if asyncio is None else asyncio._get_running_loop()
