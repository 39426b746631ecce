"""Requests to whichever node leads a group."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf
from typing import TypeVar

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.requests import Elsewhere, Later, Method, NoAnswer, Requests
from phantomdb.core.errors import GroupUnavailable, NotLeader, PhantomError

Q = TypeVar("Q")
A = TypeVar("A")
PATIENCE_S = 4.0  # for a group without a leader: enough for two elections
PAUSE_S = 0.01  # after all its nodes have refused


class Leaders:
    def __init__(self, host: AgentHost, tasks: Tasks, requests: Requests) -> None:
        self._host, self._tasks, self._requests = host, tasks, requests
        self._found: dict[int, int] = {}  # by group: the node that answered last

    async def ask(self, group: int, method: Method[Q, A], request: Q) -> A:
        """Send a request to the group's leader, and return the answer.

        A handler that raises NotLeader has done nothing, so another node is asked. Raises GroupUnavailable if no node
        leads in time, or NotLeader if the group is the root. Raises NoAnswer only for a method that is not
        repeatable."""
        host = self._host
        node = self._found.get(group) or host.leader(group)
        refused: set[int] = set()
        deadline = 0.0
        while True:
            hint = 0
            try:
                if node:
                    answer = await self._requests.ask(node, method, request)
                    self._found[group] = node
                    return answer
            except Later:
                deadline = 0.0
                continue
            except Elsewhere as refusal:
                hint = refusal.node
            except NotLeader:
                pass
            except NoAnswer:
                if not method.is_repeatable:
                    raise
            self._found.pop(group, None)
            refused.add(node)
            deadline = deadline or host.now() + max(PATIENCE_S, 3 * host.replicas[ROOT].raft.settings.election_max_s)
            if host.now() > deadline:
                raise self.unavailable(group)
            others = (hint, host.leader(group), *(() if group == ROOT else host.nodes(group)))
            node = next((other for other in others if other and other not in refused), 0)
            if not node:
                if group != ROOT and self._has_no_majority(group):
                    raise self.unavailable(group)
                await self._tasks.sleep(PAUSE_S, is_exact=True)
                refused.clear()
                node = host.leader(group)

    def forget(self, group: int, node: int) -> None:
        """Stop sending a group's requests to a node that has reported that it does not lead. That node may be about to
        stop, and a commit that it left without an answer would fail."""
        if self._found.get(group) == node:
            del self._found[group]

    def _has_no_majority(self, group: int) -> bool:
        """Return whether most of the group's nodes have been away for so long that a caller should not wait for
        them."""
        requests, nodes, before = self._requests, self._host.nodes(group), self._host.now() - PATIENCE_S
        away = sum(node not in requests.connected and requests.lost_at.get(node, inf) < before for node in nodes)
        return 2 * away > len(nodes)

    def unavailable(self, group: int) -> PhantomError:
        """Return the error for a group without a leader."""
        if group == ROOT:
            return NotLeader(
                "the nodes that can reach each other are not a majority of this cluster, or are just electing a leader"
            )
        nodes = self._host.nodes(group)
        silent = [node for node in nodes if node != self._host.number and node not in self._requests.connected]
        return GroupUnavailable(
            f"shard {group} has no leader that answers, so its rows cannot be used now: it needs a majority of the "
            f"nodes {_listed(nodes)}"
            + (f", and there is no connection to {_listed(silent)}" if silent else "")
            + "; see phantomdb cluster status"
        )


def _listed(nodes: Iterable[int]) -> str:
    return ", ".join(map(str, sorted(nodes)))
