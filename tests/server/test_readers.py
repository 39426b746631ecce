"""A reader holds no lock of any kind, so no writer waits for one."""

from __future__ import annotations

from collections.abc import Callable

import httpx
import msgpack
import pytest

from phantomdb.core.storage.transactions import ISOLATIONS
from phantomdb.protocol import frames
from phantomdb.server.node.peer import Peer
from tests.support.server.protocols import Http, Node, Server, code_of
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

Serve = Callable[..., Server]
CHANGES = (
    "UPDATE item SET name = 'two'",
    "SELECT pg_advisory_xact_lock(7)",
    "ALTER TABLE item ADD n integer",
    "CREATE INDEX ON item (n)",
    "TRUNCATE item",
    "DROP TABLE item",
)


def change_all(server: Server) -> None:
    """A statement that had to wait for the reader would wait for ever."""
    sql = server.db.session().frontend("sql")
    sql.execute("SET statement_timeout = '30s'")
    for text in CHANGES:
        sql.execute(text)


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_reader_cannot_write_or_lock_after_any_attempt(serve: Serve, isolation: str) -> None:
    server = serve()
    reader = server.client(Node, "reader")
    reader.call("begin", isolation, 7, True)
    for text in ("SELECT * FROM item", "SELECT * FROM item WHERE id = 1", "LOCK item IN ACCESS SHARE MODE") * 2:
        reader.sql(text)
    reader.call("find", "item", {})
    reader.call("documents", "item", "find_one", [{"id": 1}], {})
    reader.call("graphql", "{ item { name } }")
    for text in (
        "SELECT * FROM item FOR UPDATE",
        "SELECT * FROM item FOR KEY SHARE",
        "LOCK item",
        "SELECT pg_advisory_lock(7)",
        "SELECT pg_try_advisory_xact_lock_shared(7)",
    ):
        assert code_of(reader.sql, text) == "insufficient_privilege"
    assert code_of(reader.call, "kv", "get_for_update", b"key", 1) == "insufficient_privilege"
    change_all(server)
    reader.call("commit")


def test_a_reader_at_read_committed_sees_each_commit(serve: Serve) -> None:
    server = serve()
    reader = server.client(Node, "reader")
    reader.sql("BEGIN ISOLATION LEVEL READ COMMITTED; LOCK item IN ACCESS SHARE MODE")
    server.db.sql("ALTER TABLE item ADD n integer DEFAULT 5")
    assert reader.sql("SELECT n FROM item")[2] == [[5]]
    reader.sql("COMMIT")


def test_a_stalled_reader_holds_no_admission_slot(serve: Serve) -> None:
    server = serve(threads=1)
    reader = server.client(Node, "reader")
    reader.socket.sendall(frames.message(msgpack.packb([1, "sql", "SELECT repeat('x', 9000000) FROM item", []])) * 5)
    until(lambda: any(isinstance(peer, Peer) and peer._is_stalled for peer in server.loop._peers.values()))
    assert not server.figure("requests_running")
    change_all(server)


def test_results_of_readers_displace_none_of_writers(serve: Serve) -> None:
    server = serve(results_max=4)
    text = "SELECT repeat('x', 1000) FROM generate_series(1, 1000000)"
    reader, writer = (server.client(Http, role).http for role in ("reader", "writer"))
    page = writer.post("/sql", json={"sql": text, "limit": 1}).json()["next"]
    for _ in range(6):
        assert reader.post("/sql", json={"sql": text, "limit": 1}).json()["next"]
    assert writer.get(page).status_code == 200

    def stream(client: httpx.Client) -> httpx.Response:
        return client.send(
            client.build_request(
                "POST", "/sql", json={"sql": text}, headers={"accept": "text/csv"}, timeout=PATIENCE_S
            ),
            stream=True,
        )

    streams = [*(stream(reader) for _ in range(4)), stream(writer)]
    assert [answer.status_code for answer in streams] == [200, 200, 200, 503, 200]
    server.client(Http).insert()
    for answer in streams:
        answer.close()
