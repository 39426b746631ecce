"""An App in another web application, and its login hook."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
from fastapi import FastAPI
from starlette.requests import HTTPConnection
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect

import phantomdb
from phantomdb import App, Context, Identity
from phantomdb.errors import FeatureNotSupported, InvalidArgument, InvalidDefinition
from phantomdb.server import ServerOptions, application, keys
from phantomdb.server.users.exposure import ROUTES
from tests.support.paths import ROOT
from tests.support.server.served import web_server
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow
SCHEMA = """
CREATE TABLE login (token text PRIMARY KEY, name text); INSERT INTO login VALUES ('a', 'ada'), ('b', 'bob');
CREATE TABLE note (id serial PRIMARY KEY, owner text); INSERT INTO note (owner) VALUES ('ada'), ('bob');
CREATE FUNCTION note_broken(n note) RETURNS integer STABLE LANGUAGE sql AS 'SELECT 1 / (n.id - n.id)';
CREATE ROLE member; CREATE ROLE visitor; GRANT SELECT ON note TO member;
GRANT EXECUTE ON FUNCTION note_broken TO member; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')"""
DJANGO = """
import asyncio
from importlib import import_module
from types import SimpleNamespace
import django, httpx, phantomdb
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.management import call_command
from starlette.requests import HTTPConnection

urlpatterns = []
settings.configure(
    SECRET_KEY="test", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"],
    INSTALLED_APPS=["django.contrib." + name for name in ("auth", "contenttypes", "sessions")],
    DATABASES=dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME="site.db")))
django.setup()
call_command("migrate", verbosity=0)
from django.test import Client
browser = Client()
browser.force_login(django.contrib.auth.get_user_model().objects.create_user("ada"))
db, app = phantomdb.open(":memory:"), phantomdb.App()
db.sql("CREATE ROLE member")

@app.query(roles=["member"])
def me(context: phantomdb.Context) -> int:
    return context.claims["sub"]

{hook}
{mount}

async def main():
    async with httpx.AsyncClient(transport=httpx.ASGITransport(application), base_url="http://localhost") as client:
        print((await client.post("/graphql", json=dict(query="{{ me }}"))).status_code)
        client.cookies["sessionid"] = browser.cookies["sessionid"].value
        print((await client.post("/graphql", json=dict(query="{{ me }}"))).text)
        print((await client.get("/other")).status_code)

asyncio.run(main())
"""
ADA = {"cookie": "theme=dark; session=a"}

app = App()
WHO = app.persist("{ who: me }")


@app.authenticate
def identify(request: HTTPConnection, context: Context) -> Identity | None:
    token = request.cookies.get("session") or request.headers.get("authorization", "").removeprefix("Bearer ")
    match token:
        case "broken":
            raise KeyError("a secret")
        case "writing":
            context.sql("DELETE FROM login")
        case "admin":
            return Identity("admin")
        case "old" | "brief":
            return Identity("member", {"sub": "ada"}, datetime.now(UTC) + timedelta(seconds=token == "brief"))
    login = context.row("SELECT name FROM login WHERE token = ?", [token])
    return login and Identity("member", {"sub": login["name"]})


@app.query(roles=["public"])
def me(context: Context) -> str:
    return f"{context.role} {context.claims.get('sub')}"


@app.mutation(roles=["member"])
def add(context: Context) -> int:
    with context.as_admin():
        return context.sql("INSERT INTO note (owner) VALUES (?) RETURNING id", [context.claims["sub"]]).scalar()


@contextmanager
def in_fastapi(db: Any, own: App = app, **options: Any) -> Iterator[httpx.Client]:
    outer = FastAPI()
    outer.mount("/api/graphql", own.asgi(db, ServerOptions(**options)))
    with web_server(outer) as client:
        yield client


@pytest.fixture(scope="module", params=["open", "attach", "connect", "aio"])
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx.Client]:
    """Over a database of each kind. The last one is not `main`."""
    with ExitStack() as stack:
        if request.param == "attach":
            db: Any = stack.enter_context(phantomdb.connect(tmp_path_factory.mktemp("attached"), attach=True))
        else:
            db = stack.enter_context(phantomdb.open(":memory:", app=None if request.param == "open" else app))
        if request.param == "connect":
            db = stack.enter_context(phantomdb.connect(phantomdb.url(db, "phantomdb")))
        if request.param == "aio":
            db.sql("CREATE DATABASE shop")
            stack.enter_context(db.session("shop")).sql(SCHEMA)
            db = phantomdb.aio.connect(phantomdb.url(db, "phantomdb"), database="shop")
        else:
            db.sql(SCHEMA)
        yield stack.enter_context(in_fastapi(db, allow_origin=("https://friend.example",), graphql_fields=3))


def ask(client: httpx.Client, text: str, headers: dict[str, str] | None = None, path: str = "/api/graphql/") -> Any:
    """The data, or the code of the first error."""
    answer = client.post(path, json={"query": text}, headers=headers).json()
    return answer["errors"][0]["extensions"]["code"] if "errors" in answer else answer["data"]


@contextmanager
def subscribed(client: httpx.Client, headers: dict[str, str], **payload: str) -> Iterator[ClientConnection]:
    url = f"ws://{client.base_url.netloc.decode()}/api/graphql/"
    with connect(url, subprotocols=["graphql-transport-ws"], additional_headers=headers, proxy=None) as socket:
        socket.send(json.dumps({"type": "connection_init", "payload": payload}))
        assert json.loads(socket.recv(PATIENCE_S))["type"] == "connection_ack"
        socket.send(json.dumps({"type": "subscribe", "id": "1", "payload": {"query": "subscription { note { id } }"}}))
        yield socket


def pushed(socket: ClientConnection) -> list[int]:
    return [note["id"] for note in json.loads(socket.recv(PATIENCE_S))["payload"]["data"]["note"]]


def test_the_hook_gives_role_and_claims_by_a_cookie_or_a_token_of_its_own(site: httpx.Client) -> None:
    assert ask(site, "{ me note { owner } }", ADA) == {"me": "member ada", "note": [{"owner": "ada"}]}
    assert ask(site, "{ me }", {"authorization": "Bearer b"}) == {"me": "member bob"}
    for headers in ({}, {"cookie": "session=x"}, {"authorization": "Bearer x"}, {"cookie": "session=old"}):
        assert ask(site, "{ me }", headers) == "unauthorized"
    assert ask(site, "{ me }", ADA | {"phantomdb-role": "admin"}) == "forbidden"


def test_only_graphql_is_mounted_and_get_runs_no_mutation(site: httpx.Client) -> None:
    assert site.post("/api/graphql/sql", json={"sql": "SELECT 1"}, headers=ADA).status_code == 400
    assert site.get("/api/graphql/", headers=ADA | {"accept": "text/html, */*"}).status_code == 400
    assert site.get("/api/graphql/", params={"query": "mutation { add }"}, headers=ADA).status_code == 405
    assert site.get("/api/graphql/", params={"query": "{ me }"}, headers=ADA).json() == {"data": {"me": "member ada"}}


def test_limits_batches_and_persisted_queries_are_those_of_a_server(site: httpx.Client) -> None:
    assert ask(site, "{ a: me b: me c: me d: me }", ADA) == "too_many_fields"
    assert ask(site, "{ me", ADA) == "GRAPHQL_PARSE_FAILED"
    persisted = {"extensions": {"persistedQuery": {"sha256Hash": WHO}}}
    answers = site.post("/api/graphql/", json=[persisted, {"query": "{ me }"}], headers=ADA).json()
    assert answers == [{"data": {"who": "member ada"}}, {"data": {"me": "member ada"}}]


def test_a_subscription_that_is_refused_or_fails_ends_with_one_error(site: httpx.Client) -> None:
    def events(text: str) -> list[str]:
        answer = site.post("/api/graphql/", json={"query": text}, headers=ADA | {"accept": "text/event-stream"})
        results = [json.loads(line[5:]) for line in answer.text.splitlines() if line.startswith("data: ")]
        return [result["errors"][0]["extensions"]["code"] for result in results]

    assert events("subscription { nothing }") == ["GRAPHQL_VALIDATION_FAILED"]
    assert events("subscription { note(limit: -1) { id } }") == ["invalid_limit"]
    assert events("subscription { note { broken } }") == ["division_by_zero"]


def test_nobody_gets_the_rights_of_the_connection_s_key_without_a_login() -> None:
    with phantomdb.open(":memory:") as served, phantomdb.connect(phantomdb.url(served, "phantomdb")) as db:
        with in_fastapi(db, App()) as client:
            assert ask(client, "{ __typename }") == "unauthorized"


@pytest.mark.heavy
def test_django_serves_the_endpoint_with_its_own_sessions_as_the_manual_says(tmp_path: Path) -> None:
    blocks = re.findall(r"```py\n(.*?)```", (ROOT / "docs/guides/app.md").read_text("utf-8"), re.DOTALL)
    [mount], [hook] = (
        [block for block in blocks if word in block] for word in ("get_asgi_application", "SessionStore")
    )
    (tmp_path / "site_.py").write_text(DJANGO.format(hook=hook, mount=mount), "utf-8")
    done = subprocess.run([sys.executable, "site_.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["401", '{"data":{"me":1}}', "404"], done.stderr


@pytest.mark.parametrize("schemas", [(), ("private",)])
def test_over_a_connection_users_get_only_the_published_schemas(schemas: tuple[str, ...]) -> None:
    with phantomdb.open(":memory:") as served, phantomdb.connect(phantomdb.url(served, "phantomdb")) as db:
        db.sql("""CREATE ROLE visitor; CREATE SCHEMA private; GRANT USAGE ON SCHEMA private TO visitor;
        CREATE TABLE private.plan AS SELECT 7 AS id; GRANT SELECT ON private.plan TO visitor""")
        with web_server(App().asgi(db, ServerOptions(anonymous_role="visitor", user_schema=schemas))) as client:
            for root in ("query", "subscription"):
                asked = {"query": root + " { privatePlan { id } }"}
                with client.stream("POST", "/", json=asked, headers={"accept": "text/event-stream"}) as answer:
                    first = next(line for line in answer.iter_lines() if line.startswith("data:"))
                assert ('"id":7' if schemas else "GRAPHQL_VALIDATION_FAILED") in first


def test_a_server_without_the_app_is_refused_unless_the_app_has_no_code_for_it(
    caplog: pytest.LogCaptureFixture,
) -> None:
    only_login = App()
    only_login.authenticate(identify)
    with phantomdb.open(":memory:") as served, phantomdb.connect(phantomdb.url(served, "phantomdb")) as db:
        db.sql(SCHEMA)
        with pytest.raises(InvalidArgument, match="serve --app"):
            app.asgi(db)
        with pytest.raises(FeatureNotSupported, match="request_memory_bytes"):
            only_login.asgi(db, ServerOptions(request_memory_bytes=1 << 30))
        App(version="older").start(served)
        app.asgi(db)
        assert "the server runs version older" in caplog.text
        with in_fastapi(db, only_login) as client:
            assert ask(client, "{ note { owner } }", ADA) == {"note": [{"owner": "ada"}]}
            db.close()
            assert ask(client, "{ note { owner } }", ADA) == "closed"


def test_a_database_that_is_not_main_admits_the_users_who_may_connect(tmp_path: Any) -> None:
    with phantomdb.open(tmp_path) as main:
        main.sql("CREATE DATABASE shop")
        with phantomdb.open(tmp_path, database="shop") as db, in_fastapi(db) as client:
            db.sql(SCHEMA)
            assert ask(client, "{ me }", ADA) == "insufficient_privilege"
            db.sql("GRANT CONNECT ON DATABASE shop TO member")
            assert ask(client, "{ note { owner } }", ADA) == {"note": [{"owner": "ada"}]}


@pytest.mark.parametrize("token", ["broken", "writing", "admin"])
def test_a_hook_that_fails_admits_nobody(site: httpx.Client, token: str, caplog: pytest.LogCaptureFixture) -> None:
    answer = site.post("/api/graphql/", json={"query": "{ me }"}, headers={"cookie": f"session={token}"})
    assert answer.status_code == 500 and "secret" not in answer.text
    assert "the login hook has failed" in caplog.text
    assert ask(site, "{ me }", ADA) == {"me": "member ada"}


def test_cookies_count_only_from_our_own_origin_and_the_allowed_ones(site: httpx.Client) -> None:
    assert ask(site, "{ me }", ADA | {"origin": "https://other.example"}) == "unauthorized"
    with pytest.raises(ConnectionClosed, match="4403"), subscribed(site, ADA | {"origin": "https://other.example"}):
        pass
    answer = site.post("/api/graphql/", json={"query": "{ me }"}, headers=ADA | {"origin": "https://friend.example"})
    assert answer.status_code == 200 and answer.headers["access-control-allow-credentials"] == "true"


def test_subscriptions_have_the_identity_until_it_expires(site: httpx.Client) -> None:
    with subscribed(site, ADA) as ada, subscribed(site, {}, Authorization="Bearer b") as bob:
        assert (pushed(ada), pushed(bob)) == ([1], [2])
        added = ask(site, "mutation { add }", {"cookie": "session=b"})["add"]
        assert pushed(bob) == [2, added]
    with pytest.raises(ConnectionClosed, match="4403"), subscribed(site, {"cookie": "session=brief"}) as brief:
        while True:
            brief.recv(PATIENCE_S)


def test_a_server_asks_the_hook_only_where_users_are_admitted_and_no_key_is_given(tmp_path: Any) -> None:
    own, asked = App(), []
    own.query(roles=["public"])(me)

    @own.authenticate
    async def by_header(request: HTTPConnection) -> Identity | None:
        asked.append(request.url.path)
        return Identity("member", {"sub": name}) if (name := request.headers.get("x-name")) else None

    with phantomdb.open(tmp_path, app=own) as db:
        db.sql(SCHEMA)
        key = {"authorization": f"Bearer {keys.add(tmp_path, 'boss', phantomdb.query.roles.Role.ADMIN)}"}
        with web_server(application(db, ServerOptions(anonymous_role="visitor", user_route=ROUTES))) as client:
            assert ask(client, "{ me }", key, "/graphql") == {"me": "admin None"}
            assert client.get("/health").status_code == 200
            assert client.post("/sql", json={"sql": "SELECT 1"}, headers={"x-name": "ada"}).status_code == 401
            assert not asked
            assert ask(client, "{ me }", {}, "/graphql") == {"me": "visitor None"}
            assert ask(client, "{ me }", {"x-name": "ada"}, "/databases/main/graphql") == {"me": "member ada"}
            found = client.post("/collections/note/find", json={}, headers={"x-name": "bob"})
            assert "bob" in found.text and "ada" not in found.text


async def awaited_with_context(request: HTTPConnection, context: Context) -> None: ...
def without_request(context: Context) -> None: ...
def with_two(request: HTTPConnection, other: int) -> None: ...


@pytest.mark.parametrize("function", [awaited_with_context, without_request, with_two, "text"])
def test_a_hook_that_cannot_be_called_is_refused(function: Any) -> None:
    with pytest.raises(InvalidDefinition, match="login hook"):
        App().authenticate(function)


@pytest.mark.parametrize("arguments", [("writer",), ("",), ("member", "{}"), ("member", {}, datetime(2030, 1, 1))])
def test_an_identity_has_a_role_of_create_role(arguments: Any) -> None:
    with pytest.raises(InvalidArgument):
        Identity(*arguments)
