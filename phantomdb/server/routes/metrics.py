"""GET /metrics: metrics for Prometheus, of the requests and of the store.

Requests are counted as they come (Admission.counters); all other metrics are collected at each scrape.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from itertools import accumulate
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from starlette.responses import Response

from phantomdb.query.activity.backends import Backends
from phantomdb.query.roles import Role
from phantomdb.query.state.identity import require
from phantomdb.server._ext import BOUNDS_S
from phantomdb.server.routes.declared import OF_OWNER
from phantomdb.server.routes.operations import Call, HttpOperation

if TYPE_CHECKING:
    from phantomdb.server.service import Service

_BOUNDS = (*(str(float(bound)) for bound in BOUNDS_S), "+Inf")
# Statistics of Database.stats() that only grow while the database is open.
_COUNTERS = frozenset(
    """
    commits bytes_written stall_ns cache_inserts cache_evictions block_reads block_read_bytes fingerprint_misses flushes
    flushed_bytes flush_write_seconds flush_sync_seconds ingested_tables ingested_bytes compactions compacted_bytes
    compaction_seconds expired_rows_removed""".split()
)


class _ServerMetrics:
    """A collector of Prometheus."""

    def __init__(self, service: Service) -> None:
        self._service, self._admission = service, service.admission

    def collect(self) -> Iterable[Metric]:
        return *self._service.with_workers(self.of_process()), *self._store()

    def of_process(self) -> Iterable[Metric]:
        slow = CounterMetricFamily("phantomdb_slow_paths", "Calls that have missed a fast path", labels=["reason"])
        for reason, count in dict(self._service.database.queries.shortcuts.counts).items():
            slow.add_metric([reason], count)
        return *self._requests(), self._failures(), *self._gauges(), slow

    def _requests(self) -> Iterable[Metric]:
        for port in list(self._admission.ports):
            port.count()
        counts, times = self._admission.counters.read()
        requests = Metric("phantomdb_requests", "Answers by protocol or HTTP method, route and status", "counter")
        for (protocol, route, method, status), count in counts.items():
            requests.add_sample(
                "phantomdb_requests_total", _labels(protocol, route=route, method=method, status=status), count
            )
        seconds = Metric("phantomdb_request_seconds", "Time from a request's arrival to its answer", "histogram")
        for (protocol, route), (buckets, total_s) in times.items():
            labels = _labels(protocol, route=route)
            for bound, count in zip(_BOUNDS, accumulate(buckets), strict=True):
                seconds.add_sample(f"{seconds.name}_bucket", labels | {"le": bound}, count)
            seconds.add_sample(f"{seconds.name}_count", labels, sum(buckets))
            seconds.add_sample(f"{seconds.name}_sum", labels, total_s)
        return requests, seconds

    def _failures(self) -> Metric:
        failed = CounterMetricFamily(
            "phantomdb_statements_failed",
            "Statements that have failed, whatever the answer",
            labels=["language", "code"],
        )
        for labels, count in self._service.database.queries.shared(Backends).history.failures().items():
            failed.add_metric(labels, count)
        return failed

    def _gauges(self) -> Iterable[Metric]:
        admission, slots = self._admission, self._admission.all_slots
        for name, meaning, value in (
            ("requests_running", "Requests that have a turn", sum(one.running for one in slots)),
            ("requests_waiting", "Requests that wait for a turn", sum(one.waiting for one in slots)),
            ("requests_blocked", "Requests that wait for a lock or for changes", sum(one.blocked for one in slots)),
            ("transactions_open", "Transactions over several requests", sum(map(len, admission.all_transactions))),
            (
                "clients_connected",
                "Connections that have logged in, of other protocols than HTTP",
                sum(map(len, {admission.programs.connections, admission.plugins.connections})),
            ),
            ("results_open", "Results that are read in pages or as streams", len(self._service.flows)),
            ("subscriptions_open", "Subscriptions of GraphQL", self._service.subscription_count),
        ):
            yield GaugeMetricFamily(f"phantomdb_{name}", meaning, value)

    def _store(self) -> Iterable[Metric]:
        for name, statistic in self._service.database.stats().items():
            if not isinstance(statistic, int | float):
                continue
            if name in _COUNTERS:
                yield CounterMetricFamily(f"phantomdb_store_{name}", "See `phantomdb stats`", statistic)
            else:
                yield GaugeMetricFamily(f"phantomdb_store_{name}", "See `phantomdb stats`", statistic)


def of_process(service: Service) -> Iterable[Metric]:
    """The metrics that each process of a server has for itself."""
    return _ServerMetrics(service).of_process()


def _labels(protocol: str, **others: str) -> dict[str, str]:
    """The series of HTTP have no label for their protocol, and the others none for a method."""
    return {
        name: value for name, value in {"protocol": "" if protocol == "http" else protocol, **others}.items() if value
    }


async def get(call: Call[None]) -> Response:
    service = call.service

    def scrape() -> bytes:
        now = CollectorRegistry()
        now.register(_ServerMetrics(service))
        if (member := service.own_member) is not None:
            from phantomdb.server.cluster.metrics import ClusterMetrics

            now.register(ClusterMetrics(member))
        if (backups := call.request.app.state.backups) is not None:
            now.register(backups)
        return generate_latest(now)

    require(service.caller(call.request).role, Role.READER, "read the metrics")  # a busy server answers, too
    return Response(await asyncio.to_thread(scrape), headers={"Content-Type": CONTENT_TYPE_LATEST})


OPERATIONS = (
    HttpOperation("GET", "/metrics", get, "Figures for Prometheus", OF_OWNER, answer=str, answer_types=("text/plain",)),
)
