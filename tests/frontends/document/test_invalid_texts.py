"""Half a surrogate pair gets an error with a code, wherever a call takes a str."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from pymongo import DeleteOne

import phantomdb
from phantomdb.frontends.document.errors import BadValue
from tests.support.documents.searches import DYNAMIC, clause, near, text, vector_index

HALF = "tea\ud800"
FILTERS = [
    *({name: HALF} for name in ("_id", "kind", "body")),
    {HALF: 1},
    {HALF: {"$exists": True}},
    {"body": {"$elemMatch": {HALF: 1}}},
    {"$or": [{"kind": "x"}, {f"a.{HALF}": 1}]},
    *({"body": {operator: HALF}} for operator in ("$gt", "$ne", "$regex")),
    {"body": {"$in": ["tea", HALF]}},
    {"body": re.compile(HALF)},
    text(HALF),
    text(f'tea -"{HALF}"'),
]
FILTERED: list[Callable[[Any, Any], object]] = [
    lambda note, filter_: list(note.find(filter_)),
    lambda note, filter_: list(note.find(filter_, collation={"locale": "en"})),
    lambda note, filter_: note.find_one(filter_),
    lambda note, filter_: note.count_documents(filter_),
    lambda note, filter_: note.distinct("kind", filter_),
    lambda note, filter_: note.update_one(filter_, {"$set": {"kind": "y"}}),
    lambda note, filter_: note.delete_one(filter_),
    lambda note, filter_: note.find_one_and_delete(filter_),
    lambda note, filter_: note.bulk_write([DeleteOne(filter_)]),
    lambda note, filter_: list(note.aggregate([{"$match": filter_}])),
]
OTHERS: list[Callable[[Any], object]] = [
    lambda note: list(note.aggregate([{"$search": clause(HALF)}])),
    lambda note: list(note.aggregate([{"$search": clause("tea", HALF)}])),
    lambda note: list(note.aggregate([{"$search": clause(["tea", HALF], operator="phrase")}])),
    lambda note: list(note.aggregate([near([1, 1], filter={"kind": HALF})])),
    lambda note: list(note.aggregate([{"$set": {"more": HALF}}, {"$match": {"more": 1}}])),
    lambda note: list(note.find().sort(HALF)),
    lambda note: note.watch([{"$match": {"kind": HALF}}]),
    lambda note: note.insert_one({"body": HALF}),
    lambda note: note.insert_one({HALF: 1}),
    lambda note: note.update_one({"_id": 1}, {"$set": {"body": HALF}}),
    lambda note: note.create_index(HALF),
    lambda note: note.create_index("more", partialFilterExpression={"kind": HALF}),
    lambda note: note.create_search_index(
        {"name": "x", "definition": {"mappings": {"fields": {HALF: {"type": "string"}}}}}
    ),
]


@pytest.fixture(scope="module")
def database() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        note = db.collection("note")
        note.insert_one({"_id": 1, "kind": "x", "body": "tea", "v": [1, 0]})
        note.create_index("kind")
        note.create_index([("body", "text")])
        note.create_search_index(DYNAMIC)
        note.create_search_index(vector_index(2))
        db.sql(
            "CREATE TABLE page (id text PRIMARY KEY, kind text, body text); INSERT INTO page VALUES ('1', 'x', 'tea')"
        )
        yield db
        assert list(note.find()) == [{"_id": 1, "kind": "x", "body": "tea", "v": [1, 0]}]


@pytest.mark.parametrize("name", ["note", "page"])
@pytest.mark.parametrize("filter_", FILTERS, ids=ascii)
def test_a_filter_is_refused(database: phantomdb.Database, name: str, filter_: Any) -> None:
    for call in FILTERED:
        with pytest.raises(BadValue, match="surrogate") as raised:
            call(database.collection(name), filter_)
        assert raised.value.code == 2 and str(raised.value).isascii()


@pytest.mark.parametrize("number", range(len(OTHERS)))
def test_a_search_a_write_or_a_definition_is_refused(database: phantomdb.Database, number: int) -> None:
    with pytest.raises(BadValue, match="surrogate"):
        OTHERS[number](database.collection("note"))
