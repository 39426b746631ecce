"""Users get only what is published: all else is closed by every way that they have."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path

import pytest
from graphql import get_introspection_query

from phantomdb import App, Context, Limits
from phantomdb.core.errors import InvalidArgument
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.parts import OPERATIONS
from phantomdb.server.routes.documents import METHODS
from phantomdb.server.routes.files import MEDIA_TYPE
from tests.support.server.served import Client, served
from tests.support.server.tokens import ask, bearer, heard, key_file, socket_of, subscribe, token
from tests.support.server.wallets import WALLETS

pytestmark = pytest.mark.slow

PAY = "mutation { privatePay(amount: 1000) }"
HIDDEN = (
    PAY,
    "{ privatePlan { id } }",
    "{ privateRich { id } }",
    "{ wallet { plan { id } } }",
    "{ wallet { privateEntry { id } } }",
    "{ wallet { twice } }",
    "{ wallet(where: {plan: {id: {eq: 1}}}) { id } }",
    "{ wallet(orderBy: {plan: {id: ASC}}) { id } }",
    "mutation { updateWalletById(id: 1, set: {privateEntry: {delete: {}}}) { id } }",
)
USERS = pytest.mark.parametrize("user", [token(), None], ids=["token", "anonymous"])


@pytest.fixture
def client(tmp_path: Path) -> Iterator[Client]:
    options = {"jwt_keys": key_file(tmp_path), "anonymous_role": "visitor", "keys_folder": str(tmp_path)}
    with served(WALLETS, "/db", **options) as found:
        yield found


def test_users_get_the_schemas_that_are_named(tmp_path: Path) -> None:
    with served(WALLETS, jwt_keys=key_file(tmp_path), user_schema=("public,private",)) as client:
        assert [query for query in HIDDEN if not isinstance(ask(client, token(), query), dict)] == []


@USERS
def test_graphql_has_nothing_of_a_hidden_schema(client: Client, user: str | None, tmp_path: Path) -> None:
    key = keys.add(tmp_path, "backend", "member" if user else "visitor")
    assert ask(client, key, PAY) == {"privatePay": 1000}, "a key of the same role has all, and a schema of its own"
    assert {ask(client, user, query) for query in HIDDEN} == {"GRAPHQL_VALIDATION_FAILED"}
    assert "private" not in json.dumps(ask(client, user, get_introspection_query())["__schema"]).lower()
    for name in ("PrivatePlan", "PrivatePlanWhere", "PrivateEntry", "PrivateTier"):
        assert ask(client, user, f'{{ __type(name: "{name}") {{ name }} }}') == {"__type": None}
    assert "privatePlan'?" not in client.post("/graphql", json={"query": "{ privatePla { id } }"}).text
    node = ask(client, key, "{ privatePlan { _nodeId } }")["privatePlan"][0]["_nodeId"]
    assert b"PrivatePlan" in base64.urlsafe_b64decode(node + "==")
    assert ask(client, key, f'{{ node(id: "{node}") {{ _nodeId }} }}') == {"node": {"_nodeId": node}}
    assert node not in str(ask(client, user, f'{{ node(id: "{node}") {{ _nodeId }} }}'))


@USERS
def test_functions_views_triggers_and_policies_go_on_using_a_hidden_schema(client: Client, user: str | None) -> None:
    assert ask(client, user, "mutation { bonus }") == {"bonus": 1}
    assert ask(client, user, "mutation { updateWallet(where: {}, inc: {credits: 1}) { credits } }") == {
        "updateWallet": [{"credits": 2}]
    }
    assert ask(client, user, "{ plans paidAggregate { count } history(limit: 1) { __typename walletId } }") == {
        "plans": 1,
        "paidAggregate": {"count": 2},
        "history": [{"__typename": "HistoryRecord", "walletId": 1}],
    }


@USERS
def test_subscriptions_have_nothing_of_a_hidden_schema(client: Client, user: str | None) -> None:
    with socket_of(client, bearer(user) if user else {}) as socket:
        assert heard(socket)["type"] == "connection_ack"
        for tables in ("privateEntry", "private.entry", "paid"):
            query = f'subscription {{ _changes(tables: ["{tables}"], begin: true) {{ token }} }}'
            assert "message" in subscribe(socket, query=query)[0]
        assert "message" in subscribe(socket, query="subscription { privatePlan { id } }")[0]
        assert subscribe(socket, query="subscription { _changes(begin: true) { changes { table } } }")["data"]
        client.service.database.sql("INSERT INTO private.plan VALUES (2); SELECT private.pay(1)")
        assert heard(socket)["payload"]["data"] == {"_changes": {"changes": [{"table": "wallet"}]}}


def test_the_code_of_an_app_goes_on_using_a_hidden_schema(client: Client) -> None:
    app = App()

    @app.query(roles=["public"])
    def plan_count(context: Context) -> int:
        return len(context.graphql("{ privatePlan { id } }").data["privatePlan"])

    app.start(client.service.database)
    assert ask(client, None, "{ planCount }") == {"planCount": 1}
    assert ask(client, None, "{ privatePlan { id } }") == "GRAPHQL_VALIDATION_FAILED"


def test_documents_have_nothing_of_a_hidden_schema(tmp_path: Path) -> None:
    """They lie in `public`, so here that is the hidden one."""
    admin, one = keys.add(tmp_path, "root", Role.ADMIN), {"filter": {"_id": 1}}
    arguments = {
        **one,
        "pipeline": [{"$unionWith": "memo"}],
        "update": {"$set": {"word": "changed"}},
        "replacement": {},
        "key": "word",
        "document": {},
        "documents": [{}],
        "keys": "word",
        "index_or_name": "word_1",
        "model": {"definition": {"mappings": {"dynamic": True}}},
        "name": "default",
        "definition": {"mappings": {"dynamic": True}},
    }
    options = {"user_schema": ("private",), "user_route": ("collections",)}
    with served(WALLETS, anonymous_role="visitor", keys_folder=str(tmp_path), **options) as client:
        db = client.service.database
        db.collection("memo").insert_one(memo := {"_id": 1, "word": "secret"})
        db.sql("GRANT writer TO visitor")
        assert client.get("/collections/memo/1", headers=bearer(admin)).json() == memo
        assert client.get("/collections").json() == {"collections": []}
        assert client.get("/collections/memo/1").status_code == 404
        for name, method in METHODS.items():
            body = {argument: arguments[argument] for argument in method.arguments if not argument.endswith("?")}
            answer = client.post(f"/collections/memo/{name}", json=body)
            assert answer.status_code < 500 and "secret" not in answer.text and ":1" not in answer.text, name
        assert list(db.collection("memo").find()) == [memo]


@pytest.mark.parametrize("below", ["", "/graphql"])
@pytest.mark.parametrize(("route", "has_graphql"), [("graphql", True), ("/collections", False)])
def test_a_closed_route_takes_a_key(tmp_path: Path, route: str, has_graphql: bool, below: str) -> None:
    key = keys.add(tmp_path, "backend", "member")
    options = {"jwt_keys": key_file(tmp_path), "anonymous_role": "visitor", "keys_folder": str(tmp_path)}
    with served(WALLETS, below, user_route=(route,), **options) as client:
        for headers, refusal in ((bearer(token()), 403), ({}, 401), (bearer(key), 200)):
            of_graphql = [
                client.get("/graphql?query={plans}", headers=headers),
                client.post("/graphql/", json=[{"query": "{ plans }"}], headers=headers),
                client.get("/graphql?query={plans}", headers={**headers, "accept": "text/event-stream"}),
            ]
            of_collections = [
                client.get("/collections", headers=headers),
                client.get("/collections/wallet/1", headers=headers),
                client.post("/collections/wallet/find/", json={"filter": {}}, headers=headers),
            ]
            opened, closed = (of_graphql, of_collections) if has_graphql else (of_collections, of_graphql)
            assert {answer.status_code for answer in opened} == {200}
            assert {answer.status_code for answer in closed} == {refusal}
            with socket_of(client, headers) as socket:
                assert (heard(socket) != 4403) == (has_graphql or refusal == 200)


@USERS
def test_by_default_users_get_no_route_with_data_but_graphql(client: Client, user: str | None) -> None:
    headers, answered = bearer(user) if user else {}, set()
    for operation in OPERATIONS:
        path = re.sub(r"\{[^}]*\}", "wallet", operation.path)
        query, more = ({"table": "wallet"}, {"content-type": MEDIA_TYPE}) if path == "/import" else ({}, {})
        for prefix in ("", "/databases/main", "/databases/main/schemas/public"):
            answer = client.request(operation.method, prefix + path, params=query, json={}, headers=headers | more)
            if answer.status_code not in (401, 403, 404):
                answered.add(path)
    assert answered == {"/health", "/ready"}


def test_a_list_of_operations_and_the_route_of_collections_exclude_each_other(tmp_path: Path) -> None:
    (operations := tmp_path / "site.graphql").write_text("{ plans }")
    options = {"anonymous_role": "visitor", "user_route": ("graphql,collections",)}
    with pytest.raises(InvalidArgument, match="pass by"), served(graphql_operations=str(operations), **options):
        pass
    with served(WALLETS, **options) as client:
        assert client.get("/collections/wallet").status_code == 200
        client.service.database.frontend("graphql").limits = Limits(persisted_only=True)
        assert client.get("/collections/wallet").status_code == 401


@USERS
def test_no_form_of_request_passes_a_list_of_operations(tmp_path: Path, user: str | None) -> None:
    (operations := tmp_path / "site.graphql").write_text("query Ids { wallet { ...Id } } fragment Id on Wallet { id }")
    stored, other, headers = operations.read_text(), "{ wallet { credits } }", bearer(user) if user else {}
    named = {"persistedQuery": {"version": 1, "sha256Hash": sha256(other.encode()).hexdigest()}}
    options = {"jwt_keys": key_file(tmp_path), "anonymous_role": "visitor", "keys_folder": str(tmp_path)}
    with served(WALLETS, graphql_operations=str(operations), **options) as client:
        admin = bearer(keys.add(tmp_path, "root", Role.ADMIN))
        for _ in range(3):  # it is now known by its hash, and brief
            assert client.post("/graphql", json={"query": other, "extensions": named}, headers=admin).json()["data"]
        assert ask(client, user, stored) == {"wallet": [{"id": 1}]}
        texts = [
            other,
            "{ __schema { types { name } } }",
            f"{stored} query Other {other}",
            f"query Ids {{ wallet {{ credit }} }} {stored}",
            f"fragment Id on Wallet {{ credit }} {stored}",
            f"{stored} fragment Unused on Wallet {{ credit }}",
            stored.replace("...Id", "...Id __typename { ... on Wallet { credit } }"),
        ]
        answers = [
            *(client.post("/graphql", json={"query": text}, headers=headers) for text in texts),
            client.post("/graphql", json={"extensions": named}, headers=headers),
            client.post("/graphql", json={"query": other, "extensions": named}, headers=headers),
            client.post("/graphql", json=[{"query": stored}, {"query": other}], headers=headers),
            client.post("/databases/main/graphql", json={"query": other}, headers=headers),
            client.get("/graphql", params={"query": other}, headers={**headers, "accept": "text/event-stream"}),
        ]
        for answer in answers:
            assert "PERSISTED_QUERY_NOT_FOUND" in answer.text and "credit" not in answer.text
        with socket_of(client, headers) as socket:
            assert heard(socket)["type"] == "connection_ack"
            for query in (other, f"subscription {other}"):
                assert "PERSISTED_QUERY_NOT_FOUND" in str(subscribe(socket, query=query))


def test_a_route_that_users_cannot_have_is_refused_at_the_start() -> None:
    with pytest.raises(InvalidArgument, match="not 'sql'"), served(user_route=("graphql,sql",)):
        pass
