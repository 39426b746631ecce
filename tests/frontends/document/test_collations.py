"""Collations: text without case, without accents, in a language's order."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from bson import Regex
from pymongo import DeleteOne, UpdateOne
from pymongo.collation import Collation

import phantomdb
from phantomdb.core.filesystems import MemoryFileSystem
from phantomdb.frontends.document import collation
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
            {"locale": "en", "numericOrdering": True},
            ["_x", "9", "10", "ada", "Ada", "ADA", "adá", "bob", "Bob", "élan", "eland", "Zoë"],
        ),
    ],
)
def test_a_sort_follows_its_collation(
    people: Any, options: dict[str, Any], names: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert [one["name"] for one in people.find().sort("name").collation(options)] == names
    assert [one["name"] for one in people.find().sort("name").skip(2).limit(3).collation(options)] == names[2:5]
    monkeypatch.setattr(collation, "TEXTS_MAX", 1)
    monkeypatch.setattr(collation, "BATCH", 2)
    assert [one["name"] for one in people.find({}, sort=[("name", 1)], collation=options)] == names, "in small parts"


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
        lambda item: item.find({"name": {"$in": ["a", Regex("b")]}}, collation=CASE).to_list(),
        lambda item: item.find({"$expr": {"$eq": ["$name", "a"]}}, collation=CASE).to_list(),
        lambda item: item.find(collation={"locale": "en", "strength": 4}),
        lambda item: item.find(collation={"locale": "en", "caseFirst": "upper"}),
        lambda item: item.find(collation=CASE).explain(),
        lambda item: item.aggregate([], collation=CASE),
        lambda item: item.create_index("other", collation=CASE),
        lambda item: item.watch(collation=CASE),
        lambda item: item.database.create_collection("x", collation=CASE),
        lambda item: item.update_one({}, {"$pull": {"tags": "a"}}, collation=CASE),
        lambda item: item.update_one({}, [{"$set": {"a": 1}}], collation=CASE),
        lambda item: item.update_one({}, {"$set": {"a.$[x]": 1}}, array_filters=[{"x": "a"}], collation=CASE),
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
    ],
)
def test_wrong_collations_are_refused(people: Any, options: dict[str, Any]) -> None:
    with pytest.raises(BadValue):
        people.find({"name": "a"}, collation=options).to_list()


@pytest.mark.parametrize("texts_max", [0, 3, 5])
def test_sorting_is_right_beyond_the_cache_of_keys(
    people: Any, monkeypatch: pytest.MonkeyPatch, texts_max: int
) -> None:
    def names() -> list[str]:
        cursor = people.find({"name": {"$in": ["ada", "bob"]}}, collation=ACCENTS).sort("name")
        return sorted(person["name"] for person in cursor)

    expected = names()
    monkeypatch.setattr(collation, "TEXTS_MAX", texts_max)
    monkeypatch.setattr(collation, "BATCH", 4)
    assert names() == expected == ["ADA", "Ada", "Bob", "ada", "bob"]
