"""Every node of a cluster takes PostgreSQL's clients, and notifications reach them all."""

from __future__ import annotations

import asyncio
import itertools
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

import asyncpg
import psycopg
import pytest

import phantomdb
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.node.hosting import NodeHost
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Nearby]]:
    """Three that vote; the first leads."""
    with ExitStack() as stack:
        started: list[Nearby] = []
        for number in (1, 2, 3):
            started.append(
                stack.enter_context(closing(Nearby(tmp_path / str(number), started[0].address if started else None)))
            )
        eventually(lambda: are_equal(started[0], 3))
        yield started


def connect(node: Nearby) -> closing[psycopg.Connection[Any]]:
    return closing(psycopg.connect(f"postgresql://phantomdb@{node.address}/main", autocommit=True))


@pytest.mark.parametrize("is_sharded", [False, pytest.param(True, marks=pytest.mark.long)])
def test_each_node_sees_what_the_others_have_committed(nodes: list[Nearby], is_sharded: bool) -> None:
    if is_sharded:
        spread(nodes[0])
    with ExitStack() as stack:
        clients = [stack.enter_context(connect(node)) for node in nodes]
        clients[2].execute("CREATE TABLE t (id integer PRIMARY KEY, n integer) PARTITION BY HASH (id)")
        with clients[1].cursor().copy("COPY t FROM STDIN") as copy:
            copy.write_row((1, 0))
        for client in clients:
            client.execute("LISTEN a")
        for number in range(9):
            with clients[number % 3].transaction():
                clients[number % 3].execute("UPDATE t SET n = n + 1 WHERE id = %s", [1])
                clients[number % 3].execute("SELECT pg_notify('a', %s)", [str(number)])
            for client in clients:
                assert client.execute("SELECT n FROM t WHERE id = %s", [1]).fetchall() == [(number + 1,)]
        for client in clients:
            assert [one.payload for one in client.notifies(timeout=PATIENCE_S, stop_after=9)] == list("012345678")


def test_a_new_leader_ends_only_transactions_and_the_locks_of_the_old_one(nodes: list[Nearby]) -> None:
    with ExitStack() as stack:
        holding, idle = ([stack.enter_context(connect(node)) for node in nodes] for _ in range(2))
        db = stack.enter_context(phantomdb.connect("phantomdb://" + ",".join(node.address for node in nodes)))
        listener = stack.enter_context(db.listen("a"))
        idle[0].execute("CREATE TABLE t (id integer PRIMARY KEY); NOTIFY a, 'before'")
        for client in idle:
            client.execute("LISTEN b")
        holding[0].execute("SELECT pg_advisory_lock(1)")
        for number in (1, 2):
            holding[number].execute(f"BEGIN; INSERT INTO t VALUES ({number}); NOTIFY a, 'lost'")
        assert ask(nodes_at(nodes[0].address), "transfer", 2) == 2
        eventually(lambda: all(node.host.member and node.host.member.node.raft.leader == 2 for node in nodes))
        for client in holding:
            with pytest.raises(psycopg.OperationalError):
                client.execute("COMMIT")
        assert [client.closed for client in holding] == [True, False, False]
        idle[2].execute("NOTIFY a, 'after'; NOTIFY b, 'still'")
        for client in idle:
            assert client.execute("TABLE t").fetchall() == []
            assert [one.payload for one in client.notifies(timeout=PATIENCE_S, stop_after=1)] == ["still"]
        assert [listener.next(PATIENCE_S).payload for _ in range(2)] == ["before", "after"]


@pytest.mark.parametrize("is_holding", [False, True])
def test_a_session_goes_on_if_its_term_ends_too_late_for_its_statement(
    nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch, is_holding: bool
) -> None:
    def run_then_end_term(host: NodeHost, route: str, work: Callable[[], object], *kind: Any) -> object:
        return run(host, route, lambda: (work(), host._note_end_of(host._dispatcher.term))[0], *kind)

    run = NodeHost.run
    with connect(nodes[1]) as client:
        client.execute("SET app.kept = 'yes'")
        if is_holding:
            client.execute("BEGIN")
        with monkeypatch.context() as patches, suppress(*[psycopg.errors.SerializationFailure] * is_holding):
            patches.setattr(NodeHost, "run", run_then_end_term)
            assert client.execute("SELECT 7").fetchall() == [(7,)]
        if is_holding:
            client.execute("ROLLBACK")
        assert client.execute("SHOW app.kept").fetchall() == [("yes",)]


@pytest.mark.parametrize(
    "level",
    [
        "read committed",
        pytest.param("repeatable read", marks=pytest.mark.long),
        pytest.param("serializable", marks=pytest.mark.long),
    ],
)
def test_no_commit_is_lost_or_denied_when_the_leader_changes(nodes: list[Nearby], level: str) -> None:
    confirmed, unknown, has_ended = list[int](), list[int](), threading.Event()
    numbers, leading = itertools.count(), nodes[:1]

    def add(client: psycopg.Connection[Any], number: int) -> None:
        client.execute("BEGIN")
        client.execute("UPDATE total SET n = n + 1 WHERE id = %s", [1])
        client.execute("INSERT INTO entry VALUES (%s)", [number])
        try:
            client.execute("COMMIT")
            confirmed.append(number)
        except psycopg.OperationalError as error:
            if error.sqlstate in (None, "08007"):
                unknown.append(number)
            raise

    def work() -> None:
        while not has_ended.is_set():
            with suppress(psycopg.OperationalError), connect(leading[-1]) as client:
                client.execute(f"SET default_transaction_isolation = '{level}'")
                while not has_ended.is_set():
                    try:
                        add(client, next(numbers))
                    except psycopg.errors.SerializationFailure:
                        client.rollback()

    with connect(nodes[0]) as client, ThreadPoolExecutor(3) as threads:
        client.execute("""CREATE TABLE total (id integer PRIMARY KEY, n integer); INSERT INTO total VALUES (1, 0);
                          CREATE TABLE entry (id integer PRIMARY KEY)""")
        workers = [threads.submit(work) for _ in range(3)]
        try:
            eventually(lambda: len(confirmed) > 30)
            assert ask(nodes_at(nodes[0].address), "transfer", 2) == 2
            leading.append(nodes[1])
            before = len(confirmed)
            eventually(lambda: len(confirmed) > before + 30)
        finally:
            has_ended.set()
        for worker in workers:
            worker.result()
    with connect(nodes[1]) as client:
        ((entries, total),) = client.execute("SELECT array_agg(id), (SELECT n FROM total) FROM entry")
    assert set(entries) - set(unknown) == set(confirmed) and total == len(entries)


@pytest.mark.parametrize("is_sharded", [False, pytest.param(True, marks=pytest.mark.long)])
def test_clients_of_all_nodes_take_turns_at_one_row(nodes: list[Nearby], is_sharded: bool) -> None:
    """Half of the statements may find, after their wait, that the row no longer matches."""
    if is_sharded:
        spread(nodes[0])

    def add(node: Nearby) -> int:
        count = 0
        with connect(node) as client:
            client.execute(f"SET lock_timeout = '{PATIENCE_S}s'")
            for step in (1, 2) * 3:
                with client.transaction():
                    count += client.execute("UPDATE t SET n = n + 1 WHERE id = 1 AND mod(n, %s) = 0", [step]).rowcount
        return count

    with connect(nodes[0]) as client, ThreadPoolExecutor(6) as threads:
        client.execute("CREATE TABLE t (id integer PRIMARY KEY, n integer) PARTITION BY HASH (id)")
        client.execute("INSERT INTO t VALUES (1, 0)")
        count = sum(threads.map(add, nodes * 2))
        assert client.execute("SELECT n FROM t").fetchall() == [(count,)]


def test_a_role_logs_in_and_defines_at_any_node(nodes: list[Nearby]) -> None:
    with connect(nodes[1]) as admin:
        admin.execute("CREATE USER app PASSWORD 'secret'")
        admin.execute("CREATE DATABASE shop OWNER app")
    for number, node in enumerate(reversed(nodes)):
        with psycopg.connect(f"postgresql://app:secret@{node.address}/shop") as client:
            client.execute(f"CREATE TABLE t{number} (id serial PRIMARY KEY); CREATE INDEX ON t0 (id)".encode())
            owners = client.execute("SELECT tableowner FROM pg_tables WHERE schemaname = 'public'").fetchall()
            assert owners == [("app",)] * (number + 1)


def test_asyncpgs_statements_follow_definitions_across_the_loss_of_the_leader(nodes: list[Nearby]) -> None:
    """Its cache prepares a statement again after the error for a changed result."""
    text = "SELECT * FROM t WHERE n = $1"

    async def require(clients: list[asyncpg.Connection], expected: tuple[int, ...]) -> None:
        for client in clients * 3:
            assert list(map(tuple, await client.fetch(text, 1))) == [expected]

    async def work() -> None:
        clients = [await asyncpg.connect(f"postgresql://phantomdb@{node.address}/main") for node in nodes[1:]]
        try:
            await clients[0].execute("CREATE SCHEMA early; CREATE TABLE t AS SELECT 1 AS n")
            for client in clients:
                await client.execute("SET search_path = early, public")
            named = await clients[1].prepare(text)
            await require(clients, (1,))
            await clients[0].execute("CREATE TABLE spare (a int)")
            await require(clients, (1,))
            nodes[0].close()
            eventually(
                lambda: all(node.host.member and node.host.member.node.raft.leader in (2, 3) for node in nodes[1:])
            )
            await require(clients, (1,))
            assert tuple(await named.fetchrow(1)) == (1,)
            await clients[0].execute("ALTER TABLE t ADD m int DEFAULT 2")
            with pytest.raises(asyncpg.InvalidCachedStatementError):
                await named.fetch(1)
            await require(clients, (1, 2))
            await clients[1].execute("CREATE TABLE early.t AS SELECT 1 AS n, 3 AS m")
            await require(clients, (1, 3))
        finally:
            for client in clients:
                await client.close()

    asyncio.run(work())


def test_a_lasting_snapshot_at_a_follower_defines_only_what_others_have_left_alone(nodes: list[Nearby]) -> None:
    with connect(nodes[1]) as client, connect(nodes[2]) as other:
        client.execute("CREATE TABLE seen (a int); CREATE TABLE t (a int)")
        client.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE seen")
        other.execute("CREATE TABLE theirs (a int)")
        client.execute("CREATE TABLE ours (a int); COMMIT")
        client.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE seen")
        other.execute("CREATE VIEW over_all AS SELECT 1 FROM t, ours, theirs")
        with pytest.raises(psycopg.errors.SerializationFailure):
            client.execute("DROP TABLE t")


@pytest.mark.parametrize("is_sharded", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_procedure_that_commits_runs_once_through_each_node(nodes: list[Nearby], is_sharded: bool) -> None:
    if is_sharded:
        spread(nodes[0])
    with ExitStack() as stack:
        clients = [stack.enter_context(connect(node)) for node in nodes]
        db = stack.enter_context(phantomdb.connect("phantomdb://" + ",".join(node.address for node in nodes)))
        db.sql("CREATE TABLE t (id integer PRIMARY KEY, n integer) PARTITION BY HASH (id)")
        db.sql("INSERT INTO t SELECT generate_series(1, 8), 0")
        db.sql("""CREATE PROCEDURE bump(first integer) LANGUAGE plpgsql AS 'BEGIN
            UPDATE t SET n = 100 WHERE id = first; ROLLBACK;
            FOR i IN 1..8 LOOP UPDATE t SET n = n + 1 WHERE id = i; COMMIT; END LOOP; END'""")
        for number in range(6):
            clients[number % 3].execute("CALL bump(%s)", [number])
            db.sql("CALL bump(?)", [number])
        assert db.sql("SELECT DISTINCT n FROM t").fetchall() == [(12,)]


@pytest.mark.parametrize("is_sharded", [False, pytest.param(True, marks=pytest.mark.long)])
def test_each_node_knows_an_operator_and_the_creator_of_a_role(nodes: list[Nearby], is_sharded: bool) -> None:
    if is_sharded:
        spread(nodes[0])
    with connect(nodes[1]) as client:
        client.execute("CREATE TABLE t (id integer PRIMARY KEY) PARTITION BY HASH (id)")
        client.execute("""INSERT INTO t SELECT generate_series(1, 8);
            CREATE FUNCTION odd(integer) RETURNS bool LANGUAGE plpgsql STABLE AS 'BEGIN RETURN $1 % 2; END';
            CREATE OPERATOR ## (FUNCTION = odd, RIGHTARG = integer); CREATE VIEW v AS SELECT id FROM t WHERE ## id;
            CREATE ROLE boss CREATEROLE; SET ROLE boss; CREATE ROLE team""")
    for node in nodes:
        with connect(node) as client:
            assert client.execute("SELECT sum(id), ## 2 FROM v").fetchall() == [(16, False)]
            client.execute("SET ROLE boss; ALTER ROLE team LOGIN")


@pytest.mark.heavy
@pytest.mark.parametrize("is_sharded", [False, pytest.param(True, marks=pytest.mark.long)])
def test_snapshots_counters_and_limits_span_the_nodes(nodes: list[Nearby], is_sharded: bool) -> None:
    if is_sharded:
        spread(nodes[0])
    with connect(nodes[0]) as writer, connect(nodes[1]) as exporter, connect(nodes[2]) as importer:
        writer.execute("CREATE TABLE t (id integer PRIMARY KEY) PARTITION BY HASH (id)")
        writer.execute("CREATE USER app PASSWORD 'a' CONNECTION LIMIT 1; INSERT INTO t SELECT generate_series(1, 8)")
        exporter.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        [(snapshot,)] = exporter.execute("SELECT pg_export_snapshot()")
        writer.execute("DELETE FROM t WHERE id > 1")
        importer.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'")
        for client in (importer, exporter):
            assert [client.execute("SELECT id FROM t WHERE id = %s", [n]).rowcount for n in range(2, 9)] == [1] * 7
            assert client.execute("SELECT n_tup_ins, n_tup_del FROM pg_stat_user_tables").fetchall() == [(8, 7)]
        with psycopg.connect(f"postgresql://app:a@{nodes[1].address}/main"):
            with pytest.raises(psycopg.OperationalError, match="too many connections"):
                psycopg.connect(f"postgresql://app:a@{nodes[2].address}/main")
