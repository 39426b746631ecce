"""Sequences on running nodes: CACHE 1 counts in order on all of them."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle, islice

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.cluster import sequences
from phantomdb.core.errors import NotLeader
from phantomdb.query.errors import SequenceLimit, UniqueViolation
from tests.support.cluster.servers import Nearby, eventually, spread
from tests.support.cluster.sharded_nodes import Cluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    nodes = Cluster(tmp_path_factory.mktemp("nodes"))
    try:
        spread(nodes.begin(3).any)
        yield nodes
    finally:
        nodes.close()


def inside(node: Nearby) -> phantomdb.Database:
    """The node's own database, as a call of a client finds it."""
    eventually(node.host.member.require)
    return node.host.database


def follower(cluster: Cluster) -> Nearby:
    return next(node for node in cluster.nodes.values() if not node.host.member.leads)


def in_turns(cluster: Cluster, text: str, count: int) -> list[int]:
    return [inside(node).sql(text).fetchone()[0] for node in islice(cycle(cluster.nodes.values()), count)]


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The steps that followers ask of the leader."""
    steps, call = list[str](), sequences.LeaderCounters.__call__
    monkeypatch.setattr(
        sequences.LeaderCounters, "__call__", lambda self, step, *rest: steps.append(step) or call(self, step, *rest)
    )
    return steps


@pytest.mark.slow
@pytest.mark.parametrize("clause", ["", "PARTITION BY HASH (room)"])
def test_rows_are_numbered_in_order_on_all_nodes(cluster: Cluster, asked: list[str], clause: str) -> None:
    db = inside(follower(cluster))
    db.sql(f"DROP TABLE IF EXISTS said; CREATE TABLE said (id bigserial PRIMARY KEY, room int, n int UNIQUE) {clause}")
    assert in_turns(cluster, "INSERT INTO said (room) VALUES (1) RETURNING id", 40) == [*range(1, 41)]
    asked.clear()
    inside(follower(cluster)).sql("INSERT INTO said (room, n) SELECT i % 5, i FROM generate_series(1, 500) i")
    db.load("said", pa.table({"room": range(500)}))
    assert len(asked) <= 6
    with pytest.raises(UniqueViolation):
        db.sql("INSERT INTO said (n) VALUES (0), (1), (-1), (-2)")
    assert in_turns(cluster, "SELECT last_value FROM said_id_seq", 3) == [1042] * 3
    assert db.sql("SELECT count(*), max(id) FROM said").fetchall() == [(1040, 1040)]


def test_restart_and_limits_hold_on_all_nodes(cluster: Cluster) -> None:
    db = inside(follower(cluster))
    db.sql("CREATE SEQUENCE down INCREMENT -2 MINVALUE -9; SELECT nextval('down')")
    with db.transaction() as txn:
        assert txn.sql("ALTER SEQUENCE down RESTART -2; SELECT nextval('down')").fetchall() == [(-2,)]
    assert in_turns(cluster, "SELECT nextval('down')", 3) == [-4, -6, -8]
    with pytest.raises(SequenceLimit, match="minimum"):
        inside(follower(cluster)).sql("SELECT nextval('down')")


def test_a_sequence_with_a_cache_asks_no_leader(cluster: Cluster, asked: list[str]) -> None:
    inside(cluster.any).sql("CREATE SEQUENCE cached CACHE 50")
    assert in_turns(cluster, "SELECT nextval('cached')", 6) == [1, 51, 101, 2, 52, 102] and not asked


def test_concurrent_callers_get_no_value_twice(cluster: Cluster) -> None:
    inside(cluster.any).sql("CREATE SEQUENCE shared")

    def take(node: Nearby) -> list[int]:
        with inside(node).session() as session:
            return [session.sql("SELECT nextval('shared')").fetchone()[0] for _ in range(50)]

    with ThreadPoolExecutor(6) as threads:
        taken = [value for values in threads.map(take, [*cluster.nodes.values()] * 2) for value in values]
    assert sorted(taken) == [*range(1, 301)]


def test_values_ascend_when_the_leader_is_gone(cluster: Cluster) -> None:
    def next_value(node: Nearby) -> int | None:
        try:
            return inside(node).sql("SELECT nextval('lasting')").fetchone()[0]
        except NotLeader:
            return None

    inside(cluster.any).sql("CREATE SEQUENCE lasting")
    values = in_turns(cluster, "SELECT nextval('lasting')", 5)
    cluster.stop(next(number for number, node in cluster.nodes.items() if node.host.member.leads))
    values += [eventually(lambda node=node: next_value(node)) for node in [*cluster.nodes.values()] * 3]
    assert values == sorted(set(values))
