"""Documents with their values in the text: those that differ in their values alone share a plan, and answer as if each
had its own, errors with their words and places among them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.graphql import _ext as graphql_text
from phantomdb.frontends.graphql.lifting import DocumentLifter
from phantomdb.frontends.graphql.limits import Limits
from phantomdb.frontends.graphql.planning.compiler import Compiler
from tests.support.graphql import FLIGHTS, data_of, graphql_database

pytestmark = pytest.mark.variants("lowest", "newest")

MORE = """
ALTER TABLE flight ADD COLUMN note jsonb;
CREATE TABLE task (id integer PRIMARY KEY, state text, tags text[], at timestamptz, share double precision,
    size bigint);
CREATE INDEX task_open ON task (id) WHERE state = 'open';
INSERT INTO task SELECT n, CASE n % 3 WHEN 0 THEN 'open' ELSE 'done "' || n || '"' END, ARRAY['t' || n, 'all'],
    timestamptz '2024-01-01 00:00:00+00' + n * interval '1 day', n / 4.0, n * 3000000000 FROM generate_series(1, 40) n;
"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(FLIGHTS + MORE) as found:
        found.collection("part").insert_many(
            [{"_id": n, "price": "dear" if n == 7 else n * 10, "kind": {"name": f"k{n}"}} for n in range(30)]
        )
        yield found


# {n}: a number that is another one each time
TEXTS = """
{ flightById(id: {n}) { number price } }
{ flightById(id: {n}), { number # {n}
  miles } }
query A { one: flightById(id: {n}) { ...f } two: flightById(id: 2) { ...f } } fragment f on Flight { id number }
query ($a: Int = {n}) { flightById(id: $a) { id } taskById(id: {n}) { state } }
{ task(where: {id: {in: [{n}, 2, 30]}}, limit: {n}) { id } }
{ task(where: {id: {in: [{n}]}, not: {state: {eq: "open"}}}) { id state } }
{ task(where: {tags: {hasAll: ["t{n}", "all"]}}) { id } also: task(where: {tags: {hasAny: ["t{n}", "t5"]}}) { id } }
{ task(where: {tags: {eq: ["t{n}", "all"]}, size: {gt: {n}000000000}, share: {lte: {n}}}) { id } }
{ task(where: {state: {eq: "done \\"{n}\\""}}) { id state } }
{ task(where: {state: {eq: \"\"\"
    done "{n}"
    \"\"\"}}) { id state } }
{ task(where: {share: {in: [{n}.25, {n}, 1e0]}, size: {lt: "{n}00000000000"}}) { id size share } }
{ task(where: {at: {gte: "2024-01-0{n}", lt: "2024-01-2{n}T00:00:00Z"}}, offset: {n}, limit: 3) { id at } }
{ task(where: {at: {gte: "2024-13-0{n}"}}) { id } }
{ task(where: {at: {gte: 2024{n}}}) { id } }
{ flightById(id: {n}000000000) { id } }
{ flightById(id: "{n}") { id } }
{ flightById(id: {n}.0) { id } }
{ flightByNumber(number: {n}) { id } }
{ flightById(id: {n}) { id, nosuch } }
{ flightById(id: {n}) { id } flightById(id: 2) { id } }
{ task(limit: -{n}) { id } }
{ task(where: {state: {regex: "("}, id: {gt: {n}}}) { id } }
{ ok: taskById(id: {n}) { id }
     part(where: {price: {gte: {n}}, _id: {lt: 9}}) { _id price } }
{ part(where: {kind: {eq: {name: "k{n}"}}}) { _id } partById(_id: {n}) { kind(path: ["name"]) } }
{ taskConnection(first: {n}, where: {id: {gt: {n}}}) { nodes { id } pageInfo { endCursor } totalCount } }
{ taskGroups(where: {id: {lt: {n}}}, having: {count: {gte: 1}}) { key { state } count max { id } } }
{ node(id: "{n}") { __typename } }
{ node(id: {n}) { __typename } }
{ task(where: {id: {eq: {n}}}) @skip(if: false) { id state @include(if: true) } }
{ __type(name: "Task{n}") { name } }
query @explain { taskById(id: {n}) { id } }
mutation { insertTask(rows: [{id: 10{n}, state: "new", tags: ["{n}"], size: {n}}, {id: 20{n}, share: {n}}]) {
    id tags size } }
mutation { insertTask(rows: [{id: {n}, state: "there already"}]) { id } }
mutation { updateTask(where: {id: {eq: {n}}}, set: {state: "set {n}", share: {n}.5}) { id state share } }
mutation { updateFlightById(id: 1, set: {note: {a: {n}, b: [{n}, "x"]}}) { id note } }
mutation { insertPart(rows: [{_id: 10{n}, price: {n}, _doc: {extra: {n}}}]) { _id price } }
mutation { deleteTaskById(id: 10{n}) { id } }
subscription { taskById(id: {n}) { id } }
query A { taskById(id: {n}) { id } } query B { taskById(id: {n}) { id } }
{ taskById(id: 0{n}) { id } }
{ taskById(id: {n}
"""


def _texts() -> list[str]:
    found: list[str] = []
    for line in TEXTS.strip().splitlines():
        if line.startswith(" "):
            found[-1] += "\n" + line
        else:
            found.append(line)
    return found


def _answers(db: phantomdb.Database) -> list[tuple[str, Any]]:
    """Each text with several numbers, some of them twice."""
    texts = [text.replace("{n}", str(n)) for text in _texts() for n in (3, 4, 7, 4, 1, 5, 1)]
    return [(text, db.graphql(text)) for text in texts]


@pytest.mark.slow
@pytest.mark.heavy
def test_lifting_literals_changes_no_response(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    lifted = _answers(db)
    monkeypatch.setattr(DocumentLifter, "lift", lambda *_: None)
    with graphql_database(FLIGHTS + MORE) as other:
        other.collection("part").insert_many(db.collection("part").find({"_id": {"$lt": 30}}).to_list())
        for (text, one), (_, two) in zip(lifted, _answers(other), strict=True):
            assert one.errors == two.errors, text
            assert "explain" in text or one.json == two.json, text


def test_texts_that_differ_in_literals_share_a_plan(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    compiled: list[str] = []
    compile_root = Compiler.root
    monkeypatch.setattr(
        Compiler, "root", lambda self, name, *rest: compiled.append(name) or compile_root(self, name, *rest)
    )
    for text in (
        "{ taskById(id: %d) { id } }",
        '{ flight(where: {number: {like: "%%%d"}, id: {in: [1, %d]}}) { id } }',
        "mutation { updateTask(where: {id: {eq: %d}}, set: {share: %d}) { id } }",
        "mutation { insertTask(rows: [{id: 5%d, share: %d}]) { id } }",
    ):
        compiled.clear()
        for number in range(10, 30):
            data_of(db, text % ((number,) * text.count("%d")))
        assert len(compiled) == 2, text  # the first one is taken as it is


def test_token_size_and_cost_limits_apply_to_lifted_texts(db: phantomdb.Database) -> None:
    graphql = db.frontend("graphql")

    def codes(limits: Limits, texts: list[str]) -> list[str | None]:
        graphql.limits = limits
        return [
            result.errors[0]["extensions"]["code"] if (result := graphql.execute(text)).errors else None
            for text in texts
        ]

    lists = [f"{{ task(where: {{id: {{in: {list(range(n))}}}}}) {{ id }} }}" for n in (2, 3, 4, 50, 5)]
    assert codes(Limits(tokens=30), lists) == [None, None, None, "GRAPHQL_PARSE_FAILED", None]
    assert codes(Limits(text_bytes=80), lists) == [None, None, None, "document_too_large", None]
    assert codes(Limits(cost=100), [f"{{ task(limit: {n}) {{ id }} }}" for n in (5, 6, 7, 200, 8)]) == [
        None,
        None,
        None,
        "query_too_costly",
        None,
    ]


def test_a_partial_index_is_used_for_its_own_value(db: phantomdb.Database) -> None:
    for number in range(4):
        data_of(db, f'{{ task(where: {{state: {{eq: "open"}}, id: {{lt: {number}}}}}) {{ id }} }}')
    result = db.graphql('query @explain { task(where: {state: {eq: "open"}, id: {lt: 5}}) { id } }')
    assert b"task_open" in result.json


def test_texts_that_differ_only_in_values_have_one_shape() -> None:
    def shape(text: str) -> Any:
        lifted = graphql_text.lift(text, str.upper)
        return lifted and lifted[:2]

    assert (
        shape('{ a(b: 1, c: "ä") { d } } # 5')
        == shape('{a(b:1 c:"ä"){d}}')
        == ('{\na\n(\nb\n:\n0\nc\n:\n""\n)\n{\nd\n}\n}\n', ["1", "ä"])
    )
    assert shape('{ a(b: [1, -2.5e+3], c: ["x"], d: [], e: [1 "x"], f: "\\n") }') == (
        '{\na\n(\nb\n:\n[0.0]\nc\n:\n[""]\nd\n:\n[\n]\ne\n:\n[\n0\n""\n]\nf\n:\n""\n)\n}\n',
        [["1", "-2.5e+3"], ["x"], "1", "x", '"\\N"'],
    )
    for text in ('"', '"""a""', '"a\n"', "01", "1.", "1e", "1a", "-", "..", "%", "'a'"):
        assert shape(text) is None, text
    text = '{ ü: a(b: [1, 2] c: """ü""") }'
    assert graphql_text.lift(text, str) is None  # names have no such letters
    text = '{ a(b: "ü", c: [1, 2] d: """ä""") { e } }'
    assert [text[start] for start in graphql_text.starts(text)] == list('{a(b:"c:[d:"){e}}')
