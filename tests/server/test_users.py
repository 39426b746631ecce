"""The users of an application: tokens, the anonymous role, the routes that they reach, and their limits."""

from __future__ import annotations

import base64
import hmac
import json
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.roles import Role
from phantomdb.server import ServerOptions, keys, watched_files
from phantomdb.server.callers import tokens_of
from phantomdb.server.parts import OPERATIONS
from phantomdb.server.users import allowances, key_set, tokens, user
from phantomdb.server.users.exposure import ROUTES
from tests.support.server.served import Client, served
from tests.support.server.tokens import (
    JWK,
    NOTES,
    SECRET,
    ask,
    bearer,
    heard,
    key_file,
    notes,
    socket_of,
    subscribe,
    token,
)
from tests.support.waiting import until

SETUP = (
    NOTES
    + """
CREATE FUNCTION nap(s float8) RETURNS void LANGUAGE sql AS 'SELECT pg_sleep(s)';
CREATE FUNCTION locked() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'SELECT pg_advisory_xact_lock(1)';
GRANT EXECUTE ON FUNCTION nap, locked TO member;"""
)
LIST, LIVE = "{ note { id } }", "subscription { note { id } }"
Serve = Callable[..., Client]


@pytest.fixture
def serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Serve]:
    monkeypatch.setattr(watched_files, "LOOK_S", 0)
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(
            served(
                SETUP, user_route=ROUTES, **{"jwt_keys": key_file(tmp_path), "keys_folder": str(tmp_path), **options}
            )
        )


@pytest.fixture(scope="module")
def client(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    file = key_file(tmp_path_factory.mktemp("keys"))
    with served(SETUP, jwt_keys=file, anonymous_role="visitor", user_route=ROUTES) as found:
        yield found


# -------------------------------------------------------------------- tokens


def test_the_claims_decide_which_rows_come(client: Client) -> None:
    for _ in range(2):
        assert [ask(client, one) for one in (token("a"), token("b"), token("c"), None)] == [
            notes(1),
            notes(2),
            notes(),
            notes(3),
        ]
    assert ask(client, token("a", role=None)) == notes(3), "without a role it has the anonymous one"
    assert ask(client, token("a", role="nobody")) == "insufficient_privilege"
    assert [
        one["owner"] for one in client.get("/collections/note", headers=bearer(token("b"))).json()["documents"]
    ] == ["b"]
    assert client.post("/collections/note/count_documents", json={"filter": {}}, headers=bearer(token("b"))).json() == {
        "count": 1
    }


def unsigned(header: dict[str, Any], secret: bytes | None = None) -> str:
    parts = [json.dumps(part).encode() for part in (header, {"sub": "a", "role": "member", "exp": 1 << 40})]
    signed = b".".join(base64.urlsafe_b64encode(part).rstrip(b"=") for part in parts)
    signature = b"" if secret is None else base64.urlsafe_b64encode(hmac.digest(secret, signed, "sha256"))
    return (signed + b"." + signature.rstrip(b"=")).decode()


BAD = {
    "expired": lambda: token(exp=int(time.time()) - 1),
    "endless": lambda: token(exp=None),
    "exp as text": lambda: token(exp=str(1 << 40)),
    "exp infinite": lambda: token(exp=float("inf")),
    "early": lambda: token(nbf=1 << 39),
    "other secret": lambda: token(key=b"t" * 32),
    "other key": lambda: token(kid="two"),
    "other algorithm": lambda: token(key=SECRET * 2, algorithm="HS512"),
    "unsigned": lambda: unsigned({"alg": "none"}),
    "no algorithm": lambda: unsigned({}, SECRET),
    "kid a list": lambda: unsigned({"alg": "HS256", "kid": []}, SECRET),
    "audience": lambda: token(aud="other"),
    "garbage": lambda: "a.b.c",
    "dots": lambda: "..",
    "huge": lambda: token(more="x" * 30_000),
    **{
        f"role {role}": lambda role=role: token(role=role)
        for role in ("admin", "Writer", "reader", "phantomdb", "public", "", 3, ["member"])
    },
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", BAD)
def test_bad_tokens_are_refused_and_not_taken_for_anonymous(client: Client, kind: str) -> None:
    assert ask(client, BAD[kind]()) == 401
    with socket_of(client, {"Authorization": f"Bearer {BAD[kind]()}"}) as socket:
        assert heard(socket) == 4403


def test_a_token_needs_the_right_audience_and_issuer(serve: Serve) -> None:
    client = serve(jwt_audience=("notes", "more"), jwt_issuer=("us",))
    assert ask(client, token(aud=["x", "notes"], iss="us")) == notes(1)
    for claims in (
        {"aud": "x", "iss": "us"},
        {"iss": "us"},
        {"aud": "notes", "iss": "u"},
        {"aud": "notes"},
        {"aud": "notes", "iss": "us", "role": None},
    ):
        assert ask(client, token(**claims)) == 401
    assert ask(client, None) == 401, "there is no local user: a proxy would pass for one"


def test_tokens_are_verified_by_public_keys(serve: Serve, tmp_path: Path) -> None:
    private = {
        "RS256": rsa.generate_private_key(65537, 2048),
        "ES256": ec.generate_private_key(ec.SECP256R1()),
        "EdDSA": ed25519.Ed25519PrivateKey.generate(),
    }
    described = [
        {**jwt.get_algorithm_by_name(name).to_jwk(key.public_key(), as_dict=True), "kid": name}
        for name, key in private.items()
    ]
    client = serve(jwt_keys=key_file(tmp_path, {"kty": "new"}, {**JWK, "use": "enc"}, *described, name="public.json"))
    for name, key in private.items():
        assert ask(client, token(key=key, algorithm=name, kid=name)) == notes(1)
        assert ask(client, token(key=key, algorithm=name, kid=None)) == notes(1)
    public = (
        private["RS256"]
        .public_key()
        .public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    )
    assert ask(client, unsigned({"alg": "HS256", "kid": "RS256"}, public)) == ask(client, token()) == 401


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (None, "cannot be read"),
        ("-----BEGIN PUBLIC KEY-----", "is not JSON"),
        ("[]", "is not a JWK set"),
        ('{"kty": "oct", "k": "c2hvcnQ"}', "needs 32 bytes"),
        ('{"keys": [{"kty": "RSA"}]}', "malformed"),
        ('{"kty": "oct"}', "has no key"),
        (json.dumps({**JWK, "alg": "none"}), "has no key"),
    ],
)
def test_a_bad_file_of_keys_is_named(tmp_path: Path, text: str | None, words: str) -> None:
    if text is not None:
        (tmp_path / "set").write_text(text)
    with pytest.raises(InvalidArgument, match=words):
        tokens_of(ServerOptions(jwt_keys=str(tmp_path / "set")))


@pytest.mark.parametrize("options", [{"anonymous_role": "Admin"}, {"jwt_audience": ("x",)}])
def test_wrong_token_options_are_refused(options: dict[str, Any]) -> None:
    with pytest.raises(InvalidArgument):
        tokens_of(ServerOptions(**options))


def test_keys_of_a_file_change_without_a_restart(serve: Serve, tmp_path: Path) -> None:
    client, old, new = serve(), token(), token(kid="two")
    with socket_of(client, {"headers": bearer(old)}) as socket:
        assert heard(socket)["type"] == "connection_ack" and ask(client, old) == notes(1)
        Path(key_file(tmp_path)).write_text("{")
        assert ask(client, old) == notes(1), "a file that is being written changes nothing"
        key_file(tmp_path, {**JWK, "kid": "two"})
        assert heard(socket) == 4403
    assert (ask(client, old), ask(client, new)) == (401, notes(1))


def test_keys_are_fetched_from_a_provider(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    offered: list[dict[str, str]] = []
    fetches: list[str] = []

    class Provider(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            fetches.append(self.path)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"keys": offered}).encode() if offered else b"<h1>Maintenance")

        def log_message(self, *_: Any) -> None:
            pass

    monkeypatch.setattr(key_set, "PAUSE_S", 0)
    with HTTPServer(("127.0.0.1", 0), Provider) as provider:
        threading.Thread(target=provider.serve_forever, args=(0.01,)).start()
        try:
            client = serve(jwt_keys=f"http://127.0.0.1:{provider.server_port}/jwks")
            assert ask(client, token()) == 503
            offered.append(JWK)
            assert ask(client, token()) == notes(1)
            offered.append({**JWK, "kid": "two"})
            assert ask(client, token(kid="two")) == notes(1)
            offered.clear()
            assert (ask(client, token(kid="three")), ask(client, token("b"))) == (401, notes(2)), "the old ones stay"
            monkeypatch.setattr(key_set, "PAUSE_S", 3600)
            assert ask(client, token(kid="three")) == 401  # waits for a fetch that has begun in the background
            fetches.clear()
            assert {ask(client, token(kid=str(number))) for number in range(5)} == {401} and not fetches
        finally:
            provider.shutdown()


# -------------------------------------------------------------------- routes

OPEN = ("/health", "/ready", "/collections", "/pages")


@pytest.mark.parametrize(
    "operation",
    [one for one in OPERATIONS if not one.path.startswith(OPEN)],
    ids=lambda one: f"{one.method} {one.path}",
)
def test_non_graphql_routes_refuse_tokens_and_anonymous_callers(client: Client, operation: Any) -> None:
    path = operation.path.replace("{token}", "t") + ("?table=t" if operation.file_type else "")
    body = {"/sql": {"sql": "SELECT 1"}, "/backup": {"path": "b"}}.get(path, {})
    for headers, status in ((bearer(token()), 403), ({}, 401)):
        if operation.file_type:
            headers = {**headers, "content-type": operation.file_type}
        assert client.request(operation.method, path, json=body, headers=headers).status_code == status


@pytest.mark.slow
def test_keys_work_beside_tokens_and_a_token_cannot_use_their_transactions(serve: Serve, tmp_path: Path) -> None:
    admin, client = keys.add(tmp_path, "root", Role.ADMIN), serve(anonymous_role="visitor")
    assert (ask(client, admin), ask(client, token()), ask(client, None)) == (notes(1, 2, 3), notes(1), notes(3))
    transaction = client.post("/transactions", headers=bearer(admin)).json()["transaction"]
    assert (
        client.post(
            "/graphql", json={"query": LIST}, headers={**bearer(token()), "phantom-transaction": transaction}
        ).status_code
        == 404
    )


def test_pages_belong_to_their_user(serve: Serve) -> None:
    client, ada = serve(user_threads=2), bearer(token())
    client.service.database.sql("INSERT INTO note VALUES (4, 'a'), (5, 'b')")
    of_bob = client.get("/collections/note?limit=1", headers=(bob := bearer(token("b")))).json()["next"]
    first, *_, last = [client.get("/collections/note?limit=1", headers=ada).json()["next"] for _ in range(3)]
    assert [
        client.get(path, headers=headers).status_code
        for path, headers in ((last, bob), (last, ada), (first, ada), (of_bob, bob))
    ] == [404, 200, 404, 200]


def test_sockets_and_streams_end_when_the_token_does(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    client, short = serve(), token(exp=1 << 35)
    with (
        socket_of(client, bearer(short)) as socket,
        socket_of(client, bearer(token("b"))) as other,
        client.stream(
            "POST", "/graphql", json={"query": LIVE}, headers={**bearer(short), "accept": "text/event-stream"}
        ) as stream,
    ):
        events = (json.loads(line[5:]) for line in stream.iter_lines() if line.startswith("data: "))
        assert heard(socket) == heard(other) and subscribe(socket) == next(events) == {"data": notes(1)}
        for module in (tokens, user):
            monkeypatch.setattr(module, "clock", type("Later", (), {"unix_s": lambda: 1 << 35}))
        assert heard(socket) == 4403
        assert [event["errors"][0]["message"] for event in events] == ["the token has expired"]
        assert subscribe(other) == {"data": notes(2)}
    assert ask(client, short) == 401


# -------------------------------------------------------------------- limits


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The time by which allowances refill."""
    now_s = [0.0]
    monkeypatch.setattr(allowances, "time", type("Clock", (), {"monotonic": lambda: now_s[0]}))
    return now_s


def test_the_rate_limit_applies_to_each_subject_separately(serve: Serve, clock: list[float]) -> None:
    client = serve(user_requests_per_minute=3, anonymous_role="visitor")
    assert [ask(client, token(serial=number)) for number in range(4)] == [notes(1)] * 3 + [429]
    answer = client.get("/collections/note", headers=bearer(token()))
    assert (answer.json()["error"]["code"], answer.headers["retry-after"]) == ("rate_limited", "20")
    batch = client.post("/graphql", json=[{"query": LIST}] * 4).json()
    assert ["data" in one for one in batch] == [True, True, True, False]
    assert ask(client, token("b")) == notes(2)
    clock[0] += 20
    assert [ask(client, token()) for _ in range(2)] == [notes(1), 429]


def test_a_user_over_the_time_budget_gets_429_until_it_refills(serve: Serve, clock: list[float]) -> None:
    client = serve(user_seconds_per_minute=0.05)
    assert ask(client, token(), "mutation { nap(s: 0.1) }") == {"nap": True}
    assert (ask(client, token()), ask(client, token("b"))) == (429, notes(2))
    clock[0] += 1e6
    assert ask(client, token()) == notes(1)


def test_requests_of_one_user_wait_for_each_other(serve: Serve, pool: ThreadPoolExecutor) -> None:
    client = serve(user_threads=1, user_seconds_per_minute=1000)
    with client.service.database.transaction() as txn:
        txn.sql("SELECT pg_advisory_xact_lock(1)")
        held = client.service.allowances.of("sub a")._held
        first = pool.submit(ask, client, token(), "mutation { locked }")
        until(lambda: held["requests"] == 1)
        second = pool.submit(ask, client, token())
        until(lambda: held["requests"] == 2)
        assert ask(client, token("b")) == notes(2) and not second.done()
    assert (first.result(), second.result()) == ({"locked": True}, notes(1))


def test_subscriptions_and_sockets_beyond_a_users_limit_are_refused(serve: Serve) -> None:
    client = serve(user_subscriptions=1)
    with socket_of(client, bearer(token())) as socket:
        assert heard(socket)["type"] == "connection_ack" and subscribe(socket) == {"data": notes(1)}
        assert subscribe(socket, "2")[0]["extensions"]["code"] == "rate_limited"
        with socket_of(client, bearer(token())) as second:
            assert heard(second) == 1013
        socket.send(json.dumps({"type": "complete", "id": "1"}))
        until(lambda: subscribe(socket, "2") == {"data": notes(1)})
    until(lambda: not client.service.allowances.of("sub a")._held.total())


def test_allowances_of_idle_users_are_pruned(clock: list[float]) -> None:
    known = allowances.Allowances(ServerOptions())
    known.of("busy").hold("subscriptions", 1)
    for number in range(5 * allowances.PRUNED_FROM):
        known.of(str(number))
    assert len(known._by_subject) <= allowances.PRUNED_FROM and "busy" in known._by_subject


def test_an_ipv6_network_is_one_anonymous_caller() -> None:
    subjects = [
        user.anonymous("x", address).subject
        for address in ("2001:db8::1", "2001:db8::2", "2001:db8:0:1::1", "::ffff:192.0.2.1", "192.0.2.1")
    ]
    assert subjects[0] == subjects[1] != subjects[2] != subjects[3] == subjects[4]
