"""What a program sees when its leader's term ends."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.client.database import RemoteDatabase
from phantomdb.core.errors import TransactionLost
from phantomdb.core.storage.transactions import ISOLATIONS
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import Nearby, are_equal, eventually, status
from tests.support.waiting import lock_waiters

pytestmark = pytest.mark.slow


@pytest.fixture
def db(nodes: list[Nearby]) -> Iterator[Any]:
    with phantomdb.connect(f"phantomdb://{nodes[0].address}") as connected:
        connected.sql("CREATE TABLE item (id integer)")
        yield connected


def lead(nodes: list[Nearby], *numbers: int) -> None:
    for number in numbers:
        eventually(
            lambda number=number: (
                status(nodes[0])["leader"] == number or not ask(nodes_at(nodes[0].address), "transfer", number)
            )
        )
        eventually(lambda: are_equal(nodes[0], 3))


def test_transactions_are_lost_though_their_leader_returns(nodes: list[Nearby], db: Any) -> None:
    transactions = [db.transaction(isolation=isolation) for isolation in ISOLATIONS]
    for transaction in transactions:
        transaction.sql("INSERT INTO item VALUES (1)")
    lead(nodes, 2, 1)
    for transaction in transactions:
        with pytest.raises(TransactionLost):
            transaction.commit()
    assert db.sql("SELECT * FROM item").fetchall() == []


@pytest.mark.parametrize("text", ["SELECT pg_advisory_lock(7)", "CREATE TEMPORARY TABLE mine (n integer)"])
def test_session_state_lost_with_a_term_raises_connection_lost(nodes: list[Nearby], db: Any, text: str) -> None:
    for _ in range(3):  # so that it takes the fast path
        db.sql("SELECT * FROM item WHERE id = ?", [1])
    db.sql(text)
    lead(nodes, 2, 1)
    with pytest.raises(ConnectionLost):
        db.sql("SELECT * FROM item WHERE id = ?", [1])
    assert db.sql("SELECT pg_try_advisory_lock(7)").fetchone() == (True,)


def test_a_follower_sends_a_request_for_a_lock_to_the_leader(nodes: list[Nearby], db: Any) -> None:
    db.sql("SELECT pg_advisory_lock(7)")
    with phantomdb.connect(f"phantomdb://{nodes[1].address}?read=nearest") as near:
        assert near.sql("SELECT pg_try_advisory_lock(7)").fetchone() == (False,)


def test_a_call_that_waits_for_a_lock_goes_on_at_the_next_leader(nodes: list[Nearby], db: Any) -> None:
    db.sql("SELECT pg_advisory_lock(7)")
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(db.sql, "SELECT pg_advisory_xact_lock(7); INSERT INTO item VALUES (1)")
        eventually(lambda: lock_waiters(nodes[0].host.member.term.locks))
        lead(nodes, 2)
        assert waiting.result(60).row_count == 1


def test_a_commit_at_a_leader_that_is_cut_off_takes_effect_once(
    nodes: list[Nearby], db: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The others get the entry, and the leader hears nothing more of them."""
    transport = nodes[0].host.member.node.transport
    receive = transport.receive
    monkeypatch.setattr(transport, "connected", set)
    for _ in range(3):
        db.sql("INSERT INTO item VALUES (?)", [1])
    monkeypatch.setattr(transport, "receive", lambda: [message for message in receive() if False])
    db.sql("INSERT INTO item VALUES (?)", [2])
    assert db.sql("SELECT count(*) FROM item WHERE id = 2").fetchone() == (1,)


def test_the_next_leader_removes_expired_rows(nodes: list[Nearby], db: Any) -> None:
    db.collection("event").create_index("at", expireAfterSeconds=3600)
    db.collection("event").insert_one({"at": datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)})
    lead(nodes, 2)
    eventually(lambda: nodes[1].host.database.stats()["expired_rows_removed"] == 1)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("node", "text", "state"),
    [
        (0, "DO $$ BEGIN INSERT INTO item VALUES (1); COMMIT; PERFORM pg_advisory_lock(7); END $$", "57000"),
        (2, "DO $$ BEGIN INSERT INTO item VALUES (1); COMMIT; PERFORM pg_sleep(600); END $$", "57000"),
        (0, "INSERT INTO item VALUES (1); COMMIT; SELECT pg_sleep(600)", "57000"),
        (0, "DO $$ BEGIN INSERT INTO item VALUES (1); PERFORM pg_advisory_xact_lock(7); END $$", "40001"),
    ],
)
def test_a_client_of_postgresql_is_invited_to_retry_only_before_a_commit(
    nodes: list[Nearby], db: RemoteDatabase, node: int, text: str, state: str
) -> None:
    db.sql("SELECT pg_advisory_lock(7)")
    progress = "SELECT 1 FROM item" if "sleep" in text else "SELECT 1 FROM pg_locks WHERE NOT granted"
    with (
        closing(psycopg.connect(f"postgresql://any@{nodes[node].address}/main", autocommit=True)) as client,
        ThreadPoolExecutor() as threads,
    ):
        client.execute("BEGIN; COMMIT")  # that of an earlier request does not count
        running = threads.submit(client.execute, text.encode())
        eventually(lambda: db.sql(progress).fetchall())
        lead(nodes, 2)
        with pytest.raises(psycopg.Error) as raised:
            running.result()
    assert raised.value.sqlstate == state
