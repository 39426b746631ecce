"""What a tenant's single update costs through MongoDB's protocol and through GraphQL.

    python -m asv_bench.clusters.tenant_writes [--rounds 3] [--count 600] [--clients 1]

The clients ask the root's leader of three nodes, as MongoDB's drivers do, about tenants of all groups. The figures are
the processor time of that node and of all nodes, and the time until the answer.
"""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx
import pymongo

from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from phantomdb.client.cluster import ask, nodes_at

TENANTS = 300
TABLE = f"""CREATE TABLE task (org int, id int, n int, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    INSERT INTO task SELECT org, 1, 0 FROM generate_series(0, {TENANTS - 1}) org"""
MUTATION = "mutation ($org: Int!) { updateTaskByOrgAndId(org: $org, id: 1, inc: {n: 1}) { n } }"


def costs_us(cluster: Cluster, update: Callable[[int], object], count: int, clients: int) -> tuple[float, ...]:
    def timed_s(number: int) -> float:
        began = time.perf_counter()
        update(number % TENANTS)
        return time.perf_counter() - began

    asked, before = cluster.addresses.index(cluster.leader), cluster.used_s()
    with ThreadPoolExecutor(clients) as threads:
        waited_s = sum(threads.map(timed_s, range(count)))
    used = [after - start for after, start in zip(cluster.used_s(), before, strict=True)]
    return tuple(seconds / count * 1e6 for seconds in (used[asked], sum(used), waited_s))


def main() -> None:
    parser = Parser(__doc__, tiny="--rounds 1 --count 5")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--count", type=int, default=600, help="of updates in a round")
    parser.add_argument("--clients", type=int, default=1)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, started(Path(folder, "nodes"), 3, is_sharded=True) as cluster:
        cluster.change("balance", None, None)
        url = next(
            node["http"] for node in ask(nodes_at(cluster.leader), "status")["nodes"] if node["role"] == "leader"
        )
        with pymongo.MongoClient[Any](f"mongodb://{cluster.leader}") as client, httpx.Client(base_url=url) as http:
            http.post("/sql", json={"sql": TABLE}).raise_for_status()
            client.admin.command("shardCollection", "shop.event", key={"tenant": "hashed"})
            client.shop.event.insert_many([{"_id": n, "tenant": n, "n": 0} for n in range(TENANTS)])

            def by_mongodb(org: int) -> None:
                assert client.shop.event.update_one({"tenant": org, "_id": org}, {"$inc": {"n": 1}}).modified_count

            def by_graphql(org: int) -> None:
                assert "errors" not in http.post("/graphql", json={"query": MUTATION, "variables": {"org": org}}).json()

            print("| µs | the asked node | all nodes | until the answer |\n|---|---|---|---|")
            for name, update in (("MongoDB's protocol", by_mongodb), ("GraphQL", by_graphql)):
                rounds = [costs_us(cluster, update, options.count, options.clients) for _ in range(options.rounds + 1)]
                medians = map(statistics.median, zip(*rounds[1:], strict=True))
                print(f"| {name} |", " | ".join(f"{us:,.0f}" for us in medians), "|")


if __name__ == "__main__":
    main()
