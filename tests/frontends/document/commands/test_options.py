"""create and collMod: validation, and the options of indexes."""

from __future__ import annotations

import datetime
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import CheckViolation, UniqueViolation
from tests.support.documents.answers import code_of, ids

NAMED = {"$jsonSchema": {"required": ["name"]}}


def change_index(documents: Any, collection: str, index: dict[str, Any]) -> dict[str, Any]:
    """What collMod says has changed."""
    answer = documents.command("collMod", collection, index=index)
    return {name: value for name, value in answer.items() if name.endswith(("_old", "_new"))}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "accepted"),
    [
        ({}, [False, False, False]),
        ({"validationLevel": "strict", "validationAction": "error"}, [False, False, False]),
        ({"validationLevel": "moderate"}, [False, True, False]),
        ({"validationLevel": "off"}, [True, True, True]),
        ({"validationAction": "warn"}, [True, True, True]),
    ],
)
def test_level_and_action_say_which_writes_fail(documents: Any, options: dict[str, str], accepted: list[bool]) -> None:
    user = documents["user"]
    user.insert_many([{"_id": 1}, {"_id": 2, "name": "Ada"}])
    documents.command("collMod", "user", validator=NAMED, **options)
    assert user.options() == {"validator": NAMED, "validationLevel": "strict", "validationAction": "error", **options}
    writes = [
        lambda: user.insert_one({"_id": 3}),
        lambda: user.update_one({"_id": 1}, {"$set": {"age": 3}}),
        lambda: user.update_one({"_id": 2}, {"$unset": {"name": 1}}),
    ]
    for write, is_accepted in zip(writes, accepted, strict=True):
        assert write().acknowledged if is_accepted else code_of(write) == 121


def test_each_option_of_validation_changes_alone(documents: Any) -> None:
    user = documents.create_collection("user", validator=NAMED, validationAction="warn")
    assert user.options() == {"validator": NAMED, "validationAction": "warn"}
    documents.command("collMod", "user", validationLevel="moderate")
    assert user.options() == {"validator": NAMED, "validationLevel": "moderate", "validationAction": "warn"}
    documents.command("collMod", "user", validator={})
    assert user.options() == {"validationLevel": "moderate", "validationAction": "warn"}


def test_sql_obeys_level_and_action(db: phantomdb.Database, caplog: pytest.LogCaptureFixture) -> None:
    db.collection("people").insert_many([{"_id": 1}, {"_id": 2, "name": "Ada"}])
    db.documents.command("collMod", "people", validator=NAMED, validationLevel="moderate")
    db.sql("UPDATE people SET age = 3")
    for statement in ("INSERT INTO people (age) VALUES (1)", "UPDATE people SET name = NULL WHERE _id = 2"):
        with pytest.raises(CheckViolation):
            db.sql(statement)
    db.documents.command("collMod", "people", validationAction="warn")
    db.sql("INSERT INTO people (_id) VALUES (7)")
    assert caplog.messages == ["a document of 'people' fails validation: _id 7"]


@pytest.mark.parametrize(
    "validator",
    [{"age": {"$gte": 18}}, {"$and": [{"age": {"$gte": 18}}, {"born": {"$ne": datetime.datetime(2000, 1, 1)}}]}],
)
def test_sql_obeys_a_validator_that_is_a_filter(db: phantomdb.Database, validator: dict[str, Any]) -> None:
    db.create_collection("people", validator=validator)
    db.sql("INSERT INTO people (age) VALUES (20)")
    with pytest.raises(CheckViolation):
        db.sql("INSERT INTO people (age) VALUES (3)")


def test_create_can_be_repeated_with_the_same_options(documents: Any) -> None:
    for name, options in {"a": {}, "b": {"capped": True, "size": 900}, "c": {"viewOn": "a"}}.items():
        for _ in range(2):
            assert documents.command("create", name, **options)["ok"] == 1
        assert code_of(documents.command, "create", name, validator=NAMED) == 48


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "code"),
    [
        ({"create": "b", "validationLevel": "lax"}, 2),
        ({"create": "b", "capped": True}, 72),
        ({"create": "b", "size": 100}, 72),
        ({"create": "b", "capped": True, "size": 0}, 2),
        ({"create": "b", "capped": True, "size": "large"}, 14),
        ({"create": "b", "capped": True, "size": 100, "max": 2**31}, 2),
        ({"create": "b", "pipeline": []}, 72),
        ({"collMod": "b"}, 26),
        ({"collMod": "a", "validator": 3}, 14),
        ({"collMod": "a", "cappedSize": 10}, 72),
        ({"collMod": "a", "viewOn": "b", "pipeline": []}, 72),
        ({"collMod": "a", "index": {"name": "k_1"}}, 72),
        ({"collMod": "a", "index": {"hidden": True}}, 72),
        ({"collMod": "a", "index": {"name": "other", "hidden": True}}, 27),
        ({"collMod": "a", "index": {"name": "_id_", "hidden": True}}, 2),
        ({"collMod": "a", "index": {"name": "k_1", "expireAfterSeconds": -1}}, 72),
        ({"collMod": "a", "index": {"name": "k_1", "unique": True}}, 72),
        ({"collMod": "a", "index": {"name": "k_1", "unique": False}}, 2),
        ({"collMod": "a", "validator": NAMED, "index": {"name": "other", "hidden": True}}, 27),
    ],
    ids=str,
)
def test_a_wrong_command_changes_nothing(documents: Any, command: dict[str, Any], code: int) -> None:
    documents["a"].create_index("k")
    assert code_of(documents.command, command) == code
    assert (documents.list_collection_names(), documents["a"].options()) == (["a"], {})


def test_an_index_gets_another_time_to_live(documents: Any) -> None:
    token = documents["token"]
    token.create_index("at")
    answer = change_index(documents, "token", {"keyPattern": {"at": 1}, "expireAfterSeconds": 60})
    assert answer == {"expireAfterSeconds_new": 60}
    answer = change_index(documents, "token", {"name": "at_1", "expireAfterSeconds": 0})
    assert answer == {"expireAfterSeconds_old": 60, "expireAfterSeconds_new": 0}
    assert token.create_index("at", expireAfterSeconds=0) == "at_1"


def test_documents_expire_by_the_new_time_to_live(db: phantomdb.Database) -> None:
    token, now = db.collection("token"), datetime.datetime.now(datetime.UTC)
    token.create_index("at", expireAfterSeconds=100_000)
    token.insert_many([{"_id": hours, "at": now - datetime.timedelta(hours=hours)} for hours in (0, 2)])
    change_index(db.documents, "token", {"name": "at_1", "expireAfterSeconds": 3600})
    assert ids(token.find()) == [0]


def test_a_hidden_index_is_kept_but_not_read(documents: Any) -> None:
    item = documents["item"]
    item.create_index("k", unique=True, hidden=True)
    item.insert_many([{"_id": n, "k": n} for n in range(200)])
    assert item.index_information()["k_1"]["hidden"] is True
    assert code_of(item.insert_one, {"k": 7}) == 11000
    assert code_of(item.find_one, {"k": 7}, hint="k_1") == 2
    assert "IXSCAN" not in str(item.find({"k": 7}).explain()["queryPlanner"]["winningPlan"])
    answer = change_index(documents, "item", {"name": "k_1", "hidden": False})
    assert answer == {"hidden_old": True, "hidden_new": False}
    assert "IXSCAN" in str(item.find({"k": 7}).explain()["queryPlanner"]["winningPlan"])
    assert ids(item.find({"k": 7})) == [7]


def test_an_index_becomes_unique_in_two_steps(documents: Any) -> None:
    item = documents["item"]
    item.insert_many([{"_id": n, "k": n} for n in range(5)])
    item.create_index("k")
    answer = change_index(documents, "item", {"name": "k_1", "prepareUnique": True})
    assert answer == {"prepareUnique_old": False, "prepareUnique_new": True}
    assert code_of(item.insert_one, {"k": 1}) == 11000
    change_index(documents, "item", {"name": "k_1", "prepareUnique": False})
    item.delete_one({"_id": item.insert_one({"k": 1}).inserted_id})
    change_index(documents, "item", {"name": "k_1", "prepareUnique": True})
    assert change_index(documents, "item", {"name": "k_1", "unique": True}) == {"unique_new": True}
    assert item.index_information()["k_1"] == {"v": 2, "key": [("k", 1)], "unique": True}
    assert code_of(item.insert_one, {"k": 1}) == 11000
    assert ids(item.find({"k": 3}, hint="k_1")) == [3]


def test_duplicates_keep_an_index_from_becoming_unique(db: phantomdb.Database) -> None:
    item, prepare = db.collection("item"), {"collMod": "item", "index": {"name": "k_1", "prepareUnique": True}}
    item.insert_many([{"_id": 1, "k": 1}, {"_id": 2, "k": 1}])
    item.create_index("k")
    assert code_of(db.documents.command, prepare) == 359
    assert ids(item.find({"k": 1}, hint="k_1")) == [1, 2]
    item.delete_one({"_id": 2})
    db.documents.command(prepare)
    with pytest.raises(UniqueViolation):
        db.sql("INSERT INTO item (k) VALUES (1)")
    assert db.documents.command("validate", "item")["valid"]
