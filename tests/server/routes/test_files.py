"""POST /import: what a browser sends goes into a table as `phantomdb import` does it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.server.served import Client, served

FILE = "Name;Preis\nBirne;1,5\nApfel;2\n".encode("utf-8-sig")


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served("CREATE TABLE there (id integer, day date)") as found:
        yield found


def load(client: Client, data: bytes, status: int = 200, kind: str = "application/octet-stream", **query: Any) -> Any:
    answer = client.post("/import", params=query, content=data, headers={"content-type": kind})
    assert answer.status_code == status, answer.text
    return answer.json()


@pytest.mark.slow
def test_an_upload_is_previewed_and_makes_a_table(client: Client) -> None:
    trial = load(client, FILE, table="fruit", file="fruit.csv", dry_run=True)
    assert trial["shown"] == [["name", "preis"], ["Birne", "1.5"], ["Apfel", "2"]] and trial["rows"] == 0
    assert trial["created"] == "CREATE TABLE fruit (name text, preis numeric)"
    assert load(client, FILE, table="fruit", file="fruit.csv")["rows"] == 2
    assert client.rows("SELECT * FROM fruit ORDER BY preis") == [["Birne", 1.5], ["Apfel", 2.0]]
    assert load(client, FILE, 400, table="fruit")["error"]["code"] == "duplicate_table"


@pytest.mark.parametrize("option", [{"columns": "a,"}, {"type": "=text"}])
def test_an_empty_name_is_that_of_no_column(client: Client, option: dict[str, Any]) -> None:
    error = load(client, b'{"a": 1}\n', 400, table="unnamed", format="jsonl", **option)["error"]
    assert error["code"] == "undefined_column" and 'column ""' in error["message"]


def test_an_upload_is_appended_to_an_existing_table(client: Client) -> None:
    data = b"id,day\n1,01/02/2024\n"
    assert "use dates=dmy or dates=mdy" in load(client, data, 422, table="there", mode="append")["error"]["message"]
    assert load(client, data, table="there", mode="append", dates="dmy")["rows"] == 1
    assert client.rows("SELECT day FROM there") == [["2024-02-01"]]


def test_a_page_of_another_site_may_not_send_files(client: Client) -> None:
    """It could send text without asking."""
    assert load(client, b"a\n1\n", 415, "text/plain", table="x")["error"]["code"] == "wrong_media_type"
    assert load(client, b"a\n1\n", 422, table="x", nothing="y")["error"]["code"] == "invalid_request"


def test_a_file_may_be_larger_than_other_bodies() -> None:
    text = b"n\n" + b"1234567\n" * 1000
    with served("", body_bytes_max=1000, file_bytes_max=9000) as client:
        headers = {"content-type": "application/octet-stream"}
        answer = client.post("/import?table=number&file=a.csv", content=text, headers=headers)
        assert answer.status_code == 200 and answer.json()["rows"] == 1000
        answer = client.post("/import?table=other&file=a.csv", content=text * 2, headers=headers)
        assert answer.status_code == 413
        assert client.post("/sql", json={"sql": "SELECT 1 --" + "x" * 1000}).status_code == 413
        assert client.put("/collections/note/import", json={"text": "x" * 1000}).status_code == 413
