"""PyMongo follows the leader of a cluster, and each of its writes and transactions takes effect once."""

from __future__ import annotations

import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from pymongo import ReadPreference, WriteConcern
from pymongo.errors import NotPrimaryError, OperationFailure

import phantomdb
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import Nearby, Server, are_equal, eventually, status

pytestmark = pytest.mark.slow


def url_of(nodes: list[Any]) -> str:
    return "phantomdb://" + ",".join(node.address for node in nodes)


def test_a_cluster_is_a_replica_set(nodes: list[Nearby]) -> None:
    with phantomdb.MongoClient(url_of(nodes[2:])) as client:  # one follower names the others
        item = client.shop.item
        item.with_options(write_concern=WriteConcern(w=2)).insert_one({"_id": 1})
        assert client.primary == ("127.0.0.1", int(nodes[0].address.rpartition(":")[2]))
        assert item.with_options(read_preference=ReadPreference.SECONDARY).find_one() == {"_id": 1}
        with pytest.raises(OperationFailure, match="2 nodes"):
            item.with_options(write_concern=WriteConcern(w=3)).insert_one({})


def test_a_client_of_one_follower_is_served_by_the_leader(nodes: list[Nearby]) -> None:
    with phantomdb.MongoClient(url_of(nodes[2:]), directConnection=True) as client:
        item = client.shop.item
        item.insert_many([{"_id": number} for number in range(300)])
        with client.start_session() as session, session.start_transaction():
            assert len(list(item.find(session=session))) == item.delete_many({}, session=session).deleted_count == 300
        assert item.find_one() is None


def test_a_new_leader_ends_cursors_and_repeats_transactions(nodes: list[Nearby]) -> None:
    with phantomdb.MongoClient(url_of(nodes)) as client, client.start_session() as session:
        item, runs = client.shop.item, []
        item.insert_many([{"_id": number, "n": 0} for number in range(300)])

        def add(_: Any) -> None:
            runs.append(item.update_one({"_id": 1}, {"$inc": {"n": 1}}, session=session))
            if len(runs) == 1:
                assert ask(nodes_at(nodes[0].address), "transfer", 2) == 2

        with item.watch(max_await_time_ms=600_000) as stream, item.find() as cursor:
            next(cursor)
            session.with_transaction(add)
            assert next(stream)["updateDescription"]["updatedFields"] == {"n": 1}
            with pytest.raises(NotPrimaryError):  # it must not seem to be complete
                list(cursor)
        assert len(runs) == 2 and item.find_one({"_id": 1})["n"] == 1


def test_a_client_stays_when_its_server_becomes_a_cluster(tmp_path: Path) -> None:
    started = [Nearby(tmp_path / "1")]
    try:
        with phantomdb.MongoClient(url_of(started)) as client:
            client.shop.item.insert_one({})
            started.append(Nearby(tmp_path / "2", started[0].address))
            client.shop.item.insert_one({})
            assert client.shop.item.count_documents({}) == 2
    finally:
        for node in reversed(started):
            node.close()


@pytest.fixture(params=["clear", "TLS"])
def cluster(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[tuple[list[Server], str]]:
    """With TLS followers forward nothing, as between machines."""
    options, query, started = [], "", []
    if request.param == "TLS":
        certificate, secret = tmp_path / "cert.pem", tmp_path / "key.pem"
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:prime256v1",
                "-nodes",
                "-keyout",
                secret,
                "-out",
                certificate,
                "-subj",
                "/CN=test",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
            ],
            check=True,
            capture_output=True,
        )
        options, query = [f"--certificate={certificate}", f"--certificate-key={secret}"], f"?tlsCAFile={certificate}"
    try:
        for name in "123":
            started.append(Server(tmp_path / name, *options, *(["--join", started[0].address] if started else [])))
        eventually(lambda: are_equal(started[0], 3))
        yield started, f"{url_of(started)}/main{query}"
    finally:
        for server in started:
            if server.process.returncode is None:
                server.kill()


@pytest.mark.long
def test_writes_take_effect_once_through_a_transfer_a_silence_and_a_kill(cluster: tuple[list[Server], str]) -> None:
    (servers, url), counts, is_over = cluster, [0] * 4, threading.Event()

    def leader() -> Server:
        return next(server for number, server in enumerate(servers, 1) if number == status(servers[0])["leader"])

    with phantomdb.MongoClient(url) as client, ThreadPoolExecutor(len(counts)) as pool:
        item = client.main.item
        item.insert_many([{"_id": number, "n": 0} for number in range(len(counts))])

        def work(number: int) -> None:
            def add(session: Any = None) -> Any:
                return item.find_one_and_update({"_id": number}, {"$inc": {"n": 1}}, session=session)["n"]

            with client.start_session() as session:
                while not is_over.is_set():
                    assert (session.with_transaction(add) if number % 2 else add()) == counts[number]
                    counts[number] += 1

        def go_on_after(event: Callable[[], object]) -> None:
            event()
            before = list(counts)
            eventually(
                lambda: all(
                    worker.done() or now > old + 5 for worker, now, old in zip(workers, counts, before, strict=True)
                )
            )

        workers = [pool.submit(work, number) for number in range(len(counts))]
        try:
            go_on_after(lambda: None)
            go_on_after(lambda: ask(nodes_at(servers[0].address), "transfer", 2))
            go_on_after(lambda: servers[1].process.send_signal(signal.SIGSTOP))
            go_on_after(lambda: servers[1].process.send_signal(signal.SIGCONT))
            eventually(lambda: all(node["is_alive"] for node in status(servers[0])["nodes"]))
            go_on_after(leader().kill)
        finally:
            is_over.set()
        for worker in workers:
            worker.result()
        assert [document["n"] for document in item.find()] == counts
