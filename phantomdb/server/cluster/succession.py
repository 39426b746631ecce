"""Time limits of asyncio that expire when a leader is gone, however long it has answered before."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Generic, TypeVar

from phantomdb.core.errors import PhantomError

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.server.cluster.view import MemberView

LOOK_S, SLOW_LOOK_S = 0.05, 0.25
T = TypeVar("T")


class _Limits(ABC, Generic[T]):
    """The time limits of one event loop, each with what its expiry depends on. One task watches for all."""

    def __init__(self) -> None:
        self._limits: dict[asyncio.Timeout, T] = {}
        self._task: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def limit(self, member: MemberView, condition: T) -> AsyncIterator[None]:
        """Raises TimeoutError in the block."""
        async with asyncio.timeout(None) as limit:
            self._limits[limit] = condition
            if self._task is None or self._task.done():
                self._task = asyncio.create_task(self._watch(member))
            try:
                yield
            finally:
                self._limits.pop(limit, None)

    @abstractmethod
    async def _watch(self, member: MemberView) -> None: ...

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))


class Succession(_Limits[tuple[int, float]]):
    """For requests that wait for another node, by term of consensus and grace. A limit expires that many seconds after
    a later term has begun, or this node has stopped expecting a leader. So a leader that is alive can still answer."""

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


class Subscribers(_Limits[tuple["Term", Callable[[], bool]]]):
    """For the requests that this node answers itself, by their term and whether they are endless by now, as WebSockets
    and event streams are. Only these expire, when their clients might wait in vain: the node has a fault, finds no
    leader, or has stopped being it."""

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


async def term_of(member: MemberView) -> Term:
    """Waits for an election. Raises NotLeader."""
    term: Term | None = member.term
    while term is None or term.is_over:
        term = await asyncio.to_thread(member.require)
    return term
