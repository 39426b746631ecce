"""The leading $match decides between the stages and a plan, and both give the same documents."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.calls.runner import CollectionRunner
from phantomdb.frontends.document.planning import plans

Stages = list[dict[str, Any]]
LEAST_ROWS = 300  # so that 15 documents are many, 75 for a plain $group, and 6 before an $unwind
MOST: Stages = [{"$group": {"_id": "$kind", "most": {"$max": "$score"}}}, {"$sort": {"_id": 1}}]
TOTAL: Stages = [{"$group": {"_id": "$kind", "total": {"$sum": "$score"}}}, {"$sort": {"_id": 1}}]
TIES: Stages = [{"$sort": {"kind": -1}}, {"$skip": 1}, {"$limit": 3}, {"$project": {"score": 1}}]
FIRST: Stages = [{"$group": {"_id": None, "first": {"$first": "$score"}, "last": {"$last": "$score"}}}]
TAGS: Stages = [{"$unwind": "$tags"}, {"$group": {"_id": None, "n": {"$sum": 1}}}]
FEW: list[dict[str, Any]] = [
    {"_id": 7},
    {"_id": {"$eq": 7}},
    {"_id": {"$in": [9, 3, 1000]}},
    {"_id": {"$gt": 595}},
    {"who": 5},
    {"who": -1},
    {"who": 5, "score": {"$gt": 20}},
    {"who": {"$in": [7, 5]}},
    {"who": {"$gt": 197}},
    {"shop": 3, "day": {"$lt": 4}},
    {"$or": [{"who": 9}, {"_id": 4}]},
]
MANY: list[dict[str, Any]] = [{}, {"score": 3}, {"who": {"$gt": 100}}, {"who": {"$in": list(range(40))}}]


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        event = database.collection("event")
        event.insert_many(
            [
                {
                    "_id": n,
                    "who": n % 200,
                    "shop": n % 50,
                    "day": n // 50,
                    "kind": n % 2,
                    "score": n % 97,
                    "tags": list(range(40 if n == 100 else 2)),
                }
                for n in range(600)
            ]
        )
        event.create_index("who")
        event.create_index([("shop", 1), ("day", -1)])
        database.sql("ANALYZE")
        assert database.queries.vector
        yield database


@pytest.fixture(autouse=True)
def _small_bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(plans, "LEAST_ROWS", LEAST_ROWS)


def is_planned(collection: Any, pipeline: Stages) -> bool:
    return "$plan" in collection.aggregate(pipeline).explain()["stages"][0]


def by_plan(collection: Any, pipeline: Stages) -> list[dict[str, Any]]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(plans, "LEAST_ROWS", 0)
        return list(collection.aggregate(pipeline))


@pytest.mark.parametrize("rest", [MOST, TOTAL, TIES, FIRST], ids=["most", "total", "ties", "first"])
def test_few_matches_take_the_stages_and_give_what_a_plan_gives(db: phantomdb.Database, rest: Stages) -> None:
    event = db.collection("event")
    for filter_ in FEW:
        pipeline = [{"$match": filter_}, *rest]
        assert not is_planned(event, pipeline), filter_
        assert list(event.aggregate(pipeline)) == by_plan(event, pipeline), filter_


@pytest.mark.parametrize("filter_", MANY)
def test_many_matches_or_a_scan_keep_their_plan(db: phantomdb.Database, filter_: dict[str, Any]) -> None:
    for rest in (MOST, TOTAL, TIES):
        assert is_planned(db.collection("event"), [{"$match": filter_}, *rest])


def test_a_new_value_compiles_no_plan(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(plans, "compile_plan")
    event = db.collection("event")
    assert list(event.aggregate([{"$match": {"who": 11}}, *TOTAL])) == [{"_id": 1, "total": 11 + 17 + 23}]
    assert len(list(event.aggregate([{"$match": {"who": {"$gt": 11}}}, {"$limit": 4}]))) == 4
    assert len(list(event.aggregate([{"$match": {"kind": 1}}, {"$project": {"who": 1}}]))) == 300
    assert [found["_id"] for found in event.find({"who": 11}).sort("score", -1).limit(2)] == [411, 211]


@pytest.mark.parametrize("rest", [MOST, TIES, FIRST], ids=["most", "ties", "first"])
def test_a_pipeline_that_comes_again_gets_a_plan_once_its_runs_have_cost_as_much(
    db: phantomdb.Database, rest: Stages
) -> None:
    event, pipeline = db.collection("event"), [{"$match": {"who": {"$in": [21, 20]}}}, *rest]  # 6 of 15 documents
    cursors = [(cursor := event.aggregate(pipeline), "$plan" in cursor.explain()["stages"][0]) for _ in range(5)]
    assert [is_next_planned for _, is_next_planned in cursors] == [False, False, True, True, True]
    assert [list(cursor) for cursor, _ in cursors] == [by_plan(event, pipeline)] * 5


def test_an_index_serves_a_count_and_the_first_matches(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    tagged = db.collection("tagged")
    tagged.create_index("tag")
    tagged.insert_many([{"_id": n, "tag": ["all", n % 50, float(n % 50)]} for n in range(150)])
    assert tagged.count_documents({"tag": "all"}) == len(list(tagged.find({"tag": "all"}).limit(200))) == 150
    with db.transaction() as txn:
        txn.collection("tagged").delete_one({"_id": 57})
        assert tagged.count_documents({"tag": 7}, session=txn) == 2
        txn.rollback()
    monkeypatch.delattr(CollectionRunner, "read")
    assert [tagged.count_documents({"tag": tag}) for tag in (7, 50, "none", True)] == [3, 0, 0, 0]
    assert tagged.count_documents({"tag": 7}, skip=1, limit=5) == 2
    assert tagged.find_one({"tag": "all"}, ["_id"]) == {"_id": 0}
    assert [found["_id"] for found in tagged.find({"tag": 7}).limit(2)] == [7, 57]


def test_find_breaks_ties_as_its_plan_does(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    for least in (LEAST_ROWS, 0):
        monkeypatch.setattr(plans, "LEAST_ROWS", least)
        cursor = db.collection("event").find({"who": {"$in": [7, 5]}}).sort("kind").skip(1).limit(3)
        assert [found["_id"] for found in cursor] == [7, 205, 207]


def test_a_plan_takes_over_if_few_documents_become_many(db: phantomdb.Database) -> None:
    event = db.collection("event")

    def join(field: str) -> Stages:
        return [{"$lookup": {"from": "event", "localField": field, "foreignField": field, "as": "tags"}}, *TAGS]

    for identity, rest, count in ((1, TAGS, 2), (100, TAGS, 40), (1, join("who"), 3), (1, join("kind"), 300)):
        pipeline = [{"$match": {"_id": identity}}, *rest]
        assert list(event.aggregate(pipeline)) == [{"_id": None, "n": count}]
        assert is_planned(event, pipeline) == (count > 3)


def test_stages_that_are_given_up_have_written_nothing(db: phantomdb.Database) -> None:
    for identity, count in ((1, 2), (100, 40)):
        merge = {"$merge": {"into": f"counts{identity}", "whenMatched": "fail"}}
        named = {"$set": {"_id": "tags"}}
        db.collection("event").aggregate([{"$match": {"_id": identity}}, *TAGS, named, merge])
        assert list(db.collection(f"counts{identity}").find()) == [{"_id": "tags", "n": count}]


def test_the_count_sees_the_writes_of_its_transaction(db: phantomdb.Database) -> None:
    pipeline = [{"$match": {"who": {"$in": [5, 6]}}}, *FIRST]
    with db.transaction() as txn:
        event = txn.collection("event")
        event.delete_one({"_id": 5})
        event.insert_one({"_id": 700, "who": 5, "score": -1})
        assert list(event.aggregate(pipeline)) == [{"_id": None, "first": 6, "last": -1}]
        assert not is_planned(event, pipeline)
        event.insert_many([{"_id": 800 + n, "who": 6, "score": n} for n in range(20)])
        assert list(event.aggregate(pipeline)) == [{"_id": None, "first": 6, "last": 19}]
        assert is_planned(event, pipeline)
        txn.rollback()


def test_few_rows_of_a_table_take_the_stages(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE visit (id int PRIMARY KEY, who int, kind int, score int); CREATE INDEX ON visit (who)")
    db.sql("INSERT INTO visit SELECT n, n % 300, n % 2, n % 97 FROM generate_series(1, 600) n; ANALYZE visit")
    visit = db.collection("visit")
    for wanted, is_many in (([7, 5], False), ([7, 5, 9, 1], True)):
        pipeline = [{"$match": {"who": {"$in": wanted}}}, *TIES]
        assert is_planned(visit, pipeline) == is_many
        assert list(visit.aggregate(pipeline)) == by_plan(visit, pipeline)


def test_the_key_or_an_index_serves_a_find_with_a_choice_of_fields(db: phantomdb.Database) -> None:
    event = db.collection("event")
    assert event.find_one({"_id": 3}, ["who"]) == {"_id": 3, "who": 3}
    assert event.find_one({"_id": -3}, ["who"]) is None
    assert event.find_one({"who": 3}, ["who"], skip=1) == {"_id": 203, "who": 3}
    assert list(event.find({"_id": 3}, {"_id": 0, "day": 1})) == [{"day": 0}]
    assert list(event.find({"who": 3}, {"_id": 0, "day": 1})) == [{"day": 0}, {"day": 4}, {"day": 8}]
