"""GET /metrics: figures for Prometheus, of the requests and of the store.

Requests are counted as they come (request_metrics.py); all other figures are collected at each scrape.
"""
from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from starlette.responses import Response

from phantomdb.server.operations import Call, HttpOperation

if TYPE_CHECKING:
    from phantomdb.server.service import Service


class _Moment:
    """The current gauges. `stats` comes from Database.stats()."""

    def __init__(self, service: Service, stats: dict[str, object]) -> None:
        self._service, self._stats = service, stats

    def collect(self) -> Iterable[Metric]:
        service = self._service
        for name, meaning, value in (
                ("requests_running", "Requests that have a thread", service.running),
                ("requests_waiting", "Requests that wait for a thread", service.waiting),
                ("transactions_open", "Transactions by token", len(service.leases)),
                ("results_open", "Results that are read in pages or as streams", len(service.flows))):
            yield GaugeMetricFamily(f"phantomdb_{name}", meaning, value)
        for name, figure in self._stats.items():
            if isinstance(figure, int | float):
                yield GaugeMetricFamily(f"phantomdb_store_{name}", "See `phantomdb stats`", figure)


async def get(call: Call[None]) -> Response:
    service = call.service

    def figures() -> bytes:
        now = CollectorRegistry()
        now.register(_Moment(service, service.database.stats()))
        if service.home is not None and (member := service.home.member) is not None:
            from phantomdb.server.cluster.figures import ClusterFigures
            now.register(ClusterFigures(member))
        return generate_latest(service.metrics.registry) + generate_latest(now)

    service.caller(call.request)                             # any role may ask
    return Response(await service.run_here(figures), headers={"Content-Type": CONTENT_TYPE_LATEST})


OPERATIONS = (HttpOperation("GET", "/metrics", get, "Figures for Prometheus", answer=str,
                            answer_types=("text/plain",)),)
