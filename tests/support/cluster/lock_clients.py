"""The clients of tests/support/lock_schedules.py, at the nodes of a cluster."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from phantomdb.core.storage.locks import LockTable
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.query.activity.backends import Backends
from tests.support.cluster.servers import eventually, status
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.lock_schedules import Client
from tests.support.waiting import PATIENCE_S, until

AT_THEIR_ROWS = "node 2 leads all groups"  # one of the ways in tests/cluster/locks/conftest.py


class NodeClient(Client):
    """It has a thread of its own, since each thread of a program has its own session."""

    def __init__(self, cluster: Cluster, node: int) -> None:
        self.session, self._table, self.node = cluster.connect(node), lock_table(cluster), node
        self._thread, self._host = ThreadPoolExecutor(1), cluster.nodes[node].host
        self("SET default_transaction_isolation = 'read committed'", "SET lock_timeout = 0")
        [(self.pid,)] = self("SELECT pg_backend_pid()")

    def __call__(self, *texts: str) -> Any:
        return self._thread.submit(super().__call__, *texts).result(PATIENCE_S)

    def start(self, *texts: str) -> Future[Any]:
        future = self._thread.submit(super().__call__, *texts)
        until(lambda: future.done() or any(owner.pid == self.pid for owner in self._waiters()))
        return future

    def report_conflicts_early(self) -> None:
        for session in self._host.database.queries.shared(Backends).get(self.pid).sessions:
            session.reports_conflicts_early = True

    def close(self) -> None:
        """It does not wait: a statement of a failed test may be waiting for a client that is closed later."""
        self._thread.submit(self.session.close)
        self._thread.shutdown(wait=False)


Clients = Callable[[], NodeClient]


def lock_table(cluster: Cluster) -> LockTable:
    return cluster.nodes[status(cluster.any)["leader"]].host.member.term.locks


def lead_root(cluster: Cluster, number: int) -> None:
    address = nodes_at(cluster.any.address)
    eventually(lambda: status(cluster.any)["leader"] == number or not ask(address, "transfer", number))
    eventually(lambda: all(node.host.member.node.raft.leader == number for node in cluster.nodes.values()))
