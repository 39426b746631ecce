"""The metrics of requests, summed over the owner and its workers."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterable
from typing import TYPE_CHECKING

from msgspec import Struct
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from phantomdb.cluster.transactions.requests import Method
from phantomdb.server.routes.metrics import of_process

if TYPE_CHECKING:
    from phantomdb.attached.owner import Owner
    from phantomdb.attached.session import WorkerSession
    from phantomdb.server.service import Service


class Series(Struct, frozen=True, array_like=True):
    family: str
    name: str
    labels: tuple[tuple[str, str], ...]


Samples = list[tuple[Series, float]]
METRICS = Method("server.metrics", bool, Samples)


def samples_of(service: Service) -> Samples:
    return _samples(of_process(service))


def _samples(families: Iterable[Metric]) -> Samples:
    return [
        (Series(family.name, sample.name, tuple(sample.labels.items())), sample.value)
        for family in families
        for sample in family.samples
    ]


class AllMetrics:
    """The owner's side. What a silent or lost worker had counted at the last scrape stays, so that no counter falls."""

    def __init__(self, owner: Owner) -> None:
        self._owner, self._mutex = owner, threading.Lock()
        self._newest: dict[WorkerSession, Samples] = {}
        self._lost: Counter[Series] = Counter()
        self._lost_count = 0

    def add(self, session: WorkerSession) -> None:
        self._newest[session] = []

    def summed(self, own: Iterable[Metric]) -> list[Metric]:
        """Returns the owner's families of metrics, with the samples of all processes."""
        families = {family.name: family for family in own}
        with self._mutex:
            sessions = list(self._newest.copy())
            answers = self._owner.poll_all(METRICS, True, among=sessions)
            for session in sessions:
                if session.number in answers:
                    self._newest[session] = answers[session.number]
                elif session.is_detached:
                    self._lost_count += 1
                    samples = self._newest.pop(session)
                    self._lost.update({one: value for one, value in samples if families[one.family].type != "gauge"})
            sums, of_workers = self._lost.copy(), list(self._newest.copy().values())
        for samples in (_samples(families.values()), *of_workers):
            sums.update(dict(samples))
        for family in families.values():
            family.samples = []
        for series, value in sums.items():
            families[series.family].add_sample(series.name, dict(series.labels), value)
        return [
            *families.values(),
            GaugeMetricFamily("phantomdb_workers", "Processes that serve clients", len(answers)),
            CounterMetricFamily("phantomdb_workers_lost", "Workers that have died or stalled", self._lost_count),
        ]
