"""Which documents are read for a filter: all it means, whatever was asked before, and few where an index serves."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from typing import Any

import pytest
from bson import Regex

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.calls.operations import Delete, Update
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.conjuncts import fixed_start
from phantomdb.query.planning import comparisons


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


COUNT = 300
SHAPES: dict[str, Any] = {
    "in": lambda path, values: {path: {"$in": values}},
    "nin": lambda path, values: {path: {"$nin": values}},
    "all": lambda path, values: {path: {"$all": values}},
    "and": lambda path, values: {"$and": [{path: {"$in": values}}, {"part": 0}]},
    "or": lambda path, values: {"$or": [{path: {"$in": values}}, {"code": 7}]},
    "elemMatch": lambda path, values: {"line": {"$elemMatch": {"code": {"$in": values}}}},
    "two lists": lambda path, values: {path: {"$in": values}, "part": {"$in": values[:2]}},
}


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("shape", SHAPES)
def test_a_cached_access_serves_lists_of_another_length(db: phantomdb.Database, shape: str) -> None:
    """What was chosen for a filter is kept for the next one like it."""
    given = [{"_id": n, "code": n, "part": n % 3, "tags": [n, n + 1], "line": [{"code": n}]} for n in range(COUNT)]
    item, chosen = db.collection("item"), random.Random(0)
    item.insert_many(given)
    for keys in ("code", "tags", "line.code", [("code", 1), ("part", 1)]):
        item.create_index(keys)
    for path in ("_id", "code", "tags"):
        for length in (1, 3, 0, 2, 40, 1, 39, 0, 5):
            values = [chosen.randrange(COUNT) for _ in range(length)]
            filter_ = SHAPES[shape](path, values)
            cursor = item.find(filter_)
            wanted = [document["_id"] for document in given if cursor._filter.matches(document)]
            assert sorted(document["_id"] for document in cursor) == wanted
            assert item.count_documents(filter_) == len(wanted)
            assert len(list(item.aggregate([{"$match": filter_}, {"$project": {"_id": 1}}]))) == len(wanted)
            assert item.update_many(filter_, {"$inc": {"seen": 1}}).matched_count == len(wanted)
            with db.transaction() as transaction:
                assert item.delete_many(filter_, session=transaction).deleted_count == len(wanted)
                transaction.rollback()


@pytest.mark.parametrize("is_known", [False, True])
def test_an_update_that_moves_documents_in_an_index_changes_each_once(db: phantomdb.Database, is_known: bool) -> None:
    """Each value of a list is a range of the index, and an update moves documents from one to the next."""
    item = db.collection("item")
    item.insert_many([{"_id": n, "code": n} for n in range(5000)])  # so many that the index is used
    item.create_index("code")
    if is_known:
        item.find_one({"code": 1})
    assert item.update_many({"code": {"$in": list(range(200))}}, {"$inc": {"code": 1}}).matched_count == 200
    assert all(document["code"] == document["_id"] + (document["_id"] < 200) for document in item.find())
    with db.transaction() as transaction:
        for document in item.find({"code": {"$in": list(range(210, 250))}}, session=transaction):
            item.update_one({"_id": document["_id"]}, {"$inc": {"code": 5}}, session=transaction)
        assert all(
            document["code"] == document["_id"] + 5
            for document in item.find({"_id": {"$gte": 210, "$lt": 250}}, session=transaction)
        )


def test_explain_tells_how_many_values_a_list_has(db: phantomdb.Database) -> None:
    item = db.collection("item")
    item.insert_many([{"_id": n} for n in range(COUNT)])
    for length in (4, 7, 5):
        plan = item.find({"_id": {"$in": list(range(length))}}).explain()["queryPlanner"]
        assert plan["winningPlan"]["inputStage"]["ranges"] == length
        assert f"any of {length}" in plan["access"]


OPERATIONS = [
    lambda filter_: Update(filter_, {"$inc": {"seen": 1}}),
    lambda filter_: Update(filter_, {"$inc": {"seen": 1}}, upsert=True, gives_new=True),
    lambda filter_: Update(filter_, {"seen": 5}, is_replacement=True),
    lambda filter_: Update(filter_, {"$inc": {"seen": 1}}, sort=[("city", 1)]),
    lambda filter_: Delete(filter_),
    lambda filter_: Delete(filter_, sort=[("age", -1)]),
]


@pytest.mark.slow
@pytest.mark.parametrize(
    "filter_, index",
    [
        ({"email": "u700"}, "email_1"),
        ({"email": {"$in": ["u700", "u3"]}}, "email_1"),
        ({"email": {"$in": [f"u{n}" for n in range(700, 705)]}}, "email_1"),
        ({"email": {"$gt": "u998"}}, "email_1"),
        ({"city": "c1", "email": "u701"}, "email_1"),
        ({"email": "u701", "city": "c1"}, "email_1"),
        ({"email": "u700", "seen": 0}, "email_1"),
        ({"$and": [{"city": "c0"}, {"email": "u700"}]}, "email_1"),
        ({"email": "nobody"}, "email_1"),
        ({"age": 700, "city": "c0"}, "city_1_age_-1"),
        ({"nick": "n700"}, "nick_1"),
        ({"_id": 700, "city": "c0"}, "_id_"),
    ],
)
def test_one_document_is_found_by_an_index(db: phantomdb.Database, filter_: Any, index: str) -> None:
    """Also when a scan might meet it soon: it may be the last, or not there at all."""
    person = db.collection("person")
    person.insert_many(
        [{"_id": n, "email": f"u{n}", "city": f"c{n % 2}", "age": n, "seen": 0, "nick": f"n{n}"} for n in range(1000)]
    )
    for keys in ("city", "email", [("city", 1), ("age", -1)]):
        person.create_index(keys)
    person.create_index("nick", sparse=True)
    for cursor in (
        person.find(filter_).limit(1),
        person.find(filter_).sort("age", -1).limit(1),
        person.find(filter_).sort("city", 1).limit(3),
        person.find(filter_),
    ):
        explained = cursor.explain()
        plan = explained["queryPlanner"]["winningPlan"]
        while "inputStage" in plan:
            plan = plan["inputStage"]
        assert plan.get("indexName") == index
        assert explained["executionStats"]["totalDocsExamined"] <= 60
        assert explained["executionStats"]["nReturned"] == len(list(cursor))
    wanted = [document["_id"] for document in person.find() if cursor._filter.matches(document)]
    found = person.find_one(filter_)
    assert (found["_id"] if found else None) in (wanted or [None])
    for made in OPERATIONS:
        operation = made(filter_)
        with db.transaction() as transaction:
            outcome, examined = person._runner.write(
                transaction, lambda documents, operation=operation: (operation.run(documents), documents.examined_count)
            )
            transaction.rollback()
        assert outcome.matched + outcome.removed == bool(wanted) and examined <= 60


@pytest.mark.slow
@pytest.mark.parametrize("path", ["_id", "email"])
def test_a_long_list_is_looked_up_value_by_value(db: phantomdb.Database, path: str) -> None:
    person = db.collection("person")
    person.insert_many([{"_id": n, "email": n} for n in range(30_000)])
    person.create_index("email")
    for length in (30, 1500):
        explained = person.find({path: {"$in": list(range(0, 15 * length, 15))}}).explain()
        assert explained["executionStats"] == {"nReturned": length, "totalDocsExamined": length}


PARTS = [
    {
        "_id": n,
        "name": f"part{n * 7919 % 3000:04}",
        "price": n,
        "tags": [f"t{n}", "all"],
        "stock": [{"shelf": n, "count": n % 3}, {"shelf": -n}],
    }
    for n in range(3000)
]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "filter_",
    [
        {"$or": [{"price": 5}, {"name": "part0007"}]},
        {"$or": [{"price": 5}, {"price": {"$gt": 2990}}, {"_id": 7}]},
        {"$or": [{"price": 5}, {"price": 5}]},
        {"$or": [{"tags": {"$all": ["t8"]}}, {"name": re.compile("^part0007")}]},
        {"price": {"$lt": 100}, "$or": [{"price": 5}, {"name": "part0007"}]},
        {"$and": [{"$or": [{"price": 5}, {"name": "part0007"}]}, {"$or": [{"tags": "t5"}, {"tags": "t6"}]}]},
        {"name": {"$regex": "^part001"}},
        {"name": re.compile("^part001.*7")},
        {"name": {"$regex": "^part0012?$"}},
        {"name": {"$regex": r"^part\d*", "$gt": "part2990"}},
        {"tags": {"$all": ["all", "t5"]}},
        {"tags": {"$all": ["t5", "all"]}},
        {"tags": {"$elemMatch": {"$in": ["t5", "t8"]}}},
        {"stock": {"$elemMatch": {"shelf": 5, "count": 2}}},
        {"stock": {"$elemMatch": {"shelf": {"$in": [5, 6]}}}},
        {"stock": {"$all": [{"$elemMatch": {"shelf": 5}}]}},
    ],
)
def test_indexed_conditions_read_few_documents(db: phantomdb.Database, filter_: Any) -> None:
    part = db.collection("part")
    part.insert_many([*PARTS, {"_id": -1, "name": Regex("^part001"), "price": -5, "stock": [{"count": 2}], "tags": []}])
    for path in ("name", "price", "tags", "stock.shelf"):
        part.create_index(path)
    cursor = part.find(filter_)
    wanted = [document["_id"] for document in part.find() if cursor._filter.matches(document)]
    assert wanted and sorted(document["_id"] for document in cursor) == wanted
    assert part.count_documents(filter_) == len(wanted)
    assert part.find(filter_).explain()["executionStats"]["totalDocsExamined"] <= 50
    assert [document["_id"] for document in part.find(filter_).sort("price", -1).limit(2)] == wanted[::-1][:2]
    assert part.update_many(filter_, {"$inc": {"price": 3}}).modified_count == len(wanted)


@pytest.mark.parametrize(
    ("pattern", "flags", "start"),
    [
        ("^ab", 0, "ab"),
        ("^ab+c", 0, "ab"),
        ("^ab*c", 0, "a"),
        ("^ab?", 0, "a"),
        ("^ab{0}", 0, "a"),
        (r"^a\.b", 0, "a.b"),
        (r"\Aab", 0, "ab"),
        (r"^a\d", 0, "a"),
        ("^a(?:b)?", 0, "a"),
        ("^a|b", 0, ""),
        ("ab", 0, ""),
        ("^", 0, ""),
        ("^ab", re.IGNORECASE, ""),
        ("^ab", re.MULTILINE, ""),
        ("^a b", re.VERBOSE, ""),
        ("^a b", re.DOTALL, "a b"),
        ("^(?i)ab", 0, ""),
        ("^a$", 0, "a"),
        ("^a\\", 0, "a"),
    ],
)
def test_the_fixed_start_of_a_pattern_is_found(pattern: str, flags: int, start: str) -> None:
    assert fixed_start(pattern, flags) == start


def test_distinct_gives_the_same_with_an_index(db: phantomdb.Database) -> None:
    """As without one: values of all kinds, in arrays and missing."""
    chosen, things, plain = random.Random(5), db.collection("thing"), db.collection("plain")
    values = [1, 1.0, 2.5, "a", "", None, True, False, [], [1, "b"], [None], [[1]], 1 << 60, -3, b"x", "a\0b", "é"]
    for path in ("v", "o.v"):
        things.create_index(path)
    for round_ in range(30):
        some = values[: chosen.randrange(1, len(values))]
        given = [
            {"_id": n, "v": chosen.choice(some), "o": [{"v": chosen.choice(some[:5])}, {}]}
            for n in range(chosen.randrange(40))
        ]
        for document in given[::7]:
            del document[chosen.choice("vo")]
        for collection in (things, plain):
            collection.delete_many({})
            if given:
                collection.insert_many(given)
        for path in ("v", "o.v"):
            assert repr(things.distinct(path)) == repr(plain.distinct(path)), round_
    things.insert_many([{"v": {"a": 1, "b": 2}}, {"v": {"b": 2, "a": 1}}])
    assert len([value for value in things.distinct("v") if isinstance(value, dict)]) == 2


def test_an_or_over_one_path_compiles_like_in() -> None:
    clauses = [{"a": number} for number in (3, 1, 3.0, 2)]
    assert compile_filter({"$or": clauses}).tree[1] == compile_filter({"a": {"$in": [1, 2, 3.0]}}).tree
    filter_ = {"$or": [*clauses, {"b": [1]}, {"b": {"c": None}}]}
    for document, is_there in (
        ({"a": 2}, True),
        ({"a": [9, 1]}, True),
        ({"a": 9}, False),
        ({"b": [1]}, True),
        ({"b": [[1]]}, True),
        ({"b": 1}, False),
        ({}, False),
    ):
        assert compile_filter(filter_).matches(document) == is_there
        assert compile_filter({"$nor": filter_["$or"]}).matches(document) != is_there


def test_a_long_list_for_all_is_planned_once(monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[int] = []
    original = comparisons.candidates_for_terms

    def counted(*given: Any) -> Any:
        calls.append(1)
        return original(*given)

    monkeypatch.setattr(comparisons, "candidates_for_terms", counted)
    with phantomdb.open(":memory:") as db:
        found = db.collection("thing")
        found.insert_many([{"_id": 1, "tags": list(range(300))}, {"_id": 2, "tags": [1]}])
        found.create_index("tags")
        assert [one["_id"] for one in found.find({"tags": {"$all": list(range(300))}})] == [1]
    assert len(calls) <= 1 + comparisons.MOST_ALIKE
