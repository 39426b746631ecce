"""The example of a frontend with a protocol of its own (docs/examples/redis), by the clients of Redis."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
import threading
import tomllib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.embedded.database import Database
from phantomdb.query.roles import Role
from phantomdb.server import keys
from tests.support.frontends import installed
from tests.support.needs import need
from tests.support.paths import ROOT, environment

pytestmark = pytest.mark.slow

EXAMPLE = ROOT / "docs" / "examples" / "redis"


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Where it is installed."""
    folder = tmp_path_factory.mktemp("site")
    (entries,) = tomllib.loads((EXAMPLE / "pyproject.toml").read_text("utf-8"))["project"]["entry-points"].values()
    with installed(folder, {"phantomdb_redis": (EXAMPLE / "phantomdb_redis.py").read_text("utf-8")}, entries):
        yield folder


@contextmanager
def served(package: Path, folder: str) -> Iterator[int]:
    """The port of a server that speaks it."""
    command = [sys.executable, "-m", "phantomdb.cli", "serve", folder, "--port", "0", "--listen", "redis=0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment(package)) as server:
        assert server.stdout is not None
        try:
            yield next(
                int(found[1]) for line in server.stdout if (found := re.search(r"redis://127\.0\.0\.1:(\d+)", line))
            )
        finally:
            server.send_signal(signal.SIGTERM)
            server.wait(30)


@pytest.fixture(scope="module")
def port(package: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    with served(package, str(tmp_path_factory.mktemp("data") / "db")) as port:
        yield port


@pytest.fixture
def client(port: int) -> Iterator[Any]:
    from redis import Redis

    with Redis(port=port, protocol=2) as made:
        yield made


def test_redis_keys_are_rows_of_a_table(package: Path) -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        redis = db.frontend("redis").execute
        assert redis("SET", "a", "1") == "OK" and redis("INCR", "a") == 2
        assert db.sql("SELECT key, value FROM redis").fetchall() == [(b"a", b"2")]
        with pytest.raises(ZeroDivisionError), db.transaction() as txn:
            txn.frontend("redis").execute("SET", "a", "3")
            assert txn.sql("SELECT value FROM redis").scalar() == b"3"
            raise ZeroDivisionError
        assert redis("GET", "a") == b"2"


KEYS = st.sampled_from(["a", "b", "c"])
VALUES = st.sampled_from(["1", "-7", "x", "", "9223372036854775807", "é\r\n"])
COMMANDS = st.one_of(
    st.tuples(st.sampled_from(["GET", "DEL", "INCR", "TTL", "EXISTS"]), KEYS),
    st.tuples(st.just("SET"), KEYS, VALUES),
    st.tuples(st.just("SET"), KEYS, VALUES, st.sampled_from(["NX", "XX", "ZZ"])),
    st.tuples(st.just("SET"), KEYS, VALUES, st.just("EX"), st.sampled_from(["100", "x"])),
    st.tuples(st.sampled_from(["MGET", "DEL", "EXISTS", "WATCH"]), KEYS, KEYS),
    st.tuples(st.just("EXPIRE"), KEYS, st.sampled_from(["100", "-1", "x"])),
    st.sampled_from([("MULTI",), ("EXEC",), ("DISCARD",), ("GET",), ("SELECT", "0")]),
)


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        yield db


@pytest.mark.heavy
@settings(max_examples=60)
@given(st.lists(st.tuples(st.booleans(), COMMANDS), max_size=25))
def test_two_clients_get_what_redis_gives(
    package: Path, database: Database, commands: list[tuple[bool, tuple[str, ...]]]
) -> None:
    """Against fakeredis, another implementation."""
    import fakeredis
    from phantomdb_redis import RedisFrontend

    server = fakeredis.FakeServer(version=(7,))
    ours = [RedisFrontend().session(database.session()).execute for _ in range(2)]
    theirs = [fakeredis.FakeRedis(server=server, protocol=2).client().connection for _ in range(2)]
    for key in "abc":
        ours[0]("DEL", key)

    def judge(client: int, *words: str) -> Any:
        theirs[client].send_command(*words)
        return theirs[client].read_response()

    for client, words in commands:
        assert answer_of(ours[client], *words) == answer_of(judge, client, *words), words


def answer_of(call: Callable[..., Any], *arguments: Any) -> Any:
    """Without its type; the texts of errors are everybody's own."""

    def plain(answer: Any) -> Any:
        if isinstance(answer, list):
            return [plain(item) for item in answer]
        if type(answer).__name__ in ("RedisError", "ResponseError", "ExecAbortError"):
            return "error"
        return answer.encode() if isinstance(answer, str) else answer

    try:
        return plain(call(*arguments))
    except Exception as error:
        if plain(error) != "error":
            raise
        return "error"


def test_redis_py_sets_expires_scans_and_runs_transactions(client: Any) -> None:
    assert client.set("greeting", b"\x00\r\nhello") and client.get("greeting") == b"\x00\r\nhello"
    assert client.set("greeting", "x", nx=True) is None and client.set("short", "x", px=30)
    assert client.expire("greeting", 100) and 98 <= client.ttl("greeting") <= 100
    for number in range(50):
        client.set(f"n:{number}", number)
    assert sorted(client.scan_iter("n:*", count=7)) == sorted(f"n:{number}".encode() for number in range(50))
    assert client.mget("n:1", "none", "n:2") == [b"1", None, b"2"] and client.delete("n:1", "n:2", "none") == 2

    def add(pipe: Any) -> None:  # WATCH, GET, MULTI, SET, EXEC; again when it fails
        value = int(pipe.get("sum") or 0)
        pipe.multi()
        pipe.set("sum", value + 1)

    def work() -> None:
        for _ in range(10):
            client.transaction(add, "sum")
            client.incr("count")

    threads = [threading.Thread(target=work) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert client.mget("sum", "count", "short") == [b"40", b"40", None]


def test_requests_sent_byte_by_byte_are_answered(package: Path, database: Database) -> None:
    from phantomdb_redis import Connection

    client = Connection(lambda _key: database.session())
    sent = b"*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nPING\r\n$2\r\n\r\n\r\n"
    assert b"".join(client.receive(sent[at : at + 1]) for at in range(len(sent))) == b"+PONG\r\n$2\r\n\r\n\r\n"


@pytest.mark.parametrize(
    ("sent", "answer"),
    [
        (b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", rb"-ERR Protocol error: .*\r\n"),
        (b"*1\r\n$99999999999\r\n", rb"-ERR Protocol error: .*\r\n"),
        (b"*-1\r\n", rb"-ERR Protocol error: .*\r\n"),
        (b"*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nPING\r\n$1\r\nx\r\n", rb"\+PONG\r\n\$1\r\nx\r\n"),
        (b"*2\r\n$4\r\nAUTH\r\n$5\r\nwrong\r\n", rb"-NOAUTH .*\r\n"),
    ],
)
def test_requests_are_parsed_in_any_pieces(port: int, sent: bytes, answer: bytes) -> None:
    """Also when it comes byte by byte; what is no request ends the connection."""
    import socket

    for pieces in ([sent], [sent[at : at + 1] for at in range(len(sent))]):
        with socket.create_connection(("127.0.0.1", port), timeout=20) as at:
            at.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            got = b""
            try:
                for piece in pieces:
                    at.sendall(piece)
                at.shutdown(socket.SHUT_WR)
                while data := at.recv(1000):
                    got += data
            except (BrokenPipeError, ConnectionResetError):  # it was closed before all was sent
                pass
            assert re.fullmatch(answer, got) or (len(pieces) > 1 and not got), got


def test_redis_cli_gets_the_expected_replies(port: int) -> None:
    need("redis-cli")
    program = shutil.which("redis-cli")

    def cli(text: str) -> list[str]:
        command = [str(program), "-p", str(port)]
        return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout.splitlines()

    assert cli("SET a 5\nINCR a\nGET a\nTTL a\nEXPIRE a 100\nDEL a\nGET a\nNONE") == [
        "OK",
        "6",
        "6",
        "-1",
        "1",
        "1",
        "",
        "ERR unknown command 'none'",
        "",
    ]
    assert cli("MULTI\nSET b 1\nINCR b\nEXEC\nMGET b none")[:5] == ["OK", "QUEUED", "QUEUED", "OK", "2"]


@pytest.mark.heavy
def test_the_package_installs(tmp_path: Path) -> None:
    shutil.copytree(EXAMPLE, tmp_path / "source")
    install = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "-q",
        "--no-deps",
        "--no-build-isolation",
        "--target",
        str(tmp_path / "site"),
        str(tmp_path / "source"),
    ]
    subprocess.run(install, check=True, capture_output=True)
    program = "from phantomdb.query.plugins import frontend, installed; print(frontend('redis').name in installed())"
    done = subprocess.run(
        [sys.executable, "-c", program],
        env=environment(tmp_path / "site"),
        capture_output=True,
        text=True,
        check=True,
        cwd=tmp_path,
    )
    assert done.stdout == "True\n"


@pytest.mark.heavy
def test_removing_a_key_closes_its_connections(package: Path, tmp_path: Path) -> None:
    from redis import Redis
    from redis.exceptions import ConnectionError as Gone

    leaver, stayer = (keys.add(tmp_path, name, Role.ADMIN) for name in ("leaver", "stayer"))
    with served(package, str(tmp_path)) as port, Redis(port=port, protocol=2, password=stayer) as other:
        with Redis(port=port, protocol=2, password=leaver, single_connection_client=True, retry=None) as client:
            assert client.set("a", "1") and other.get("a") == b"1"
            keys.remove(tmp_path, "leaver")
            with pytest.raises(Gone):
                client.set("a", "2")
            assert other.get("a") == b"1"
