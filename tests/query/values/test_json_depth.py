"""JSON is refused beyond a depth that every way in can deliver, on any version of Python."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import LimitExceeded
from phantomdb.query.errors import StatementTooComplex
from tests.support.graphql import codes_of
from tests.support.server.served import served
from tests.support.waiting import PATIENCE_S

TABLE = "CREATE TABLE j (id integer PRIMARY KEY, v json)"


def nested(depth: int) -> str:
    return '{"a": ' * depth + '"\\u00e9"' + "}" * depth


@pytest.mark.parametrize("kind", ["json", "jsonb"])
@pytest.mark.parametrize("text", ["[" * 401 + "]" * 401, nested(401), "[" * 401], ids=len)
def test_a_text_of_too_many_levels_is_refused(db: phantomdb.Database, kind: str, text: str) -> None:
    with pytest.raises(StatementTooComplex, match="more than 400 deep"):
        db.sql(f"SELECT '{text}'::{kind}")


def test_a_programs_document_of_too_many_levels_is_not_stored(db: phantomdb.Database) -> None:
    db.sql(TABLE)
    document = json.loads(nested(401))
    with pytest.raises(StatementTooComplex, match="more than 400 deep"):
        db.load("j", [{"id": 1, "v": document}])
    assert codes_of(db, "mutation ($v: JSON) { insertJ(rows: {id: 1, v: $v}) { id } }", {"v": document})
    assert db.sql("TABLE j").fetchall() == []


def test_a_deeper_value_that_is_stored_stays_readable(db: phantomdb.Database) -> None:
    db.sql(f"{TABLE}; INSERT INTO j SELECT 1, json_build_object('a', '{nested(400)}'::json); UPDATE j SET id = 2")
    assert db.sql("SELECT v FROM j").scalar() == json.loads(nested(401))
    assert db.graphql("{ j { v } }").data == {"j": [{"v": json.loads(nested(401))}]}


def test_the_limit_is_100_for_jsonb_parameters_and_documents(db: phantomdb.Database) -> None:
    db.sql(f"{TABLE}; CREATE TABLE b (v jsonb); INSERT INTO j VALUES (1, '{nested(100)}')")
    db.sql("INSERT INTO b VALUES (?)", [json.loads(nested(100))])
    for call in (
        lambda: db.sql(f"INSERT INTO b VALUES ('{nested(101)}')"),
        lambda: db.sql("INSERT INTO j VALUES (2, ?)", [json.loads(nested(101))]),
        lambda: list(db.collection("j").find()),
    ):
        with pytest.raises(LimitExceeded, match="more than 100 deep"):
            call()


@pytest.mark.slow
def test_the_deepest_value_reaches_a_clients_queries_and_consumers(tmp_path: Path) -> None:
    document = json.loads(nested(400))
    with phantomdb.connect(tmp_path) as db:
        db.sql(TABLE)
        with db.changes(["j"], consumer="copy", timeout_s=PATIENCE_S) as feed:
            db.sql("INSERT INTO j VALUES (1, ?::text::json)", [nested(400)])
            assert next(iter(feed)).changes[0].new == (1, document)
        assert db.sql("SELECT v FROM j").scalar() == document
        assert db.graphql("{ j { v } }").data == {"j": [{"v": document}]}


@pytest.mark.slow
def test_the_deepest_value_is_served_over_http() -> None:
    with served(f"{TABLE}; INSERT INTO j VALUES (1, '{nested(400)}')") as client:
        assert client.rows("SELECT v FROM j") == [[json.loads(nested(400))]]
        assert client.post("/graphql", json={"query": "{ j { v } }"}).json()["data"]["j"][0]["v"]


@pytest.mark.parametrize("item", [[1e30], '\\"[{', "\\"])
def test_siblings_and_brackets_in_strings_are_no_levels(db: phantomdb.Database, item: object) -> None:
    text = json.dumps([1e30, *[item, "["] * 1001])  # an exponent takes it off the quick path
    assert db.sql("SELECT json_array_length(?::text::json)", [text]).scalar() == 2003
