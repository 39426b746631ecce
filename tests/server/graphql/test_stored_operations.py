"""--graphql-operations: only the operations in these files are run."""

from __future__ import annotations

import json
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.roles import Role
from phantomdb.server import keys, watched_files
from phantomdb.server.graphql.stored import watched_operations
from tests.support.server.served import Client, served

pytestmark = pytest.mark.slow

DOCUMENT = """# the page of items
query One($id: Int!) { itemById(id: $id) { ...Name ...Id } }
query Count { itemAggregate { count } }
fragment Name on Item { name }
fragment Id on Item { id }
"""
REFUSED = "PERSISTED_QUERY_NOT_FOUND"


@pytest.fixture
def client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    monkeypatch.setattr(watched_files, "LOOK_S", 0)
    folder = tmp_path / "operations"
    (folder / "deep").mkdir(parents=True)
    (folder / "deep" / "items.graphql").write_text(DOCUMENT, "utf-8-sig")
    (folder / "relay.json").write_text(json.dumps({"r1": "{ item(limit: 1) { id } }"}))
    (folder / "apollo.json").write_text(
        json.dumps({"version": 1, "operations": [{"id": "a1", "name": "", "body": "{ item(limit: 1) { name } }"}]})
    )
    with served(graphql_operations=str(folder), keys_folder=str(tmp_path)) as found:
        yield found


def ask(client: Client, query: str | None = None, id_: str | None = None, **more: Any) -> Any:
    extensions = id_ and {"persistedQuery": {"version": 1, "sha256Hash": id_}}
    answer = client.post("/graphql", json={"query": query, "extensions": extensions, **more}).json()
    return answer["errors"][0]["extensions"]["code"] if "errors" in answer else answer["data"]


def test_an_operation_runs_by_its_id_or_its_text(client: Client) -> None:
    assert (ask(client, id_="r1"), ask(client, id_="a1")) == ({"item": [{"id": 1}]}, {"item": [{"name": "one"}]})
    assert (
        ask(client, id_=sha256(DOCUMENT.encode()).hexdigest(), operationName="Count")
        == ask(client, DOCUMENT, operationName="Count")
        == {"itemAggregate": {"count": 3}}
    )
    rewritten = """fragment Id on Item { id __typename } fragment Name on Item { name }
                   query One($id: Int!) {\n  itemById(id: $id) {\n ...Name, ...Id __typename } }"""
    assert ask(client, rewritten, variables={"id": 2}) == {"itemById": {"name": "two", "id": 2, "__typename": "Item"}}


@pytest.mark.parametrize(
    "text",
    [
        "{ item { id } }",
        "{ item(limit: 2) { id } }",
        "{ __schema { types { name } } }",
        "{",
        "{ __typename }",
        DOCUMENT.replace("{ name }", "{ price }"),
        DOCUMENT + "mutation M { deleteItem(where: {}) { id } }",
        "subscription { item(limit: 1) { id } }",
        "fragment F on Item { id }",
        "{" * 500 + "}" * 500,
    ],
)
def test_other_operations_are_refused(client: Client, text: str) -> None:
    digest = sha256(text.encode()).hexdigest()
    assert ask(client, text) == ask(client, text, digest) == ask(client, id_=digest) == REFUSED


def test_a_document_that_repeats_a_stored_operations_name_is_refused(client: Client) -> None:
    assert ask(client, "query Count { item { price } }" + DOCUMENT, operationName="Count") in (
        REFUSED,
        "GRAPHQL_VALIDATION_FAILED",
    )


def test_an_admin_key_is_exempt_and_stores_nothing(client: Client, tmp_path: Path) -> None:
    admin, writer = (keys.add(tmp_path, str(role), role) for role in (Role.ADMIN, Role.WRITER))
    text = "{ itemById(id: 1) { id } }"
    digest = sha256(text.encode()).hexdigest()
    client.headers["authorization"] = f"Bearer {admin}"
    assert ask(client, text, digest) == ask(client, id_=digest) == {"itemById": {"id": 1}}
    client.headers["authorization"] = f"Bearer {writer}"
    assert ask(client, text) == ask(client, id_=digest) == REFUSED


def test_files_change_without_a_restart(client: Client, tmp_path: Path) -> None:
    (tmp_path / "operations" / "new.gql").write_text("{ item(limit: 0) { id } }")
    (tmp_path / "operations" / "relay.json").unlink()
    assert (ask(client, "{ item(limit: 0) { id } }"), ask(client, id_="r1")) == ({"item": []}, REFUSED)


@pytest.mark.parametrize(
    ("name", "text", "words"),
    [("a.graphql", "{ a }\n{ b", "a.graphql, line 2"), ("a.json", "[1]", "is neither"), ("a.gql", "", "has no Graph")],
)
def test_a_bad_file_is_named(tmp_path: Path, name: str, text: str, words: str) -> None:
    (tmp_path / name).write_text(text)
    with pytest.raises(InvalidArgument, match=words):
        watched_operations(tmp_path)


def test_other_constants_are_refused_also_when_their_shape_is_known(client: Client, tmp_path: Path) -> None:
    stored = [f"{{ itemById(id: {number}) {{ id }} }}" for number in (1, 2)]
    (tmp_path / "operations" / "two.json").write_text(json.dumps(dict(zip("ab", stored, strict=True))))
    for _ in range(3):
        assert [ask(client, text)["itemById"]["id"] for text in stored] == [1, 2]
    assert ask(client, "{ itemById(id: 3) { id } }") == REFUSED
