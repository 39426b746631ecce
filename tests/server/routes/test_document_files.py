"""Documents as files: a document a line, or a table."""

from __future__ import annotations

import io
import json
from collections.abc import Iterator

import pytest
from python_calamine import CalamineWorkbook

from tests.support.server.served import Client, served

COUNT = 12_000  # more than a page has
EXCEL = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
MIXED = [
    {"_id": 1, "text": 'a "b", c\nd', "n": 1},
    {"_id": 2, "text": "", "n": 2.5, "when": {"$date": "2020-01-02T03:04:05Z"}, "yes": True},
    {
        "_id": {"$oid": "5f0000000000000000000001"},
        "text": None,
        "deep": {"a": [1, None]},
        "n": 9007199254740993,
        "=1+1": "=1+1",
    },
]


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served("") as found:
        for name, documents in (("many", [{"_id": n, "even": n % 2 == 0} for n in range(COUNT)]), ("mixed", MIXED)):
            assert found.post(f"/collections/{name}/insert_many", json={"documents": documents}).status_code == 200
        yield found


def file(client: Client, path: str, accept: str, **arguments: object) -> bytes:
    answer = client.post(f"/collections/{path}", json=arguments, headers={"accept": accept})
    assert answer.status_code == 200 and answer.headers["content-type"].startswith(accept), answer.text
    return answer.content


def test_documents_are_exported_one_a_line(client: Client) -> None:
    lines = file(client, "many/find", "application/x-ndjson", filter={"even": True}).splitlines()
    assert [json.loads(line) for line in lines] == [{"_id": n, "even": True} for n in range(0, COUNT, 2)]
    assert [json.loads(line) for line in file(client, "mixed/find", "application/x-ndjson").splitlines()] == MIXED


@pytest.mark.slow
def test_documents_are_exported_as_csv(client: Client) -> None:
    lines = file(client, "many/find", "text/csv", projection={"even": 1}).decode().splitlines()
    assert lines[:3] == ["_id,even", "0,true", "1,false"] and len(lines) == COUNT + 1
    assert file(client, "mixed/find", "text/csv").decode() == (
        '_id,text,n,when,yes,deep,=1+1\n1,"a ""b"", c\nd",1,,,,\n'
        '2,"",2.5,2020-01-02T03:04:05Z,true,,\n5f0000000000000000000001,,9007199254740993,,,"{""a"":[1,null]}",=1+1\n'
    )


def test_csv_for_spreadsheets_keeps_texts_and_accents(client: Client) -> None:
    """A spreadsheet shows its texts as they are, and reads its accents."""
    text = file(client, "mixed/find", "text/csv;for=spreadsheets").decode()
    assert text.startswith("\ufeff_id,") and ",'=1+1\n" in text
    answer = client.post(
        "/sql",
        headers={"accept": "text/csv; for=spreadsheets"},
        json={
            "sql": "SELECT -1 AS a, -1.5e-7 AS b, '=1+1' AS \"@x\", '+49 30' AS d, '-1+2' AS e, '-2' AS f, '- ü' AS g"
        },
    )
    assert answer.content.decode() == "\ufeffa,b,'@x,d,e,f,g\n-1,-0.00000015,'=1+1,'+49 30,'-1+2,-2,'- ü\n"


def test_a_sheet_has_numbers_and_no_formulas(client: Client) -> None:
    """Numbers are numbers there, and a text is never a formula."""
    book = CalamineWorkbook.from_filelike(io.BytesIO(file(client, "mixed/find", EXCEL)))
    rows = book.get_sheet_by_index(0).to_python()
    assert rows[0] == ["_id", "text", "n", "when", "yes", "deep", "=1+1"]
    assert rows[1][2] == 1 and rows[2][4] is True and rows[3][2] == "9007199254740993" and rows[3][6] == "=1+1"


def test_any_call_that_gives_documents_can_be_exported(client: Client) -> None:
    pipeline = [{"$group": {"_id": "$even", "count": {"$sum": 1}}}, {"$sort": {"_id": 1}}]
    assert file(client, "many/aggregate", "text/csv", pipeline=pipeline) == b"_id,count\nfalse,6000\ntrue,6000\n"
    answer = client.get("/collections/many", params={"limit": 3, "sort": '{"_id": -1}'}, headers={"accept": "text/csv"})
    assert answer.text.splitlines()[1:] == ["11999,false", "11998,true", "11997,false"]
    assert file(client, "none/find", "text/csv") == b"\n"


def test_a_failed_export_answers_with_a_json_error(client: Client) -> None:
    for accept, status in (("text/csv", 422), ("application/vnd.apache.arrow.stream", 406)):
        answer = client.post("/collections/many/find", json={"filter": {"a": {"$no": 1}}}, headers={"accept": accept})
        assert answer.status_code == status and "error" in answer.json()
