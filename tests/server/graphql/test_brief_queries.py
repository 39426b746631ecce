"""Queries that have run before and are brief are answered in the event loop, with the answers that a thread gives."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.graphql import brief
from phantomdb.query.execution.plan_cache import PREPARED_QUERIES
from phantomdb.query.prepared import inline_queries
from phantomdb.server.requests.execution import Execution
from tests.support.server.served import Client, served
from tests.support.server.tokens import NOTES, bearer, key_file, notes, token

pytestmark = pytest.mark.slow

SETUP = """
CREATE TABLE author (id integer PRIMARY KEY, name text);
CREATE TABLE post (id integer PRIMARY KEY, author_id integer REFERENCES author, title text);
CREATE INDEX ON post (author_id);
INSERT INTO author SELECT n, 'author ' || n FROM generate_series(1, 100) n;
INSERT INTO post SELECT n, 1 + n % 100, 'post ' || n FROM generate_series(1, 1000) n;"""
BY_ID = "query ($id: Int!) { postById(id: $id) { title author { name } } }"
TWO_FIELDS = "{ a: postById(id: 1) { title } b: authorById(id: 1) { name } }"
RUNS_TO_LEARN = 3  # the second text of a shape makes its template


class Asker:
    """`in_threads`: how many requests have needed a thread."""

    def __init__(self, client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
        self.client, self.in_threads, work = client, 0, Execution.run

        def counted(*arguments: Any) -> Any:
            self.in_threads += 1
            return work(*arguments)

        monkeypatch.setattr(Execution, "run", counted)

    def ask(self, query: str, headers: dict[str, str] | None = None, **variables: object) -> tuple[Any, str]:
        """Returns the data, or else the code of the first error, and where the request ran."""
        before = self.in_threads
        answer = self.client.post("/graphql", json={"query": query, "variables": variables}, headers=headers).json()
        found = answer["errors"][0]["extensions"]["code"] if "errors" in answer else answer["data"]
        return found, "loop" if self.in_threads == before else "thread"

    def repeated(self, query: str, headers: dict[str, str] | None = None, **variables: object) -> str:
        """Returns where a query runs once it is known. All its answers must be the same."""
        answers = [self.ask(query, headers, **variables) for _ in range(RUNS_TO_LEARN + 1)]
        assert isinstance(answers[0][0], dict), answers[0]
        assert [found for found, _ in answers] == [answers[0][0]] * len(answers)
        return answers[-1][1]


@pytest.fixture
def asker(monkeypatch: pytest.MonkeyPatch) -> Iterator[Asker]:
    with served(SETUP) as client:
        yield Asker(client, monkeypatch)


@pytest.fixture
def users(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Asker]:
    with served(NOTES, jwt_keys=key_file(tmp_path), anonymous_role="visitor") as client:
        yield Asker(client, monkeypatch)


def test_brief_queries_need_no_thread(asker: Asker) -> None:
    for query in (
        "{ post(limit: 100) { id title author { name } } }",
        "{ authorById(id: 7) { name post { title } } }",
        "{ postConnection(first: 5) { edges { cursor node { id } } pageInfo { hasNextPage } } }",
        "{ post(where: {authorId: {in: [3, 4]}}, orderBy: {id: DESC}, limit: 5) { id __typename } }",
        '{ post(where: {id: {eq: 1}, title: {like: "%o%1"}}) { id } }',
        TWO_FIELDS,
    ):
        assert asker.repeated(query) == "loop", query


def test_a_view_that_asks_for_the_time_needs_none_but_one_that_takes_numbers_does(asker: Asker) -> None:
    asker.client.sql(
        "CREATE SEQUENCE ticket; CREATE VIEW clock AS SELECT now() > '2020-01-01' AS is_late; "
        "CREATE VIEW queue AS SELECT nextval('ticket')::int AS place"
    )
    assert asker.repeated("{ clock { isLate } }") == "loop"
    assert asker.repeated("{ clock { isLate } postById(id: 1) { id } }") == "loop"
    answers = [asker.ask("{ queue { place } }") for _ in range(5)]
    assert answers == [({"queue": [{"place": place}]}, "thread") for place in range(1, 6)]


def test_other_values_in_variables_or_in_the_text_need_none_either(asker: Asker) -> None:
    asker.repeated(BY_ID, id=1)
    assert asker.ask(BY_ID, id=5) == ({"postById": {"title": "post 5", "author": {"name": "author 6"}}}, "loop")
    assert asker.ask(BY_ID, id="five") == ("BAD_USER_INPUT", "thread")
    answers = [asker.ask(f"{{ postById(id: {number}) {{ id }} }}") for number in range(1, 6)]
    assert [found["postById"]["id"] for found, _ in answers] == [1, 2, 3, 4, 5]
    assert (answers[0][1], answers[-1][1]) == ("thread", "loop")


def test_what_may_take_long_gets_a_thread(asker: Asker) -> None:
    app, threads = phantomdb.App(), set()

    @app.field("post")
    def loud(title: str) -> str:
        threads.add(threading.current_thread().name.partition("_")[0])
        return title.upper()

    app.start(asker.client.service.database)
    aliases = " ".join(f"t{number}: title" for number in range(brief.FIELDS_MAX))
    roots = " ".join(f"p{number}: post(limit: 200) {{ id }}" for number in range(6))
    for query in (
        f"{{ {roots} }}",
        "{ post(limit: 1000) { id author { id } } }",
        '{ post(where: {id: {eq: 1}, title: {like: "%o%1' + 99 * "%" + '"}}) { id } }',
        "{ postById(id: 1) { loud } }",
        f"{{ postById(id: 1) {{ {aliases} }} }}",
        "{ __schema { queryType { name } } postById(id: 1) { id } }",
        "{ postById(id: 1) { id } }" + " " * brief.TEXT_CHARACTERS_MAX,
    ):
        assert asker.repeated(query) == "thread", query
    assert threads == {"phantomdb-request"}


def test_long_variables_and_long_answers_get_a_thread(asker: Asker) -> None:
    query = "query ($title: String!) { post(where: {id: {eq: 1}, title: {ne: $title}}) { title id } }"
    assert asker.repeated(query, title="x") == "loop"
    assert asker.ask(query, title="x" * brief.VARIABLES_BYTES_MAX)[1] == "thread"
    asker.client.sql("UPDATE post SET title = repeat('x', 2000) WHERE id = 1")
    often = " ".join(f"t{number}: title" for number in range(brief.RESPONSE_BYTES_MAX // 2000 + 2))
    assert asker.repeated(f"{{ postById(id: 2) {{ {often} }} }}") == "loop"
    assert asker.repeated(f"{{ postById(id: 1) {{ {often} }} }}") == "thread"


def test_a_mutation_runs_once_and_the_next_query_sees_it(asker: Asker) -> None:
    asker.repeated(BY_ID, id=1)
    for number in range(5):
        change = f'mutation {{ updatePostById(id: 1, set: {{title: "new {number}"}}) {{ id }} }}'
        assert asker.ask(change) == ({"updatePostById": {"id": 1}}, "thread")
        found, place = asker.ask(BY_ID, id=1)
        assert (found["postById"]["title"], place) == (f"new {number}", "loop")


@pytest.mark.parametrize("query", ["{ postById(id: 1) { title } }", TWO_FIELDS])
def test_a_new_definition_counts_at_once(asker: Asker, query: str) -> None:
    assert asker.repeated(query) == "loop"
    asker.client.sql("ALTER TABLE post RENAME title TO heading")
    assert asker.ask(query) == ("GRAPHQL_VALIDATION_FAILED", "thread")


def test_all_fields_read_one_snapshot(asker: Asker, monkeypatch: pytest.MonkeyPatch) -> None:
    asker.repeated(TWO_FIELDS)
    prepared, database = inline_queries._prepared, asker.client.service.database

    def with_a_change(*arguments: Any) -> Any:
        writer = threading.Thread(target=database.sql, args=("UPDATE author SET name = 'other' WHERE id = 1",))
        writer.start()
        writer.join()
        return prepared(*arguments)

    monkeypatch.setattr(inline_queries, "_prepared", with_a_change)
    assert asker.ask(TWO_FIELDS) == ({"a": {"title": "post 1"}, "b": {"name": "author 1"}}, "loop")


def test_a_query_in_a_transaction_sees_its_changes(asker: Asker) -> None:
    asker.repeated(BY_ID, id=1)
    inside = {"phantom-transaction": asker.client.post("/transactions", json={}).json()["transaction"]}
    asker.client.sql("DELETE FROM post WHERE id = 1", headers=inside)
    assert asker.ask(BY_ID, inside, id=1) == ({"postById": None}, "thread")
    assert asker.ask(BY_ID, id=1)[0]["postById"] is not None


def test_the_answer_follows_the_types_of_a_collection(asker: Asker) -> None:
    things = asker.client.service.database.collection("thing")
    things.insert_many([{"_id": number, "size": number} for number in (1, 2)])
    for size, shown in ((1, "1"), ("large", "large"), (1, "1")):  # a BigInt is written as a text
        things.update_one({"_id": 1}, {"$set": {"size": size}})
        assert asker.ask("{ thing(limit: 1) { size } }") == ({"thing": [{"size": shown}]}, "thread")
        assert asker.repeated("{ thing(limit: 1) { size } }") == "loop"


def test_a_query_is_brief_again_after_its_plan_was_dropped_and_has_aged(asker: Asker) -> None:
    query, database = "{ authorById(id: 7) { post(limit: 3) { id } } }", asker.client.service.database
    assert asker.repeated(query) == "loop"
    for number in range(PREPARED_QUERIES):
        database.sql(f"SELECT 1 + 1 AS c{number}")
    database.sql("INSERT INTO post SELECT n, 1, '' FROM generate_series(2000, 30000) n")
    assert asker.ask(query)[1] == "thread"
    assert asker.repeated(query) == "loop"


def test_the_error_of_a_field_is_reported(asker: Asker) -> None:
    query = "query ($id: Int!) { postById(id: $id) { score } }"
    asker.client.sql("ALTER TABLE post ADD score float8; UPDATE post SET score = 'NaN' WHERE id = 2")
    assert asker.repeated(query, id=1) == "loop"
    assert "errors" in asker.client.post("/graphql", json={"query": query, "variables": {"id": 2}}).json()


def test_they_are_counted(asker: Asker) -> None:
    asker.client.sql("CREATE EXTENSION pg_stat_statements")
    asker.repeated(BY_ID, id=1)
    calls = asker.client.rows("SELECT sum(calls)::int FROM pg_stat_statements WHERE query LIKE '%postById%'")
    assert calls == [[RUNS_TO_LEARN + 1]]
    assert asker.client.rows("SELECT calls FROM pg_stat_statements WHERE query = ''") == [], "not each field again"


# -------------------------------------------------------------------- users


def test_each_user_gets_their_own_rows(users: Asker) -> None:
    query = "{ note { id } }"
    for headers in (bearer(token("a")), None):
        users.repeated(query, headers)
    answers = [users.ask(query, headers) for headers in (bearer(token("b")), None, bearer(token("a")))]
    assert answers == [(notes(2), "loop"), (notes(3), "loop"), (notes(1), "loop")]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("ALTER POLICY own ON note USING (id = 2)", notes(2)),
        ("REVOKE SELECT ON note FROM member", "GRAPHQL_VALIDATION_FAILED"),
    ],
)
def test_new_rights_count_at_once(users: Asker, change: str, expected: object) -> None:
    assert users.repeated("{ note { id } }", bearer(token("a"))) == "loop"
    users.client.service.database.sql(change)
    assert users.ask("{ note { id } }", bearer(token("a")))[0] == expected


@pytest.mark.parametrize(
    ("owner", "place"),
    [
        ("(SELECT nullif(current_setting('request.jwt.claims', true), '')::json ->> 'sub')", "loop"),
        ("current_user::text", "loop"),
        ("regexp_replace(current_setting('request.jwt.claims'), '(a+)+b', '')", "thread"),
    ],
)
def test_the_values_of_a_policy_must_be_brief_too(users: Asker, owner: str, place: str) -> None:
    users.client.service.database.sql(f"ALTER POLICY own ON note USING (owner = {owner})")
    assert users.repeated("{ note { id } }", bearer(token("a"))) == place
