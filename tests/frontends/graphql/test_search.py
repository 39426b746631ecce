"""`search`, `near` and `_score`: against scores that SQL computes for every row, and against fusion in Python."""

from __future__ import annotations

import random
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

import phantomdb
from phantomdb.frontends.graphql.limits import Limits
from tests.support.graphql import Example, codes_of, data_of, examples, graphql_database

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]

TABLES = """
CREATE EXTENSION vector;
CREATE TABLE shelf (id integer PRIMARY KEY);
CREATE TABLE doc (id integer PRIMARY KEY, shelf_id integer REFERENCES shelf, title text, body text, v vector(3));
INSERT INTO shelf SELECT generate_series(0, 9);
"""
INDEXES = """
CREATE INDEX by_title ON doc USING gin (to_tsvector('english', title));
CREATE INDEX by_body ON doc USING bm25 (body) WITH (text_config = 'english');
CREATE INDEX by_v ON doc USING hnsw (v vector_l2_ops);
"""
WORDS = ["tea", "pot", "cups", "green", *[f"w{number}" for number in range(20)]]
# a criterion: its argument, its member, and in SQL its score and its rows
CRITERIA = {
    "body": ("search", '"tea -pot"', "-(body <@> 'tea')", "body ~ 'tea' AND body !~ 'pot'"),
    "title": ("search", '"cup -w1"', "ts_rank(to_tsvector(title), 'cup')", "title ~ 'cups' AND title !~ 'w1( |$)'"),
    "v": ("near", "[0.5, 0, 1]", "-(v <-> '[0.5,0,1]')", "v IS NOT NULL"),
}
each_search = pytest.mark.parametrize("search", ["body", "title", "v", "body v", "body title", "body title v"])


def fill(db: phantomdb.Database, count: int) -> None:
    choose = random.Random(0)
    with db.transaction() as txn:
        for number in range(count):
            texts = [" ".join(choose.choices(WORDS, k=choose.randrange(1, 30))) for _ in range(2)]
            values = [*texts, [choose.gauss(0, 1) for _ in range(3)]]
            values = [value if choose.random() < 0.95 else None for value in values]
            txn.sql("INSERT INTO doc VALUES (?, ?, ?, ?, ?)", [number, number % 10, *values])


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(TABLES + INDEXES) as opened:
        fill(opened, 500)
        yield opened


def arguments(search: str) -> str:
    members = {"search": "", "near": ""}
    for name in search.split():
        members[CRITERIA[name][0]] += f" {name}: {CRITERIA[name][1]}"
    return " ".join(f"{argument}: {{{text}}}" for argument, text in members.items() if text)


def expected(db: Any, search: str, where: str = "true") -> list[dict[str, Any]]:
    """All rows of a search. Without a LIMIT no index ranks them."""
    rankings = [
        db.sql(f"SELECT id, {score} FROM doc WHERE {test} AND {where} ORDER BY 2 DESC, 1").fetchall()
        for _, _, score, test in [CRITERIA[name] for name in search.split()]
    ]
    scores = dict(rankings[0])
    if len(rankings) > 1:
        ranks: dict[int, list[int]] = {}
        for ranking in rankings:
            for rank, (key, _) in enumerate(ranking, 1):
                ranks.setdefault(key, []).append(rank)
        scores = {
            key: sum(1 / (60 + at) for at in own if at <= 100) or 1 / (60 + min(own)) for key, own in ranks.items()
        }
    return [
        {"id": key, "_score": pytest.approx(scores[key])}
        for key in sorted(sorted(scores), key=lambda key: -scores[key])
    ]


def found(db: Any, search: str, more: str = "") -> Any:
    return data_of(db, f"{{ doc({arguments(search)} {more}) {{ id _score }} }}")["doc"]


@each_search
def test_pages_of_any_size_are_parts_of_one_ranking(db: phantomdb.Database, search: str) -> None:
    rows = expected(db, search)
    assert len(rows) > 60 and found(db, search) == rows
    text = f"query ($n: Int, $at: Int) {{ doc({arguments(search)} limit: $n, offset: $at) {{ id _score }} }}"
    for limit, offset in ((5, 0), (0, 0), (7, 40), (30, 90), (20, 250), (2**31 - 1, 3)):
        assert data_of(db, text, {"n": limit, "at": offset})["doc"] == rows[offset : offset + limit]
    assert found(db, search, "limit: 4, orderBy: {_score: DESC}") == rows[:4]
    assert found(db, search, "limit: 4, orderBy: {_score: ASC}") == rows[:-5:-1]
    by_shelf = sorted(rows, key=lambda row: row["id"] % 10)
    assert found(db, search, "limit: 40, orderBy: [{shelf: {id: ASC}}, {_score: DESC}]") == by_shelf[:40]


@each_search
def test_filters_relations_and_policies_apply_before_the_limit(db: phantomdb.Database, search: str) -> None:
    best = [expected(db, search, f"shelf_id = {number}")[:5] for number in range(3)]
    assert len(best[1]) == 5
    assert found(db, search, "limit: 5, where: {shelfId: {eq: 1}}") == best[1]
    assert found(db, search, "limit: 5, where: {shelf: {id: {eq: 1}}}") == best[1]
    shelves = data_of(db, f"{{ shelf(limit: 3) {{ doc({arguments(search)} limit: 5) {{ id _score }} }} }}")["shelf"]
    assert [shelf["doc"] for shelf in shelves] == best
    db.sql("""CREATE ROLE member; GRANT SELECT (id, title, body, v) ON doc TO member;
              ALTER TABLE doc ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON doc USING (shelf_id = 1)""")
    member = as_member(db)
    rows = found(member, search, "limit: 5")
    assert len(rows) == 5 and all(row["id"] % 10 == 1 for row in rows) and rows == expected(member, search)[:5]


def as_member(db: phantomdb.Database) -> SimpleNamespace:
    session = db.session(role="member")
    return SimpleNamespace(graphql=session.frontend("graphql").execute, sql=session.frontend("sql").execute)


def test_a_role_searches_only_the_columns_that_it_may_read(db: phantomdb.Database) -> None:
    db.sql("CREATE ROLE member; GRANT SELECT (shelf_id) ON doc TO member")
    member = as_member(db)
    assert codes_of(member, "{ doc { _score } }") == ["GRAPHQL_VALIDATION_FAILED"]
    db.sql("GRANT SELECT (title, v) ON doc TO member")
    assert codes_of(member, f"{{ doc({arguments('body')}) {{ _score }} }}") == ["GRAPHQL_VALIDATION_FAILED"]
    assert codes_of(member, f"{{ doc({arguments('title v')}) {{ _score }} }}") == ["insufficient_privilege"]
    assert len(data_of(member, f"{{ doc({arguments('v')} limit: 9) {{ _score }} }}")["doc"]) == 9


@pytest.mark.heavy
@each_search
def test_own_writes_subscriptions_and_the_past_see_their_own_rows(db: phantomdb.Database, search: str) -> None:
    graphql, before = db.frontend("graphql"), expected(db, search)[:3]
    moment = db.sql("SELECT clock_timestamp()").scalar().isoformat()
    whole = graphql.begin(f"subscription {{ doc({arguments(search)} limit: 3) {{ id _score }} }}")
    steps = graphql.begin(f"subscription {{ docDeltas({arguments(search)} limit: 3) {{ steps {{ row {{ id }} }} }} }}")
    assert msgspec.json.decode(whole.next(30).json) == {"data": {"doc": before}} and steps.next(30).errors is None
    with db.transaction() as txn:
        txn.sql("INSERT INTO doc VALUES (999, 1, repeat('cups ', 20), repeat('tea ', 20), '[0.5,0,1]')")
        assert found(txn, search, "limit: 1")[0]["id"] == 999
    assert msgspec.json.decode(whole.next(30).json) == {"data": {"doc": expected(db, search)[:3]}}
    assert b'{"id":999}' in steps.next(30).json
    db.sql("DELETE FROM doc WHERE id = ?", [before[0]["id"]])
    assert msgspec.json.decode(whole.next(30).json) == {"data": {"doc": expected(db, search)[:3]}}
    assert found(db, search, f'limit: 3, asOf: "{moment}"') == before
    db.sql("ALTER TABLE doc ADD COLUMN later integer")
    assert found(db, search, f'limit: 3, asOf: "{moment}"') == before


@pytest.mark.parametrize("search", CRITERIA)
@pytest.mark.parametrize("page", ["first: 45, after: $at", "last: 45, before: $at"])
def test_a_connection_pages_through_a_ranking(db: phantomdb.Database, search: str, page: str) -> None:
    text = f"""query ($at: Cursor) {{ docConnection({arguments(search)} {page}) {{
        totalCount edges {{ cursor node {{ id _score }} }} }} }}"""
    step, rows, cursor = 1 if "first" in page else -1, [], None
    while edges := (connection := data_of(db, text, {"at": cursor})["docConnection"])["edges"][::step]:
        rows += [edge["node"] for edge in edges]
        cursor = edges[-1]["cursor"]
    assert rows[::step] == expected(db, search) and connection["totalCount"] == len(rows)


@pytest.mark.parametrize("search", ["body", "title", "body title"])
def test_aggregates_and_other_orders_have_all_rows_that_match(db: phantomdb.Database, search: str) -> None:
    rows, given = expected(db, search), arguments(search)
    text = f"{{ docAggregate({given}) {{ count }} docGroups({given} limit: 1) {{ key {{ shelfId }} count }} }}"
    assert data_of(db, text) == {
        "docAggregate": {"count": len(rows)},
        "docGroups": [{"key": {"shelfId": 0}, "count": sum(row["id"] % 10 == 0 for row in rows)}],
    }
    assert found(db, search, "orderBy: {id: ASC}, limit: 20") == sorted(rows, key=lambda row: row["id"])[:20]


def test_a_cached_plan_takes_other_words_and_vectors(db: phantomdb.Database) -> None:
    text = "{{ doc(search: {}, near: {}, limit: 1) {{ id }} }}".format
    for key in range(1000, 1004):
        words, vector = f"x{key}", [key + 0.5, 0.5, 0.5]
        db.sql("INSERT INTO doc VALUES (?, 1, '', ?, ?)", [key, words, vector])
        for request, variables in (
            (text(f'{{body: "{words}"}}', f"{{v: {vector}}}"), {}),
            ("query ($w: String, $v: [Float!])" + text("{body: $w}", "{v: $v}"), {"w": words}),
            ("query ($w: String, $v: [Float!])" + text("{body: $w}", "{v: $v}"), {"w": None, "v": vector}),
            ("query ($x: Float!)" + text("null", "{v: [$x, 0, 0]}"), {"x": key + 0.5}),
            ("query ($s: DocSearch, $n: DocNear)" + text("$s", "$n"), {"s": {"body": words}, "n": {"v": vector}}),
        ):
            assert data_of(db, request, variables) == {"doc": [{"id": key}]}


@each_search
def test_the_limits_of_requests_hold(db: phantomdb.Database, search: str) -> None:
    db.frontend("graphql").limits = Limits(page_rows=20)
    assert found(db, search, "limit: 20") == expected(db, search)[:20]
    assert codes_of(db, f"{{ doc({arguments(search)}) {{ id }} }}") == ["too_many_rows"]
    assert codes_of(db, f"{{ doc({arguments(search)} limit: 21) {{ id }} }}") == ["page_too_large"]


def scans(node: dict[str, Any]) -> Iterator[dict[str, Any]]:
    if "Scan on doc" in node["node"]:
        yield node
    for below in node["inputs"]:
        yield from scans(below)


@pytest.mark.parametrize("count", [4000, pytest.param(20_000, marks=pytest.mark.long)])
def test_a_search_with_a_limit_reads_few_rows_by_ranked_scans(count: int) -> None:
    with graphql_database(TABLES) as db:
        fill(db, count)
        db.sql(INDEXES + "CREATE INDEX ON doc (shelf_id); ANALYZE")
        words, near = "search: {body: $w}", "near: {v: $v}"
        text = f"""query ($w: String, $v: [Float!], $n: Int) @explain {{
            words: doc({words} limit: $n, offset: 5) {{ _score shelf {{ id }} }}
            near: doc({near} limit: $n, where: {{shelfId: {{gt: 2}}}}, orderBy: {{_score: DESC}}) {{ _score }}
            both: doc({words} {near} limit: $n) {{ _score title }}
            titles: doc(search: {{title: $w}}, limit: 3) {{ _score }}
            joined: doc({words} limit: 100, where: {{shelf: {{id: {{gt: 1}}}}}}) {{ id }}
            docConnection({near} first: 10) {{ nodes {{ _score }} }}
            shelfById(id: 1) {{ doc({words} limit: 1) {{ id }} }} }}"""
        plans = db.graphql(text, {"w": "tea -pot", "v": [0.5, 0, 1], "n": 10}).extensions["explain"]
        read = [scan for plan in plans.values() for scan in scans(plan)]
        assert not read.pop(1).get("rows")  # the index on shelf_id, which a narrower condition would have chosen
        assert len(read) == 8
        if "groups" in read[-1]:  # under --spread, asking the groups once is cheaper than for each outer row
            assert "search by @@" in read.pop()["access"]
        assert [scan for scan in read if "ranked" not in scan["access"] or scan["rows"] > count / 8] == []


KINDS = """
CREATE EXTENSION vector;
CREATE TABLE t (id integer PRIMARY KEY, head varchar(20), body text, plain tsvector,
                de tsvector GENERATED ALWAYS AS (setweight(to_tsvector('german', body), 'A')) STORED,
                cosine vector(2), product halfvec(2), narrowed vector, bits bit(3), reals real[]);
CREATE INDEX ON t USING bm25 (head) WITH (text_config = 'german');
CREATE INDEX ON t USING gin (to_tsvector('simple', head || ' ' || body));
CREATE INDEX ON t USING gin (de);
CREATE INDEX ON t USING gist (plain) WHERE id > 1;
CREATE INDEX ON t USING hnsw (cosine vector_cosine_ops);
CREATE INDEX ON t USING ivfflat (product halfvec_ip_ops);
CREATE INDEX ON t USING hnsw ((narrowed::halfvec(2)) halfvec_l1_ops);
CREATE INDEX ON t USING hnsw (bits bit_hamming_ops);
CREATE INDEX ON t USING hnsw ((reals::vector(2)) vector_l2_ops);
INSERT INTO t VALUES (1, 'Bäume', 'alte Häuser', 'cup', DEFAULT, '[0,0]', '[1,2]', '[1,2]', '101', '{3,4}'),
                     (2, 'Tee', 'Häuser alte', 'pot', DEFAULT, '[0,2]', '[3,4]', NULL, NULL, NULL);
CREATE FUNCTION listed(search text) RETURNS SETOF t LANGUAGE sql STABLE AS 'SELECT * FROM t WHERE head = search';
CREATE TABLE loose (_score integer, a text, b text, extra json);
CREATE INDEX ON loose USING bm25 (a, b) WITH (text_config = 'english');
CREATE TABLE loose_search (id integer);
INSERT INTO loose VALUES (7, 'tea', 'pot', '{}'), (7, 'tea', 'pot', '{}');
"""
EXAMPLES = examples(r"""
{ a: t(search: {head: "Baum"}) { id }  b: t(search: {de: "\"altes Haus\""}) { id }  c: t(search: {plain: "cups"}) { id }
  d: t(search: {headAndBody: "tee alte"}) { id }  e: t(search: {head: ""}) { id }  f: t(search: {head: "') & !"}) { id }
  g: t(search: {head: "-Tee"}, limit: 5) { id _score } }
-> {"a": [{"id": 1}], "b": [{"id": 1}], "c": [{"id": 1}], "d": [{"id": 2}], "e": [], "f": [],
    "g": [{"id": 1, "_score": 0}]}

{ a: t(search: {plain: "-cup"}, limit: 1) { id _score }  b: t(search: {de: "der"}, limit: 1) { id _score } }
-> {"a": [{"id": 2, "_score": 0}], "b": []}

{ a: t(near: {cosine: [1, 0]}, limit: 5) { _score }  b: t(near: {product: [1, 1]}) { _score }
  c: t(near: {narrowed: [0, 0]}) { _score }  d: t(near: {bits: "110"}) { _score }
  e: t(near: {reals: [0, 0]}) { _score } }
-> {"a": [{"_score": -1}, {"_score": null}], "b": [{"_score": 7}, {"_score": 3}], "c": [{"_score": -3}],
    "d": [{"_score": -2}], "e": [{"_score": -5}]}

{ t(search: {}, orderBy: {_score: DESC}, limit: 1) { id _score }  listed(search: "Tee") { id _score } }
-> {"t": [{"id": 1, "_score": null}], "listed": [{"id": 2, "_score": null}]}

query ($s: LooseSearch2) { loose(search: $s, limit: 5) { _score _score2 extra } }
$ {"s": {"a": "tea", "b": "pot"}}
-> {"loose": [{"_score": 7, "_score2": 0.03278688524590164, "extra": {}},
              {"_score": 7, "_score2": 0.03225806451612903, "extra": {}}]}

{ t(near: {cosine: [1, 2, 3]}, limit: 1) { id } }
! invalid_vector ["t"]
-> null

query ($v: [Float!]) { t(near: {cosine: $v}, limit: 1) { id } }
$ {"v": []}
! invalid_vector ["t"]
-> null

{ t(search: {head: "Tee"}, near: {cosine: [1, 2]}, limit: -1) { id } }
! invalid_limit ["t"]
-> null

{ t(near: {cosine: [1, 2]}, orderBy: {id: ASC}) { id } }
! BAD_USER_INPUT []

{ tConnection(search: {head: "Tee"}, near: {cosine: [1, 2]}) { totalCount } }
! feature_not_supported []

{ tAggregate(near: {cosine: [1, 2]}) { count } }
! GRAPHQL_VALIDATION_FAILED []

{ listed(search: "Tee", near: {cosine: [1, 2]}) { id } }
! GRAPHQL_VALIDATION_FAILED []
""")


@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_each_kind_of_index_and_of_mistake(example: Example) -> None:
    with graphql_database(KINDS) as db:
        example.check(db)


def test_the_schema_has_searches_only_while_there_are_indexes() -> None:
    text = "{ __schema { types { name inputFields { name } fields { name args { name } } } } }"
    with graphql_database(TABLES) as db:
        before, names = db.graphql(text).json, (b'"search"', b'"near"', b'"_score"')
        assert not any(name in before for name in names)
        db.sql(INDEXES)
        assert all(name in db.graphql(text).json for name in names) and found(db, "body v") == []
        db.sql("DROP INDEX by_title, by_body, by_v")
        assert db.graphql(text).json == before
