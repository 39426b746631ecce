"""USING bm25 and `<@>`: scores are those of the formula for the rows that a statement sees, however it gets them."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

import phantomdb
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.errors import CorruptionError, InvalidParameterValue, RetryableConflict, UndefinedObject
from phantomdb.query._ext.rows import EntryReader
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.library._ext.search import add_counts, add_vector
from phantomdb.query.library.indexes.text.search import Field, ranked
from phantomdb.query.library.text_search import query_syntax
from phantomdb.query.library.text_search.configurations import configuration
from tests.support.indexes import by_index, column, plan_of
from tests.support.texts import WORDS, bm25, random_query, random_text

Opener = Callable[..., phantomdb.Database]
Texts = dict[int, str | None]
INDEX = "CREATE INDEX i ON doc USING bm25 (body) WITH (text_config = 'simple')"


def assert_searches(session: Any, rng: Random, texts: Texts, table: str = "doc") -> None:
    words, query, limit = " ".join(rng.choices(WORDS, k=rng.randint(1, 3))), random_query(rng, 2), rng.choice([5, 150])
    scores = dict(session.sql(f"SELECT id, body <@> $1 FROM {table}", [words]).fetchall())
    expected = dict.fromkeys(texts) | {key: -score for key, score in bm25(texts, words).items()}
    assert scores == pytest.approx(expected)
    match = "to_tsvector('simple', body) @@ $2::tsquery"
    matching = column(session, f"SELECT id FROM {table} WHERE ({match}) IS TRUE", [words, query])
    for condition, ids in (("$2::text IS NOT NULL", list(texts)), (f"{match} AND id % 3 > 0", matching)):
        search = f"SELECT id, body <@> $1 AS score FROM {table} WHERE {condition} ORDER BY score LIMIT {limit}"
        wanted = [key for key in ids if ids is not matching or key % 3]
        wanted.sort(key=lambda key: (scores[key] is None, scores[key], key))
        assert session.sql(search, [words, query]).fetchall() == [(key, scores[key]) for key in wanted[:limit]]


def change(session: Any, rng: Random, texts: Texts) -> None:
    first, count, text = rng.randrange(2500), rng.choice([1, 1, 5, 300]), random_text(rng)
    keys = range(first, first + count)
    if rng.random() < 0.3:
        session.sql("DELETE FROM doc WHERE id BETWEEN ? AND ?", [keys[0], keys[-1]])
        for key in keys:
            texts.pop(key, None)
        return
    session.sql(
        "INSERT INTO doc SELECT n, ?::text FROM generate_series(?::int, ?::int) n"
        " ON CONFLICT (id) DO UPDATE SET body = excluded.body",
        [text, keys[0], keys[-1]],
    )
    texts |= dict.fromkeys(keys, text)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(("seed", "cache_bytes"), [(0, 8 << 20), (1, 8 << 20), (2, 100_000), (3, 0)])
def test_random_histories(opened: Opener, seed: int, cache_bytes: int) -> None:
    """With writes, savepoints, rollbacks and the past; the cache has room for all lists, for some, or for none."""
    rng, options = Random(seed), {"retention_s": 600, "block_cache_bytes": cache_bytes, "memtable_bytes": 1 << 20}
    committed: Texts = {key: random_text(rng) for key in range(0, 2800, 2)}
    with opened(**options) as db, db.session() as session:
        db.sql(f"CREATE TABLE doc (id int PRIMARY KEY, body text); {INDEX}")
        db.sql("INSERT INTO doc SELECT * FROM unnest(?::int[], ?::text[])", [list(committed), list(committed.values())])
        assert "ranked by" in plan_of(db, "SELECT id FROM doc ORDER BY body <@> 'tea' LIMIT 150")
        past = [(db.kv.engine.visible_timestamp, committed)]
        for _ in range(5):
            session.sql(f"BEGIN ISOLATION LEVEL {rng.choice(['READ COMMITTED', 'SERIALIZABLE'])}")
            texts = dict(committed)
            change(session, rng, texts)
            session.sql("SAVEPOINT s")
            later = dict(texts)
            change(session, rng, later)
            assert_searches(session, rng, later)
            assert_searches(db, rng, committed)
            if rng.random() < 0.5:
                session.sql("ROLLBACK TO s")
                assert_searches(session, rng, later := texts)
            is_kept = rng.random() < 0.7
            session.sql("COMMIT" if is_kept else "ROLLBACK")
            committed = later if is_kept else committed
            past.append((db.kv.engine.visible_timestamp, committed))
            moment, then = rng.choice(past)
            assert_searches(db, rng, then, f"doc AS OF SYSTEM TIME {moment}")
        db.verify()
    with opened(**options) as db:
        query = "SELECT id, body <@> 'tea milk' AS score FROM doc ORDER BY score LIMIT 100"
        grown = db.sql(query).fetchall()
        db.sql(f"DROP INDEX i; {INDEX}")
        assert db.sql(query).fetchall() == grown


@pytest.fixture
def docs(db: phantomdb.Database) -> phantomdb.Database:
    db.sql("CREATE TABLE doc (id int PRIMARY KEY, title varchar(40), body text, score float8)")
    db.sql("INSERT INTO doc SELECT n, 'other', 'page ' || n FROM generate_series(10, 900) n")
    db.sql("INSERT INTO doc VALUES (1, 'Tea', 'Cups of tea'), (2, 'Pots', 'Tea, tea and a pot'), (3, 'Tea', NULL)")
    db.sql("CREATE INDEX i ON doc USING bm25 (body, title) WITH (text_config = 'english')")
    return db


def test_rows_without_a_hit_come_last(docs: phantomdb.Database) -> None:
    assert by_index(docs, "i", "SELECT id FROM doc ORDER BY body <@> 'Teas' LIMIT 3") == [2, 1, 10]
    assert by_index(docs, "i", "SELECT id FROM doc ORDER BY title <@> 'Teas' LIMIT 3") == [1, 3, 2]
    assert by_index(docs, "i", "SELECT body <@> 'the' AS score FROM doc ORDER BY score LIMIT 1") == [0]
    assert column(docs, "SELECT id FROM doc ORDER BY body <@> 'tea' LIMIT 1 OFFSET 893") == [3]


@pytest.mark.parametrize(("words", "rows"), [("milk", [(1, 0), (3, None)]), (None, [(1, None), (3, None)])])
def test_a_condition_on_another_column_holds_for_rows_without_a_score(
    docs: phantomdb.Database, words: str | None, rows: list[tuple[int, float | None]]
) -> None:
    query = "SELECT id, body <@> $1 AS s FROM doc WHERE to_tsvector('english', title) @@ 'tea' ORDER BY s LIMIT 3"
    assert "search by @@, ranked by" in plan_of(docs, query, ["milk"])
    assert docs.sql(query, [words]).fetchall() == rows


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    [
        "SELECT id FROM doc WHERE body <@> 'pot' < 0",
        "WITH d AS MATERIALIZED (SELECT id, body AS b FROM doc) SELECT id FROM d ORDER BY b <@> 'pot' LIMIT 1",
        "SELECT min(id) FROM doc GROUP BY body HAVING body <@> 'pot' < 0",
        "SELECT id FROM (VALUES ('pot')) v (w), LATERAL (SELECT id FROM doc ORDER BY body <@> w LIMIT 1) best",
        "SELECT id FROM doc ORDER BY body <@> 'pot' LIMIT 1 FOR UPDATE",
        "CREATE VIEW v AS SELECT id, body <@> 'pot' s FROM doc; REINDEX TABLE doc; SELECT id FROM v ORDER BY s LIMIT 1",
        "UPDATE doc SET score = body <@> 'pot' WHERE body <@> 'tea' < 0; SELECT id FROM doc WHERE score < 0",
        "DELETE FROM doc WHERE body <@> 'pot' < 0 RETURNING id",
        """CREATE FUNCTION f(q text) RETURNS SETOF int LANGUAGE sql AS 'SELECT id FROM doc WHERE body <@> q < 0';
        SELECT * FROM f('pot')""",
    ],
)
def test_where_a_score_may_stand(docs: phantomdb.Database, statement: str) -> None:
    assert column(docs, statement) == [2]


def test_the_scores_of_a_table_that_had_another_definition(opened: Opener) -> None:
    db = opened(retention_s=600)
    db.sql("CREATE TABLE doc AS SELECT n AS id, repeat('tea ', n % 50) AS body FROM generate_series(1, 3000) n")
    before = db.kv.engine.visible_timestamp
    db.sql(INDEX)
    query = "SELECT id, body <@> 'tea' AS s FROM doc {} ORDER BY s, id LIMIT 3"
    best, moment = db.sql(query.format("")).fetchall(), db.kv.engine.visible_timestamp
    db.sql("ALTER TABLE doc ADD kind int; DELETE FROM doc WHERE id < 1000")
    assert db.sql(query.format(f"AS OF SYSTEM TIME {moment}")).fetchall() == best
    with pytest.raises(UndefinedObject, match="did not exist"):
        db.sql(query.format(f"AS OF SYSTEM TIME {before}"))


def test_a_score_needs_an_index(docs: phantomdb.Database) -> None:
    for query in ("SELECT 'a' <@> 'b'", "SELECT lower(body) <@> 'tea' FROM doc WHERE false"):
        with pytest.raises(UndefinedObject, match="USING bm25"):
            docs.sql(query)
    query = "SELECT id FROM doc ORDER BY body <@> 'tea' LIMIT 1"
    docs.sql(query)
    docs.sql("DROP INDEX i")
    with pytest.raises(UndefinedObject):
        docs.sql(query)


def test_the_oldest_whole_index_gives_the_scores(db: phantomdb.Database) -> None:
    texts: Texts = {key: random_text(Random(key)) for key in range(300)}
    db.sql("CREATE TABLE doc AS SELECT * FROM unnest(?::int[], ?::text[]) t (id, body)", [[*texts], [*texts.values()]])
    for rest in ("k1 = 9) WHERE id < 50", "k1 = 2, b = 0.1)", "b = 1)"):
        db.sql(f"CREATE INDEX ON doc USING bm25 (body) WITH (text_config = simple, {rest}")
    best = max(score for key, score in bm25(texts, "tea", 2, 0.1).items() if key < 50)
    found = column(db, "SELECT body <@> 'tea' AS s FROM doc WHERE id < 50 ORDER BY s LIMIT 1")
    assert found == [pytest.approx(-best)]


def test_words_count_beyond_the_positions_of_a_tsvector(db: phantomdb.Database) -> None:
    texts: Texts = {1: "tea " * 300, 2: "cup " * 17_000 + "tea tea tea", **dict.fromkeys(range(3, 200), "cup")}
    db.sql("CREATE TABLE doc AS SELECT * FROM unnest(?::int[], ?::text[]) t (id, body)", [[*texts], [*texts.values()]])
    db.sql(INDEX)
    scores = bm25(texts, "tea")
    found = by_index(db, "i", "SELECT body <@> 'tea' AS s FROM doc ORDER BY s LIMIT 2")
    assert found == pytest.approx([-scores[1], -scores[2]])


@pytest.mark.parametrize("options", ["", "k1 = 1", "text_config = simple, k1 = -1", "text_config = simple, b = nan"])
def test_wrong_options(docs: phantomdb.Database, options: str) -> None:
    with pytest.raises(InvalidParameterValue):
        docs.sql("CREATE INDEX ON doc USING bm25 (body)" + (options and f" WITH ({options})"))


@pytest.mark.parametrize(("part", "name"), [("id", "english"), ("body", "klingon")])
def test_what_cannot_be_indexed(docs: phantomdb.Database, part: str, name: str) -> None:
    with pytest.raises(UndefinedObject):
        docs.sql(f"CREATE INDEX ON doc USING bm25 ({part}) WITH (text_config = {name})")


def test_a_users_own_configuration_is_refused_as_not_built_in(docs: phantomdb.Database) -> None:
    docs.sql("CREATE TEXT SEARCH CONFIGURATION fr (COPY = french)")
    with pytest.raises(UndefinedObject, match=r'takes only a built-in text search configuration.* "fr" is not one'):
        docs.sql("CREATE INDEX ON doc USING bm25 (body) WITH (text_config = fr)")


def test_a_serializable_ranking_has_read_the_whole_index(docs: phantomdb.Database) -> None:
    with docs.session() as session:
        session.sql("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT id FROM doc ORDER BY body <@> 'tea' LIMIT 1")
        docs.sql("INSERT INTO doc VALUES (4, '', 'milk')")
        with pytest.raises(RetryableConflict):
            session.sql("INSERT INTO doc VALUES (5, '', 'sugar'); COMMIT")


# -------------------------------------------------------------------- for other methods

TITLE, BODY = b"\x7f\0\0\0t", b"\x7f\0\0\0b"


def reader_of(db: phantomdb.Database, entries: dict[bytes, bytes]) -> EntryReader:
    core = TransactionCore(db.kv.engine, False, 0, 1 << 20)
    TransactionKeySpace(core, ROWS_PREFIX).write(entries)
    return EntryReader(core)


def test_the_scores_of_several_fields_add_up(db: phantomdb.Database) -> None:
    titles: Texts = {1: "tea", 2: "cup"}
    bodies: Texts = {1: "cup", 2: "tea tea pot", 3: "pot"}
    entries: dict[bytes, bytes] = {}
    for field, texts in ((TITLE, titles), (BODY, bodies)):
        for key, text in texts.items():
            words = str(text).encode().split()
            add_counts(entries, field, {word: words.count(word) for word in words}, bytes([key]))
    reader = reader_of(db, entries)
    found = list(ranked([Field(reader, TITLE).term(b"tea", 10), Field(reader, BODY).term(b"tea")]))
    assert [key for _, key in found] == [b"\1", b"\2"]
    assert [-score for score, _ in found] == pytest.approx([10 * bm25(titles, "tea")[1], bm25(bodies, "tea")[2]])


def test_a_tsquery_selects_the_rows_and_its_wanted_terms_score_them(db: phantomdb.Database) -> None:
    texts: Texts = {1: "tea cup", 2: "cup tea", 3: "tea cup tea cup", 4: "tea cup milk", 5: "pot"}
    entries: dict[bytes, bytes] = {}
    for key, text in texts.items():
        add_vector(entries, BODY, configuration("simple").tsvector(str(text)), bytes([key]), True)
    found = list(Field(reader_of(db, entries), BODY).search(query_syntax.parse("te:* <-> cup & !milk")))
    scores = bm25(texts, "tea cup")
    assert found == [(pytest.approx(-scores[key]), bytes([key])) for key in (3, 1)]


@pytest.mark.parametrize("value", [b"", b"\x01", b"\x02\x80", b"\xff" * 12])
def test_a_damaged_entry_is_reported(db: phantomdb.Database, value: bytes) -> None:
    with pytest.raises(CorruptionError):
        Field(reader_of(db, {BODY + b"tea\0key": value}), BODY).rows(b"tea")
