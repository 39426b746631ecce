"""Documents over SQL tables whose defaults, generated columns and triggers change what is written."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from pymongo import InsertOne, UpdateOne

import phantomdb
from phantomdb.query.errors import TriggeredDataChange

SCHEMA = """
    CREATE TABLE item (id serial PRIMARY KEY, name text, n integer DEFAULT 0,
                       loud text GENERATED ALWAYS AS (upper(name)) STORED);
    CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF NEW.name = 'unwanted' THEN RETURN NULL; END IF;
        IF pg_trigger_depth() = 1 AND NEW.name = 'pass on' THEN UPDATE item SET n = n + 10 WHERE id > NEW.id; END IF;
        NEW.name := trim(NEW.name);
        RETURN NEW;
    END $$;
    CREATE TRIGGER tidy BEFORE UPDATE ON item FOR EACH ROW EXECUTE FUNCTION tidy()"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql(SCHEMA)
        yield opened


def test_find_and_modify_returns_the_row_as_defaults_and_triggers_left_it(db: phantomdb.Database) -> None:
    item = db.collection("item")
    assert item.find_one_and_update({"name": "a"}, {"$set": {"name": "a"}}, upsert=True, return_document=True) == {
        "_id": 1,
        "id": 1,
        "name": "a",
        "n": 0,
        "loud": "A",
    }
    stored = {"_id": 1, "id": 1, "name": "b", "n": 0, "loud": "B"}
    assert item.find_one_and_update({"_id": 1}, {"$set": {"name": " b "}}, return_document=True) == stored
    assert item.find_one_and_update({"_id": 1}, {"$set": {"name": "unwanted"}}, return_document=True) == stored
    assert item.find_one_and_replace({"_id": 1}, {"name": "c"}, {"loud": 1}, return_document=True) == {
        "_id": 1,
        "loud": "C",
    }


def test_an_update_does_not_undo_what_its_trigger_wrote(db: phantomdb.Database) -> None:
    item = db.collection("item")
    count = UpdateOne({"_id": 2}, {"$inc": {"n": 1}})
    item.bulk_write([InsertOne({"name": "a"}), InsertOne({"name": "b"}), count, count])
    with pytest.raises(TriggeredDataChange):
        item.update_many({}, {"$set": {"name": "pass on"}, "$inc": {"n": 1}})
    assert db.sql("SELECT n FROM item ORDER BY id").fetchall() == [(0,), (2,)]


def test_an_insert_without_an_id_gets_the_key_that_the_table_generates(tmp_path: Path) -> None:
    with phantomdb.connect(tmp_path / "db") as db:
        db.sql(SCHEMA)
        db.sql("CREATE TABLE other (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n integer)")
        assert db.collection("item").insert_one({"name": "a"}).inserted_id == 1
        added = db.collection("other").insert_many([{"n": 1}, {"n": 2}]).inserted_ids
        assert added == [key for (key,) in db.sql("SELECT id FROM other ORDER BY n")]
