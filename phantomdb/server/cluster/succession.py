"""Time limits of asyncio that expire when a leader is gone, however long it has answered before."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError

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
async def within(
    term: Term, is_endless: Callable[[], bool], next_term: Callable[[], Awaitable[Term]]
) -> AsyncIterator[None]:
    """Limits a request that this node answers itself. Once the term is over, raises TimeoutError in the block as soon
    as `is_endless()` is true; other requests end by themselves. At a follower the block goes on, as long as there is a
    `next_term()`: without one the node may be cut off, and its subscribers would wait in vain."""
    loop, is_left = asyncio.get_running_loop(), False
    following: asyncio.Task[None] | None = None

    async def follow() -> None:
        nonlocal term, forget
        while not is_endless():
            await asyncio.sleep(LOOK_S)
        with suppress(PhantomError):
            if term.is_remote:
                term = await next_term()
                forget = term.watch(ended)
                return
        limit.reschedule(0)

    def begin_following() -> None:
        nonlocal following
        if not is_left:
            following = loop.create_task(follow())

    def ended() -> None:
        with suppress(RuntimeError):  # the loop has ended
            loop.call_soon_threadsafe(begin_following)

    async with asyncio.timeout(None) as limit:
        forget = term.watch(ended)
        try:
            yield
        finally:
            is_left = True
            forget()
            if following is not None:
                following.cancel()
