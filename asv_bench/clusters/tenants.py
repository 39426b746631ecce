"""What a tenant's work costs on sharded tables, against the same tables in the root of the same three nodes.

    python -m asv_bench.clusters.tenants [--rounds 5] [--count 200]

The figure is the processor time of all nodes for one request of a client of PostgreSQL's protocol, less what they
spend at rest. For the tables of the root the client is at the root's leader. For the sharded ones it is at the leader
of the tenant's group, which follows in the root, or at another node.
"""

from __future__ import annotations

import itertools
import os
import re
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import psycopg

from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from phantomdb.client.cluster import ask, nodes_at

TENANTS, TASKS, REMARKS = 20, 500, 50
TABLES = f"""CREATE SCHEMA {{schema}}; SET search_path = {{schema}};
    CREATE TABLE member (org int, id int, name text, PRIMARY KEY (org, id)) {{clause}};
    CREATE TABLE project (org int, id int, name text, PRIMARY KEY (org, id)) {{clause}};
    CREATE TABLE task (org int, id int, project int, member int, title text, PRIMARY KEY (org, id),
        FOREIGN KEY (org, project) REFERENCES project, FOREIGN KEY (org, member) REFERENCES member) {{clause}};
    CREATE TABLE remark (org int, task int, id int, body text, PRIMARY KEY (org, task, id),
        FOREIGN KEY (org, task) REFERENCES task ON DELETE CASCADE) {{clause}};
    INSERT INTO member SELECT org, n, 'member ' || n FROM generate_series(1, {TENANTS}) org, generate_series(0, 49) n;
    INSERT INTO project SELECT org, id, 'project ' || id FROM member;
    INSERT INTO task SELECT org, n, n % 47, n % 50, 'task ' || n
        FROM generate_series(1, {TENANTS}) org, generate_series(0, {TASKS - 1}) n;
    ANALYZE"""
PAGE = """SELECT t.id, t.title, p.name, m.name FROM task t JOIN project p ON (p.org, p.id) = (t.org, t.project)
    JOIN member m ON (m.org, m.id) = (t.org, t.member) WHERE t.org = %s AND t.id < %s ORDER BY t.id DESC LIMIT 20"""
DOOMED = f"""INSERT INTO task SELECT {{org}}, {TASKS} + n, 0, 0, '' FROM generate_series(0, {{count}} - 1) n;
    INSERT INTO remark SELECT org, id, n, 'remark' FROM task, generate_series(1, {REMARKS}) n
    WHERE org = {{org}} AND id >= {TASKS}"""
CASCADE = "DELETE FROM task WHERE org = %s AND id = %s"


def cost_us(cluster: Cluster, work: Callable[[int], object], count: int) -> float:
    before, began = sum(cluster.used_s()), time.monotonic()
    for number in range(count):
        work(number)
    after, seconds = sum(cluster.used_s()), time.monotonic() - began
    time.sleep(min(seconds, 0.5))
    at_rest = (sum(cluster.used_s()) - after) * seconds / min(seconds, 0.5)
    return (after - before - at_rest) / count * 1e6


def page(cluster: Cluster, link: psycopg.Connection, org: int, count: int) -> float:
    return cost_us(cluster, lambda number: link.execute(PAGE, [org, 100 + number % 400]).fetchall(), 5 * count)


def cascade(cluster: Cluster, link: psycopg.Connection, org: int, count: int) -> float:
    link.execute(DOOMED.format(org=org, count=count))
    time.sleep(0.5)  # until all replicas have these rows
    return cost_us(cluster, lambda number: link.execute(CASCADE, [org, TASKS + number]), count)


def connected(address: str, schema: str) -> psycopg.Connection:
    return psycopg.connect(f"postgresql://{address}/main", autocommit=True, options=f"-c search_path={schema}")


def tenant_at_a_follower(cluster: Cluster, link: psycopg.Connection) -> tuple[int, str]:
    """A tenant whose group is led by a follower of the root, and the address of that node."""
    status = ask(nodes_at(cluster.leader), "status")
    addresses = {node["node"]: node["address"] for node in status["nodes"]}
    leaders = {group["group"]: addresses[group["leader"]] for group in status["spread"]["groups"]}
    for org in itertools.count(1):
        plan = link.execute(f"EXPLAIN SELECT * FROM sharded.task WHERE org = {org}").fetchall()
        if (address := leaders[int(re.findall(r"group (\d+)", str(plan))[0])]) != cluster.leader:
            break
    return org, address


def main() -> None:
    parser = Parser(__doc__, tiny="--rounds 1 --count 3")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--count", type=int, default=200, help="of cascades in a round; five times as many pages")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, started(Path(folder, "nodes"), 3, is_sharded=True) as cluster:
        cluster.change("balance", None, None)
        root = connected(cluster.leader, "plain")
        root.execute(TABLES.format(schema="sharded", clause="PARTITION BY HASH (org)"))
        root.execute(TABLES.format(schema="plain", clause=""))
        org, home = tenant_at_a_follower(cluster, root)
        links = root, connected(home, "sharded"), connected(cluster.leader, "sharded")
        print(f"| µs, on {os.cpu_count()} cores | in the root | sharded, at its rows | sharded, at another node |")
        print("|---|---|---|---|")
        for name, work in (("a page of 20 with two joins", page), (f"a cascade of {REMARKS} rows", cascade)):
            rounds = [[work(cluster, link, org, options.count) for link in links] for _ in range(options.rounds + 1)]
            plain, *sharded = map(statistics.median, zip(*rounds[1:], strict=True))
            print(f"| {name} | {plain:,.0f} |", " | ".join(f"{us:,.0f} ({us / plain:.1f} x)" for us in sharded), "|")


if __name__ == "__main__":
    main()
