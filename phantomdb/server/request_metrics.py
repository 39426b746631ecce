"""The number and duration of a server's requests, for /metrics."""
from __future__ import annotations

from prometheus_client import CollectorRegistry, Counter, Histogram

BOUNDS_S = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)


class RequestMetrics:
    """The request metrics of one server."""

    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        self._requests = Counter("phantomdb_requests", "Answers by route, method and status",
                                 ("route", "method", "status"), registry=self.registry)
        self._seconds = Histogram("phantomdb_request_seconds", "Time from a request's head to the end of its answer",
                                  ("route",), registry=self.registry, buckets=BOUNDS_S)

    def note(self, route: str, method: str, status: int, duration_s: float) -> None:
        self._requests.labels(route, method, status).inc()
        self._seconds.labels(route).observe(duration_s)
