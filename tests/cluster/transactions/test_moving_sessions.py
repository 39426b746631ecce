"""A client of PostgreSQL's protocol has its transactions run at the leader of their rows, and notices nothing of it."""

from __future__ import annotations

import asyncio
import itertools
import random
import select
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import asyncpg
import msgspec
import psycopg
import pymongo
import pytest
from psycopg import errors

import phantomdb
from phantomdb.cluster.control.health import Health
from phantomdb.cluster.transactions import local_commits
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.local_commits import LocalCommits
from phantomdb.core.errors import CommitUnknown, NotLeader
from phantomdb.frontends.postgres.moving import Departures
from phantomdb.protocol.frames import message
from phantomdb.protocol.servers import host_of
from phantomdb.query.roles import Role
from phantomdb.query.values import Kind
from phantomdb.server import keys
from phantomdb.server._ext import Framing
from phantomdb.server.cluster.member import Member
from phantomdb.server.node import loop
from phantomdb.server.node.remote_sessions import frames, links
from phantomdb.server.node.remote_sessions.gateway import RoutedPeer
from phantomdb.server.node.remote_sessions.remote_session import RemoteSessionPeer
from tests.support.cluster.servers import Nearby, eventually
from tests.support.cluster.tenants import HERE, TABLES, number_of, sharded_nodes, tenants_at
from tests.support.postgresql import wire

Connection = psycopg.Connection[Any]
WHERE = f"SELECT {HERE} FROM (SELECT count(*) FROM task WHERE org = %s) AS rows"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Nearby]]:
    with sharded_nodes(tmp_path_factory.mktemp("nodes"), lease_reads=True) as started:
        with connect(started[0]) as link:
            link.execute(TABLES)
        yield started


def connect(node: Nearby, **options: Any) -> Connection:
    return psycopg.connect(f"postgresql://{node.address}/main", autocommit=True, **options)


@pytest.fixture
def link(nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> Iterator[Connection]:
    """A client of the first node. No node is avoided beyond its test."""
    avoided: list[links.Links] = []
    avoid = links.Links.avoid
    monkeypatch.setattr(links.Links, "avoid", lambda self, *rest: (avoided.append(self), avoid(self, *rest))[1])
    with connect(nodes[0]) as connection:
        connection.execute("DELETE FROM task")
        yield connection
    for one in avoided:
        one._avoided_until.clear()


@pytest.fixture
def orgs(nodes: list[Nearby]) -> list[int]:
    """A tenant of each node."""
    return [next(tenants_at(node)) for node in nodes]


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """The kinds of the frames sent to remote sessions, but for hellos. They are seen where encryption would be."""
    kinds: list[bytes] = []

    def sealed(body: bytes) -> bytes:
        kinds.extend({body[:1]} - {frames.HELLO})
        return message(body)

    def recording() -> Framing:
        framing: Any = Framing()
        framing.channel = SimpleNamespace(sealed=sealed, opened=lambda frame: (False, frame))
        return framing

    monkeypatch.setattr(links, "Framing", recording)
    return kinds


@pytest.fixture
def reads(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """The reads that a node has had to ask of one other group. The planner asks all of them, for its estimates."""
    asked: list[object] = []
    read = Coordinator.read

    def noted(self: Coordinator, requests: Any) -> Any:
        asked.extend(requests if len(requests) == 1 else ())
        return read(self, requests)

    monkeypatch.setattr(Coordinator, "read", noted)
    return asked


def value(link: Connection, text: str, *parameters: object, **options: Any) -> Any:
    row = link.execute(text, parameters or None, **options).fetchone()
    assert row is not None
    return row[0]


def begin_at(link: Connection, org: int) -> None:
    link.execute("BEGIN")
    link.execute("SELECT FROM task WHERE org = %s", [org])


# -------------------------------------------------------------------- what moves


@pytest.mark.slow
@pytest.mark.parametrize("prepare", [False, True])
@pytest.mark.parametrize("mark", ["%t", "%b"])
def test_a_statement_runs_at_the_leader_of_its_parameter(
    nodes: list[Nearby], link: Connection, orgs: list[int], prepare: bool, mark: str
) -> None:
    for org, node in 3 * list(zip(orgs, nodes, strict=True)):
        assert value(link, WHERE.replace("%s", mark), org, prepare=prepare) == number_of(node)


def test_a_statement_runs_at_the_leader_of_its_constant(nodes: list[Nearby], link: Connection, orgs: list[int]) -> None:
    for other in orgs:  # at first both constants are equal, so either may be the tenant
        for org, node in zip(orgs, nodes, strict=True):
            text = f"SELECT {HERE} FROM (SELECT count(*) FROM task WHERE id = {other} AND org = {org}) AS rows"
            assert value(link, text) == number_of(node)


def test_a_transaction_takes_one_trip_a_statement_and_no_read_of_another_node(
    link: Connection, orgs: list[int], sent: list[bytes], reads: list[object]
) -> None:
    for number, org in enumerate(2 * orgs[1:]):
        sent.clear(), reads.clear()
        with link.transaction():
            link.execute("INSERT INTO task (org, id) VALUES (%s, %s)", [org, number])
            link.execute("INSERT INTO remark SELECT org, id, 1 FROM task WHERE org = %s AND id = %s", [org, number])
            assert value(link, "SELECT name FROM plan WHERE id = 1") == "free"
            link.execute("DELETE FROM task WHERE org = %s", [org])
            assert value(link, "SELECT count(*) FROM remark WHERE org = %s", org) == 0
        assert (sent, reads) == ([frames.MOVE, *5 * [frames.DATA]], [])


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "repeatable read", "serializable"])
@pytest.mark.parametrize("mark", ["%t", "%b", "constant"])
def test_a_known_statement_stays_or_moves_by_its_value_and_is_read_again_only_to_move(
    link: Connection, orgs: list[int], sent: list[bytes], monkeypatch: pytest.MonkeyPatch, mark: str, level: str
) -> None:
    def moves_and_readings(org: int) -> tuple[int, bool]:
        sent.clear(), read.clear()
        link.execute("BEGIN")
        for _ in range(2):
            text = f"SELECT id FROM task WHERE org = {org if mark == 'constant' else mark} AND id = 1"
            link.execute(text, None if mark == "constant" else [org], prepare=mark != "constant")
        link.execute("COMMIT")
        return sent.count(frames.MOVE), bool(read)

    link.execute(f"SET default_transaction_isolation = '{level}'")
    read: list[object] = []
    requests = Departures._requests
    monkeypatch.setattr(Departures, "_requests", lambda self, data: (read.append(data), requests(self, data))[1])
    for _ in range(3):
        eventually(lambda: moves_and_readings(orgs[0]) == (0, False))
        assert moves_and_readings(orgs[1]) == (1, True)


def test_a_pipeline_needs_no_read_of_another_node(link: Connection, orgs: list[int], reads: list[object]) -> None:
    rows = [(orgs[1], number) for number in range(120)]
    with link.transaction():
        link.cursor().executemany("INSERT INTO task (org, id) VALUES (%s, %s)", rows[:60])
    link.cursor().executemany("INSERT INTO task (org, id) VALUES (%s, %s)", rows[60:])
    assert (value(link, "SELECT count(*) FROM task WHERE org = %s", orgs[1]), reads) == (120, [])


def test_pipelined_transactions_of_many_tenants_keep_their_order(link: Connection, orgs: list[int]) -> None:
    insert = "INSERT INTO task (org, id) VALUES (%s, %s) RETURNING id"
    with link.pipeline() as pipeline:
        cursors = []
        for number in range(30):
            cursors.append(link.execute(insert, [orgs[number % 3], number]))
            if number % 4 == 0:
                pipeline.sync()
    assert [cursor.fetchone() for cursor in cursors] == [(number,) for number in range(30)]


@pytest.mark.slow
@pytest.mark.parametrize("call", ["SELECT add_task(7, %s)", "SELECT outer_add(%s)", "CALL do_add(%s, NULL)"])
def test_a_call_goes_to_the_rows_of_its_function(
    nodes: list[Nearby], link: Connection, orgs: list[int], call: str
) -> None:
    link.execute(f"""
        CREATE OR REPLACE FUNCTION add_task(size integer, tenant integer) RETURNS integer LANGUAGE plpgsql AS $$
        BEGIN DELETE FROM task WHERE org = tenant AND id = size; RETURN {HERE}; END $$;
        CREATE OR REPLACE FUNCTION outer_add(integer) RETURNS integer LANGUAGE sql AS 'SELECT add_task(1, $1)';
        CREATE OR REPLACE PROCEDURE do_add(tenant integer, OUT ran_at integer) LANGUAGE plpgsql AS $$
        BEGIN PERFORM FROM task WHERE org = tenant; ran_at := {HERE}; END $$""")
    eventually(lambda: [value(link, call, org) for org in orgs] == list(map(number_of, nodes)))


def test_a_transaction_may_go_on_with_the_rows_of_other_nodes(link: Connection, orgs: list[int]) -> None:
    for end, count in (("ROLLBACK", 0), ("COMMIT", 3)):
        link.execute("BEGIN")
        for org in reversed(orgs):
            link.execute("INSERT INTO task (org, id) VALUES (%s, 1)", [org])
        link.execute(end)
        assert value(link, "SELECT count(*) FROM task") == count


def test_asyncpg_follows_its_rows(nodes: list[Nearby], orgs: list[int]) -> None:

    async def work() -> list[int]:
        connection = await asyncpg.connect(f"postgresql://any@{nodes[0].address}/main")
        try:
            return [await connection.fetchval(WHERE.replace("%s", "$1"), org) for org in 2 * orgs]
        finally:
            await connection.close()

    assert asyncio.run(work()) == 2 * list(map(number_of, nodes))


def test_a_command_of_mongodb_asks_only_the_group_of_its_tenant(nodes: list[Nearby], reads: list[object]) -> None:
    with pymongo.MongoClient[Any](f"mongodb://{nodes[0].address}/?directConnection=true") as client:
        client.admin.command({"shardCollection": "main.event", "key": {"org": "hashed"}})
        events, org = client.main.event, next(tenants_at(nodes[1], Kind.ANY))
        events.insert_many([{"org": org, "n": number} for number in range(100)])
        for command in (
            lambda: list(events.find({"org": org, "n": {"$gt": 5}})),
            lambda: events.count_documents({"org": org}),
            lambda: list(events.aggregate([{"$match": {"org": org}}, {"$group": {"_id": "$n"}}])),
        ):
            reads.clear()
            command()
            assert len(reads) == 1


# -------------------------------------------------------------------- what goes along


def test_settings_and_the_modes_of_a_transaction_go_along(nodes: list[Nearby], orgs: list[int]) -> None:
    with connect(nodes[0], options="-c app.first=kept") as link:
        link.execute("SET TimeZone = 'Asia/Tokyo'; SET app.first = 'changed'")
        link.execute("BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY")
        link.execute("SET LOCAL DateStyle = 'German'; SET app.kept = 'yes'")
        before = value(link, "SELECT txid_current()")
        assert value(link, WHERE, orgs[1]) == number_of(nodes[1])
        assert value(link, "SELECT txid_current()") == before
        shown = [value(link, f"SHOW {name}") for name in ("TimeZone", "DateStyle", "transaction_read_only", "app.kept")]
        assert shown == ["Asia/Tokyo", "German, DMY", "on", "yes"]
        link.execute("SET application_name = 'there'; RESET app.first; COMMIT")
        for org in orgs:
            begin_at(link, org)
            shown = [value(link, f"SHOW {name}") for name in ("DateStyle", "application_name", "app.first", "app.kept")]
            assert shown == ["ISO, MDY", "there", "kept", "yes"]
            link.execute("SET app.kept = 'undone'; ROLLBACK")
        assert link.info.parameter_status("DateStyle") == "ISO, MDY"


def test_a_role_has_its_rights_and_policies_at_every_node(link: Connection, orgs: list[int]) -> None:
    link.execute("""CREATE ROLE clerk; CREATE SCHEMA clerk AUTHORIZATION clerk; CREATE TABLE clerk.own (n integer);
        CREATE TABLE secret (org integer PRIMARY KEY) PARTITION BY HASH (org);
        GRANT SELECT ON secret, clerk.own TO clerk;
        ALTER TABLE secret ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON secret USING (org = current_setting('app.org')::integer)""")
    link.cursor().executemany("INSERT INTO secret VALUES (%s)", [[org] for org in orgs])
    link.execute(f"SET ROLE clerk; SET app.org = {orgs[1]}")
    count = "SELECT count(*) + (SELECT count(*) FROM own) FROM secret WHERE org = %s"
    assert [value(link, count, org) for org in orgs] == [0, 1, 0]
    with pytest.raises(errors.InsufficientPrivilege):
        link.execute("DELETE FROM secret WHERE org = %s", [orgs[1]])


@pytest.mark.parametrize(
    ("tenant", "setting", "shape"),
    [
        ("current_setting('app.org')::integer", "app.org", "%d"),
        ("(SELECT (current_setting('app.claims', true)::jsonb ->> 'org')::integer)", "app.claims", '{"org": %d}'),
    ],
)
def test_a_tenant_that_only_a_policy_names_is_routed(
    nodes: list[Nearby], link: Connection, orgs: list[int], tenant: str, setting: str, shape: str
) -> None:
    name = setting.replace(".", "_")
    link.execute(f"""CREATE ROLE {name}; CREATE TABLE {name} (org integer PRIMARY KEY) PARTITION BY HASH (org);
        GRANT SELECT ON {name} TO {name}; ALTER TABLE {name} ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON {name} USING (org = {tenant})""")
    link.cursor().executemany(f"INSERT INTO {name} VALUES (%s)", [[org] for org in orgs])
    text = f"SELECT ARRAY[max(org), {HERE}] FROM {name} WHERE org <> %s"
    assert value(link, text, 0) == [max(orgs), number_of(nodes[0])]
    link.execute(f"SET ROLE {name}")
    for node, org in zip(nodes, orgs, strict=True):
        with link.transaction():
            link.execute("SELECT set_config(%s, %s, true)", [setting, shape % org])
            assert value(link, text, 0) == [org, number_of(node)]
    link.execute(f"SET {setting} = 'no number'")
    with pytest.raises(errors.DataError):
        value(link, text, 0)


def test_a_password_login_keeps_its_role(nodes: list[Nearby], link: Connection, orgs: list[int]) -> None:
    link.execute("CREATE ROLE ada LOGIN PASSWORD 'open'; GRANT SELECT ON task TO ada")
    with connect(nodes[0], user="ada", password="open") as own:
        begin_at(own, orgs[1])
        assert value(own, f"SELECT current_user || {HERE}") == f"ada{number_of(nodes[1])}"
        with pytest.raises(errors.InsufficientPrivilege):
            own.execute("RESET SESSION AUTHORIZATION; SET ROLE admin")


def test_the_last_values_of_sequences_go_along(link: Connection, orgs: list[int]) -> None:
    for number, org in enumerate(4 * orgs):
        taken = value(link, "INSERT INTO task (org, id) VALUES (%s, %s) RETURNING n", org, number)
        assert value(link, "SELECT lastval()") == taken
        assert value(link, "SELECT currval('task_n_seq') + 0 * count(*) FROM task WHERE org = %s", orgs[2]) == taken


def test_prepared_statements_go_along_and_end_everywhere(link: Connection, orgs: list[int]) -> None:
    line = link.pgconn
    begin_at(link, orgs[1])
    line.prepare(b"named", b"SELECT $1::integer + 1")
    link.execute("COMMIT")
    for org in orgs:
        begin_at(link, org)
        assert line.exec_prepared(b"named", [b"1"]).get_value(0, 0) == b"2"
        assert value(link, "SELECT count(*) FROM pg_prepared_statements WHERE name = 'named'") == 1
        link.execute("DEALLOCATE named; COMMIT" if org == orgs[-1] else "COMMIT")
    for org in orgs:
        begin_at(link, org)
        assert b"does not exist" in line.exec_prepared(b"named", [b"1"]).error_message
        link.execute("ROLLBACK")
    line.prepare(b"", b"SELECT count(*) + 5 FROM task WHERE org = $1")
    assert {line.exec_prepared(b"", [b"%d" % org]).get_value(0, 0) for org in 2 * orgs} == {b"5"}


def test_a_statement_whose_columns_have_changed_fails_at_any_node(link: Connection, orgs: list[int]) -> None:
    link.execute("CREATE TABLE shape (org integer PRIMARY KEY) PARTITION BY HASH (org)")
    link.pgconn.prepare(b"all", b"SELECT * FROM shape WHERE org = $1")
    link.execute("ALTER TABLE shape ADD more text")
    for org in orgs:
        assert b"must not change result type" in link.pgconn.exec_prepared(b"all", [b"%d" % org]).error_message


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("make", "use"),
    [
        ("CREATE TEMP TABLE mine AS SELECT 1 AS n", "SELECT n FROM mine"),
        ("SELECT pg_advisory_lock(39)", "SELECT pg_advisory_unlock(39)::integer"),
        ("DECLARE held CURSOR WITH HOLD FOR SELECT 1", "FETCH held"),
        ("PREPARE one AS SELECT 1", "EXECUTE one"),
        ("LISTEN news", "SELECT count(*) FROM pg_listening_channels()"),
        ("SELECT setseed(0.5)", "SELECT 1"),
        ("SET phantomdb.routing = off", "SELECT 1"),
    ],
)
@pytest.mark.parametrize("at", [0, 1])
def test_a_session_stays_with_what_cannot_go_along(
    nodes: list[Nearby], link: Connection, orgs: list[int], make: str, use: str, at: int
) -> None:
    begin_at(link, orgs[at])
    link.execute(f"{make}; COMMIT")
    assert {value(link, WHERE, org) for org in orgs} == {number_of(nodes[0 if "routing" in make else at])}
    assert value(link, use) == 1


def test_notifications_reach_a_session_at_another_node(nodes: list[Nearby], link: Connection, orgs: list[int]) -> None:
    begin_at(link, orgs[1])
    link.execute("LISTEN news; COMMIT")
    with connect(nodes[2]) as other:
        other.execute("NOTIFY news, 'hello'")
    assert [one.payload for one in link.notifies(timeout=60, stop_after=1)] == ["hello"]
    link.execute("UNLISTEN *")
    assert value(link, WHERE, orgs[2]) == number_of(nodes[2])


@pytest.mark.parametrize(
    "first",
    [
        "BEGIN; INSERT INTO plan VALUES (2, 'paid')",
        "BEGIN; SELECT * FROM plan",
        "BEGIN; SELECT pg_advisory_xact_lock(1)",
        "BEGIN; SAVEPOINT one",
        "BEGIN; NOTIFY news",
        "BEGIN; LOCK TABLE plan",
        "BEGIN; SET CONSTRAINTS ALL DEFERRED",
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM plan WHERE id = 1",
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM plan WHERE id = 1",
    ],
)
def test_a_transaction_that_has_done_something_stays(
    nodes: list[Nearby], link: Connection, orgs: list[int], first: str
) -> None:
    for _ in range(3):  # by the fast paths, too
        for text in first.split(";"):
            link.execute(text)
        assert value(link, WHERE, orgs[1]) == number_of(nodes[0])
        link.execute("ROLLBACK")


def test_copy_and_long_answers_pass_through(link: Connection, orgs: list[int], tmp_path: Path) -> None:
    begin_at(link, orgs[1])
    with link.cursor().copy("COPY task (org, id, note) FROM STDIN") as copy:
        for number in range(40):
            copy.write_row((orgs[1], number, "x" * 100_000))
    rows = link.execute("SELECT repeat(note, 2) FROM task WHERE org = %s", [orgs[1]]).fetchall()
    assert rows == 40 * [("x" * 200_000,)]
    with pytest.raises(errors.FeatureNotSupported, match=r"phantomdb\.routing"):
        link.execute(f"COPY plan TO '{tmp_path / 'plan.csv'}'")
    link.execute("ROLLBACK")


# -------------------------------------------------------------------- as others see it


def test_a_session_is_listed_once_under_its_own_number(nodes: list[Nearby], link: Connection, orgs: list[int]) -> None:
    pid, listed = link.info.backend_pid, "SELECT node, state, query FROM pg_stat_activity WHERE pid = %s"
    with connect(nodes[2]) as other:
        begin_at(link, orgs[1])
        assert value(link, "SELECT pg_backend_pid()") == pid
        there = number_of(nodes[1]), "idle in transaction", "SELECT pg_backend_pid()"
        assert other.execute(listed, [pid]).fetchall() == [there]
        link.execute("COMMIT")
        assert other.execute(listed, [pid]).fetchall() == [(number_of(nodes[0]), "idle", "COMMIT")]


def stopped(link: Connection, org: int, other: Connection, stop: Callable[[], object]) -> BaseException | None:
    """The error of a long statement at the node of `org`, which `stop` ends."""
    is_running = "SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND state = 'active' AND query LIKE '%%sleep%%'"
    pid = link.info.backend_pid
    with ThreadPoolExecutor(1) as threads:
        running = threads.submit(link.execute, "SELECT pg_sleep(60), count(*) FROM task WHERE org = %s", [org])
        eventually(lambda: value(other, is_running, pid))
        stop()
        return running.exception()


@pytest.mark.slow
@pytest.mark.parametrize("by", [0, 1, 2])
def test_a_statement_at_another_node_is_cancelled_and_terminated(
    nodes: list[Nearby], link: Connection, orgs: list[int], by: int
) -> None:
    pid = link.info.backend_pid
    value(link, WHERE, orgs[2])  # it has a vacant remote session there
    with connect(nodes[by]) as other:
        for cancel in (link.cancel_safe, lambda: value(other, "SELECT pg_cancel_backend(%s)", pid)):
            assert isinstance(stopped(link, orgs[1], other, cancel), errors.QueryCanceled)
            assert value(link, WHERE, orgs[1]) == number_of(nodes[1])
        error = stopped(link, orgs[1], other, lambda: value(other, "SELECT pg_terminate_backend(%s)", pid))
        assert isinstance(error, errors.AdminShutdown) and link.closed


@pytest.mark.parametrize("is_declined", [False, True])
def test_a_cancellation_on_the_way_reaches_its_statement(
    link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch, is_declined: bool
) -> None:
    def take_cancelled(self: RemoteSessionPeer, data: bytes) -> None:
        self._host.note_request(True)
        self._host.interrupt()
        take(self, data)

    def run_cancelled(self: RoutedPeer, to: links.Link) -> None:
        self._host.interrupt()
        run_here(self, to)

    take, run_here = RemoteSessionPeer.take, RoutedPeer._run_here
    link.execute("BEGIN; SET LOCAL app.kept = 'yes'")
    with monkeypatch.context() as patches, pytest.raises(errors.QueryCanceled):
        patches.setattr(RemoteSessionPeer, "take", take_cancelled)
        patches.setattr(RoutedPeer, "_run_here", run_cancelled)
        patches.setattr(Member, "takes_sessions", not is_declined)
        link.execute("SELECT pg_sleep(60), count(*) FROM task WHERE org = %s", [orgs[1]])
    link.execute("ROLLBACK")


@pytest.mark.parametrize("is_inside", [False, True])
def test_a_late_cancellation_spares_the_next_statement(
    link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch, is_inside: bool
) -> None:
    """Whatever the cancellation leaves to the loop is held back until the next statement is on its way."""

    def stop_waiting_late(self: RoutedPeer) -> None:
        with monkeypatch.context() as patches:
            patches.setattr(self._server, "soon", late.append)
            stop_waiting(self)

    def take_frame_after_cancel(self: RoutedPeer, *frame: Any) -> None:
        if not peers:
            peers.append(self)
            self._host.interrupt()
        take_frame(self, *frame)

    late, peers, sleep = list[Any](), list[RoutedPeer](), "SELECT pg_sleep(%s), count(*) FROM task WHERE org = %s"
    stop_waiting, take_frame = RoutedPeer.stop_waiting, RoutedPeer.take_frame
    monkeypatch.setattr(RoutedPeer, "stop_waiting", stop_waiting_late)
    monkeypatch.setattr(RoutedPeer, "take_frame", take_frame_after_cancel)
    with link.transaction() if is_inside else nullcontext():
        link.execute(sleep, [0.0, orgs[1]])
        timer = threading.Timer(0.1, lambda: [peers[0]._server.soon(task) for task in late])
        timer.start()
        assert link.execute(sleep, [0.3, orgs[1]]).fetchall() == [("", 0)]
        timer.join()


@pytest.mark.slow
def test_a_client_that_does_not_read_holds_its_remote_session_back(
    link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    is_held, pause = threading.Event(), links.Link.pause
    begin_at(link, orgs[1])
    monkeypatch.setattr(links.Link, "pause", lambda self, is_on: (pause(self, is_on), is_on and is_held.set()))
    link.pgconn.send_query(b"SELECT repeat('x', 100000) FROM generate_series(1, 400)")
    assert is_held.wait(30)
    results = []
    while not results or results[-1] is not None:
        while link.pgconn.is_busy():  # `get_result` would wait with the GIL, which the nodes need
            assert select.select([link.pgconn.socket], [], [], 30)[0]
            link.pgconn.consume_input()
        results.append(link.pgconn.get_result())
    assert [result.ntuples for result in results if result is not None] == [400]
    link.execute("COMMIT")


def test_time_limits_hold_at_another_node(link: Connection, orgs: list[int]) -> None:
    link.execute("SET statement_timeout = 300")
    with pytest.raises(errors.QueryCanceled):
        link.execute("SELECT pg_sleep(60), count(*) FROM task WHERE org = %s", [orgs[1]])
    link.execute("RESET statement_timeout")
    begin_at(link, orgs[1])
    link.execute("SET idle_in_transaction_session_timeout = 50")
    assert select.select([link], [], [], 60)[0]
    with pytest.raises(errors.IdleInTransactionSessionTimeout):
        link.execute("SELECT 1")


def test_the_transaction_of_a_client_that_is_gone_ends(nodes: list[Nearby], link: Connection, orgs: list[int]) -> None:
    other = connect(nodes[0])
    other.execute("BEGIN")
    other.execute("INSERT INTO task (org, id) VALUES (%s, 1)", [orgs[1]])
    other.close()
    link.execute("INSERT INTO task (org, id) VALUES (%s, 1)", [orgs[1]])


# -------------------------------------------------------------------- faults


def lose_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    """From now on a remote session does its work, and its link breaks before the answer."""
    monkeypatch.setattr(RemoteSessionPeer, "_put", lambda self, _data: self.hang_up())


def test_a_harmless_request_whose_link_breaks_runs_at_the_gateway(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    lose_answers(monkeypatch)
    listed_at = WHERE.replace(HERE, f"ARRAY{HERE}")  # the remote session is listed as well, until its node has ended it
    assert number_of(nodes[0]) in value(link, listed_at, orgs[1])
    link.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    link.execute("INSERT INTO task (org, id) VALUES (%s, 1)", [orgs[2]])
    assert value(link, "SHOW transaction_isolation") == "repeatable read"
    link.execute("COMMIT")
    assert value(link, "SELECT count(*) FROM task") == 1


def test_the_links_to_a_node_that_hangs_are_closed(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    begin_at(link, orgs[1])
    monkeypatch.setattr(links, "SILENT_S", 0.0)
    monkeypatch.setattr(links.Links, "connected", ())
    with pytest.raises(errors.SerializationFailure):
        link.execute("SELECT pg_sleep(60)")
    link.rollback()


def break_links(monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """Returns a function that breaks the links that are opened from now on, and waits until their gateways know."""
    opened, open_ = list[links.Link | None](), links.Links.open
    monkeypatch.setattr(links.Links, "open", lambda *given: opened.append(open_(*given)) or opened[-1])

    def break_all() -> None:
        for one in filter(None, opened):
            one.hang_up()
            eventually(lambda one=one: one.is_closed)

    return break_all


def shown(answers: list[wire.Message]) -> str:
    """The SQLSTATEs of errors, the status of each ReadyForQuery, and a dot for each completed statement."""
    parts = {"E": lambda one: one.fields["C"], "Z": lambda one: one.body.decode(), "C": lambda _: "."}
    return " ".join(parts[one.letter](one) for one in answers if one.letter in parts)


def extended(text: str) -> bytes:
    return wire.parse(text) + wire.bind() + wire.execute()


@pytest.mark.parametrize(
    ("request_", "expected", "rows"),
    [
        (wire.query("SELECT 1"), "40001 E", 0),
        (wire.query("ROLLBACK"), ". I", 0),
        (wire.query("ROLLBACK TO here"), "40001 E", 0),
        (wire.query("COMMIT"), "08007 I", 1),
        (wire.query("COMMIT; BEGIN"), "08007 E", 1),
        (wire.query("ROLLBACK; INSERT INTO task (org, id) VALUES (0, 0)"), "08007 I", 1),
        (wire.query("SELECT repeat('x', 1000) FROM generate_series(1, 1000)"), "40001 E", 0),
        (wire.bind(name="end") + wire.execute() + wire.SYNC, "08007 I", 1),
        (wire.bind() + wire.execute() + wire.SYNC, "08007 E", 0),
        (extended("SELECT 1") + wire.SYNC + extended("COMMIT") + wire.SYNC, ". T 08007 I", 1),
    ],
    ids=range(10),
)
def test_a_session_outlives_the_link_under_its_request(
    nodes: list[Nearby],
    link: Connection,
    orgs: list[int],
    monkeypatch: pytest.MonkeyPatch,
    request_: bytes,
    expected: str,
    rows: int,
) -> None:
    with closing(wire.Wire(host_of(nodes[0].address)[1])) as client:
        client.start()
        for text in ("BEGIN", f"INSERT INTO task (org, id) VALUES ({orgs[1]}, 1)", "SAVEPOINT here"):
            client.ask(wire.query(text))
        client.ask(wire.parse("COMMIT", "end"), wire.parse("SELECT 2"), wire.SYNC)
        lose_answers(monkeypatch)
        answers = client.ask(request_) + (client.ask() if request_.count(wire.SYNC) > 1 else [])
        monkeypatch.setattr(Member, "takes_sessions", False)
        assert shown(answers) == expected
        end = "40001 I" if expected.endswith("E") else ". I"
        assert shown(client.ask(wire.bind(name="end"), wire.execute(), wire.SYNC)) == end
    assert value(link, "SELECT count(*) FROM task") == rows


@pytest.mark.parametrize("is_ended", [False, True], ids=["cut off", "ended"])
@pytest.mark.parametrize(
    ("level", "text", "expected", "rows"),
    [
        *((level, "COMMIT", "08007", 1) for level in ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")),
        ("READ COMMITTED", "SELECT 1", "57P03", 0),
        (None, "INSERT INTO task (org, id) VALUES ({}, 1)", "08007", 1),
    ],
)
def test_a_gateway_that_cannot_go_on_does_not_deny_a_lost_commit(
    link: Connection,
    orgs: list[int],
    nodes: list[Nearby],
    monkeypatch: pytest.MonkeyPatch,
    is_ended: bool,
    level: str | None,
    text: str,
    expected: str,
    rows: int,
) -> None:
    """Clients take 57P03 to mean that nothing was done."""
    give_up = RoutedPeer._give_up

    def failing(peer: RoutedPeer, *given: Any) -> None:
        if is_ended:
            peer._host.ending = NotLeader()
        else:
            monkeypatch.setattr(peer._host, "_require_node", Mock(side_effect=NotLeader))
        give_up(peer, *given)

    monkeypatch.setattr(RoutedPeer, "_give_up", failing)
    with closing(connect(nodes[0])) as client:
        if level is not None:
            client.execute(f"BEGIN ISOLATION LEVEL {level}")
            client.execute("INSERT INTO task (org, id) VALUES (%s, 1)", [orgs[1]])
        lose_answers(monkeypatch)
        with pytest.raises(psycopg.OperationalError) as caught:
            client.execute(text.format(orgs[1]))
    assert (caught.value.sqlstate, value(link, "SELECT count(*) FROM task")) == (expected, rows)


def test_a_lost_commit_is_reported_once(link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
    begin_at(link, orgs[1])
    lose_answers(monkeypatch)
    with pytest.raises(errors.TransactionResolutionUnknown):
        link.execute("COMMIT")
    with pytest.raises(errors.AdminShutdown):
        link.execute("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)")


def test_a_session_outlives_the_link_of_its_idle_transaction(
    link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    break_all = break_links(monkeypatch)
    begin_at(link, orgs[1])
    link.execute("SET application_name = 'kept'; COMMIT; BEGIN; SET application_name = 'undone'")
    taken = value(link, "INSERT INTO task (org, id) VALUES (%s, 1) RETURNING n", orgs[1], prepare=True)
    break_all()
    with pytest.raises(errors.SerializationFailure):
        link.execute("COMMIT")
    assert value(link, "SELECT ARRAY[current_setting('application_name'), lastval()::text]") == ["kept", str(taken)]
    assert value(link, "INSERT INTO task (org, id) VALUES (%s, 1) RETURNING n", orgs[1], prepare=True) != taken


@pytest.mark.parametrize("text", ["SELECT pg_advisory_lock(1)", "PREPARE one AS SELECT 1", "LISTEN news; COMMIT"])
def test_a_session_ends_with_the_node_that_has_its_state(
    link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch, text: str
) -> None:
    break_all = break_links(monkeypatch)
    begin_at(link, orgs[1])
    link.execute(text)
    break_all()
    with pytest.raises(psycopg.OperationalError):
        link.execute("SELECT 1")
    assert link.closed


@pytest.mark.parametrize("at", [0, 1])
def test_a_session_outlives_a_commit_of_unknown_outcome(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch, at: int
) -> None:
    def unknown(appended: Any, _majority: object) -> None:
        appended.answer(CommitUnknown())

    monkeypatch.setattr(local_commits, "_answer", unknown)
    numbers = itertools.count(1)
    with phantomdb.connect(f"phantomdb://{nodes[at].address}") as db:
        db.sql("CREATE TEMPORARY TABLE mine ()")
        for run, text in ((link.execute, "(%s, %s, 0)"), (db.sql, "(?, ?, 0)")):
            with pytest.raises((errors.TransactionResolutionUnknown, CommitUnknown)):  # once it runs inline
                for number in itertools.islice(numbers, 1000):
                    run(f"INSERT INTO task (org, id, n) VALUES {text}", [orgs[at], number])
            assert run("SELECT max(id) FROM task").fetchone() == (number,)
        assert db.sql("SELECT * FROM mine").fetchall() == []


@pytest.mark.parametrize("why", ["is older", "is stopping"])
def test_a_statement_runs_at_the_gateway_if_the_other_node_takes_no_session(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    if why == "is older":
        monkeypatch.setattr(loop, "MAGIC", b"nothing")
    else:
        monkeypatch.setattr(Member, "takes_sessions", False)
    insert = f"INSERT INTO task (org, id) VALUES (%s, 1) RETURNING {HERE}"
    assert value(link, insert, orgs[1]) == number_of(nodes[0])
    with link.transaction(force_rollback=True):
        assert value(link, insert, orgs[2]) == number_of(nodes[0])
    assert value(link, "SELECT count(*) FROM task") == 1


def test_a_node_that_begins_to_stop_runs_the_request_that_it_has_taken(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    other = nodes[1].host.member
    assert other is not None
    monkeypatch.setattr(Member, "takes_sessions", True)
    monkeypatch.setattr(Health, "takes_no_newcomers", property(lambda health: health is other.health))
    insert = f"INSERT INTO task (org, id) VALUES (%s, 1) RETURNING {HERE}"
    assert value(link, insert, orgs[1]) == number_of(nodes[1])


def test_an_unused_link_is_closed_and_opened_again(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    link.execute("SET app.kept = 'yes'")
    ended, leave = threading.Event(), RemoteSessionPeer.leave
    kept = f"SELECT current_setting('app.kept') || {HERE} FROM (SELECT count(*) FROM task WHERE org = %s) AS rows"
    value(link, kept, orgs[1])
    monkeypatch.setattr(RemoteSessionPeer, "leave", lambda self: (leave(self), ended.set()))
    monkeypatch.setattr(links, "IDLE_S", 0.0)
    assert ended.wait(60)
    monkeypatch.setattr(links, "IDLE_S", 60.0)
    assert value(link, kept, orgs[1]) == f"yes{number_of(nodes[1])}"


def test_links_are_encrypted_if_the_cluster_has_keys(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    seen, receive = bytearray(), links.Link.receive
    monkeypatch.setattr(links.Link, "receive", lambda self, data: (seen.extend(data), receive(self, data))[1])
    with monkeypatch.context() as patches:
        patches.setattr(links.Links, "is_encrypted", True)
        text = f"SELECT 'in clear' || {HERE} FROM (SELECT count(*) FROM task WHERE org = %s) AS rows"
        assert value(link, text, orgs[1]) == f"in clear{number_of(nodes[1])}"
    assert seen and b"in clear" not in seen


def test_a_commit_that_has_to_run_again_brings_the_session_back(
    nodes: list[Nearby], link: Connection, orgs: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    refused: list[object] = []
    monkeypatch.setattr(
        LocalCommits, "add", lambda _self, commit, done, _grant: (refused.append(commit), done(NotLeader()))
    )
    ids = itertools.count()
    eventually(
        lambda: link.execute("INSERT INTO task (org, id, n) VALUES (%s, %s, 0)", [orgs[1], next(ids)]) and refused
    )
    assert value(link, WHERE, orgs[2]) == number_of(nodes[2])
    assert value(link, "SELECT count(*) FROM task") == next(ids)


def test_a_link_needs_the_password_of_the_cluster(nodes: list[Nearby]) -> None:
    hello = frames.Hello("wrong", 1, "postgres", "main", "local", "admin", "", False, None, 1, 0.0)
    for first in (frames.HELLO + msgspec.msgpack.encode(hello), frames.HELLO + b"\xc1", frames.DATA + b"Q"):
        with socket.create_connection(host_of(nodes[0].address), 60) as connection:
            connection.sendall(frames.MAGIC + message(first))
            assert connection.recv(100) == b""


@pytest.mark.long
def test_clients_with_a_key_lose_no_commit_while_leaders_change_and_a_node_goes(tmp_path: Path) -> None:
    def add(seed: int) -> tuple[int, int]:
        """Returns how many of its transactions have committed, and how many more may have."""
        chance, link, counts = random.Random(seed), connect(nodes[0], password=key), [0, 0]
        while not is_over.is_set():
            try:
                org = chance.choice(orgs)
                with link.transaction():
                    for number in (1, 2):
                        link.execute("UPDATE task SET n = n + 1 WHERE org = %s AND id = %s", [org, number])
                counts[0] += 1
                done.append(org)
            except psycopg.Error as error:
                assert not link.closed, error
                counts[1] += error.sqlstate == "08007"
        link.close()
        return counts[0], counts[1]

    def go_on() -> None:
        done.clear()
        eventually(lambda: len(done) > 60 and set(done) == set(orgs))

    with sharded_nodes(tmp_path) as nodes, ThreadPoolExecutor(4) as threads:
        orgs, is_over, done = [next(tenants_at(node)) for node in nodes], threading.Event(), list[int]()
        with connect(nodes[0]) as link:
            link.execute(TABLES)
            link.execute("INSERT INTO task SELECT org, id, 0 FROM unnest(%s) org, generate_series(1, 2) id", [orgs])
        key = keys.add(tmp_path / "1", "web", Role.WRITER)
        eventually(lambda: all(keys.read(tmp_path / name / keys.FILE_NAME) for name in "23"))
        with connect(nodes[0], password=key) as link:
            begin_at(link, orgs[1])
            assert value(link, f"SELECT current_user || {HERE}") == f"web{number_of(nodes[1])}"
        adders = [threads.submit(add, seed) for seed in range(4)]
        try:
            go_on()
            for replica in list(nodes[1].host.member.node.replicas.values()):
                if replica.group >= 0 and replica.is_leading:
                    replica.call(lambda raft, now: raft.transfer(0, now))
            go_on()
            nodes[2].close()
            go_on()
        finally:
            is_over.set()
        committed, unknown = map(sum, zip(*(adder.result() for adder in adders), strict=True))
        with connect(nodes[0], password=key) as link:
            first, second = (value(link, "SELECT sum(n) FROM task WHERE id = %s", number) for number in (1, 2))
        assert first == second and committed <= first <= committed + unknown
