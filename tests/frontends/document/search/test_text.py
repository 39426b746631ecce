"""Text indexes and $text by each way in, with MongoDB's answers."""

from __future__ import annotations

from typing import Any

import pytest
from pymongo.errors import OperationFailure

from tests.support.documents.searches import SCORE, ids, text

BODIES = [
    "green apples",
    "Café `crème`",
    "pre-market snake_case don't John's 3.14 ada@example.com",
    "pineapples green",
    "the who",
    "green  tea",
    ["green", "apples", 7],
    {"inner": "nested"},
    "x" * 5000,
]
FOUND = {
    "APPLE": [0, 6],
    "cafe tea": [1, 5],
    **{word: [2] for word in ("market", "snake_case", "john", "14", "example")},
    **{words: [] for words in ("snake", "don't", "nested", "", "-tea", '"the who"', '"green tea"', "x" * 4999)},
    "x" * 5000: [8],
    '"green apples"': [0],
    '"apples green"': [3],
    '"cafe CREME"': [1],
    'cafe "green" "tea"': [5],
    "green -apple": [3, 5],
    "green - apple": [0, 3, 5, 6],
    'green -"green apples"': [3, 5, 6],
    "green -tea,apple": [3],
    'cafe "tea': [1, 5],
}


@pytest.fixture
def note(documents: Any) -> Any:
    note = documents["note"]
    note.insert_many([{"_id": number, "body": body, "odd": number % 2} for number, body in enumerate(BODIES)])
    assert note.create_index([("body", "text")]) == note.create_index([("body", "text")]) == "body_text"
    return note


@pytest.mark.slow
def test_words_phrases_and_negations_find_and_count(note: Any) -> None:
    assert {words: sorted(ids(note.find(text(words)))) for words in FOUND} == FOUND
    assert [note.count_documents(text(words)) for words in FOUND] == list(map(len, FOUND.values()))
    assert note.count_documents({**text("green"), "odd": 1}) == 2
    assert ids(note.find({"$or": [text("tea cafe"), {"_id": {"$lt": 2}}]}).sort("_id", -1)) == [5, 1, 0]
    assert ids(note.find({"$and": [text("green"), {"_id": {"$in": [3, 4]}}]})) == [3]
    note.create_index("odd")
    assert note.distinct("odd", text("apples")) == [0]


def test_case_diacritics_and_languages_count_when_asked_for(note: Any) -> None:
    note.insert_one({"_id": 20, "body": "Häuser", "language": "german"})
    for filter_, found in [
        (text("Cafe", caseSensitive=True), [1]),
        (text("café", caseSensitive=True), []),
        (text("tea -Green", caseSensitive=True), [5]),
        (text("café", diacriticSensitive=True), [1]),
        (text("cafe", diacriticSensitive=True), []),
        (text("Häusern"), []),
        (text("Häusern", language="de"), [20]),
        (text("apples", language="none"), []),
    ]:
        assert ids(note.find(filter_)) == found, filter_


def test_writes_choose_their_documents_by_text(note: Any) -> None:
    assert note.update_many(text("green -tea"), {"$set": {"body": "green pears"}}).modified_count == 3
    assert note.delete_many(text("pear apple")).deleted_count == 3
    changed = note.find_one_and_update(text("green"), {"$set": {"odd": 9}}, {"s": SCORE}, sort=[("s", SCORE)])
    assert (changed["_id"], changed["s"] > 0) == (5, True)
    assert note.update_one({**text("plum"), "_id": 30}, {"$set": {"body": "plums"}}, upsert=True).upserted_id == 30
    assert note.find_one_and_delete(text("plum")) == {"_id": 30, "body": "plums"}


def test_the_score_is_projected_sorted_by_and_passed_through_stages(note: Any) -> None:
    wanted = text("green tea")
    best = note.find_one(wanted, {"s": SCORE}, sort=[("s", SCORE)])
    assert list(best) == ["_id", "body", "odd", "s"]
    assert list(note.find_one(wanted, {"s": SCORE, "body": 0})) == ["_id", "odd", "s"]
    assert list(note.find_one(wanted, {"s": SCORE, "odd": 1, "_id": 0})) == ["odd", "s"]
    assert note.find_one(wanted, {"s": SCORE}, sort=[("odd", -1), ("s", SCORE)]) == best
    assert ids(note.find({**wanted, "_id": {"$ne": 6}}).sort([("s", SCORE), ("_id", -1)]).skip(1).limit(2)) == [3, 0]
    for stage in [
        {"$project": {"odd": 1}},
        {"$unwind": "$body"},
        {"$sort": {"odd": 1}},
        {"$replaceWith": {"_id": "$_id"}},
        {"$lookup": {"from": "note", "localField": "odd", "foreignField": "_id", "as": "other"}},
        {"$setWindowFields": {"output": {"n": {"$sum": 1}}}},
    ]:
        stages = [{"$match": wanted}, stage, {"$sort": {"s": SCORE}}, {"$limit": 1}, {"$project": {"s": SCORE}}]
        assert list(note.aggregate(stages)) == [{"_id": 5, "s": best["s"]}], stage
    assert ids(note.aggregate([{"$match": wanted}, {"$set": {"s": SCORE}}, {"$sort": {"s": 1}}]))[-1] == 5
    group = {"$group": {"_id": None, "s": {"$max": SCORE}, "all": {"$push": "$$ROOT"}}}
    (facets,) = note.aggregate([{"$match": wanted}, {"$facet": {"top": [group], "n": [{"$count": "n"}]}}])
    assert (facets["top"][0]["s"], len(facets["top"][0]["all"]), facets["n"]) == (best["s"], 4, [{"n": 4}])


def test_inner_pipelines_search(note: Any) -> None:
    green = [{"$match": text("green")}, {"$sort": {"_id": 1}}]
    union = {"$unionWith": {"coll": "note", "pipeline": green}}
    assert ids(note.aggregate([{"$match": {"_id": 1}}, union])) == [1, 0, 3, 5, 6]
    lookup = {"$lookup": {"from": "note", "pipeline": green, "as": "all"}}
    assert ids(next(note.aggregate([lookup]))["all"]) == [0, 3, 5, 6]


def test_a_compound_index_is_listed_and_made_again_from_its_listing(documents: Any) -> None:
    item = documents["item"]
    item.create_index([("shop", 1), ("name", "text"), ("parts.name", "text")], weights={"name": 9}, name="words")
    listed = dict(list(item.list_indexes())[1])
    assert listed == {
        "v": 2,
        "key": {"shop": 1, "_fts": "text", "_ftsx": 1},
        "name": "words",
        "weights": {"name": 9, "parts.name": 1},
        "default_language": "english",
        "language_override": "language",
        "textIndexVersion": 3,
    }
    item.drop_index("words")
    item.create_index(list(listed["key"].items()), **{name: listed[name] for name in listed.keys() - {"key"}})
    assert dict(list(item.list_indexes())[1]) == listed
    item.insert_one({"_id": 1, "shop": 1, "parts": [{"name": "lids"}]})
    item.insert_many([{"_id": 2, "shop": 1.0, "name": "lid"}, {"_id": 3, "shop": 2, "name": "lid"}])
    assert ids(item.find({**text("lid"), "shop": 1}).sort([("s", SCORE)])) == [2, 1]


def test_a_wildcard_index_has_all_strings_and_a_partial_one_some_documents(documents: Any) -> None:
    item, live = documents["item"], {"live": True}
    item.create_index([("$**", "text")], default_language="es", language_override="in", partialFilterExpression=live)
    item.insert_many([{"_id": 1, "a": [{"b": ["gatos"]}], **live}, {"_id": 2, "a": "gatos"}])
    item.insert_many([{"_id": 3, "a": {"in": "none", "b": "gatos"}, **live}, {"_id": "gata", **live}])
    assert set(ids(item.find({**text("gato"), **live}))) == {1, "gata"}
    with pytest.raises(OperationFailure):
        item.find_one(text("gato"))


def test_errors_have_mongodbs_numbers(note: Any, documents: Any) -> None:
    other = documents["other"]
    other.insert_one({})
    for call, number in [
        (lambda: other.find_one(text("tea")), 27),
        (lambda: other.delete_many(text("tea")), 27),
        (lambda: other.count_documents(text("tea")), 27),
        (lambda: other.create_index([("a", "text"), ("b", 1), ("c", "text")]), 67),
        (lambda: other.create_index([("a", "text")], weights={"a": 0}), 67),
        (lambda: other.create_index([("a", "text")], default_language="latin"), 67),
        (lambda: other.create_index([("a", "text")], collation={"locale": "en"}), 67),
        (lambda: note.create_index([("odd", 1), ("a", "text")]), 67),
        (lambda: note.create_index([("a", "text")]), 85),
        (lambda: note.find_one(text(1)), 14),
        (lambda: note.find_one(text("tea", language="latin")), 2),
        (lambda: note.find_one(text("tea", fuzzy=True)), 2),
        (lambda: note.find_one({"$nor": [text("tea")]}), 2),
        (lambda: note.find_one({"$and": [text("tea"), text("cup")]}), 2),
        (lambda: note.find_one(text("tea"), hint="_id_"), 2),
        (lambda: note.find_one({}, {"s": SCORE}), 40218),
        (lambda: note.find_one({}, sort=[("s", SCORE)]), 40218),
        (lambda: note.aggregate([{"$sort": {"s": SCORE}}, {"$limit": 1}]), 40218),
        (lambda: note.aggregate([{"$limit": 1}, {"$match": text("tea")}]), 17313),
        (lambda: documents.create_collection("checked", validator=text("tea")), 2),
    ]:
        with pytest.raises(OperationFailure) as caught:
            call()
        assert caught.value.code == number, caught.value
