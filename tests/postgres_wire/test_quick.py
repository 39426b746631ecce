"""Known statements are answered without a thread, and all that holds for other statements holds for them."""
from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import psycopg
import pytest
from postgres_wire import SYNC, Wire, bind, describe, execute, parse, query, served
from waiting import PATIENCE_S, until

import phantomdb
from phantomdb.server.admission.admission import Admission

Connect = Callable[..., psycopg.Connection[Any]]
SETUP = "CREATE TABLE t (id integer PRIMARY KEY, n integer CHECK (n < 1000)); INSERT INTO t VALUES (1, 0), (2, 0)"
READ, ADD = "SELECT n FROM t WHERE id = {}", "UPDATE t SET n = n + {} WHERE id = {}"
each_way = pytest.mark.parametrize("way", ["simple", "unnamed", "prepared"])


def request(way: str, text: str, *values: int) -> bytes:
    """As pgbench sends it in that mode."""
    if way == "simple":
        return query(text.format(*values))
    given, name = [b"%d" % value for value in values], text if way == "prepared" else ""
    parsed = b"" if name else parse(text.format("$1", "$2"))
    return parsed + bind(*given, name=name) + describe("P") + execute() + SYNC


def ask(client: Wire, way: str, text: str, *values: int) -> list[object]:
    """The values of the rows, or the SQLSTATE."""
    return [answer.fields["C"] if answer.letter == "E" else int(answer.values[0] or b"")
            for answer in client.ask(request(way, text, *values)) if answer.letter in "DE"]


@pytest.fixture
def admission() -> Iterator[Admission]:
    with closing(Admission()) as own:
        yield own


@pytest.fixture
def port(db: phantomdb.Database, admission: Admission) -> Iterator[int]:
    db.sql(SETUP)
    with served(db, admission=admission) as number:
        yield number


@pytest.fixture
def client(wire: Wire, way: str) -> Wire:
    """It has run each statement a few times, without an effect."""
    for text in ("BEGIN", READ, ADD, "COMMIT", "ROLLBACK"):
        wire.ask(parse(text.format("$1", "$2"), text), SYNC)
    for _ in range(4):
        for text, values in (("BEGIN", ()), (READ, (1,)), (ADD, (0, 1)), ("COMMIT", ())):
            ask(wire, way, text, *values)
    return wire


@each_way
def test_nothing_takes_a_thread(db: phantomdb.Database, client: Wire, way: str, admission: Admission) -> None:
    def counts() -> dict[str, int]:
        for server in admission.ports:
            server.count()
        return {route: count for (_, route, _, _), count in admission.counters.read()[0].items()}

    def run_all() -> dict[str, int]:
        before = counts()
        assert [ask(client, way, *one) for one in [
            ("BEGIN",), (ADD, 0, 2), (READ, 2), ("COMMIT",), (ADD, 0, 2), ("BEGIN",), (ADD, 1, 2), ("ROLLBACK",),
            ("BEGIN",), (READ, 2), ("COMMIT",)]][2::7] == [[0], [0]]
        return {route: count - before.get(route, 0) for route, count in counts().items() if count != before.get(route)}

    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    until(lambda: run_all() == {"quick": 11})                # a request may come while the last thread still tidies up


@each_way
def test_errors_and_locks(db: phantomdb.Database, client: Wire, way: str) -> None:
    assert ask(client, way, ADD, 5000, 1) == ["23514"]
    assert [ask(client, way, *one) for one in [("BEGIN",), (ADD, 1, 1), (ADD, 5000, 1), (READ, 1), ("COMMIT",)]] == [
        [], [], ["23514"], ["25P02"], []]
    with ThreadPoolExecutor() as pool:
        with db.transaction(isolation="read committed") as other:
            other.sql("UPDATE t SET n = 10 WHERE id = 1")
            ask(client, way, "BEGIN")
            assert ask(client, way, READ, 1) == [0]
            waiting = pool.submit(ask, client, way, ADD, 1, 1)
        assert waiting.result(PATIENCE_S) == []
    assert ask(client, way, READ, 1) == [11]


@each_way
def test_rights_and_policies(db: phantomdb.Database, client: Wire, way: str) -> None:
    db.sql("""CREATE ROLE member; GRANT SELECT ON t TO member; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
              CREATE POLICY own ON t USING (id = current_setting('app.id')::int)""")
    for _ in range(3):
        assert ask(client, way, READ, 2) == [0]
    client.ask(query("SET ROLE member; SET app.id = 1"))
    for _ in range(3):
        assert [ask(client, way, *one) for one in [(READ, 1), (READ, 2), (ADD, 1, 1)]] == [[0], [], ["42501"]]
    client.ask(query("SET app.id = 2"))
    assert [ask(client, way, READ, key) for key in (1, 2)] == [[], [0]]
    assert client.ask(query("COPY t FROM STDIN"))[0].fields["C"] in ("42501", "0A000")
    assert [answer.body for answer in client.ask(query("COPY t TO STDOUT")) if answer.letter == "d"] == [b"2\t0\n"]
    db.sql("REVOKE SELECT ON t FROM member")
    assert ask(client, way, READ, 2) == ["42501"]


def test_a_collection_may_get_new_fields(db: phantomdb.Database, connect: Connect) -> None:
    client = connect(prepare_threshold=None)
    db.collection("people").insert_one({"_id": 1, "age": 30})
    for _ in range(3):
        assert client.execute("SELECT age FROM people WHERE _id = %s", [1]).fetchall() == [(30,)]
    db.collection("people").insert_one({"_id": 2, "age": 30.5, "name": "Ada"})
    assert client.execute("SELECT age FROM people WHERE _id = %s", [2]).fetchall() == [(30.5,)]
    assert client.execute("SELECT name FROM people WHERE _id = %s", [2]).fetchall() == [("Ada",)]
