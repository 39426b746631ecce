"""A request with an Idempotency-Key takes effect once."""

from __future__ import annotations

import json
import threading
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

import phantomdb
from phantomdb import App, Context
from tests.support.server.served import client_of, served
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow
SCHEMA = """CREATE TABLE note (id serial PRIMARY KEY, text text); CREATE ROLE member;
GRANT ALL ON note TO member; GRANT ALL ON SEQUENCE note_id_seq TO member"""
INSERT = {"query": 'mutation { insertNote(rows: {text: "a"}) { id } }'}
KEY, COUNT = {"Idempotency-Key": "one"}, "SELECT count(*) FROM note"


@pytest.mark.parametrize(
    ("path", "request_", "count"),
    [
        ("/graphql", {"json": INSERT}, 1),
        ("/graphql", {"json": [INSERT, INSERT]}, 2),
        ("/databases/main/graphql", {"json": INSERT, "headers": {"Accept": "text/event-stream"}}, 1),
        ("/sql", {"json": {"sql": "INSERT INTO note (text) VALUES ('a') RETURNING id"}}, 1),
        ("/sql", {"json": {"sql": "BEGIN; INSERT INTO note DEFAULT VALUES; COMMIT; SELECT 1 / 0"}}, 1),
        ("/sql", {"json": {"sql": "BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO note DEFAULT VALUES; COMMIT"}}, 1),
        ("/sql", {"json": {"sql": "ALTER TABLE note ADD more text; INSERT INTO note DEFAULT VALUES"}}, 1),
        ("/collections/note/insert_one", {"json": {"document": {"_id": 1, "text": "a"}}}, 1),
        (
            "/import?table=note&file=a.csv&mode=append",
            {"content": b"text\n" + b"a\n" * 30_000, "headers": {"Content-Type": "application/octet-stream"}},
            30_000,
        ),
    ],
    ids=lambda value: str(value)[:50],
)
def test_a_copy_gets_the_answer_of_the_first(path, request_, count):
    with served(SCHEMA) as client:
        named = {**request_, "headers": {**KEY, **request_.get("headers", {})}}
        first, *copies = (client.post(path, **named) for _ in range(3))
        assert "idempotent-replayed" not in first.headers
        for copy in copies:
            assert (copy.status_code, copy.content) == (first.status_code, first.content)
            assert (copy.headers["content-type"], copy.headers["idempotent-replayed"]) == (
                first.headers["content-type"],
                "true",
            )
        assert client.rows(COUNT) == [[count]]


def test_a_key_belongs_to_one_request_of_one_caller():
    with served(SCHEMA) as client:
        for name in ("ada", "bob", "ada"):
            headers = {**KEY, "PhantomDB-Role": "member", "PhantomDB-Claims": f'{{"sub": "{name}"}}'}
            assert client.graphql(INSERT["query"], headers) == [{"id": 1 if name == "ada" else 2}]
        assert client.graphql(INSERT["query"], KEY) == [{"id": 3}]
        assert client.graphql("mutation { deleteNoteById(id: 1) { id } }", KEY) == "idempotency_key_reused"
        assert client.sql("DELETE FROM note", headers=KEY, status=422)["code"] == "idempotency_key_reused"
        assert client.rows(COUNT) == [[3]]


def test_a_request_that_has_committed_nothing_may_be_sent_again():
    with served("") as client:
        assert client.sql("INSERT INTO note DEFAULT VALUES", headers=KEY, status=400)["code"] == "undefined_table"
        client.sql(SCHEMA)
        assert client.sql("INSERT INTO note DEFAULT VALUES", headers=KEY)["row_count"] == 1


def test_an_answer_that_is_too_long_is_lost_and_the_effect_is_not_repeated():
    with served(SCHEMA) as client:
        text = "INSERT INTO note (text) VALUES (repeat('a', 100000)) RETURNING text"
        client.sql(text, headers=KEY)
        assert client.sql(text, headers=KEY, status=409)["code"] == "answer_lost"
        assert client.rows(COUNT) == [[1]]


def test_keys_that_cannot_be_honoured_are_refused():
    with served(SCHEMA) as client:
        inside = {**KEY, "Phantom-Transaction": client.post("/transactions").json()["transaction"]}
        for headers in ({"Idempotency-Key": ""}, {"Idempotency-Key": "k" * 256}, inside):
            assert "Idempotency-Key" in client.sql("DELETE FROM note", headers=headers, status=400)["message"]


@pytest.mark.parametrize("loser", ["writes", "fails", "does nothing"])
def test_of_two_copies_at_the_same_time_one_commits_and_both_get_its_answer(loser):
    app, has_begun, has_won, effects = App(), threading.Event(), threading.Event(), []

    @app.mutation
    def add(context: Context) -> int:
        if not has_begun.is_set():
            has_begun.set()
            assert has_won.wait(PATIENCE_S)
            if loser == "fails":
                raise ValueError
            if loser == "does nothing":
                return -1
        context.after_commit(effects.append, "sent")
        return context.sql("INSERT INTO note DEFAULT VALUES RETURNING id").scalar()

    with phantomdb.open(":memory:", app=app) as db, client_of(db) as client, ThreadPoolExecutor() as pool:
        db.sql(SCHEMA)
        slow = pool.submit(client.graphql, "mutation { add }", KEY)
        assert has_begun.wait(PATIENCE_S)
        assert client.graphql("mutation { add }", KEY) == 1
        has_won.set()
        assert (slow.result(), client.rows(COUNT), effects) == (1, [[1]], ["sent"])


@pytest.mark.parametrize(
    ("first", "second", "count"),
    [
        ({"sub": "a", "iss": "x", "session": 1}, {"iss": "x", "sub": "a", "session": 2}, 1),
        ({"sub": "a", "iss": "x"}, {"sub": "a", "iss": "y"}, 2),
        ({"user": "a", "exp": 1}, {"user": "a", "exp": 2}, 1),
        ({"user": "a"}, {"user": "b"}, 2),
    ],
)
def test_a_key_outlasts_its_users_token_and_is_no_other_users(first, second, count):
    with served(SCHEMA) as client:
        for claims in (first, second):
            client.graphql(INSERT["query"], {**KEY, "PhantomDB-Role": "member", "PhantomDB-Claims": json.dumps(claims)})
        assert client.rows(COUNT) == [[count]]


def test_a_new_database_of_an_old_name_has_its_own_keys():
    with served("") as client:
        for _ in range(2):
            client.sql("CREATE DATABASE shop")
            made = client.post("/databases/shop/sql", json={"sql": "CREATE TABLE t (n integer)"}, headers=KEY)
            assert made.status_code == 200 and "idempotent-replayed" not in made.headers
            client.sql("DROP DATABASE shop")


def test_a_request_with_a_key_goes_on_when_its_client_leaves():
    insert = "INSERT INTO note DEFAULT VALUES"
    body = {"sql": f"BEGIN; {insert}; COMMIT; SELECT pg_sleep(0.5); {insert}"}
    with served(SCHEMA) as client:
        with pytest.raises(httpx.ReadTimeout):
            client.post("/sql", json=body, headers=KEY, timeout=httpx.Timeout(PATIENCE_S, read=0.1))
        until(lambda: client.post("/sql", json=body, headers=KEY).status_code == 200)
        assert client.rows(COUNT) == [[2]]
