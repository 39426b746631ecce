"""Every protocol passes the same admission: keys, roles, limits, time-outs, log and counters."""

from __future__ import annotations

import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.core.errors import LimitExceeded
from phantomdb.protocol.errors import Overloaded
from phantomdb.server import keys
from phantomdb.server.admission.slots import AdmissionSlot
from tests.support.server.protocols import (
    CLIENTS,
    CLOSED,
    Client,
    Flight,
    Http,
    Lines,
    Mongo,
    Node,
    Postgres,
    Server,
    WebSocket,
    code_of,
)
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

Serve = Callable[..., Server]
each_protocol = pytest.mark.parametrize("kind", CLIENTS, ids=lambda kind: kind.protocol)
with_transactions = pytest.mark.parametrize(
    "kind", [kind for kind in CLIENTS if kind.has_transactions], ids=lambda kind: kind.protocol
)


def refusal_of(kind: type[Client], code: str) -> str:
    """The server cannot write an error in a plug-in's protocol, so it closes the connection."""
    return CLOSED if kind is Lines else code


def occupy(server: Server, *, is_reader: bool = False) -> list[AdmissionSlot]:
    """Takes all slots that such callers can get."""
    slots = []
    for all_of in server.admission.all_slots:
        while len(slots) < 100 and (slot := AdmissionSlot(all_of, is_reader)).try_start():
            slots.append(slot)
    return slots


def count(server: Server, table: str = "item") -> int:
    return int(server.db.sql(f"SELECT count(*) FROM {table}").scalar())


# -------------------------------------------------------------------- keys and roles


@each_protocol
def test_each_protocol_checks_keys_and_roles(serve: Serve, kind: type[Client]) -> None:
    server = serve()
    for wrong in ("", "nonsense", server.keys["writer"][:-4] + "AAAA"):
        assert code_of(server.client, kind, "", wrong) == "unauthorized"
    reader = server.client(kind, "reader")
    reader.read()
    assert code_of(reader.insert) != "ok" and count(server) == 1
    server.client(kind).insert()
    assert count(server) == 2


@pytest.mark.heavy
@each_protocol
def test_a_removed_key_ends_its_statement(serve: Serve, kind: type[Client], pool: ThreadPoolExecutor) -> None:
    server = serve()
    running = pool.submit(code_of, server.client(kind).insert, "slow")
    until(lambda: server.figure("requests_running"))
    keys.remove(server.folder, "writer")
    assert running.result(PATIENCE_S) != "ok"
    until(lambda: not server.figure("requests_running"))
    assert count(server, "slow") == 0
    server.client(kind, "admin").insert()


def test_a_removed_key_ends_the_read_of_a_cursor(serve: Serve, pool: ThreadPoolExecutor) -> None:
    """The first documents match at once, and each further one takes long not to match."""
    server = serve()
    server.db.collection("long").insert_many({"_id": n, "n": 0 if n < 3000 else 500_000} for n in range(20_000))
    client = server.client(Mongo)
    total = {"$reduce": {"input": {"$range": [0, "$n"]}, "initialValue": 0, "in": {"$add": ["$$value", 1]}}}
    cursor = client.command(find="long", filter={"$expr": {"$eq": [total, 0]}}, batchSize=1)["cursor"]["id"]
    running = pool.submit(code_of, lambda: client.command(getMore=cursor, collection="long"))
    until(lambda: server.figure("requests_running"))
    keys.remove(server.folder, "writer")
    assert running.result(PATIENCE_S) == CLOSED
    until(lambda: not server.figure("requests_running"))


@pytest.mark.heavy
@each_protocol
def test_a_removed_key_ends_a_request_that_waits_for_its_slot(
    serve: Serve, kind: type[Client], pool: ThreadPoolExecutor
) -> None:
    server = serve(threads=1)
    client = server.client(kind)
    until(lambda: not server.figure("requests_running"))
    occupy(server)
    waiting = pool.submit(code_of, client.insert)
    until(lambda: server.figure("requests_waiting"))
    keys.remove(server.folder, "writer")
    assert waiting.result(PATIENCE_S) != "ok"
    until(lambda: not server.figure("requests_waiting"))


@pytest.mark.heavy
@with_transactions
def test_a_removed_key_ends_its_idle_transaction(serve: Serve, kind: type[Client]) -> None:
    server = serve()
    client = server.client(kind)
    client.begin()
    client.insert("locked")
    assert server.db.sql("SELECT pg_try_advisory_xact_lock(1)").scalar() is False
    keys.remove(server.folder, "writer")
    until(lambda: server.db.sql("SELECT pg_try_advisory_xact_lock(1)").scalar())
    until(lambda: not server.figure("transactions_open"))
    assert code_of(client.commit) != "ok" and count(server, "locked") == 0


@pytest.mark.heavy
@each_protocol
@pytest.mark.parametrize("how", ["removed", "deleted", "unreadable"])
def test_without_its_keys_a_server_opens_to_nobody(serve: Serve, kind: type[Client], how: str) -> None:
    server = serve()
    client, file = server.client(kind), server.folder / keys.FILE_NAME
    saved = file.read_bytes()
    for name in server.keys:
        keys.remove(server.folder, name)
    if how != "removed":
        file.unlink()
    if how == "unreadable":
        file.mkdir()  # not even root can read that
    assert code_of(client.read) != "ok"
    for key in ("", server.keys["reader"]):
        assert code_of(server.client, kind, "", key) != "ok"
    if how == "unreadable":
        file.rmdir()
    file.write_bytes(saved)
    server.client(kind).read()


# -------------------------------------------------------------------- limits


@pytest.mark.heavy
@each_protocol
def test_requests_beyond_threads_and_queue_are_refused(
    serve: Serve, kind: type[Client], pool: ThreadPoolExecutor
) -> None:
    server = serve(threads=1, queue=1)
    first, second = server.client(kind), server.client(kind)
    until(lambda: not server.figure("requests_running"))
    (slot,) = occupy(server)
    waiting = pool.submit(code_of, first.insert)
    until(lambda: server.figure("requests_waiting") == 1)
    assert code_of(second.insert) == refusal_of(kind, "overloaded")
    assert not waiting.done()
    slot.end()
    assert waiting.result(PATIENCE_S) == "ok" and count(server) == 2


@pytest.mark.heavy
@each_protocol
def test_the_time_limit_stops_a_statement(serve: Serve, kind: type[Client]) -> None:
    server = serve(request_timeout_s=0.3)
    client = server.client(kind)
    assert code_of(client.insert, "slow") == "statement_timeout"
    until(lambda: not server.figure("requests_running"))
    assert count(server, "slow") == 0


def test_each_call_of_flight_is_a_connection(serve: Serve, pool: ThreadPoolExecutor) -> None:
    server = serve(connections_max=2)
    client, other = server.client(Flight), server.client(Flight, "admin")
    for _ in range(2):
        pool.submit(code_of, client.insert, "slow")
    until(lambda: server.figure("requests_running") == 2)
    assert code_of(other.read) == "overloaded"
    keys.remove(server.folder, "writer")
    until(lambda: code_of(other.read) == "ok")


@pytest.mark.heavy
@pytest.mark.parametrize("kind", [kind for kind in CLIENTS if kind is not Flight], ids=lambda kind: kind.protocol)
def test_connections_beyond_the_limit_are_refused(serve: Serve, kind: type[Client]) -> None:
    server = serve(connections_max=4)
    clients = []
    with pytest.raises(Exception, match=r"overloaded|503"):
        for _ in range(5):
            clients.append(server.client(kind))
    assert len(clients) >= 3
    clients.pop().close()
    clients.pop().close()
    until(lambda: code_of(server.client, Http if kind is WebSocket else kind) == "ok")


@pytest.mark.heavy
@each_protocol
def test_a_message_beyond_the_limit_is_refused(serve: Serve, kind: type[Client]) -> None:
    server = serve(body_bytes_max=2000)
    for size in (2000, 300_000):
        client = server.client(kind)
        for _ in range(5):  # a known statement takes another way
            client.insert("item", "x" * 1500)
        code = code_of(client.insert, "item", "x" * size)
        assert code in ("too_large", "limit_exceeded") or (code == CLOSED and kind in (Lines, WebSocket))
    assert count(server) == 11


@pytest.mark.heavy
@with_transactions
def test_transactions_beyond_the_limit_are_refused(serve: Serve, kind: type[Client]) -> None:
    server = serve(transactions_max=2)
    first, second, third = (server.client(kind) for _ in range(3))
    first.begin()
    second.begin()
    assert code_of(third.begin) == refusal_of(kind, "overloaded")
    until(lambda: server.figure("transactions_open") == 2)
    server.client(kind).insert()
    first.commit()
    server.client(kind).begin()


def test_a_text_that_has_committed_is_not_to_be_sent_again(serve: Serve) -> None:
    server = serve(transactions_max=1)
    server.client(Node).begin()
    with phantomdb.connect(f"phantomdb://127.0.0.1:{server.node[1]}", key=server.keys["admin"]) as db:
        db.sql("CREATE TABLE once (n integer)")
        with pytest.raises(Overloaded):
            db.sql("BEGIN; INSERT INTO once VALUES (1)")
        with pytest.raises(LimitExceeded, match="has committed"):
            db.sql("BEGIN; INSERT INTO once VALUES (2); COMMIT; BEGIN")
        with pytest.raises(Overloaded):
            db.sql("BEGIN")
        assert db.sql("TABLE once").fetchall() == [(2,)]


def test_the_transaction_limit_is_shared_by_all_protocols(serve: Serve) -> None:
    server = serve(transactions_max=2)
    server.client(Node).begin()
    server.client(Mongo).begin()
    assert code_of(server.client(Http).begin) == "overloaded"


@pytest.mark.heavy
@pytest.mark.parametrize("kind", [Node, Mongo, Postgres], ids=lambda kind: kind.protocol)
def test_by_default_a_program_has_none_of_the_limits_of_http(
    serve: Serve, kind: type[Client], pool: ThreadPoolExecutor
) -> None:
    server = serve()
    limits = server.admission.programs
    assert (limits.queue, limits.request_timeout_s, limits.message_bytes) == (None, None, None)
    clients = [server.client(kind) for _ in range(210)]
    for client in clients[:20]:
        pool.submit(code_of, client.insert, "slow")
    until(lambda: server.figure("requests_running") == 20)
    for client in clients[20:]:
        client.begin()
    for client in clients[:20]:
        client.socket.shutdown(2)
    server.client(Http).insert()


# -------------------------------------------------------------------- nobody holds up the others


@pytest.mark.heavy
@each_protocol
@pytest.mark.parametrize("holding", [Http, Node], ids=lambda kind: kind.protocol)
def test_waiters_for_a_lock_leave_its_holder_a_slot(
    serve: Serve, kind: type[Client], holding: type[Client], pool: ThreadPoolExecutor
) -> None:
    server = serve(threads=1, results_max=2)
    holder, clients = server.client(holding), [server.client(kind) for _ in range(5)]
    holder.begin()
    holder.insert("locked")
    waiters = [pool.submit(code_of, client.insert, "locked") for client in clients]
    until(lambda: server.figure("requests_blocked") == 5)
    holder.read()
    holder.commit()
    assert [waiter.result(PATIENCE_S) for waiter in waiters] == ["ok"] * 5


@pytest.mark.heavy
@pytest.mark.parametrize("kind", [Http, Node, Postgres, Lines, Flight], ids=lambda kind: kind.protocol)
def test_a_full_queue_does_not_refuse_a_transaction(serve: Serve, kind: type[Client], pool: ThreadPoolExecutor) -> None:
    server = serve(threads=1, queue=0)
    client = server.client(kind)
    client.begin()
    until(lambda: not server.figure("requests_running"))
    (slot,) = occupy(server)
    waiting = pool.submit(code_of, client.insert)
    until(lambda: server.figure("requests_waiting"))
    slot.end()
    assert waiting.result(PATIENCE_S) == "ok"


@pytest.mark.heavy
@each_protocol
@pytest.mark.parametrize("options", [{}, {"threads": 1, "queue": 1}], ids=["default", "given"])
def test_readers_take_neither_all_slots_nor_the_queue(
    serve: Serve, kind: type[Client], options: dict[str, int], pool: ThreadPoolExecutor
) -> None:
    server = serve(**options)
    reader = server.client(kind, "reader")
    until(lambda: not server.figure("requests_running"))
    slots = occupy(server, is_reader=True)
    waiting = pool.submit(code_of, reader.read)
    until(lambda: server.figure("requests_waiting"))
    server.client(kind).insert()
    assert not waiting.done()
    for slot in slots:
        slot.end()
    assert waiting.result(PATIENCE_S) == "ok"


@pytest.mark.heavy
@with_transactions
def test_readers_do_not_take_all_transactions(serve: Serve, kind: type[Client]) -> None:
    server = serve(transactions_max=4)
    assert [code_of(server.client(kind, "reader").begin) == "ok" for _ in range(4)] == [True, True, True, False]
    writer = server.client(kind)
    writer.begin()
    writer.insert()
    writer.commit()


@pytest.mark.heavy
@each_protocol
def test_readers_do_not_take_all_connections(serve: Serve, kind: type[Client]) -> None:
    server = serve(connections_max=8)
    for _ in range(7):
        code_of(server.client, kind, "reader")
    server.client(kind).insert()


# -------------------------------------------------------------------- log and counters


@pytest.mark.heavy
@each_protocol
def test_requests_are_logged_and_counted_without_secrets(
    serve: Serve, kind: type[Client], caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "phantomdb.server")
    server = serve()
    labels = {"method": "POST"} if kind is Http else {"protocol": kind.protocol}
    client = server.client(kind, "reader")
    before = server.figure("requests_total", **labels)
    for _ in range(3):
        client.read()
    assert code_of(client.insert, "item", "a secret") != "ok"
    until(lambda: server.figure("requests_total", **labels) == before + 3 * kind.requests_per_read + 1)
    timed = 2 if kind.protocol in ("postgres", "phantomdb") else 4  # a repeated read needs no thread, and is not timed
    assert server.figure("request_seconds_count", **({"route": "/sql"} if kind is Http else labels)) >= timed
    lines = [vars(record)["facts"] for record in caplog.records if hasattr(record, "facts")]
    own = [line for line in lines if line.get("protocol", "http") == kind.protocol and line["caller"] == "reader"]
    assert own and all(line["client"] == "127.0.0.1" for line in own)
    assert kind is Lines or any(line["status"] not in ("ok", 200) for line in own)
    assert "a secret" not in str(lines) and server.keys["reader"] not in str(lines)


def test_quick_calls_are_counted(serve: Serve) -> None:
    server = serve()
    client = server.client(Node)
    for _ in range(5):
        client.call("kv", "get", b"key")
    assert server.figure("requests_total", protocol="phantomdb", route="fast") == 5
    client.call("kv", "get", b"key")
    client.close()
    until(lambda: not server.figure("clients_connected"))
    assert server.figure("requests_total", protocol="phantomdb", route="fast") == 6


def test_names_that_clients_invent_are_not_in_the_metrics(serve: Serve) -> None:
    server = serve()
    assert code_of(server.client(Node).call, "invented") == "invalid_argument"
    assert code_of(lambda: server.client(Mongo).command(invented=1)) != "ok"
    assert server.figure("requests_total", route="other") == 2


@pytest.mark.heavy
@pytest.mark.parametrize("kind", [Http, Node, Postgres, Flight], ids=lambda kind: kind.protocol)
def test_a_budget_of_memory_holds_for_each_protocol(serve: Serve, kind: type[Client]) -> None:
    client = serve(request_memory_bytes=32 << 20).client(kind)
    client.insert()
    text = "UPDATE item SET name = md5(repeat(name || random(), {}))"
    assert code_of(client.sql, text.format(10_000_000)) in ("memory_budget_exceeded", "53200")
    client.sql(text.format(10))
