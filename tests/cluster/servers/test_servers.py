"""Three servers that agree, and programs that notice nothing of it."""

from __future__ import annotations

import json
import os
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

import httpx
import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.client.cluster import ask, nodes_at
from phantomdb.client.errors import Unauthorized
from phantomdb.cluster.raft import Raft
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import InvalidArgument, NodeFolder
from phantomdb.query.roles import Role
from phantomdb.server.cluster import database_host
from phantomdb.server.keys import add
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.gate import public_of
from tests.support.cluster.servers import Nearby, Server, are_equal, eventually, status

pytestmark = pytest.mark.slow

CLIENTS = 6


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[list[Server]]:
    """The first begins alone, with a table; two join it."""
    started = [Server(tmp_path / "1")]
    try:
        with phantomdb.connect(started[0].url) as db:
            db.sql("CREATE TABLE account (id integer PRIMARY KEY, balance integer)")
            db.sql("CREATE TABLE entry (client integer, number integer, PRIMARY KEY (client, number))")
            db.sql("INSERT INTO account SELECT n, 0 FROM generate_series(0, 5) AS s(n)")
        started += [Server(tmp_path / name, "--join", started[0].address) for name in ("2", "3")]
        eventually(lambda: are_equal(started[0], 3))
        yield started
    finally:
        for server in started:
            server.kill()


def everything(folder: Path) -> dict[int, list[Any]]:
    with phantomdb.open(folder, read_only=True) as db:
        return {prefix: rows for prefix in range(256) if (rows := list(KeySpace(db.store.engine, prefix).scan()))}


def test_clients_go_on_when_the_leader_is_killed(servers: list[Server]) -> None:
    done, failures, is_over = [0] * CLIENTS, list[BaseException](), threading.Event()
    leader = next(server for server in servers if server.address == status(server)["nodes"][0]["address"])
    assert status(leader)["leader"] == 1 and status(leader)["survives"] == 1

    def work(number: int, db: Any) -> None:
        """Single statements and transactions, none of which may be lost or happen twice."""
        try:
            while not is_over.is_set():
                db.sql("UPDATE account SET balance = balance + 1 WHERE id = ?", [number])

                def insert(transaction: Any) -> None:
                    transaction.sql("INSERT INTO entry VALUES (?, ?)", [number, done[number]])

                db.run(insert)
                done[number] += 1
        except BaseException as error:
            failures.append(error)

    with phantomdb.connect(
        ",".join(
            server.url.replace("phantomdb://", "" if place else "phantomdb://") for place, server in enumerate(servers)
        )
    ) as db:
        threads = [threading.Thread(target=work, args=(number, db)) for number in range(CLIENTS)]
        for thread in threads:
            thread.start()
        time.sleep(1)
        leader.kill()
        before = list(done)
        eventually(lambda: failures or all(now > then + 1 for now, then in zip(done, before, strict=True)))
        leader.start()  # it finds the others by what is in its folder
        time.sleep(1)
        is_over.set()
        for thread in threads:
            thread.join()
        assert failures == []
        assert db.sql("SELECT balance FROM account ORDER BY id").fetchall() == [(count,) for count in done]
        assert db.sql("SELECT client, count(*), max(number) FROM entry GROUP BY client ORDER BY client").fetchall() == [
            (number, count, count - 1) for number, count in enumerate(done)
        ]
    eventually(partial(are_equal, servers[1], 3))
    assert [server.stop() for server in servers] == [0, 0, 0]
    first, *others = (everything(server.folder) for server in servers)
    assert others == [first, first]


@pytest.mark.heavy
def test_nodes_join_hand_over_and_leave_by_commands(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    started = [Server(tmp_path / "1")]
    first = started[0]

    def cluster(*arguments: str) -> str:
        done = CliRunner().invoke(app, ["cluster", *arguments])
        assert done.exit_code == 0, done.output
        return done.output

    try:
        with phantomdb.connect(first.url) as db:
            db.sql("CREATE TABLE item (id integer); INSERT INTO item VALUES (1)")
            started.append(Server(tmp_path / "2", "--join", first.address))
            eventually(lambda: len(status(first)["nodes"]) == 2)
            assert "no failure yet" in cluster("status", first.url), "the second one copies, and does not vote"
            started.append(Server(tmp_path / "3", "--join", started[1].address))
            eventually(partial(are_equal, first, 3))
            assert "failure of 1 node" in cluster("status", started[2].address)
            answer = httpx.post(f"{started[1].http}/sql", json={"sql": "SELECT * FROM item"})
            assert (answer.status_code, answer.json()["rows"]) == (200, [[1]]), "the leader's answer"
            assert [httpx.get(f"{started[1].http}/{page}").status_code for page in ("ready", "health", "metrics")] == [
                200,
                200,
                200,
            ]
            with phantomdb.connect(f"{started[1].url}?read=nearest") as near:
                for number in range(2, 12):
                    db.sql("INSERT INTO item VALUES (?)", [number])
                    assert near.sql("SELECT max(id) FROM item").fetchall() == [(number,)], "at once, and by a follower"
                assert near._connection().transport.address == started[1].place
                near.sql("DELETE FROM item WHERE id > 1")
                assert near._connection().transport.address == started[1].place
            assert cluster("transfer", first.url, "2") == "node 2 leads\n"
            db.sql("ALTER TABLE item ADD COLUMN name text DEFAULT 'a'")
            assert cluster("transfer", first.url, "1") == "node 1 leads\n"
            assert db.sql("SELECT * FROM item").fetchall() == [(1, "a")], "not what it knew when it led before"
            cluster("remove", first.url, "2")
            assert started[1].process.wait(120) == 0, "it ends by itself, and is not to be restarted"
            started[1].kill()
            ends = [
                event
                for line in capfd.readouterr().err.splitlines()
                if line.startswith("{") and (event := json.loads(line))["event"] == "end"
            ]
            assert [(end["status"], "was removed" in end["reason"]) for end in ends] == [(0, True)]
            started[1].launch()  # the others tell it before it prints its URLs, or after
            assert started[1].process.wait(120) == 1
            assert "[node_removed]" in capfd.readouterr().err
            assert [node["node"] for node in status(first)["nodes"]] == [1, 3]
        with pytest.raises(NodeFolder):
            phantomdb.open(tmp_path / "2")
        (tmp_path / "2" / "NODE").unlink()
        with phantomdb.open(tmp_path / "2") as alone:
            assert alone.sql("SELECT * FROM item").fetchall() == [(1, "a")]
    finally:
        for server in started:
            server.kill()


def test_nodes_on_a_network_join_by_key_and_share_their_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As if 127.0.0.1 were an address of the network."""
    monkeypatch.setattr(database_host, "is_near", lambda _address: False)
    (tmp_path / "1").mkdir()
    key = add(tmp_path / "1", "ops", Role.ADMIN)
    nodes = [Nearby(tmp_path / "1")]
    try:

        def url(node: Nearby) -> str:
            return f"phantomdb://{key}@{node.address}?server={public_of(nodes[0].secret)}"

        with pytest.raises(Unauthorized):
            ask(nodes_at(nodes[0].address), "invite")
        nodes.append(Nearby(tmp_path / "2", url(nodes[0])))
        members = [node.host.member for node in nodes]
        assert members[0] and members[1] and members[0].identity.keys == tuple(members[1].identity.keys or ())
        assert all(os.stat(tmp_path / name).st_mode & 0o777 == 0o600 for name in ("1/NODE", "2/NODE", "2/server.key"))
        with phantomdb.connect(url(nodes[1])) as db:  # with the same keys, and on to the leader
            db.kv.put(b"a", b"1")
            eventually(lambda: nodes[1].host.database.kv.get(b"a") == b"1")
    finally:
        for node in reversed(nodes):
            node.close()


def test_wildcard_addresses_and_mixed_encryption_of_peers_are_refused() -> None:
    for address in ("0.0.0.0:8644", "[::]:8644"):
        with pytest.raises(InvalidArgument, match="--host"):
            database_host.require_peer(address)
    with pytest.raises(InvalidArgument, match="do not encrypt"):
        database_host.require_same(False, None)
    with pytest.raises(InvalidArgument, match="cannot reach this one"):
        database_host.require_same(True, ("public", "secret"))
    assert database_host.is_near("127.0.0.1:1") and database_host.is_near("[::1]:1")
    assert not database_host.is_near("db.example:1") and not database_host.is_near("127.0.0.1.example:1")


@pytest.mark.heavy
def test_by_default_the_leader_asks_a_majority_for_each_read(tmp_path: Path) -> None:
    first = Server(tmp_path / "1")
    others: list[Nearby] = []
    try:
        others += [Nearby(tmp_path / name, first.address) for name in "23"]
        eventually(lambda: are_equal(first, 3))
        with phantomdb.connect(first.url) as db:
            db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
            with db.transaction(isolation="read committed") as txn:
                txn.sql("INSERT INTO item VALUES (1)")
            assert status(first)["leader"] == 1
            # Both followers are in this process, and either makes the majority.
            answer = Raft._answer_heartbeat
            with mock.patch.object(Raft, "_answer_heartbeat", autospec=True, side_effect=answer) as heard:
                for _ in range(200):
                    assert db.sql("SELECT id FROM item").fetchall() == [(1,)]
                assert heard.call_count >= 200
    finally:
        for node in others:
            node.close()
        first.kill()


def test_puts_take_the_fast_path_of_a_leader(nodes: list[Nearby]) -> None:
    """It needs no thread for a commit, and a sixth of the processor's time. Not only in its first term."""
    for leader in (2, 1):
        eventually(partial(ask, nodes_at(nodes[0].address), "transfer", leader))
    with (
        phantomdb.connect(f"phantomdb://{nodes[0].address}") as db,
        mock.patch.object(Calls, "run", autospec=True, side_effect=Calls.run) as general_path,
    ):
        for number in range(100):
            db.kv.put(b"%d" % number, b"value")
    assert general_path.call_count < 50, "only while the lease has lapsed"
