"""Collations: text without case, without accents, in a language's order."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest
from bson import Regex
from pymongo import DeleteOne, UpdateOne
from pymongo.collation import Collation
from pymongo.errors import DuplicateKeyError, OperationFailure

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported

LETTERS, ACCENTS, CASE = ({"locale": "en", "strength": strength} for strength in (1, 2, 3))
NAMES = ["Ada", "ada", "ADA", "adá", "Bob", "bob", "_x", "Zoë", "élan", "eland", "10", "9"]


@pytest.fixture(scope="module")
def people() -> Iterator[Any]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        people = database.collection("people")
        people.insert_many(
            [
                {"_id": number, "name": name, "n": number % 2, "tags": [name, {"x": name}]}
                for number, name in enumerate(NAMES)
            ]
        )
        people.create_index("name")
        people.create_index("n")
        yield people


@pytest.mark.parametrize(
    ("options", "filter_", "names"),
    [
        (LETTERS, {"name": "ada"}, ["Ada", "ada", "ADA", "adá"]),
        (ACCENTS, {"name": "ADA"}, ["Ada", "ada", "ADA"]),
        (CASE, {"name": "ada"}, ["ada"]),
        ({"locale": "en"}, {"name": "ada"}, ["ada"]),
        (ACCENTS, {"name": "ada", "n": 1}, ["ada"]),
        (ACCENTS, {"name": {"$in": ["BOB", "zoë"]}}, ["Bob", "bob", "Zoë"]),
        (ACCENTS, {"name": {"$gt": "ELAN", "$lt": "zoë"}}, ["élan", "eland"]),
        (ACCENTS, {"name": {"$gte": "ZOË"}}, ["Zoë"]),
        (ACCENTS, {"name": {"$ne": "ada"}, "_id": {"$lt": 5}}, ["adá", "Bob"]),
        (ACCENTS, {"tags": "bob"}, ["Bob", "bob"]),
        (ACCENTS, {"tags": {"x": "bob"}}, ["Bob", "bob"]),
        (ACCENTS, {"tags.x": "bob"}, ["Bob", "bob"]),
        (ACCENTS, {"$or": [{"name": "BOB"}, {"name": "zOë"}]}, ["Bob", "bob", "Zoë"]),
        (ACCENTS, {"name": {"$type": "string", "$eq": "bob"}}, ["Bob", "bob"]),
        (ACCENTS, {"n": 1, "_id": 1}, ["ada"]),
        (ACCENTS, {"name": {"$regex": "^a"}}, ["ada", "adá"]),
        (ACCENTS, {"name": re.compile("^B")}, ["Bob"]),
        (ACCENTS, {"tags": "bob", "name": Regex("^b")}, ["bob"]),
        (ACCENTS, {"name": {"$in": ["bob", Regex("^Z"), 7]}}, ["Bob", "bob", "Zoë"]),
        (ACCENTS, {"name": {"$nin": ["ada", "bob"]}, "_id": {"$lt": 7}}, ["adá", "_x"]),
        (ACCENTS, {"tags": {"$all": ["BOB", {"x": "bob"}]}}, ["Bob", "bob"]),
        (ACCENTS, {"tags": {"$elemMatch": {"x": "BOB"}}}, ["Bob", "bob"]),
        (ACCENTS, {"$expr": {"$eq": ["$name", "BOB"]}}, ["Bob", "bob"]),
        ({"locale": "en", "strength": 1, "caseLevel": True}, {"name": "ada"}, ["ada", "adá"]),
        ({"locale": "en", "alternate": "shifted"}, {"name": "x"}, ["_x"]),
        ({"locale": "en", "alternate": "shifted", "strength": 4}, {"name": "x"}, []),
        (ACCENTS, {"name": "nobody"}, []),
        (ACCENTS, {}, NAMES),
        ({"locale": "de", "strength": 1, "numericOrdering": True}, {"name": "0009"}, ["9"]),
    ],
)
def test_a_filter_compares_by_its_collation(
    people: Any, options: dict[str, Any], filter_: dict[str, Any], names: list[str]
) -> None:
    assert [one["name"] for one in people.find(filter_, collation=options)] == names
    assert people.count_documents(filter_, collation=options) == len(names)
    assert people.find_one(filter_, {"_id": 0, "name": 1}, collation=Collation(**options)) == (
        {"name": names[0]} if names else None
    )


@pytest.mark.parametrize(
    ("options", "names"),
    [
        (CASE, ["_x", "10", "9", "ada", "Ada", "ADA", "adá", "bob", "Bob", "élan", "eland", "Zoë"]),
        (ACCENTS, ["_x", "10", "9", "Ada", "ada", "ADA", "adá", "Bob", "bob", "élan", "eland", "Zoë"]),
        (
            {"locale": "en", "caseFirst": "upper"},
            ["_x", "10", "9", "ADA", "Ada", "ada", "adá", "Bob", "bob", "élan", "eland", "Zoë"],
        ),
        (
            {"locale": "en", "numericOrdering": True},
            ["_x", "9", "10", "ada", "Ada", "ADA", "adá", "bob", "Bob", "élan", "eland", "Zoë"],
        ),
    ],
)
def test_a_sort_follows_its_collation(people: Any, options: dict[str, Any], names: list[str]) -> None:
    assert [one["name"] for one in people.find().sort("name").collation(options)] == names
    assert [one["name"] for one in people.find().sort("name").skip(2).limit(3).collation(options)] == names[2:5]
    assert [one["name"] for one in people.aggregate([{"$sort": {"name": 1}}], collation=options)] == names


def test_sorting_follows_the_alphabet_of_the_locale(people: Any) -> None:
    words = people.database.collection("word")
    words.insert_many([{"_id": word} for word in ("zebra", "ärlig", "ask")])
    for locale, order in (("de", ["ärlig", "ask", "zebra"]), ("sv", ["ask", "zebra", "ärlig"])):
        assert [one["_id"] for one in words.find().sort("_id", 1).collation({"locale": locale})] == order


def test_distinct_merges_values_by_its_collation(people: Any) -> None:
    assert people.distinct("name", collation=LETTERS) == ["_x", "10", "9", "Ada", "Bob", "élan", "eland", "Zoë"]
    assert people.find({"name": "bob"}).collation(ACCENTS).distinct("name") == ["Bob"]


def test_changes_match_by_their_collation(people: Any) -> None:
    item = people.database.collection("item")
    item.insert_many([{"_id": number, "name": name, "list": [{"name": name}]} for number, name in enumerate(NAMES[:6])])
    assert item.update_one({"name": "BOB"}, {"$set": {"x": 1}}, collation=ACCENTS).modified_count == 1
    assert item.update_many({"list.name": "BOB"}, {"$set": {"list.$.x": 1}}, collation=ACCENTS).modified_count == 2
    assert item.find_one({"_id": 5}) == {"_id": 5, "name": "bob", "list": [{"name": "bob", "x": 1}]}
    assert item.find_one_and_update({"name": "bob"}, {"$set": {"x": 2}}, sort={"name": -1}, collation=CASE)["_id"] == 5
    assert item.replace_one({"name": "new"}, {"y": 1}, upsert=True, collation=ACCENTS).upserted_id is not None
    done = item.bulk_write(
        [
            UpdateOne({"name": "ADA"}, {"$inc": {"x": 1}}, collation=ACCENTS),
            DeleteOne({"name": "BOB"}, collation=Collation("en", strength=2)),
        ]
    )
    assert (done.modified_count, done.deleted_count) == (1, 1)
    assert item.delete_many({"name": "ADÁ"}, collation=LETTERS).deleted_count == 4


@pytest.mark.parametrize(
    "call",
    [
        lambda item: item.find({"tags": {"$elemMatch": {"$eq": {"x": "a"}}}}, collation=CASE).to_list(),
        lambda item: item.watch(collation=CASE),
        lambda item: item.create_index("other", collation=CASE, partialFilterExpression={"name": "a"}),
    ],
)
def test_unsupported_uses_of_collations_are_refused(people: Any, call: Any) -> None:
    with pytest.raises(CommandNotSupported, match="collation"):
        call(people)


@pytest.mark.parametrize(
    "options",
    [
        {"locale": "xx"},
        {"locale": "icu_noaccent"},
        {"strength": 1},
        {"locale": "en", "strength": 6},
        {"locale": "en", "nope": 1},
        {"locale": "en", "caseFirst": []},
        {"locale": "en@collation=nope"},
        {"locale": "simple", "strength": 1},
    ],
)
def test_wrong_collations_are_refused(people: Any, options: dict[str, Any]) -> None:
    with pytest.raises(BadValue):
        people.find({"name": "a"}, collation=options).to_list()


def test_updates_and_pipelines_compare_by_their_collation(people: Any) -> None:
    item = people.database.collection("tagged")
    item.insert_one({"_id": "a", "tags": ["Red", "blue"], "least": "b"})
    item.update_one({}, {"$addToSet": {"tags": "RED"}, "$min": {"least": "C"}}, collation=ACCENTS)
    item.update_one({}, {"$set": {"tags.$[tag]": "green"}}, array_filters=[{"tag": "BLUE"}], collation=ACCENTS)
    assert item.find_one() == {"_id": "a", "tags": ["Red", "green"], "least": "b"}
    item.update_one({}, {"$pull": {"tags": "red"}}, collation=ACCENTS)
    assert item.find_one()["tags"] == ["green"]
    with pytest.raises(OperationFailure, match="immutable"):
        item.update_one({}, {"$set": {"_id": "A"}}, collation=ACCENTS)
    counted = [{"$match": {"name": {"$gte": "A", "$lt": "C"}}}, {"$group": {"_id": "$name", "n": {"$sum": 1}}}]
    assert sorted(one["n"] for one in people.aggregate(counted, collation=LETTERS)) == [2, 4]
    joined = [{"$lookup": {"from": "people", "localField": "_id", "foreignField": "name", "as": "found"}}]
    item.insert_one({"_id": "BOB"})
    assert [len(one["found"]) for one in item.aggregate(joined, collation=ACCENTS)] == [2, 0]


def test_a_collation_ends_with_its_call(people: Any) -> None:
    cursor = people.find({"name": "ada"}, collation=ACCENTS)
    assert next(cursor)["name"] == "Ada"
    assert people.distinct("name", {"name": {"$in": ["ada", "ADA"]}}) == ["ADA", "ada"]
    checked = people.database.create_collection("checked", validator={"kind": {"$in": ["a"]}})
    with pytest.raises(OperationFailure, match="validation"):
        checked.update_one({}, {"$set": {"kind": "A"}}, upsert=True, collation=ACCENTS)


def test_an_index_is_unique_by_its_collation_and_serves_calls_with_it(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as database:
        users = database.collection("user")
        users.insert_many([{"name": f"User {number}"} for number in range(500)])
        assert users.create_index("name", unique=True, collation=ACCENTS, name="blind") == "blind"
        assert users.create_index("name", unique=True, collation=ACCENTS, name="blind") == "blind"
        assert users.create_index("name") == "name_1"
    with phantomdb.open(tmp_path) as database:
        users = database.collection("user")
        with pytest.raises(DuplicateKeyError):
            users.insert_one({"name": "USER 7"})
        with pytest.raises(DuplicateKeyError):
            users.update_one({"name": "User 8"}, {"$set": {"name": ["new", "user 9"]}})
        users.update_one({"name": "User 8"}, {"$set": {"name": "USER 8"}})
        assert users.index_information()["blind"]["collation"].items() >= {**ACCENTS, "caseLevel": False}.items()
        for cursor in (users.find({"name": "user 8"}), users.find().sort("name", -1).limit(1)):
            explained = cursor.collation(ACCENTS).explain()
            assert "blind" in str(explained["queryPlanner"]) and explained["executionStats"]["totalDocsExamined"] < 25
        assert users.find_one({"name": "user 8"}) is None
        assert users.find_one({"name": "user 8"}, collation=CASE) is None
        assert database.sql("SELECT count(*) FROM \"user\" WHERE name = 'User 9'").scalar() == 1
        (definition,) = database.sql("SELECT indexdef FROM pg_indexes WHERE indexdef LIKE '%collation%'").fetchone()
        users.drop_index("blind")
        database.sql(definition)
        with pytest.raises(DuplicateKeyError):
            users.insert_one({"name": "USER 7"})


def test_the_collation_of_a_collection_holds_where_a_call_names_none(people: Any) -> None:
    tags = people.database.create_collection("tag", collation=ACCENTS)
    tags.insert_many([{"_id": "Red", "name": "b"}, {"_id": "blue", "name": "A"}, {"_id": 1, "name": "C"}])
    with pytest.raises(DuplicateKeyError):
        tags.insert_one({"_id": "RED"})
    for _ in range(2):  # the second call might take a fast path
        assert tags.find_one({"_id": "red"}) == {"_id": "Red", "name": "b"}
        assert tags.update_one({"_id": "BLUE"}, {"$inc": {"n": 1}}).modified_count == 1
    assert [one["name"] for one in tags.find().sort("name")] == ["A", "b", "C"]
    assert [one["name"] for one in tags.aggregate([{"$sort": {"name": 1}}])] == ["A", "b", "C"]
    assert [one["name"] for one in tags.find(collation={"locale": "simple"}).sort("name")] == ["A", "C", "b"]
    assert tags.count_documents({"name": "a"}) == 1
    tags.create_index("name", unique=True)
    with pytest.raises(DuplicateKeyError):
        tags.insert_one({"name": "B"})
    assert [index["collation"]["strength"] for index in tags.list_indexes()] == [2, 2]
    tags.drop_indexes()
    tags.rename("label")
    labels = people.database.collection("label")
    assert labels.options()["collation"]["strength"] == 2
    assert labels.delete_one({"_id": "rED"}).deleted_count == 1


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_an_index_with_a_collation_changes_no_answer(people: Any, seed: int) -> None:
    random, values = Random(seed), [*NAMES, "", 1, 2.5, None, ["bob", "Zoë"], [], {"x": "ADA"}]
    plain, indexed = (people.database.collection(f"{name}{seed}") for name in ("plain", "indexed"))
    indexed.create_index([("a", 1), ("b", -1)], collation=ACCENTS)
    indexed.create_index("b", sparse=True, collation=ACCENTS)
    some = values if seed else NAMES  # without arrays an index also has the order
    documents = [
        {"_id": n, **{name: random.choice(some) for name in "ab" if random.random() < 0.9}} for n in range(150)
    ]
    plain.insert_many(documents)
    indexed.insert_many(documents)
    for _ in range(150):
        filter_ = {
            name: {random.choice(["$eq", "$ne", "$lt", "$gte"]): random.choice(values)}
            if random.random() < 0.7
            else random.choice([{"$in": random.sample(values, 2)}, {"$regex": "^a"}, {"$type": "string"}])
            for name in random.sample("ab", random.randint(1, 2))
        }
        found = [sorted(one["_id"] for one in of.find(filter_, collation=ACCENTS)) for of in (plain, indexed)]
        assert found[0] == found[1], filter_
    if some is NAMES:
        ordered = [of.find({"a": {"$gte": ""}}, collation=ACCENTS).sort("a") for of in (plain, indexed)]
        assert [one["a"].lower() for one in ordered[0]] == [one["a"].lower() for one in ordered[1]]
