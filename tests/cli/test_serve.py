"""`phantomdb serve`: its options, whom it refuses to serve, and TLS."""

from __future__ import annotations

import asyncio
import dataclasses
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
from pathlib import Path
from typing import Any

import httpx
import pytest
import websockets
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

import phantomdb.server.run
from phantomdb import cli
from phantomdb.core.storage.options import Options
from phantomdb.query.roles import Role
from phantomdb.server import ServerOptions, keys
from phantomdb.server.listening import listen, reserve
from tests.support.certificates import certificate_in
from tests.support.frontends import installed
from tests.support.server.served import serving
from tests.support.waiting import PATIENCE_S


def refused(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], *arguments: str | Path) -> str:
    """What `phantomdb serve` says when it does not begin."""
    monkeypatch.setattr(sys, "argv", ["phantomdb", "serve", *map(str, arguments)])
    with pytest.raises(SystemExit) as stopped:
        cli.main()
    errors = capsys.readouterr().err
    assert stopped.value.code in (1, 2) and "Traceback" not in errors
    return " ".join(errors.split())


def another(item: dataclasses.Field[Any]) -> Any:
    """A value that is not the default."""
    if item.metadata["unit"] == "path" or (item.metadata["kind"] is str and "choices" not in item.metadata):
        return "elsewhere"
    if item.metadata["kind"] is tuple:
        return ("one", "other")
    if item.metadata["kind"] is bool:
        return not item.default
    if "choices" in item.metadata:
        return next(choice for choice in item.metadata["choices"] if choice != item.default)
    return item.metadata["low" if item.default == item.metadata["high"] else "high"]


@pytest.mark.slow
@pytest.mark.heavy
def test_programs_of_this_machine_share_its_folder(tmp_path: Path) -> None:
    """Without a word about it, with keys too; and when it has ended, nothing of it is left."""
    keys.add(tmp_path, "web", Role.READER)
    with serving(tmp_path) as (process, _), phantomdb.connect(tmp_path) as db:
        db.sql("CREATE TABLE item (id integer)")
        shown = subprocess.run(
            [sys.executable, "-m", "phantomdb.cli", "shell", tmp_path, "-c", "\\dt"],
            capture_output=True,
            text=True,
            check=True,
        )
        assert "item" in shown.stdout
        process.terminate()
        process.wait()
    assert not (tmp_path / "node.sock").exists()
    with phantomdb.open(tmp_path) as own:
        assert own.sql("SELECT count(*) FROM item").fetchone() == (0,)


@pytest.mark.slow
def test_sighup_stops_the_server_cleanly(tmp_path: Path) -> None:
    as_usual = "import signal; signal.signal(signal.SIGHUP, signal.SIG_DFL)"  # even if nohup holds the tests
    with serving(tmp_path, before=as_usual) as (process, address):
        assert httpx.get(f"{address}/health", timeout=60).is_success  # it has begun
        process.send_signal(signal.SIGHUP)
        assert process.wait() == 0 and not (tmp_path / "node.sock").exists()


def status_of_a_start(folder: Path, before: str) -> int:
    """Of a server that ends before it is ready. `before`: Python that its process runs first."""
    program = f"{before}\nfrom phantomdb import cli\ncli.main()"
    command = [sys.executable, "-c", program, "serve", str(folder), "--port=0", "--no-warm-up"]
    return subprocess.run(command, capture_output=True, timeout=30, check=False).returncode


@pytest.mark.slow
def test_sigterm_inside_a_weakref_callback_at_startup_still_stops_the_server(tmp_path: Path) -> None:
    """It comes while the server starts, inside the callback of a weak reference."""
    dropped = """
import signal, weakref
from phantomdb.server import run
class Lock: pass
def told(_):
    signal.raise_signal(signal.SIGTERM)
    for _ in range(1000): pass
def application(*arguments, then=run.application):
    lock = Lock()
    reference = weakref.ref(lock, told)
    del lock
    return then(*arguments)
run.application = application"""
    assert status_of_a_start(tmp_path, dropped) == 0, "it does not wait for its deadline"


@pytest.mark.slow
def test_sigterm_during_class_creation_at_startup_exits_with_status_0(tmp_path: Path) -> None:
    """It comes while the server starts, as an import creates a class."""
    wrapped = """
import signal
from phantomdb.server import run
class Named:
    def __set_name__(self, *_):
        signal.raise_signal(signal.SIGTERM)
        for _ in range(1000): pass
run.application = lambda *_: type("Imported", (), {"attribute": Named()})"""
    assert status_of_a_start(tmp_path, wrapped) == 0


def test_every_option_can_be_set_on_the_command_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    chosen, words = {}, []
    for kind in (ServerOptions, Options):
        chosen[kind] = {item.name: another(item) for item in dataclasses.fields(kind) if item.name != "file_system"}
        if kind is Options:  # they must ascend
            chosen[kind] |= {"level0_slowdown_count": 2000, "level0_stop_count": 2001}
        for name, value in chosen[kind].items():
            option = name.replace("_", "-")
            if isinstance(value, bool):
                words.append(f"--{'' if value else 'no-'}{option}")
            else:
                words += [
                    word
                    for one in (value if isinstance(value, tuple) else [value])
                    for word in (f"--{option}", str(one))
                ]
    calls: list[tuple[Any, ...]] = []
    monkeypatch.setattr(phantomdb.server.run, "serve", lambda *arguments, **_: calls.append(arguments))
    monkeypatch.setattr(sys, "argv", ["phantomdb", "serve", str(tmp_path), *words])
    with pytest.raises(SystemExit) as done:
        cli.main()
    assert done.value.code == 0
    assert calls == [(tmp_path, "127.0.0.1", 8642, ServerOptions(**chosen[ServerOptions]), Options(**chosen[Options]))]


def test_invalid_option_values_are_refused_by_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert "--threads" in refused(monkeypatch, capsys, tmp_path, "--threads", "0")
    assert "durability must be one of" in refused(monkeypatch, capsys, tmp_path, "--durability", "never")


@pytest.mark.slow
def test_limits_given_on_the_command_line_are_enforced(tmp_path: Path) -> None:
    deep, schema = "{ item { id } }", "{ __schema { queryType { name } } }"
    with (
        serving(
            tmp_path,
            "--graphql-depth",
            "1",
            "--no-graphql-introspection",
            "--connections-max",
            "2",
            "--memtable-bytes",
            "262144",
        ) as (_, url),
        httpx.Client(base_url=url, timeout=30) as client,
    ):
        client.post("/sql", json={"sql": "CREATE TABLE item (id integer PRIMARY KEY, name text)"})
        for text, code in ((deep, "query_too_deep"), (schema, "introspection_disabled")):
            assert client.post("/graphql", json={"query": text}).json()["errors"][0]["extensions"]["code"] == code
        rows = "INSERT INTO item SELECT n, repeat('x', 1000) FROM generate_series(1, 1000) AS s(n)"
        assert not list(tmp_path.rglob("*.table"))
        assert client.post("/sql", json={"sql": rows}).json()["row_count"] == 1000
        assert list(tmp_path.rglob("*.table")), "they do not fit into memory"
        assert [httpx.get(f"{url}/health", timeout=60).status_code for _ in range(2)] == [503, 503]


@pytest.mark.slow
def test_a_websocket_message_over_the_body_limit_closes_the_socket(tmp_path: Path) -> None:
    with (
        serving(tmp_path, "--body-bytes-max", "10000") as (_, url),
        connect(
            f"{url.replace('http', 'ws')}/graphql",
            origin=url,
            subprotocols=["graphql-transport-ws"],
            open_timeout=PATIENCE_S,
        ) as client,
    ):
        client.send('{"type":"connection_init"}'.ljust(10_000))
        assert client.recv() == '{"type":"connection_ack"}'
        client.send('{"type":"ping"}'.ljust(10_001))
        with pytest.raises(ConnectionClosed) as closed:
            client.recv()
        assert closed.value.rcvd is not None and closed.value.rcvd.code == 1009


@pytest.mark.slow
def test_a_public_host_needs_a_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Whether the address is a name, all addresses or one; TLS makes no difference."""
    certificate, key = certificate_in(tmp_path)
    for host in ("0.0.0.0", "::", "192.0.2.1", "example.org"):
        for more in ((), ("--certificate", certificate, "--certificate-key", key)):
            said = refused(monkeypatch, capsys, tmp_path / "db", "--host", host, *more)
            assert "there are no keys; add one first: phantomdb keys add" in said
    assert not (tmp_path / "db").exists()


# -------------------------------------------------------------------- TLS


ECHO = """
class Connection:
    is_open = True
    def __init__(self, login):
        self.session = login(None)
    def receive(self, data):
        return data + str(self.session.frontend("sql").execute("SELECT 1").scalar()).encode()

class EchoFrontend:
    name, port, connect = "echo", 7, Connection
    def session(self, session):
        return session
"""


async def greet(url: str, trusting: ssl.SSLContext) -> str | bytes:
    """By asyncio: the other client of websockets uses its TLS socket in two threads, and now and then hangs in the
    handshake."""
    async with websockets.connect(
        f"{url.replace('http', 'ws')}/graphql",
        ssl=trusting,
        origin=url,
        subprotocols=["graphql-transport-ws"],
        open_timeout=PATIENCE_S,
    ) as client:
        await client.send('{"type":"connection_init"}')
        return await client.recv()


@pytest.mark.slow
def test_everything_is_spoken_over_tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """HTTP, WebSockets and the protocol of a frontend; and nothing without it."""
    certificate, key = certificate_in(tmp_path)
    trusting = ssl.create_default_context(cafile=certificate)
    site = tmp_path / "site"
    site.mkdir()
    with installed(site, {"echoing": ECHO}, {"echo": "echoing:EchoFrontend"}):
        monkeypatch.setenv("PYTHONPATH", str(site), prepend=os.pathsep)
        with serving(tmp_path / "db", "--certificate", certificate, "--certificate-key", key, "--listen", "echo=0") as (
            process,
            url,
        ):
            assert url.startswith("https://") and process.stdout is not None
            found = re.search(r"echos://127\.0\.0\.1:(\d+)", process.stdout.readline())
            assert found is not None
            answer = httpx.post(
                f"{url}/sql", json={"sql": "SELECT 1"}, headers={"origin": url}, timeout=60, verify=trusting
            )
            assert answer.json()["rows"] == [[1]]
            assert asyncio.run(greet(url, trusting)) == '{"type":"connection_ack"}'
            with socket.create_connection(("127.0.0.1", int(found[1])), timeout=20) as plain:
                with trusting.wrap_socket(plain, server_hostname="localhost") as safe:
                    safe.sendall(b"hello ")
                    assert safe.recv(100) == b"hello 1"
            for port in (httpx.URL(url).port, int(found[1])):
                with socket.create_connection(("127.0.0.1", port), timeout=20) as plain:
                    plain.sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n")
                    try:
                        assert not plain.recv(1000).startswith((b"HTTP", b"GET"))
                    except ConnectionResetError:
                        pass


@pytest.mark.slow
def test_bad_certificates_are_refused_before_opening(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "other").mkdir()
    certificate, key = certificate_in(tmp_path)
    _, other = certificate_in(tmp_path / "other", "-passout", "pass:secret")
    missing, text = tmp_path / "missing.pem", tmp_path / "text.pem"
    text.write_text("hello")
    for arguments, expected in (
        ((certificate, missing), rf"No such file or directory: '{missing}'"),
        ((missing, key), rf"No such file or directory: '{missing}'"),
        ((tmp_path, key), rf"Is a directory: '{tmp_path}'"),
        ((text, key), rf"{text} and {key} are not a certificate and its key in PEM"),
        ((certificate, text), rf"{certificate} and {text} are not a certificate and its key in PEM"),
        ((certificate,), rf"{certificate} and the key in it are not a certificate and its key in PEM"),
        ((certificate, other), rf"{other} is encrypted"),
    ):
        words = zip(("--certificate", "--certificate-key"), arguments, strict=False)
        assert re.search(
            expected, refused(monkeypatch, capsys, tmp_path / "db", *(word for pair in words for word in pair))
        )
    assert "needs --certificate" in refused(monkeypatch, capsys, tmp_path / "db", "--certificate-key", key)
    assert not (tmp_path / "db").exists()


@pytest.mark.slow
def test_another_address_is_served_with_keys_from_any_file(tmp_path: Path) -> None:
    """Keys may lie elsewhere than the database."""
    made = keys.add(tmp_path, "a", Role.READER)
    with serving(tmp_path / "db", "--host", "0.0.0.0", "--keys-folder", tmp_path) as (_, url):
        address = url.replace("0.0.0.0", "127.0.0.1")
        assert httpx.post(f"{address}/sql", json={"sql": "SELECT 1"}, timeout=60).status_code == 401
        answer = httpx.post(
            f"{address}/sql", json={"sql": "SELECT 1"}, headers={"authorization": f"Bearer {made}"}, timeout=60
        )
        assert answer.json()["rows"] == [[1]]


def test_a_reserved_port_can_be_listened_on_but_not_bound_by_others() -> None:
    """A node listens there only when the first other one joins, which may be much later."""
    with reserve("127.0.0.1") as reserved, socket.socket() as other:
        address = reserved.getsockname()
        with pytest.raises(OSError):  # by chance another program might have asked for it
            other.bind(address)
        for _ in range(2):
            listen(*address).close()


def test_help_fits_on_a_screen(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    shown = {}
    for option in ("--help", "--help-all"):
        monkeypatch.setattr(sys, "argv", ["phantomdb", "serve", option])
        with pytest.raises(SystemExit):
            cli.main()
        shown[option] = capsys.readouterr().out
    assert len(shown["--help"].splitlines()) <= 24 and "--help-all" in shown["--help"]
    for kind in (ServerOptions, Options):
        assert all(
            f"--{item.name.replace('_', '-')}" in shown["--help-all"]
            for item in dataclasses.fields(kind)
            if item.name != "file_system"
        )


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("held", ["stream", "statement"])
def test_shutdown_ends_in_time_despite_stuck_clients(tmp_path: Path, held: str) -> None:
    """A client does not read on, or its statement has no end."""
    body = (
        b'{"sql": "SELECT repeat(\'x\', 1000) FROM generate_series(1, 100000000000)"}'
        if held == "stream"
        else (b'{"sql": "SELECT count(*) FROM generate_series(1, 100000000000)"}')
    )
    with serving(tmp_path, "--shutdown-timeout-s", "1") as (process, address):
        host, _, port = address.partition("://")[2].partition(":")
        with socket.create_connection((host, int(port))) as client:
            client.sendall(
                b"POST /sql HTTP/1.1\r\nHost: localhost\r\nAccept: text/csv\r\n"
                b"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
            )
            if held == "stream":
                assert client.recv(5) == b"HTTP/"
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 0  # without a deadline it takes minutes


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "before",
    [
        "import threading, time; threading.Thread(target=time.sleep, args=(600,)).start()",
        "import time; from phantomdb.embedded.database import Database; Database.close = lambda _: time.sleep(600)",
    ],
    ids=["a thread", "the database"],
)
def test_stray_threads_do_not_hold_up_shutdown(tmp_path: Path, before: str) -> None:
    with serving(tmp_path, "--shutdown-timeout-s", "0", before=before) as (process, _):
        process.send_signal(signal.SIGTERM)
        assert process.wait(120) == 0
