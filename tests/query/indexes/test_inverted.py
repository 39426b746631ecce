"""USING gin: which conditions the index serves, and that it gives what a scan gives."""

from __future__ import annotations

import itertools
import json
import random
import re
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import InvalidDefinition, RetryableConflict
from phantomdb.frontends.sql.frontend import SqlSession
from tests.conftest import Opener
from tests.support.blocks import outside
from tests.support.indexes import by_index, column, plan_of

DOCUMENTS = [
    *({"k": n, "tags": [n % 3, "x"], "in": {"deep": [{"n": n % 5}]}} for n in range(40)),
    *({}, [], [[]], {"a": {}}, {"a": None}, ["k", 1.0], "k", 1, None, {"long" * 40: "text" * 40}),
]
ARRAYS = ["{}", "{NULL}", "{1}", "{1,1,2}", "{2,NULL}", "{3,4,5}", None]
LONG = json.dumps(DOCUMENTS[-1])


@pytest.fixture
def filled(opened: Opener) -> phantomdb.Database:
    """`t` is for indexes, and `plain` has the same rows. Their past is kept."""
    db = opened(retention_s=3600)
    db.sql("CREATE TABLE t (id int PRIMARY KEY, doc jsonb, numbers int[], words varchar(9)[], kind text)")
    for number, document in enumerate(DOCUMENTS):
        row = [number, json.dumps(document), ARRAYS[number % 7], [f"w{number}", "all"], "ab"[number % 2]]
        db.sql("INSERT INTO t VALUES (?, ?::text::jsonb, ?::text::int[], ?, ?)", row)
    db.sql("INSERT INTO t (id) SELECT generate_series(100, 400); CREATE TABLE plain AS TABLE t")
    return db


def assert_same(db: phantomdb.Database, condition: str, parameters: Any = ()) -> None:
    expected = column(db, f"SELECT id FROM plain WHERE {condition}", parameters)
    assert sorted(by_index(db, "i", f"SELECT id FROM t WHERE {condition}", parameters)) == sorted(expected), condition


@pytest.mark.slow
@pytest.mark.parametrize("operator_class", ["", "jsonb_ops", "jsonb_path_ops"])
def test_containment_of_documents(filled: phantomdb.Database, operator_class: str) -> None:
    filled.sql(f"CREATE INDEX i ON t USING gin (doc {operator_class})")
    values = ['{"k": 7.0}', '{"tags": [1]}', '{"in": {"deep": [{"n": 2}]}, "tags": ["x", 0]}', '"k"', "1", "null"]
    for value in (*values, '{"a": null}', '["k", 1, []]', LONG):
        for condition in ("doc @> '{}'", "'{}' <@ doc", "doc <@ '{}'", "doc = '{}'"):
            assert_same(filled, condition.format(value))
    for value in ("{}", "[]", '{"a": {}}', None):
        assert_same(filled, "doc @> ?::text::jsonb", [value])


@pytest.mark.slow
@pytest.mark.parametrize("operator_class", ["jsonb_ops", "jsonb_path_ops"])
def test_paths_in_documents(filled: phantomdb.Database, operator_class: str) -> None:
    filled.sql(f"CREATE INDEX i ON t USING gin (doc {operator_class})")
    with_leaves = [
        *("$.k == 7.0", "1 == $.tags", "$.tags[0] == 2 && $.k > 9", "$.a == null", '$ == "k"', "$.in.deep[*].n == 3"),
        *("$.k == 1 || $.k == 2 && $.tags == 2", "($.k == 1 || $.k == 2) && $.k > 0", "exists($.in ? (@.deep.n == 1))"),
        *("$.* ? ($.k == 3) == 3", f'$.{"long" * 40} == "{"text" * 40}"', "$ ? (@.k == 4).tags.size() == 2"),
    ]
    without = ["!($.k == 1)", "$.k == 1 || $.k > 30", "$.**.n == 1", "exists($.* ? (@ == 7))", "-$.k == -1", "$.k != 1"]
    for predicate in with_leaves:
        assert_same(filled, f"doc @@ '{predicate}'")
    for predicate in (*with_leaves, *without):
        assert column(filled, f"SELECT id FROM plain WHERE doc @@ '{predicate}'")
        assert_same(filled, "doc @@ $1::jsonpath", [predicate])
        for path in (predicate, f"$ ? ({predicate})", f"strict $ ? ({predicate}).k"):
            assert_same(filled, "doc @? $1::jsonpath", [path])


def test_keys_of_documents(filled: phantomdb.Database) -> None:
    filled.sql("CREATE INDEX i ON t USING gin (doc)")
    for condition in ("? 'k'", "? 'deep'", "?| '{a,k,NULL}'", "?| '{}'", "?& '{k,in}'", "?& '{k,a}'"):
        assert_same(filled, f"doc {condition}")
    assert len(column(filled, "SELECT id FROM t WHERE doc ?& '{}'")) == len(DOCUMENTS)


def test_elements_of_arrays(filled: phantomdb.Database) -> None:
    filled.sql("CREATE INDEX i ON t USING gin (numbers, words, kind)")
    for value in (*ARRAYS, "{1,2}", "{5,3}", "{9}"):
        for operator in ("@>", "<@", "&&", "="):
            assert_same(filled, f"numbers {operator} ?::text::int[]", [value])
    for condition in (
        "2 = ANY (numbers)",
        "numbers @> ARRAY[1::bigint]",
        "words && ARRAY['w1', 'w2']",
        "words @> '{all}' AND numbers && '{1,3}' AND kind = 'a'",
        "words @> '{w1}' OR numbers @> '{3}'",
    ):
        assert_same(filled, condition)


def test_expressions_partial_indexes_and_joins(filled: phantomdb.Database) -> None:
    filled.sql("CREATE INDEX i ON t USING gin ((doc -> 'tags')) WHERE kind = 'a'")
    assert_same(filled, "doc -> 'tags' @> '[2]' AND kind = 'a'")
    assert "index i" not in plan_of(filled, "SELECT id FROM t WHERE doc -> 'tags' @> '[2]'")
    filled.sql("DROP INDEX i; CREATE INDEX i ON t USING gin (words)")
    joined = "SELECT t.id FROM plain p JOIN t ON t.words @> p.words WHERE p.id IN (3, 4) ORDER BY 1"
    filled.sql("ALTER TABLE plain ADD PRIMARY KEY (id)")
    assert by_index(filled, "i", joined) == [3, 4]


def test_a_change_by_the_index_meets_each_row_once(filled: phantomdb.Database) -> None:
    filled.sql("CREATE INDEX i ON t USING gin (words)")
    filled.sql("UPDATE t SET id = id + 1000, words = words || 'more'::varchar WHERE words @> '{all}'")
    assert column(filled, "SELECT id FROM t WHERE words @> '{more,all}' ORDER BY id") == list(range(1000, 1050))
    filled.verify()


def test_own_writes_the_past_and_serializable_reads(filled: phantomdb.Database) -> None:
    filled.sql("CREATE INDEX i ON t USING gin (words)")
    query, before = "SELECT id FROM t{} WHERE words @> '{{w1,all}}' ORDER BY id", filled.timestamp
    with filled.transaction() as transaction:
        assert transaction.sql(query.format("")).fetchall() == [(1,)]
        outside(
            filled.sql, "INSERT INTO t (id, words) VALUES (50, '{other}')"
        )  # it does not match, so it is no conflict
        transaction.sql("UPDATE t SET words = '{all,w1}' WHERE id = 2")
        assert transaction.sql(query.format("")).fetchall() == [(1,), (2,)]
    assert by_index(filled, "i", query.format(f" AS OF SYSTEM TIME {before}")) == [1]
    for number in (-1, 60):
        with pytest.raises(RetryableConflict), filled.transaction() as transaction:
            transaction.sql(query.format("")).fetchall()
            outside(filled.sql, "INSERT INTO t (id, words) VALUES (?, '{w1,all}')", [number])
            transaction.sql("DELETE FROM plain WHERE id = 1")


def test_the_index_shows_no_row_that_a_policy_hides(filled: phantomdb.Database) -> None:
    filled.sql("""CREATE INDEX i ON t USING gin (words); CREATE ROLE member; GRANT SELECT ON t TO member;
                  ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (words @> '{w1}');
                  SET ROLE member""")
    assert column(filled, "SELECT id FROM t WHERE words @> '{all}' AND 1 / (id - 2) = -1") == [1]


def test_the_definition_is_shown_as_declared_and_follows_the_column(filled: phantomdb.Database) -> None:
    filled.sql("CREATE INDEX i ON t USING gin (doc jsonb_path_ops, numbers) WHERE id > 0")
    assert column(filled, "SELECT pg_get_indexdef('i'::regclass)") == [
        "CREATE INDEX i ON public.t USING gin (doc jsonb_path_ops, numbers) WHERE (id > 0)"
    ]
    filled.sql("ALTER TABLE t ALTER numbers TYPE text[]")
    assert by_index(filled, "i", "SELECT count(*) FROM t WHERE numbers @> '{4}' AND id > 0") == [7]
    filled.verify()


@pytest.mark.slow
@pytest.mark.parametrize(
    "definition",
    [
        "INDEX ON t USING gin (id, kind text_ops)",
        "INDEX ON t USING gin (id jsonb_ops)",
        "INDEX ON t USING gin (numbers gin__int_ops) WITH (fastupdate = off)",
        "INDEX ON t USING gist (id gist_int4_ops, doc)",
        "INDEX ON t USING spgist (kind)",
        "UNIQUE INDEX ON t USING gin (kind)",
    ],
)
def test_what_releases_have_accepted_still_runs(filled: phantomdb.Database, definition: str) -> None:
    filled.sql(f"CREATE {definition}; INSERT INTO t (id, kind) VALUES (-1, 'c')")
    assert column(filled, "SELECT id FROM t WHERE kind = 'c'") == [-1]
    filled.verify()


# -------------------------------------------------------------------- trigrams

TEXTS = ["Tower of London", "power-off", "100% a_b", "", "of", "ΟΔΟΣ οδοσήμανση", "Straße", "ſtrict İzmir", "東京都庁"]


@pytest.fixture(params=["gin (kind gin_trgm_ops)", "gist (kind gist_trgm_ops)"])
def texts(db: phantomdb.Database, request: pytest.FixtureRequest) -> phantomdb.Database:
    db.sql("CREATE EXTENSION pg_trgm; CREATE TABLE t (id int PRIMARY KEY, kind varchar(40))")
    db.sql("INSERT INTO t SELECT n, text FROM unnest(?::text[]) WITH ORDINALITY AS given (text, n)", [TEXTS])
    db.sql("INSERT INTO t SELECT n, 'row ' || n FROM generate_series(100, 400) n; CREATE TABLE plain AS TABLE t")
    db.sql(f"CREATE INDEX i ON t USING {request.param}")
    return db


@pytest.mark.slow
def test_every_part_of_a_text_is_found_by_like_and_ilike(texts: phantomdb.Database) -> None:
    for number, text in enumerate(TEXTS, 1):
        for start, stop in itertools.combinations(range(len(text) + 1), 2):
            part = re.sub("[%_]", r"\\\g<0>", text[start:stop])
            pattern = "%" * (start > 0) + part + "%" * (stop < len(text))
            assert number in column(texts, "SELECT id FROM t WHERE kind LIKE ?", [pattern]), pattern
    for pattern in ("%OWER_of%", "%οδος%", "%ΔΟΣΉ%", "%STRICT%", "%izmir", "%STRAßE", "%京都庁", "row 1_0", "%ow 12%"):
        assert_same(texts, "kind ILIKE ?", [pattern])
    for condition in ("kind = 'of'", "kind LIKE '100!% a!_b' ESCAPE '!'", "kind LIKE '%ower%of%'"):
        assert_same(texts, condition)
    assert "index i" not in plan_of(texts, "SELECT id FROM t WHERE kind LIKE '%ow%'")


@pytest.mark.slow
def test_similarity_goes_by_the_session_s_threshold(texts: phantomdb.Database) -> None:
    for threshold in (0.3, 0.1, 0.5, 1, 0):
        for setting in ("similarity", "word_similarity", "strict_word_similarity"):
            texts.sql(f"SET pg_trgm.{setting}_threshold = {threshold}")
        for condition in ("kind % ?", "? % kind", "? <% kind", "kind %>> ?"):
            for text in ("tower of", "row 123", "οδος", "?"):
                assert_same(texts, condition, [text])


@pytest.mark.slow
def test_a_server_s_loop_may_run_a_narrow_search_but_no_wide_one(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, tags text[]); CREATE INDEX ON t USING gin (tags)")
    db.sql("INSERT INTO t SELECT n, ARRAY[n::text, 'all', 'rest' || n % 2] FROM generate_series(1, 9000) n")
    sql, query = SqlSession(db.session()), "SELECT id FROM t WHERE tags @> ?"
    for _ in range(2):
        assert sql.execute(query, [["7"]]).fetchall() == [(7,)]
    fast = sql.cached(query, [["7"]])
    assert fast is not None and fast.may_run_inline
    assert fast.run_inline(sql.session, [["8", "all"]]).fetchall() == [(8,)]
    assert fast.run_inline(sql.session, [["all"]]) is None, "too many rows"
    fast.run_inline(sql.session, [["8"]])  # one run is not tried after another has given up
    assert fast.run_inline(sql.session, [["rest0", "rest1"]]) is None, "too many entries"
    assert fast.run(sql.session, [["rest0", "rest1"]]).fetchall() == []


@pytest.mark.slow
def test_many_terms_of_any_frequency_are_intersected(db: phantomdb.Database) -> None:
    divisors = [1, 2, 3, 5, 7, 11, 997, 2999]
    db.sql("CREATE TABLE t (id int PRIMARY KEY, numbers int[]); CREATE INDEX i ON t USING gin (numbers)")
    rows = [{"id": n, "numbers": [d for d in divisors if n % d == 0] + [-1 - n % 2]} for n in range(1, 9001)]
    db.load("t", rows)
    chance = random.Random(1)
    for wanted in [[-1, -2, 1, 997], *(chance.sample([*divisors, -1], chance.randint(1, 6)) for _ in range(60))]:
        expected = [row["id"] for row in rows if set(wanted) <= set(row["numbers"])]
        assert sorted(column(db, "SELECT id FROM t WHERE numbers @> ?", [wanted])) == expected, wanted


def test_rows_do_not_expire_by_an_inverted_index(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (at timestamptz); CREATE INDEX i ON t USING gin (at)")
    with pytest.raises(InvalidDefinition, match="ordered index"):
        db.sql("ALTER INDEX i SET (expire_after = '1 hour')")
