"""Optional conditions, parts of texts, computed fields, many-to-many relations, distinct rows and keys of groups."""

from __future__ import annotations

import datetime
import json
from collections.abc import Iterator

import pytest
from graphql import validate_schema

import phantomdb
from tests.support.graphql import TRACKER, Example, data_of, examples, graphql_database, unchecked_schema

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]

EXAMPLES = examples(r"""
query ($s: String, $w: StringWhere, $p: Int, $n: BigInt) { issue(where: {or: [{state: {eq: $s}}, {state: $w},
  {author: {name: {eq: $s}}}, {and: {not: {state: $w}}}, {labelsAggregate: {sum: {id: {gt: $n}}}}, {points: {eq: $p}}]})
  { id } }
$ {"p": 5}
-> {"issue": [{"id": 2}]}

query ($s: String, $w: PersonWhere) { a: issueAggregate(where: {not: {state: {eq: $s}}}) { count }
  b: issueAggregate(where: {or: [{state: {eq: $s}}, {author: $w}]}) { count }
  c: issueAggregate(where: {author: {name: {eq: $s}}}) { count } }
-> {"a": {"count": 4}, "b": {"count": 4}, "c": {"count": 4}}

query ($w: IssueWhere) { issue(where: $w) { id } }
$ {"w": {"or": [{"state": {}}, {"state": null}, {"id": {"eq": 3}}]}}
-> {"issue": [{"id": 3}]}

query ($n: Int) { issueGroups(having: {or: [{count: {gt: $n}}, {max: {points: {gt: 5}}}]}) { key { state } } }
-> {"issueGroups": [{"key": {"state": "open"}}]}

# What is empty on purpose keeps its meaning.
{ a: issueAggregate(where: {or: [{}, {id: {eq: 1}}]}) { count } b: issueAggregate(where: {not: {}}) { count }
  c: issueAggregate(where: {or: []}) { count } d: issueAggregate(where: {not: {author: {}}}) { count } }
-> {"a": {"count": 4}, "b": {"count": 0}, "c": {"count": 0}, "d": {"count": 1}}

{ a: issue(where: {title: {contains: "a_b"}}) { id } b: issue(where: {title: {startsWith: "100%"}}) { id }
  c: issue(where: {title: {endsWith: "\\slash"}}) { id } d: issue(where: {title: {endsWith: "\\"}}) { id } }
-> {"a": [{"id": 1}], "b": [{"id": 1}], "c": [{"id": 3}], "d": []}

{ issue(where: {isBig: {eq: true}}) { id } person(orderBy: {load: DESC_NULLS_LAST}) { name load } }
-> {"issue": [{"id": 2}, {"id": 3}],
   "person": [{"name": "Bob", "load": 9}, {"name": "Ada", "load": 8}, {"name": "Cy", "load": null}]}

{ person(where: {open: {isBig: {eq: false}}}) { name }
  issue(orderBy: [{author: {load: ASC}}, {isBig: DESC}], limit: 3) { id } }
-> {"person": [{"name": "Ada"}], "issue": [{"id": 2}, {"id": 1}, {"id": 3}]}

{ issue(limit: 3) { labels(orderBy: {name: DESC}) { name } labelsConnection(first: 1) { totalCount } } }
-> {"issue": [{"labels": [{"name": "ui"}, {"name": "bug"}], "labelsConnection": {"totalCount": 2}},
   {"labels": [{"name": "bug"}], "labelsConnection": {"totalCount": 1}},
   {"labels": [], "labelsConnection": {"totalCount": 0}}]}

{ a: issue(where: {labels: {name: {eq: "ui"}}}) { id } b: issue(where: {labelsAggregate: {count: {eq: 1}}}) { id }
  labels(orderBy: {issueAggregate: {count: ASC}}) { name issueAggregate { sum { points } } } }
-> {"a": [{"id": 1}], "b": [{"id": 2}], "labels": [{"name": "unused", "issueAggregate": {"sum": {"points": null}}},
   {"name": "ui", "issueAggregate": {"sum": {"points": "3"}}},
   {"name": "bug", "issueAggregate": {"sum": {"points": "8"}}}]}

{ personById(id: 2) { fanViaFollows { name } idolViaFollows { name } } }
-> {"personById": {"fanViaFollows": [{"name": "Ada"}, {"name": "Cy"}], "idolViaFollows": []}}

{ issue(distinctOn: STATE, orderBy: {points: DESC}) { id author { name } }
  b: issue(distinctOn: [STATE], orderBy: {author: {name: DESC}}, offset: 1) { id }
  labels(limit: 1) { issue(distinctOn: AUTHOR_ID) { id } } }
-> {"issue": [{"id": 3, "author": {"name": "Bob"}}, {"id": 2, "author": {"name": "Ada"}}], "b": [{"id": 3}],
   "labels": [{"issue": [{"id": 1}]}]}

{ issueGroups(orderBy: {key: {createdAt: DESC_NULLS_LAST}}) { key { createdAt(by: YEAR) } count } }
-> {"issueGroups": [{"key": {"createdAt": "2021-01-01T00:00:00+00:00"}, "count": 1},
   {"key": {"createdAt": "2020-01-01T00:00:00+00:00"}, "count": 2}, {"key": {"createdAt": null}, "count": 1}]}

{ issueGroups(limit: 1) { key { createdAt(by: MONTH, timeZone: "Europe/Paris") due(by: MONTH) } count } }
-> {"issueGroups": [{"key": {"createdAt": "2020-01-31T23:00:00+00:00", "due": "2020-01-01"}, "count": 2}]}

{ issueGroups(orderBy: {key: {author: {country: DESC}}}) { key { author { country } } count } }
-> {"issueGroups": [{"key": {"author": null}, "count": 1}, {"key": {"author": {"country": "UK"}}, "count": 3}]}

{ issueGroups(orderBy: {countDistinct: {author: {name: ASC}}}) { count } }
! BAD_USER_INPUT []
""")


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(TRACKER) as database:
        yield database


@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_a_query_gives_its_rows(db: phantomdb.Database, example: Example) -> None:
    example.check_without_effect(db)


def test_the_schema_is_valid(db: phantomdb.Database) -> None:
    assert validate_schema(unchecked_schema(db)) == []


def test_pages_follow_a_computed_field(db: phantomdb.Database) -> None:
    text = """query ($after: Cursor) { issueConnection(orderBy: {isBig: DESC}, first: 3, after: $after) {
                nodes { id } pageInfo { endCursor } } }"""
    first = data_of(db, text)["issueConnection"]
    second = data_of(db, text, {"after": first["pageInfo"]["endCursor"]})["issueConnection"]
    assert [row["id"] for row in first["nodes"] + second["nodes"]] == [3, 2, 4, 1]


def test_parts_of_texts_and_reals_are_found_by_indexes() -> None:
    with graphql_database("""CREATE EXTENSION pg_trgm; CREATE EXTENSION citext;
        CREATE TABLE t (id integer PRIMARY KEY, s varchar(40), p text, c citext, r real);
        INSERT INTO t SELECT i, md5(i::text), md5(i::text), 'aB' || i, i / 10.0 FROM generate_series(1, 1000) i;
        CREATE INDEX by_trigrams ON t USING gin (s gin_trgm_ops); CREATE INDEX by_order ON t (p);
        CREATE INDEX by_real ON t (r); ANALYZE""") as db:
        for column, name, value, index in [
            ("s", "contains", "4238a0b9", "by_trigrams"),
            ("s", "startsWith", "c4ca4238", "by_trigrams"),
            ("s", "endsWith", "6f75849b", "by_trigrams"),
            ("p", "startsWith", "c4ca4238", "by_order"),
            ("r", "eq", 0.1, "by_real"),
        ]:
            for head, given in (("", json.dumps(value)), (f"($v: {'Float' if column == 'r' else 'String'})", "$v")):
                text = f"query {head} @explain {{ t(where: {{{column}: {{{name}: {given}}}}}) {{ id }} }}"
                response = db.graphql(text, {"v": value})
                assert response.data == {"t": [{"id": 1}]} and index in str(response.extensions), text
        text = """query ($v: String) { a: t(where: {c: {contains: $v}}) { id } b: t(where: {c: {endsWith: $v}}) { id }
                                       c: t(where: {c: {contains: "b1000"}}) { id } }"""
        assert data_of(db, text, {"v": "b1000"}) == {"a": [{"id": 1000}], "b": [], "c": [{"id": 1000}]}


@pytest.mark.parametrize(
    ("field", "change"),
    [
        ("issue(limit: 1) { labels { name } }", "DELETE FROM issue_labels WHERE label_id = 2"),
        ('issue(where: {labels: {color: {eq: "red"}}}) { id }', "UPDATE labels SET color = 'red'"),
        ("issue(distinctOn: STATE) { id }", "DELETE FROM issue WHERE id = 1"),
        ("issue(where: {isBig: {eq: true}}) { id }", "UPDATE issue SET points = 8 WHERE id = 1"),
        ("person(where: {load: {gt: 8}}) { id }", "UPDATE issue SET points = 8 WHERE id = 1"),
        ("issueGroups { key { due(by: YEAR) author { country } } count }", "UPDATE person SET country = name"),
    ],
)
def test_a_subscription_follows_what_its_query_reads(field: str, change: str) -> None:
    with graphql_database(TRACKER) as db, db.frontend("graphql").begin(f"subscription {{ {field} }}") as results:
        before = results.next(30).data
        db.sql(change)
        assert before != data_of(db, f"{{ {field} }}") == results.next(30).data


def test_documents_have_distinct_rows_periods_and_junctions() -> None:
    with graphql_database("") as db:
        days = [datetime.datetime(2020, month, day) for month, day in ((1, 1), (1, 2), (2, 1))]
        db["post"].insert_many([{"_id": n, "kind": "ab"[n % 2], "at": at} for n, at in enumerate(days)])
        db["tag"].insert_one({"_id": "t"})
        db["post_tag"].insert_one({"post": 2, "tag": "t"})
        db["post_tag"].create_index(["post", "tag"], unique=True)
        for name in ("post", "tag"):
            db.sql(f"ALTER TABLE post_tag ADD FOREIGN KEY ({name}) REFERENCES {name} (_id) NOT ENFORCED")
        text = """mutation { updateTag(where: {}, set: {postViaPostTag: {connect: {_id: {eq: 1}}}})
                             { post: postViaPostTag { _id } } }"""
        assert data_of(db, text) == {"updateTag": [{"post": [{"_id": "1"}, {"_id": "2"}]}]}
        text = """{ post(distinctOn: KIND, orderBy: {at: DESC}) { _id tag: tagViaPostTag { _id } }
                    postGroups { key { at(by: MONTH) } count } }"""
        assert data_of(db, text) == {
            "post": [{"_id": "2", "tag": [{"_id": "t"}]}, {"_id": "1", "tag": [{"_id": "t"}]}],
            "postGroups": [
                {"key": {"at": "2020-01-01T00:00:00+00:00"}, "count": 2},
                {"key": {"at": "2020-02-01T00:00:00+00:00"}, "count": 1},
            ],
        }


def test_the_end_of_a_text_is_compared_by_its_collation() -> None:
    with graphql_database("""
        CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        CREATE TABLE t (s text COLLATE any_case); INSERT INTO t VALUES ('abc'), ('ab')""") as db:
        assert data_of(db, '{ t(where: {s: {endsWith: "BC"}}) { s } }') == {"t": [{"s": "abc"}]}
