"""`phantomdb serve --workers`: several processes answer as one server does, and survive each other's end."""

from __future__ import annotations

import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psycopg
import pymongo
import pytest

import phantomdb
from phantomdb.query.roles import Role
from phantomdb.server import keys
from tests.support.server.tokens import NOTES, bearer, key_file, token
from tests.support.server.workers import SHORT_STALL, Served, with_workers
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    with with_workers(tmp_path_factory.mktemp("workers") / "db", 2, "--memtable-bytes", "1048576") as served:
        with served.postgres() as connection:
            connection.execute("CREATE TABLE t (k int PRIMARY KEY, v int)")
            connection.execute("INSERT INTO t SELECT n, 0 FROM generate_series(1, 10) n")
        yield served


def test_connections_to_different_workers_queue_for_a_row(server: Served) -> None:
    def count(_: int) -> None:
        with server.postgres() as connection:
            for _ in range(30):
                with connection.transaction():
                    connection.execute("UPDATE t SET v = v + 1 WHERE k = %s", [1])

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(count, range(4)))
    with phantomdb.connect(server.node_url) as db:
        assert db.sql("SELECT v FROM t WHERE k = 1").fetchall() == [(120,)]


def test_locks_and_optimistic_commits_lose_no_increment_together(server: Served) -> None:
    def read_and_write(connection: psycopg.Connection, *texts: str) -> None:
        for text in texts:
            cursor = connection.execute(text)
        connection.execute("UPDATE t SET v = %s WHERE k = 4", [cursor.fetchall()[0][0] + 1])
        connection.execute("COMMIT")

    def count(way: Callable[[psycopg.Connection], object]) -> None:
        with server.postgres() as connection:
            left = 30
            while left:
                with suppress(psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected):
                    way(connection)
                    left -= 1
                connection.rollback()

    read = "SELECT v FROM t WHERE k = 4"
    ways: list[Callable[[psycopg.Connection], object]] = [
        lambda connection: read_and_write(connection, "BEGIN", f"{read} FOR UPDATE"),
        lambda connection: read_and_write(connection, "BEGIN", "LOCK t IN EXCLUSIVE MODE", read),
        lambda connection: read_and_write(connection, "BEGIN ISOLATION LEVEL SERIALIZABLE", read),
        lambda connection: connection.execute("UPDATE t SET v = v + 1 WHERE k = %s", [4]),
    ]
    with ThreadPoolExecutor(len(ways)) as threads:
        list(threads.map(count, ways))
    with server.postgres() as connection:
        assert connection.execute(read).fetchall() == [(120,)]
        assert connection.execute("SELECT mode FROM pg_locks WHERE locktype = 'relation'").fetchall() == []


def test_a_request_to_cancel_finds_its_connection_at_another_worker(server: Served) -> None:
    with server.postgres() as connection, server.postgres() as other:
        sleeping = ThreadPoolExecutor(1).submit(connection.execute, "SELECT pg_sleep(600)")
        until(lambda: other.execute("SELECT 1 FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(600)'").fetchall())
        with server.postgres():  # so that the next connection is not at the worker of the first
            connection.cancel()
        assert isinstance(sleeping.exception(), psycopg.errors.QueryCanceled)


def test_a_listener_hears_another_worker(server: Served) -> None:
    with server.postgres() as listening, server.postgres() as other:
        listening.execute("LISTEN news")
        other.execute("NOTIFY news, 'one'")
        assert [note.payload for note in listening.notifies(stop_after=1)] == ["one"]


def test_an_http_transaction_goes_on_at_any_worker(server: Served) -> None:
    with server.http() as first, server.http() as second:
        name = first.post("/transactions").json()["transaction"]
        inside = {"phantom-transaction": name}
        second.sql("UPDATE t SET v = 5 WHERE k = 2", headers=inside)
        assert first.rows("SELECT v FROM t WHERE k = 2", headers=inside) == [[5]]
        assert second.rows("SELECT v FROM t WHERE k = 2") == [[0]]
        assert second.post(f"/transactions/{name}/commit").json() == {"status": "committed"}
        assert first.rows("SELECT v FROM t WHERE k = 2") == [[5]]
        assert second.sql("SELECT 1", headers={"phantom-transaction": "999.x"}, status=404)["code"] == "not_found"


def test_a_long_answer_is_streamed_from_the_worker_of_its_transaction(server: Served) -> None:
    with server.http() as first, server.http() as second:
        name = first.post("/transactions").json()["transaction"]
        headers = {"phantom-transaction": name, "accept": "text/csv"}
        query = {"sql": "SELECT repeat('x', 1000) FROM generate_series(1, 4000)"}
        for client in (first, second) * 2:
            assert len(client.post("/sql", json=query, headers=headers).text.splitlines()) == 4001
        assert second.post(f"/transactions/{name}/rollback").status_code == 200


def test_the_next_page_comes_at_any_worker(server: Served) -> None:
    with server.http() as first, server.http() as second:
        page = first.sql("SELECT k FROM t ORDER BY k", limit=4)
        assert second.get(page["next"]).json()["rows"] == [[5], [6], [7], [8]]


def test_a_cursor_of_mongodb_goes_on_at_any_connection_of_its_driver(server: Served) -> None:
    with pymongo.MongoClient[dict[str, int]]("127.0.0.1", server.port, maxIdleTimeMS=1) as client:
        items = client.main.items
        items.insert_many([{"n": n} for n in range(6)])
        assert [item["n"] for item in items.find(sort=[("n", 1)], batch_size=1)] == list(range(6))


def test_a_load_balanced_driver_of_mongodb_uses_all_workers(server: Served) -> None:
    with (
        pymongo.MongoClient[dict[str, int]]("127.0.0.1", server.port, loadBalanced=True) as client,
        client.start_session() as session,
    ):
        balanced = client.main.balanced
        balanced.insert_many([{"n": n} for n in range(6)])
        pids = {client.admin.command("serverStatus")["pid"]}
        cursor = balanced.find(sort=[("n", 1)], batch_size=1)
        assert next(cursor)["n"] == 0  # it keeps the first connection, so the driver opens a second
        pids.add(client.admin.command("serverStatus")["pid"])
        assert pids == server.workers()
        with session.start_transaction():
            balanced.insert_one({"n": 6}, session=session)
            assert balanced.count_documents({}, session=session) == 7
        assert [item["n"] for item in cursor] == [1, 2, 3, 4, 5]
        assert balanced.count_documents({}) == 7


def test_workers_that_make_the_same_table_do_not_deadlock(server: Served) -> None:
    with server.postgres() as a, server.postgres() as b, ThreadPoolExecutor(2) as threads:
        for n in range(10):
            text = f"CREATE TABLE IF NOT EXISTS made{n} (id serial PRIMARY KEY); INSERT INTO made{n} DEFAULT VALUES"
            for done in [threads.submit(connection.execute, text) for connection in (a, b)]:
                done.result()
            assert a.execute(f"TABLE made{n}").fetchall() == [(1,), (2,)]


def test_all_workers_have_the_start_of_the_server(server: Served) -> None:
    with server.postgres() as a, server.postgres() as b:
        assert len({one.execute("SELECT pg_postmaster_start_time()").fetchone() for one in (a, b)}) == 1


def test_a_forwarded_answer_arrives_although_its_request_was_not_read(server: Served) -> None:
    with server.http() as client:
        assert {client.request("GET", "/cluster", content=bytes(size)).status_code for size in [0, 1 << 18] * 15} == {
            200
        }


def test_the_metrics_count_the_requests_of_all_workers(server: Served) -> None:
    name = 'phantomdb_requests_total{method="GET",route="/health"'
    before = server.metric(name)
    for _ in range(4):
        with server.http() as client:
            client.get("/health")
    until(lambda: server.metric(name) == before + 4)
    assert server.metric("phantomdb_workers ") == 2


def test_a_forwarded_request_is_counted_once(server: Served) -> None:
    def requests() -> float:
        return server.metric('phantomdb_requests_total{method="DELETE"')

    with server.http() as first, server.http() as second:
        inside, before = {"phantom-transaction": first.post("/transactions").json()["transaction"]}, requests()
        for client in (first, second):
            assert client.delete("/health", headers=inside).status_code == 405
        until(lambda: requests() >= before + 2)
        assert requests() == before + 2
        first.post(f"/transactions/{inside['phantom-transaction']}/rollback")


def test_the_owner_judges_a_forwarded_request_by_its_client(server: Served) -> None:
    with server.http() as client:
        assert client.get("/metrics", headers={"phantomdb-origin": "nonsense"}).status_code == 200
        for headers in ({"host": "example.com"}, {"x-forwarded-for": "192.0.2.1"}, {"phantomdb-stranger": "1"}):
            assert client.get("/metrics", headers=headers).status_code in (401, 403)
            assert client.get("/ready", headers=headers).status_code == 200


def test_programs_of_the_machine_reach_the_same_database(server: Served) -> None:
    with phantomdb.connect(server.folder) as plain, phantomdb.connect(server.folder, attach=True) as attached:
        plain.sql("UPDATE t SET v = 3 WHERE k = 3")
        assert attached.sql("SELECT v FROM t WHERE k = 3").fetchall() == [(3,)]


@pytest.mark.heavy
def test_workers_give_users_nothing_but_the_stored_operations(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(NOTES)
    (operations := tmp_path / "site.graphql").write_text("{ note { id } }")
    options = "--jwt-keys", key_file(tmp_path), "--graphql-operations", str(operations)
    with with_workers(tmp_path / "db", 2, *options) as served:
        for _ in range(4):  # each connection may reach another worker
            with served.http() as client:
                client.headers.update(bearer(token()))
                assert "errors" not in client.post("/graphql", json={"query": "{ note { id } }"}).json()
                assert "PERSISTED_QUERY_NOT_FOUND" in client.post("/graphql", json={"query": "{ note { owner } }"}).text
                assert client.get("/collections/note").status_code == 403


@pytest.mark.long
def test_the_limits_of_a_user_hold_for_all_workers_together(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(NOTES)
    options = "--jwt-keys", key_file(tmp_path), "--user-requests-per-minute", "3"
    with with_workers(tmp_path / "db", 2, *options) as served:

        def status(user: str) -> int:
            with served.http() as client:
                answer = client.post("/graphql", json={"query": "{ note { id } }"}, headers=bearer(token(user)))
            return answer.status_code

        assert [status("a") for _ in range(4)] == [200, 200, 200, 429]
        assert status("b") == 200


@pytest.mark.long
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_a_lost_worker_frees_its_locks_and_is_replaced(tmp_path: Path, how: signal.Signals) -> None:
    with with_workers(tmp_path, 2, before=SHORT_STALL) as served, served.postgres() as a, served.postgres() as b:
        a.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0)")
        for connection, k in ((a, 1), (b, 2)):
            connection.execute(f"BEGIN; UPDATE t SET v = 1 WHERE k = {k}; SELECT pg_advisory_lock({k})")
        lost = min(served.workers())
        os.kill(lost, how)
        until(lambda: lost not in served.workers())
        survivors = []
        for connection in (a, b):
            with suppress(psycopg.OperationalError):
                connection.execute("SELECT 1")
                survivors.append(connection)
        [survivor] = survivors
        survivor.execute("UPDATE t SET v = v + 10; SELECT pg_advisory_lock(1), pg_advisory_lock(2); COMMIT")
        assert sorted(survivor.execute("SELECT v FROM t").fetchall()) == [(10,), (11,)]
        until(lambda: served.metric("phantomdb_workers ") == 2)
        assert served.metric("phantomdb_workers_lost_total") == 1


@pytest.mark.long
def test_views_and_metrics_leave_a_stopped_worker_out(tmp_path: Path) -> None:
    before = "from phantomdb.attached import messages; messages.STALL_S = 600.0"
    with with_workers(tmp_path, 2, before=before) as served, served.postgres() as a, served.postgres() as b:
        with pymongo.MongoClient[dict[str, int]]("127.0.0.1", served.port, loadBalanced=True) as client:
            of_a = client.admin.command("serverStatus")["pid"]  # the third connection is at the worker of the first
        listed = "SELECT pid FROM pg_stat_activity WHERE query LIKE 'SELECT pid%' OR query = 'SELECT 1' ORDER BY pid"
        a.execute("SELECT 1")
        assert len(b.execute(listed).fetchall()) == 2
        os.kill(of_a, signal.SIGSTOP)
        assert b.execute(listed).fetchall() == [(b.info.backend_pid,)]
        assert (served.metric("phantomdb_workers "), served.metric("phantomdb_workers_lost_total")) == (1, 0)
        os.kill(of_a, signal.SIGCONT)
        until(lambda: len(a.execute(listed).fetchall()) == 2)


@pytest.mark.long
def test_a_new_worker_does_not_open_a_server_that_has_lost_its_file_of_keys(tmp_path: Path) -> None:
    phantomdb.open(tmp_path).close()
    keys.add(tmp_path, "mine", Role.ADMIN)
    with with_workers(tmp_path, 1) as served:
        [lost] = served.workers()
        (tmp_path / keys.FILE_NAME).unlink()
        os.kill(lost, signal.SIGKILL)
        until(lambda: served.workers() - {lost})
        with served.http() as client:
            client.sql("SELECT 1", status=401)


@pytest.mark.long
def test_a_stopped_owner_loses_no_worker(tmp_path: Path) -> None:
    with with_workers(tmp_path, 1, before=SHORT_STALL) as served, served.postgres() as connection:
        connection.execute("CREATE TABLE t (k int PRIMARY KEY)")
        before = served.workers()
        served.process.send_signal(signal.SIGSTOP)
        threading.Timer(5, served.process.send_signal, [signal.SIGCONT]).start()
        connection.execute("INSERT INTO t VALUES (1)")
        assert served.workers() == before


@pytest.mark.long
def test_the_workers_end_with_a_killed_owner(tmp_path: Path) -> None:
    with with_workers(tmp_path, 1) as served, socket.create_connection(("127.0.0.1", served.port)):
        with served.postgres() as connection:
            connection.execute("CREATE TABLE t AS SELECT 1 AS k")
            served.process.kill()
            served.process.wait()
            with phantomdb.open(tmp_path) as db:
                db.sql("UPDATE t SET k = 2")
            with pytest.raises(psycopg.Error):
                connection.execute("SELECT k FROM t")
            until(lambda: has_ended(connection))
    assert not (tmp_path / "attached-workers").exists()


def has_ended(connection: psycopg.Connection) -> bool:
    with suppress(psycopg.Error):
        connection.execute("SELECT 1")
    return connection.closed


@pytest.mark.long
def test_sigterm_lets_a_running_request_finish(tmp_path: Path) -> None:
    with with_workers(tmp_path, 2) as served, served.http() as client, served.postgres() as connection:
        slow = ThreadPoolExecutor(1).submit(client.rows, "SELECT 7 FROM pg_sleep(3)")
        until(lambda: connection.execute("SELECT 1 FROM pg_stat_activity WHERE query LIKE 'SELECT 7%'").fetchall())
        served.process.terminate()
        assert slow.result() == [[7]]
        assert served.process.wait() == 0
    assert not (tmp_path / "attached-workers").exists()
