"""Nodes with `--workers`, while workers and nodes are killed and stopped, logs are cut, and stores are replaced."""

from __future__ import annotations

import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import psycopg
import pytest

import phantomdb
from tests.support.cluster.servers import Server, are_equal, eventually, groups_are_whole, spread, status
from tests.support.cluster.with_workers import Node, lead, three_nodes
from tests.support.server.list_clients import ROWS, SMALL, TABLE, Clients

pytestmark = pytest.mark.long
SHORT_LOG = "--log-kept-bytes", "65536", "--log-segment-bytes", "65536"


def execute(node: Node, text: str) -> list[tuple[object, ...]]:
    """Repeats a statement until a node answers it."""

    def attempt() -> list[list[tuple[object, ...]]]:
        with suppress(psycopg.OperationalError), node.postgres() as connection:
            cursor = connection.execute(text)
            return [cursor.fetchall() if cursor.description else []]
        return []

    found: list[tuple[object, ...]] = eventually(attempt)[0]
    return found


@pytest.mark.parametrize("is_sharded", [False, True])
def test_the_history_is_strictly_serializable(tmp_path: Path, is_sharded: bool) -> None:
    clients = Clients()
    with three_nodes(tmp_path, *SMALL) as nodes:
        execute(nodes[0], f"{TABLE} PARTITION BY HASH (k); {ROWS}")
        threads = [threading.Thread(target=clients.run, args=(nodes[n % 3].postgres, n)) for n in range(9)]
        for thread in threads:
            thread.start()
        try:
            if is_sharded:
                spread(nodes[0])
            for node in nodes[:2]:
                clients.go_on()
                os.kill(min(node.workers()), signal.SIGKILL)
            clients.go_on()
            lead(nodes, 2)
            clients.go_on()
            nodes[1].process.send_signal(signal.SIGSTOP)  # its workers run on, and must not answer from old rows
            clients.go_on()
            nodes[1].process.send_signal(signal.SIGCONT)
            clients.go_on()
            leader = nodes[status(nodes[0])["leader"] - 1]
            leader.kill()
            clients.go_on()
            leader.restart(next(node for node in nodes if node is not leader))
            clients.go_on()
        finally:
            clients.is_over = True
            for thread in threads:
                thread.join()
        eventually(lambda: are_equal(nodes[0], 3) and (not is_sharded or groups_are_whole(nodes[0])))
        for node in nodes:
            clients.check(execute(node, "SELECT k, elements FROM list"))


def test_the_workers_of_a_deposed_leader_never_see_what_its_log_loses(tmp_path: Path) -> None:
    with three_nodes(tmp_path, workers=(1, 0, 0)) as (first, *others):
        execute(first, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)")
        with first.postgres() as connection:
            connection.execute("BEGIN; INSERT INTO t VALUES (2)")
            for other in others:
                other.kill()
            with pytest.raises(psycopg.Error):
                connection.execute("COMMIT")
        first.process.send_signal(signal.SIGSTOP)
        others[0].restart(first)
        others[1].start("--join", others[0].address)
        execute(others[0], "INSERT INTO t VALUES (3)")
        workers = first.workers()
        first.process.send_signal(signal.SIGCONT)
        assert execute(first, "TABLE t") == [(1,), (3,)]
        assert first.workers() == workers


def test_the_worker_of_a_frozen_leader_reads_nothing_after_the_lease(tmp_path: Path) -> None:
    with ThreadPoolExecutor(1) as pool, three_nodes(tmp_path, workers=(1, 0, 0)) as (first, second, _):
        execute(first, "CREATE TABLE t (k int PRIMARY KEY)")
        with first.postgres() as connection:
            read = partial(connection.execute, "SELECT k FROM t WHERE k = 1", prepare=True)
            assert [read().fetchall() for _ in range(3)] == [[]] * 3
            first.process.send_signal(signal.SIGSTOP)
            try:
                execute(second, "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING")
                reading = pool.submit(read)
                wait([reading], 0.5)
            finally:
                first.process.send_signal(signal.SIGCONT)
            with suppress(psycopg.OperationalError):  # it may lose its connection with the term
                assert reading.result(60).fetchall() == [(1,)]


def test_a_client_leaves_the_worker_of_a_frozen_leader(tmp_path: Path) -> None:
    with (
        ThreadPoolExecutor(1) as pool,
        three_nodes(tmp_path, workers=(1, 0, 0)) as (first, *_),
        phantomdb.connect(f"phantomdb://{first.address}") as db,
    ):
        pool.submit(db.sql, "CREATE TABLE t (k int PRIMARY KEY)").result()
        first.process.send_signal(signal.SIGSTOP)
        try:
            pool.submit(db.sql, "INSERT INTO t VALUES (1)").result(60)
        finally:
            first.process.send_signal(signal.SIGCONT)
        assert execute(first, "TABLE t") == [(1,)]


def test_the_clients_of_a_killed_owner_lose_their_connections_and_get_no_error(tmp_path: Path) -> None:
    def ask_for_lock(node: Node) -> str | None:
        with node.postgres() as connection, pytest.raises(psycopg.OperationalError) as caught:
            connection.execute("SELECT pg_advisory_lock(1)")
        return caught.value.sqlstate

    with ThreadPoolExecutor(8) as pool, three_nodes(tmp_path, workers=(4, 0, 0)) as (first, *_):
        with closing(first.postgres()) as holder:
            holder.execute("SELECT pg_advisory_lock(1)")
            waits = [pool.submit(ask_for_lock, first) for _ in range(8)]
            eventually(lambda: len(holder.execute("SELECT 1 FROM pg_locks WHERE NOT granted").fetchall()) == 8)
            Server.kill(first)  # not its workers
            assert {one.result() for one in waits} == {None}


def test_new_workers_serve_a_store_that_a_checkpoint_has_replaced(tmp_path: Path) -> None:
    with three_nodes(tmp_path, *SMALL, *SHORT_LOG, workers=(0, 0, 1)) as (first, _, lagging):
        execute(lagging, "CREATE TABLE t (k int PRIMARY KEY, text text)")
        lagging.kill()
        with first.postgres() as connection:
            for k in range(300):
                connection.execute(
                    "INSERT INTO t SELECT %s, string_agg(md5(n || %s::text), '') FROM generate_series(1, 100) n", [k, k]
                )
            lagging.restart(first)
            assert execute(lagging, "SELECT count(*) FROM t") == [(300,)]
            with lagging.client() as client:
                assert "phantomdb_store_flushes_total 0" in client.get("/metrics").text  # it has not replayed the log
            assert (connection.info.backend_pid,) in execute(lagging, "SELECT pid FROM pg_stat_activity")
