"""Sessions, locks and statements of all nodes: implements Nodes of query/activity/messages.py.

The root's leader reports its lock table, and each follower the locks that it has not had to tell the leader.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar

from msgspec import Struct

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import PhantomError
from phantomdb.query.activity.backends import Backends
from phantomdb.query.activity.messages import Report
from phantomdb.query.monitoring import reports

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.query.engine import QueryEngine

Q = TypeVar("Q")
A = TypeVar("A")


class NodeReport(Struct):
    """One node's answer."""

    report: Report


# The request says whether statements are wanted.
REPORT = Method("activity.report", bool, NodeReport, timeout_s=5.0, is_repeatable=True)
SIGNAL = Method("activity.signal", tuple[int, bool], bool)  # the request: a pid, and whether to end its session
RESET = Method("activity.reset", bool, bool, is_repeatable=True)
RESET_COUNTS = Method("activity.reset_counts", int, type(None), is_repeatable=True)  # the request: a database's id


class ClusterActivity:
    """Collects reports from all nodes, and passes signals on to them. Any thread but the node's loop may call the
    methods."""

    def __init__(self, transactions: Transactions, engine: Callable[[], QueryEngine]) -> None:
        self._transactions, self._engine = transactions, engine
        transactions.serve_blocking(REPORT, self._own_report)
        transactions.serve_blocking(SIGNAL, self._own_signal)
        transactions.serve_blocking(RESET, self._own_reset)
        transactions.serve_blocking(RESET_COUNTS, self._own_reset_counts)
        self.attach()

    def attach(self) -> None:
        """Called again when the node's database has been reopened."""
        self._engine().shared(Backends).nodes = self

    def report(self, *, of_statements: bool) -> Report:
        answers = self._transactions.wait(self._ask_all(REPORT, of_statements))
        whole = Report(silent=[node for node, answer in answers.items() if answer is None])
        for node, answer in answers.items():
            if answer is None:
                continue
            for session in answer.report.sessions:
                session.node = node
            for statement in answer.report.statements:
                statement.node = node
            whole.add(answer.report, node)
        return whole

    def signal(self, node: int, pid: int, *, ends: bool) -> bool:
        return self._transactions.ask(node, SIGNAL, (pid, ends))

    def reset(self) -> None:
        self._transactions.wait(self._ask_all(RESET, True))

    def reset_counts(self, database: int) -> None:
        self._transactions.wait(self._ask_all(RESET_COUNTS, database))

    async def _ask_all(self, method: Method[Q, A], request: Q) -> dict[int, A | None]:
        """Send the request to every node. Return the answers by node, with None for a node that has not answered."""
        agent = self._transactions.agent
        asked = {
            node: agent.requests.ask(node, method, request)
            for node in sorted({agent.host.number, *agent.host.nodes(ROOT), *agent.requests.connected})
        }
        answers: dict[int, A | None] = dict.fromkeys(asked)
        for node, answer in asked.items():
            with suppress(PhantomError):
                answers[node] = await answer
        return answers

    def _own_report(self, _node: int, of_statements: bool) -> NodeReport:
        if (processes := self._engine().shared(Backends).processes) is not None:
            return NodeReport(processes.report(of_statements=of_statements))
        return NodeReport(reports.report(self._engine(), of_statements=of_statements))

    def _own_signal(self, node: int, request: tuple[int, bool]) -> bool:
        pid, ends = request
        if (processes := self._engine().shared(Backends).processes) is not None:
            return processes.signal(node, pid, ends=ends)
        return reports.signal(self._engine(), pid, ends=ends)

    def _own_reset(self, _node: int, _request: bool) -> bool:
        backends = self._engine().shared(Backends)
        (backends.processes or backends.history).reset()
        return True

    def _own_reset_counts(self, _node: int, database: int) -> None:
        if (processes := self._engine().shared(Backends).processes) is not None:
            processes.reset_counts(database)
        else:
            reports.reset_counts(self._engine(), database)
