"""How a client gets in: keys, SCRAM, TLS, databases and settings; and how its statement is cancelled."""

from __future__ import annotations

import json
import socket
import ssl
import struct
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.certificates import tls_context
from phantomdb.server.node import gate
from tests.support.postgresql.wire import VERSION, Wire, letters, message, query, served, startup, texts, user_of
from tests.support.waiting import PATIENCE_S, until

Connect = Callable[..., psycopg.Connection[Any]]


@pytest.fixture
def certificate(tmp_path: Path) -> tuple[Path, Path]:
    files = tmp_path / "cert.pem", tmp_path / "key.pem"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
            "-out",
            files[0],
            "-keyout",
            files[1],
            "-subj",
            "/CN=test",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
        ],
        check=True,
        capture_output=True,
    )
    return files


@pytest.mark.slow
def test_scram_finds_the_key_whatever_the_name(db: phantomdb.Database, tmp_path: Path) -> None:
    ada, bob = keys.add(tmp_path, "ada", Role.ADMIN), keys.add(tmp_path, "bob", Role.READER)
    with served(db, keys=keys.KeyRing(tmp_path / keys.FILE_NAME)) as port:
        for user, key, name in (("ada", ada, "ada"), ("any", bob, "bob"), ("ada", bob, "bob")):
            assert user_of(port, user=user, password=key, require_auth="scram-sha-256") == name
        assert "the key is not valid" in user_of(port, password=ada[:-1])
        assert "no password supplied" in user_of(port)
    assert ada not in (tmp_path / keys.FILE_NAME).read_text()


@pytest.mark.slow
def test_a_key_of_an_earlier_release_is_sent_as_a_password(db: phantomdb.Database, tmp_path: Path) -> None:
    old, file = keys.add(tmp_path, "old", Role.WRITER), tmp_path / keys.FILE_NAME
    file.write_text(
        json.dumps(
            [{name: value for name, value in key.items() if name != "scram"} for key in json.loads(file.read_text())]
        )
    )
    new = keys.add(tmp_path, "new", Role.WRITER)
    with served(db, keys=keys.KeyRing(file)) as port:
        assert user_of(port, user="old", password=old, require_auth="password") == "old"
        assert (user_of(port, password=old), user_of(port, password=new)) == ("old", "new")
        assert user_of(port, user="new", password=new, require_auth="scram-sha-256") == "new"
        assert "the key is not valid" in user_of(port, user="old", password=new[:-1])


def first_message(data: bytes, mechanism: str = "SCRAM-SHA-256") -> bytes:
    return message(b"p", texts(mechanism) + struct.pack(">i", len(data)) + data)


@pytest.mark.slow
@pytest.mark.parametrize(
    "messages",
    [
        [query("SELECT 1")],
        [first_message(b"n,,n=,r=a", "PLAIN")],
        [first_message(b"")],
        [message(b"p")],
        [first_message(b"p=tls-server-end-point,,n=,r=a")],
        [message(b"p", b"x" * 20_000)],
        [first_message(b"n,,n=,r=a"), message(b"p", b"c=biws,r=a,p=" + b"A" * 43 + b"=")],
        [first_message(b"n,,n=,r=a"), query("SELECT 1")],
    ],
    ids=range(8),
)
def test_a_login_without_a_valid_proof_is_fatal(db: phantomdb.Database, tmp_path: Path, messages: list[bytes]) -> None:
    keys.add(tmp_path, "ada", Role.ADMIN)
    with served(db, keys=keys.KeyRing(tmp_path / keys.FILE_NAME)) as port, closing(Wire(port)) as client:
        answers = client.ask(startup(), *messages, query("SELECT 1"))
    assert letters(answers) in ("RE", "RRE") and answers[-1].fields["S"] == "FATAL"


@pytest.mark.slow
def test_other_machines_need_tls(
    db: phantomdb.Database, tmp_path: Path, certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    key = keys.add(tmp_path, "ada", Role.ADMIN)
    monkeypatch.setattr(gate, "is_remote", lambda _connection: True)
    with served(db, keys=keys.KeyRing(tmp_path / keys.FILE_NAME), tls=tls_context(*certificate)) as port:
        assert "needs TLS" in user_of(port, password=key, sslmode="disable")
        with psycopg.connect(
            host="127.0.0.1",
            port=port,
            dbname="main",
            password=key,
            sslmode="verify-full",
            sslrootcert=str(certificate[0]),
        ) as client:
            assert client.pgconn.ssl_in_use
            rows = client.execute("SELECT repeat('x', 1000) FROM generate_series(1, 20000)").fetchall()
            assert len(rows) == 20_000


def test_plaintext_sent_after_a_tls_request_is_refused(db: phantomdb.Database, certificate: tuple[Path, Path]) -> None:
    with served(db, tls=tls_context(*certificate)) as port, closing(Wire(port)) as client:
        assert letters(client.ask(message(b"", struct.pack(">I", 80877103)), startup())) == "E"


def test_pg_stat_ssl_tells_the_encryption(db: phantomdb.Database, certificate: tuple[Path, Path]) -> None:
    own = "SELECT ssl, left(version, 4) FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
    with served(db, tls=tls_context(*certificate)) as port:
        for mode, row in (("require", (True, "TLSv")), ("disable", (False, None))):
            with psycopg.connect(f"postgresql://app@127.0.0.1:{port}/main", sslmode=mode) as connection:
                assert connection.execute(own).fetchall() == [row]


def test_without_a_certificate_there_is_no_tls(port: int) -> None:
    assert "does not support SSL" in user_of(port, sslmode="require")
    assert user_of(port, sslmode="prefer") == "local"


@pytest.mark.slow
@pytest.mark.heavy
def test_the_protocol_is_served_on_a_port_of_its_own(tmp_path: Path, certificate: tuple[Path, Path]) -> None:
    with subprocess.Popen(
        [
            sys.executable,
            "-m",
            "phantomdb.cli",
            "serve",
            tmp_path / "db",
            "--port",
            "0",
            "--log-level",
            "error",
            "--postgres-port",
            "0",
            "--certificate",
            certificate[0],
            "--certificate-key",
            certificate[1],
        ],
        stdout=subprocess.PIPE,
        text=True,
    ) as server:
        try:
            assert server.stdout
            url = [server.stdout.readline() for _ in range(2)][1].split()[-1]
            for mode in ("require", "disable"):
                with psycopg.connect(f"{url}/main", sslmode=mode, user="any") as client:
                    assert client.pgconn.ssl_in_use == (mode == "require")
                    assert client.execute("SELECT 1").fetchall() == [(1,)]
        finally:
            server.terminate()


def test_a_client_gets_the_database_that_it_names(port: int, connect: Connect) -> None:
    assert 'database "shop" does not exist' in user_of(port, dbname="shop")
    connect(dbname="postgres").execute("CREATE DATABASE shop")
    connect(dbname="shop").execute("CREATE TABLE item (id integer)")
    with pytest.raises(psycopg.errors.UndefinedTable):
        connect().execute("TABLE item")


def test_template1_is_main_with_a_warning_until_a_database_has_that_name(port: int, connect: Connect) -> None:
    def is_warned() -> bool:
        with closing(Wire(port)) as wire:
            return "N" in letters(wire.start(database="template1"))

    client = connect(dbname="template1")
    assert client.execute("SELECT current_database()").fetchall() == [("main",)] and is_warned()
    client.execute("CREATE DATABASE template1")
    assert connect(dbname="template1").execute("SELECT current_database()").fetchall() == [("template1",)]
    assert not is_warned()


def test_reset_all_returns_to_the_startup_options(port: int, connect: Connect) -> None:
    client = connect(
        options=r"-c search_path=a,\ b --statement-timeout=5min -cTimeZone=Asia/Tokyo", application_name="x"
    )
    for text in (
        "SELECT 1",
        "SET search_path = c; SET default_transaction_isolation = serializable; RESET ALL",
        "DISCARD ALL",
    ):
        client.execute(text)
        assert [
            client.execute(f"SHOW {name}").fetchall()[0][0]
            for name in ("search_path", "statement_timeout", "timezone", "application_name", "transaction_isolation")
        ] == ["a, b", "5min", "Asia/Tokyo", "x", "read committed"]
    assert "unrecognized configuration parameter" in user_of(port, options="-c nothing=1")
    assert "invalid command-line argument" in user_of(port, options="-x")


def test_newer_versions_are_negotiated_and_older_ones_refused(port: int) -> None:
    with closing(Wire(port)) as newer, closing(Wire(port)) as older:
        first, *others = newer.ask(startup(VERSION + 2, **{"_pq_.more": "1"}))
        assert first == ("v", struct.pack(">ii", VERSION, 1) + b"_pq_.more\0") and others[-1].letter == "Z"
        assert [answer.fields["C"] for answer in older.ask(startup(2 << 16))] == ["0A000"]


def test_a_cancel_request_needs_the_right_secret_key(db: phantomdb.Database, port: int) -> None:
    def cancel(key: bytes) -> None:
        with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as line:
            line.sendall(message(b"", struct.pack(">I", 80877102) + key))
            line.shutdown(socket.SHUT_WR)  # as a pooler does, which waits for nothing
            assert line.recv(1) == b""

    with closing(Wire(port)) as client, ThreadPoolExecutor() as pool:
        key = next(answer.body for answer in client.start() if answer.letter == "K")
        assert client.ask(query("SELECT pg_backend_pid()"))[1].values == [b"%d" % int.from_bytes(key[:4], "big")]
        cancel(key)  # nothing runs
        for sent, outcome in ((key[:4] + bytes(byte ^ 1 for byte in key[4:]), "TDCZ"), (key, "EZ")):
            db.sql("SELECT pg_advisory_lock(1)")
            running = pool.submit(client.ask, query("SELECT pg_advisory_xact_lock(2), pg_advisory_xact_lock(1)"))
            until(lambda: not db.sql("SELECT pg_try_advisory_xact_lock(2)").scalar())
            cancel(sent)
            if sent == key:
                assert running.result(PATIENCE_S)[0].fields["C"] == "57014"
            db.sql("SELECT pg_advisory_unlock(1)")
            assert letters(running.result(PATIENCE_S)) == outcome


@pytest.mark.slow
def test_a_user_ends_only_sessions_of_its_own(db: phantomdb.Database, tmp_path: Path) -> None:
    made = {str(role): keys.add(tmp_path, str(role), role) for role in Role}
    with served(db, keys=keys.KeyRing(tmp_path / keys.FILE_NAME)) as port:
        admin, writer, reader = clients = [
            psycopg.connect(host="127.0.0.1", port=port, dbname="main", autocommit=True, password=made[name])
            for name in ("admin", "writer", "reader")
        ]
        text, number = "SELECT pg_terminate_backend(%s)", [writer.info.backend_pid]
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            reader.execute(text, number)
        writer.execute("BEGIN; SELECT pg_advisory_lock(1)")
        states = "SELECT usename, state, query LIKE '<%' FROM pg_stat_activity ORDER BY 1"
        assert reader.execute(states).fetchall() == [
            ("admin", None, True),
            ("reader", "active", False),
            ("writer", None, True),
        ]
        assert admin.execute(states).fetchall()[1:] == [
            ("reader", "idle", False),
            ("writer", "idle in transaction", False),
        ]
        assert admin.execute(text, number).fetchall() == [(True,)]
        until(lambda: db.sql("SELECT pg_try_advisory_xact_lock(1)").scalar())
        with pytest.raises(psycopg.errors.AdminShutdown):
            writer.execute("SELECT 1")
        assert admin.execute(text, number).fetchall() == [(False,)]
        for client in clients:
            client.close()


@pytest.mark.parametrize(
    "last_message",
    [struct.pack(">IIII", 16, 80877102, 1, 1), startup() + message(b"X"), startup() + message(b"?") + bytes(100_000)],
    ids=["a request to cancel", "Terminate", "garbage"],
)
def test_the_server_ends_tls_before_it_closes(
    db: phantomdb.Database, certificate: tuple[Path, Path], last_message: bytes
) -> None:
    with (
        served(db, tls=tls_context(*certificate)) as port,
        socket.create_connection(("127.0.0.1", port), PATIENCE_S) as plain,
    ):
        plain.sendall(struct.pack(">II", 8, 80877103))
        assert plain.recv(1) == b"S"
        context = ssl.create_default_context(cafile=certificate[0])
        context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        with context.wrap_socket(plain, server_hostname="127.0.0.1", suppress_ragged_eofs=False) as encrypted:
            encrypted.sendall(last_message)
            while data := encrypted.recv(1 << 16):  # without close_notify: SSLEOFError
                pass
            assert data == b""


def test_a_server_that_stops_tells_its_idle_clients(db: phantomdb.Database) -> None:
    with served(db) as port:
        client = psycopg.connect(host="127.0.0.1", port=port, dbname="main", user="any", autocommit=True)
        client.execute("SELECT 1")
    with closing(client), pytest.raises(psycopg.errors.AdminShutdown, match="the server is stopping"):
        client.execute("SELECT 1")
