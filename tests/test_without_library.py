"""The library and the SQL frontend are plug-ins: in a copy of the package without them, what is left works."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.sql.system import all_tables

pytestmark = pytest.mark.slow

MADE_BY_SQL = """
    CREATE EXTENSION citext;
    CREATE EXTENSION pg_trgm;
    CREATE EXTENSION vector;
    CREATE TABLE author (
        id serial PRIMARY KEY, name text NOT NULL UNIQUE CHECK (length(name) > 1), since timestamptz DEFAULT now(),
        facts jsonb);
    CREATE INDEX ON author USING gin (facts);
    CREATE TABLE book (id int PRIMARY KEY, author_id int REFERENCES author, title text, price float8);
    CREATE INDEX ON book (price);
    INSERT INTO author (name) VALUES ('Ann');
    INSERT INTO book VALUES (1, 1, 'Tea', 2.5);

    CREATE TABLE host (id int PRIMARY KEY, address inet, owner citext, note text);
    INSERT INTO host VALUES (1, '10.0.0.1', 'Ann');
    CREATE TABLE place (id int PRIMARY KEY, spot vector(2));
    INSERT INTO place VALUES (1, '[1, 2]');
    CREATE VIEW wave AS SELECT id, sin(price) AS height FROM book;
    CREATE TABLE page (id int PRIMARY KEY, body text);
    CREATE INDEX page_trigrams ON page USING gin (body gin_trgm_ops);
    CREATE INDEX page_words ON page USING gin (to_tsvector('english', body));
    INSERT INTO page VALUES (1, 'green tea');
"""
# Prints, for each expression, its value or the class and the message of its error.
PROGRAM = """
import json, sys
from importlib.util import find_spec
import phantomdb

assert not find_spec("phantomdb.query.library")

def graphql(text):
    result = db.graphql(text)
    return result.errors[0]["message"] if result.errors else result.data

def sql(text):
    return db.sql(text).fetchall()

def outcome(expression):
    try:
        return eval(expression)
    except phantomdb.errors.PhantomError as error:
        return f"{type(error).__name__}: {error}"

with phantomdb.open(sys.argv[1]) as db:
    print(json.dumps([outcome(expression) for expression in sys.argv[2:]]))
"""

Run = Callable[..., list[Any]]
WITH_SQL = pytest.mark.parametrize("reduced", [("query/library",)], ids=["with SQL"], indirect=True, scope="module")


@pytest.fixture(scope="module")
def reduced(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Path:
    folder = tmp_path_factory.mktemp("reduced")
    shutil.copytree(Path(phantomdb.__file__).parent, folder / "phantomdb")
    for name in getattr(request, "param", ("query/library", "frontends/sql")):
        shutil.rmtree(folder / "phantomdb" / name)
    return folder


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(MADE_BY_SQL)
    return tmp_path / "db"


@pytest.fixture
def run(reduced: Path, folder: Path) -> Run:
    def outcomes(*expressions: str) -> list[Any]:
        command = [sys.executable, "-c", PROGRAM, str(folder), *expressions]
        environment = os.environ | {"PYTHONPATH": str(reduced)}
        return json.loads(subprocess.check_output(command, cwd=reduced, env=environment, timeout=300))

    return outcomes


def test_documents_read_and_write_a_collection(run: Run) -> None:
    assert run(
        "db.collection('notes').insert_many([{'_id': 1, 'tags': ['a', 'b']}, {'_id': 2, 'tags': ['b']}]).inserted_ids",
        "db.collection('notes').create_index('tags')",
        "db.collection('notes').update_many({'tags': 'a'}, {'$inc': {'n': 3}}).modified_count",
        "list(db.collection('notes').find({'n': {'$gt': 2}}))",
        "list(db.collection('notes').aggregate([{'$unwind': '$tags'}, {'$sortByCount': '$tags'}]))",
        "db.collection('notes').delete_many({'tags': 'b'}).deleted_count",
    ) == [
        [1, 2],
        "tags_1",
        1,
        [{"_id": 1, "tags": ["a", "b"], "n": 3}],
        [{"_id": "b", "count": 2}, {"_id": "a", "count": 1}],
        2,
    ]


def test_documents_read_and_write_the_tables_of_sql(run: Run, folder: Path) -> None:
    added, too_short, cheap, changed = run(
        "db.collection('author').insert_one({'name': 'Bob', 'facts': {'age': 7}}).inserted_id",
        "db.collection('author').insert_one({'name': 'C'})",
        "db.collection('book').distinct('title', {'price': {'$lt': 3}})",
        "db.collection('host').update_one({'id': 1}, {'$set': {'note': 'up'}}).modified_count",
    )
    assert (added, cheap, changed) == (2, ["Tea"], 1)
    assert "author_name_check" in too_short
    with phantomdb.open(folder) as db:
        found = db.sql("""SELECT name, since <= now() FROM author WHERE facts @> '{"age": 7}'""")
        assert found.fetchall() == [("Bob", True)]
        assert db.sql("SELECT host(address), note FROM host WHERE owner = 'ANN'").fetchall() == [("10.0.0.1", "up")]
        db.verify()


def test_graphql_reads_and_writes_the_tables_of_sql(run: Run, folder: Path) -> None:
    texts = (
        'mutation { insertBook(rows: [{id: 2, authorId: 1, title: "Pots", price: 9}]) { __typename } }',
        "mutation { updateBookById(id: 1, inc: {price: 1}) { price } }",
        '{ author(where: {name: {startsWith: "A"}}) { book(orderBy: {price: DESC}) { title } } }',
        "{ bookAggregate { count sum { price } } }",
        "mutation { deleteBookById(id: 1) { title } }",
    )
    inserted, *others = run(*[f"graphql({text!r})" for text in texts])
    assert list(inserted) == ["insertBook"]
    assert others == [
        {"updateBookById": {"price": 3.5}},
        {"author": [{"book": [{"title": "Pots"}, {"title": "Tea"}]}]},
        {"bookAggregate": {"count": 2, "sum": {"price": 12.5}}},
        {"deleteBookById": {"title": "Tea"}},
    ]
    with phantomdb.open(folder) as db:
        assert db.sql("SELECT * FROM book").fetchall() == [(2, 1, "Pots", 9.0)]
        db.verify()


def test_what_is_missing_is_refused_by_name(run: Run, folder: Path) -> None:
    names = {
        "graphql('{ wave { height } }')": "function sin(double precision) does not exist",
        "db.collection('host').insert_one({'id': 2, 'address': '10.0.0.2'})": 'type "inet" is not registered',
        "list(db.collection('host').find({'owner': 'ANN'}))": 'type "citext" is not registered',
        """graphql('{ host(where: {owner: {eq: "ANN"}}) { id } }')""": 'type "citext" is not registered',
        "list(db.collection('place').find())": 'type "vector" is not registered',
        "graphql('{ place { spot } }')": 'type "vector" is not registered',
        "db.collection('page').insert_one({'id': 2, 'body': 'pot'})": 'index "page_trigrams" cannot be kept up',
        "db.collection('notes').create_index([('body', 'text')])": "a text index needs the library",
        "list(db.collection('page').find({'$text': {'$search': 'tea'}}))": "$text needs the library",
        "db.sql('SELECT 1')": 'no frontend "sql" is installed',
    }
    for (expression, name), outcome in zip(names.items(), run(*names), strict=True):
        assert name in outcome, expression
    with phantomdb.open(folder, read_only=True) as db:  # which repairs nothing: the indexes have stayed as they were
        db.verify()
        assert db.sql("SELECT id FROM page WHERE body LIKE '%een te%'").fetchall() == [(1,)]


@WITH_SQL
def test_sql_reads_every_system_table(run: Run, folder: Path) -> None:
    with phantomdb.open(folder) as db:
        db.sql("CREATE TEXT SEARCH CONFIGURATION fr (COPY = french); CREATE TYPE span AS RANGE (subtype = float8)")
    names = list(all_tables())
    outcomes = dict(zip(names, run(*[f"len(sql('SELECT * FROM {name}'))" for name in names]), strict=True))
    assert {name: outcome for name, outcome in outcomes.items() if not isinstance(outcome, int)} == {}
    assert [outcomes[f"pg_catalog.pg_{name}"] for name in ("range", "ts_parser", "ts_dict")] == [0, 0, 0]
    assert run(
        "sql('SELECT cfgname FROM pg_ts_config')",
        """sql("SELECT column_name FROM information_schema.columns WHERE table_name = 'page' ORDER BY 1")""",
        """sql("SELECT pg_partition_root('book')")""",
        "sql('CREATE SCHEMA s; DROP SCHEMA s; SELECT title FROM book')",
    ) == [[["fr"]], [["body"], ["id"]], [[None]], [["Tea"]]]


@WITH_SQL
def test_sql_refuses_what_is_missing_by_name(run: Run, folder: Path) -> None:
    with phantomdb.open(folder) as db:
        db.sql("""
            CREATE TEXT SEARCH CONFIGURATION fr (COPY = french);
            CREATE TABLE parts (id int) PARTITION BY HASH (id);
            CREATE TABLE part PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 0)""")
    names = {
        "CREATE TEXT SEARCH CONFIGURATION de (COPY = german)": "a text search configuration needs the library",
        "ALTER TEXT SEARCH CONFIGURATION fr DROP MAPPING FOR word": "the text search parser needs the library",
        "SET default_text_search_config = german": "a text search setting needs the library",
        "SELECT * FROM ts_stat('SELECT 1')": "function ts_stat",
        "INSERT INTO parts VALUES (1)": "partitioning by hash needs the library",
    }
    for (text, name), outcome in zip(names.items(), run(*[f"sql({text!r})" for text in names]), strict=True):
        assert name in outcome, text
