"""The heartbeats of RFC 37, with and without encryption: a silent client loses its locks, and a live one nothing."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from typing import Any, NamedTuple

import pytest
import zmq
from msgspec import msgpack

import phantomdb
from phantomdb.protocol import curve, frames
from phantomdb.protocol.dealer import Dealer, SealedDealer
from phantomdb.server.node import peer
from phantomdb.server.node.loop import NodeServer
from tests.support.spies import calls_of
from tests.support.waiting import until

pytestmark = pytest.mark.slow
LOCK, GUARD_S = "SELECT pg_advisory_lock(1)", 60


class Served(NamedTuple):
    database: Any
    port: int
    key: bytes | None  # with which clients encrypt

    def is_locked(self) -> bool:
        return bool(self.database.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'").scalar())


@pytest.fixture(params=["NULL", "CURVE"])
def served(request: pytest.FixtureRequest) -> Iterator[Served]:
    secret = curve.new_key()
    with phantomdb.open(":memory:") as database, socket.create_server(("127.0.0.1", 0)) as listener:
        with closing(NodeServer(database, [listener], secret=secret)) as server:
            server.start()
            key = curve.public_key(secret) if request.param == "CURVE" else None
            yield Served(database, listener.getsockname()[1], key)


class Client:
    """Sends and answers no heartbeat by itself."""

    def __init__(self, served: Served, line: socket.socket) -> None:
        self.line, self.dealer = line, Dealer() if served.key is None else SealedDealer(served.key)
        for data in self.dealer.handshake():
            line.sendall(data) if data else self.dealer.received.feed(line.recv(1000))
        self.call("hello", {"version": 3})

    def call(self, *call: object) -> None:
        self.line.sendall(self.dealer.encoded([1, *call]))
        assert (body := self.receive()) is not None and msgpack.decode(body)[1] != "error"

    def framed(self, command: bytes) -> bytes:
        if isinstance(self.dealer, SealedDealer):
            return self.dealer.channel.sealed(command, is_command=True)
        return frames.command(command)

    def command(self, body: bytes) -> None:
        self.line.sendall(self.framed(body))

    def receive(self) -> bytes | None:
        """The body of the next command or message. None: the server has hung up."""
        while True:
            for _, body in self.dealer.received.bodies():
                if isinstance(self.dealer, SealedDealer):
                    return self.dealer.channel.opened(body)[1]
                if not body.startswith(frames.READY):
                    return body
            if not (data := self.line.recv(1000)):
                return None
            self.dealer.received.feed(data)


@pytest.fixture
def connect(served: Served) -> Iterator[Callable[[], Client]]:
    with ExitStack() as stack:
        yield lambda: Client(served, stack.enter_context(socket.create_connection(("127.0.0.1", served.port), GUARD_S)))


def test_a_pong_echoes_up_to_16_bytes_of_context(connect: Callable[[], Client]) -> None:
    client = connect()
    for context in (b"", b"abc", bytes(range(30))):
        client.command(frames.PLAIN_PING + context)
        assert client.receive() == frames.PONG + context[:16]


def test_a_plain_ping_is_answered_only_without_encryption(served: Served, connect: Callable[[], Client]) -> None:
    client = connect()
    client.line.sendall(frames.command(frames.PLAIN_PING))
    assert client.receive() == (frames.PONG if served.key is None else None)


def test_silence_after_a_ping_ends_the_session_if_that_has_a_time_to_live(
    served: Served, connect: Callable[[], Client]
) -> None:
    patient, silent = connect(), connect()
    patient.line.sendall(patient.framed(frames.PING + b"\0\1") + patient.framed(frames.PLAIN_PING))  # the last counts
    assert [patient.receive(), patient.receive()] == [frames.PONG] * 2
    silent.call("sql", LOCK)
    silent.command(frames.PING + b"\0\2")
    assert [silent.receive(), silent.receive()] == [frames.PONG, None]
    until(lambda: not served.is_locked())
    patient.call("timestamp")


def test_a_client_that_is_silent_after_a_call_is_asked_before_its_session_ends(connect: Callable[[], Client]) -> None:
    client = connect()
    client.line.sendall(client.framed(frames.PING + b"\0\1") + client.dealer.encoded([7, "timestamp"]))
    pong, *others = iter(client.receive, None)
    assert pong == frames.PONG and len(others) == 2 and frames.PLAIN_PING in others


def dealer_of(context: zmq.Context[Any], served: Served, **options: int) -> Any:
    dealer = context.socket(zmq.DEALER)
    for name, value in {"linger": 0, "rcvtimeo": GUARD_S * 1000, **options}.items():
        setattr(dealer, name, value)
    if served.key is not None:
        dealer.curve_publickey, dealer.curve_secretkey = zmq.curve_keypair()
        dealer.curve_serverkey = served.key
    dealer.connect(f"tcp://127.0.0.1:{served.port}")
    return dealer


@pytest.mark.heavy
def test_libzmq_keeps_its_connection_while_the_server_reads_no_further_calls(
    served: Served, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The pause outlasts both the client's timeout and the time to live of its PINGs."""
    monkeypatch.setattr(peer, "WAITING_BYTES", 1000)
    commands = calls_of(monkeypatch, peer.Peer, "send_command")
    served.database.sql(LOCK)
    options = {"heartbeat_ivl": 50, "heartbeat_timeout": 3000, "heartbeat_ttl": 3000}
    with zmq.Context() as context, dealer_of(context, served, **options) as dealer:
        dealer.send(msgpack.encode([0, "hello", {"version": 3}]))
        dealer.recv()
        until(lambda: commands)
        dealer.send(msgpack.encode([1, "sql", f"SET lock_timeout = '60s'; {LOCK}"]))
        for number in range(2, 5):
            dealer.send(msgpack.encode([number, "sql", "SELECT length(?)", ["x" * 2000]]))
        before = len(commands)
        until(lambda: len(commands) > before + 45)  # one in each tick of 0.1 s
        served.database.sql("SELECT pg_advisory_unlock(1)")
        assert [msgpack.decode(dealer.recv())[:2] for _ in range(4)] == [[number, "rows"] for number in range(1, 5)]


FREEZES = """
import sys, zmq
from msgspec import msgpack
dealer = zmq.Context().socket(zmq.DEALER)
dealer.heartbeat_ivl, dealer.heartbeat_ttl, dealer.heartbeat_timeout = 50, 1500, 60_000
if sys.argv[2]:
    dealer.curve_publickey, dealer.curve_secretkey = zmq.curve_keypair()
    dealer.curve_serverkey = bytes.fromhex(sys.argv[2])
dealer.connect(f"tcp://127.0.0.1:{sys.argv[1]}")
dealer.send(msgpack.encode([1, "hello", {"version": 3}]))
dealer.recv()
for line in sys.stdin:
    dealer.send(msgpack.encode([2, "sql", line]))
    print(msgpack.decode(dealer.recv())[1], flush=True)
"""


@pytest.mark.heavy
def test_a_frozen_client_of_libzmq_loses_its_lock(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    commands = calls_of(monkeypatch, peer.Peer, "send_command")
    command = [sys.executable, "-c", FREEZES, str(served.port), (served.key or b"").hex()]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        try:
            assert client.stdin is not None and client.stdout is not None
            until(lambda: commands)
            print(LOCK, file=client.stdin, flush=True)
            assert client.stdout.readline() == "rows\n" and served.is_locked()
            client.send_signal(signal.SIGSTOP)
            until(lambda: not served.is_locked())
        finally:
            client.kill()
