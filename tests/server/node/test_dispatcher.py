"""The node protocol runs inline what PostgreSQL's does, and waits in the same ways."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import pytest

import phantomdb
from phantomdb.protocol import frames
from phantomdb.protocol.link import Link
from phantomdb.protocol.values import packed
from phantomdb.query.errors import RaisedException
from phantomdb.server.node import brief_waits
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.loop import NodeServer
from tests.support.spies import calls_of
from tests.support.waiting import PATIENCE_S, until

SCHEMA = """
    CREATE TABLE item (id integer PRIMARY KEY, n integer); INSERT INTO item VALUES (1, 0), (2, 0);
    CREATE TABLE audited (id integer PRIMARY KEY, n integer); INSERT INTO audited VALUES (1, 0);
    CREATE TABLE audit (id serial PRIMARY KEY, n integer); CREATE SEQUENCE ticket;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO audit (n) VALUES (NEW.n);
        IF NEW.n < 0 THEN RAISE 'negative'; END IF;
        RETURN NEW;
    END $$;
    CREATE TRIGGER noting AFTER UPDATE ON audited FOR EACH ROW EXECUTE FUNCTION note()"""
ADD, AUDITED = "UPDATE item SET n = n + 1 WHERE id = ?", "UPDATE audited SET n = ? WHERE id = 1 RETURNING n"
BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"


@pytest.fixture
def server() -> Iterator[NodeServer]:
    with phantomdb.open(":memory:") as database, socket.create_server(("127.0.0.1", 0)) as listener:
        database.sql(SCHEMA)
        with closing(NodeServer(database, [listener])) as node:
            node.start()
            yield node


@pytest.fixture
def address(server: NodeServer) -> tuple[str, int]:
    return next(iter(server._listeners.values())).getsockname()


@pytest.fixture
def db(address: tuple[str, int]) -> Iterator[Any]:
    with phantomdb.connect(f"phantomdb://127.0.0.1:{address[1]}") as db:
        yield db


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("SELECT count(*) + ? FROM item a JOIN item b ON a.id < b.id", [5, 6, 7]),
        ("SELECT nextval('ticket') + ?", [9, 11, 13]),
        (AUDITED, [4, 5, 6]),
    ],
)
def test_a_known_statement_takes_no_thread(
    db: Any, monkeypatch: pytest.MonkeyPatch, text: str, values: list[int]
) -> None:
    for number in range(4):
        db.sql(text, [number])
    in_threads = calls_of(monkeypatch, Calls, "run")
    assert [db.sql(text, [number]).scalar() for number in (4, 5, 6)] == values
    assert in_threads == []


def test_a_trigger_that_fails_inline_has_run_once(db: Any) -> None:
    for number in range(4):
        db.sql(AUDITED, [number])
    with pytest.raises(RaisedException):
        db.sql(AUDITED, [-1])
    db.sql(AUDITED, [9])
    assert db.sql("SELECT * FROM audit WHERE id > 3 ORDER BY id").fetchall() == [(4, 3), (6, 9)]


def test_a_statement_has_the_columns_that_its_parameters_give_it(db: Any) -> None:
    for value in [1, 1, 1 << 40, 1 << 40, 1, 1, 1 << 40, ["a"], ["a"], [1], [1], ["a"], ["a"], [1]]:
        with phantomdb.open(":memory:") as here:
            assert db.sql("SELECT ?", [value]).types == here.sql("SELECT ?", [value]).types


@pytest.mark.parametrize("end", ["commit", "cancel", "leave"])
def test_a_change_waits_for_a_locked_row_without_a_thread(
    server: NodeServer, address: tuple[str, int], monkeypatch: pytest.MonkeyPatch, end: str
) -> None:
    monkeypatch.setattr(brief_waits, "HOLDER_S", PATIENCE_S)
    monkeypatch.setattr(brief_waits, "WHOLE_S", PATIENCE_S)
    holder = server.database.session().frontend("sql")
    holder.execute(BEGIN)
    holder.execute(ADD, [1])
    with closing(Link(address)) as link:

        def send(*call: object) -> None:
            link.socket.sendall(frames.message(packed(list(call))))

        for number, call in enumerate([("hello", {"version": 3}), ("sql", ADD, [2]), ("sql", BEGIN, [])]):
            send(number, *call)
            assert link.answer(number)[1] != "error"
        in_threads = calls_of(monkeypatch, Calls, "run")
        send(7, "run", 0, [1])
        until(lambda: server.brief_waits.queues)
        if end == "commit":
            holder.execute("COMMIT")
            assert link.answer(7)[5:7] == ["UPDATE", 1] and in_threads == []
            send(8, "sql", "COMMIT", [])
            link.answer(8)
        elif end == "cancel":
            send(0, "cancel", 7)
            assert link.answer(7)[2]["code"] == "statement_cancelled"
    until(lambda: not server._peers and server.pool.is_idle)
    holder.execute("COMMIT")
    with ThreadPoolExecutor(1) as other:
        other.submit(server.database.sql, ADD, [1]).result(PATIENCE_S)
    assert holder.execute("SELECT n FROM item WHERE id = 1").scalar() == 2 + (end == "commit")
