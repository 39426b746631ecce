"""Time limits of asyncio that expire when a leader is gone, however long it has answered before."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.server.cluster.view import MemberView

LOOK_S, SLOW_LOOK_S = 0.05, 0.25


class Succession:
    """Time limits for requests that wait for another node. One task watches consensus for all waiters of an event
    loop."""

    def __init__(self) -> None:
        self._limits: dict[asyncio.Timeout, tuple[int, float]] = {}  # (term, grace)
        self._task: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def limit(self, member: MemberView, term: int, grace_s: float) -> AsyncIterator[None]:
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

    async def _watch(self, member: MemberView) -> None:
        checked = None  # what all limits were last compared with
        while self._limits:
            await asyncio.sleep(LOOK_S)
            current, is_led = member.consensus_term, member.expects_leader
            if is_led and checked == current:
                continue
            checked = current
            for limit, (term, grace_s) in list(self._limits.items()):
                if term < current or not is_led:
                    del self._limits[limit]
                    limit.reschedule(asyncio.get_running_loop().time() + grace_s)

    async def close(self) -> None:
        await _cancel(self._task)


class Subscribers:
    """Time limits for the WebSockets and event streams that this node answers itself. They expire when their clients
    might wait in vain: the node has a fault, finds no leader, or has stopped being it. One task watches for all."""

    def __init__(self) -> None:
        self._limits: dict[asyncio.Timeout, tuple[Term, Callable[[], bool]]] = {}
        self._task: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def limit(self, member: MemberView, term: Term, is_endless: Callable[[], bool]) -> AsyncIterator[None]:
        """Raises TimeoutError in the block only while `is_endless()`; other requests end by themselves."""
        async with asyncio.timeout(None) as limit:
            self._limits[limit] = term, is_endless
            if self._task is None or self._task.done():
                self._task = asyncio.create_task(self._watch(member))
            try:
                yield
            finally:
                self._limits.pop(limit, None)

    async def _watch(self, member: MemberView) -> None:
        while self._limits:
            await asyncio.sleep(SLOW_LOOK_S)
            is_fit = False
            with suppress(PhantomError):
                await term_of(member)
                is_fit = member.is_sound
            for limit, (term, is_endless) in list(self._limits.items()):
                if (not is_fit or (term.is_over and not term.is_remote)) and is_endless():
                    del self._limits[limit]
                    limit.reschedule(0)

    async def close(self) -> None:
        await _cancel(self._task)


async def term_of(member: MemberView) -> Term:
    """Waits for an election. Raises NotLeader."""
    term: Term | None = member.term
    while term is None or term.is_over:
        term = await asyncio.to_thread(member.require)
    return term


async def _cancel(task: asyncio.Task[None] | None) -> None:
    if task is not None:
        task.cancel()
        await asyncio.wait((task,))
