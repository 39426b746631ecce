"""The same rules hold for every protocol and client."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb import aio
from phantomdb.server import keys
from tests.support.server.protocols import Http, Mongo, Node, Server, all_protocols, code_of
from tests.support.tables.notes import NOTES, error_of, ids, state_of
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow

BY_NAME = "CREATE POLICY by_name ON note TO member USING (owner = current_user)"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    ada = keys.add(tmp_path, "ada", "member")
    with all_protocols(tmp_path) as served:
        served.db.sql(f"{NOTES}; {BY_NAME}; CREATE ROLE other")
        served.keys["member"] = ada
        yield served


def address(server: Server) -> str:
    return f"phantomdb://127.0.0.1:{server.node[1]}"


def test_the_stored_settings_of_a_role_hold_in_each_protocol(server: Server) -> None:
    server.db.sql("""CREATE POLICY some_only ON note AS RESTRICTIVE USING (id::text IS DISTINCT FROM
        current_setting('app.hidden', true)); ALTER ROLE member SET app.hidden = 1""")
    http, mongo = (server.client(kind, "member") for kind in (Http, Mongo))
    for _ in range(4):
        assert http.sql("SELECT id FROM note")["rows"] == [[3]]
        assert mongo.command(count="note")["n"] == 1


def test_a_key_with_a_role_obeys_its_rules_in_each_protocol(server: Server) -> None:
    http, node, mongo = (server.client(kind, "member") for kind in (Http, Node, Mongo))
    for _ in range(4):  # the server learns fast paths for repeated statements
        assert http.sql("SELECT id FROM note ORDER BY id")["rows"] == [[1], [3]]
        assert mongo.command(find="note", filter={"id": {"$gt": 1}})["cursor"]["firstBatch"] == [
            {"_id": 3, "id": 3, "owner": "ada", "title": "3"}
        ]
        assert mongo.command(count="note")["n"] == 2
    for client in (http, node):
        for text in ("SELECT secret FROM note", "SET ROLE other", "SET ROLE admin", "CREATE TABLE t ()", "TABLE item"):
            assert code_of(client.sql, text) == "insufficient_privilege", text
    assert code_of(node.call, "kv", "get", b"key") == "insufficient_privilege"
    assert http.http.get("/metrics").status_code == 403
    assert mongo.command(delete="note", deletes=[{"q": {"id": 2}, "limit": 0}])["n"] == 0


def test_rules_hold_through_postgresqls_protocol(server: Server) -> None:
    def connect(role: str, user: str) -> psycopg.Connection[Any]:
        return psycopg.connect(
            host="127.0.0.1", port=server.node[1], dbname="main", user=user, password=server.keys[role], autocommit=True
        )

    by_key = "SELECT title FROM note WHERE id = %s"
    with connect("admin", "admin") as admin, connect("member", "ada") as ada:
        for _ in range(8):
            assert admin.execute(by_key, [2], prepare=True).fetchall() == [("hidden",)]
            assert ada.execute(by_key, [2], prepare=True).fetchall() == []
            assert ada.execute("SELECT title FROM note WHERE id = 2").fetchall() == []
            assert ada.execute("UPDATE note SET title = 'x' WHERE id = %s", [2], prepare=True).rowcount == 0
        with admin.transaction():
            admin.execute("""SET LOCAL ROLE member; SET LOCAL request.jwt.claims = '{"sub": "ada"}'""")
            assert [admin.execute(by_key, [key], prepare=True).fetchall() for key in (1, 2)] == [[("1",)], []]
        assert admin.execute(by_key, [2], prepare=True).fetchall() == [("hidden",)]
        with pytest.raises(psycopg.errors.InsufficientPrivilege), ada.cursor().copy("COPY note TO STDOUT") as copy:
            list(copy)


def test_rules_hold_through_connect(server: Server) -> None:
    with (
        phantomdb.connect(address(server), key=server.keys["admin"]) as db,
        db.session(role="member", claims={"sub": "bob"}) as bob,
    ):
        assert ids(db, "SELECT id FROM note WHERE id = ?", 1) == [1]
        assert (ids(bob), ids(bob, "SELECT id FROM note WHERE id = ?", 1)) == ([2], [])
        assert bob.collection("note").count_documents({}) == 1
        assert bob.graphql("{ note { id } }").data == {"note": [{"id": 2}]}
        with bob.transaction() as transaction:
            assert ids(transaction) == [2]
        assert state_of(bob, "SET ROLE admin") == "42501"
        with bob.live("SELECT id FROM note ORDER BY id") as live:
            assert live.next(PATIENCE_S).rows == [(2,)]
            db.sql("UPDATE note SET owner = 'bob' WHERE id = 3")
            assert [step.row for step in live.next(PATIENCE_S).steps] == [(3,)]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("role", "wanted"), [("member", "other"), ("member", "admin"), ("reader", "member"), ("writer", "admin")]
)
def test_a_key_gets_no_role_that_it_is_no_member_of(server: Server, role: str, wanted: str) -> None:
    with phantomdb.connect(address(server), key=server.keys[role]) as db:
        assert error_of(lambda: db.session(role=wanted).sql("SELECT 1")).code == "insufficient_privilege"


def test_rules_hold_through_aio(server: Server) -> None:
    async def own() -> Any:
        async with (
            aio.connect(address(server), key=server.keys["admin"]) as db,
            db.session(role="member", claims={"sub": "bob"}) as bob,
        ):
            return (await bob.sql("SELECT id FROM note")).fetchall()

    assert asyncio.run(own()) == [(2,)]


def test_a_client_follows_changes_without_the_right_to_the_past(server: Server) -> None:
    with phantomdb.connect(address(server), key=server.keys["member"]) as ada, ada.changes(["note"]) as feed:
        server.db.sql("UPDATE note SET title = title || '!'")
        batch = feed.next(PATIENCE_S)
        assert [change.key for change in batch.changes] == [(1,), (3,)]
        assert error_of(ada.changes, ["note"], since=batch.timestamp).code == "insufficient_privilege"
