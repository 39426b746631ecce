"""Commits that need no coordinator: they write one group, which this node leads, and read nothing else but the root.

Such a commit leaves no outcome behind, which saves a row and its later removal. So if the group's term ends first,
only the transaction's own rows can tell what became of it.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.spread.router import NotNow, Work

Done = Callable[[PhantomError | None], object]               # CommitUnknown, or None: it is committed
Commit = tuple[Work, Done]


async def commit_locally(agent: Agent, commits: Sequence[Commit], term: int) -> list[Commit]:
    """Begins the commits that it can, and returns the others, of which nothing is done. `term`: the root's, in which
    the transactions ran."""
    ticks, leaderships = agent.ticks, agent.leaderships.by_group
    if ticks.newest.ts < max(work.snapshot for work, _ in commits) and agent.clock.is_running:
        with suppress(NotLeader):
            await ticks.take()
    tick, root = ticks.newest, agent.host.replicas[ROOT].store.engine
    begun: dict[Leadership, list[Done]] = {}
    others = []
    for work, done in commits:
        group, parts = work.written[0], work.parts
        leadership = leaderships.get(group)
        if (leadership is None or group == ROOT or work.holder or len(parts) > 1 + (ROOT in parts) or tick.term > term
                or (leadership not in begun and not _adopt(leadership, tick.ts))):
            others.append((work, done))
            continue
        dones = begun.setdefault(leadership, [])
        try:
            leadership.ready.value.commit(parts[group], 0, None, (root, parts[ROOT]) if ROOT in parts else None)
            dones.append(done)
        except (NotNow, NotLeader, RetryableConflict):       # the coordinator knows which of these are worth a wait
            others.append((work, done))
        except PhantomError as error:
            done(CommitUnknown(f"the commit may take effect yet, or not at all: {error}"))
    for leadership, dones in begun.items():
        if dones:
            leadership.replica.requests += len(dones)
            leadership.committed(leadership.ready.value.last).then(partial(_answer, dones))
    return others


def _adopt(leadership: Leadership, tick_ts: int) -> bool:
    """False: it takes no commits now."""
    if leadership.is_over or not leadership.ready.is_done or leadership.ready.error:
        return False
    leadership.ready.value.adopt(tick_ts)
    return True


def _answer(dones: list[Done], majority: Future[None]) -> None:
    for done in dones:
        done(None if majority.error is None else
             CommitUnknown(f"the commit may take effect yet, or not at all: {majority.error}"))
