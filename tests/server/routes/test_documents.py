"""Documents over HTTP: PyMongo's calls as relaxed Extended JSON."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from typing import Any

import httpx
import pytest

from phantomdb.query.functions.text import expressions
from tests.support.server.served import ITEMS, Client, served
from tests.support.waiting import until


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(ITEMS) as found:
        yield found


def call(client: Client, path: str, status: int = 200, headers: dict[str, str] | None = None, **arguments: Any) -> Any:
    answer = client.post(f"/collections/{path}", json=arguments, headers=headers)
    assert answer.status_code == status, answer.text
    return answer.json() if status == 200 else answer.json()["error"]


def test_an_extended_json_document_is_read_back_unchanged(client: Client) -> None:
    document = {
        "_id": {"$oid": "5f0000000000000000000001"},
        "when": {"$date": "2020-01-02T03:04:05Z"},
        "n": 9007199254740993,
        "price": {"$numberDecimal": "1.10"},
        "raw": {"$binary": {"base64": "AP8=", "subType": "00"}},
        "id": {"$binary": {"base64": "Uqsk3lbtQm268S/va3qkVA==", "subType": "04"}},
        "x": {"$numberDouble": "NaN"},
        "deep": [{"a": None, "b": True}, 1.5, "ä"],
    }
    assert call(client, "thing/insert_one", document=document) == {"inserted_id": document["_id"]}
    assert call(client, "thing/find", filter={"_id": document["_id"]})["documents"] == [document]
    assert client.get("/collections/thing/5f0000000000000000000001").json() == document


def test_each_call_of_a_collection_has_a_route(client: Client) -> None:
    documents = [{"_id": n, "n": n % 3} for n in range(10)]
    assert call(client, "number/insert_many", documents=documents) == {"inserted_ids": list(range(10))}
    assert call(client, "number/update_many", filter={"n": 1}, update={"$set": {"odd": True}}) == {
        "matched_count": 3,
        "modified_count": 3,
        "upserted_id": None,
    }
    assert call(client, "number/count_documents", filter={"odd": True}) == {"count": 3}
    assert call(client, "number/distinct", key="n") == {"values": [0, 1, 2]}
    assert call(client, "number/delete_one", filter={"_id": 9}) == {"deleted_count": 1}
    found = call(client, "number/find", filter={"n": 0}, sort={"_id": -1}, projection={"n": 0}, limit=2)
    assert found == {"documents": [{"_id": 6}, {"_id": 3}], "next": None, "truncated": False}


def test_a_search_index_is_created_listed_updated_and_dropped(client: Client) -> None:
    call(client, "drink/insert_one", document={"_id": 1, "name": "Green teas"})
    search = [{"$search": {"index": "names", "text": {"query": "tea", "path": "name"}}}, {"$project": {"_id": 1}}]
    model = {"name": "names", "definition": {"mappings": {"dynamic": True}}}
    assert call(client, "drink/create_search_index", model=model) == {"name": "names"}
    assert call(client, "drink/aggregate", pipeline=search)["documents"] == []
    english = {"analyzer": "lucene.english", **model["definition"]}
    assert call(client, "drink/update_search_index", name="names", definition=english) == {}
    assert call(client, "drink/aggregate", pipeline=search)["documents"] == [{"_id": 1}]
    assert [one["latestDefinition"] for one in call(client, "drink/list_search_indexes")["documents"]] == [english]
    call(client, "drink/create_search_index", 422, model={"unknown": 1})
    assert call(client, "drink/drop_search_index", name="names") == {}
    assert call(client, "drink/list_search_indexes", name="names")["documents"] == []


def test_documents_are_paged_and_found_by_id(client: Client) -> None:
    call(client, "letter/insert_many", documents=[{"_id": letter} for letter in "abcde"])
    answer = client.get("/collections/letter", params={"filter": '{"_id": {"$gt": "a"}}', "limit": 3}).json()
    assert [item["_id"] for item in answer["documents"]] == ["b", "c", "d"]
    assert client.get(answer["next"]).json() == {"documents": [{"_id": "e"}], "next": None, "truncated": False}
    assert client.get("/collections/letter/a").json() == {"_id": "a"}
    assert client.get("/collections/letter/z").status_code == 404
    assert client.delete('/collections/letter/{"$gt":""}').json() == {"deleted_count": 0}
    assert client.delete("/collections/letter/a").json() == {"deleted_count": 1}
    assert {"item", "letter"} <= {found["name"] for found in client.get("/collections").json()["collections"]}


def test_sql_and_documents_share_a_transaction(client: Client) -> None:
    token = client.post("/transactions").json()["transaction"]
    headers = {"phantom-transaction": token}
    call(client, "item/insert_one", headers=headers, document={"id": 7, "name": "seven"})
    assert client.rows("UPDATE item SET price = 7 WHERE id = 7 RETURNING name", headers=headers) == [["seven"]]
    assert call(client, "item/find", headers=headers, filter={"id": 7})["documents"][0]["price"] == {
        "$numberDecimal": "7.00"
    }
    assert call(client, "item/count_documents", filter={"id": 7}) == {"count": 0}
    client.post(f"/transactions/{token}/rollback")
    assert client.rows("SELECT count(*) FROM item WHERE id = 7") == [[0]]


@pytest.mark.parametrize(
    ("path", "arguments", "status"),
    [
        ("item/find", {"filter": 1}, 422),
        ("item/find", {"nothing": 1}, 422),
        ("item/insert_one", {}, 422),
        ("item/insert_one", {"document": {"id": 1, "name": "again"}}, 422),
        ("item/find", {"filter": {"$where": "1"}}, 422),
        ("item/find", {"filter": {"_id": {"$oid": "x"}}}, 422),
        ("item/find", {"session": 1}, 422),
        ("item/create_index", {"keys": [[]]}, 422),
        ("item/drop_index", {"index_or_name": [{"a": 1}]}, 422),
        ("item/find", {"sort": [[1]]}, 422),
        ("$x/find", {}, 422),
        ("item/nothing", {}, 405),
    ],
)
def test_wrong_calls_get_their_status(client: Client, path: str, arguments: dict[str, Any], status: int) -> None:
    assert call(client, path, status, **arguments)["message"]


def test_a_body_that_is_no_object_is_refused(client: Client) -> None:
    for text, status in ((b"[]", 422), (b"{", 400), (b"[" * 100_000, 422), (b"\xff", 400)):
        answer: httpx.Response = client.post(
            "/collections/item/find", content=text, headers={"content-type": "application/json"}
        )
        assert answer.status_code == status


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/collections/thing/insert_one", rb'{"document": {"\ud800": 1}}'),
        ("/collections/thing/find", rb'{"filter": {"$\ud800": 1}}'),
        ("/sql", rb'{"sql": "SELECT \ud800"}'),
        ("/sql", rb'{"sql": "SELECT $1::integer", "parameters": ["\ud800"]}'),
        ("/graphql", rb'{"query": "{ \ud800 }"}'),
        ("/graphql", rb'{"query": "{ a }", "operationName": "\ud800"}'),
    ],
)
def test_a_lone_surrogate_gets_an_error_that_is_no_server_fault(client: Client, path: str, text: bytes) -> None:
    """JSON can have it, UTF-8 cannot, and the error quotes it."""
    answer = client.post(path, content=text, headers={"content-type": "application/json"})
    assert answer.json().get("error") or answer.json()["errors"]
    assert answer.status_code < 500


@pytest.mark.slow
@pytest.mark.heavy
def test_an_endless_match_stops_nobody_else(monkeypatch: pytest.MonkeyPatch) -> None:
    """Backtracking would take years, with the interpreter to itself."""
    monkeypatch.setattr(expressions, "MATCH_SECONDS", 10.0)  # longer than the request
    slow: list[int] = []
    endless = {"filter": {"text": {"$regex": "^(x|x)+$"}}}
    with served("", request_timeout_s=2) as own:
        own.service.database.collection("text").insert_one({"text": "x" * 60 + "y"})  # without that time limit
        thread = threading.Thread(
            target=lambda: slow.append(own.post("/collections/text/count_documents", json=endless).status_code)
        )
        thread.start()
        until(lambda: own.service.running)
        assert own.get("/health", timeout=5).status_code == 200 and thread.is_alive()
        thread.join()
    assert slow == [504]
