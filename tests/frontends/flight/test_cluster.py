"""Any node of a cluster with spread tables serves a ticket, and one that is killed changes nothing."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi

import phantomdb
from phantomdb.spark import client as spark_client
from tests.support.cluster.servers import Server, are_equal, eventually, spread, status
from tests.support.server.flight import ACCOUNTS, BANK, SPARK_JOB, TOTAL, adbc, run, transfers

pytestmark = pytest.mark.long


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[dict[str, Server]]:
    """By their URLs of Flight SQL."""
    started: dict[str, Server] = {}
    with ExitStack() as stack:
        for number in (1, 2, 3):
            join = [option for first in list(started.values())[:1] for option in ("--join", first.address)]
            node = Server(tmp_path / str(number), "--flight-port", "0", *join)
            stack.callback(lambda node=node: node.process.poll() is None and node.kill())
            started[node.process.stdout.readline().split()[-1]] = node
        eventually(lambda: are_equal(node, 3))
        spread(node)
        yield started


def test_a_read_restarts_when_its_node_is_killed(nodes: dict[str, Server], monkeypatch: pytest.MonkeyPatch) -> None:
    urls = list(nodes)
    client = spark_client.Client.of({"url": ",".join(urls), "partitions": "3"}, 600)
    query = "SELECT id, balance, repeat('x', 200000) AS padding FROM account"  # more than the sockets take
    spool, killed = spark_client._spool, []

    def interrupted(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        yield next(batches)
        nodes[urls[0]].kill()
        yield from batches

    def spool_and_kill(file: Any, schema: pa.Schema, batches: Iterator[pa.RecordBatch]) -> None:
        killed.append(True)
        spool(file, schema, interrupted(batches) if len(killed) == 1 else batches)

    with phantomdb.connect(nodes[urls[1]].url) as db:
        db.sql(BANK)
        with adbc(urls[2], "none") as (_, cursor):
            cursor.adbc_ingest("account", pa.table({"id": [0], "balance": [0]}), "append")
        with transfers(db) as go_on:
            tickets = eventually(lambda: [one for one in client.tickets(query) if len(one[1]) == 3])
            assert len(tickets) == 3
            assert all(set(locations) == set(urls) for _, locations in tickets)
            tickets[0] = tickets[0][0], urls  # the node that is killed serves the first
            monkeypatch.setattr(spark_client, "_spool", spool_and_kill)
            rows = []
            for ticket in tickets:
                go_on()
                rows += [row for batch in client.read(*ticket) for row in batch.select([0, 1]).to_pylist()]
    assert len(killed) > len(tickets), "the first read has begun again"
    assert sorted(row["id"] for row in rows) == list(range(ACCOUNTS + 1))
    assert sum(row["balance"] for row in rows) == TOTAL
    with adbc(urls[1], "none", partitions=3) as (_, cursor):
        assert sum(balance for (balance,) in cursor.execute("SELECT balance FROM account").fetchall()) == TOTAL


def test_a_groups_partition_names_its_leader_first(nodes: dict[str, Server]) -> None:
    first = next(iter(nodes.values()))
    client = spark_client.Client.of({"url": ",".join(nodes), "partitions": "4"}, 600)
    urls = {node.address: url for url, node in nodes.items()}

    def has_leaders_first() -> bool:
        report = status(first)
        addresses = {node["node"]: node["address"] for node in report["nodes"]}
        leaders = [urls.get(addresses.get(group["leader"])) for group in report["spread"]["groups"]]
        return [locations[0] for _, locations in client.tickets("TABLE account")] == leaders

    with phantomdb.connect(first.url) as db:
        db.sql(BANK)
    eventually(has_leaders_first)


def test_spark_reads_and_writes_spread_tables(nodes: dict[str, Server]) -> None:
    with phantomdb.connect(next(iter(nodes.values())).url) as db:
        db.sql(f"{BANK}; CREATE TABLE numbers (id bigint PRIMARY KEY) PARTITION BY HASH (id)")
        with transfers(db):
            printed = run(SPARK_JOB, "sail", ",".join(reversed(nodes)), "none")
        assert printed.splitlines() == [f"sum {TOTAL} {ACCOUNTS}"] * 3
        assert db.sql("SELECT min(id), count(*) FROM numbers").fetchone() == (80, 10)


def test_a_transaction_ends_with_the_leader_of_the_root(nodes: dict[str, Server]) -> None:
    (leader,) = eventually(
        lambda: [node["address"] for node in status(next(iter(nodes.values())))["nodes"] if node["role"] == "leader"]
    )
    first, second, _ = sorted(nodes, key=lambda url: nodes[url].address != leader)
    with phantomdb.connect(nodes[second].url) as db, adbc(second, "none", autocommit=False) as (connection, cursor):
        db.sql(BANK)
        cursor.execute("DELETE FROM account")
        nodes[first].kill()
        eventually(lambda: db.sql("CREATE TABLE IF NOT EXISTS later (n integer)") is not None)
        with pytest.raises(dbapi.Error, match="transaction_lost"):
            connection.commit()
        assert eventually(lambda: db.sql("SELECT count(*) FROM account").scalar()) == ACCOUNTS
