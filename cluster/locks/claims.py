"""The leader's side of claims, by which a follower keeps its sessions' advisory locks from one term to the next.

    a node's first such lock --> the leader commits a token for that node
    the node's term ends     --> it shows the token and its locks to the leader, old or new, and has them again
    it stays away            --> the leader commits the end of the token, and only then lets others have its locks

So while a token is in the root, nobody else has been granted a lock of its node. A new leader does not know which locks
these are, and grants no advisory lock until each node with a token has come or has lost its token.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from phantomdb.cluster.groups.map import PREFIX
from phantomdb.cluster.locks.messages import CLAIM_TIMEOUTS, LEASE_S
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.requests import report
from phantomdb.core.errors import CorruptionError, PhantomError
from phantomdb.core.storage.snapshots import local_snapshot

if TYPE_CHECKING:
    from phantomdb.cluster.tasks import Future
    from phantomdb.cluster.transactions.agent import Agent
    from phantomdb.core.storage.store import Store

KEY = b"claims"
RETRY_S = 0.5  # after a write that was refused


def _stored(root: Store) -> dict[int, int]:
    with local_snapshot(root.engine, PREFIX) as snapshot:
        data = snapshot.get(KEY)
    try:
        return msgspec.msgpack.decode(data, type=dict[int, int]) if data else {}
    except msgspec.DecodeError as error:
        raise CorruptionError(f"the claims of the cluster's nodes cannot be read: {error}") from None


class Claims:
    """The tokens in one term of the root's leader. For the loop; create it once the term's first entry is visible."""

    def __init__(self, agent: Agent) -> None:
        root = agent.host.replicas[ROOT]
        self._agent, self._tasks, self.term = agent, agent.tasks, root.store.term
        # Longer than a node tries, so that its sessions have ended before others get their locks.
        self._patience_s = CLAIM_TIMEOUTS * root.raft.settings.election_min_s + LEASE_S
        self.tokens = _stored(root.store)  # by node
        self._absent: dict[int, Callable[[], object]] = {}
        self._writing: Future[None] | None = None

    def expect_all(self, done: Callable[[], object]) -> None:
        """Have `done` called when no node can claim the locks of an earlier term any more."""
        absent = set(self.tokens)

        def free(node: int) -> None:
            absent.discard(node)
            if not absent:
                done()

        for node in self.tokens:
            self.expect(node, partial(free, node))
        free(0)

    def expect(self, node: int, free: Callable[[], object]) -> None:
        """Have `free` called when the node has come again, or its token has ended."""
        self._absent[node] = free
        self._tasks.start(self._revoke_later(node, free)).then(report)

    def note_return(self, node: int, *, keeps_token: bool) -> None:
        """Called when a node has begun a term, and has the locks that it may keep."""
        if free := self._absent.pop(node, None):
            free()
        if not keeps_token and self.tokens.pop(node, 0):  # or the next leader would wait for it
            self._tasks.start(self._store()).then(report)

    async def add(self, node: int, token: int) -> bool:
        """Commit a token. Return False if that has failed."""
        self.tokens[node] = token
        return await self._store()

    async def _revoke_later(self, node: int, free: Callable[[], object]) -> None:
        await self._tasks.sleep(self._patience_s)
        if self._absent.get(node) is not free:
            return
        del self._absent[node], self.tokens[node]
        while not await self._store():
            if self.term.is_over:
                return
            await self._tasks.sleep(RETRY_S)
        free()

    async def _store(self) -> bool:
        """Commit the tokens as they are now, and return whether that has succeeded. Writes must not overtake."""
        while self._writing is not None and not self._writing.is_done:
            with suppress(PhantomError):
                await self._writing
        self._writing = self._tasks.start(self._write())
        try:
            await self._writing
        except PhantomError:
            return False
        return True

    async def _write(self) -> None:
        self.term.require()
        leadership = self._agent.leaderships.of(ROOT, is_maintenance=True)
        participant = await leadership.participant()
        row = bytes((PREFIX,)) + KEY, msgspec.msgpack.encode(self.tokens) if self.tokens else None
        await leadership.committed(await leadership.in_store(partial(participant.write, [row], 0)))
