"""Nodes compare their data in the background; one that differs serves nobody, and is rebuilt."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.cluster.replica import LocalReplica
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import NotLeader
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.cluster import comparison, rebuilding
from phantomdb.server.cluster.digest import slice_digest
from phantomdb.server.cluster.metrics import ClusterMetrics
from tests.support.cluster.servers import Nearby, are_equal, eventually, status

pytestmark = pytest.mark.slow

ROWS = {b"key %04d" % number: b"right %04d" % number for number in range(300)}


@pytest.fixture(autouse=True)
def quickly(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"PAUSE_S": 0.05, "PASS_PAUSE_S": 0.2, "SHARE": 0.5, "SLICE_BYTES": 10_000}.items():
        monkeypatch.setattr(comparison, name, value)
    monkeypatch.setattr(rebuilding, "REFUSED_PAUSE_S", 0.2)


@pytest.fixture
def db(nodes: list[Nearby]) -> Iterator[Any]:
    with phantomdb.connect(f"phantomdb://{','.join(node.address for node in nodes)}") as connected:
        connected.kv.write(ROWS)
        yield connected


def spoil(db: Any, monkeypatch: pytest.MonkeyPatch, *nodes: Nearby) -> None:
    """Each of these followers stores another value than it was sent."""
    with monkeypatch.context() as patch:
        for number, node in enumerate(nodes):
            log = node.host.member.node.log
            patch.setattr(
                log,
                "append",
                lambda data, after, append=log.append, number=number: append(
                    data.replace(b"right again", b"wrong %05d" % number), after
                ),
            )
        db.kv.put(b"key 0200", b"right again")
        eventually(lambda: all(b"wrong" in (node.host.database.kv.get(b"key 0200") or b"") for node in nodes))


def figures(node: Nearby) -> dict[tuple[str, str], float]:
    return {
        (sample.name.removeprefix("phantomdb_cluster_"), sample.labels.get("node", "")): sample.value
        for metric in ClusterMetrics(node.host.member).collect()
        for sample in metric.samples
    }


def is_rebuilt(node: Nearby) -> bool:
    return node.host.member.rebuilding.rebuilds == 1 and node.host.database.kv.get(b"key 0200") == b"right again"


def test_slices_cover_every_row_once() -> None:
    def digests(database: Any) -> list[bytes]:
        results = [slice_digest(database.store, 0, b"", 1000)]
        while results[-1][1]:
            results.append(slice_digest(database.store, 0, results[-1][1], 1000))
        return [digest for digest, _ in results]

    with phantomdb.open(":memory:") as database:
        places = [
            (KeySpace(database.store.engine, prefix), b"%d" % number * (number > 0))
            for prefix in (0, 7, 254)
            for number in range(20)
        ]
        for space, key in places:
            space.put(key, b"a")
        before = digests(database)
        assert len(before) > 5
        for space, key in places:
            space.put(key, b"b")
            assert sum(old != new for old, new in zip(before, digests(database), strict=True)) == 1
            space.put(key, b"a")


def test_a_follower_that_differs_serves_nobody_until_it_is_rebuilt(
    nodes: list[Nearby], db: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    eventually(lambda: all(node["compared_s"] is not None for node in status(nodes[0])["nodes"]))
    with monkeypatch.context() as patch:
        patch.setattr(LocalReplica, "replace_from", lambda *_: None)
        spoil(db, monkeypatch, nodes[2])
        eventually(lambda: status(nodes[0])["nodes"][2]["problem"] == "differs")
        assert status(nodes[0])["survives"] == 0
        assert "Node 3 has other data" in CliRunner().invoke(app, ["cluster", "status", nodes[0].address]).output
        assert figures(nodes[0])["node_differs", "3"] == figures(nodes[2])["differs", ""] == 1
        nodes[2].close()
        nodes[2] = Nearby(tmp_path / "3")
        with pytest.raises(NotLeader, match="differs"):
            nodes[2].host.require(reads_anywhere=True, max_staleness_s=3600)
        db.kv.put(b"meanwhile", b"1")
    eventually(lambda: is_rebuilt(nodes[2]) and status(nodes[0])["survives"] == 1)
    assert figures(nodes[2])["rebuilds_total", ""] == 1
    with phantomdb.connect(f"phantomdb://{nodes[2].address}?read=nearest") as connected:
        assert dict(connected.kv.scan()) == {**ROWS, b"key 0200": b"right again", b"meanwhile": b"1"}
    assert [node.host.member.rebuilding.rebuilds for node in nodes] == [0, 0, 1]


def test_a_leader_that_differs_hands_over_and_is_rebuilt(
    nodes: list[Nearby], db: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(comparison.Comparison, "_compare", lambda *_: None)
        spoil(db, monkeypatch, nodes[1])
        assert ask(nodes_at(nodes[0].address), "transfer", 2) == 2
        assert db.kv.get(b"key 0200").startswith(b"wrong")
    eventually(lambda: is_rebuilt(nodes[1]) and are_equal(nodes[0], 3))
    assert db.kv.get(b"key 0200") == b"right again"


def test_a_node_that_cannot_read_its_table_is_rebuilt(nodes: list[Nearby], db: Any, tmp_path: Path) -> None:
    db.kv.put(b"key 0200", b"right again")
    eventually(lambda: nodes[2].host.database.kv.get(b"key 0200") == b"right again")
    nodes[2].host.database.flush()
    nodes[2].close()
    table = max((tmp_path / "3").glob("*.table"), key=lambda file: file.stat().st_size)
    with table.open("r+b") as file:
        file.seek(100)
        file.write(b"damage")
    nodes[2] = Nearby(tmp_path / "3")
    eventually(lambda: is_rebuilt(nodes[2]))


def test_no_node_is_stopped_when_all_three_differ(
    nodes: list[Nearby], db: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    spoil(db, monkeypatch, nodes[1], nodes[2])
    eventually(lambda: {node["problem"] for node in status(nodes[0])["nodes"]} == {"disagrees"})
    assert not any(node.host.member.identity.differs for node in nodes)
    db.kv.delete(b"key 0200")
    eventually(lambda: {node["problem"] for node in status(nodes[0])["nodes"]} == {None})


def test_a_rebuild_waits_while_the_cluster_needs_the_node(nodes: list[Nearby], db: Any, tmp_path: Path) -> None:
    db.kv.put(b"key 0200", b"right again")
    nodes[1].close()
    nodes[2].host.member.rebuilding.condemn()
    for number in range(20):
        db.kv.put(b"meanwhile %d" % number, b"1")
    nodes[1] = Nearby(tmp_path / "2")
    eventually(lambda: is_rebuilt(nodes[2]))
    eventually(lambda: nodes[2].host.database.kv.get(b"meanwhile 19"))
