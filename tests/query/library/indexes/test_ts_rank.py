"""ORDER BY ts_rank() DESC with a LIMIT: the index gives what a sort of all matches gives."""

from __future__ import annotations

import re
from random import Random

import pytest

import phantomdb
from phantomdb.errors import InvalidParameterValue
from tests.support.indexes import column, plan_of
from tests.support.texts import random_query, random_vector

pytestmark = pytest.mark.slow


@pytest.fixture
def docs(db: phantomdb.Database) -> phantomdb.Database:
    """The planner takes a search for a narrow one, so only in a large table does a ranking pay."""
    rng = Random(0)
    db.sql("CREATE TABLE doc (id int PRIMARY KEY, v tsvector); CREATE INDEX ON doc USING gin (v)")
    db.sql("INSERT INTO doc SELECT n, NULL FROM generate_series(1000, 9000) n")
    for number in range(300):
        db.sql("INSERT INTO doc VALUES (?, ?)", [number, random_vector(rng)])
    db.sql("ANALYZE doc")
    return db


@pytest.mark.parametrize("function", ["ts_rank", "ts_rank_cd"])
@pytest.mark.parametrize("weights", ["", "'{0.9, 0, -1, 0.3}', "])
def test_random_queries_give_the_best_of_a_sort(docs: phantomdb.Database, function: str, weights: str) -> None:
    rng = Random(function + weights)
    rank = f"{function}({weights}v, $2::tsquery, $3::int)"
    select = f"SELECT id, {rank} FROM doc WHERE v @@ $1::tsquery AND id % 7 > 0 ORDER BY 2 DESC, id DESC"
    assert f"ranked by {function}" in plan_of(docs, f"{select} LIMIT 4", ["tea", "tea", 0])
    for _ in range(150):
        query = random_query(rng, 2)
        values = [query, rng.choice([query, query, random_query(rng, 1)]), rng.choice([0, 0, rng.randrange(64), None])]
        assert docs.sql(f"{select} LIMIT 4", values).fetchall() == docs.sql(select, values).fetchall()[:4], values


@pytest.mark.parametrize(
    "select",
    [
        "SELECT ts_rank(v, 'tea | cup') r FROM doc WHERE v @@ 'tea | cup' ORDER BY r DESC NULLS LAST",
        "SELECT -ts_rank(v, 'tea | cup')::float8 r FROM doc WHERE v @@ 'tea | cup' ORDER BY r",
        "SELECT ts_rank_cd(v, q) r FROM doc, to_tsquery('tea | cup') q WHERE q @@ v ORDER BY r DESC",
        "SELECT ts_rank(v, q) r FROM websearch_to_tsquery('tea or cup') q JOIN doc ON v @@ q ORDER BY r DESC",
        "SELECT ts_rank(v, q) r FROM doc, to_tsquery('te:* | tea:* | teapot | cup:*A') q WHERE v @@ q ORDER BY r DESC",
        "SELECT ts_rank_cd(v, 'te:* & s:*') r FROM doc WHERE v @@ 'te:* & s:*' ORDER BY r DESC",
        (
            "SELECT rank() OVER (ORDER BY ts_rank(v, q) DESC) FROM doc, to_tsquery('tea | cup') q WHERE v @@ q "
            "ORDER BY ts_rank(v, q) DESC"
        ),
    ],
)
def test_only_the_best_rows_are_read(docs: phantomdb.Database, select: str) -> None:
    assert column(docs, f"{select} LIMIT 3") == column(docs, select)[:3]
    (scan,) = [line for line in column(docs, f"EXPLAIN ANALYZE {select} LIMIT 3") if "Scan on doc" in line]
    assert re.findall(r"rows=(\d+)", scan)[-1] == "3"


def test_a_prefix_may_stand_for_many_lexemes_in_many_pieces(docs: phantomdb.Database) -> None:
    vector = "format('x:%s x%s:2 %s%s:3,%s %3$s:9', id % 9 + 1, id % 700, $1::text, id % 5, id % 4 + 3)"
    docs.sql(f"UPDATE doc SET v = {vector}::tsvector WHERE id >= 5000", ["x\1"])  # keys escape this character
    docs.sql("UPDATE doc SET v = v || ?::tsvector WHERE id % 1000 = 7", ["x\1a:4A x\2:5B x699:7"])
    select = "SELECT id, ts_rank(v, $1::tsquery) FROM doc WHERE v @@ $1::tsquery ORDER BY 2 DESC, id"
    for query in ("x:*", "x\1:* & x6:*", "x\1:* | x\1a | x\2"):
        assert docs.sql(f"{select} LIMIT 5", [query]).fetchall() == docs.sql(select, [query]).fetchall()[:5]
        (scan,) = [line for line in column(docs, f"EXPLAIN ANALYZE {select} LIMIT 5", [query]) if "Scan on doc" in line]
        assert int(re.findall(r"rows=(\d+)", scan)[-1]) < 100


def test_without_a_match_the_nulls_come_first(docs: phantomdb.Database) -> None:
    assert column(docs, "SELECT ts_rank(v, 'tea') FROM doc ORDER BY 1 DESC LIMIT 2") == [None, None]


def test_wrong_weights_are_an_error_only_for_a_row_that_passes(docs: phantomdb.Database) -> None:
    select = "SELECT id FROM doc WHERE v @@ 'tea' AND id + 0 < ? ORDER BY ts_rank('{2,2,2,2}', v, 'tea') DESC LIMIT 1"
    assert "ranked by" in plan_of(docs, select, [0])
    assert column(docs, select, [0]) == []
    with pytest.raises(InvalidParameterValue):
        column(docs, select, [100])
