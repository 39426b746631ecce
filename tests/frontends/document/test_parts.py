"""Calls that write more than a transaction may: in parts where they stand alone, refused inside of a transaction."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from pymongo import DeleteOne, InsertOne, UpdateOne
from pymongo.errors import BulkWriteError

import phantomdb
from phantomdb.core.errors import LimitExceeded
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.calls import parts

pytestmark = pytest.mark.slow

COUNT = 3000  # of 1 kB: several times what a transaction may write here


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", memtable_bytes=1 << 20) as database:
        assert database.options.transaction_bytes < 1_000_000
        yield database


def documents(first: int = 0) -> list[dict[str, Any]]:
    return [{"_id": n, "n": n, "text": "x" * 1000} for n in range(first, first + COUNT)]


@pytest.mark.heavy
@pytest.mark.parametrize("is_table", [False, True])
def test_large_writes_are_done_in_parts(db: phantomdb.Database, is_table: bool) -> None:
    if is_table:
        db.sql("CREATE TABLE big (_id integer PRIMARY KEY, n integer, text text)")
        db.sql("CREATE INDEX ON big (n)")
    big = db.collection("big")
    assert big.insert_many(documents()).inserted_ids == list(range(COUNT))
    if not is_table:
        big.create_index("n")
    assert big.update_many({"n": {"$gte": 1}}, {"$inc": {"n": 10}}).modified_count == COUNT - 1
    assert [document["n"] for document in big.find().limit(3)] == [0, 11, 12]
    with db.transaction() as transaction:
        big.update_many({}, {"$inc": {"n": 1}}, session=transaction)
        transaction.rollback()
    result = big.bulk_write(
        [UpdateOne({"_id": 0}, {"$set": {"n": -1}}), *map(InsertOne, documents(COUNT)), DeleteOne({"_id": 1})]
    )
    assert (result.matched_count, result.inserted_count, result.deleted_count) == (1, COUNT, 1)
    assert big.delete_many({"_id": {"$gte": 5}}).deleted_count == 2 * COUNT - 5
    assert [document["n"] for document in big.find()] == [-1, 12, 13, 14]


@pytest.mark.parametrize(("ordered", "expected"), [(True, 2500), (False, COUNT - 2)])
def test_a_failed_insert_stops_only_an_ordered_batch(db: phantomdb.Database, ordered: bool, expected: int) -> None:
    big, given = db.collection("big"), documents()
    given[2500]["_id"] = 7
    given[2600]["_id"] = 8
    with pytest.raises(BulkWriteError) as caught:
        big.insert_many(given, ordered=ordered)
    assert [error["index"] for error in caught.value.details["writeErrors"]] == ([2500] if ordered else [2500, 2600])
    assert caught.value.details["nInserted"] == big.count_documents({}) == expected


@pytest.mark.heavy
def test_out_and_merge_write_in_parts(db: phantomdb.Database) -> None:
    big, copy = db.collection("big"), db.create_collection("copy", validator={"n": {"$gte": 0}})
    big.insert_many(documents())
    copy.insert_one({"_id": "old", "n": 1})
    copy.create_index([("n", -1)], unique=True)
    big.aggregate([{"$match": {"n": {"$gt": 0}}}, {"$out": "copy"}])
    assert copy.count_documents({}) == COUNT - 1 and copy.find_one("old") is None
    assert copy.index_information()["n_-1"]["unique"] and copy.options() == {"validator": {"n": {"$gte": 0}}}
    assert db.list_collection_names() == ["big", "copy"]
    big.aggregate([{"$set": {"n": {"$add": ["$n", 5000]}}}, {"$merge": {"into": "copy", "whenMatched": "replace"}}])
    assert copy.count_documents({"n": {"$gte": 5000}}) == COUNT


class TooLarge(parts.Aggregation):
    def run(self, *_arguments: Any) -> Any:
        raise LimitExceeded("more than a transaction may write")


def test_a_pipeline_that_writes_in_parts_keeps_its_time_limit(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    limits = []

    class Watched(parts.Aggregation):
        def run(self, *arguments: Any) -> Any:
            limits.append(self._max_time_ms)
            return super().run(*arguments)

    monkeypatch.setattr(parts, "Aggregation", Watched)
    monkeypatch.setattr("phantomdb.frontends.document.collection.Aggregation", TooLarge)
    db.collection("big").insert_many(documents())
    db.collection("big").aggregate([{"$out": "copy"}], maxTimeMS=600_000)
    assert limits == [600_000] and db.collection("copy").count_documents({}) == COUNT


@pytest.mark.parametrize("rule", ["ALTER TABLE target ENABLE ROW LEVEL SECURITY", "GRANT SELECT ON target TO PUBLIC"])
def test_a_large_out_does_not_drop_the_rules_of_its_target(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, rule: str
) -> None:
    monkeypatch.setattr("phantomdb.frontends.document.collection.Aggregation", TooLarge)
    db["big"].insert_one({"_id": 1})
    db["target"].insert_one({"_id": -1})
    db.sql(rule)
    with pytest.raises(LimitExceeded, match="grants and policies of target"):
        db["big"].aggregate([{"$out": "target"}])
    assert list(db["target"].find()) == [{"_id": -1}]
