"""A client leaves a silent node when the cluster has replaced it, and only then."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.client import dialing
from phantomdb.client.errors import TransactionLost
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.blocks import outside
from tests.support.cluster.servers import Nearby, eventually, status
from tests.support.server.relays import GUARD_S, Relay, until

pytestmark = pytest.mark.slow

SETUP = "CREATE TABLE item (id serial PRIMARY KEY, data bytea)"
INSERT = "INSERT INTO item (data) VALUES (?)"


@pytest.fixture(autouse=True)
def hurry(monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """Makes clients doubt a silent node soon. Until then they wait, or a slow start would lead them past the relay."""
    monkeypatch.setattr(dialing, "QUIET_S", GUARD_S)
    monkeypatch.setattr(dialing, "SILENCE_MAX_S", 10 * GUARD_S)  # it is not time that decides
    return lambda: monkeypatch.setattr(dialing, "QUIET_S", 0.05)


@pytest.fixture
def relay(nodes: list[Nearby]) -> Iterator[Relay]:
    """In front of the leader."""
    with closing(Relay(int(nodes[0].address.rpartition(":")[2]))) as relay:
        yield relay


def transfer(nodes: list[Nearby]) -> None:
    def has_moved() -> bool:
        ask(nodes_at(nodes[1].address), "transfer", 2)
        return bool(status(nodes[1])["leader"] == 2)

    eventually(has_moved)


def test_waiting_calls_continue_at_the_next_leader(
    nodes: list[Nearby], relay: Relay, hurry: Callable[[], None]
) -> None:
    loop = asyncio.new_event_loop()
    with (
        phantomdb.connect(relay.url) as db,
        closing(dbapi.connect(relay.url, autocommit=True)) as connection,
        closing(loop),
        ThreadPoolExecutor(8) as threads,
    ):
        db.sql(SETUP)
        awaited = loop.run_until_complete(phantomdb.aio.connect(relay.url).__aenter__())
        changes, lost, large = db.changes(["item"]), db.transaction(), db.transaction()
        hurry()
        relay.flows.clear()
        calls: list[Callable[[], Any]] = [
            lambda: connection.execute(INSERT, [b"a"]),
            lambda: loop.run_until_complete(awaited.sql(INSERT, [b"b"])),
            lambda: db.run(lambda txn: txn.sql(INSERT, [b"a new connection"])),
            changes.next,
        ]
        going_on = [threads.submit(call) for call in calls]
        failing = [threads.submit(lost.sql, INSERT, [b"lost"]), threads.submit(large.sql, INSERT, [bytes(30 << 20)])]
        transfer(nodes)
        assert all(call.result(GUARD_S) is not None for call in going_on)
        assert all(isinstance(call.exception(GUARD_S), TransactionLost) for call in failing)
        assert db.sql("SELECT count(*) FROM item").scalar() == 3
        relay.flows.set()  # what was held back arrives after all
        assert db.sql("SELECT count(*) FROM item").scalar() == 3
        loop.run_until_complete(awaited.close())


def test_a_leader_that_is_slow_keeps_its_clients(
    relay: Relay, monkeypatch: pytest.MonkeyPatch, hurry: Callable[[], None]
) -> None:
    """The client knows it under two addresses, and the direct one answers."""
    answers: list[object] = []
    leader = dialing.Dialer._ask_others

    async def noted(*arguments: Any) -> Any:
        answers.append(await leader(*arguments))
        return answers[-1]

    monkeypatch.setattr(dialing.Dialer, "_ask_others", noted)
    with phantomdb.connect(relay.url) as db, ThreadPoolExecutor(1) as threads:
        db.sql(SETUP)
        with db.transaction() as txn:
            hurry()
            txn.sql("SELECT pg_sleep(0.3)")
            relay.flows.clear()
            call = threads.submit(txn.sql, INSERT, [b""])
            with outside(db.transaction) as other:  # a new connection goes there
                other.sql("SELECT 1")
            answers.clear()
            until(lambda: call.done() or sum(answer is not None for answer in answers) >= 3)
            relay.flows.set()
            call.result(GUARD_S)
        assert db.sql("SELECT count(*) FROM item").scalar() == 1


def test_a_reader_leaves_a_follower_that_is_down(nodes: list[Nearby], hurry: Callable[[], None]) -> None:
    with (
        closing(Relay(int(nodes[2].address.rpartition(":")[2]))) as relay,
        phantomdb.connect(f"{relay.url}?read=nearest") as db,
    ):
        hurry()
        relay.flows.clear()
        nodes[2].close()
        assert db.sql("SELECT 1").scalar() == 1


def test_a_node_that_has_become_a_database_of_its_own_is_passed_over(nodes: list[Nearby], tmp_path: Path) -> None:
    with phantomdb.connect(f"phantomdb://{nodes[0].address}") as db, closing(Nearby(tmp_path / "empty")) as empty:
        db.sql(SETUP)
        db._pool.target.servers.go_to(empty.address)
        with db.transaction() as txn:
            assert txn.sql("SELECT count(*) FROM item").scalar() == 0


def test_a_lone_server_is_given_up_after_a_long_silence(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hurry: Callable[[], None]
) -> None:
    with (
        closing(Nearby(tmp_path)) as lone,
        closing(Relay(int(lone.address.rpartition(":")[2]))) as relay,
        phantomdb.connect(relay.url) as db,
    ):
        with pytest.raises(TransactionLost), db.transaction() as txn:
            monkeypatch.setattr(dialing, "SILENCE_MAX_S", 0.1)
            hurry()
            relay.flows.clear()
            txn.sql("SELECT 1")
