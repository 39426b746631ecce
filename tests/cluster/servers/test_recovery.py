"""What operators do when a majority is lost for good, and after an upgrade."""

from __future__ import annotations

from pathlib import Path

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.client.cluster import ask, nodes_at
from phantomdb.cluster import members, recovery
from phantomdb.core.errors import DatabaseLocked, InvalidArgument, NewerFormat
from tests.support.cluster.servers import Nearby, are_equal, eventually, status

pytestmark = pytest.mark.slow


def test_recover_lets_the_last_survivor_run_as_a_new_cluster(nodes: list[Nearby], tmp_path: Path) -> None:
    with phantomdb.connect(f"phantomdb://{nodes[0].address}") as db:
        db.kv.put(b"a", b"1")
        eventually(lambda: nodes[1].host.database.kv.get(b"a"))
    folder = str(tmp_path / "2")
    with pytest.raises(DatabaseLocked):
        recovery.look(folder)
    for node in reversed(nodes):  # the leader last: it has nobody left to hand over to
        node.close()
    look = CliRunner().invoke(app, ["cluster", "recover", folder])
    assert look.exit_code == 1 and "would be lost" in look.output and "--without 1,3" in look.output
    with pytest.raises(InvalidArgument, match="1,3"):
        recovery.recover(folder, {1})
    done = CliRunner().invoke(app, ["cluster", "recover", folder, "--without", "1,3"])
    assert done.exit_code == 0, done.output
    alone = Nearby(tmp_path / "2")
    nodes.append(alone)
    with phantomdb.connect(f"phantomdb://{alone.address}") as db:
        assert db.kv.get(b"a") == b"1"
        db.kv.put(b"a", b"2")
        assert [node["node"] for node in status(alone)["nodes"]] == [2]
        nodes.append(Nearby(tmp_path / "4", alone.address))
        assert eventually(lambda: [node["node"] for node in status(alone)["nodes"]] == [2, 4]), "no number comes again"
    with pytest.raises(InvalidArgument, match="another cluster"):
        ask(nodes_at(alone.address), "places", recovery.identities.read(str(tmp_path / "1")).cluster, 1, b"", b"")


def test_finalize_waits_for_all_nodes_to_upgrade(
    nodes: list[Nearby], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As if the version after this one had another format."""
    first, now = nodes_at(nodes[0].address), members.FORMAT
    assert ask(first, "finalize") == now, "nothing to be done"
    monkeypatch.setattr(members, "FORMAT", now + 1)
    for place in (2, 1, 0):
        assert ask(first, "finalize") == now, "one node is of the old version"
        nodes[place].close()
        nodes[place] = Nearby(tmp_path / str(place + 1))
        first = nodes_at(nodes[0 if place else 1].address)
        eventually(lambda place=place: status(nodes[place])["nodes"][place]["format"] == now + 1)
        eventually(lambda place=place: are_equal(nodes[place], 3))
    assert ask(first, "finalize") == now + 1
    assert eventually(lambda: status(nodes[0])["format"] == now + 1)
    nodes[2].close()
    monkeypatch.setattr(members, "FORMAT", now)
    with pytest.raises(NewerFormat):
        Nearby(tmp_path / "3")
    with pytest.raises(InvalidArgument, match=f"format {now + 1}"):
        Nearby(tmp_path / "4", nodes[0].address)
