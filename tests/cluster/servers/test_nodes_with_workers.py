"""Nodes with `--workers` answer as nodes without do: at the leader and at followers, before and after sharding."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import psycopg
import pymongo
import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported
from tests.support.cluster.servers import eventually, spread
from tests.support.cluster.with_workers import Node, lead, three_nodes

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
ROWS = 40
WAITERS = "SELECT 1 FROM pg_locks WHERE NOT granted"


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    """The third node has no workers."""
    with three_nodes(tmp_path_factory.mktemp("nodes"), "--memtable-bytes", "4194304", workers=(2, 2, 0)) as nodes:
        with nodes[1].postgres() as connection:
            connection.execute("CREATE TABLE t (k int PRIMARY KEY, v int, text text) PARTITION BY HASH (k)")
        yield nodes


@pytest.fixture(scope="module", params=["root", "sharded"])
def cluster(started: list[Node], request: pytest.FixtureRequest) -> list[Node]:
    if request.param == "sharded":
        spread(started[0])
    return started


@pytest.fixture
def connections(cluster: list[Node]) -> Iterator[list[psycopg.Connection]]:
    """One at each process that serves: two at the leader, two at a follower with workers, one at the third node."""
    lead(cluster, 1)
    with ExitStack() as stack:
        made = [stack.enter_context(cluster[number].postgres()) for number in (0, 0, 1, 1, 2)]
        made[0].execute(f"DELETE FROM t; INSERT INTO t SELECT n, 0 FROM generate_series(1, {ROWS}) n")
        yield made


def one(connection: psycopg.Connection, text: str, *parameters: object) -> object:
    [(value,)] = connection.execute(text, parameters or None, prepare=True)
    return value


@pytest.mark.parametrize("routing", ["on", "off"])
def test_each_process_sees_a_commit_of_any_other_at_once(connections: list[psycopg.Connection], routing: str) -> None:
    for connection in connections:
        connection.execute(f"SET phantomdb.routing = {routing}")
    for value, writer in enumerate(connections * 3):
        writer.execute("UPDATE t SET v = %s WHERE k = %s", [value, 1], prepare=True)
        assert {one(reader, "SELECT v FROM t WHERE k = %s", 1) for reader in connections} == {value}


def test_locks_and_optimistic_commits_lose_no_increment_together(connections: list[psycopg.Connection]) -> None:
    read = "SELECT v FROM t WHERE k = 4"
    ways = [
        ("BEGIN", f"{read} FOR UPDATE"),
        ("BEGIN", "LOCK t IN EXCLUSIVE MODE", read),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE", read),
        ("BEGIN ISOLATION LEVEL REPEATABLE READ", read),
        ("BEGIN", "SAVEPOINT a", "UPDATE t SET v = -1 WHERE k = 4", "ROLLBACK TO a", f"{read} FOR UPDATE"),
    ]

    def count(connection: psycopg.Connection) -> None:
        connection.execute("SET phantomdb.routing = off")
        left = 2 * ways
        while left:
            with suppress(psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected):
                [(value,)] = [connection.execute(text) for text in left[-1]][-1]
                connection.execute("UPDATE t SET v = %s WHERE k = 4", [value + 1])
                connection.execute("COMMIT")
                left.pop()
            connection.rollback()

    with ThreadPoolExecutor(len(connections)) as threads:
        list(threads.map(count, connections))
    assert one(connections[0], read) == 2 * len(ways) * len(connections)
    eventually(lambda: not connections[2].execute("SELECT 1 FROM pg_locks WHERE locktype = 'relation'").fetchall())


@pytest.mark.parametrize("holder", [0, 2])
def test_every_process_waits_for_a_workers_weak_lock_and_row(
    connections: list[psycopg.Connection], holder: int
) -> None:
    holding = connections.pop(holder)
    holding.execute("SET phantomdb.routing = off")
    for other in connections:
        with holding.transaction(), pytest.raises(psycopg.errors.LockNotAvailable):
            holding.execute("SELECT count(*) FROM t")
            other.execute("BEGIN; LOCK t NOWAIT")
        other.rollback()
        with ThreadPoolExecutor(1) as threads:
            with holding.transaction():
                holding.execute("UPDATE t SET v = 10 WHERE k = 2")
                waiting = threads.submit(one, other, "UPDATE t SET v = v + 1 WHERE k = 2 RETURNING v")
                eventually(lambda: holding.execute(WAITERS).fetchall())
            assert waiting.result() == 11


def test_a_deadlock_between_the_workers_of_two_nodes_is_found(connections: list[psycopg.Connection]) -> None:
    first, _, second, *_ = connections
    for connection, k in ((first, 1), (second, 2)):
        connection.execute(f"SET phantomdb.routing = off; BEGIN; UPDATE t SET v = 1 WHERE k = {k}")
    with ThreadPoolExecutor(2) as threads:
        crossing = [
            threads.submit(it.execute, f"UPDATE t SET v = 2 WHERE k = {k}") for it, k in ((first, 2), (second, 1))
        ]
        assert {type(done.exception()) for done in crossing} == {psycopg.errors.DeadlockDetected, type(None)}


def test_a_sequence_ascends_at_all_processes(connections: list[psycopg.Connection]) -> None:
    connections[2].execute("DROP SEQUENCE IF EXISTS s; CREATE SEQUENCE s")
    assert [one(connection, "SELECT nextval('s')") for connection in connections * 2] == list(range(1, 11))
    connections[3].execute("SELECT setval('s', 100)")
    assert [one(connection, "SELECT nextval('s')") for connection in connections] == list(range(101, 106))


@pytest.mark.parametrize("writer", [0, 2])
def test_a_transaction_may_exceed_the_memtables(connections: list[psycopg.Connection], writer: int) -> None:
    connections[writer].execute(
        "INSERT INTO t SELECT n, n, repeat(md5(n::text), 40) FROM generate_series(101, 3100) n; "
        "INSERT INTO t VALUES (100, 0, repeat('large', 20000))"
    )
    for connection in connections:
        assert one(connection, "SELECT sum(length(text)) FROM t") == 3000 * 1280 + 100_000
    assert connections[writer].execute("UPDATE t SET v = v + 1").rowcount == ROWS + 3001
    assert one(connections[3], "SELECT sum(v) FROM t") == sum(range(101, 3101)) + ROWS + 3001


def test_sessions_are_listed_and_cancelled_across_nodes(connections: list[psycopg.Connection]) -> None:
    pids = {one(connection, "SELECT pg_backend_pid()") for connection in connections}
    for connection in connections:
        assert pids <= {pid for (pid,) in connection.execute("SELECT pid FROM pg_stat_activity")}
    with ThreadPoolExecutor(1) as threads:
        sleeping = threads.submit(connections[2].execute, "SELECT pg_sleep(600)")
        cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(600)'"
        eventually(lambda: connections[0].execute(cancel).fetchall())
        assert isinstance(sleeping.exception(), psycopg.errors.QueryCanceled)


def test_subscribers_at_workers_hear_other_nodes(cluster: list[Node], connections: list[psycopg.Connection]) -> None:
    connections[2].execute("LISTEN news")
    connections[0].execute("NOTIFY news, 'one'")
    assert [note.payload for note in connections[2].notifies(stop_after=1)] == ["one"]
    with phantomdb.connect(f"{cluster[1].url}?read=nearest") as db, db.live("SELECT sum(v) FROM t") as live:
        assert next(live).rows == [(0,)]
        connections[4].execute("UPDATE t SET v = 2")
        assert next(live).steps[-1].row == (2 * ROWS,)


@pytest.mark.usefixtures("connections")
def test_http_goes_on_at_any_worker_of_any_node(cluster: list[Node]) -> None:
    with ExitStack() as stack:
        clients = [stack.enter_context(cluster[number].client()) for number in (1, 1, 0, 0, 2)]
        name = clients[0].post("/transactions").json()["transaction"]
        for client in clients:
            assert client.get("/ready").status_code == 200
            client.sql("UPDATE t SET v = v + 1 WHERE k = 2", headers={"phantom-transaction": name})
        assert clients[1].post(f"/transactions/{name}/commit").json() == {"status": "committed"}
        assert clients[0].post("/graphql", json={"query": "{ t(where: {k: {eq: 2}}) { v } }"}).json()["data"] == {
            "t": [{"v": len(clients)}]
        }
        page = clients[0].sql("SELECT k FROM t ORDER BY k", limit=1)
        for k, client in enumerate(clients, 2):
            assert (page := client.get(page["next"]).json())["rows"] == [[k]]
        metrics = clients[0].get("/metrics").text
        assert "phantomdb_workers 2" in metrics and "phantomdb_cluster_" in metrics


@pytest.mark.usefixtures("connections")
def test_mongodbs_driver_and_connect_find_the_leader(cluster: list[Node]) -> None:
    with pymongo.MongoClient[dict[str, int]](*cluster[1].place) as client, client.start_session() as session:
        client.main.items.delete_many({})
        session.with_transaction(lambda _: client.main.items.insert_many([{"n": 1}, {"n": 2}], session=session))
        assert client.primary == cluster[0].place
        assert [item["n"] for item in client.main.items.find(sort=[("n", 1)], batch_size=1)] == [1, 2]
    with phantomdb.connect(cluster[1].url) as db:
        db.kv.put(b"key", b"value")
        with db.transaction() as transaction:
            transaction.sql("UPDATE t SET v = ? WHERE k = ?", [7, 3])
        assert (db.kv.get(b"key"), db.sql("SELECT v FROM t WHERE k = 3").scalar()) == (b"value", 7)


def test_a_program_cannot_attach_to_a_node(started: list[Node]) -> None:
    with pytest.raises(FeatureNotSupported, match="node of a cluster"):
        phantomdb.connect(started[0].folder, attach=True)


@pytest.mark.parametrize("successor", [2, 3])
def test_a_change_of_leader_costs_a_followers_session_only_its_transaction(
    cluster: list[Node], connections: list[psycopg.Connection], successor: int
) -> None:
    at_leader, _, kept, releasing, other = connections
    for connection, k in ((at_leader, 1), (kept, 2), (releasing, 3)):
        connection.execute(f"SET phantomdb.routing = off; SELECT pg_advisory_lock({k})")
    kept.execute("CREATE TEMP TABLE mine AS SELECT 1 AS n")
    for connection, k in ((at_leader, 1), (kept, 2)):
        connection.execute(f"BEGIN; UPDATE t SET v = 1 WHERE k = {k}")
    lead(cluster, successor)
    with pytest.raises(psycopg.errors.SerializationFailure):
        kept.execute("COMMIT")
    with pytest.raises(psycopg.OperationalError):
        at_leader.execute("COMMIT")
    assert one(releasing, "SELECT pg_advisory_unlock(3)")
    assert [one(other, "SELECT pg_try_advisory_lock(%s)", k) for k in (1, 2, 3)] == [True, False, True]
    assert (one(kept, "TABLE mine"), one(kept, "SELECT sum(v) FROM t")) == (1, 0)
    kept.close()
    other.execute("SELECT pg_advisory_lock(2), pg_advisory_unlock_all()")


@pytest.mark.parametrize("number", [0, 1])
def test_what_killed_workers_held_is_released_and_no_more(
    cluster: list[Node], connections: list[psycopg.Connection], number: int
) -> None:
    node, lost, spared = cluster[number], connections[2 * number], connections[2 - 2 * number]
    for connection in connections[:4]:
        connection.execute("CREATE TEMP TABLE mine AS SELECT 1 AS n")
    lost.execute("SET phantomdb.routing = off; SELECT pg_advisory_lock(9)")
    lost.execute("BEGIN; UPDATE t SET v = 5")
    killed = node.workers()
    for pid in killed:
        os.kill(pid, signal.SIGKILL)
    connections[4].execute("SELECT pg_advisory_xact_lock(9); UPDATE t SET v = v + 1")
    with node.client() as client:  # it waits for a new worker
        eventually(lambda: "phantomdb_workers 2" in client.get("/metrics").text)
    with node.postgres() as connection:
        assert one(connection, "SELECT sum(v) FROM t") == ROWS
    assert one(spared, "TABLE mine") == 1
    for connection in connections[2 * number : 2 * number + 2]:
        connection.close()
