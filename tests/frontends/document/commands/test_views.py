"""Views: every read goes through their pipeline, and no write does."""

from __future__ import annotations

from typing import Any

import pytest
from bson import Int64

import phantomdb
from phantomdb.errors import DuplicateTable, InsufficientPrivilege, WrongObjectType
from tests.support.documents.answers import code_of, ids

LARGE = [{"$match": {"n": {"$gte": 5}}}, {"$project": {"secret": 0}}]


@pytest.fixture
def large(documents: Any) -> Any:
    documents["item"].insert_many([{"_id": n, "n": n, "odd": n % 2, "secret": "s"} for n in range(10)])
    return documents.create_collection("large", viewOn="item", pipeline=LARGE)


def test_each_read_goes_through_the_pipeline(large: Any) -> None:
    assert large.find_one(7) == {"_id": 7, "n": 7, "odd": 1}
    assert large.find_one(2) is None and large.find_one({"secret": "s"}) is None
    assert list(large.find({"odd": 1}, {"_id": 0, "n": 1}).sort("n", -1).skip(1).limit(1)) == [{"n": 7}]
    assert ids(large.find().sort("$natural", -1)) == [9, 8, 7, 6, 5]
    assert (large.count_documents({}), large.count_documents({"odd": 1}, skip=1)) == (5, 2)
    assert (large.count_documents({"odd": 2}), large.estimated_document_count()) == (0, 5)
    assert (sorted(large.distinct("odd")), sorted(large.distinct("n", {"odd": 0})), large.distinct("secret")) == (
        [0, 1],
        [6, 8],
        [],
    )
    grouped = large.aggregate([{"$group": {"_id": "$odd", "n": {"$sum": "$n"}}}, {"$sort": {"_id": 1}}])
    assert list(grouped) == [{"_id": 0, "n": 14}, {"_id": 1, "n": 21}]
    assert list(large.aggregate([{"$facet": {"all": [{"$count": "n"}]}}])) == [{"all": [{"n": 5}]}]


def test_an_index_below_serves_a_filter(documents: Any, large: Any) -> None:
    documents["item"].insert_many([{"_id": n, "n": n, "odd": n} for n in range(10, 300)])
    documents["item"].create_index("odd")
    assert "odd_1" in str(large.find({"odd": 77}).explain())


def test_other_collections_are_joined_with_a_view(documents: Any, large: Any) -> None:
    item = documents["item"]
    by_fields = {"from": "large", "localField": "n", "foreignField": "n", "as": "same"}
    assert [len(one["same"]) for one in item.aggregate([{"$lookup": by_fields}])] == [0] * 5 + [1] * 5
    counted = item.aggregate([{"$lookup": by_fields}, {"$unwind": "$same"}, {"$count": "n"}])
    assert list(counted) == [{"n": 5}]
    above = [{"$match": {"$expr": {"$gt": ["$n", "$$n"]}}}, {"$sort": {"n": 1}}, {"$limit": 1}]
    by_pipeline = {"from": "large", "let": {"n": "$n", "no": "$missing"}, "pipeline": above, "as": "next"}
    assert [ids(one["next"]) for one in item.aggregate([{"$lookup": by_pipeline}])][3:7] == [[5], [5], [6], [7]]
    assert len(list(item.aggregate([{"$unionWith": "large"}]))) == 15
    graph = {"from": "large", "startWith": 7, "connectFromField": "odd", "connectToField": "n", "as": "way"}
    assert ids(next(item.aggregate([{"$graphLookup": graph}]))["way"]) == [7]


def test_views_on_views_follow_the_names_below_them(documents: Any, large: Any) -> None:
    odd = documents.create_collection("odd", viewOn="large", pipeline=[{"$match": {"odd": 1}}])
    assert ids(odd.find()) == [5, 7, 9]
    documents.command("collMod", "large", viewOn="item", pipeline=[{"$match": {"n": {"$lt": Int64(5)}}}])
    assert ids(odd.find()) == [1, 3]
    assert type(large.options()["pipeline"][0]["$match"]["n"]["$lt"]) is Int64
    large.drop()
    assert ids(odd.find()) == []
    documents["large"].insert_one({"_id": 0, "odd": 1})
    assert ids(odd.find()) == [0]


def test_a_view_is_listed_with_its_definition(documents: Any, large: Any) -> None:
    (entry,) = documents.list_collections(filter={"type": "view"})
    assert (entry["name"], entry["options"]) == ("large", {"viewOn": "item", "pipeline": LARGE})


def test_a_view_cannot_be_written(documents: Any, large: Any) -> None:
    for write in (
        lambda: large.insert_one({}),
        lambda: large.insert_many([{}, {}]),
        lambda: large.insert_many([{} for _ in range(200)]),
        lambda: large.update_one({"_id": 7}, {"$set": {"n": 1}}),
        lambda: large.update_many({}, {"$set": {"n": 1}}),
        lambda: large.delete_one({"_id": 7}),
        lambda: large.find_one_and_delete({}),
        lambda: large.create_index("n"),
        lambda: large.drop_index("n_1"),
        large.list_indexes,
        lambda: large.rename("other"),
        lambda: documents["item"].aggregate([{"$out": "large"}]),
        lambda: documents["item"].aggregate([{"$merge": "large"}]),
        lambda: documents.command("collStats", "large"),
        lambda: documents.command("convertToCapped", "large", size=100),
    ):
        assert code_of(write) == 166
    assert code_of(documents["item"].rename, "large") == 48
    assert code_of(documents.command, "collMod", "large", validator={}) == 72


def test_cycles_and_deep_piles_are_refused(documents: Any, large: Any) -> None:
    create = documents.create_collection
    assert code_of(create, "self", viewOn="self") == 5
    assert code_of(create, "self", viewOn="item", pipeline=[{"$facet": {"a": [{"$unionWith": "self"}]}}]) == 5
    create("v0", viewOn="large")
    assert code_of(documents.command, "collMod", "large", viewOn="v0", pipeline=[]) == 5
    for depth in range(1, 18):
        top = create(f"v{depth}", viewOn=f"v{depth - 1}")
    assert top.count_documents({}) == 5
    assert code_of(lambda: create("deep", viewOn="v17").find_one()) == 165


def test_a_wrong_pipeline_is_refused_at_once(documents: Any) -> None:
    for stage, code in (({"$out": "x"}, 167), ({"$nothing": 1}, 40324), ({"$documents": []}, 73)):
        assert code_of(documents.create_collection, "wrong", viewOn="item", pipeline=[stage]) == code


def test_a_view_has_its_own_collation(documents: Any) -> None:
    folded = {"locale": "en", "strength": 2}
    documents.create_collection("word", collation=folded).insert_many([{"w": "a"}, {"w": "A"}])
    plain = documents.create_collection("plain", viewOn="word")
    loose = documents.create_collection("loose", viewOn="word", collation=folded)
    assert (plain.count_documents({"w": "a"}), loose.count_documents({"w": "a"})) == (1, 2)
    assert (len(plain.distinct("w")), len(loose.distinct("w"))) == (2, 1)
    assert code_of(plain.find_one, {}, collation=folded) == 167
    assert code_of(documents.create_collection, "mixed", viewOn="loose") == 167


def test_grants_and_policies_hold_through_a_view(db: phantomdb.Database) -> None:
    db.collection("note").insert_many([{"_id": 1, "owner": "ada"}, {"_id": 2, "owner": "bob"}])
    db.create_collection("notes", viewOn="note")
    db.sql("CREATE ROLE ada; SET ROLE ada")
    assert db.documents.list_collection_names() == []
    for call in (db.collection("notes").find_one, db.collection("notes").drop):
        with pytest.raises(InsufficientPrivilege):
            call()
    db.sql("RESET ROLE; GRANT SELECT ON note TO ada; ALTER TABLE note ENABLE ROW LEVEL SECURITY")
    db.sql("CREATE POLICY own ON note USING (owner = current_user); SET ROLE ada")
    assert db.documents.list_collection_names() == ["note", "notes"]
    assert ids(db.collection("notes").find()) == [1]
    assert ids(db.collection("note").aggregate([{"$unionWith": "notes"}])) == [1, 1]
    assert db.collection("notes").estimated_document_count() == 1


def test_a_view_sees_the_writes_of_its_transaction(db: phantomdb.Database) -> None:
    view = db.create_collection("large", viewOn="item", pipeline=LARGE)
    with db.transaction() as txn:
        txn.collection("item").insert_one({"_id": 1, "n": 7})
        assert (ids(view.find(session=txn)), view.count_documents({}, session=txn)) == ([1], 1)


def test_sql_knows_the_name_and_copies_the_view_with_its_database(served: Any, client: Any) -> None:
    client.main.item.insert_one({"_id": 1, "n": 7})
    client.main.create_collection("large", viewOn="item", pipeline=LARGE)
    db = served.database
    with pytest.raises(WrongObjectType, match="view with a pipeline"):
        db.sql("SELECT * FROM large")
    with pytest.raises(DuplicateTable):
        db.sql("CREATE TABLE large (n int)")
    assert db.sql("SELECT relname FROM pg_class WHERE relname = 'large'").fetchall() == []
    db.sql("CREATE DATABASE twin TEMPLATE main")
    assert ids(client.twin.large.find()) == [1]
    for name in ("twin", "main"):
        client.drop_database(name)
        assert client[name].list_collection_names() == []
