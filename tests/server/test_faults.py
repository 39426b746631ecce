"""A message that cannot be read gets an answer, and no fault ends a port."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import httpx
import msgpack
import pytest

from phantomdb.protocol import curve, frames
from phantomdb.protocol.link import Link
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.node import loop
from tests.support.server.protocols import CLIENTS, CLOSED, Lines, Mongo, Node, Server, code_of
from tests.support.waiting import until

pytestmark = pytest.mark.slow

Serve = Callable[..., Server]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("message", "number"),
    [
        (msgpack.packb([7, "sql", "SELECT ?", [msgpack.ExtType(2, bytes(8))]]), 7),
        (msgpack.packb([7, "kv", "get", msgpack.ExtType(99, b"")]), 7),  # begins on the fast path
        (msgpack.packb([1 << 40, "sql", "SELECT 1", []])[:-3], 1 << 40),
        (msgpack.packb([7, "sql", "SELECT 1", []]) + b"\0", 7),
        (b"\x92\x07\xa2\xff\xff", 7),
        (b"\x93\x07\xa2kv" + b"\x91" * 10_000 + b"\0", 7),
        (msgpack.packb([7]), 7),
        (msgpack.packb([7, 7]), 7),
        (msgpack.packb({"a": 1}), None),
        (b"\xc1", None),
        (b"\x90", None),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_an_unreadable_call_gets_an_error_in_its_turn(serve: Serve, message: bytes, number: int | None) -> None:
    """It is answered in its turn, and the connection keeps its transaction."""
    client = serve().client(Node)
    client.begin()
    before, after = (frames.message(msgpack.packb([each, "kv", "get", b"key"])) for each in (6, 8))
    client.socket.sendall(before + frames.message(message) + after)
    answers = [client.ask(b"") for _ in range(3)]
    assert [answer[:2] for answer in answers] == [[6, "done"], [number, "error"], [8, "done"]]
    assert (answers[1][2]["code"], answers[1][2]["state"]) == ("invalid_argument", 1)


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_call_that_is_too_large_gets_an_error_in_its_turn(serve: Serve, is_encrypted: bool) -> None:
    server = serve(body_bytes_max=1000)
    server.loop.secret = curve.new_key()
    with closing(Link(server.node, curve.public_key(server.loop.secret) if is_encrypted else None)) as link:
        link.send([1, "hello", {"version": 3, "key": server.keys["writer"]}])
        assert link.answer(1)[2]["message_bytes_max"] == 1000
        for number, size in enumerate((10, 1000, 3_000_000, 10), 2):
            link.send([number, "kv", "put", b"key", bytes(size)])
        answers = [link.answer(number) for number in range(2, 6)]
    assert [answer[1] for answer in answers] == ["done", "error", "error", "done"]
    assert answers[2][2]["code"] == "limit_exceeded" and "1,000 bytes" in answers[2][2]["message"]


def test_a_fault_of_a_plugin_ends_only_its_connection(serve: Serve, caplog: pytest.LogCaptureFixture) -> None:
    server = serve()
    client, other = server.client(Lines), server.client(Lines)
    client.begin()
    assert code_of(client.sql, "fault") == CLOSED
    until(lambda: not server.figure("transactions_open"))
    other.insert()
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [ZeroDivisionError]


def test_a_client_may_close_its_output_before_it_reads(serve: Serve) -> None:
    server = serve()
    with socket.create_connection(server.lines) as line, line.makefile("rb") as answers:
        line.sendall(f"{server.keys['reader']}\nSELECT pg_sleep(0.05)\n".encode())
        line.shutdown(socket.SHUT_WR)
        assert answers.read() == b"ok\nok\n"


def test_a_fault_in_the_loop_does_not_end_the_port(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    server = serve()
    faults, accept = [ZeroDivisionError()] * 3, server.loop._accept

    def failing(listener: socket.socket) -> None:
        if faults:
            raise faults.pop()
        accept(listener)

    monkeypatch.setattr(server.loop, "_accept", failing)
    for kind in CLIENTS:
        server.client(kind).read()
    assert not faults and httpx.get(f"{server.url}/health").status_code == 200


def test_a_server_with_a_full_disk_is_alive_but_not_ready(serve: Serve) -> None:
    server = serve()
    server.db.store.background.reserve.is_full = True
    answer = httpx.get(f"{server.url}/ready")
    assert (answer.status_code, answer.json()["error"]["code"]) == (503, "disk_full")
    assert httpx.get(f"{server.url}/health").status_code == 200
    server.db.store.background.reserve.is_full = False
    assert httpx.get(f"{server.url}/ready").json() == {"status": "ready"}


def test_health_tells_of_a_port_that_has_died(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    server = serve()
    client = server.client(Node)
    client.begin()
    monkeypatch.setattr(server.loop, "_accept", lambda _: 1 / 0)
    with socket.create_connection(server.node):
        until(lambda: httpx.get(f"{server.url}/health").status_code == 503)
    assert httpx.get(f"{server.url}/ready").json()["error"]["code"] == "port_died"
    until(lambda: not server.figure("transactions_open"))


def test_connections_without_a_login_are_limited(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    """A driver's monitor never logs in. The oldest of too many is closed."""
    monkeypatch.setattr(loop, "GUESTS_MAX", 2)
    server = serve()
    known, monitors = server.client(Mongo), [Mongo(server, "") for _ in range(3)]
    for monitor in monitors:
        monitor.command(hello=1)
    until(lambda: code_of(lambda: monitors[0].command(hello=1)) == CLOSED)
    monitors[2].command(hello=1)
    known.read()
    for monitor in monitors:
        monitor.close()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
def test_keys_that_root_adds_belong_to_the_folders_owner(tmp_path: Path) -> None:
    os.chown(tmp_path, 4321, 4321)
    keys.add(tmp_path, "web", Role.READER)
    assert (tmp_path / keys.FILE_NAME).stat().st_uid == 4321
