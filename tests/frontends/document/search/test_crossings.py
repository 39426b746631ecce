"""Search of documents beside a model, with transactions, policies, groups, SQL, and many documents."""

from __future__ import annotations

import datetime
import math
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import pytest
from pymongo.errors import OperationFailure

import phantomdb
from phantomdb.cluster.searches import answering
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.errors import InsufficientPrivilege, QueryError, RetryableConflict
from phantomdb.frontends.document.storage.documents import PlainDocuments
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.documents.searches import DYNAMIC, SCORE, clause, ids, near, scores, text, vector_index
from tests.support.texts import bm25

WORDS = ["tea", "cup", "pot", "leaf", "milk", "green"]
SEARCHES = [{"$match": text("tea")}, {"$search": clause("tea")}, near([0.5] * 4, 3)]


def fields(rng: Random) -> dict[str, Any]:
    return {"body": " ".join(rng.choices(WORDS, k=rng.randint(1, 12))), "v": [rng.random() for _ in range(4)]}


def filled(db: Any, count: int = 60) -> Any:
    note, rng = db.collection("note"), Random(0)
    note.insert_many([{"_id": number, "part": number % 20, **fields(rng)} for number in range(count)])
    note.create_index([("body", "text")], default_language="none")
    note.create_search_index(DYNAMIC)
    note.create_search_index(vector_index(4))
    return note


def change(note: Any, rng: Random) -> None:
    for _ in range(5):
        note.update_one({"_id": rng.randrange(80)}, {"$set": fields(rng)}, upsert=True)
    note.delete_one(text(rng.choice(WORDS)))


def random_operator(rng: Random, bodies: dict[int, str], depth: int = 2) -> tuple[Any, dict[int, float]]:
    """An operator of $search, and the scores of the documents that match it."""
    boost = rng.choice([1, 3])
    options: dict[str, Any] = {"score": {"boost": {"value": boost}}}
    if depth == 0 or rng.random() < 0.3:
        words, how = rng.choices(WORDS, k=2), rng.choice([any, all, None])
        query = " ".join(words)
        options |= {"matchCriteria": how.__name__} if how else {"operator": "phrase"}
        keys = [key for key, body in bodies.items() if (how(word in body for word in words) if how else query in body)]
        return clause(query, **options), {key: boost * one for key, one in bm25(bodies, query).items() if key in keys}
    counts = {name: rng.choice([0, 0, 1]) for name in ("must", "filter", "mustNot")} | {"should": rng.randint(1, 3)}
    parts = {name: [random_operator(rng, bodies, depth - 1) for _ in range(count)] for name, count in counts.items()}
    least, needed, expected = rng.randrange(counts["should"]), counts["must"] + counts["filter"], {}
    for key in bodies:
        must, filters, denied, should = ([one[key] for _, one in part if key in one] for part in parts.values())
        if len(must + filters) == needed and not denied and len(should) >= max(least, not needed):
            expected[key] = boost * sum(must + should)
    options |= {name: [operator for operator, _ in part] for name, part in parts.items()}
    return {"compound": options | {"minimumShouldMatch": least}}, expected


def assert_searches(note: Any, rng: Random) -> None:
    stored, words, point = list(note.find()), " ".join(rng.sample(WORDS, 2)), fields(rng)["v"]
    bodies = {document["_id"]: document["body"] for document in stored}
    expected = {key: score for key, score in bm25(bodies, words).items() if score}
    assert scores(note, {"$match": text(words)}) == pytest.approx(expected)
    assert note.count_documents(text(words)) == len(expected)
    for _ in range(4):
        operator, expected = random_operator(rng, bodies)
        assert scores(note, {"$search": operator}) == pytest.approx(expected), operator
    nearest = sorted(stored, key=lambda document: math.dist(document["v"], point))[:3]
    assert list(note.aggregate([near(point, 3, numCandidates=30)])) == nearest


def run_history(db: phantomdb.Database, isolation: str) -> None:
    rng = Random(isolation)
    with db.session() as session:
        for end in ("COMMIT", "ROLLBACK"):
            session.sql(f"BEGIN ISOLATION LEVEL {isolation}")
            for step in ("SAVEPOINT s", "ROLLBACK TO s", end):
                change(session.collection("note"), rng)
                assert_searches(session.collection("note"), rng)
                session.sql(step)
                assert_searches(db.collection("note"), rng)
    db.verify()


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_searches_see_own_writes_and_nothing_that_was_undone(db: phantomdb.Database, isolation: str) -> None:
    filled(db)
    run_history(db, isolation)


@pytest.mark.slow
@pytest.mark.own_store("LocalGroups needs the files of the root")
def test_each_group_searches_its_part_of_a_spread_collection(monkeypatch: pytest.MonkeyPatch) -> None:
    methods, search = set(), answering._search
    monkeypatch.setattr(answering, "_search", lambda *given: methods.add(given[2].method.name) or search(*given))
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as db, closing(LocalGroups(db.store, 4)):
        shard_tables(db.queries.tables)
        note = filled(db, 300)
        db.documents.command({"shardCollection": "main.note", "key": {"_id": "hashed"}})
        run_history(db, "SERIALIZABLE")
        assert scores(note, {"$search": clause("tea", {"wildcard": "*"})}) == scores(note, SEARCHES[1])
        count = note.count_documents(text("tea"))
        assert note.update_many(text("tea"), {"$set": {"body": "pot tea pot"}}).matched_count == count
        assert note.delete_many(text("tea")).deleted_count == count
    assert methods == {"document_texts", "document_vectors"}


@pytest.mark.parametrize("stage", SEARCHES)
def test_a_serializable_search_conflicts_with_a_new_match(db: phantomdb.Database, stage: Any) -> None:
    note = filled(db)
    with db.session() as session:
        session.sql("BEGIN ISOLATION LEVEL SERIALIZABLE")
        session.collection("note").aggregate([stage, {"$limit": 1}])
        note.insert_one({"body": "tea", "v": [0.5] * 4})
        session.collection("note").insert_one({})
        with pytest.raises(RetryableConflict):
            session.sql("COMMIT")


def test_indexes_follow_sql_a_new_name_and_reopening(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        filled(db).rename("memo")
        db.sql("UPDATE memo SET body = 'tea tea' WHERE part = 3; DELETE FROM memo WHERE part = 4")
        for name, statement in db.sql(
            "SELECT indexname, indexdef FROM pg_indexes WHERE indexdef ~ 'document_'"
        ).fetchall():
            db.sql(f'DROP INDEX "{name}"; {statement}')
        filled(db)
    with phantomdb.open(tmp_path) as db:
        memo = db.collection("memo")
        assert list(memo.index_information()) == ["_id_", "body_text"]
        change(memo, Random(1))
        assert_searches(memo, Random(1))
        db.verify()


@pytest.mark.parametrize("method", ["document_texts", "document_vectors"])
def test_sql_cannot_declare_a_malformed_index(db: phantomdb.Database, method: str) -> None:
    db.collection("note").insert_one({})
    for options in ("name = 'a'", *(f"type = 'a', name = 'a', definition = '{json}'" for json in ("[]", "{}"))):
        with pytest.raises(QueryError, match=r"create_index|invalid value|needs a path"):
            db.sql(f"CREATE INDEX ON note USING {method} (_fields) WITH ({options})")


def test_a_policy_hides_documents_and_leaves_no_limit_unfilled(db: phantomdb.Database) -> None:
    note = filled(db, 200)
    db.sql("""CREATE ROLE member; CREATE ROLE stranger; GRANT SELECT, DELETE ON note TO member;
              ALTER TABLE note ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON note USING (part = 7)""")
    with db.session(role="member") as member, db.session(role="stranger") as stranger:
        for stage in SEARCHES:
            assert [one["part"] for one in member.collection("note").aggregate([stage, {"$limit": 3}])] == [7] * 3
        for stage in [
            *SEARCHES,
            {"$listSearchIndexes": {}},
            {"$match": text("absent")},
            near([1]),
            near([1], path="w"),
        ]:
            with pytest.raises(InsufficientPrivilege):
                stranger.collection("note").aggregate([stage])
        count = note.count_documents({**text("tea"), "part": 7})
        assert member.collection("note").count_documents(text("tea")) == count
        assert member.collection("note").delete_many(text("tea")).deleted_count == count


def test_expired_and_displaced_documents_are_not_found(db: phantomdb.Database) -> None:
    db.documents.create_collection("note", capped=True, size=100_000, max=20)
    note = filled(db)
    note.insert_many([{"_id": 100 + number, **fields(Random(number))} for number in range(10)])
    assert_searches(note, Random(0))
    note.drop()
    filled(db).create_index("at", expireAfterSeconds=1)
    note.update_many({}, {"$set": {"at": datetime.datetime(2000, 1, 1)}})
    assert ([list(note.aggregate([stage])) for stage in SEARCHES], note.count_documents(text("tea"))) == ([[]] * 3, 0)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["vector", "halfvec"])
def test_a_sql_table_is_searched_by_its_own_indexes(db: phantomdb.Database, kind: str) -> None:
    db.sql(f"CREATE EXTENSION vector; CREATE TABLE note (id int PRIMARY KEY, body text, v {kind}(4))")
    note, rng = db.collection("note"), Random(0)
    note.insert_many([{"id": number, **fields(rng)} for number in range(60)])
    for call in (
        (note.create_search_index, DYNAMIC),
        (note.create_index, [("body", "text")]),
        (note.find_one, text("a")),
    ):
        with pytest.raises(OperationFailure, match="USING bm25"):
            call[0](call[1])
    db.sql("""CREATE INDEX "default" ON note USING bm25 (body) WITH (text_config = 'simple');
              CREATE INDEX near ON note USING hnsw (v); CREATE ROLE member; GRANT SELECT (id) ON note TO member""")
    assert next(note.list_search_indexes("near"))["latestDefinition"] == vector_index(4)["definition"]
    run_history(db, "SERIALIZABLE")
    with db.session(role="member") as member:
        for stage in SEARCHES:
            with pytest.raises(InsufficientPrivilege):
                member.collection("note").aggregate([stage])


def test_numpy_arrays_are_vectors(served: Any, client: Any) -> None:
    with phantomdb.connect(served.url) as connection:
        for number, note in enumerate([served.database.collection("note"), connection.collection("note")]):
            note.create_search_index(vector_index(2))
            note.insert_one({"_id": number, "v": np.array([number, 1], np.float32)})
            assert scores(note, near(np.array([number, 1.0]), 1)) == {number: 1}


@pytest.mark.slow
def test_writes_in_parts_search_and_keep_the_indexes() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", memtable_bytes=1 << 20) as db:
        note = filled(db, 600)
        count = note.count_documents(text("tea"))
        assert note.update_many(text("tea"), {"$set": {"more": bytes(3000)}}).modified_count == count
        note.aggregate([{"$match": text("tea")}, {"$out": "note"}])
        assert note.count_documents({}) == count
        assert_searches(note, Random(0))


@pytest.mark.slow
@pytest.mark.parametrize("count", [2000, pytest.param(20_000, marks=pytest.mark.long)])
def test_the_best_of_many_documents_are_found_by_reading_few(db: phantomdb.Database, count: int) -> None:
    note, first = filled(db, count), {"$limit": 5}
    for cursor, most in [
        (note.find(text("tea cup")).sort([("s", SCORE)]).limit(5), 5),
        (note.find({**text("tea"), "_id": {"$lt": 9}}), 9),
        (note.aggregate([SEARCHES[0], {"$sort": {"s": SCORE}}, first]), 20),
        (note.aggregate([SEARCHES[0], {"$set": {"s": SCORE}}, {"$sort": {"s": -1}}, first]), 20),
        (note.aggregate([{"$search": clause("green tea", operator="phrase")}, first]), 120),
        (note.aggregate([near([0.3] * 4, 5)]), count // 10),
        (note.aggregate([near([0.3] * 4, 5, filter={"_id": {"$lt": 9}})]), 10),
    ]:
        assert 0 < cursor.explain()["executionStats"]["totalDocsExamined"] <= most
    exact, by_index = (ids(note.aggregate([near([0.3] * 4, exact=one, filter={"part": 1})])) for one in (True, False))
    assert len(by_index) == 10
    assert len(set(exact) & set(by_index)) >= 9
    note.drop_indexes()
    note.create_index([("part", 1), ("body", "text")])
    figures = note.find({**text("tea"), "part": 3}).explain()["executionStats"]
    assert figures["totalDocsExamined"] == figures["nReturned"] > 0
    with note._runner.read() as documents:
        assert isinstance(documents, PlainDocuments)  # other calls are as fast as without these indexes
