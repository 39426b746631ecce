"""Atlas's search indexes and stages by each way in."""

from __future__ import annotations

import math
from typing import Any

import pytest
from bson.binary import Binary, BinaryVectorDtype
from pymongo.errors import OperationFailure
from pymongo.operations import SearchIndexModel

from tests.support.documents.searches import DYNAMIC, clause, ids, near, scores, vector_index

pytestmark = pytest.mark.parametrize("documents", ["open", "connect", "wire"], indirect=True)


@pytest.fixture
def note(documents: Any) -> Any:
    note = documents["note"]
    assert note.create_search_indexes([SearchIndexModel(**DYNAMIC), SearchIndexModel(**vector_index(2))]) == [
        "default",
        "near",
    ]
    note.insert_many(
        [
            {"_id": 1, "body": "Green tea", "v": [1, 0], "by": {"name": "Ada"}},
            {"_id": 2, "body": ["green", "tea cups"], "v": [0, 2.0]},
            {"_id": 3, "body": "the tea is green, says Ada: 3.14 绿茶", "v": [-3, 0]},
        ]
    )
    return note


def found(note: Any, *arguments: Any, **options: Any) -> list[int]:
    return sorted(scores(note, {"$search": clause(*arguments, **options)}, kind="searchScore"))


@pytest.mark.slow
@pytest.mark.parametrize("analyzer", ["lucene.standard", "lucene.simple", "lucene.english", "lucene.turkish"])
def test_a_capital_i_with_a_dot_is_found_as_an_i(note: Any, analyzer: str) -> None:
    note.update_search_index("default", {"analyzer": analyzer, **DYNAMIC["definition"]})
    note.create_index([("body", "text")], default_language="turkish")
    note.insert_many([{"_id": 4, "body": "İstanbul İÇİN"}, {"_id": 5, "body": "istanbul için"}])
    for word in ("istanbul", "İstanbul", "İSTANBUL"):
        assert found(note, word) == [4, 5]
        assert note.count_documents({"$text": {"$search": f'"{word}"', "$diacriticSensitive": True}}) == 2


def test_search_indexes_are_listed_updated_and_dropped_apart_from_others(note: Any) -> None:
    assert note.create_search_index(DYNAMIC) == "default"
    note.drop_indexes()
    assert list(note.index_information()) == ["_id_"]
    (listed,) = note.list_search_indexes("near")
    assert (listed["type"], listed["status"], listed["queryable"]) == ("vectorSearch", "READY", True)
    two = {"fields": listed["latestDefinition"]["fields"] + vector_index(1, path="w.x")["definition"]["fields"]}
    note.insert_one({"_id": 4, "w": {"x": [5]}})
    note.update_search_index("near", two)
    assert list(note.aggregate([{"$listSearchIndexes": {"id": listed["id"]}}])) == [listed | {"latestDefinition": two}]
    assert (ids(note.aggregate([near([0], path="w.x")])), ids(note.aggregate([near([0, 0])]))) == ([4], [1, 2, 3])
    note.drop_search_index("near")
    assert [index["name"] for index in note.list_search_indexes()] == ["default"]


def test_text_and_phrase_follow_paths_and_analyzers(note: Any) -> None:
    assert found(note, "GREEN") == [1, 2, 3]
    assert found(note, "the") == found(note, "3.14") == found(note, "茶") == [3]
    assert found(note, "cup") == found(note, "14") == found(note, "tea", "absent") == found(note, "!") == []
    assert found(note, "tea cups", matchCriteria="all") == [2]
    assert found(note, ["green tea", "is green"], operator="phrase") == [1, 3]
    assert found(note, "ada", {"wildcard": "*"}) == found(note, "ada", ["body", {"wildcard": "by.*"}]) == [1, 3]
    by = {"type": "document", "fields": {"name": {"type": "string", "analyzer": "lucene.keyword"}}}
    fields = {"body": [{"type": "string"}], "by": by}
    note.update_search_index("default", {"analyzer": "lucene.english", "mappings": {"fields": fields}})
    assert (found(note, "the cup"), found(note, "Ada", "by.name"), found(note, "ada", "by.name")) == ([2], [1], [])
    assert (found(note, "teas are green", operator="phrase"), found(note, "tea green", operator="phrase")) == ([3], [])


def test_vectors_get_atlas_scores(note: Any) -> None:
    for similarity, expected in {
        "euclidean": {1: 1 / 2, 2: 1 / (1 + math.sqrt(8)), 3: 1 / 6},
        "cosine": {1: 1, 2: 0.5, 3: 0},
        "dotProduct": {1: 1.5, 2: 0.5, 3: -2.5},
    }.items():
        note.update_search_index("near", vector_index(2, similarity)["definition"])
        for options in ({"exact": True}, {"numCandidates": 10}):
            assert scores(note, near([2, 0], **options), kind="vectorSearchScore") == pytest.approx(expected)
    assert ids(note.aggregate([near([2, 0], 1, filter={"by": None})])) == [2]
    assert ids(note.aggregate([near([2, 0], 1), {"$match": {"by": None}}])) == []


def test_binary_vectors_are_indexed_and_wrong_ones_left_out(note: Any) -> None:
    right = [
        Binary.from_vector([1.0, 1.0], BinaryVectorDtype.FLOAT32),
        Binary.from_vector([1, 1], BinaryVectorDtype.INT8),
        Binary.from_vector([0b11000000], BinaryVectorDtype.PACKED_BIT, 6),
    ]
    wrong = [None, "[1,1]", [], [1], [1, 1, 1], [1, "1"], [1, None], [True, True], [1, math.nan], [1, 1e300], [[1, 1]]]
    wrong += [bytes(8), Binary(b"\x27\0abcde", 9), Binary(b"", 9), [1] * 17_000]
    note.insert_many([{"_id": number, "v": value} for number, value in enumerate(right + wrong, 10)] + [{}])
    for query in right:
        assert ids(note.aggregate([near(query, 99)])) == [10, 11, 12, 1, 2, 3]
    assert ids(note.aggregate([near([1, 1], 99, exact=True)])) == [10, 11, 12, 1, 2, 3]
    assert note.database.command("validate", "note")["valid"]


def test_ranks_are_fused_and_inner_pipelines_keep_their_scores(note: Any) -> None:
    pipelines = {"words": [{"$search": clause("cups")}], "meaning": [near([1, 0], 2)]}
    fusion = {"$rankFusion": {"input": {"pipelines": pipelines}, "combination": {"weights": {"words": 3}}}}
    assert scores(note, fusion) == pytest.approx({2: 3 / 61 + 1 / 62, 1: 1 / 61})
    union = {"$unionWith": {"coll": "note", "pipeline": [near([0, 3], 1)]}}
    assert scores(note, near([1, 0], 1), union) == {1: 1, 2: 0.5}
    lookup = {"from": "note", "localField": "_id", "foreignField": "_id", "pipeline": pipelines["words"], "as": "same"}
    assert [ids(one["same"]) for one in note.aggregate([{"$lookup": lookup}])] == [[], [2], []]


def test_what_is_wrong_or_missing_is_refused_by_name(note: Any) -> None:
    for stage, number, name in [
        (near([1, 0], index="default"), 27, "default"),
        (near([1, 0], path="w"), 2, "w is not indexed"),
        (near([1]), 2, "2 dimensions"),
        (near("tea"), 2, "queryVector"),
        (near([1, 0], 0), 2, "limit"),
        (near([1, 0], numCandidates=9), 2, "numCandidates"),
        (near([1, 0], model="large"), 115, "model"),
        ({"$search": clause("tea", fuzzy={})}, 115, "fuzzy"),
        ({"$search": clause("tea", operator="phrase", slop=1)}, 115, "slop"),
        ({"$search": clause("tea", operator="autocomplete")}, 115, "autocomplete"),
        ({"$search": clause("tea", score={"constant": {"value": 1}})}, 115, "constant"),
        ({"$search": {**clause("tea"), "highlight": {}}}, 115, "highlight"),
        ({"$search": {}}, 2, "exactly one"),
        ({"$facet": {"all": [near([1, 0])]}}, 40602, "first stage"),
        ({"$rankFusion": {"input": {"pipelines": {"a": [{"$limit": 1}]}}}}, 9191100, "must rank"),
        ({"$rankFusion": {"input": {}, "scoreDetails": True}}, 115, "scoreDetails"),
    ]:
        with pytest.raises(OperationFailure, match=name) as caught:
            note.aggregate([stage])
        assert caught.value.code == number
    for model, number, name in [
        (vector_index(3) | {"name": "near"}, 68, "near"),
        (vector_index(0) | {"name": "new"}, 2, "numDimensions"),
        (vector_index(2, hnswOptions={}) | {"name": "new"}, 115, "hnswOptions"),
        ({"definition": {"mappings": {"fields": {"a": {"type": "geo"}}}}}, 115, "geo"),
        ({"definition": {"mappings": {"dynamic": True}, "analyzer": "lucene.nori"}}, 115, "nori"),
        ({"definition": {"mappings": {"dynamic": True}, "synonyms": []}}, 115, "synonyms"),
    ]:
        with pytest.raises(OperationFailure, match=name) as caught:
            note.create_search_index({"name": "new"} | model)
        assert caught.value.code == number
    with pytest.raises(OperationFailure, match="no search index"):
        note.drop_search_index("new")
