"""Signals that come while a client waits for an answer: their handlers raise what they like, and may make calls."""

from __future__ import annotations

import gc
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.errors import ConnectionLost
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol import curve
from phantomdb.protocol.servers import Server, Servers, Target
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.server.node.loop import NodeServer

# Python drops what a handler raises inside the callback of a weak reference or of the garbage collector, and says so;
# the signal comes again.
pytestmark = pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
SLOW = "UPDATE item SET n = n + 1 WHERE pg_sleep(60) IS NOT NULL RETURNING n"


class TooSlow(Exception):
    pass


@pytest.fixture(params=[False, True], ids=["plain", "encrypted"])
def db(request: pytest.FixtureRequest) -> Iterator[RemoteDatabase]:
    secret = curve.new_key()
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server = NodeServer(database, [listener], secret=secret)
        server.start()
        stack.callback(server.close)
        database.sql("CREATE TABLE item (id integer PRIMARY KEY, n integer)")
        database.sql("INSERT INTO item VALUES (1, 0)")
        address = Server(listener.getsockname(), curve.public_key(secret) if request.param else None)
        yield stack.enter_context(RemoteDatabase(Target(Servers([address]), "test")))


def interrupt() -> None:
    raise KeyboardInterrupt


@contextmanager
def signalled(db: Any, handler: Callable[[], None]) -> Iterator[None]:
    """A signal comes when the call in the block has been sent. `db`: or a transaction."""
    connection, main = db._connection(), threading.get_ident()
    before = signal.signal(signal.SIGUSR1, lambda *_: handler())

    has_ended = threading.Event()

    def send() -> None:
        while not connection.running:
            if has_ended.wait(0.001):
                return
        signal.pthread_kill(main, signal.SIGUSR1)
        while not has_ended.wait(10):
            signal.pthread_kill(main, signal.SIGUSR1)

    sender = threading.Thread(target=send)
    sender.start()
    gc.disable()  # see the head: its callbacks would drop what the handler raises
    try:
        yield
    finally:
        gc.enable()
        has_ended.set()
        sender.join()
        signal.signal(signal.SIGUSR1, before)


@pytest.mark.slow
@pytest.mark.parametrize(
    "error",
    [
        TimeoutError("timed out"),
        OSError("stop"),
        ConnectionResetError(),
        TooSlow(),
        ValueError("no"),
        SystemExit(),
        KeyboardInterrupt(),
    ],
    ids=lambda error: type(error).__name__,
)
def test_what_a_handler_raises_ends_the_call(db: RemoteDatabase, error: BaseException) -> None:
    def fail() -> None:
        raise error

    link = db._connection().transport
    with pytest.raises(type(error)) as raised, signalled(db, fail):
        db.sql(SLOW)
    assert raised.value is error
    assert db.sql("SELECT n FROM item").scalar() == 0, "it was stopped, and not sent again"
    assert db._connection().transport is link


@pytest.mark.slow
@pytest.mark.parametrize(
    "wait",
    [
        lambda txn: txn.kv.get_for_update(b"key", timeout_s=60),
        lambda txn: txn.sql("SELECT * FROM item FOR UPDATE"),
        lambda txn: txn.sql("UPDATE item SET n = 2"),
        lambda txn: txn.sql("LOCK TABLE item"),
    ],
    ids=["key", "row", "change", "table"],
)
def test_a_signal_stops_a_wait_for_a_lock(db: RemoteDatabase, wait: Callable[[Any], Any]) -> None:
    db.sql("SET lock_timeout = '60s'")
    with db.transaction(isolation="read committed") as holder:
        holder.kv.get_for_update(b"key")
        holder.sql("LOCK TABLE item")
        holder.sql("UPDATE item SET n = 1")
        started = time.monotonic()
        with db.transaction(isolation="read committed") as txn:
            txn.sql("SET lock_timeout = '60s'")
            with pytest.raises(KeyboardInterrupt), signalled(txn, interrupt):
                wait(txn)
            txn.rollback()
        assert time.monotonic() - started < 50
    assert db.sql("SELECT n FROM item").scalar() == 1


@pytest.mark.slow
def test_an_interrupted_load_adds_no_rows(db: RemoteDatabase, tmp_path: Path) -> None:
    """All of it or nothing is there."""
    file = tmp_path / "item.csv"
    file.write_text("id,n\n" + "".join([f"{number},{number}\n" for number in range(10, 400_000)]), "utf-8")
    db.sql("CREATE TABLE other (id integer PRIMARY KEY, n integer)")
    with pytest.raises(KeyboardInterrupt), signalled(db, interrupt):
        db.load("other", file)
    assert db.sql("SELECT count(*) FROM other").scalar() == 0


def test_a_signal_handler_can_run_statements_during_another_call(db: RemoteDatabase) -> None:
    holder, found = db.transaction(), []
    holder.sql("SELECT pg_advisory_xact_lock(1)")

    def look() -> None:
        found.append(db.sql("SELECT n FROM item").scalar())
        holder.rollback()

    with signalled(db, look):
        assert db.sql("SELECT pg_advisory_xact_lock(1), 7").fetchone()[1] == 7
    assert found == [0]

    def finish() -> None:
        db.sql("CREATE TABLE IF NOT EXISTS ended ()")  # the signal may come again
        raise SystemExit

    with pytest.raises(SystemExit), signalled(db, finish):
        db.sql(SLOW)
    assert db.sql("SELECT count(*) FROM ended").scalar() == 0
    assert db.sql("SELECT n FROM item").scalar() == 0


def test_a_handler_leaves_the_transaction_that_waits_alone(db: RemoteDatabase) -> None:
    holder, refused = db.transaction(), []
    holder.sql("SELECT pg_advisory_xact_lock(1)")
    with db.transaction() as txn:

        def handle() -> None:
            with pytest.raises(InvalidArgument, match="signal handler"):
                txn.sql("SELECT 1")
            refused.append(True)
            holder.rollback()

        txn.sql("UPDATE item SET n = 5")
        with signalled(txn, handle):
            assert txn.sql("SELECT pg_advisory_xact_lock(1), 7").fetchone()[1] == 7
    assert refused and db.sql("SELECT n FROM item").scalar() == 5


def test_a_value_that_cannot_be_sent_ends_nothing(db: RemoteDatabase) -> None:
    late = datetime.max.replace(tzinfo=timezone(-timedelta(hours=1)))
    with db.transaction() as txn:
        txn.sql("UPDATE item SET n = 5")
        with pytest.raises(DatetimeOutOfRange):
            txn.sql("SELECT ?", [late])
        with pytest.raises(phantomdb.PhantomError):
            txn.sql("SELECT ?", [object()])
    assert db.sql("SELECT n FROM item").scalar() == 5


def test_close_in_a_signal_handler_ends_the_call_before_the_socket_is_closed(db: RemoteDatabase) -> None:
    """The socket stays until the call that reads it has ended."""
    line, before_end = db._connection().transport.socket, []

    def end() -> None:
        db.close()
        before_end.append(line.fileno())

    with pytest.raises(ConnectionLost), signalled(db, end):
        db.sql(SLOW)
    assert before_end[0] >= 0 and line.fileno() == -1


def test_a_socket_is_closed_by_its_reader(db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its number may be another file's at once."""
    closers: dict[socket.socket, int] = {}
    close = socket.socket.close
    monkeypatch.setattr(
        socket.socket, "close", lambda line: (closers.setdefault(line, threading.get_ident()), close(line))[1]
    )
    connections: list[Any] = []

    def wait() -> None:
        connections.append(db._connection())
        with pytest.raises(ConnectionLost):
            db.sql("SELECT pg_sleep(60)")

    waiting = threading.Thread(target=wait)
    waiting.start()
    while not (connections and connections[0].running):
        time.sleep(0.001)
    lines = [connection.transport.socket for connection in (db._connection(), connections[0])]
    db.close()
    waiting.join()
    assert [closers[line] for line in lines] == [threading.get_ident(), waiting.ident]
