"""SQL functions as queries, mutations and computed fields."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from graphql import print_schema, validate_schema

import phantomdb
from phantomdb.frontends.graphql.limits import Limits
from tests.support.graphql import Example, codes_of, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("sharded")

SETUP = """
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TYPE span AS (low integer, high integer);
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE note (id integer PRIMARY KEY, person_id integer REFERENCES person, title text, likes integer,
                   tags text[], extra jsonb, at timestamptz);
CREATE TABLE log (line text);
INSERT INTO person VALUES (1, 'Ada'), (2, 'Bob'), (3, 'Cy');
INSERT INTO note VALUES (1, 1, 'tea', 5, '{"a b",NULL}', '{"k": "(,)"}', '2020-01-02 03:04:05.5+00'),
    (2, 2, 'jam', 9, NULL, NULL, NULL), (3, 1, 'ale', 7, '{}', 'null', NULL);
CREATE FUNCTION popular(least_likes integer DEFAULT 0) RETURNS SETOF note LANGUAGE sql STABLE
    AS 'SELECT * FROM note WHERE likes >= least_likes ORDER BY likes DESC';
CREATE FUNCTION popular_by_block("limit" integer) RETURNS SETOF note LANGUAGE plpgsql STABLE
    AS 'BEGIN RETURN QUERY SELECT * FROM note ORDER BY likes DESC LIMIT "limit"; END';
CREATE FUNCTION titled(wanted text) RETURNS note LANGUAGE sql STABLE AS 'SELECT * FROM note WHERE title = wanted';
CREATE FUNCTION add(integer, bigint) RETURNS bigint LANGUAGE sql IMMUTABLE AS 'SELECT $1 + $2';
CREATE FUNCTION add(a text, b text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT a || b';
CREATE FUNCTION echo(m mood, moods mood[] DEFAULT NULL, j jsonb DEFAULT '1') RETURNS text LANGUAGE sql IMMUTABLE
    AS 'SELECT concat(m, moods, j)';
CREATE FUNCTION total(VARIADIC numbers integer[]) RETURNS integer LANGUAGE sql IMMUTABLE
    AS 'SELECT sum(n)::integer FROM unnest(numbers) n';
CREATE FUNCTION titles() RETURNS SETOF text LANGUAGE sql STABLE AS 'SELECT title FROM note ORDER BY title';
CREATE FUNCTION ranking() RETURNS TABLE (person_name text, likes bigint) LANGUAGE sql STABLE
    AS 'SELECT name, sum(likes) FROM person p JOIN note ON person_id = p.id GROUP BY 1 ORDER BY 2';
CREATE FUNCTION likes_span() RETURNS span LANGUAGE sql STABLE AS 'SELECT min(likes), max(likes) FROM note';
CREATE FUNCTION lines() RETURNS SETOF log LANGUAGE sql STABLE AS 'SELECT ''x''::text';
CREATE FUNCTION me() RETURNS text LANGUAGE sql STABLE AS 'SELECT current_user::text';
CREATE FUNCTION note() RETURNS integer LANGUAGE sql STABLE AS 'SELECT 7';
CREATE FUNCTION note_preview(n note, size integer DEFAULT 2) RETURNS text LANGUAGE sql STABLE
    AS 'SELECT left(n.title, size)';
CREATE FUNCTION loud(n note) RETURNS text LANGUAGE plpgsql STABLE AS 'BEGIN RETURN upper(n.title) || n.extra; END';
CREATE FUNCTION person_best(p person) RETURNS note LANGUAGE sql STABLE
    AS 'SELECT * FROM note WHERE person_id = p.id ORDER BY likes DESC LIMIT 1';
CREATE FUNCTION person_others(p person) RETURNS SETOF note LANGUAGE sql STABLE
    AS 'SELECT * FROM note WHERE person_id <> p.id ORDER BY title';
CREATE FUNCTION like_note(note_id integer) RETURNS integer LANGUAGE sql
    AS 'UPDATE note SET likes = likes + 1 WHERE id = note_id RETURNING likes';
CREATE FUNCTION hand_over(note_id integer, name text) RETURNS note LANGUAGE sql
    AS 'INSERT INTO person VALUES (9, name); UPDATE note SET person_id = 9 WHERE id = note_id RETURNING *';
CREATE FUNCTION drop_notes() RETURNS SETOF note LANGUAGE sql AS 'DELETE FROM note WHERE id > 1 RETURNING *';
CREATE FUNCTION write(line text) RETURNS void LANGUAGE sql AS 'INSERT INTO log VALUES (line)';
CREATE FUNCTION refuse() RETURNS integer LANGUAGE plpgsql AS 'BEGIN RAISE EXCEPTION ''no''; END';
CREATE FUNCTION width(s span) RETURNS integer LANGUAGE sql IMMUTABLE AS 'SELECT s.high - s.low';
CREATE FUNCTION touched() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
"""

EXAMPLES = examples("""
{ popular { id person { name } } }
-> {"popular": [{"id": 2, "person": {"name": "Bob"}}, {"id": 3, "person": {"name": "Ada"}},
   {"id": 1, "person": {"name": "Ada"}}]}

query ($n: Int) { popular(leastLikes: $n, where: {id: {gt: 1}}, orderBy: [{title: ASC}], limit: 1) { title } }
$ {"n": 6}
-> {"popular": [{"title": "ale"}]}

query ($n: Int) { a: popular(leastLikes: $n, offset: 2) { id }  b: popular(leastLikes: null) { id } }
-> {"a": [{"id": 1}], "b": []}

{ popularByBlock(limit_: 2, limit: 5) { id }  popularAggregate(leastLikes: 6) { count sum { likes } }
  popularGroups { key { personId } count } }
-> {"popularByBlock": [{"id": 2}, {"id": 3}], "popularAggregate": {"count": 2, "sum": {"likes": "16"}},
   "popularGroups": [{"key": {"personId": 1}, "count": 2}, {"key": {"personId": 2}, "count": 1}]}

{ a: titled(wanted: "jam") { id person { name } }  b: titled(wanted: "gin") { id } }
-> {"a": {"id": 2, "person": {"name": "Bob"}}, "b": null}

{ add(arg0: 1, arg1: "9007199254740992")  add2(a: "x", b: "y")  total(numbers: [1, 2])  note2  note(limit: 1) { id } }
-> {"add": "9007199254740993", "add2": "xy", "total": 3, "note2": 7, "note": [{"id": 1}]}

query ($m: [Mood], $j: JSON) { a: echo(m: sad)  b: echo(m: glad, moods: $m, j: $j)  c: echo(m: sad, j: {k: $j}) }
$ {"m": ["sad"], "j": [2]}
-> {"a": "sad1", "b": "glad{sad}[2]", "c": "sad{\\"k\\": [2]}"}

{ titles  two: titles(limit: 1, offset: 1)  likesSpan { __typename low high }  lines { line } }
-> {"titles": ["ale", "jam", "tea"], "two": ["jam"], "likesSpan": {"__typename": "Span", "low": 5, "high": 9},
   "lines": [{"line": "x"}]}

query ($w: RankingRecordWhere) { ranking(where: $w) { __typename personName likes } }
$ {"w": {"likes": {"gt": 10}}}
-> {"ranking": [{"__typename": "RankingRecord", "personName": "Ada", "likes": "12"}]}

query ($size: Int) { note(limit: 2) { preview  one: preview(size: $size)  loud } }
$ {"size": 1}
-> {"note": [{"preview": "te", "one": "t", "loud": "TEA{\\"k\\": \\"(,)\\"}"},
   {"preview": "ja", "one": "j", "loud": null}]}

{ person { best { preview }  others(limit: 2) { id }  othersAggregate { count } } }
-> {"person": [{"best": {"preview": "al"}, "others": [{"id": 2}], "othersAggregate": {"count": 1}},
   {"best": {"preview": "ja"}, "others": [{"id": 3}, {"id": 1}], "othersAggregate": {"count": 2}},
   {"best": null, "others": [{"id": 3}, {"id": 2}], "othersAggregate": {"count": 3}}]}

mutation { a: likeNote(noteId: 1)  b: likeNote(noteId: 1)  c: likeNote(noteId: 0)  write(line: "x") }
-> {"a": 6, "b": 7, "c": null, "write": true}

mutation { handOver(noteId: 1, name: "Di") { tags extra at preview person { name } } }
-> {"handOver": {"tags": ["a b", null], "extra": {"k": "(,)"}, "at": "2020-01-02T03:04:05.500000+00:00",
   "preview": "te", "person": {"name": "Di"}}}

mutation { handOver(noteId: 0, name: "Di") { id }  dropNotes { id tags } }
-> {"handOver": null, "dropNotes": [{"id": 2, "tags": null}, {"id": 3, "tags": []}]}

mutation { updateNoteById(id: 1, set: {title: "gin"}) { preview loud }  deleteNoteById(id: 2) { preview } }
-> {"updateNoteById": {"preview": "gi", "loud": "GIN{\\"k\\": \\"(,)\\"}"}, "deleteNoteById": {"preview": "ja"}}

{ likeNote(noteId: 1) }
! GRAPHQL_VALIDATION_FAILED []

{ titled { id } }
! GRAPHQL_VALIDATION_FAILED []

{ note(asOf: "2020-01-01T00:00:00Z") { preview } }
! BAD_USER_INPUT []
""")


@pytest.fixture(scope="module")
def shared() -> Iterator[phantomdb.Database]:
    with graphql_database(SETUP) as database:
        yield database


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(SETUP) as database:
        yield database


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("executor", ["auto", "vector"])
@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_examples_give_their_exact_json(shared: phantomdb.Database, example: Example, executor: str) -> None:
    for _ in range(3):  # parsed, then lifted, then cached
        with shared.transaction() as txn:
            txn.sql(f"SET LOCAL phantomdb.executor = {executor}")
            example.check(txn)
            txn.rollback()
    if not example.text.startswith("mutation"):
        example.check(shared)


def test_the_schema_is_valid_and_has_only_what_can_be_called(shared: phantomdb.Database) -> None:
    schema = shared.frontend("graphql").schema.graphql.whole
    schema._validation_errors = None
    assert validate_schema(schema) == []
    text = print_schema(schema)
    assert "likeNote(noteId: Int!): Int\n" in text and "preview(size: Int): String\n" in text
    assert "width(s: Span_Input!): Int\n" in text and "touched" not in text


def test_a_failed_function_undoes_the_request(db: phantomdb.Database) -> None:
    result = db.graphql("mutation { likeNote(noteId: 1) refuse }")
    assert result.data is None and [(one["message"], one["path"]) for one in result.errors] == [("no", ["refuse"])]
    assert data_of(db, "mutation { likeNote(noteId: 1) }") == {"likeNote": 6}
    assert db.sql("SELECT likes FROM note WHERE id = 1").fetchall() == [(6,)]


def test_a_function_field_follows_its_session_and_its_current_definition(db: phantomdb.Database) -> None:
    for user in ("ada", "bob", "ada"):
        assert db.session(user=user).frontend("graphql").execute("{ me }").data == {"me": user}
    db.sql("CREATE OR REPLACE FUNCTION me() RETURNS text LANGUAGE sql STABLE AS 'SELECT ''new'''")
    assert data_of(db, "{ me }") == {"me": "new"}
    db.sql("DROP FUNCTION me")
    assert codes_of(db, "{ me }") == ["GRAPHQL_VALIDATION_FAILED"]


@pytest.mark.parametrize(("order", "ids"), [("", [2, 3, 1]), ("orderBy: [{personId: ASC}]", [1, 3, 2])])
def test_the_rows_of_a_function_are_paged(shared: phantomdb.Database, order: str, ids: list[int]) -> None:
    text = (
        f"query ($c: Cursor) {{ popularConnection(first: 1, after: $c {order}) {{ totalCount nodes {{ id }} "
        "pageInfo { endCursor } } }"
    )
    cursor = None
    for wanted in ids:
        page = data_of(shared, text, {"c": cursor})["popularConnection"]
        assert (page["nodes"], page["totalCount"]) == ([{"id": wanted}], 3)
        cursor = page["pageInfo"]["endCursor"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("popular(limit: 1) { id }", [{"id": 1}]),
        ("popularByBlock(limit_: 1) { id }", [{"id": 1}]),
        ("likesSpan { high }", {"high": 50}),
        ("personById(id: 1) { best { id } }", {"best": {"id": 1}}),
        ("popularDeltas(limit: 1) { steps { row { id } } }", {"steps": [{"row": None}, {"row": {"id": 1}}]}),
    ],
)
def test_subscriptions_to_functions_follow_commits(db: phantomdb.Database, field: str, value: object) -> None:
    with db.frontend("graphql").begin(f"subscription {{ it: {field} }}") as live:
        assert live.next(60).data["it"] != value
        db.sql("UPDATE note SET likes = 50 WHERE id = 1")
        assert live.next(60).data["it"] == value


def test_functions_that_exceed_the_page_limit_are_refused(db: phantomdb.Database) -> None:
    db.frontend("graphql").limits = Limits(page_rows=1)
    for text in ("{ titles }", "{ popular { id } }", "mutation { dropNotes { id } }"):
        assert codes_of(db, text) == ["too_many_rows"]
    assert db.sql("SELECT count(*) FROM note").fetchall() == [(3,)]


def test_a_function_reads_documents_of_any_type(db: phantomdb.Database) -> None:
    db.collection("thing").insert_many([{"size": 1}, {"size": 2.5}])
    db.sql(
        "CREATE FUNCTION sizes() RETURNS SETOF float8 LANGUAGE sql STABLE "
        "AS 'SELECT abs(size)::float8 FROM thing ORDER BY 1'"
    )
    assert data_of(db, "{ sizes }") == {"sizes": [1.0, 2.5]}
