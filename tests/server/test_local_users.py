"""A server without keys trusts its own user, and no other user of the machine."""

from __future__ import annotations

import os
import socket
from base64 import b64encode
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import httpx
import pytest

import phantomdb
from phantomdb.protocol import sockets
from phantomdb.query.roles import Role
from phantomdb.server import application, keys
from phantomdb.server.admission import local
from phantomdb.server.node.gate import SECRET_FILE, secret_of
from tests.support.cluster.servers import Server
from tests.support.postgresql.wire import served, user_of
from tests.support.server.protocols import CLIENTS, Flight, Http, Mongo, Postgres, code_of
from tests.support.server.served import serving, web_server
from tests.support.waiting import PATIENCE_S, until

NOBODY = 65534
REFUSED = "unauthorized", "forbidden"
JSON = {"content-type": "application/json"}
UNKNOWN_KEY = f"phantom_0123abcd_{'x' * 43}"
WITHOUT_IDENTIFICATION = "from phantomdb.protocol import sockets\nsockets.socket_owner = lambda *_: None"
every_protocol = pytest.mark.parametrize("kind", CLIENTS)
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a socket to somebody else")


@pytest.fixture
def owner_is(monkeypatch):
    """Makes the system give this answer about every connection."""

    def pretend(user):
        assert local.can_identify_users()
        monkeypatch.setattr(sockets, "socket_owner", lambda *_: user)
        if user is None:
            local.can_identify_users.cache_clear()

    yield pretend
    local.can_identify_users.cache_clear()


def outcome(server, kind, key=""):
    return code_of(lambda: server.client(kind, key=key).insert())


def status_for(user, url, path="/sql"):
    """That of a request by a connection of this user."""
    address = urlsplit(url)
    with closing(HTTPConnection(address.netloc, timeout=PATIENCE_S)) as connection:
        connection.sock = socket.socket()
        os.fchown(connection.sock.fileno(), user, -1)
        connection.sock.connect((address.hostname, address.port))
        connection.request("POST", path, '{"sql": "SELECT 1"}' if path == "/sql" else "{}", JSON)
        return connection.getresponse().status


@pytest.mark.parametrize("host", ["127.0.0.1", "127.0.0.2"])
def test_the_system_names_the_owner_of_an_open_connection_only(host):
    with socket.create_server((host, 0)) as listener:
        server = listener.getsockname()[:2]
        with socket.create_connection(server) as connection:
            client = connection.getsockname()
            assert local.is_own_user(client, server)
        assert sockets.socket_owner(client[:2], server) is None, "a closed socket passes for root's"
        assert sockets.socket_owner(server, (host, 1)) is None, "a listener is no connection"


@pytest.mark.slow
@every_protocol
def test_the_servers_own_user_needs_no_key(serve, kind):
    assert outcome(serve(has_keys=False), kind) == "ok"


@pytest.mark.slow
@every_protocol
def test_another_user_is_refused_until_it_has_a_key(serve, owner_is, kind):
    owner_is(os.geteuid() + 1)
    server = serve(has_keys=False)
    assert outcome(server, kind) in REFUSED
    assert server.db.sql("SELECT count(*) FROM item").scalar() == 1
    assert outcome(server, kind, keys.add(server.folder, "guest", Role.WRITER)) == "ok"


@pytest.mark.slow
@pytest.mark.parametrize("kind", [kind for kind in CLIENTS if kind is not Postgres])  # which is asked for none
def test_a_key_that_cannot_be_checked_does_not_pass_for_the_admins(serve, kind):
    assert outcome(serve(has_keys=False), kind, UNKNOWN_KEY) == "unauthorized"


def test_http_refuses_other_credentials_too(serve):
    answer = httpx.post(
        f"{serve(has_keys=False).url}/sql", json={"sql": "SELECT 1"}, auth=("app", "secret"), verify=False
    )
    assert answer.status_code == 401 and "has no keys" in answer.text


@pytest.mark.slow
def test_a_user_name_with_an_empty_password_does_not_pass_for_the_admin(serve):
    server = serve(has_keys=False)
    flight, mongo = server.client(Flight), server.client(Mongo)
    for credentials in (f"Basic {b64encode(b'app:').decode()}", "Basic ?", "Bearer "):
        flight.headers["authorization"] = credentials
        assert code_of(flight.read) == "unauthorized"
    assert code_of(lambda: mongo.command(saslStart=1, mechanism="PLAIN", payload=b"\0app\0")) == "unauthorized"


def test_connect_says_that_it_takes_no_password():
    with pytest.raises(phantomdb.errors.InvalidArgument, match="takes a key") as refusal:
        phantomdb.connect("phantomdb://app:secret@127.0.0.1:1")
    assert "secret" not in str(refusal.value)


def test_another_user_logs_in_by_the_password_of_a_role(owner_is):
    owner_is(os.geteuid() + 1)
    with phantomdb.open(":memory:") as db, served(db) as port:
        db.sql("CREATE USER app PASSWORD 'secret'")
        assert user_of(port, user="app", password="secret") == "app"
        assert "only serves its own user" in user_of(port, user="phantomdb")


@pytest.mark.slow
@every_protocol
def test_where_the_system_names_no_owner_a_secret_stands_in(serve, owner_is, kind):
    owner_is(None)
    server = serve(has_keys=False)
    secret_of(server.folder / SECRET_FILE)
    secret = server.admission.keys.local_secret
    assert [outcome(server, kind, key) for key in ("", secret[::-1], secret)] == ["unauthorized", "unauthorized", "ok"]
    keys.add(server.folder, "first", Role.READER)
    assert outcome(server, kind, secret) == "unauthorized"


def test_where_the_system_names_the_owner_there_is_no_secret(serve):
    server = serve(has_keys=False)
    secret_of(server.folder / SECRET_FILE)
    assert server.admission.keys.local_secret is None and outcome(server, Http) == "ok"


@pytest.mark.slow
def test_serve_prints_the_secret_in_its_urls(tmp_path):
    with serving(tmp_path, "--node-port", "0", before=WITHOUT_IDENTIFICATION) as (process, link):
        url, _, secret = link.partition("/#key=")
        assert httpx.get(f"{url}/catalog", verify=False).status_code == 401
        assert httpx.get(f"{url}/catalog", headers={"authorization": f"Bearer {secret}"}, verify=False).is_success
        with phantomdb.connect(process.stdout.readline().split()[-1]) as db:
            assert db.sql("SELECT current_user").scalar() == "local"


@as_root
def test_an_application_in_another_web_server_knows_its_user():
    with phantomdb.open(":memory:") as db, web_server(application(db)) as client:
        assert [status_for(user, str(client.base_url)) for user in (0, NOBODY)] == [200, 403]


@as_root
@pytest.mark.slow
def test_workers_know_their_user(tmp_path):
    with serving(tmp_path, "--workers", "1") as (_, url):
        for path, status in (("/sql", 200), ("/backups", 400)):  # the second is passed on to the owner
            assert [status_for(user, url, path) for user in (0, NOBODY)] == [status, 403]


@as_root
@pytest.mark.slow
def test_a_follower_does_not_lend_its_own_trust_to_a_client(tmp_path):
    with ExitStack() as stack:
        stack.callback((leader := Server(tmp_path / "1")).kill)
        stack.callback((follower := Server(tmp_path / "2", "--join", leader.url)).kill)
        until(lambda: status_for(0, follower.http, "/transactions") < 300)
        assert status_for(NOBODY, follower.http, "/transactions") == 403
        (tmp_path / "keys").mkdir()
        (tmp_path / "3").mkdir()
        (tmp_path / "3" / keys.FILE_NAME).write_text("[]")  # it asks for a key, and the leader does not
        options = "--join", leader.url, "--keys-folder", str(tmp_path / "keys")
        stack.callback((closed := Server(tmp_path / "3", *options)).kill)
        assert until(lambda: (status := status_for(NOBODY, closed.http, "/transactions")) < 500 and status) in (
            401,
            403,
        )
