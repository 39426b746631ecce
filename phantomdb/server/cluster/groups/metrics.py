"""The groups' figures for /metrics. Each node reports its own replicas, so that sums over nodes count nothing twice."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

if TYPE_CHECKING:
    from phantomdb.server.cluster.groups.status import Spread


def metrics_of_groups(spread: Spread, node: int) -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "phantomdb_spread_survives",
        "How many more nodes may fail before rows of sharded tables stop; -1: some have",
        -1 if spread.survives is None else max(-1, spread.survives),
    )
    yield GaugeMetricFamily(
        "phantomdb_spread_groups_without_leader",
        "Shards whose rows are out of reach",
        sum(group.leader is None for group in spread.groups),
    )
    yield GaugeMetricFamily("phantomdb_spread_moves", "Replicas on their way between nodes", len(spread.balance.moves))
    yield GaugeMetricFamily("phantomdb_spread_splits", "Shards that are being split", len(spread.balance.splits))
    leads, size, differs = (
        GaugeMetricFamily(f"phantomdb_group_{name}", text, labels=["group"])
        for name, text in (
            ("leads", "1: this node leads the shard; 0: it only holds it"),
            ("bytes", "Tables, values and memtables of this node's replica"),
            ("differs", "1: the shard that this node leads has replicas that differ, and none has a majority"),
        )
    )
    requests = CounterMetricFamily(
        "phantomdb_group_requests",
        "Reads and commits that this node has served as the shard's leader",
        labels=["group"],
    )
    for group in spread.groups:
        for replica in group.replicas:
            if replica.node == node and replica.bytes is not None:
                for family, value in (
                    (leads, replica.role == "leader"),
                    (size, replica.bytes),
                    (differs, replica.problem == "differs"),
                    (requests, replica.requests),
                ):
                    family.add_metric([str(group.group)], int(value))
                break
    yield from (leads, size, differs, requests)
