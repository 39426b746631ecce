"""What searches tell a role of the rows and columns that it may not see: nothing."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import InsufficientPrivilege, UndefinedFunction, UndefinedObject
from tests.support.indexes import column
from tests.support.searches import SEARCHES, create, watch_methods, write
from tests.support.texts import bm25

pytestmark = pytest.mark.slow

HIDDEN = [key for key in range(900) if key % 20]
RULES = """
    CREATE ROLE member; CREATE VIEW shown AS SELECT id, body, words, v FROM doc WHERE id % 20 < 1;
    GRANT SELECT ON doc, shown TO member; ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
    CREATE POLICY some_rows ON doc USING (id % 20 = 0)"""
through = pytest.mark.parametrize("relation", ["doc", "shown"])


@pytest.fixture
def db(opened: Any) -> phantomdb.Database:
    database = opened()
    create(database, Random(0))
    database.sql(RULES)
    return database


@pytest.fixture
def member(db: phantomdb.Database) -> Any:
    return db.session(role="member")


@pytest.mark.heavy
@through
@pytest.mark.parametrize(
    "query",
    [
        "SELECT id, ts_rank(words, 'tea'), ts_rank_cd(words, 'tea') FROM {} WHERE words @@ 'te:* & !milk' ORDER BY id",
        "SELECT id FROM {} WHERE words @@ 'tea' ORDER BY ts_rank(words, 'tea', 2) DESC, id LIMIT 6",
        "SELECT id, v <-> '[1,2,3]' AS d FROM {} ORDER BY d LIMIT 10",
        "SELECT id FROM {} WHERE 1 / (id % 20 - 1) < 0 AND words @@ 'tea' ORDER BY v <-> '[1,2,3]' LIMIT 10",
        "SELECT * FROM ts_stat('SELECT words FROM {}') ORDER BY word",
        "SELECT id, body <@> 'tea leaf' AS s FROM {} ORDER BY s, id LIMIT 10",
        "SELECT id, body <@> 'tea leaf' FROM {} ORDER BY id",
    ],
)
def test_hidden_rows_change_no_answer(db: phantomdb.Database, member: Any, relation: str, query: str) -> None:
    before = member.sql(query.format(relation)).fetchall()
    write(db, Random(1), HIDDEN)
    assert member.sql(query.format(relation)).fetchall() == before and len(before) > 5


@through
def test_a_role_searches_by_index(
    db: phantomdb.Database, member: Any, relation: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql("ALTER POLICY some_rows ON doc USING (id % 20 < 1)")
    calls = watch_methods(monkeypatch)
    for search in SEARCHES.values():
        assert all(key % 20 == 0 for key in column(member, f"SELECT id FROM {relation} {search}"))
    assert set(calls) == set(SEARCHES)


@pytest.mark.parametrize(
    ("view", "is_searched"),
    [
        ("SELECT id, words FROM doc", True),
        ("SELECT id, to_tsvector('simple', body) AS words FROM shown ORDER BY v", True),
        ("SELECT a.id, a.words FROM doc a JOIN doc b ON b.id = a.id + 500", True),
        ("SELECT a.id, b.words FROM doc a LEFT JOIN doc b ON b.id = a.id + 500", False),
        ("SELECT id, words FROM doc ORDER BY id LIMIT 100", False),
        ("SELECT row_number() OVER (ORDER BY id) AS id, words FROM doc", False),
    ],
)
def test_a_search_reaches_the_table_of_a_view(
    db: phantomdb.Database, member: Any, view: str, is_searched: bool
) -> None:
    db.sql(f"CREATE VIEW other AS {view}; GRANT SELECT ON other TO member")
    found = column(member, "SELECT id FROM other WHERE words @@ 'leaf' ORDER BY id")
    assert (db.store.engine.piece_cache is not None) == is_searched
    assert found == column(db, "SELECT id FROM other WHERE (words @@ 'leaf') IS TRUE ORDER BY id") != []


@pytest.mark.parametrize(
    "text", ["SELECT id FROM doc {} FOR UPDATE", "UPDATE doc SET note = 'x' {}", "DELETE FROM doc {}"]
)
def test_a_change_searches_below_a_policy(db: phantomdb.Database, member: Any, text: str) -> None:
    db.sql("GRANT UPDATE, DELETE ON doc TO member; UPDATE doc SET body = 'rare' WHERE id IN (20, 21)")
    returning = "" if text.startswith("SELECT") else " RETURNING id"
    assert column(member, text.format(SEARCHES["text"]) + returning) == [20]
    assert db.store.engine.piece_cache is not None


@pytest.mark.parametrize("rest", ["AND words @@ 'tea'", "ORDER BY body <@> 'tea' LIMIT 10"])
def test_a_query_that_repeats_the_policy_does_not_replace_it(db: phantomdb.Database, member: Any, rest: str) -> None:
    db.sql("ALTER POLICY some_rows ON doc USING (id % 20 < 1)")
    assert column(member, f"SELECT id FROM doc WHERE 1 / (id % 20 - 1) < 0 AND id % 20 < 1 {rest}")


@through
def test_a_score_beside_hidden_rows_is_the_same_with_and_without_the_ranking(member: Any, relation: str) -> None:
    query = f"SELECT body <@> 'tea leaf' AS s FROM {relation}"
    assert column(member, f"{query} ORDER BY s LIMIT 10") == sorted(filter(None, column(member, query)))[:10]


def test_a_score_counts_all_rows_where_none_is_hidden(db: phantomdb.Database, member: Any) -> None:
    db.sql("CREATE VIEW whole AS SELECT id, body FROM doc; GRANT SELECT ON whole TO member")
    best = member.sql("SELECT id, body <@> 'tea' AS s FROM whole ORDER BY s LIMIT 10").fetchall()
    scores = bm25(dict(db.sql("SELECT id, body FROM doc").fetchall()), "tea")
    assert best == [(key, pytest.approx(-scores[key])) for key, _ in best] and len(best) == 10


@pytest.mark.variants("sharded")
def test_hidden_documents_change_no_score(opened: Any) -> None:
    db = opened()
    notes = db.collection("note")
    notes.insert_many([{"_id": key, "body": "tea " * key + "leaf"} for key in range(1, 4)])
    notes.create_index([("body", "text")])
    notes.create_search_index({"definition": {"mappings": {"dynamic": True}}})
    db.sql("""CREATE ROLE member; GRANT SELECT ON note TO member; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
        CREATE POLICY few ON note USING (_id < 10)""")
    seen = db.session(role="member").collection("note")

    def scores() -> list[Any]:
        found = list(seen.find({"$text": {"$search": "tea leaf"}}, {"s": {"$meta": "textScore"}}))
        for operator in ("text", "phrase"):
            search = {"$search": {operator: {"query": "tea leaf", "path": "body"}}}
            found += seen.aggregate([search, {"$project": {"s": {"$meta": "searchScore"}}}])
        return found

    before = scores()
    notes.insert_many([{"_id": key, "body": "tea with a secret"} for key in range(10, 30)])
    assert scores() == before and len(before) == 9


def test_a_search_takes_the_right_to_its_column(db: phantomdb.Database, member: Any) -> None:
    db.sql("REVOKE SELECT ON doc FROM member; GRANT SELECT (id, note), DELETE ON doc TO member")
    for text in (
        *[f"SELECT id FROM doc {search}" for search in SEARCHES.values()],
        "DELETE FROM doc WHERE body <@> 'tea' < 0",
        "SELECT * FROM ts_stat('SELECT words FROM doc')",
    ):
        with pytest.raises(InsufficientPrivilege):
            member.sql(text).fetchall()


def test_the_columns_of_an_index_are_counted_apart(db: phantomdb.Database, member: Any) -> None:
    db.sql("DROP INDEX by_score; CREATE INDEX ON doc USING bm25 (note, body) WITH (text_config = 'simple')")
    query = "SELECT body <@> 'tea' AS s FROM shown ORDER BY s LIMIT 3"
    before = column(member, query)
    db.sql("UPDATE doc SET note = 'tea'")
    assert column(member, query) == before


@pytest.mark.parametrize(
    "text",
    [
        """SELECT "bm25 score"('tea', 'tea', 1, 2, 0)""",
        "SELECT (body || ' secret') <@> 'secret' FROM doc",
        "SELECT body <@> 'secret' FROM (SELECT body FROM doc UNION ALL SELECT 'secret') texts",
        "SELECT body <@> 'secret' FROM doc FULL JOIN (SELECT 'secret' AS body) own USING (body)",
    ],
)
def test_only_the_text_of_a_row_is_scored(member: Any, text: str) -> None:
    with pytest.raises((UndefinedObject, UndefinedFunction)):
        member.sql(text).fetchall()


@through
@pytest.mark.parametrize("explain", ["EXPLAIN", "EXPLAIN ANALYZE"])
def test_explain_counts_no_hidden_rows(member: Any, relation: str, explain: str) -> None:
    for search in SEARCHES.values():
        with pytest.raises(InsufficientPrivilege):
            member.sql(f"{explain} SELECT id FROM {relation} {search}")
