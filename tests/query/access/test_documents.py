"""Grants and policies in PyMongo's methods."""

from __future__ import annotations

from typing import Any

import pytest
from pymongo import ReturnDocument, UpdateOne
from pymongo.errors import DuplicateKeyError, PyMongoError

from phantomdb.query.errors import InsufficientPrivilege
from tests.support.tables.notes import SUB, error_of, ids, user


@pytest.fixture
def db(db: Any) -> Any:
    db["post"].insert_many(
        [
            {"_id": 1, "owner": "ada", "n": 1},
            {"_id": 2, "owner": "bob", "n": "x", "diary": True},
            {"_id": 3, "owner": "ada", "n": 3},
        ]
    )
    db["post"].create_index("n")
    db.sql(
        f"GRANT SELECT, INSERT, UPDATE, DELETE ON post TO member; ALTER TABLE post ENABLE ROW LEVEL SECURITY;"
        f"CREATE POLICY own ON post USING (owner = {SUB})"
    )
    return db


def keys(documents: Any) -> list[Any]:
    return [document["_id"] for document in documents]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["note", "post"])
@pytest.mark.parametrize("role", ["member", "writer"])
def test_hidden_documents_are_missing(db: Any, name: str, role: str) -> None:
    db.sql("ALTER POLICY own ON note TO PUBLIC")
    mine = db.session(role=role, claims={"sub": "ada"})[name]
    for _ in range(2):
        assert keys(mine.find()) == keys(mine.find({"_id": {"$gt": 0}})) == mine.distinct("_id") == [1, 3]
        assert keys(mine.find().sort("_id", -1).limit(1)) == [3]
        assert mine.find_one({"_id": 2}) is mine.find_one({"n": "x"}) is None
        assert mine.count_documents({}) == mine.estimated_document_count() == 2
        assert list(mine.aggregate([{"$group": {"_id": "$owner", "n": {"$sum": 1}}}])) == [{"_id": "ada", "n": 2}]
        assert sorted(keys(mine.aggregate([{"$sample": {"size": 9}}]))) == [1, 3]
        assert [
            keys(found["all"])
            for found in mine.aggregate([{"$limit": 1}, {"$lookup": {"from": "post", "pipeline": [], "as": "all"}}])
        ] == [[1, 3]]
        assert mine.update_one({"_id": 2}, {"$set": {"owner": "ada"}}).matched_count == 0
        assert mine.delete_one({"_id": 2}).deleted_count == 0
        assert mine.find_one_and_delete({"owner": "bob"}) is None
    for explain in (mine.find().explain, mine.aggregate([]).explain):
        assert error_of(explain).sqlstate == "42501"
    assert mine.delete_many({}).deleted_count == 2
    assert keys(db[name].find()) == [2]


@pytest.mark.parametrize("name", ["note", "post"])
def test_new_documents_are_checked(db: Any, name: str) -> None:
    mine = user(db)[name]
    mine.insert_one({"_id": 4, "owner": "ada"})
    for change in (
        lambda: mine.insert_one({"_id": 5, "owner": "bob"}),
        lambda: mine.insert_many([{"_id": number, "owner": "bob"} for number in range(10, 400)]),
        lambda: mine.update_one({"_id": 1}, {"$set": {"owner": "bob"}}),
        lambda: mine.replace_one({"_id": 1}, {"owner": "bob"}),
        lambda: mine.bulk_write([UpdateOne({}, {"$set": {"owner": "bob"}})]),
        lambda: mine.aggregate([{"$set": {"owner": "bob"}}, {"$merge": name}]),
        lambda: mine.aggregate([{"$out": name}]),
        mine.drop,
        lambda: mine.create_index([("owner", 1), ("title", 1)]),
        lambda: user(db)["new"].insert_one({}),
    ):
        with pytest.raises((InsufficientPrivilege, PyMongoError), match=r"row-level security|permission denied"):
            change()
    with pytest.raises(DuplicateKeyError):
        mine.update_one({"_id": 2}, {"$set": {"owner": "ada"}}, upsert=True)
    assert [document["owner"] for document in db[name].find()] == ["ada", "bob", "ada", "ada"]


def test_a_collection_object_obeys_the_role_that_was_set_after_its_first_use(db: Any) -> None:
    posts = db["post"]
    assert [posts.find_one({"_id": 2})["owner"] for _ in range(2)] == ["bob"] * 2
    db.sql("SET ROLE member")
    assert posts.find_one({"_id": 2}) is None and not list(posts.find({"n": "x"}))
    assert posts.delete_one({"_id": 2}).deleted_count == 0
    assert posts.update_one({"_id": 2}, {"$set": {"a": 1}}).matched_count == 0


def test_a_change_finds_only_the_documents_that_it_may_change(db: Any) -> None:
    db.sql("CREATE POLICY everybody ON post FOR SELECT USING (true)")
    assert user(db, "bob")["post"].find_one_and_update({}, {"$set": {"n": 0}})["_id"] == 2


def test_hidden_columns_are_no_fields_and_keep_their_values(db: Any) -> None:
    notes = user(db)["note"]
    assert notes.find_one(1) == {"_id": 1, "id": 1, "owner": "ada", "title": "1"}
    notes.replace_one({"_id": 1}, {"owner": "ada", "title": "new"})
    assert "secret" not in notes.find_one_and_update(
        {"_id": 1}, {"$set": {"title": "t"}}, return_document=ReturnDocument.AFTER
    )
    for call in (
        lambda: list(notes.find({"secret": "s1"})),
        lambda: list(notes.find().sort("secret")),
        lambda: notes.update_one({}, {"$set": {"secret": None}}),
    ):
        assert error_of(call).sqlstate == "42501"
    assert ids(db, "SELECT secret FROM note WHERE id = 1") == ["s1"]
    db.sql("GRANT UPDATE (secret) ON note TO member")
    assert error_of(notes.update_one, {}, {"$rename": {"secret": "title"}}).sqlstate == "42501"
    notes.update_one({"_id": 1}, {"$set": {"secret": None}})
    assert ids(db, "SELECT secret FROM note WHERE id = 1") == [None]


def test_fields_of_hidden_documents_are_not_shown_as_columns(db: Any) -> None:
    ada = user(db)
    assert "diary" in db.sql("TABLE post").names
    assert ada.sql("TABLE post").names == ("_id", "_doc")
    assert ids(ada, "SELECT n FROM post ORDER BY _id") == [1, 3]
    assert "diary" not in ids(ada, "SELECT column_name FROM information_schema.columns WHERE table_name = 'post'")
    assert "diary" not in ids(ada, "SELECT attname FROM pg_attribute WHERE attrelid = 'post'::regclass")


@pytest.mark.parametrize("name", ["share", "post"])
@pytest.mark.parametrize("role", ["member", "writer"])
def test_out_removes_no_hidden_document(db: Any, name: str, role: str) -> None:
    db.sql(
        "INSERT INTO share VALUES (2, 'bob'); ALTER TABLE share ENABLE ROW LEVEL SECURITY;"
        "GRANT ALL ON post, share TO PUBLIC"
    )
    before = list(db[name].find())
    with pytest.raises(InsufficientPrivilege, match=r"use \$merge"):
        db.session(role=role, claims={"sub": "ada"}).collection(name).aggregate([{"$out": name}])
    assert list(db[name].find()) == before


def test_out_leaves_no_row_without_its_parent(db: Any) -> None:
    db.sql("INSERT INTO share VALUES (2, 'bob')")
    with pytest.raises(PyMongoError, match="foreign key of share"):
        db["note"].aggregate([{"$match": {"id": 1}}, {"$out": "note"}])
    assert ids(db) == [1, 2, 3]


def test_a_role_is_told_only_of_its_collections(db: Any) -> None:
    db.sql("CREATE TABLE payroll (id int); CREATE TABLE contact (text text); GRANT INSERT (text) ON contact TO member")
    assert sorted(user(db).frontend("document").list_collection_names()) == ["contact", "note", "post", "share"]
    assert [len(list(user(db).collection(name).list_indexes())) for name in ("payroll", "post")] == [0, 2]
    assert "payroll" in db.session(role="reader").frontend("document").list_collection_names()
