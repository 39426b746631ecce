"""What people who run a cluster meet, with nodes in this process: docs/operations/cluster.md,
What failures look like."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import httpx
import pytest
from msgspec import structs
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.client.cluster import ask, compared, nodes_at
from phantomdb.client.errors import Unauthorized
from phantomdb.cluster.control import membership
from phantomdb.cluster.messages import TakeOver
from phantomdb.cluster.runtime import system_host
from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.protocol import questions
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.cluster import member as members
from phantomdb.server.cluster.digest import digest
from phantomdb.server.node import server_state
from phantomdb.server.parts import application
from tests.support.cluster.servers import Nearby, are_equal, eventually, status

pytestmark = pytest.mark.slow


def test_a_cluster_survives_a_change_of_all_addresses(nodes: list[Nearby], tmp_path: Path) -> None:
    """First of each by itself, then of two at once."""
    for places in ((1,), (0,), (2,), (0, 1)):
        for place in places:
            nodes[place].close()
        for place in places:
            nodes[place] = Nearby(tmp_path / str(place + 1))
        now = [node.address for node in nodes]
        eventually(
            lambda now=now: are_equal(nodes[2], 3) and [node["address"] for node in status(nodes[2])["nodes"]] == now
        )


def test_a_client_of_one_node_gets_every_change_across_failovers(nodes: list[Nearby]) -> None:
    """It goes on when that one dies, and each change arrives once, in order, whoever leads."""
    count, found = 60, []
    with phantomdb.connect(f"phantomdb://{nodes[0].address}") as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY)")

        def follow() -> None:
            with phantomdb.connect(f"phantomdb://{nodes[0].address}") as other:
                for batch in other.changes(["item"], since=start):
                    found.extend(change.new[0] for change in batch.changes)
                    if len(found) >= count:
                        return

        start = db.timestamp
        follower = threading.Thread(target=follow)
        follower.start()
        for number in range(count):
            db.sql("INSERT INTO item VALUES (?)", [number])
            if number == 20:
                ask(nodes_at(nodes[0].address), "transfer", 2)
            elif number == 40:
                nodes[0].close()
        follower.join(60)
        assert found == list(range(count))


@contextmanager
def writing(nodes: list[Nearby]) -> Iterator[list[int]]:
    """Programs that never stop, and how much each has written."""
    counts, is_over = [0] * 4, threading.Event()

    def write(number: int) -> None:
        with phantomdb.connect("phantomdb://" + ",".join(node.address for node in nodes)) as db:
            while not is_over.is_set():
                db.kv.put(b"%d" % number, b"%d" % counts[number])
                counts[number] += 1

    threads = [threading.Thread(target=write, args=(number,)) for number in range(len(counts))]
    for thread in threads:
        thread.start()
    try:
        eventually(lambda: min(counts))
        yield counts
    finally:
        is_over.set()
        for thread in threads:
            thread.join()


def test_commits_wait_for_the_next_leader(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    """Else the transferee would lack the newest, and nobody would vote for it."""
    node = nodes[0].host.member.node
    node.raft.settings = structs.replace(node.raft.settings, election_min_s=60, election_max_s=90)
    send, told, ends = node.transport.send, [], []

    def tell_late(messages: list[Any]) -> Any:
        """So late that others would have written meanwhile."""
        for message in [message for message in messages if isinstance(message, TakeOver)]:
            messages.remove(message)
            told.append((time.monotonic(), message))
            ends.append(node.log.last)
        if told and time.monotonic() > told[0][0] + 0.3:
            messages.append(told.pop()[1])
            ends.append(node.log.last)
        return send(messages)

    monkeypatch.setattr(node.transport, "send", tell_late)
    with writing(nodes) as counts:
        assert ask(nodes_at(nodes[0].address), "transfer", 2) == 2
        before = list(counts)
        eventually(lambda: all(now > then + 1 for now, then in zip(counts, before, strict=True)))
    assert len(ends) == 2 and ends[0] == ends[1]


def test_a_lost_transfer_message_is_sent_again(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    leader: Any = nodes[0].host.member
    send, lost = leader.node.transport.send, []

    def lose_the_first(messages: list[Any]) -> Any:
        told = [message for message in messages if isinstance(message, TakeOver) and not lost]
        lost.extend(told)
        return send([message for message in messages if message not in told])

    monkeypatch.setattr(leader.node.transport, "send", lose_the_first)
    with writing(nodes):
        assert ask(nodes_at(nodes[0].address), "transfer", 3) == 3
    assert lost


def test_a_slow_comparison_does_not_time_out_its_caller(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    """A comparison of much data takes its time, and no hello comes before it."""
    monkeypatch.setattr(server_state, "STRANGER_S", 0.5)
    monkeypatch.setattr(members, "digest", lambda *_: time.sleep(1.5) or "the same")
    assert set(compared(nodes[1].address).values()) == {"the same"}


def test_a_machine_that_has_lost_its_disk_joins_anew(
    nodes: list[Nearby], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With an empty folder at its old address: it gets a new number, and the old one goes."""
    monkeypatch.setattr(membership, "REPLACED_S", 1.0)
    listener = nodes[2].listener()
    nodes[2].close()
    nodes[2] = Nearby(tmp_path / "new", nodes[0].address, listener)
    assert eventually(
        lambda: (
            [(node["node"], node["role"]) for node in status(nodes[0])["nodes"]]
            == [(1, "leader"), (2, "voter"), (4, "voter")]
        )
    )


def test_a_removal_that_cannot_end_is_refused_at_once(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(membership, "CHANGE_S", 3600.0)  # for which it would try otherwise
    nodes[2].close()
    eventually(lambda: status(nodes[0])["survives"] == 0)
    with pytest.raises(InvalidArgument, match="no majority would be left, as these voters do not answer: 3\\."):
        ask(nodes_at(nodes[0].address), "remove", 2)
    ask(nodes_at(nodes[0].address), "remove", 3)
    assert eventually(lambda: len(status(nodes[0])["nodes"]) == 2)


def test_removing_a_leader_succeeds_if_it_ends_before_it_answers(
    nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch
) -> None:
    ask_once, lost = questions.ask_once, []

    def lose_the_answer(target: Any, what: str, *arguments: Any) -> Any:
        if what != "remove" or lost:
            return ask_once(target, what, *arguments)
        with suppress(ConnectionLost):
            ask_once(target, what, *arguments)
        eventually(lambda: (found := status(nodes[1]))["leader"] in (2, 3) and len(found["nodes"]) == 2)
        nodes[0].close()
        lost.append(what)
        raise ConnectionLost

    monkeypatch.setattr(questions, "ask_once", lose_the_answer)
    done = CliRunner().invoke(app, ["cluster", "remove", nodes[0].address, "1"], catch_exceptions=False)
    assert lost and "node 1 does not belong to the cluster any more" in done.output
    with pytest.raises(InvalidArgument, match="there is no node 1"):
        CliRunner().invoke(app, ["cluster", "remove", nodes[1].address, "1"], catch_exceptions=False)


def test_a_leader_without_room_lets_another_one_lead(
    nodes: list[Nearby], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    full = {str(tmp_path / "1"), str(tmp_path / "2")}
    monkeypatch.setattr(system_host, "free_bytes", lambda directory: 0 if directory in full else 1 << 40)
    assert eventually(lambda: status(nodes[1])["leader"] == 3), "the only one that has room"
    full.add(str(tmp_path / "3"))
    with phantomdb.connect(f"phantomdb://{nodes[0].address}") as db:
        for number in range(30):
            db.kv.put(b"%d" % number, b"")
            time.sleep(0.1)
    assert status(nodes[1])["leader"] == 3, "nobody is better"


def test_an_api_key_added_at_one_node_is_enforced_at_all(nodes: list[Nearby], tmp_path: Path) -> None:
    key = keys.add(tmp_path / "2", "ada", Role.ADMIN)
    for node in nodes:

        def is_known(node: Nearby = node) -> bool:
            with phantomdb.connect(f"phantomdb://{key}@{node.address}") as db:
                db.kv.get(b"a")
            try:
                status(node)
            except Unauthorized:
                return True
            return False

        eventually(is_known)


def test_a_joining_node_brings_no_removed_key_back(nodes: list[Nearby], tmp_path: Path) -> None:
    first, fourth = tmp_path / "1" / keys.FILE_NAME, tmp_path / "4" / keys.FILE_NAME
    key, _ = keys.add(first.parent, "ada", Role.ADMIN), keys.add(first.parent, "removed", Role.ADMIN)
    seed = first.read_bytes()
    keys.remove(first.parent, "removed")
    eventually(lambda: all([one.name for one in keys.read(tmp_path / n / keys.FILE_NAME)] == ["ada"] for n in "23"))
    before = first.read_bytes(), first.stat().st_mtime_ns
    fourth.parent.mkdir()
    fourth.write_bytes(seed)
    nodes.append(Nearby(fourth.parent, f"phantomdb://{key}@{nodes[0].address}"))
    assert [(file.read_bytes(), file.stat().st_mtime_ns) for file in (first, fourth)] == [before] * 2


def test_cluster_verify_reports_a_node_that_differs(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    with phantomdb.connect(f"phantomdb://{nodes[0].address}") as db:
        db.kv.put(b"a", b"1")
    done = CliRunner().invoke(app, ["cluster", "verify", nodes[1].address])
    assert done.exit_code == 0 and done.output.count("the same") == 3, done.output
    with phantomdb.open(":memory:") as other:  # as if one node had this instead
        other.kv.put(b"a", b"2")
        monkeypatch.setattr(
            members,
            "digest",
            lambda store, timestamp: (
                digest(other.store, 0) if store is nodes[2].host.database.store else digest(store, timestamp)
            ),
        )
        done = CliRunner().invoke(app, ["cluster", "verify", nodes[1].address])
    assert done.exit_code == 1 and done.output.count("something else") == 1, done.output


def test_reads_within_max_staleness_do_not_wait_for_the_leader(nodes: list[Nearby]) -> None:
    member: Any = nodes[1].host.member
    asked = []
    catch_up = member.transactions.catch_up
    member.transactions.catch_up = lambda *timeout_s: (asked.append(1), catch_up(*timeout_s))
    url = f"phantomdb://{nodes[1].address}?read=nearest"
    with phantomdb.connect(url) as strict, phantomdb.connect(f"{url}&max_staleness_s=3600") as near:
        for db, asks in ((strict, True), (near, False)):
            asked.clear()
            for _ in range(10):
                db.sql("SELECT 1")
            assert len(asked) >= 10 if asks else not asked
        near.kv.put(b"a", b"1")
        assert near.kv.get(b"a") == b"1", "what it has written itself"


def test_real_damage_names_the_file_and_the_way_out(nodes: list[Nearby], tmp_path: Path) -> None:
    nodes[2].close()
    manifest = next((tmp_path / "3").glob("MANIFEST-*"))
    data = bytearray(manifest.read_bytes())
    data[len(data) // 3] ^= 1
    manifest.write_bytes(data)
    with pytest.raises(CorruptionError, match=r"MANIFEST-.*empty folder"):
        Nearby(tmp_path / "3")


def test_a_node_without_a_majority_is_alive_but_not_ready(nodes: list[Nearby]) -> None:
    """A node without a majority is alive, so nobody kills it, and gets no requests."""

    async def ask() -> list[int]:
        transport = httpx.ASGITransport(application(nodes[2].host.database, host=nodes[2].host))
        async with httpx.AsyncClient(transport=transport, base_url="http://localhost") as client:
            return [(await client.get(path)).status_code for path in ("/health", "/ready")]

    eventually(lambda: asyncio.run(ask()) == [200, 200])
    nodes[1].close()
    nodes[0].close()
    eventually(lambda: asyncio.run(ask()) == [200, 503])
