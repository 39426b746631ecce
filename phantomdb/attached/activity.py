"""Sessions, locks and statements of all processes, shown as those of one: implements Nodes of query/activity/."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeVar

from phantomdb.attached.messages import Handlers
from phantomdb.cluster.transactions.requests import Method
from phantomdb.query.activity.backends import Backends
from phantomdb.query.activity.messages import Nodes, Report, StatementReport, TrafficTotals
from phantomdb.query.monitoring import reports

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink
    from phantomdb.query.engine import QueryEngine

Q = TypeVar("Q")
A = TypeVar("A")

# A worker answers these for itself, and the owner for all processes of all nodes.
REPORT = Method("activity.report", bool, Report)  # the request says whether statements are wanted
SIGNAL = Method("activity.signal", tuple[int, int, bool], bool)  # a node, a pid, and whether to end its session
RESET = Method("activity.reset", bool, type(None))
RESET_COUNTS = Method("activity.reset_counts", int, type(None))  # the request: a database's id


class Workers(Protocol):
    def poll_all(self, method: Method[Q, A], request: Q) -> dict[int, A]: ...


class AllProcesses:
    """The owner's side."""

    def __init__(self, engine: QueryEngine, workers: Workers) -> None:
        self._engine, self._workers = engine, workers
        backends = self._backends = engine.shared(Backends)
        backends.processes, backends.nodes = self, backends.nodes or self

    def serve(self, handlers: Handlers) -> None:
        handlers.serve(REPORT, lambda of_statements: self._all.report(of_statements=of_statements))
        handlers.serve(SIGNAL, lambda asked: self._all.signal(asked[0], asked[1], ends=asked[2]))
        handlers.serve(RESET, lambda _: self._all.reset())
        handlers.serve(RESET_COUNTS, lambda database: self._all.reset_counts(database))  # noqa: PLW0108

    @property
    def _all(self) -> Nodes:
        return self._backends.nodes or self

    def report(self, *, of_statements: bool) -> Report:
        whole = reports.report(self._engine, of_statements=of_statements)
        for worker, report in self._workers.poll_all(REPORT, of_statements).items():
            whole.add(report, worker)
        whole.statements = _summed(whole.statements)
        return whole

    def signal(self, node: int, pid: int, *, ends: bool) -> bool:
        return reports.signal(self._engine, pid, ends=ends) or any(
            self._workers.poll_all(SIGNAL, (node, pid, ends)).values()
        )

    def reset(self) -> None:
        self._backends.history.reset()
        self._workers.poll_all(RESET, True)

    def reset_counts(self, database: int) -> None:
        reports.reset_counts(self._engine, database)
        self._workers.poll_all(RESET_COUNTS, database)


class AskingOwner:
    """The worker's side."""

    def __init__(self, engine: QueryEngine, link: OwnerLink) -> None:
        self._link, backends = link, engine.shared(Backends)
        backends.nodes = self
        link.handlers.serve(REPORT, lambda of_statements: reports.report(engine, of_statements=of_statements))
        link.handlers.serve(SIGNAL, lambda asked: reports.signal(engine, asked[1], ends=asked[2]))
        link.handlers.serve(RESET, lambda _: backends.history.reset())
        link.handlers.serve(RESET_COUNTS, lambda database: reports.reset_counts(engine, database))

    def report(self, *, of_statements: bool) -> Report:
        return self._link.call(REPORT, of_statements)

    def signal(self, node: int, pid: int, *, ends: bool) -> bool:
        return self._link.call(SIGNAL, (node, pid, ends))

    def reset(self) -> None:
        self._link.call(RESET, True)

    def reset_counts(self, database: int) -> None:
        self._link.call(RESET_COUNTS, database)


def _summed(statements: list[StatementReport]) -> list[StatementReport]:
    """One report for each statement that several processes have run."""
    sums: dict[object, StatementReport] = {}
    for one in statements:
        total = sums.setdefault((one.login, one.database, one.language, one.text, one.is_inner), one)
        if total is one:
            continue
        if one.calls:
            total.min_s = min(total.min_s, one.min_s) if total.calls else one.min_s
            total.max_s = max(total.max_s, one.max_s)
        total.calls += one.calls
        total.errors += one.errors
        total.rows += one.rows
        total.total_s += one.total_s
        total.squares += one.squares
        if one.traffic is not None:
            total.traffic = total.traffic or TrafficTotals()
            total.traffic.add(one.traffic)
    return list(sums.values())
