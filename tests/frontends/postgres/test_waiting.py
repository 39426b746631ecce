"""Clients that keep others waiting, and the limits that end it."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import closing
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.frontends.postgres.login import CANCEL_REQUEST
from phantomdb.server.admission.admission import Admission
from phantomdb.server.node.mongo.peer import WirePeer
from tests.support.postgresql.wire import SYNC, Wire, bind, execute, letters, message, parse, query, served
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.variants("workers")

Connect = Callable[..., psycopg.Connection[Any]]


def test_an_idle_transaction_loses_its_locks(wire: Wire, connect: Connect) -> None:
    wire.ask(query("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)"))
    wire.ask(query("SET idle_in_transaction_session_timeout = 1"))
    assert "E" not in letters(wire.ask(query("SELECT pg_sleep(0.1)")))
    assert "E" not in letters(wire.ask(query("BEGIN; UPDATE t SET n = 1; SELECT pg_sleep(0.1)")))
    assert [answer.essence() for answer in wire.ask()] == [("E", "FATAL", "25P03")]
    assert connect().execute("UPDATE t SET n = n + 10 RETURNING n").fetchall() == [(10,)]


def test_an_idle_session_ends(wire: Wire) -> None:
    wire.ask(query("BEGIN; SET idle_session_timeout = 1"))
    assert "E" not in letters(wire.ask(query("SELECT pg_sleep(0.1); COMMIT")))
    assert [answer.essence() for answer in wire.ask()] == [("E", "FATAL", "57P05")]


@pytest.mark.parametrize(
    "statement",
    ["UPDATE t SET n = 2 WHERE id = 1", "ALTER TABLE t ADD m int", "SELECT 1; DELETE FROM t", "BEGIN; DELETE FROM t"],
)
def test_lock_timeout_holds_outside_a_transaction_too(connect: Connect, statement: str) -> None:
    holder, other = connect(), connect(options="-c lock_timeout=50")
    holder.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
    holder.execute("BEGIN; UPDATE t SET n = 1")
    with pytest.raises(psycopg.errors.LockNotAvailable, match=r"waited 0\.05 s"):
        other.execute(statement)


@pytest.mark.parametrize("failing", ["ROLLBACK TO missing", "SELEC", "SELECT missing", "SET nothing = 1"])
def test_any_error_releases_the_locks(wire: Wire, connect: Connect, failing: str) -> None:
    wire.ask(query("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)"))
    wire.ask(query("BEGIN; SELECT FROM t FOR UPDATE"))
    assert letters(wire.ask(query(failing))) == "EZ"
    assert connect().execute("SELECT id FROM t FOR UPDATE NOWAIT").fetchall() == [(1,)]
    assert [letters(wire.ask(query(text))) for text in ("SELECT 1", "ROLLBACK", "SELECT 1")] == ["EZ", "CZ", "TDCZ"]


def test_a_portal_ends_with_its_savepoint(wire: Wire) -> None:
    wire.ask(query("BEGIN"))
    wire.ask(parse("SELECT 1"), bind(portal="before"), SYNC)
    wire.ask(query("SAVEPOINT s"))
    wire.ask(parse("SELECT 1"), bind(portal="after"), SYNC)
    wire.ask(query("ROLLBACK TO s"))
    assert "D" in letters(wire.ask(execute("before"), SYNC))
    assert wire.ask(execute("after"), SYNC)[0].essence() == ("E", "ERROR", "34000")


def test_a_client_that_has_left_is_not_waited_for(
    db: phantomdb.Database, admission: Admission, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As long as the loop waits for any, each of its rounds looks at the clock."""
    finish, finished = WirePeer._finish, threading.Event()

    def finish_late(peer: WirePeer, answer: bytes) -> None:
        wire.close()
        until(lambda: peer._is_gone)
        finish(peer, answer)
        finished.set()

    with served(db, admission=admission) as port, closing(Wire(port)) as wire:
        wire.start()
        monkeypatch.setattr(WirePeer, "_finish", finish_late)
        wire.socket.sendall(message(b"X"))
        assert finished.wait(PATIENCE_S)
        assert [server._strangers for server in admission.ports] == [{}]


@pytest.mark.one_worker("it holds up a thread of this process")
def test_a_request_can_be_cancelled_before_a_thread_has_it(
    port: int, wire: Wire, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_held, may_go, work = threading.Event(), threading.Event(), WirePeer._work

    def delayed(peer: WirePeer) -> None:
        if not is_held.is_set():
            is_held.set()
            may_go.wait(PATIENCE_S)
        work(peer)

    monkeypatch.setattr(WirePeer, "_work", delayed)
    wire.socket.sendall(query("SELECT 1"))
    assert is_held.wait(PATIENCE_S)
    with closing(Wire(port)) as other:
        assert other.ask(message(b"", CANCEL_REQUEST.to_bytes(4) + wire.key)) == []
    may_go.set()
    assert wire.ask()[0].essence() == ("E", "ERROR", "57014")
    assert letters(wire.ask(query("SELECT 1"))) == "TDCZ"


@pytest.mark.parametrize(
    ("first", "answers"),
    [
        (query("DISCARD ALL"), "CZ"),
        (query("BEGIN"), "CZ"),
        (parse("SELECT 1") + bind() + execute() + SYNC, "12DCZ"),
        (parse("SELECT 1") + bind() + execute() + message(b"H"), "12DC"),
    ],
    ids=["reset", "begin", "sync", "flush"],
)
def test_an_answer_does_not_wait_for_the_next_request(wire: Wire, connect: Connect, first: bytes, answers: str) -> None:
    holder = connect()
    for _ in range(4):  # also by the paths for repeated statements
        holder.execute("SELECT pg_advisory_lock(1)")
        waiting = parse("SELECT pg_advisory_xact_lock(1)") + bind() + execute() + SYNC
        assert letters(wire.ask(first, waiting, until=answers[-1])) == answers
        holder.execute("SELECT pg_advisory_unlock(1)")
        assert letters(wire.ask()) == "12DCZ"
        wire.ask(query("ROLLBACK"))
