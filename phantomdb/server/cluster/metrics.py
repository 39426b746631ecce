"""The cluster's figures for /metrics. Every node reports its term; the leader also reports the lag of the others."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import accumulate
from typing import TYPE_CHECKING

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric

from phantomdb.cluster.commit_times import BOUNDS_S
from phantomdb.cluster.faults import FAULTS
from phantomdb.server.cluster.groups.metrics import metrics_of_groups

if TYPE_CHECKING:
    from phantomdb.server.cluster.member import Member


class ClusterMetrics:
    def __init__(self, member: Member) -> None:
        self._member = member

    def collect(self) -> Iterable[Metric]:
        status, times = self._member.seen(), self._member.node.root.commit_times
        leads = status.survives is not None
        for name, meaning, value in (
            ("term", "Elections that this node knows of", status.term),
            ("leads", "1: this node leads", int(leads)),
            ("has_leader", "1: this node knows a leader", int(status.leader is not None)),
            (
                "differs",
                "1: this node's data differs from the others', and it serves nobody",
                int(self._member.identity.differs),
            ),
            ("voters", "Nodes that vote", sum(node.role != "learner" for node in status.nodes)),
        ):
            yield GaugeMetricFamily(f"phantomdb_cluster_{name}", meaning, value)
        health = self._member.health
        yield GaugeMetricFamily(
            "phantomdb_cluster_clock_ahead_seconds",
            "How far this machine's clock is ahead of the cluster's time",
            health.time.ahead_s,
        )
        faults = GaugeMetricFamily(
            "phantomdb_cluster_fault", "1: this node has the fault, and leaves leading to the others", labels=["fault"]
        )
        for fault in FAULTS:
            faults.add_metric([fault], int(fault == health.fault))
        yield faults
        failures = CounterMetricFamily(
            "phantomdb_cluster_step_failures", "How often a step of background work has failed", labels=["step"]
        )
        for step, count in self._member.supervisor.failures.items():
            failures.add_metric([step], count)
        yield failures
        yield CounterMetricFamily(
            "phantomdb_cluster_rebuilds",
            "How often this node's data differed and was replaced",
            self._member.rebuilding.rebuilds + self._member.groups.rebuilds,
        )
        if status.survives is not None:
            yield GaugeMetricFamily("phantomdb_cluster_survives", "How many more nodes may fail", status.survives)
            alive = GaugeMetricFamily("phantomdb_cluster_node_alive", "1: the node answers the leader", labels=["node"])
            lag = GaugeMetricFamily(
                "phantomdb_cluster_node_lag_seconds",
                "How much older its newest commit is than the leader's",
                labels=["node"],
            )
            differs = GaugeMetricFamily(
                "phantomdb_cluster_node_differs", "1: the node's data is not the majority's", labels=["node"]
            )
            compared = GaugeMetricFamily(
                "phantomdb_cluster_node_compared_seconds",
                "Time since all its data was found equal to the others'",
                labels=["node"],
            )
            for node in status.nodes:
                differs.add_metric([str(node.node)], int(node.problem in ("differs", "disagrees")))
                if node.compared_s is not None:
                    compared.add_metric([str(node.node)], node.compared_s)
                alive.add_metric([str(node.node)], int(node.is_alive))
                if node.lag_s is not None:
                    lag.add_metric([str(node.node)], node.lag_s)
            yield from (alive, lag, differs, compared)
        if status.spread is not None:
            yield from metrics_of_groups(status.spread, self._member.replica)
        bounds = [*map(str, BOUNDS_S), "+Inf"]
        yield HistogramMetricFamily(
            "phantomdb_cluster_commit_seconds",
            "Time until a majority has a commit of this leader, sampled",
            buckets=list(zip(bounds, accumulate(times.counts), strict=True)),
            sum_value=times.sum_s,
        )
