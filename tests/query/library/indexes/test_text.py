"""USING gin and gist on tsvectors: the index gives what `@@` gives for each row."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import pytest

import phantomdb
from phantomdb.errors import RetryableConflict
from phantomdb.query.library.text_search import configurations
from tests.support.indexes import by_index, column, plan_of
from tests.support.texts import random_query, random_vector

Opener = Callable[..., phantomdb.Database]
# Row keys that differ in their first bytes, and long ones that do not.
KEYS = {"int": int, "text": lambda number: f"a long key {number}"}


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "method", "key"), [(0, "gin", "int"), (1, "gist", "text"), (2, "gin", "int")])
def test_random_queries_find_what_a_scan_finds(db: phantomdb.Database, seed: int, method: str, key: str) -> None:
    rng = Random(seed)
    db.sql(f"CREATE TABLE t (id {key} PRIMARY KEY, v tsvector); CREATE INDEX i ON t USING {method} (v)")
    for number in range(-50, 250):
        db.sql("INSERT INTO t VALUES (?, ?)", [KEYS[key](number * 7), random_vector(rng) if number % 20 else None])
    for query in ["", *(random_query(rng) for _ in range(400))]:
        expected = column(db, "SELECT id FROM t WHERE (v @@ ?::tsquery) IS TRUE ORDER BY id", [query])
        assert by_index(db, "i", "SELECT id FROM t WHERE v @@ ?::tsquery", [query]) == expected, query


@pytest.fixture
def docs(db: phantomdb.Database) -> phantomdb.Database:
    db.sql("CREATE TABLE doc (id int PRIMARY KEY, kind int, title varchar(40), body text)")
    db.sql("INSERT INTO doc SELECT n, n % 5, 'other', 'page ' || n FROM generate_series(10, 400) n")
    db.sql("INSERT INTO doc VALUES (1, 1, 'Tea', 'Cups of tea'), (2, 2, 'Pots', 'A pot of tea'), (3, 1, 'Tea', NULL)")
    return db


def test_an_expression_is_not_computed_again(docs: phantomdb.Database) -> None:
    vector = "(setweight(to_tsvector('english', title), 'A') || to_tsvector('english', coalesce(body, '')))"
    docs.sql(f"CREATE INDEX i ON doc USING gin ({vector})")
    for condition in (f"{vector} @@ to_tsquery('english', 'tea:A')", f"'tea:A'::tsquery @@@ {vector}"):
        assert by_index(docs, "i", f"SELECT id FROM doc WHERE {condition}") == [1, 3]
        assert "Filter" not in plan_of(docs, f"SELECT id FROM doc WHERE {condition}")
    assert column(docs, f"SELECT id FROM doc WHERE {vector} @@ ?::tsquery", [None]) == []
    assert by_index(docs, "i", f"SELECT id FROM doc WHERE {vector} @@ 'pot' OR id = 3 ORDER BY id") == [2, 3]
    assert column(docs, f"SELECT count(*) FROM doc WHERE {vector} @@ 'page'") == [391]
    assert column(docs, f"SELECT id FROM doc WHERE {vector} @@ 'page' OFFSET 390") == [400]


def test_parts_of_other_types_beside_a_tsvector(docs: phantomdb.Database) -> None:
    docs.sql("CREATE INDEX i ON doc USING gin (kind, to_tsvector('english', body), to_tsvector('english', title))")
    body, title = "to_tsvector('english', body) @@ 'tea'", "to_tsvector('english', title) @@ 'tea'"
    for condition, ids in ((f"kind = 2 AND {body}", [2]), (f"{body} AND {title}", [1]), ("kind = 7", [])):
        assert by_index(docs, "i", f"SELECT id FROM doc WHERE {condition}") == ids
    docs.verify()


def test_a_partial_index(docs: phantomdb.Database) -> None:
    docs.sql("CREATE INDEX i ON doc USING gin (to_tsvector('english', body)) WHERE kind = 1")
    query = "SELECT id FROM doc WHERE to_tsvector('english', body) @@ '!page'"
    assert (by_index(docs, "i", f"{query} AND kind = 1"), column(docs, query)) == ([1], [1, 2])


@pytest.mark.slow
def test_the_longest_lexeme_and_many_of_them(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, v tsvector); CREATE INDEX i ON t USING gin (v)")
    many = " ".join(f"w{number}:{number % 16383 + 1}" for number in range(20_000))
    db.sql("INSERT INTO t VALUES (1, ?), (2, ?), (3, ?)", ["x" * 2046, "x" * 2045 + " \x01a", many])
    db.sql("INSERT INTO t SELECT generate_series(10, 300)")
    for query, ids in (("x" * 2046, [1]), ("x" * 2045 + ":*", [1, 2]), ("\x01:*", [2]), ("w1:* <-> w19999", [3])):
        assert by_index(db, "i", "SELECT id FROM t WHERE v @@ ?::tsquery", [query]) == ids


@pytest.mark.parametrize(("word", "conflicts"), [("tea", True), ("milk", False)])
def test_a_serializable_search_has_read_its_lexemes(docs: phantomdb.Database, word: str, conflicts: bool) -> None:
    docs.sql("CREATE INDEX i ON doc USING gin (to_tsvector('english', body))")
    query = "SELECT id FROM doc WHERE to_tsvector('english', body) @@ 'tea'"
    docs.sql(query)  # the cache is warm
    with docs.session() as session:
        session.sql("BEGIN ISOLATION LEVEL SERIALIZABLE")
        session.sql(query)
        docs.sql("INSERT INTO doc VALUES (4, 1, '', ?)", [word])
        if conflicts:
            with pytest.raises(RetryableConflict):
                session.sql("INSERT INTO doc VALUES (5, 1, '', 'sugar'); COMMIT")
        else:
            session.sql("INSERT INTO doc VALUES (5, 1, '', 'sugar'); COMMIT")


@pytest.mark.parametrize("index", ["gin (to_tsvector('english', body))", "bm25 (body) WITH (text_config = english)"])
def test_other_stems_rebuild_the_index(opened: Opener, monkeypatch: pytest.MonkeyPatch, index: str) -> None:
    english = configurations.configuration("english")
    with monkeypatch.context() as earlier, opened() as db:
        earlier.setattr(configurations, "version", lambda: "an earlier one")
        earlier.setattr(english, "_analyzer", configurations.configuration("simple")._analyzer)
        db.sql(f"CREATE TABLE doc (id int PRIMARY KEY, body text); CREATE INDEX i ON doc USING {index}")
        db.sql("INSERT INTO doc SELECT n, CASE n WHEN 7 THEN 'cups' ELSE 'pots' END FROM generate_series(1, 300) n")
        query = "SELECT id FROM doc WHERE to_tsvector('english', body) @@ 'cup'"
        assert by_index(db, "i", query) == []
    with opened() as db:
        assert by_index(db, "i", query) == [7]
        db.verify()
