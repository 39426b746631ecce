"""Time limits of asyncio that expire when a leader is gone, however long it has answered before."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.server.cluster.member import Member

LOOK_S = 0.05


class Succession:
    """Time limits for requests that wait for another node. One task watches consensus for all waiters of an event
    loop."""

    def __init__(self) -> None:
        self._limits: dict[asyncio.Timeout, tuple[int, float]] = {}  # (term, grace)
        self._task: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def limit(self, member: Member, term: int, grace_s: float) -> AsyncIterator[None]:
        """Raises TimeoutError in the block `grace_s` after a later term of consensus has begun, or after this node has
        stopped expecting a leader. The grace lets a leader that is alive give its own answer."""
        async with asyncio.timeout(None) as limit:
            self._limits[limit] = term, grace_s
            if self._task is None or self._task.done():
                self._task = asyncio.create_task(self._watch(member))
            try:
                yield
            finally:
                self._limits.pop(limit, None)

    async def _watch(self, member: Member) -> None:
        checked = None  # what all limits were last compared with
        while self._limits:
            await asyncio.sleep(LOOK_S)
            current, is_led = member.node.raft.term, member.expects_leader
            if is_led and checked == current:
                continue
            checked = current
            for limit, (term, grace_s) in list(self._limits.items()):
                if term < current or not is_led:
                    del self._limits[limit]
                    limit.reschedule(asyncio.get_running_loop().time() + grace_s)

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))


@asynccontextmanager
async def within(term: Term, is_endless: Callable[[], object]) -> AsyncIterator[None]:
    """Limits a request that this node answers itself. Once the term is over, raises TimeoutError in the block as soon
    as `is_endless()` is true; other requests end by themselves."""
    loop, is_left = asyncio.get_running_loop(), False

    def check() -> None:
        if not is_left:
            if is_endless():
                limit.reschedule(0)
            else:
                loop.call_later(LOOK_S, check)

    def ended() -> None:
        with suppress(RuntimeError):  # the loop has ended
            loop.call_soon_threadsafe(check)

    async with asyncio.timeout(None) as limit:
        forget = term.watch(ended)
        try:
            yield
        finally:
            is_left = True
            forget()
