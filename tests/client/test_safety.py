"""Who may talk to a server, and how: encryption, keys, and what strangers can take of it."""

from __future__ import annotations

import errno
import select
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

import msgpack
import pytest
import zmq

import phantomdb
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.errors import Unauthorized
from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol import curve, frames, link, transport, values
from phantomdb.protocol.link import Link
from phantomdb.protocol.servers import Server, Servers, Target
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server._ext import STRANGER_BYTES_MAX, Sender
from phantomdb.server.node import gate, loop, server_state
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.node.peer import UNREAD_BYTES, WAITING_BYTES, Peer
from tests.support.waiting import until

ANSWERS_BYTES = 1 << 21  # more than are written at a time
NEAR, FAR = "127.0.0.1", "127.0.0.2"  # the second one counts as another machine


class Served:
    """A database with a port for this machine, and one that stands for those to other machines."""

    def __init__(self, folder: Path, near: socket.socket, far: socket.socket) -> None:
        self.folder, self.near, self.far = folder, near.getsockname(), far.getsockname()
        self.server: NodeServer
        self.secret = curve.new_key()
        self.public = curve.public_key(self.secret)

    def connect(self, address: Any, key: str = "", public: bytes | None = None) -> RemoteDatabase:
        return RemoteDatabase(Target(Servers([Server(address, public)]), "test", key))


@pytest.fixture
def served(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Served]:
    monkeypatch.setattr(gate, "is_remote", lambda connection: connection.getsockname()[0] == FAR)
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        listeners = [stack.enter_context(socket.create_server((host, 0))) for host in (NEAR, FAR)]
        served = Served(tmp_path, *listeners)
        server = NodeServer(database, listeners, keys.KeyRing(tmp_path / keys.FILE_NAME), served.secret)
        served.server = server
        server.start()
        stack.callback(server.close)
        yield served


# -------------------------------------------------------------------- encryption


@pytest.mark.slow
def test_another_machine_comes_encrypted_and_with_a_key(served: Served) -> None:
    key = keys.add(served.folder, "shop", Role.WRITER)
    with pytest.raises(Unauthorized, match="encrypted"):
        served.connect(served.far, key)
    with pytest.raises(curve.WrongServerKey):
        served.connect(served.far, key, curve.public_key(curve.new_key()))
    for wrong in ("", key[:-1] + "_"):
        with pytest.raises(Unauthorized):
            served.connect(served.far, wrong, served.public)
    with served.connect(served.far, key, served.public) as db:
        assert db.sql("SELECT repeat('a', 100000)").fetchall() == [("a" * 100_000,)]
        assert db.sql("SELECT length(?)", ["b" * 1_000_000]).fetchall() == [(1_000_000,)]
    with served.connect(served.near, key, served.public) as db:
        assert db.sql("SELECT 1").fetchall() == [(1,)]


def test_a_client_sends_nothing_to_another_machine_that_is_not_encrypted(monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever answers there: it might pretend to be the server, and ask for the key."""
    monkeypatch.setattr(transport, "is_remote", lambda connection: True)
    with socket.create_server((NEAR, 0)) as listener:
        with pytest.raises(Unauthorized, match="encrypted"):
            phantomdb.connect(f"phantomdb://KEY@{NEAR}:{listener.getsockname()[1]}")
        stranger, _ = listener.accept()
        with stranger:
            assert stranger.recv(100) == b""


def test_without_any_key_other_machines_stay_out(served: Served) -> None:
    with served.connect(served.near) as db:
        db.sql("SELECT 1")
    with pytest.raises(Unauthorized, match="only serves its own user"):
        served.connect(served.far, "", served.public)


@pytest.mark.slow
def test_a_renewed_key_counts_for_the_next_connection(served: Served) -> None:
    old = keys.add(served.folder, "shop", Role.WRITER)
    with served.connect(served.far, old, served.public) as db:
        db.sql("SELECT 1")
        keys.remove(served.folder, "shop")
        new = keys.add(served.folder, "shop", Role.WRITER)
        with pytest.raises(Unauthorized, match="was removed"):
            db.sql("SELECT 1")
    with pytest.raises(Unauthorized, match="was removed"):
        served.connect(served.far, old, served.public)
    served.connect(served.far, new, served.public).close()


def test_an_eavesdropper_learns_nothing_and_changes_nothing(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    key = keys.add(served.folder, "shop", Role.WRITER)
    sent: list[bytes] = []
    real = transport.Transport.put
    monkeypatch.setattr(transport.Transport, "put", lambda line, data: (sent.append(data), real(line, data))[1])
    with served.connect(served.far, key, served.public) as db:
        db.sql("SELECT 'a secret'")
        assert key.encode() not in b"".join(sent) and b"a secret" not in b"".join(sent)
        for change in (0, 1):
            before, last = db._connection().transport, sent[-1]
            assert before is not None
            before.socket.sendall(last[:-1] + bytes([last[-1] ^ change]))
            assert db.sql("SELECT 1").fetchall() == [(1,)]
            assert db._connection().transport is not before, "the server has hung up, and the client came anew"


@pytest.mark.skipif(not zmq.has("curve"), reason="this libzmq was built without it")
def test_libzmq_completes_the_encrypted_handshake(served: Served) -> None:
    key = keys.add(served.folder, "shop", Role.WRITER)
    with zmq.Context() as context, context.socket(zmq.DEALER) as dealer:
        dealer.linger, dealer.rcvtimeo = 0, 10_000
        dealer.curve_publickey, dealer.curve_secretkey = zmq.curve_keypair()
        dealer.curve_serverkey = served.public
        dealer.setsockopt(zmq.HEARTBEAT_IVL, 20)
        dealer.setsockopt(zmq.HEARTBEAT_TIMEOUT, 10_000)  # not those 20 ms: the machine may be busy
        dealer.connect(f"tcp://{served.far[0]}:{served.far[1]}")
        dealer.send(msgpack.packb([1, "hello", {"version": 3, "key": key}]))
        assert msgpack.unpackb(dealer.recv())[1] == "done"
        time.sleep(0.1)  # PING and PONG
        for size in (1, 300, 100_000):
            dealer.send(msgpack.packb([2, "sql", "SELECT ?", ["x" * size]]))
            assert msgpack.unpackb(dealer.recv())[4] == [["x" * size]]


def test_what_is_no_handshake_ends_the_connection(served: Served) -> None:
    for beginning in (b"", curve.Client(served.public).hello()):
        for command in (b"", b"\x05HELLO", b"\x08INITIATE" + bytes(300), bytes(200)):
            with closing(socket.create_connection(served.far, 10)) as line:
                line.sendall(frames.greeting(b"CURVE") + beginning + frames.command(command))
                received = b""
                while data := line.recv(1 << 16):
                    received += data
                assert received.endswith(curve.Server(served.secret).refusal())


SERVE = """
import sys
from pathlib import Path
from phantomdb.server import ServerOptions, run
from phantomdb.server.node import gate
run.is_loopback = lambda host: host != "127.0.0.2"           # stands for another machine
gate.is_remote = lambda connection: not run.is_loopback(connection.getsockname()[0])
run.serve(Path(sys.argv[1]), "127.0.0.2", 0, ServerOptions(), node_port=0, started=lambda url: print(url, flush=True))
"""


@pytest.mark.slow
@pytest.mark.heavy
def test_a_server_for_other_machines_tells_its_url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link, "CONNECT_TIMEOUT_S", 120.0)  # it tells them before it has loaded all that it needs
    key = keys.add(tmp_path, "shop", Role.WRITER)
    seen = []
    for _ in range(2):
        command = [sys.executable, "-c", SERVE, str(tmp_path)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server, ExitStack() as stack:
            stack.callback(server.terminate)  # whatever fails here, else its end is waited for for ever
            assert server.stdout is not None
            server.stdout.readline()  # that of HTTP
            url = server.stdout.readline().strip()
            assert url.startswith("phantomdb://KEY@127.0.0.2:")
            with phantomdb.connect(url.replace("KEY", key)) as db:
                assert db.sql("SELECT 1").fetchall() == [(1,)]
            with pytest.raises(Unauthorized, match="encrypted"):
                phantomdb.connect(url.replace("KEY", key).partition("?")[0])
        seen.append(url.partition("?")[2])
    assert seen[0] == seen[1], "the server keeps its key"
    assert (tmp_path / gate.SECRET_FILE).stat().st_mode & 0o777 == 0o600
    (tmp_path / gate.SECRET_FILE).write_text("nonsense")
    with pytest.raises(CorruptionError, match="remove the file"):
        gate.secret_of(tmp_path / gate.SECRET_FILE)


def test_a_servers_key_is_written_as_text_and_read_back() -> None:
    key = curve.new_key()
    assert curve.read(curve.written(key)) == key
    for text in ("", "abc", curve.written(key) + "a", "ä" * 43):
        with pytest.raises(phantomdb.PhantomError, match="not a server's key"):
            curve.read(text)


# -------------------------------------------------------------------- strangers


def is_ended(line: socket.socket) -> bool:
    """Whether the server has hung up, after what it had to say."""
    try:
        while line.recv(1 << 16):
            pass
    except TimeoutError:
        return False
    except ConnectionError:
        pass
    return True


def test_a_large_message_is_refused_before_hello_and_accepted_after_it(served: Served) -> None:
    line = Link(served.near)
    line.send([0, "hello", {"version": 3, "key": "x" * STRANGER_BYTES_MAX}])
    assert line.answer(0)[2]["code"] == "limit_exceeded"
    line.send([1, "hello", {"version": 3}])
    assert line.answer(1)[1] == "done"
    line.send([2, "sql", "SELECT length(?)", ["x" * STRANGER_BYTES_MAX]])
    assert line.answer(2)[4] == [(STRANGER_BYTES_MAX,)]
    line.close()


def test_a_connection_without_hello_is_closed_after_a_timeout(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    with served.connect(served.near) as db:
        monkeypatch.setattr(server_state, "STRANGER_S", 0.2)
        for beginning in (b"", frames.greeting(), frames.greeting() + frames.ready(b"DEALER"), b"\0"):
            with closing(socket.create_connection(served.near, 120)) as line:
                with suppress(ConnectionError):  # after a pause of the machine it is gone already
                    line.sendall(beginning)
                assert is_ended(line)
        assert db._connection().transport is not None
        before = db._connection().transport
        db.sql("SELECT 1")
        assert db._connection().transport is before, "who has said hello may be silent"


def test_strangers_beyond_the_limit_displace_the_oldest(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loop, "STRANGERS_MAX", 3)
    with served.connect(served.near) as db, ExitStack() as stack:
        lines = [stack.enter_context(closing(socket.create_connection(served.near, 10))) for _ in range(5)]
        assert is_ended(lines[0]) and is_ended(lines[1])
        db.sql("SELECT 1")
        served.connect(served.near).close()  # somebody new gets in all the same
        lines[-1].settimeout(0.05)
        assert not is_ended(lines[-1])


def test_calls_before_hello_are_unauthorized(served: Served) -> None:
    with served.connect(served.near) as db:
        db.kv.put(b"key", b"secret")
    for line in (Link(served.near), Link(served.far, served.public)):
        for name, *arguments in (("kv", "get", b"key"), ("kv", "scan"), ("kv", "snapshot", None), ("sql", "SELECT 1")):
            line.send([1, name, *arguments])
            assert line.answer(1)[2]["code"] == Unauthorized.code
        line.close()


def test_a_second_hello_on_a_connection_is_refused(served: Served) -> None:
    line = Link(served.near)
    for number, status in ((1, "done"), (2, "error")):
        line.send([number, "hello", {"version": 3, "session": bytes(15) + bytes((number,))}])
        assert line.answer(number)[1] == status
    assert len(served.server.sessions._holders) == 1
    line.close()


def extension(code: int, data: bytes) -> bytes:
    return b"\xc9" + len(data).to_bytes(4, "big") + bytes((code,)) + data


def nested_objects(size: int) -> bytes:
    """Objects in lists in objects, each of which would be allowed."""
    data = b"\xc0"
    while len(data) < size:
        data = extension(values.OBJECT, b"\x91" * 490 + data)
    return data


@pytest.mark.parametrize(
    "damaged",
    [
        extension(values.OBJECT_ID, b"abc"),
        extension(values.BSON, b"xx"),
        extension(values.BSON, b"\xff\xff\xff\x7f" + bytes(100)),
        extension(values.OBJECT, values.packed(["IndexModel", {"keys": 5}])),
        nested_objects(60_000),
    ],
)
def test_a_damaged_value_gets_an_error(served: Served, damaged: bytes) -> None:
    with served.connect(served.near) as db:
        with closing(Link(served.near)) as line:
            line.socket.sendall(frames.message(b"\x93\x01\xa1x" + damaged))
            assert line.answer(1)[2]["code"] == InvalidArgument.code
        assert served.server._thread is not None and served.server._thread.is_alive()
        db.sql("SELECT 1")


# -------------------------------------------------------------------- those who are let in


@pytest.mark.slow
def test_unsent_answers_stay_bounded_while_a_client_does_not_read(served: Served) -> None:
    """It sends many calls at once; their answers are large."""
    count, size = 300, 1 << 20
    line = Link(served.near)
    line.send([0, "hello", {"version": 3}])
    assert line.answer(0)[1] == "done"
    (peer,) = served.server._peers.values()
    for number in range(1, count + 1):
        line.send([number, "sql", "SELECT repeat('x', ?)", [size]])
    assert isinstance(peer, Peer)
    until(lambda: len(peer._unsent) > UNREAD_BYTES and len(peer._waiting) > count // 2)
    assert len(peer._unsent) <= UNREAD_BYTES + 2 * size
    for number in range(1, count + 1):
        assert len(line.answer(number)[4][0][0]) == size
    line.close()


@pytest.mark.slow
@pytest.mark.parametrize("is_sealed", [False, True])
def test_a_client_that_does_not_read_gets_no_fast_answers(served: Served, is_sealed: bool) -> None:
    """Its calls are a few bytes each, and their answers are large."""
    count, size = 9000, 4000
    with served.connect(served.near) as db:
        db.kv.put(b"key", bytes(size))
    line = Link(served.near, served.public) if is_sealed else Link(served.near)
    line.send([0, "hello", {"version": 3}])
    assert line.answer(0)[1] == "done"
    *_, peer = served.server._peers.values()
    assert isinstance(peer, Peer)
    calls = [values.packed([number, "kv", "get", b"key"]) for number in range(1, count + 1)]
    line.socket.sendall(b"".join(map(line.transport.dealer.channel.sealed if is_sealed else frames.message, calls)))
    time.sleep(0.5)
    assert len(peer._unsent) <= UNREAD_BYTES + ANSWERS_BYTES
    for number in range(1, count + 1):
        assert len(line.answer(number)[2]) == size
    line.close()


def test_the_sender_still_watches_for_writes_when_data_is_queued_during_a_flush() -> None:
    """The loop's thread has sent all there was, and another one puts an answer before the loop is told."""
    ours, theirs = socket.socketpair()

    class Loop:
        wants = False
        threads: list[threading.Thread] = []

        def watch(self, connection: socket.socket, *, reads: bool, writes: bool) -> None:
            if not writes:
                self.threads.append(threading.Thread(target=sender.send_bytes, args=(bytes(10 << 20),)))
                self.threads[-1].start()
                self.threads[-1].join(0.2)
            self.wants = writes

    with ours, theirs:
        ours.setblocking(False)
        told: Any = Loop()
        sender = Sender(told, ours)
        sender.send_bytes(bytes(10 << 20))
        while not told.threads:
            theirs.recv(1 << 20)
            with suppress(BlockingIOError):
                sender.flush()
        told.threads[0].join()
        assert sender.has_unsent and told.wants


def test_a_disconnect_releases_locks_even_if_cleanup_fails(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk is full, say, when its files are closed."""
    failed = threading.Event()

    def close_files(_calls: Calls) -> None:
        failed.set()
        raise OSError("No space left on device")

    monkeypatch.setattr(Calls, "close_files", close_files)
    with served.connect(served.near) as db:
        with served.connect(served.near) as other:
            other.sql("BEGIN")
            other.sql("SELECT pg_advisory_xact_lock(1)")
        assert failed.wait(120)
        db.sql("SET lock_timeout = '60s'")
        db.sql("SELECT pg_advisory_lock(1)")
        until(lambda: len(served.server.sessions._holders) == 1)


def test_cached_texts_downloads_and_cancellations_of_a_connection_are_bounded(served: Served) -> None:
    line = Link(served.near)
    line.send([0, "hello", {"version": 3}])
    assert line.answer(0)[1] == "done"
    for length, is_kept in ((10, True), (1 << 15, False)):
        line.send([1, "sql", f"SELECT '{'x' * length}'"])
        assert (line.answer(1)[10] is not None) is is_kept
    line.send([2, "upload", None, b"data"])
    file = line.answer(2)[2]
    for size in (-1, 0, 1 << 50, None, 1.5):
        line.send([3, "download", file, size])
        assert line.answer(3)[2]["code"] == InvalidArgument.code
    *_, peer = served.server._peers.values()
    assert isinstance(peer, Peer)
    with served.connect(served.near) as holder:
        holder.sql("SELECT pg_advisory_lock(1)")
        line.send([4, "sql", "SELECT pg_advisory_lock(1)"])
        line.send([5, "sql", "SELECT pg_sleep(60)"])
        for _ in range(100):
            line.send([0, "cancel", 5])
        line.send([6, "sql", "SELECT 1"])  # when it waits, too, all before it was read
        until(lambda: len(peer._waiting) == 2)
        assert peer._cancelled == [5]
    assert [line.answer(number)[1] for number in (4, 5, 6)] == ["rows", "error", "rows"]
    assert not peer._cancelled
    line.close()


@pytest.mark.slow
def test_a_client_that_sends_too_much_at_once_waits(served: Served) -> None:
    """One call waits for a lock, and those behind it are large."""
    count, text = 100, "x" * (4 << 20)
    with served.connect(served.near) as db:
        db.sql("SELECT pg_advisory_lock(1)")
        line = Link(served.near)
        line.send([0, "hello", {"version": 3}])
        assert line.answer(0)[1] == "done"
        line.clear_timeout()
        *_, peer = served.server._peers.values()
        line.send([1, "sql", "SELECT pg_advisory_lock(1)"])

        def send() -> None:
            for number in range(2, count):
                line.send([number, "sql", "SELECT length(?)", [text]])
                while line.transport.unsent:  # send() keeps what the socket does not take at once
                    select.select([], [line.socket], [])
                    line.transport.flush()

        sender = threading.Thread(target=send)
        sender.start()
        assert isinstance(peer, Peer)
        until(lambda: peer.is_paused)
        assert sender.is_alive(), "the rest stays with the client"
        assert peer._waiting_bytes <= WAITING_BYTES + 2 * len(text)
        db.sql("SELECT pg_advisory_unlock(1)")
        sender.join()
        for number in range(1, count):
            assert line.answer(number)[1] == "rows"
        line.close()


# -------------------------------------------------------------------- more than there is room for


def test_accept_is_retried_with_a_pause_when_file_descriptors_run_out(
    served: Served, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who wants to connect waits until there are some."""
    monkeypatch.setattr(loop, "REST_S", 0.05)
    listener = next(iter(served.server._listeners.values()))
    asked = []

    class Exhausted:
        """A listener, in a process that has no file left."""

        def accept(self) -> Any:
            asked.append(time.monotonic())
            if len(asked) <= 3:
                raise OSError(errno.EMFILE, "Too many open files")
            return listener.accept()

        def __getattr__(self, name: str) -> Any:
            return getattr(listener, name)

    with served.connect(served.near) as db:
        monkeypatch.setitem(served.server._listeners, listener.fileno(), Exhausted())
        with closing(served.connect(served.near)) as other:
            assert other.sql("SELECT 1").scalar() == db.sql("SELECT 1").scalar() == 1
    assert len(asked) == 4 and asked[3] - asked[0] >= 3 * 0.05, "it did not ask all the time"
    assert caplog.messages.count("connection") == 3
